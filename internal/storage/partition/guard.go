package partition

import (
	"context"
	"errors"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/producer"
	"ottla/internal/storage/seglog"
)

// A coordinator in another volume cannot hold its lock during an append. Its permission for a first batch, or its
// marker, may therefore arrive after the transaction is over. Each refers to a Point in the log from before the
// coordinator's statement, and is valid only while no transaction of the producer has begun or ended since.

// ErrChanged reports that an append was rejected because its AppendOptions.Since is outdated.
var ErrChanged = errors.New("a transaction of the producer began or ended in the meantime")

// Point is an offset in a partition's log under one leader epoch. It is void under any other epoch, because a new owner
// may have lost uncommitted batches or rebuilt the producer state.
type Point struct {
	Number      uint64 `json:"number"` // the partition's internal number, which a recreated topic does not reuse
	LeaderEpoch int32  `json:"leader_epoch"`
	Offset      int64  `json:"offset"`
}

// SameLog reports whether the offsets of two points are comparable.
func (a Point) SameLog(b Point) bool { return a.Number == b.Number && a.LeaderEpoch == b.LeaderEpoch }

func (p *Partition) point(offset int64) Point {
	return Point{Number: p.o.Num, LeaderEpoch: p.LeaderEpoch(), Offset: offset}
}

// EndPoint returns the end of the log. It loads the partition if necessary.
func (p *Partition) EndPoint(ctx context.Context) (Point, error) {
	s, err := p.State(ctx)
	return p.point(s.End), err
}

// CommittedPoint returns the high watermark. It loads the partition if necessary.
func (p *Partition) CommittedPoint(ctx context.Context) (Point, error) {
	s, err := p.State(ctx)
	return p.point(s.HighWatermark), err
}

// changedSince is the guard of first batches and markers. The caller must hold appendMu.
func (p *Partition) changedSince(pin *pidstore.Pin, since *Point) bool {
	return since != nil && (!since.SameLog(p.point(0)) || p.prod.ChangedSince(pin, since.Offset))
}

// appendAdmitted appends a transaction's first batch with the permission of Txn.Admit.
func (p *Partition) appendAdmitted(
	ctx context.Context, l *seglog.Log, b batch.Batch, in producer.Incoming, o AppendOptions,
) (Appended, error) {
	in.Begun = true
	for {
		since, err := o.Txn.Admit()
		if err != nil {
			return Appended{}, err
		}
		o.Since = &since
		if a, err := p.appendIdempotent(ctx, l, b, in, o); !errors.Is(err, ErrChanged) {
			return a, err
		}
	}
}
