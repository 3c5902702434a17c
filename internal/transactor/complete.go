package transactor

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/batch"
	"ottla/internal/partition"
	"ottla/internal/pidstore"
	"ottla/internal/producer"
	"ottla/internal/seglog"
	"ottla/internal/txn"
)

// offsetsTopic is the topic whose markers decide committed offsets.
const offsetsTopic = "__consumer_offsets"

const (
	// markersWaitMax is how long a transaction keeps its turn for partitions that cannot take their marker now: they may be loading,
	// or damaged, or the disk be full.
	markersWaitMax = turnWaitMax
	// How long is waited until they are asked again.
	markerRetryMin = 50 * time.Millisecond
	markerRetryMax = 2 * time.Second
)

// fence aborts the transaction that is under way, against the will of its producer.
func (l *live) fence() error {
	next, err := l.state.Fence(l.c.o.Level(), time.Now().UnixMilli(), l.c.o.NewID)
	if err != nil {
		return err
	}
	ticket, err := l.write(next)
	if err == nil {
		err = l.c.awaitDurable(l.c.ctx, ticket)
	}
	if err != nil {
		return kerr.CoordinatorNotAvailable
	}
	return l.complete()
}

// complete writes the markers of a transaction whose decision is durable. Where partitions cannot take theirs in time the others have
// them all the same, the error is CONCURRENT_TRANSACTIONS, and watch comes back to the rest.
func (l *live) complete() error {
	c, t := l.c, l.state
	m := batch.Marker{Commit: t.State == txn.PrepareCommit, CoordinatorEpoch: l.p.LeaderEpoch()}
	left, err := l.mark(m)
	switch {
	case err != nil:
		return err
	case len(left) == len(t.Partitions) && len(left) > 0:
		return kerr.ConcurrentTransactions
	case len(left) > 0:
		if _, err := l.write(t.Await(left)); err != nil {
			return err // all get another marker then, which changes nothing
		}
		return kerr.ConcurrentTransactions
	}
	c.o.Metrics.Ended(m.Commit)
	// Only an Init that is refused waits for this record: else the next one of the id comes behind it, and without it the markers are
	// written again.
	_, err = l.write(t.Complete(time.Now().UnixMilli()))
	return err
}

// mark writes the markers of the transaction and returns when they are durable, with the partitions that could not take one.
func (l *live) mark(m batch.Marker) (left []txn.Partition, err error) {
	c := l.c
	ctx, cancel := context.WithTimeout(c.ctx, markersWaitMax)
	defer cancel()
	left = l.state.Partitions
	var tickets []seglog.Ticket
	for wait := markerRetryMin; len(left) > 0; wait = min(2*wait, markerRetryMax) {
		var refused []txn.Partition
		var why error
		for _, p := range left {
			ticket, err := l.markPartition(ctx, p, m)
			if err != nil {
				refused, why = append(refused, p), err
				continue
			}
			ticket.Hurry()
			tickets = append(tickets, ticket)
		}
		if left = refused; len(left) == 0 || sleep(ctx, wait) {
			continue
		}
		if c.ctx.Err() == nil && !errors.Is(why, seglog.ErrDiskFull) {
			c.log.Warn("partitions cannot take the end of a transaction now; it is tried again", "id", l.id, "partitions", len(left),
				"topic", left[len(left)-1].Topic, "partition", left[len(left)-1].Index, "error", why)
		}
		break
	}
	for _, ticket := range tickets {
		if err := c.awaitDurable(c.ctx, ticket); err != nil {
			return nil, kerr.CoordinatorNotAvailable
		}
	}
	return left, nil
}

// sleep says false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// markPartition appends the marker of the transaction to one partition. The zero ticket is for one that needs none any more.
func (l *live) markPartition(ctx context.Context, to txn.Partition, m batch.Marker) (seglog.Ticket, error) {
	c, who := l.c, txn.Producer{ID: l.state.ProducerID, Epoch: l.state.Epoch}
	ticket, err := c.appendMarker(ctx, to, who, m, 0)
	if errors.Is(err, producer.ErrCoordinatorFenced) {
		// An administrator has ended a transaction of the producer as a coordinator with a higher epoch. This one may be a later one.
		m.CoordinatorEpoch = math.MaxInt32
		ticket, err = c.appendMarker(ctx, to, who, m, 0)
	}
	switch {
	case errors.Is(err, partition.ErrDeleted), errors.Is(err, pidstore.ErrDropped):
		return seglog.Ticket{}, nil
	case errors.Is(err, producer.ErrInvalidProducerEpoch):
		c.log.Info("a partition has the end of a transaction already, from an administrator", "id", l.id, "topic", to.Topic, "partition", to.Index, "answer", err)
		return seglog.Ticket{}, nil
	}
	return ticket, err
}

// appendMarker appends a marker; version is that of transactions, as an administrator names it, and 0 for markers of the coordinator.
func (c *Coordinator) appendMarker(ctx context.Context, to txn.Partition, who txn.Producer, m batch.Marker, version int16) (seglog.Ticket, error) {
	p := c.o.Target(to)
	if p == nil {
		return seglog.Ticket{}, partition.ErrDeleted
	}
	now := time.Now()
	raw, err := batch.BuildMarker(nil, who.ID, who.Epoch, m, now.UnixMilli())
	if err != nil {
		return seglog.Ticket{}, err
	}
	marker, err := batch.ParseTrusted(raw)
	if err != nil {
		return seglog.Ticket{}, err
	}
	if to.Topic == offsetsTopic {
		return c.o.EndOffsets(ctx, to.Index, marker)
	}
	a, err := p.Append(ctx, marker, partition.AppendOptions{
		AcksAll: true, Now: now, Coordinated: true,
		Txn: partition.Txn{FromZero: version >= txn.VersionBumps}, // then a marker with the epoch of the transaction is refused
	})
	return a.Ticket, err
}

// WriteMarker is WriteTxnMarkers for one partition, of somebody who knows better than the coordinator. version is that of
// transactions. Who writes several markers waits for all together, with Marked.
func (c *Coordinator) WriteMarker(ctx context.Context, to txn.Partition, who txn.Producer, m batch.Marker, version int16) (seglog.Ticket, error) {
	if c.ctx.Err() != nil {
		return seglog.Ticket{}, kerr.CoordinatorNotAvailable
	}
	return c.appendMarker(ctx, to, who, m, version)
}

// Marked waits until a marker is durable.
func (c *Coordinator) Marked(ctx context.Context, t seglog.Ticket) error {
	t.Hurry()
	return c.awaitDurable(ctx, t)
}
