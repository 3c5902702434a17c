package partition

import (
	"context"
	"errors"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/producer"
)

// Txn holds the append options for a client's transactional batch.
type Txn struct {
	// FromZero means that each transaction has a new producer epoch, so its sequences start at zero
	// (transaction.version 2).
	FromZero bool
	// Begin is called before the transaction's first batch on the partition is appended, and may block. It must ensure
	// that the coordinator has durably added the partition to the transaction. The coordinator must then keep the
	// transaction open until the returned function is called.
	Begin func(ctx context.Context) (written func(), err error)
	// Admit replaces Begin if the coordinator is in another volume. It returns the result of EndPoint from before the
	// coordinator confirmed the transaction. It is called again while that is outdated, so it must eventually fail.
	Admit func() (Point, error)
}

// errBegins reports that a batch would start a transaction on the partition, and that Txn.Begin has not been called
// yet.
var errBegins = errors.New("the batch begins a transaction")

// coordinated returns the producer.Incoming for a marker or batch that a coordinator writes on behalf of a producer.
func coordinated(b batch.Batch) (producer.Incoming, error) {
	in, ends, err := marker(b)
	if err == nil && !ends {
		in = producer.IncomingOf(b.Header())
		in.Begun = true
	}
	return in, err
}

// marker returns the producer.Incoming for a transaction marker. The boolean result is false if b is not a marker.
func marker(b batch.Batch) (in producer.Incoming, ends bool, err error) {
	m, ends, err := b.Marker()
	if err != nil || !ends {
		return in, false, err
	}
	in = producer.IncomingOf(b.Header())
	in.CoordinatorEpoch = m.CoordinatorEpoch
	in.Marker = producer.Abort
	if m.Commit {
		in.Marker = producer.Commit
	}
	return in, true, nil
}

// ReadCommitted is like Read, but stops at the last stable offset. It also returns the aborted transactions in the
// range, whose records the consumer must skip.
func (p *Partition) ReadCommitted(
	ctx context.Context, dst []byte, offset int64, bytesMax int, atLeastOne bool,
) (ReadResult, []pidstore.Aborted, error) {
	for {
		forgetting := p.prod.Forgetting()
		r, aborted, err := p.readCommitted(ctx, dst, offset, bytesMax, atLeastOne)
		if err != nil || p.prod.Forgetting() == forgetting {
			return r, aborted, err
		}
	}
}

func (p *Partition) readCommitted(
	ctx context.Context, dst []byte, offset int64, bytesMax int, atLeastOne bool,
) (ReadResult, []pidstore.Aborted, error) {
	from := len(dst)
	r, err := p.Read(ctx, dst, offset, bytesMax, atLeastOne)
	if err != nil {
		return r, nil, err
	}
	size, next, err := stableBytes(r.Data[from:], r.Stable)
	r.Data = r.Data[:from+size]
	if err != nil || size == 0 {
		return r, nil, err
	}
	aborted, err := p.prod.Aborted(offset, next)
	return r, aborted, err
}

// stableBytes returns the total size in bytes of the batches in data that start before the given last stable offset. It
// also returns the offset after those batches.
func stableBytes(data []byte, stable int64) (size int, next int64, err error) {
	for size < len(data) {
		h, err := batch.DecodeHeader(data[size:])
		if err != nil {
			return size, next, err
		}
		if h.BaseOffset >= stable {
			break
		}
		size += int(h.Size())
		next = h.LastOffset() + 1
	}
	return size, next, nil
}

// abortedTxns calls fn for each transaction with an abort marker in [from, to). The log uses it to write .txnindex
// files, which only Kafka reads.
func (p *Partition) abortedTxns(from, to int64, fn func(logfile.AbortedTxn) error) error {
	return p.prod.EachAborted(from, func(a pidstore.Aborted) (bool, error) {
		if a.Last >= to {
			return false, nil
		}
		return true, fn(logfile.AbortedTxn{ProducerID: a.PID, First: a.First, Last: a.Last, Stable: a.Stable})
	})
}
