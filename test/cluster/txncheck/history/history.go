// Package history records the operations of transactional clients, and finds anomalies in them that no correct broker
// can cause. It depends on neither the broker nor the clients, so a history can be saved as JSON lines and checked
// again later.
package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

// Kind is the type of an operation.
type Kind string

// The kinds of operations.
const (
	// Transaction is one transaction, with the records that its client sent and read.
	Transaction Kind = "transaction"
	// GroupOffsets is an OffsetFetch request, with RequireStable set, for the consumer group that copies records
	// between the topics.
	GroupOffsets Kind = "group offsets"
	// LogCommitted and LogUncommitted are the final reads of all partitions, with read_committed and with
	// read_uncommitted. If a read did not reach the end, its outcome is Unknown, and Offsets holds the offsets at which
	// it stalled.
	LogCommitted   Kind = "log read_committed"
	LogUncommitted Kind = "log read_uncommitted"
	// Failover is the death of a broker together with the primary of its database. The promoted standby has all commits
	// before Begin, and clients could write again at End.
	Failover Kind = "failover"
)

// Outcome is the result of an operation, as far as the client can determine it.
type Outcome string

// The outcomes.
const (
	OK Outcome = "ok"
	// Failed means that the transaction was certainly not committed: the client never requested a commit, or the commit
	// was no longer possible.
	Failed Outcome = "failed"
	// Unknown means that a commit was requested but not confirmed. Either all or none of the transaction must be
	// visible.
	Unknown Outcome = "unknown"
)

// Place is the partition and offset of a record.
type Place struct {
	Key    string `json:"key"` // topic and partition
	Offset int64  `json:"offset"`
}

func (p Place) String() string { return fmt.Sprintf("%s@%d", p.Key, p.Offset) }

// Record is a value with its partition and offset. Clients never send a value twice on purpose.
type Record struct {
	Place
	Value string `json:"value"`
	// CopyOf is the input record that this record copies. The same transaction commits the offset after that input.
	CopyOf *Place `json:"copyOf,omitempty"`
}

// Unacknowledged is the offset of a sent record that was not acknowledged.
const Unacknowledged = -1

// Operation is one action of a client, with its results. Times are relative to the start of the run.
type Operation struct {
	Kind    Kind          `json:"kind"`
	Name    string        `json:"name"`
	Client  string        `json:"client,omitempty"` // the client's transactional id
	Begin   time.Duration `json:"begin"`
	End     time.Duration `json:"end"`
	Outcome Outcome       `json:"outcome"`
	// Fenced is set if another client took over the transactional id before this one requested the commit.
	Fenced bool `json:"fenced,omitempty"`
	// Refused is set if the broker rejected the client as fenced, timed out or out of sequence, although it was none of
	// these.
	Refused bool   `json:"refused,omitempty"`
	Error   string `json:"error,omitempty"`

	// Connected is when the client instance of a transaction was created. Version1 is set if it uses that version.
	Connected time.Duration `json:"connected,omitempty"`
	Version1  bool          `json:"version1,omitempty"`
	// Died is the moment of a Failover. Lossy is set if a loss was accepted or reported for it.
	Died  time.Duration `json:"died,omitempty"`
	Lossy bool          `json:"lossy,omitempty"`

	Sent []Record `json:"sent,omitempty"`
	Read []Record `json:"read,omitempty"`
	// Reader identifies the consumer, if it must read each partition without gaps across operations. Otherwise it is
	// empty.
	Reader string `json:"reader,omitempty"`
	// Offsets holds the group offsets that the operation committed or fetched. See LogCommitted for its meaning in the
	// final reads.
	Offsets map[string]int64 `json:"offsets,omitempty"`
}

// Write writes operations as JSON lines.
func Write(w io.Writer, operations []Operation) error {
	e := json.NewEncoder(w)
	for i := range operations {
		if err := e.Encode(&operations[i]); err != nil {
			return err
		}
	}
	return nil
}

// Read decodes operations from JSON lines.
func Read(r io.Reader) (operations []Operation, err error) {
	d := json.NewDecoder(r)
	for {
		var o Operation
		if err := d.Decode(&o); errors.Is(err, io.EOF) {
			return operations, nil
		} else if err != nil {
			return nil, fmt.Errorf("operation %d: %w", len(operations)+1, err)
		}
		operations = append(operations, o)
	}
}

// Counts summarizes a history.
type Counts struct {
	Committed, Aborted, Unknown, Fenced int // numbers of transactions; a fenced one is also counted under its outcome
	Sent, Read, Copies                  int // numbers of record values; a value that is read twice counts twice
	Visible                             int // values in the final read_committed log
}

// Count counts the transactions and values in a history.
func Count(operations []Operation) (c Counts) {
	for i := range operations {
		o := &operations[i]
		if o.Kind == LogCommitted {
			c.Visible += len(o.Read)
		}
		if o.Kind != Transaction {
			continue
		}
		switch o.Outcome {
		case OK:
			c.Committed++
		case Failed:
			c.Aborted++
		case Unknown:
			c.Unknown++
		}
		if o.Fenced {
			c.Fenced++
		}
		c.Sent += len(o.Sent)
		c.Read += len(o.Read)
		for _, r := range o.Sent {
			if r.CopyOf != nil && o.Outcome == OK {
				c.Copies++
			}
		}
	}
	return c
}

func (c Counts) String() string {
	return fmt.Sprintf("%d transactions committed, %d aborted, %d unknown, %d of them fenced; %d values sent, %d of them copies that were committed; %d read during the run, %d visible at the end",
		c.Committed, c.Aborted, c.Unknown, c.Fenced, c.Sent, c.Copies, c.Read, c.Visible)
}
