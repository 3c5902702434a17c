package control

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"ottla/internal/cluster/member"
	"ottla/internal/storage/layout"
)

// Profile is the part of a broker's settings that decides whether it can replace another broker.
type Profile struct {
	Protocols  map[string]string `json:"protocols"` // the security protocol of each listener
	Authorizes bool              `json:"authorizes,omitempty"`
	// Keeps has a number for each setting that removes records or state. A broker with a higher one removes less.
	Keeps map[string]int64 `json:"keeps"`
}

// Health is what a broker has found out about itself. Brokers of earlier versions do not report it.
type Health struct {
	member.Fitness
	// New is set until the clients can be assumed to find the broker at its advertised addresses.
	New bool `json:"new,omitempty"`
	// Passed has the stuck brokers whose member.Trial this one has passed, with the size of the probes. It is empty if
	// the store fails for all alike, so no owner is fenced and no pending change is lost.
	Passed map[int32]int64 `json:"passed,omitempty"`
	// Outlasts has the keys of Passed, for controllers of earlier versions. It is not read, because those versions set
	// it after an empty probe.
	Outlasts []int32 `json:"outlasts,omitempty"`
}

// candidate is the state of a running broker that reports to the controller and writes heartbeats.
type candidate struct {
	*Status
	profile     *Profile      // nil until the heartbeat of a broker that reports none has been read
	reached     bool          // a call from the controller has reached this process
	unreachable error         // why such calls have been failing for some time, or nil
	restarted   bool          // its process has never been fit, so any volumes that it has are those of an earlier one
	resting     bool          // it has recently been unfit while it held volumes
	fitFor      time.Duration // how long its process has been fit without interruption, minus returns.delay
	outlasted   time.Duration // how long ago another broker first outlasted it; see Health.Passed
	// failures has the time of the last failure of each volume that it has recently failed to serve.
	failures map[uint32]time.Time
}

// verdict is the worst flaw of a broker. The reason is set if the flaw makes it unfit.
type verdict struct {
	flaw   layout.Flaw
	reason string
}

// judge returns the verdict on each broker. It depends only on its arguments. Brokers are compared with the owners of
// volumes, so that a newcomer never makes an owner unfit. A majority is no standard, because it could consist of
// newcomers with the same wrong setting. If a listener is removed on purpose, the restarted brokers are unfit until an
// owner lacks it too.
func judge(brokers map[int32]candidate, owns map[int32]bool) map[int32]verdict {
	var all, owners []*Profile
	for _, id := range slices.Sorted(maps.Keys(brokers)) {
		if p := brokers[id].profile; p != nil {
			all = append(all, p)
			if owns[id] {
				owners = append(owners, p)
			}
		}
	}
	verdicts := make(map[int32]verdict, len(brokers))
	for id, b := range brokers {
		others := all
		if owns[id] { // A newcomer must not make an owner unfit.
			others = owners
		}
		verdicts[id] = b.judge(owners, b.disagreement(others, owns[id]))
	}
	return verdicts
}

// judge returns the broker's worst flaw.
func (b candidate) judge(owners []*Profile, disagreement string) verdict {
	var h Health
	if b.Health != nil {
		h = *b.Health
	}
	lacksAuthorizer := b.profile != nil && !b.profile.Authorizes && len(owners) > 0 &&
		!slices.ContainsFunc(owners, func(p *Profile) bool { return !p.Authorizes })

	// The cases are in the order of severity.
	switch listener := b.missingListener(owners); {
	case h.StuckIn() != "":
		return verdict{flaw: layout.Stuck, reason: h.Problem}
	case disagreement != "":
		const effect = ", and its version removes data by its own settings"
		return verdict{flaw: layout.Disagrees, reason: "the broker differs in " + disagreement + effect}
	case lacksAuthorizer:
		const reason = "the broker has no authorizer, but all owners of volumes have one"
		return verdict{flaw: layout.LacksAuthorizer, reason: reason}
	case h.Problem != "":
		return verdict{flaw: layout.Full, reason: h.Problem}
	case listener != "":
		reason := "the broker lacks the listener " + listener + ", which all owners of volumes have"
		return verdict{flaw: layout.LacksListener, reason: reason}
	case b.unreachable != nil:
		reason := fmt.Sprintf("other brokers cannot reach it at %s: %v", b.Address, b.unreachable)
		return verdict{flaw: layout.Unreachable, reason: reason}
	case !b.reached || b.profile == nil:
		return verdict{flaw: layout.Unchecked}
	case h.New:
		return verdict{flaw: layout.New}
	}
	return verdict{}
}

// missingListener returns a listener that all owners have with the same protocol, but the broker does not, or "".
func (b candidate) missingListener(owners []*Profile) string {
	if b.profile == nil || len(owners) == 0 {
		return ""
	}
	for _, name := range slices.Sorted(maps.Keys(owners[0].Protocols)) {
		protocol := owners[0].Protocols[name]
		differs := func(p *Profile) bool { return p.Protocols[name] != protocol }
		if differs(b.profile) && !slices.ContainsFunc(owners, differs) {
			return name + ":" + protocol
		}
	}
	return ""
}

// disagreement returns a setting in which a broker of an earlier version differs from the others, or "". Such a broker
// does not respect their retention. For an owner, it matters only if the owner removes more.
func (b candidate) disagreement(others []*Profile, owns bool) string {
	if b.Health != nil || b.profile == nil {
		return ""
	}
	for _, key := range slices.Sorted(maps.Keys(b.profile.Keeps)) {
		own := b.profile.Keeps[key]
		for _, p := range others {
			if own < p.Keeps[key] || (!owns && own != p.Keeps[key]) {
				return key
			}
		}
	}
	return ""
}

// takesVolumes reports whether the broker may have volumes at all, even if no other can.
func (b candidate) takesVolumes() bool { return !b.Offline && !b.Drained }

// outlasts reports whether the broker may fence a stuck one. Earlier versions cannot prove that.
//
// One broker's failures may be an outage of the store, during which a takeover would only discard acknowledged records.
// The size of the probe matters because a quota or a slow link may affect only large objects.
func (b candidate) outlasts(stuck candidate) bool {
	if b.Health == nil || stuck.Health == nil {
		return false
	}
	bytes, passed := b.Health.Passed[stuck.ID]
	return passed && bytes >= stuck.Health.StuckBytes
}

// isOutlasted reports whether any other broker may fence a stuck one.
func isOutlasted(id int32, brokers map[int32]candidate) bool {
	for other, b := range brokers {
		if other != id && b.outlasts(brokers[id]) {
			return true
		}
	}
	return false
}

func (b candidate) held(number uint32) (Held, bool) {
	if b.Status != nil {
		for _, v := range b.Volumes {
			if v.Number == number {
				return v, true
			}
		}
	}
	return Held{}, false
}
