package migrate

import "time"

// Incomplete starts each warning that repeats omissions of a Standby.
const Incomplete = "the standby is incomplete: "

// Standby is what a standby has verified of its source. It outlasts the source, and a restart.
type Standby struct {
	Source []string `json:"source"` // bootstrap addresses
	Topics []string `json:"topics"` // the patterns that it follows
	// Listed is the time at which the source was last read for this list. It is zero before the first time.
	Listed time.Time `json:"listed,omitzero"`
	// CompleteUntil is like that of a Topic, for all matching topics of the source. It is zero while there is an
	// omission.
	CompleteUntil time.Time `json:"complete_until,omitzero"`
	// Verified has, for each kind, the last time as of which the standby had everything of that kind.
	Verified map[Kind]time.Time `json:"verified,omitempty"`
	// OffsetsAsOf has, for the groups with the oldest offsets here, the time at which the source had these. It is zero
	// if they are not verified. The map is not kept across a restart.
	OffsetsAsOf map[string]time.Time `json:"offsets_as_of,omitempty"`
	// OffsetsWait is the time of the oldest offsets whose successors have long waited for an open transaction, or nil.
	// That is no omission, but CompleteUntil is no later.
	OffsetsWait *time.Time `json:"offsets_wait,omitempty"`
	// Omissions are the parts of the source that the standby lacks, or cannot verify. Each reason has the cure.
	Omissions []Difference `json:"omissions,omitempty"`
	// OnlyHere has the topics and groups that the source is known to lack.
	OnlyHere []Item `json:"only_here,omitempty"`
	// Ended is set by the Finish or Abort that has ended the standby as a whole.
	Ended bool `json:"ended,omitempty"`
}
