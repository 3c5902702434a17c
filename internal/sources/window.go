package sources

// windowSteps is how many whole steps a window covers, beside the current one.
const windowSteps = 24

// window counts events by the step of time in which they happened, and forgets those of older steps.
type window struct {
	Step   int64                   `json:"step"` // the latest
	Counts [windowSteps + 1]uint32 `json:"counts"`
}

func (w *window) at(step int64) *uint32 { return &w.Counts[step%int64(len(w.Counts))] }

func (w *window) has(step int64) bool {
	return step >= 0 && step <= w.Step && step >= w.Step-windowSteps
}

// add counts events. Those of a step that is forgotten count for the oldest one.
func (w *window) add(step int64, n uint32) {
	for s := max(w.Step+1, step-windowSteps); s <= step; s++ {
		*w.at(s) = 0
	}
	w.Step = max(w.Step, step)
	*w.at(max(step, w.Step-windowSteps)) += n
}

// remove takes back an event of a step or, if it has none, of the latest step before it that has one.
func (w *window) remove(step int64) {
	for step = min(step, w.Step); w.has(step); step-- {
		if *w.at(step) > 0 {
			*w.at(step)--
			return
		}
	}
}

// sum returns the events of the steps from first to last.
func (w *window) sum(first, last int64) (total int64) {
	for step := first; step <= last; step++ {
		if w.has(step) {
			total += int64(*w.at(step))
		}
	}
	return total
}

// merge adds the events of another window.
func (w *window) merge(other *window) {
	for step := max(other.Step-windowSteps, 0); step <= other.Step; step++ {
		if step >= w.Step-windowSteps {
			w.add(step, *other.at(step))
		}
	}
}
