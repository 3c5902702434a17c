package copier

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/partition"
)

// activity is one of the independent kinds of work on a partition. Each has its own problem.
type activity int

const (
	closing activity = iota
	loading
	copying
	trimming
	activities
)

// divergence is an error that no retry can resolve.
type divergence struct {
	code migrate.Code
	text string
}

func (d divergence) Error() string { return d.text }

func diverged(format string, args ...any) error {
	return divergedAs(migrate.CodeOther, format, args...)
}

func divergedAs(code migrate.Code, format string, args ...any) error {
	return divergence{code, fmt.Sprintf(format, args...)}
}

// truncated returns the divergence of a source's log that lacks copied records.
func truncated(format string, args ...any) error {
	return divergedAs(migrate.CodeTruncated, migrate.SourceTruncated+": "+format, args...)
}

// part is a local partition of a read-only topic.
type part struct {
	log           *partition.Partition
	topicID       [16]byte
	sourceTopicID string
	epochBase     int32

	mu    sync.Mutex
	state state
}

// state is the mutable data of a part.
type state struct {
	loaded bool         // end and last are set
	end    int64        // including batches that are not durable
	last   batch.Header // of the batch before end; zero if it is deleted, or not from the source
	bytes  int64

	oldest      int64 // the timestamp of the first record, or 0 if it is unknown
	oldestStart int64 // the log start to which oldest belongs

	contact time.Time
	source  offsets // as of contact
	epoch   int32   // the source's leader epoch as of contact

	record     *migrate.Record // of the latest plan
	tombstones tombstones

	problems [activities]error
	diverged error

	closed     bool
	highestPID int64
}

// offsets are the log start, last stable offset and high watermark of a source's partition.
type offsets struct{ start, stable, end int64 }

// next returns the offset to fetch.
func (s state) next() int64 { return max(s.end, s.source.start) }

func (s state) hasLast() bool { return s.last.BatchLength > 0 }

func (s *state) setLast(h batch.Header) {
	s.last = h
	if isSynthetic(h) {
		s.last = batch.Header{}
	}
}

// isSynthetic reports whether a batch may have been created by the copy: the end of a hole, or a substitute marker.
func isSynthetic(h batch.Header) bool {
	return h.MaxTimestamp == batch.NoTimestamp && (h.Control() || (h.RecordCount == 0 && !h.HasProducer()))
}

func (p *part) get() state {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state
}

func (p *part) change(fn func(*state)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fn(&p.state)
}

// setProblem records the result of an activity. The first divergence is permanent.
func (p *part) setProblem(a activity, err error) {
	_, permanent := errors.AsType[divergence](err)
	p.change(func(s *state) {
		s.problems[a] = err
		if permanent && s.diverged == nil {
			s.diverged = err
		}
	})
}

func setProblems(parts []*part, err error) {
	for _, p := range parts {
		p.setProblem(copying, err)
	}
}

// load recovers the log, and finds the position at which the copy continues.
func (c *Copier) load(ctx context.Context, p *part) error {
	if p.get().loaded || ctx.Err() != nil {
		return ctx.Err()
	}
	local, err := p.log.CaughtUp(ctx)
	if err != nil {
		return err
	}
	var last batch.Header
	if local.End > local.LogStart {
		if last, err = c.headerAt(ctx, p, local.End-1); err != nil {
			return fmt.Errorf("failed to read the last copied batch: %w", err)
		}
	}
	p.change(func(s *state) {
		if !s.loaded { // A concurrent call may have let the fetcher start.
			s.loaded = true
			s.end = local.End
			s.setLast(last)
		}
	})
	p.findOldest(ctx)
	return nil
}

// findOldest updates the timestamp of the first record. After a failure, the next call tries again.
func (p *part) findOldest(ctx context.Context) {
	local, err := p.log.State(ctx)
	s := p.get()
	if err != nil || (s.oldest > 0 && s.oldestStart == local.LogStart) {
		return
	}
	first, found, err := p.log.OffsetForTimestamp(ctx, 0)
	if err != nil {
		return
	}
	p.change(func(s *state) {
		s.oldest = 0
		s.oldestStart = local.LogStart
		if found {
			s.oldest = max(first.Timestamp, 1)
		}
	})
}

func (c *Copier) headerAt(ctx context.Context, p *part, offset int64) (batch.Header, error) {
	r, err := p.log.Read(ctx, nil, offset, partitionBytesMin, false)
	if err == nil && len(r.Data) == 0 {
		c.largeRead.Lock()
		defer c.largeRead.Unlock()
		if err := ctx.Err(); err != nil {
			return batch.Header{}, err
		}
		r, err = p.log.Read(ctx, nil, offset, 0, true)
	}
	if err != nil {
		return batch.Header{}, err
	}
	return batch.DecodeHeader(r.Data)
}

// advance updates the position after an attempt to import batches, of which any prefix may have been appended.
func (p *part) advance(ctx context.Context, batches []batch.Batch) (bytes int, err error) {
	local, err := p.log.State(ctx)
	if err != nil {
		return 0, err
	}
	var last batch.Header
	for _, b := range batches {
		if h := b.Header(); h.LastOffset() < local.End {
			last = h
			bytes += b.Size()
		}
	}
	if last.LastOffset() != local.End-1 {
		last = batch.Header{}
	}
	p.change(func(s *state) {
		if s.end != local.End {
			s.end = local.End
			s.bytes += int64(bytes)
			if s.oldest == 0 && bytes > 0 { // until findOldest reads it from the log
				s.oldest = max(batches[0].Header().MaxTimestamp, 0)
				s.oldestStart = -1
			}
			s.setLast(last)
		}
	})
	return bytes, nil
}

// followStarts raises the log starts to the source's. It never moves the end of a log, so a fetcher may be running.
func followStarts(ctx context.Context, parts []*part) {
	each(parts, func(p *part) error {
		s := p.get()
		if !s.loaded || s.diverged != nil || ctx.Err() != nil {
			return nil
		}
		err := p.log.ImportStart(ctx, min(s.source.start, s.end))
		if ctx.Err() == nil {
			p.setProblem(trimming, wrap("failed to move the log start", err))
		}
		p.findOldest(ctx)
		return nil
	})
}

// closePart ends the copy of a partition. Repeating it changes nothing, also after a restart.
func closePart(ctx context.Context, p *part) error {
	if p.get().closed || ctx.Err() != nil {
		return ctx.Err()
	}
	followStarts(ctx, []*part{p}) // Otherwise the records that the source has just deleted would stay for good.
	if _, err := p.log.AbortImported(ctx); err != nil {
		return fmt.Errorf("failed to abort the open transactions: %w", err)
	}
	highest, err := p.log.HighestProducerID(ctx)
	if err != nil {
		return fmt.Errorf("failed to find the highest producer id: %w", err)
	}
	p.change(func(s *state) {
		s.closed = true
		s.highestPID = highest
	})
	return nil
}

// wrap adds a prefix to err, unless it is nil.
func wrap(prefix string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", prefix, err)
}
