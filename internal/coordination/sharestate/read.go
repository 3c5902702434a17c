package sharestate

import (
	"context"
	"slices"

	"ottla/internal/coordination/share"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/pidstore"
)

// readBytesMin is the size of the smallest read from the log.
const readBytesMin = 4 << 10

// sizes describes the last read of a partition. Clients allow 50 MiB for a few hundred records, so the size of a read
// is estimated from the number of records.
type sizes struct{ bytes, offsets, batches int64 }

// estimate returns the size of the batches that hold the given number of offsets.
func (s sizes) estimate(offsets int64) int64 {
	return max(offsets*s.bytes/max(s.offsets, 1)+s.bytes/max(s.batches, 1), readBytesMin)
}

// records holds consecutive batches of the log.
type records struct {
	data    []byte
	batches []share.Batch
	ends    []int // the position in data after each batch
}

// read returns the batches from the start of a plan up to its horizon, as far as the request allows.
func (q *Queue) read(ctx context.Context, cfg *share.Config, f *Fetch, p plan, buffer []byte) (records, error) {
	r := records{data: buffer}
	horizonMax := min(p.horizon+int64(cfg.LocksMax), p.To-1)
	for next := p.From; next <= p.horizon; {
		before := len(r.data)
		known := len(r.batches)
		left := f.BytesMax - before
		atLeastOne := f.AtLeastOne && before == 0
		size := int(min(q.sizes.estimate(p.horizon-next+1), int64(left)))
		if f.Reserve != nil {
			size = min(size, f.Reserve(before+size)-before)
		}
		if size <= 0 && !atLeastOne {
			break
		}
		var result partition.ReadResult
		var aborted []pidstore.Aborted
		var err error
		// If the size is below the request's limit, a larger first batch may still fit. That is checked below.
		wholeFirstBatch := atLeastOne || size < left
		if cfg.ReadCommitted {
			result, aborted, err = q.partition.ReadCommitted(ctx, r.data, next, size, wholeFirstBatch)
		} else {
			result, err = q.partition.Read(ctx, r.data, next, size, wholeFirstBatch)
		}
		if err != nil && before == 0 {
			return r, err
		}
		if err != nil {
			break // An error after the first batches is left to the fetch that starts there.
		}
		foundNothing := len(result.Data) == before
		tooLarge := len(result.Data) > f.BytesMax && !atLeastOne
		if foundNothing || tooLarge {
			break
		}
		r.data = result.Data
		if err := r.parse(before, aborted); err != nil {
			return r, err
		}
		// Gaps do not count against an exact limit, so each one moves the horizon; see gaps.go.
		for i := known; f.Exact && i < len(r.batches) && next <= p.horizon; i++ {
			p.horizon = min(p.horizon+r.findGaps(i, next, p.end), horizonMax)
			next = r.batches[i].Last + 1
		}
		if f.Exact { // No batch may be acquired without its gaps.
			r.dropFrom(next)
		}
		next = r.batches[len(r.batches)-1].Last + 1
		q.sizes = sizes{bytes: int64(len(r.data)), offsets: next - r.batches[0].First, batches: int64(len(r.batches))}
	}
	return r, nil
}

// parse lists the batches from a position of data on.
func (r *records) parse(at int, aborted []pidstore.Aborted) error {
	for at < len(r.data) {
		h, err := batch.DecodeHeader(r.data[at:])
		if err != nil {
			return err
		}
		at += int(h.Size())
		r.ends = append(r.ends, at)
		r.batches = append(r.batches, share.Batch{
			Range: share.Range{First: h.BaseOffset, Last: h.LastOffset()},
			Aborted: h.Transactional() && slices.ContainsFunc(aborted, func(a pidstore.Aborted) bool {
				return a.PID == h.ProducerID && a.First <= h.BaseOffset && h.BaseOffset < a.Last
			}),
		})
	}
	return nil
}

// keep removes the batches without an acquired record from the data, in place, and returns the rest.
func (r *records) keep(acquired []share.Acquired) []byte {
	kept := r.data[:0]
	from := 0
	for i, b := range r.batches {
		for len(acquired) > 0 && acquired[0].Last < b.First {
			acquired = acquired[1:]
		}
		if len(acquired) > 0 && acquired[0].First <= b.Last {
			kept = append(kept, r.data[from:r.ends[i]]...)
		}
		from = r.ends[i]
	}
	return kept
}
