package migrate

import "time"

// Progress is a volume's report on one partition of a copy that has not ended.
type Progress struct {
	Topic     [16]byte `json:"topic"` // the id on this cluster
	Partition int32    `json:"partition"`
	// Loaded is false while the log is being recovered. The offsets are unknown then.
	Loaded bool  `json:"loaded"`
	Start  int64 `json:"start"`
	End    int64 `json:"end"` // of the durable batches, without the markers that closing has added
	Stable int64 `json:"stable"`
	// Size is the log's size in bytes, and Oldest the timestamp of its first record. Each is 0 if unknown.
	Size   int64 `json:"size,omitempty"`
	Oldest int64 `json:"oldest,omitempty"`

	// Contact is the time of the last successful fetch, which returned the offsets below, or zero.
	Contact      time.Time `json:"contact,omitzero"`
	SourceStart  int64     `json:"source_start"`
	SourceStable int64     `json:"source_stable"`
	SourceEnd    int64     `json:"source_end"`

	Bytes   int64  `json:"bytes"`             // copied since the volume was opened
	Problem string `json:"problem,omitempty"` // starts with the partition
	Code    Code   `json:"code,omitempty"`    // of Problem
	// Diverged means that Problem is permanent. The copier retries after all others.
	Diverged bool `json:"diverged,omitempty"`
	// Continued is set by a comparison of a Stopped copy, if the source's log still has the copied records.
	Continued bool `json:"continued,omitempty"`
	// MissedTombstones asks the manager to set that field of the Record.
	MissedTombstones bool `json:"missed_tombstones,omitempty"`
	// TombstonesSafe is a time before which the source has compacted no tombstone that the copy needs and lacks. It is
	// zero if unknown. Unlike Topic.CompleteUntil, it advances while a transaction is open on the source.
	TombstonesSafe time.Time `json:"tombstones_safe,omitzero"`
	// RemovalHeld means that log.removal.hold keeps Start below SourceStart.
	RemovalHeld bool `json:"removal_held,omitempty"`

	// Closed means that the volume has stored the state Closing, appends nothing more, and has made everything durable.
	// No transaction is open. Only then are the fields below set.
	Closed              bool  `json:"closed,omitempty"`
	AbortedTransactions int   `json:"aborted_transactions,omitempty"`
	HighestProducerID   int64 `json:"highest_producer_id,omitempty"`
}

// Offset is a group's committed offset, or the start offset of a share group.
type Offset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  []byte `json:"metadata,omitempty"`
	// Copied is set in a report of this cluster if the copy has written the offset, and no client has changed it since.
	Copied bool `json:"copied,omitempty"`
}

// NoOffset is the value of Offset.Offset that removes a copied offset.
const NoOffset = -1

// Group is a group of this cluster, with its offsets for some topics.
type Group struct {
	Name  []byte `json:"name"` // JSON would alter a string that is not valid UTF-8
	Share bool   `json:"share,omitempty"`
	// InUse is set in a report if the group has members that may read one of the topics, or an undecided transactional
	// commit for one. Earlier versions set it for any member or commit, as all do for a share group.
	InUse   bool     `json:"in_use,omitempty"`
	Offsets []Offset `json:"offsets"`
}

// DeletedOnSource is the Problem of a running copy whose topic the source no longer has. No retry can resolve it.
const DeletedOnSource = "the topic was deleted on the source"
