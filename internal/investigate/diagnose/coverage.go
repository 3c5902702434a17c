package diagnose

import (
	"time"

	"ottla/internal/investigate/evidence"
)

// Activity indicates whether a leak continues. To find out, a scan samples the topic twice and looks for producers that
// appeared in between.
type Activity string

// The values of Activity.
const (
	Running Activity = "running"
	Stopped Activity = "stopped"
	// Unmeasured means that the current rate is unknown, for example because the topic was sampled only once or writes
	// were blocked. Any reported rate comes from older records.
	Unmeasured Activity = "unknown"
)

// Pace describes whether a leak is active, and the interval over which its rate was measured.
type Pace struct {
	Activity Activity `json:"activity"`
	// From and To are the times at which the scan sampled the topic. If the current rate was not measured, they span
	// the older records that the rate was computed from.
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// Last is when the last new producer was seen. It is set only if the leak has stopped or is paused.
	Last time.Time `json:"last,omitzero"`
	// Paused is set if the leak is silent, but not for clearly longer than in earlier pauses. Activity is then
	// "unknown". If the silence lasts until Recheck, the leak has stopped.
	Paused  bool      `json:"paused,omitempty"`
	Recheck time.Time `json:"recheck,omitzero"`
	// Mean is set if the leak comes in bursts, and its rates are means that include the pauses.
	Mean bool `json:"mean,omitempty"`
}

// Intermittent reports whether the rates that p describes are means, which differ from those during the scan. p may be
// nil.
func (p *Pace) Intermittent() bool { return p != nil && (p.Mean || p.Paused) }

// Leftover summarizes either the transactional ids or the consumer groups of the whole cluster.
type Leftover struct {
	Kind  evidence.Kind  `json:"kind"`
	Count float64        `json:"count"`
	Basis evidence.Basis `json:"basis"` // how Count was obtained
	At    time.Time      `json:"at,omitzero"`
	// PerSecond is the rate at which ids or groups are created. It is meaningless if RateBasis is "unchecked".
	PerSecond   float64        `json:"per_second"`
	RateBasis   evidence.Basis `json:"rate_basis"`
	BytesEach   float64        `json:"bytes_each"`
	LifeSeconds float64        `json:"life_seconds"`
	Key         string         `json:"key"` // the setting that determines LifeSeconds
	Prefix      string         `json:"prefix,omitempty"`
	How         string         `json:"how,omitempty"`
	// LifeAssumed is set if Key was neither read nor given, so that LifeSeconds rests on its default.
	LifeAssumed bool `json:"life_assumed,omitempty"`
	// Leaks is set if the ids or groups are so numerous, or are created so fast, that they count as a leak.
	Leaks bool `json:"leaks"`
	// Unattributed is set if the ids or groups leak, but no suspect topic accounts for them. They are then reported as
	// a separate leak, and HeapShare is their share of all leaked memory.
	Unattributed bool    `json:"unattributed,omitempty"`
	HeapShare    float64 `json:"heap_share,omitempty"`
	// Curve, Onset and Pace are missing unless the coordinators' logs show a leak over time.
	Curve *Curve `json:"curve,omitempty"`
	Onset *Onset `json:"onset,omitempty"`
	Pace  *Pace  `json:"pace,omitempty"`

	trend    *trend        // not recorded if nothing shows the ids or groups over time
	life     time.Duration // LifeSeconds
	measured time.Duration // how long the scan measured the rate at the coordinators; 0 if it did not
	settled  float64       // ids or groups that are no sign of a leak, because no new one shares their name prefix
	growing  bool          // new ids or groups were seen, so the heap forecast uses PerSecond
	suspect  bool          // ids or groups are created fast enough to suspect a leak, even if Leaks is false
}

// Stopped reports whether the scan could have seen new ids or groups, and saw none.
func (l *Leftover) Stopped() bool { return complete(l.RateBasis) && l.PerSecond <= 0 }

// HeapPart is the memory that one kind of state takes on one broker's heap.
type HeapPart struct {
	Kind           evidence.Kind  `json:"kind"`
	Basis          evidence.Basis `json:"basis"` // how Count and Bytes were obtained
	Count          float64        `json:"count"`
	Bytes          float64        `json:"bytes"`
	BytesPerSecond float64        `json:"bytes_per_second"`
	Plateau        float64        `json:"plateau_bytes"` // the size in bytes at which expiry balances growth
}

// MissingBroker is a broker that was down or did not respond during the scan.
type MissingBroker struct {
	ID int32 `json:"id"`
	// Down is set if the broker holds replicas but the cluster no longer lists it. Otherwise it is listed but did not
	// respond.
	Down bool `json:"down"`
}

// Certainty is one line of the report's section on how certain the verdict is.
type Certainty struct {
	Basis evidence.Basis `json:"basis"` // counted, estimated or unchecked
	What  string         `json:"what"`  // a lower-case phrase that lists what was counted, estimated or not checked
}
