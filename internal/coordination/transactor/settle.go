package transactor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/fanout"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// After the volumes of a cluster have lost their newest commits, a coordinator may be many transactions ahead of a
// partition, or behind it. Its current state then says nothing about the transaction that is open there. This file
// therefore searches the whole log of __transaction_state, while no coordinator runs.

// settlesMax is the number of partitions that Settle works on concurrently.
const settlesMax = 128

// Settled counts the markers that Settle has written, and the partitions that it has skipped.
type Settled struct{ Committed, Aborted, Corrupt int }

// orphan is a transaction that is open on one partition.
type orphan struct {
	partition.OpenTransaction
	place     txn.Partition
	id        string     // the transactional id, or "" if no coordinator knows the producer
	decisions []decision // of the transactions that included the partition in this epoch, oldest first
	undecided bool       // the newest of those transactions has no decision
	awaited   bool       // the coordinator's last state is the newest of those decisions
}

// decision is a coordinator's record that commits or aborts a transaction.
type decision struct {
	millis int64
	commit bool
	bumps  bool // it has raised the producer's epoch, as from transaction version 2 on
}

// Settle durably ends all transactions that are open on the given partitions, which must be those of the whole cluster.
// It commits those for which __transaction_state has that decision, and aborts the others. Nothing else may use the
// partitions. It may be repeated after an interruption, and then decides alike.
func Settle(ctx context.Context, all []*partition.Partition, logger *slog.Logger) (s Settled, err error) {
	orphans := make([][]*orphan, len(all))
	corrupt := make([]bool, len(all))
	// A corrupt partition cannot be served anyway, and must not keep the others from being served.
	tolerate := func(i int, err error) error {
		if !errors.Is(err, disk.ErrDamaged) || errors.Is(err, disk.ErrUnreadable) {
			return err
		}
		corrupt[i] = true
		logger.Error("failed to read a partition after a loss; transactions may hang there, or be aborted by mistake",
			"partition", all[i].Dir(), "error", err)
		return nil
	}
	err = fanout.UntilError(len(all), settlesMax, func(i int) (err error) {
		orphans[i], err = findOrphans(ctx, all[i])
		return tolerate(i, err)
	})
	byProducer := map[int64][]*orphan{}
	for _, o := range slices.Concat(orphans...) {
		byProducer[o.ProducerID] = append(byProducer[o.ProducerID], o)
	}
	for i, p := range all {
		if err == nil && p.Topic() == Topic && len(byProducer) > 0 && !corrupt[i] {
			err = tolerate(i, findDecisions(ctx, p, byProducer))
		}
	}
	if err != nil {
		return s, err
	}
	each := make([]Settled, len(all))
	err = fanout.UntilError(len(all), settlesMax, func(i int) (err error) {
		each[i], err = endOrphans(ctx, all[i], orphans[i], logger)
		return tolerate(i, err)
	})
	for i, x := range each {
		s.Committed += x.Committed
		s.Aborted += x.Aborted
		if corrupt[i] {
			s.Corrupt++
		}
	}
	return s, err
}

func findOrphans(ctx context.Context, p *partition.Partition) (all []*orphan, err error) {
	open, err := p.OpenTransactions(ctx, math.MaxInt)
	for _, t := range open {
		all = append(all, &orphan{OpenTransaction: t, place: txn.Partition{Topic: p.Topic(), Index: p.Index()}})
	}
	return all, err
}

// findDecisions adds the decisions in a partition of __transaction_state to the orphans that they may concern.
func findDecisions(ctx context.Context, p *partition.Partition, byProducer map[int64][]*orphan) error {
	state, err := p.State(ctx)
	if err != nil {
		return err
	}
	return eachState(ctx, p, state.LogStart, state.HighWatermark, func(id string, t *txn.Txn) {
		if t == nil {
			return
		}
		for _, o := range byProducer[t.ProducerID] {
			o.note(id, t)
		}
	})
}

// note records a state of the orphan's producer.
func (o *orphan) note(id string, t *txn.Txn) {
	d := decision{millis: t.UpdateMillis, commit: t.State == txn.PrepareCommit, bumps: t.Version >= txn.VersionBumps}
	epoch := t.Epoch
	if d.bumps {
		epoch--
	}
	o.id = id
	o.awaited = t.Decided() && epoch == o.Epoch && t.Holds(o.place)
	if o.awaited {
		o.decisions = append(o.decisions, d)
		o.undecided = false
	} else if t.State == txn.Ongoing && t.Epoch == o.Epoch && t.Holds(o.place) {
		o.undecided = true
	}
}

// commits reports whether the coordinator is known to have committed the orphan.
func (o *orphan) commits(ctx context.Context, p *partition.Partition) (bool, error) {
	switch {
	case !slices.ContainsFunc(o.decisions, func(d decision) bool { return d.commit }):
		return false, nil
	case o.decisions[0].bumps: // the epoch has had only this transaction
		return true, nil
	}
	// Before transaction version 2, only the time tells the transactions of an epoch apart. A marker follows its own
	// decision, and precedes the next transaction.
	marked, found, err := p.MarkerBefore(ctx, o.OpenTransaction)
	if err != nil {
		return false, err
	}
	if !found {
		marked = createdMillis(p) // Earlier decisions concern a former topic of that name.
		// Without its marker, a completed transaction looks like one whose start the coordinator has lost.
		markerGone, err := o.followsRemovedMarker(ctx, p)
		if err != nil {
			return false, err
		}
		if markerGone && !o.awaited {
			return false, nil
		}
	}
	i := slices.IndexFunc(o.decisions, func(d decision) bool { return d.millis > marked })
	if i < 0 || !o.decisions[i].commit {
		return false, nil
	}
	aborts := slices.ContainsFunc(o.decisions[i:], func(d decision) bool { return !d.commit })
	switch {
	case !aborts && !o.undecided:
		return true, nil
	case aborts && !found:
		return false, nil
	}
	// If the partition was served after it had lost the marker, the batches of later transactions have joined this one.
	joined, err := p.SpansLeaders(ctx, o.OpenTransaction)
	return !joined, err
}

// followsRemovedMarker reports whether the partition may have had a marker in the orphan's epoch, although none was
// found. A sequence that does not start at 0 shows earlier batches, which may also have been in a former topic.
func (o *orphan) followsRemovedMarker(ctx context.Context, p *partition.Partition) (bool, error) {
	first, found, err := p.FirstBatch(ctx, o.OpenTransaction)
	if !found || first.BaseSequence == 0 {
		return !found, err
	}
	e, err := p.ProducerEntry(ctx, o.ProducerID)
	return e.Txn.Marked || o.decisions[0].millis > createdMillis(p), err
}

// endOrphans appends a marker for each orphan of a partition, and waits until they are durable.
func endOrphans(
	ctx context.Context, p *partition.Partition, orphans []*orphan, logger *slog.Logger,
) (s Settled, err error) {
	var tickets []seglog.Ticket
	for _, o := range orphans {
		commit, err := o.commits(ctx, p)
		if err != nil {
			return s, err
		}
		ticket, err := endOpen(ctx, p, o.OpenTransaction, commit, time.Now().UnixMilli())
		if err != nil {
			return s, fmt.Errorf("failed to end a transaction on %s: %w", p.Dir(), err)
		}
		tickets = append(tickets, ticket)
		if commit {
			s.Committed++
		} else {
			s.Aborted++
		}
		logger.Warn("ended a transaction that was open at a loss; it may be incomplete", "partition", p.Dir(),
			"first_offset", o.First, "id", o.id, "producer", o.ProducerID, "epoch", o.Epoch, "committed", commit)
	}
	// Wait only after all appends, so that the markers can become durable together.
	for _, ticket := range tickets {
		if err := awaitDurable(ctx, ticket); err != nil {
			return s, fmt.Errorf("failed to store the transaction markers of %s: %w", p.Dir(), err)
		}
	}
	return s, nil
}

// endOpen appends a marker with the given timestamp. It has the epochs that the partition knows, so it cannot be
// rejected as outdated. The group coordinator applies a marker in __consumer_offsets when it loads the partition.
func endOpen(
	ctx context.Context, p *partition.Partition, o partition.OpenTransaction, commit bool, millis int64,
) (seglog.Ticket, error) {
	now := time.Now()
	m := batch.Marker{Commit: commit, CoordinatorEpoch: o.CoordinatorEpoch}
	raw, err := batch.BuildMarker(nil, o.ProducerID, o.Epoch, m, millis)
	if err != nil {
		return seglog.Ticket{}, err
	}
	marker, err := batch.ParseTrusted(raw)
	if err != nil {
		return seglog.Ticket{}, err
	}
	a, err := p.Append(ctx, marker, partition.AppendOptions{AcksAll: true, Hurry: true, Now: now, Coordinated: true})
	return a.Ticket, err
}
