package copier

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/protocol/batch"
)

const (
	skipAdvice   = "to skip it, delete the records up to its end on the source"
	corruptBatch = "the source has a corrupt batch; " + skipAdvice
	oldBatch     = "the source has a message in a format from before Kafka 0.11; " + skipAdvice
)

var errWithheld = errors.New("the source has records but returns none; its tiered storage may be slow or throttled")

// parse returns the verified batches of a read that end below limit. With an error, it returns those before the fault.
func (r *read) parse(limit int64) (batches []batch.Batch, err error) {
	next := r.offset
	afterHole := false
	for data := r.data; len(data) > 0; {
		b, err := batch.Parse(data)
		if errors.Is(err, batch.ErrTruncated) && (len(batches) > 0 || !r.first) {
			break // Kafka cuts the data at the size limit.
		}
		switch {
		case errors.Is(err, batch.ErrOldMagic):
			return batches, wrap(oldBatch, err)
		case err != nil:
			return batches, wrap(corruptBatch, err)
		}
		h := b.Header()
		if h.LastOffset() < next || (len(batches) > 0 && h.BaseOffset < next) {
			if afterHole { // No checksum covers a base offset, so that of the previous batch may be the wrong one.
				batches = batches[:len(batches)-1]
			}
			return batches, fmt.Errorf("%s: offset %d is out of order: %w",
				corruptBatch, h.BaseOffset, batch.ErrCorrupt)
		}
		if h.LastOffset() >= limit {
			break
		}
		if err := r.checkEpoch(h.LeaderEpoch); err != nil {
			return batches, err
		}
		batches = append(batches, b)
		data = data[b.Size():]
		afterHole = h.BaseOffset > next
		next = h.LastOffset() + 1
	}
	// Only the batch after it tells a hole from a corrupt base offset, so leave such a batch to the next read.
	if afterHole && len(batches) > 1 && next < limit {
		batches = batches[:len(batches)-1]
	}
	return batches, nil
}

// peek returns the source's next batches from offset on. If it returns none, the source has none below the last stable
// offset of the earlier read. Every other reason for an empty response is excluded:
//
//   - The partition is alone in the request, so no size limit applies to its first batch.
//   - The same leader reported the stable offset before this request, so the batches cannot have arrived after it.
//   - The response is neither throttled nor redirected; see fetch.
//   - The offset is not in tiered storage.
func (l *link) peek(ctx context.Context, earlier *read, offset int64, bytes int) ([]batch.Batch, error) {
	r := &read{route: earlier.route, offset: offset, bytes: bytes}
	l.fetch(ctx, readUncommitted, r)
	switch {
	case r.err != nil:
		return nil, r.err
	case r.source.stable < earlier.source.stable:
		return nil, errLagging
	case len(r.data) == 0:
		return nil, checkLocal(l.listOffsets(ctx, earliestLocal, &check{read: *r}), r)
	}
	batches, err := r.parse(r.source.end)
	if len(batches) > 0 {
		return batches, nil
	}
	if err == nil {
		err = errAboveEnd
	}
	return nil, err
}

// errAboveEnd is harmless once, because Kafka reads its high watermark before the batches.
var errAboveEnd = errors.New("the source's next batch is above its high watermark, and may be corrupt; " + skipAdvice)

// checkLocal returns nil if the offset of r was on the leader's own disk. starts must have been requested after r.
func checkLocal(starts lookups, r *read) error {
	start, err := starts.of(r.part)
	if err == nil && start > r.offset {
		return errWithheld
	}
	return err
}

// proveHole examines a read that returned nothing although the copy ends below the last stable offset. It returns the
// offset up to which the source has no batch, or the source's next batches.
func (l *link) proveHole(ctx context.Context, r *read) (end int64, batches []batch.Batch, err error) {
	stable := r.source.stable
	if r.offset == r.source.end { // The source's log is empty.
		return stable, nil, nil
	}
	if batches, err = l.peek(ctx, r, r.offset, 1); err != nil {
		return 0, nil, err
	}
	switch {
	case len(batches) > 0 && batches[0].Header().LastOffset() < stable:
		return 0, batches[:1], nil
	case len(batches) > 0: // The stable offset is inside this batch if the log start is.
		return min(batches[0].Header().BaseOffset, stable), nil, nil
	case r.offset >= stable:
		return 0, nil, errWithheld // An open transaction has a batch.
	}
	// A wrong skip would lose records, so the other end of the hole must be empty too.
	if batches, err = l.peek(ctx, r, stable-1, 1); err != nil {
		return 0, nil, err
	}
	if len(batches) > 0 && batches[0].Header().BaseOffset < stable {
		return 0, nil, errWithheld
	}
	return stable, nil, nil
}

// scan calls visit for the source's batches that have offsets in [from, to), until it returns false. to must not exceed
// the last stable offset of the earlier read.
func (l *link) scan(ctx context.Context, earlier *read, from, to int64, visit func(batch.Header) bool) error {
	from = max(from, earlier.source.start)
	for bytes := 1; from < to; bytes = fetchBytesMax { // The first batch is often enough.
		batches, err := l.peek(ctx, earlier, from, bytes)
		if len(batches) == 0 {
			return err
		}
		for _, b := range batches {
			h := b.Header()
			if h.BaseOffset >= to || !visit(h) {
				return nil
			}
			from = h.LastOffset() + 1
		}
	}
	return nil
}
