package transactor

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/base/fanout"
	"ottla/internal/coordination/txn"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// AwaitedMarker is the marker of a transaction that is decided, but still open on a partition. It is stored as JSON.
type AwaitedMarker struct {
	Place
	ProducerID    int64 `json:"producer_id"`
	First         int64 `json:"first"` // the offset of the transaction's first batch
	Commit        bool  `json:"commit"`
	DecidedMillis int64 `json:"decided_ms"`
}

func awaitedMarker(p *partition.Partition, open partition.OpenTransaction, t *txn.Txn) AwaitedMarker {
	return AwaitedMarker{
		Place:         Place{p.Topic(), p.Index(), p.Num()},
		ProducerID:    open.ProducerID,
		First:         open.First,
		Commit:        t.State == txn.PrepareCommit,
		DecidedMillis: t.UpdateMillis,
	}
}

// AppendAwaited durably appends the markers whose transactions are still open, so it may be repeated. target is like
// Options.Target. Nothing else may use the partitions.
func AppendAwaited(
	ctx context.Context, markers []AwaitedMarker, target func(txn.Partition) *partition.Partition,
) error {
	byPlace := map[Place][]AwaitedMarker{}
	for _, m := range markers {
		byPlace[m.Place] = append(byPlace[m.Place], m)
	}
	places := slices.Collect(maps.Keys(byPlace))
	return fanout.UntilError(len(places), settlesMax, func(i int) error {
		p := target(places[i].partition())
		if p == nil || p.Num() != places[i].Number {
			return nil
		}
		err := appendAwaitedTo(ctx, p, byPlace[places[i]])
		if errors.Is(err, disk.ErrDamaged) && !errors.Is(err, disk.ErrUnreadable) {
			return nil // The partition takes no batches either, and reports its damage itself.
		}
		return err
	})
}

func appendAwaitedTo(ctx context.Context, p *partition.Partition, markers []AwaitedMarker) error {
	open, err := p.OpenTransactions(ctx, math.MaxInt)
	if err != nil {
		return err
	}
	var tickets []seglog.Ticket
	for _, m := range markers {
		i := slices.IndexFunc(open, func(o partition.OpenTransaction) bool {
			return o.ProducerID == m.ProducerID && o.First == m.First
		})
		if i < 0 {
			continue // The transaction is no longer open here, so it needs no marker.
		}
		ticket, err := endOpen(ctx, p, open[i], m.Commit, m.DecidedMillis)
		if err != nil {
			return err
		}
		tickets = append(tickets, ticket)
	}
	for _, ticket := range tickets {
		if err := awaitDurable(ctx, ticket); err != nil {
			return err
		}
	}
	return nil
}
