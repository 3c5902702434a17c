package lag

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"time"

	"ottla/internal/base/fanout"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/share"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// This file has the part of a measurement that runs where a partition is served. A group's coordinator sends a probe,
// and the partition fills in its offsets and searches for the group's next record (see partition.Search). That search
// can outlast a pass, so each probe carries the result of the previous one.

const (
	// RespondTimeMax is how long Respond waits for reads. The next pass continues with the remaining ones.
	RespondTimeMax = 2 * time.Second
	// slowRead is how long a search must have been without progress at the end of Respond to count as a failed read.
	// Otherwise readsMax of them would take the time of the other partitions in every pass.
	slowRead = RespondTimeMax / 2
	// readsMax limits the concurrent reads of Respond. In a cluster, each may be a request to the store.
	readsMax = 8
)

// Outcome specifies which part of a Probe is valid.
type Outcome uint8

// The values of Outcome.
const (
	Unavailable Outcome = iota // The partition or its home is not available.
	Measured
	Unreadable // The offsets are valid, but the next record cannot be read.
)

// Probe is the request for a group's backlog in one partition, and the response to it.
type Probe struct {
	Index int32
	// Position is the committed offset, or -1. For a share group, the response sets it to the start offset.
	Position int64
	// Since is a time in milliseconds, or 0. With it, the response replaces a Position of -1: see findOrigin.
	Since int64
	// Finished is the number of later offsets in the log that a share group has finished.
	Finished int64
	// KeepClosed forbids reading the log.
	KeepClosed bool
	// MayLoad lets the response wait for the partition to load.
	MayLoad bool
	Outcome Outcome
	// Backlog is the response. In the request, its field Next is the previous result of the search.
	partition.Backlog
}

// Query holds the probes of one group for one topic. Brokers exchange it as JSON.
type Query struct {
	Topic  [16]byte `json:"topic"`
	Share  []byte   `json:"share,omitempty"` // the id of a share group
	Probes Probes   `json:"probes"`
}

// Partitions gives access to the partitions of a home.
type Partitions interface {
	// Partition returns nil if the partition does not exist in this home.
	Partition(topic [16]byte, index int32) *partition.Partition
	// ShareState is sharestate.Manager.Stored.
	ShareState(ctx context.Context, group string, topic [16]byte, index int32) (*share.State, error)
}

// LogStarts implements coordinator.Options.NewLogStarts.
func (probe Prober) LogStarts(mayLoad bool) coordinator.LogStarts {
	return func(ctx context.Context, partitions []coordinator.PartitionID) map[coordinator.PartitionID]int64 {
		var queries []Query
		for _, id := range partitions {
			if len(queries) == 0 || queries[len(queries)-1].Topic != id.Topic {
				queries = append(queries, Query{Topic: id.Topic})
			}
			q := &queries[len(queries)-1]
			q.Probes = append(q.Probes, Probe{Index: id.Index, KeepClosed: true, MayLoad: mayLoad})
		}
		probe(ctx, queries)
		starts := make(map[coordinator.PartitionID]int64, len(partitions))
		for _, q := range queries {
			for _, p := range q.Probes {
				if p.Outcome != Unavailable {
					starts[coordinator.PartitionID{Topic: q.Topic, Index: p.Index}] = min(p.Start, p.End)
				}
			}
		}
		return starts
	}
}

// Respond turns the probes of queries into their responses.
func Respond(ctx context.Context, home Partitions, queries []Query) {
	ctx, cancel := context.WithTimeout(ctx, RespondTimeMax)
	defer cancel()
	type job struct {
		q *Query
		p *Probe
	}
	var jobs []job
	for i := range queries {
		for k := range queries[i].Probes {
			jobs = append(jobs, job{&queries[i], &queries[i].Probes[k]})
		}
	}
	fanout.All(len(jobs), readsMax, func(i int) error {
		jobs[i].p.Outcome = jobs[i].p.respond(ctx, home, jobs[i].q)
		return nil
	})
}

func (p *Probe) respond(ctx context.Context, home Partitions, q *Query) Outcome {
	log := home.Partition(q.Topic, p.Index)
	if log == nil || (p.MayLoad && log.Load(ctx) != nil) {
		return Unavailable
	}
	var state *share.State
	var err error
	if len(q.Share) > 0 {
		state, err = home.ShareState(ctx, string(q.Share), q.Topic, p.Index)
	}
	if err != nil {
		return Unavailable
	}
	if state != nil {
		p.Position = state.Start()
	}
	if p.Position < 0 && p.Since > 0 {
		failure, found := p.findOrigin(ctx, log)
		if !found {
			return failure
		}
	}
	began := time.Now()
	previous := p.Next
	p.Backlog, err = log.Backlog(ctx, p.Position, previous, !p.KeepClosed)
	if state != nil {
		// A share group finishes records out of order. Each offset from its start on is finished, or part of its lag.
		offsets := max(p.End-max(p.Position, p.Start), 0)
		p.Finished = offsets - state.Lag(p.Start, p.End)
	}
	stuck := time.Since(began) >= slowRead && !hasAdvanced(previous, p.Next)
	return outcomeOf(ctx, err, stuck)
}

// hasAdvanced reports whether a search has moved on since its previous result.
func hasAdvanced(previous, next partition.Search) bool {
	if next.From != previous.From { // It has started again, for example because the group has rewound its offset.
		return next.Offset > next.From
	}
	return next.Offset > previous.Offset
}

// outcomeOf classifies the error of a search. stuck is whether it has taken slowRead without progress.
func outcomeOf(ctx context.Context, err error, stuck bool) Outcome {
	switch {
	case err == nil:
		return Measured
	case errors.Is(err, partition.ErrLoading), errors.Is(err, seglog.ErrClosed):
		return Unavailable
	case ctx.Err() != nil && stuck:
		return Unreadable
	case ctx.Err() != nil, errors.Is(err, seglog.ErrOffsetOutOfRange):
		// The time has run out, or retention has overtaken the search. The next probe continues it.
		return Measured
	}
	return Unreadable
}

// Probes are encoded as base64 of signed varints, which takes a tenth of the bytes and the time of JSON objects. Each
// starts with the count of its numbers, so that a later version can add some.
type Probes []Probe

var errMalformed = errors.New("malformed probes")

// numbersMin is the count of numbers that version 0.7 encodes.
const numbersMin = 16

// numbers lists the encoded fields. rest stands for Index, Outcome and the flags.
func (p *Probe) numbers(rest *[3]int64) [17]*int64 {
	n := &p.Next
	return [...]*int64{
		&rest[0], &rest[1], &rest[2], &p.Position, &p.Finished, &p.Start, &p.End,
		&n.From, &n.Offset, &n.Timestamp, &n.Newest, &n.ClosedBytes,
		&p.RetentionMillis, &p.RetentionBytes, &p.BytesAfter, &p.BytesPerOffset, &p.Since,
	}
}

// flags lists the encoded booleans, from the lowest bit on.
func (p *Probe) flags() [6]*bool {
	return [...]*bool{&p.KeepClosed, &p.Searched, &p.Next.Found, &p.Next.Undecided, &p.Next.ByBatch, &p.MayLoad}
}

// MarshalText implements encoding.TextMarshaler.
func (list Probes) MarshalText() ([]byte, error) {
	var b []byte
	for i := range list {
		p := &list[i]
		rest := [3]int64{int64(p.Index), int64(p.Outcome)}
		for bit, flag := range p.flags() {
			if *flag {
				rest[2] |= 1 << bit
			}
		}
		numbers := p.numbers(&rest)
		b = append(b, byte(len(numbers)))
		for _, n := range numbers {
			b = binary.AppendVarint(b, *n)
		}
	}
	return base64.StdEncoding.AppendEncode(nil, b), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (list *Probes) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return err
	}
	*list = nil
	for len(b) > 0 {
		var p Probe
		var rest [3]int64
		numbers := p.numbers(&rest)
		count := int(b[0])
		if count < numbersMin {
			return errMalformed
		}
		b = b[1:]
		for i := range count {
			n, size := binary.Varint(b)
			if size <= 0 {
				return errMalformed
			}
			b = b[size:]
			// Numbers that a later version has added are skipped. Those that an earlier one lacks remain 0.
			if i < len(numbers) {
				*numbers[i] = n
			}
		}
		p.Index = int32(rest[0])
		p.Outcome = Outcome(rest[1])
		for bit, flag := range p.flags() {
			*flag = rest[2]&(1<<bit) != 0
		}
		*list = append(*list, p)
	}
	return nil
}
