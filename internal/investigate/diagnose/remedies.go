package diagnose

import (
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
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

// Priority selects the remedies that a short report prints.
type Priority string

// The priorities.
const (
	Now       Priority = "now"
	Next      Priority = "next"
	Requested Priority = "requested" // by AddRemediesFor
)

// remedies returns what to do about a verdict, in the order of doing. None of them loses records: see AddRemediesFor.
func remedies(s *evidence.Scan, v *Verdict) []Remedy {
	t := newTreatment(s, v)
	healthy := v.Level == Healthy && (s.Cluster.Vendor != evidence.VendorOttla || len(t.running()) == 0)
	switch unknown := len(t.leaks) == 0 && v.Level == Inconclusive; {
	case unknown && t.died(), len(t.leaks) == 0 && s.Remains && t.replayAtStart().producers > 0:
		return t.crashLoop()
	case unknown, healthy:
		return t.renewSnapshots()
	case len(t.leaks) == 0:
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
	if t.pressing() || v.RestartUnsafe() {
		first = slices.Concat(free, who)
		if i := slices.IndexFunc(free, func(r Remedy) bool { return r.Priority == Next }); i >= 0 && t.urgent() && measure == nil {
			first[i].Priority = Now
		}
	}
	return slices.Concat(measure, first, t.repair(), throttle, revive, t.verify(free), t.prevent(), t.useless())
}

// migration returns Verdict.Migration. A copy needs a running source of version 2.3 or later.
func migration(s *evidence.Scan, v *Verdict) string {
	if s.Cluster.Vendor != evidence.VendorKafka || s.Remains || v.Level == Healthy {
		return ""
	}
	t := newTreatment(s, v)
	if t.versions.allBelow(2, 3) || !slices.ContainsFunc(t.running(), func(l leaker) bool { return !l.unsure() }) {
		return ""
	}
	return "To move topics to Ottla, see ottla migrate --help."
}

// treatment is what all remedies of one verdict share.
type treatment struct {
	shell
	s        *evidence.Scan
	v        *Verdict
	life     life
	versions releases
	place    place
	leaks    []leaker
}

func newTreatment(s *evidence.Scan, v *Verdict) *treatment {
	s = withGivenTopics(s)
	t := &treatment{
		shell: newShell(s), s: s, v: v, life: lifeOfScan(s),
		versions: releasesOf(&s.Cluster, s.Given), place: placeOf(s.Brokers),
	}
	t.leaks = t.findLeaks()
	return t
}

// died reports whether a broker is known to have run out of memory.
func (t *treatment) died() bool {
	return slices.ContainsFunc(t.s.Brokers, func(b evidence.Broker) bool { return b.Death != nil })
}

// pressing reports whether the heap is in danger, so that freeing it comes before the repair.
func (t *treatment) pressing() bool {
	return t.v.Level == Storm || t.died() || t.filled() || t.untilFull() < week
}

// urgent reports whether the first step cannot wait. The forecast of a topic that may be healthy, or of a leak that may
// be repaired, is no reason for that.
func (t *treatment) urgent() bool {
	return t.died() || (t.sure() && !t.v.ifResumed && t.untilFull() < day)
}

func (t *treatment) sure() bool {
	return slices.ContainsFunc(t.leaks, func(l leaker) bool { return !l.unsure() })
}

// untilFull returns the time until the fullest heap is full, or curve.Forever if it never is or its size is unknown.
func (t *treatment) untilFull() time.Duration {
	if h := t.v.Worst; h != nil && h.HeapMax > 0 {
		return h.Deadline()
	}
	return curve.Forever
}

// filled reports whether producer entries take a large part of the heap.
func (t *treatment) filled() bool {
	return t.v.Worst != nil && shareOf(t.v.Worst.Bytes, t.v.Worst.JudgedMax) > shareFound
}

// present reports whether a finding is met, wholly or in part.
func (t *treatment) present(id string) bool {
	status := statusOf(t.v.Horsemen, id)
	return status == Found || status == Half
}

// missing reports whether a broker cannot take a command.
func (t *treatment) missing(id int32) bool {
	return slices.ContainsFunc(t.v.Missing, func(m MissingBroker) bool { return m.ID == id }) ||
		slices.ContainsFunc(t.s.Brokers, func(b evidence.Broker) bool { return b.ID == id && (!b.Answered || b.Death != nil) })
}

// isKafka reports whether the brokers are those of Apache Kafka, or behave like them.
func (t *treatment) isKafka() bool { return LikeKafka(t.s.Cluster.Vendor) }

// LikeKafka reports whether a vendor's brokers are those of Apache Kafka, or may be built from its source.
func LikeKafka(vendor evidence.Vendor) bool {
	switch vendor {
	case evidence.VendorRedpanda, evidence.VendorOttla, evidence.VendorWarpStream, evidence.VendorKfake:
		return false
	}
	return true
}

// verify is the last step of a report. It has a Check and no Command, because it changes nothing.
func (t *treatment) verify(free []Remedy) []Remedy {
	if t.s.Remains || len(t.running()) == 0 && !t.pressing() {
		return nil
	}
	r := Remedy{ID: "R5-verify", Kind: kindVerify, Priority: Next, Title: "Check the result.", Check: t.follow()}
	if t.given.Recorded == "" {
		r.Effect = "To compare, scan with --record FILE before step 1, and add --verify-fix FILE here."
	}
	if len(free) > 0 && free[0].ID == idExpiration && t.pressing() && free[0].Frees != nil && !t.v.At.IsZero() {
		r.Title = "Check the result after " + phrase.Moment(t.v.At.Add(free[0].Frees.within()), t.v.At) + "."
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

// prose joins the sentences that are not empty.
func prose(sentences ...string) string {
	return strings.Join(slices.DeleteFunc(sentences, func(s string) bool { return s == "" }), " ")
}
