package autopsy

import (
	"slices"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// addClients adds the clients found in heap dumps and request logs to the scan.
func (r *remains) addClients() {
	for i := range r.e.Dumps {
		r.scan.Attributions = append(r.scan.Attributions, r.e.Dumps[i].Clients...)
	}
	for i := range r.e.Logs {
		r.scan.Attributions = append(r.scan.Attributions, r.e.Logs[i].Clients...)
	}
}

// who returns the suspected applications, the most certain first.
func (r *Report) who() (out []suspect.Suspect) {
	if r.Level != diagnose.Armed && r.Level != diagnose.Storm {
		return nil
	}
	for i := range r.Suspects {
		for _, w := range r.Suspects[i].Who {
			same := func(o suspect.Suspect) bool { return o.What == w.What && o.Name == w.Name }
			if !slices.ContainsFunc(out, same) {
				out = append(out, w)
			}
		}
	}
	// No topic has a suspect, so the clients of all topics are considered.
	if len(out) == 0 {
		return suspect.Applications(r.files.scan.Attributions, "")
	}
	order := []evidence.Confidence{evidence.Confirmed, evidence.Likely, evidence.Possible}
	slices.SortStableFunc(out, func(a, b suspect.Suspect) int {
		return slices.Index(order, a.Confidence) - slices.Index(order, b.Confidence)
	})
	return out
}

// missingClientsHint returns advice on which file would identify the applications. It returns "" if they are known or
// there is no leak.
func (r *Report) missingClientsHint() string {
	switch {
	case r.Level != diagnose.Armed && r.Level != diagnose.Storm, len(r.who()) > 0:
		return ""
	case len(r.files.e.Dumps) > 0:
		return "the heap dump contains no request from a new producer; take another with jcmd PID GC.heap_dump -all FILE"
	}
	return "no file identifies the clients; add a heap dump or a request log"
}
