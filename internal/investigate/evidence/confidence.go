package evidence

// Confidence counts independent sources.
type Confidence string

// The confidences: two or more sources, one of them direct; one direct; indirect ones only.
const (
	Confirmed Confidence = "CONFIRMED"
	Likely    Confidence = "LIKELY"
	Possible  Confidence = "POSSIBLE"
)
