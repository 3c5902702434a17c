package autopsy

import "ottla/internal/investigate/diagnose"

// AddRemediesFor is diagnose.AddRemediesFor for the files of this report.
func (r *Report) AddRemediesFor(topic string) {
	diagnose.AddRemediesFor(r.files.scan, r.Verdict, topic)
}
