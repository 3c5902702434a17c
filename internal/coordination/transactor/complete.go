package transactor

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/producer"
	"ottla/internal/storage/seglog"
)

// offsetsTopic is the topic in which a marker also commits or discards consumer offsets.
const offsetsTopic = "__consumer_offsets"

// noTxnVersion is the transaction version that appendMarker receives for the coordinator's own markers.
const noTxnVersion = 0

const (
	// markersWaitMax is how long a transaction keeps its per-id lock while retrying markers. A marker can fail because
	// its partition is loading or corrupt, or because the disk is full.
	markersWaitMax = lockWaitMax
	// The bounds of the exponential backoff between attempts to write a marker.
	markerRetryMin = 50 * time.Millisecond
	markerRetryMax = 2 * time.Second
)

// fence aborts the ongoing transaction and fences its producer.
func (l *live) fence() error {
	next, err := l.state.Fence(l.coordinator.opts.Level(), time.Now().UnixMilli(), l.coordinator.opts.NewID)
	if err != nil {
		return err
	}
	ticket, err := l.write(next)
	if err == nil {
		err = awaitDurable(l.coordinator.ctx, ticket)
	}
	if err != nil {
		return kerr.CoordinatorNotAvailable
	}
	return l.complete()
}

// complete writes the markers of a transaction whose decision to commit or abort has passed awaitOrder. If some
// partitions do not accept a marker in time, the others still get theirs, and the result is CONCURRENT_TRANSACTIONS.
// Coordinator.watch retries the missing markers later. The caller must unlock with finish, which handles
// errSpansVolumes.
func (l *live) complete() error {
	if slices.ContainsFunc(l.state.Partitions, l.coordinator.isRemote) {
		return errSpansVolumes
	}
	if l.coordinator.opts.InOrder {
		// The completion record cannot become durable before the markers. So it is appended before the wait, and one
		// commit of the volume covers both.
		left, tickets := l.appendMarkers(l.state.Partitions)
		saveErr := l.saveProgress(left)
		if err := l.awaitMarkers(tickets); err != nil {
			return err
		}
		return saveErr
	}
	left, err := l.mark(l.state.Partitions)
	if err != nil {
		return err
	}
	return l.saveProgress(left)
}

func (l *live) producer() txn.Producer {
	return txn.Producer{ID: l.state.ProducerID, Epoch: l.state.Epoch}
}

// timedMarker is a marker with its timestamp.
type timedMarker struct {
	batch.Marker
	// millis is the timestamp, or 0 to use the time of the append. With several volumes, it is the time of the decision
	// to commit or abort. If a volume loses records, recovery orders markers and decisions by their times. These must
	// therefore come from the coordinator's clock, not from that of the partition's broker.
	millis int64
}

// marker returns the marker of a decided transaction. Its coordinator epoch is the leader epoch of the coordinator's
// volume, even if the marker goes to a partition of another volume.
func (l *live) marker() timedMarker {
	var m timedMarker
	m.Commit = l.state.State == txn.PrepareCommit
	m.CoordinatorEpoch = l.partition.LeaderEpoch()
	if l.coordinator.HasPeers() {
		m.millis = l.state.UpdateMillis
	}
	return m
}

// saveProgress completes the transaction if left, the partitions that still lack their marker, is empty. Otherwise it
// records them for the retry, and returns CONCURRENT_TRANSACTIONS.
func (l *live) saveProgress(left []txn.Partition) error {
	c := l.coordinator
	t := l.state
	if len(left) > 0 {
		madeProgress := len(left) != len(t.Partitions)
		if madeProgress {
			if _, err := l.write(t.Await(left)); err != nil {
				return err // the progress was not saved, so the retry writes all markers again, which is harmless
			}
		}
		return kerr.ConcurrentTransactions
	}
	c.opts.Metrics.Ended(t.State == txn.PrepareCommit)
	// Do not wait until the completion record is durable. Later records of this transactional id follow it in the log,
	// so they cannot become durable without it. If a crash loses the record, the markers are simply written again. Init
	// does wait for the record if it aborts a transaction and then rejects the producer.
	_, err := l.write(t.Complete(time.Now().UnixMilli()))
	return err
}

// mark writes the transaction's marker to partitions of this volume, and waits until it is durable. It returns the
// partitions to which the marker could not be appended.
func (l *live) mark(partitions []txn.Partition) (left []txn.Partition, err error) {
	left, tickets := l.appendMarkers(partitions)
	if err := l.awaitMarkers(tickets); err != nil {
		return nil, err
	}
	return left, nil
}

// appendMarkers appends the transaction's marker to partitions of this volume, and retries failures for up to
// markersWaitMax. It returns the partitions that still lack the marker, and the tickets to pass to awaitMarkers.
//
// It requests a commit of the log only before it sleeps. A commit that started right after the first marker would miss
// the other markers, which would then have to wait for a second commit.
func (l *live) appendMarkers(partitions []txn.Partition) (left []txn.Partition, tickets []seglog.Ticket) {
	c := l.coordinator
	ctx, cancel := context.WithTimeout(c.ctx, markersWaitMax)
	defer cancel()
	left = partitions
	pauses := backoff.Doubling(markerRetryMin, markerRetryMax)
	for len(left) > 0 {
		var refused []txn.Partition
		var lastErr error
		for _, p := range left {
			ticket, _, err := c.markPartition(ctx, l.id, p, l.producer(), l.marker(), nil)
			if errors.Is(err, partition.ErrDeleted) || errors.Is(err, pidstore.ErrDropped) {
				continue // A deleted partition needs no marker.
			}
			if err != nil {
				refused = append(refused, p)
				lastErr = err
				continue
			}
			tickets = append(tickets, ticket)
		}
		left = refused
		if len(left) == 0 {
			break
		}
		hurry(tickets)
		if !timing.Sleep(ctx, pauses.Next()) {
			l.warnOfMarkers(len(left), left[len(left)-1], lastErr)
			break
		}
	}
	return left, tickets
}

// awaitMarkers waits until the markers and the id's last record are durable.
func (l *live) awaitMarkers(tickets []seglog.Ticket) error {
	tickets = append(tickets, l.last)
	hurry(tickets)
	for _, ticket := range tickets {
		if err := awaitDurable(l.coordinator.ctx, ticket); err != nil {
			return kerr.CoordinatorNotAvailable
		}
	}
	return nil
}

func hurry(tickets []seglog.Ticket) {
	for _, ticket := range tickets {
		ticket.Hurry()
	}
}

// warnOfMarkers logs that count partitions lack their marker. It is silent during shutdown and on a full disk, because
// these failures are not specific to the transaction.
func (l *live) warnOfMarkers(count int, example txn.Partition, why error) {
	if l.coordinator.ctx.Err() == nil && !errors.Is(why, seglog.ErrDiskFull) {
		l.coordinator.log.Warn("failed to write transaction markers to some partitions; will retry",
			"id", l.id, "partitions", count, "topic", example.Topic, "partition", example.Index, "error", why)
	}
}

// markPartition appends a coordinator's marker to a partition of this volume, unless the producer already has a higher
// epoch there. id is the transactional id.
//
// A coordinator in another volume sets since. The append then fails if a transaction of the producer started or ended
// after that point, so that a delayed marker cannot end a later transaction. A coordinator in this volume passes nil.
func (c *Coordinator) markPartition(
	ctx context.Context, id string, to txn.Partition, who txn.Producer, m timedMarker, since *partition.Point,
) (_ seglog.Ticket, appended bool, _ error) {
	ticket, err := c.appendMarker(ctx, to, who, m, noTxnVersion, since)
	if errors.Is(err, producer.ErrCoordinatorFenced) {
		// An administrator wrote a marker for this producer with a higher coordinator epoch. That may have been for an
		// earlier transaction, so this marker is still needed.
		m.CoordinatorEpoch = math.MaxInt32
		ticket, err = c.appendMarker(ctx, to, who, m, noTxnVersion, since)
	}
	if errors.Is(err, partition.ErrReadOnly) {
		// A topic is read-only while it is copied from another cluster, and no transaction can add such a topic. So the
		// transaction's topic was deleted, and the copy only has the same name. It needs no marker.
		return seglog.Ticket{}, false, nil
	}
	if errors.Is(err, producer.ErrInvalidProducerEpoch) {
		c.log.Info("skipped a transaction marker because an administrator already ended the transaction on this partition",
			"id", id, "topic", to.Topic, "partition", to.Index, "answer", err)
		return seglog.Ticket{}, false, nil
	}
	return ticket, err == nil, err
}

// appendMarker appends a marker to a partition. version is the transaction version from an administrator's
// WriteTxnMarkers request, or noTxnVersion.
func (c *Coordinator) appendMarker(
	ctx context.Context, to txn.Partition, who txn.Producer, m timedMarker, version int16, since *partition.Point,
) (seglog.Ticket, error) {
	p := c.opts.Target(to)
	if p == nil {
		return seglog.Ticket{}, partition.ErrDeleted
	}
	now := time.Now()
	raw, err := batch.BuildMarker(nil, who.ID, who.Epoch, m.Marker, cmp.Or(m.millis, now.UnixMilli()))
	if err != nil {
		return seglog.Ticket{}, err
	}
	marker, err := batch.ParseTrusted(raw)
	if err != nil {
		return seglog.Ticket{}, err
	}
	if to.Topic == offsetsTopic {
		return c.opts.EndOffsets(ctx, to.Index, marker, since)
	}
	a, err := p.Append(ctx, marker, partition.AppendOptions{
		AcksAll:     true,
		Now:         now,
		Coordinated: true,
		Since:       since,
		// From transaction version 2 on, set FromZero so that the partition rejects a marker that does not bump the
		// producer epoch.
		Txn: partition.Txn{FromZero: version >= txn.VersionBumps},
	})
	return a.Ticket, err
}

// WriteMarker handles one partition of a WriteTxnMarkers request, with which an administrator overrides the
// coordinator. version is the transaction version. It does not wait for the disk, so that a caller can write several
// markers and then call AwaitMarker for each.
func (c *Coordinator) WriteMarker(
	ctx context.Context, to txn.Partition, who txn.Producer, m batch.Marker, version int16,
) (seglog.Ticket, error) {
	if c.ctx.Err() != nil {
		return seglog.Ticket{}, kerr.CoordinatorNotAvailable
	}
	return c.appendMarker(ctx, to, who, timedMarker{Marker: m}, version, nil)
}

// AwaitMarker waits until a marker is durable.
func (c *Coordinator) AwaitMarker(ctx context.Context, t seglog.Ticket) error {
	t.Hurry()
	return awaitDurable(ctx, t)
}
