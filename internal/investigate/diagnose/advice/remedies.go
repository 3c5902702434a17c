// Package advice is the last stage of a diagnosis: what to do, in which order, and whether that can wait.
package advice

import (
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// The kinds of remedies. A report treats the exported ones specially.
const (
	KindWho      = "find the application"
	KindRepair   = "repair the client"
	KindUseless  = "does not help"
	kindFree     = "free memory"
	kindThrottle = "throttle"
	kindVerify   = "verify"
	kindPrevent  = "prevent"
)

// Advice is what to do about the findings. It does not change after Advise has returned.
type Advice struct {
	Remedies   []Remedy
	Urgency    Urgency
	MayMigrate bool
	StartFirst bool // an unsafe start is the nearest danger, and the first remedy is for that
}

// Advise returns the advice on the findings.
func Advise(f *judge.Findings) Advice {
	t := newTreatment(f)
	remedies := withEndTransactions(t.remedies(), f.Scan)
	remedies = append(remedies, t.copySafely()...)
	markDenied(f.Scan, remedies)
	first := t.startFirst(remedies)
	return Advice{Remedies: remedies, Urgency: t.urgency(remedies, first), MayMigrate: t.mayMigrate(), StartFirst: first}
}

// Remedy is one thing to do, right for the version that was seen.
type Remedy struct {
	ID string `json:"id"` // "R1-expiration"
	// Kind is "free memory", "find the application", "throttle", "repair the client", "verify", "prevent" or
	// "does not help".
	Kind   string `json:"kind"`
	Title  string `json:"title"`
	Effect string `json:"effect,omitempty"` // what it achieves; for a repair, what to change
	// Priority is empty for a further remedy, which the text report prints only with --remedies or -v.
	Priority Priority `json:"priority,omitempty"`
	// Leak is set if the remedy concerns one leak. It is the topic, or else the application or the kind of state.
	Leak         string `json:"leak,omitempty"`
	LosesRecords bool   `json:"loses_records,omitempty"`
	// Restarts is set if a changed setting takes effect only with a rolling restart.
	Restarts bool `json:"needs_restart,omitempty"`
	// Needs has the permissions that Command needs, and that the scanning account is known to lack.
	Needs string `json:"needs_permission,omitempty"`
	// Command, Undo and Check are lines for bash, each of which runs by itself, or comments. What only an administrator knows stands
	// as a variable, without which the shell runs nothing: "${BROKER:?HOST:9092 of a broker that answers}".
	Command string        `json:"command,omitempty"`
	Undo    string        `json:"undo,omitempty"`  // takes the command back
	Check   string        `json:"check,omitempty"` // shows whether it worked
	Code    string        `json:"code,omitempty"`  // what it looks like in the application
	Frees   *judge.Relief `json:"frees,omitempty"` // missing where it frees nothing, or nothing tells how much
	Risk    string        `json:"risk,omitempty"`
	Why     string        `json:"why,omitempty"`
}

// Priority selects the remedies that a short report prints.
type Priority string

// The priorities.
const (
	Now       Priority = "now"
	Next      Priority = "next"
	Requested Priority = "requested" // by AddRemediesFor
)

// remedies returns what to do about a verdict, in the order of doing. None of them loses records: see Destructive.
func (t *treatment) remedies() []Remedy {
	healthy := t.Level == judge.Healthy && (t.Scan.Cluster.Vendor != evidence.VendorOttla || len(t.active()) == 0)
	switch unknown := len(t.leakers) == 0 && t.Level == judge.Inconclusive; {
	case unknown && t.died(), len(t.leakers) == 0 && !t.Source.Present && t.replayAtStart().Producers > 0:
		return t.crashLoop()
	case unknown, healthy:
		return t.renewSnapshots()
	case len(t.leakers) == 0:
		return append(t.renewSnapshots(), t.prevent()...)
	}
	free, revive := t.free(), t.crashLoop()
	if len(revive) > 0 && revive[0].Priority != "" {
		// A roll renews the snapshots of all replicas, so every broker needs the short expiration before it.
		n := slices.IndexFunc(free, func(r Remedy) bool { return r.ID == idExpiration }) + 1
		free, revive = slices.Concat(revive[:1], free[:n], revive[1:], free[n:]), nil
	}
	who, throttle, measure := t.who(), t.throttle(), t.measure()
	if len(throttle) > 0 && t.mustThrottle() { // It needs the application's name, but no restart.
		throttle[0].Priority = Next
		restarts := slices.IndexFunc(free, func(r Remedy) bool { return r.Restarts })
		if restarts < 0 {
			restarts = len(free)
		}
		free = slices.Insert(free, restarts, append(who, throttle[0])...)
		who, throttle = nil, throttle[1:]
	}
	first := slices.Concat(who, free)
	if t.pressing() || t.Restart.Unsafe() {
		first = slices.Concat(free, who)
		if i := slices.IndexFunc(free, func(r Remedy) bool { return r.Priority == Next }); i >= 0 && t.urgent() && measure == nil {
			first[i].Priority = Now
		}
	}
	return slices.Concat(measure, first, t.repair(), throttle, revive, t.verify(free), t.prevent(), t.useless())
}

// mayMigrate reports whether moving topics to Ottla would help. A copy needs a running source of version 2.3 or later.
func (t *treatment) mayMigrate() bool {
	copies := t.Scan.Cluster.Vendor == evidence.VendorKafka && t.Source.Present && !t.Version.AllBelow(2, 3)
	return copies && t.Level != judge.Healthy && slices.ContainsFunc(t.active(), func(l leaker) bool { return !l.unsure() })
}

// treatment is what all remedies of one verdict share.
type treatment struct {
	shell
	*judge.Findings
	place   setup.Place
	leakers []leaker
}

func newTreatment(f *judge.Findings) *treatment {
	t := &treatment{shell: NewShell(f.Scan), Findings: f, place: setup.PlaceOf(f.Scan.Brokers)}
	t.leakers = t.findLeaks()
	return t
}

// died reports whether a broker is known to have run out of memory.
func (t *treatment) died() bool { return t.Death() != nil }

// pressing reports whether the heap is in danger, so that freeing it comes before the repair.
func (t *treatment) pressing() bool {
	return t.Level == judge.Storm || t.died() || t.filled() || t.untilFull() < calc.Week
}

// urgent reports whether the first step cannot wait. The forecast of a topic that may be healthy, or of a leak that may
// be repaired, is no reason for that.
func (t *treatment) urgent() bool {
	return t.died() || (t.sure() && t.FillsOnlyBy == past.NoReturn && t.untilFull() < calc.Day)
}

func (t *treatment) sure() bool {
	return slices.ContainsFunc(t.leakers, func(l leaker) bool { return !l.unsure() })
}

// untilFull returns the time until the fullest heap is full, or curve.Forever if it never is or its size is unknown.
func (t *treatment) untilFull() time.Duration {
	if h := t.Worst; h != nil && h.HeapMax > 0 {
		return h.Deadline()
	}
	return curve.Forever
}

// filled reports whether producer entries take a large part of the heap.
func (t *treatment) filled() bool {
	return t.Worst != nil && calc.ShareOf(t.Worst.Bytes, t.Worst.JudgedMax) > past.ShareFound
}

// present reports whether a finding is met, wholly or in part.
func (t *treatment) present(id string) bool {
	status := judge.StatusOf(t.Horsemen, id)
	return status == judge.Found || status == judge.Half
}

// unreachable reports whether a broker cannot take a command.
func (t *treatment) unreachable(id int32) bool {
	return t.IsMissing(id) ||
		slices.ContainsFunc(t.Scan.Brokers, func(b evidence.Broker) bool { return b.ID == id && (!b.Answered || b.Death != nil) })
}

// isKafka reports whether the brokers are those of Apache Kafka, or behave like them.
func (t *treatment) isKafka() bool { return setup.LikeKafka(t.Scan.Cluster.Vendor) }

// verify is the last step of a report. It has a Check and no Command, because it changes nothing.
func (t *treatment) verify(free []Remedy) []Remedy {
	if !t.Source.Present || len(t.active()) == 0 && !t.pressing() {
		return nil
	}
	r := Remedy{ID: "R5-verify", Kind: kindVerify, Priority: Next, Title: "Check the result.", Check: t.follow()}
	if t.given.Recorded == "" {
		r.Effect = "To compare, scan with --record FILE before step 1, and add --verify-fix FILE here."
	}
	if len(free) > 0 && free[0].ID == idExpiration && t.pressing() && free[0].Frees != nil && !t.Scan.Ended.IsZero() {
		r.Title = "Check the result after " + phrase.Moment(t.Scan.Ended.Add(free[0].Frees.Within()), t.Scan.Ended) + "."
	}
	return []Remedy{r}
}

// nextIf returns the priority of a remedy that belongs in the short report only under a condition.
func nextIf(condition bool) Priority {
	if condition {
		return Next
	}
	return ""
}
