// Package history checks what the members of share groups have sent and received. It does no I/O.
//
// A broker executes a request at an unknown moment between its sending and its response, so an anomaly is reported only
// if no such moments explain the history. These outcomes are correct, as in Kafka:
//
//   - A request without a response may have taken effect. A fetch then uses up a delivery that no member has seen.
//   - An acknowledgement below the start offset succeeds for any member. So a confirmed acceptance proves that the
//     record is finished, but that this member finished it only if the member certainly held the lock.
//   - Locks end with their share session and with the leader epoch. A new epoch may repeat a delivery count.
//   - A dead letter may repeat.
package history

import (
	"time"
)

// History is a whole run on one topic. All times are measured from its start, on one monotonic clock.
type History struct {
	Groups    []Group
	Writes    map[string]Write // by value
	Log       []Record         // read after the last write, in the order of each partition's offsets
	Exchanges []Exchange       // those of one session are in order
	Positions []Position       // those of one group are in order
	Kills     []Kill
	Letters   []Letter // read after the groups have finished the log
}

// Group is a share group with its settings.
type Group struct {
	Name          string
	DeliveriesMax int
	LocksMax      int
	Lock          time.Duration
	ReadCommitted bool
	// LetterPartitions is the number of partitions of the group's dead-letter topic, which has copies of the values. It
	// is 0 if the group has none.
	LetterPartitions int32
}

// Letter is a record of the dead-letter topic.
type Letter struct {
	In    int32 // the partition of the dead-letter topic
	Value string
	// The remaining fields are those of its headers.
	Group      string
	Partition  int32
	Offset     int64
	Deliveries int
	Rejected   bool // otherwise it has used up its deliveries
}

// Span is the time from the sending of a request to its response, or to the end of its connection.
type Span struct{ Sent, Done time.Duration }

// Write is a record as its producer saw it. If neither Committed nor Aborted is set, the outcome is unknown.
type Write struct {
	Span
	Acknowledged, Committed, Aborted bool
}

// Record is a record of the log, other than a transaction marker.
type Record struct {
	Partition   int32
	Offset      int64
	Value       string
	LeaderEpoch int32
	Committed   bool // a consumer with read_committed has received it
}

// Exchange is a ShareFetch or ShareAcknowledge request with its response.
type Exchange struct {
	Span
	Group, Member, Broker string
	Session               int64           // unique in the history
	Lost                  bool            `json:",omitempty"` // no response arrived
	Code                  int16           `json:",omitempty"`
	Parts                 map[int32]*Part // by partition
}

// Part is the part of an exchange that concerns one partition.
type Part struct {
	Fetches    bool              `json:",omitempty"` // the request may acquire records
	FetchCode  int16             `json:",omitempty"`
	Deliveries []Delivery        `json:",omitempty"`
	Acks       map[int64]AckType `json:",omitempty"` // by offset
	AckCode    int16             `json:",omitempty"`
}

// Delivery is an acquired offset. Value is empty if the response has no record for it.
type Delivery struct {
	Offset int64
	Count  int
	Value  string
}

// AckType is the type of an acknowledgement.
type AckType int8

// The types, with their values in the protocol.
const (
	Gap AckType = iota
	Accept
	Release
	Reject
	Renew
)

func (t AckType) String() string {
	return [...]string{"gap", "accept", "release", "reject", "renew"}[t]
}

func (t AckType) finishes() bool { return t == Accept || t == Reject }

// Position is a result of DescribeShareGroupOffsets.
type Position struct {
	Span
	Group      string
	Partition  int32
	Start, Lag int64
}

// Kill is the SIGKILL of a broker.
type Kill struct {
	Broker string
	At     time.Duration
}

// Kind is a kind of anomaly.
type Kind string

// The kinds of anomalies.
const (
	Lost        Kind = "lost record"          // neither accepted nor rejected, with deliveries left
	Redelivered Kind = "redelivered"          // acquired after it was accepted or rejected
	HeldTwice   Kind = "held twice"           // acquired during another lock
	WrongCount  Kind = "wrong delivery count" // outside the limit, repeated or skipped
	AbortedRead Kind = "aborted read"         // delivered to a group with read_committed
	WrongRecord Kind = "wrong record"         // a delivery differs from the log
	WrongLog    Kind = "wrong log"            // the log differs from the writes
	WrongError  Kind = "unexpected error"     // an error code that no fault explains
	LostLetter  Kind = "lost dead letter"     // finished without an acceptance, but not in the dead-letter topic
	WrongLetter Kind = "wrong dead letter"    // a dead letter contradicts the log or the acknowledgements
	Stuck       Kind = "stuck"                // a group has not reached the end of the log
)

// Anomaly is a violation of a guarantee.
type Anomaly struct {
	Kind Kind
	Text string
}

func (a Anomaly) String() string { return string(a.Kind) + ": " + a.Text }
