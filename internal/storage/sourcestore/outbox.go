package sourcestore

import (
	"context"
	"sync"
	"time"

	"ottla/internal/protocol/sources"
)

const (
	// batchEventsMax is the maximum number of events in a Batch.
	batchEventsMax = 2048
	// BatchBytesMax exceeds the size of any Batch as JSON, even if escapes make every name six times as long.
	BatchBytesMax = batchEventsMax * (8 << 10)
	// outboxBatchesMax is the number of batches that may wait for delivery. Further events are dropped.
	outboxBatchesMax = 32
)

// Recorder receives the events of producers. Its methods are those of Registry, and never wait for I/O.
type Recorder interface {
	Issued(k *Key, id int64, epoch int16, now time.Time)
	Born(k *Key, b Birth, now time.Time)
	Wrote(k *Key, before, age uint32, now time.Time)
}

// Batch carries events from an Outbox to Registry.Apply.
type Batch struct {
	Sender   uint64        `json:"sender"`
	Sequence uint64        `json:"sequence"` // increases with each batch of the sender, from 1
	Sent     time.Duration `json:"sent"`     // the sender's uptime, so that the brokers' clocks need not agree
	Events   []event       `json:"events"`
}

// The kinds of events, one for each method of Recorder.
const (
	kindIssued = "issued"
	kindBorn   = "born"
	kindWrote  = "wrote"
)

// event stands for Count equal calls of a Recorder within one second.
type event struct {
	Kind      string         `json:"kind"`
	Source    sources.Source `json:"source"`
	At        time.Duration  `json:"at"` // the sender's uptime at the first call
	Count     uint32         `json:"count"`
	ID        int64          `json:"id,omitempty"`
	Epoch     int16          `json:"epoch,omitempty"`
	Topic     string         `json:"topic,omitempty"`
	Slowed    bool           `json:"slowed,omitempty"`
	WouldSlow bool           `json:"would_slow,omitempty"`
	// Age and Before are on the clock of the partition's volume.
	Age    uint32 `json:"age,omitempty"`
	Before uint32 `json:"before,omitempty"`
}

// Outbox is a Recorder that queues events for a Registry on another broker. It is safe for concurrent use.
type Outbox struct {
	sender      uint64
	stepSeconds uint32
	started     time.Time
	flushLock   chan struct{} // held by Flush, so that batches leave in order

	mu struct {
		sync.Mutex
		queue     [][]event
		delivered uint64 // the number of batches that have left the queue
		// open indexes the events of the last batch. It is nil if that batch may have been sent, and must not change.
		open    map[event]int
		dropped int64
	}
}

// NewOutbox returns an empty Outbox. sender must be unique among all processes of the cluster.
func NewOutbox(sender uint64, expiration time.Duration) *Outbox {
	return &Outbox{
		sender:      sender,
		stepSeconds: stepSecondsOf(expiration),
		started:     time.Now(),
		flushLock:   make(chan struct{}, 1),
	}
}

// Issued implements Recorder.
func (o *Outbox) Issued(k *Key, id int64, epoch int16, now time.Time) {
	o.add(event{Kind: kindIssued, Source: k.Source, ID: id, Epoch: epoch}, now)
}

// Born implements Recorder.
func (o *Outbox) Born(k *Key, b Birth, now time.Time) {
	e := event{Kind: kindBorn, Source: k.Source, Topic: b.Topic, Age: b.Age, Slowed: b.Slowed, WouldSlow: b.WouldSlow}
	o.add(e, now)
}

// Wrote implements Recorder.
func (o *Outbox) Wrote(k *Key, before, age uint32, now time.Time) {
	if step := before / o.stepSeconds; step != age/o.stepSeconds {
		o.add(event{Kind: kindWrote, Source: k.Source, Before: step * o.stepSeconds, Age: age}, now)
	}
}

func (o *Outbox) add(e event, now time.Time) {
	at := now.Sub(o.started)
	e.At = at.Truncate(time.Second)
	o.mu.Lock()
	defer o.mu.Unlock()
	if i, found := o.mu.open[e]; found {
		o.mu.queue[len(o.mu.queue)-1][i].Count++
		return
	}
	if o.mu.open == nil || len(o.mu.open) == batchEventsMax {
		if len(o.mu.queue) == outboxBatchesMax {
			o.mu.dropped++
			return
		}
		o.mu.queue = append(o.mu.queue, nil)
		o.mu.open = map[event]int{}
	}
	last := &o.mu.queue[len(o.mu.queue)-1]
	o.mu.open[e] = len(*last)
	e.At = at
	e.Count = 1
	*last = append(*last, e)
}

// TakeDropped returns the number of events that did not fit in the queue since the last call.
func (o *Outbox) TakeDropped() (count int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	count = o.mu.dropped
	o.mu.dropped = 0
	return count
}

// Flush delivers all events that were recorded before the call. If send fails, the next call sends that batch again.
func (o *Outbox) Flush(ctx context.Context, send func(context.Context, *Batch) error) error {
	select {
	case o.flushLock <- struct{}{}:
		defer func() { <-o.flushLock }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	o.mu.Lock()
	waiting := len(o.mu.queue)
	o.mu.Unlock()
	for range waiting {
		if err := send(ctx, o.sealOldest()); err != nil {
			return err
		}
		o.mu.Lock()
		o.mu.queue[0] = nil
		o.mu.queue = o.mu.queue[1:]
		o.mu.delivered++
		o.mu.Unlock()
	}
	return nil
}

// sealOldest returns the first batch of the queue, which then gets no further events.
func (o *Outbox) sealOldest() *Batch {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.mu.queue) == 1 {
		o.mu.open = nil
	}
	return &Batch{Sender: o.sender, Sequence: o.mu.delivered + 1, Sent: time.Since(o.started), Events: o.mu.queue[0]}
}
