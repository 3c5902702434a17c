package diagnose

import (
	"time"

	"ottla/internal/investigate/evidence"
)

// Activity indicates whether a leak continues. Only the change between two readings can show that.
type Activity string

// The values of Activity.
const (
	Running    Activity = "running"
	Stopped    Activity = "stopped"
	Unmeasured Activity = "unknown" // no second reading, or no writes were possible; any rate is from earlier records
)

// Pace describes whether a leak is active, and the interval over which its rate was measured.
type Pace struct {
	Activity Activity `json:"activity"`
	// From and To are the times of the two readings. Without a second reading, they span the records that the rate was
	// computed from.
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// Last is when the last new producer was seen. It is set only if the leak has stopped.
	Last time.Time `json:"last,omitzero"`
}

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
	// Leaks is set if so many are created, or are left, that they matter to the heap.
	Leaks bool `json:"leaks"`
	// Unattributed is set if it leaks and no suspect topic accounts for it. It is then a leak in its own right, with
	// its own part of the leaked heap in HeapShare.
	Unattributed bool    `json:"unattributed,omitempty"`
	HeapShare    float64 `json:"heap_share,omitempty"`

	seconds float64 // duration of the scan's direct measurement of the rate; 0 if there was none
	settled float64 // the part of Count that is unrelated to the new names
	growing bool    // several new ones were seen, so PerSecond is part of the forecast
	suspect bool    // it grows so fast that it would matter, whether or not that proves a leak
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
	Plateau        float64        `json:"plateau_bytes"` // the size at which it levels off
}

// MissingBroker is a broker that gave no evidence.
type MissingBroker struct {
	ID int32 `json:"id"`
	// Down is set if the broker holds replicas but the cluster no longer lists it. Otherwise it is listed but did not
	// respond.
	Down bool `json:"down"`
}

// Certainty is one line of the report's section on how certain the verdict is.
type Certainty struct {
	Basis evidence.Basis `json:"basis"` // counted, estimated or unchecked
	What  string         `json:"what"`  // a phrase that starts in lower case
}
