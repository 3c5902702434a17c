package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/partition"
)

var errNotCopying = errors.New("the partition is no longer being copied, so it was not compared with the source")

// Progress reports on every local partition of every read-only topic in the catalog. It does no I/O.
func (c *Copier) Progress() []migrate.Progress {
	parts := c.currentPlan().all
	out := make([]migrate.Progress, len(parts))
	for i, p := range parts {
		out[i] = p.progress(nil)
	}
	return out
}

func (s *state) problem() error {
	if s.closed {
		return nil
	}
	return cmp.Or(s.problems[closing], s.diverged, cmp.Or(s.problems[:]...))
}

// progress returns the partition's report. failure is its problem if it has no other.
func (p *part) progress(failure error) migrate.Progress {
	s := p.get()
	out := migrate.Progress{
		Topic:            p.topicID,
		Partition:        p.log.Index(),
		Bytes:            s.bytes,
		Contact:          s.contact,
		SourceStart:      s.source.start,
		SourceStable:     s.source.stable,
		SourceEnd:        s.source.end,
		MissedTombstones: !s.tombstones.missed.IsZero(),
		TombstonesSafe:   s.tombstones.safe,
		RemovalHeld:      errors.Is(s.problems[trimming], partition.ErrRemovalHeld),
	}
	if p.log.Loaded() {
		local, stateErr := p.log.State(context.Background())
		// Only the markers of closePart have this cluster's leader epochs.
		_, copied, epochErr := p.log.EpochEnd(context.Background(), p.epochBase-1)
		failure = cmp.Or(failure, stateErr, epochErr)
		if stateErr == nil && epochErr == nil {
			out.Loaded = true
			out.Start = local.LogStart
			_, out.Size, _ = p.log.Peek()
			out.Oldest = s.oldest
			out.End = min(local.HighWatermark, copied)
			out.Stable = min(local.Stable, copied)
			if s.closed {
				out.Closed = true
				out.AbortedTransactions = int(local.End - copied)
				out.HighestProducerID = s.highestPID
			}
		}
	}
	if err := cmp.Or(s.problem(), failure); err != nil {
		_, out.Diverged = errors.AsType[divergence](err)
		out.Code = codeOf(err)
		out.Problem = fmt.Sprintf("partition %d, offset %d: %v", out.Partition, s.next(), survey.Explain(err))
	}
	return out
}

func codeOf(err error) migrate.Code {
	switch d, isDivergence := errors.AsType[divergence](err); {
	case isDivergence:
		return d.code
	case errors.Is(err, errOldEpoch):
		return migrate.CodeEpochOld
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return migrate.CodeDenied
	}
	return migrate.CodeOther
}

// Verify compares the local partitions of the topics with the source, moves their log starts, and reports on them. A
// difference sets Diverged, and a comparison that could not be made sets Problem. It ignores the rate limit.
func (c *Copier) Verify(ctx context.Context, topics [][16]byte) []migrate.Progress {
	wanted := map[[16]byte]bool{}
	for _, id := range topics {
		wanted[id] = true
	}
	selected := func(parts []*part) []*part {
		return slices.DeleteFunc(slices.Clone(parts), func(p *part) bool { return !wanted[p.topicID] })
	}
	pl := c.currentPlan()
	results := map[*part]error{}
	for key, parts := range pl.copying {
		parts = selected(parts)
		if len(parts) == 0 {
			continue
		}
		failed, err := c.verify(ctx, key, parts)
		if err == nil {
			followStarts(ctx, parts)
			err = ctx.Err()
		}
		for _, p := range parts {
			results[p] = cmp.Or(err, failed[p])
		}
	}
	stopped := c.verifyStopped(ctx, selected(pl.all))
	var out []migrate.Progress
	for _, p := range selected(pl.all) {
		if err, isStopped := stopped[p]; isStopped {
			out = append(out, p.stoppedProgress(err))
			continue
		}
		err, compared := results[p]
		_, permanent := errors.AsType[divergence](err)
		switch s := p.get(); {
		case !compared:
			err = errNotCopying
		case permanent, err == nil && s.end >= s.source.stable: // The fetcher's last failure may be outdated.
			p.setProblem(copying, err)
		}
		out = append(out, p.progress(err))
	}
	return out
}

// verify uses separate connections, so that it does not wait behind the fetchers.
func (c *Copier) verify(ctx context.Context, key string, parts []*part) (map[*part]error, error) {
	settings, found := c.opts.Source(key)
	if !found {
		return nil, errNoSource
	}
	if err := cmp.Or(each(parts, func(p *part) error { return c.load(ctx, p) })...); err != nil {
		return nil, err
	}
	s := &source{copier: c, settings: settings, parts: parts}
	var err error
	if s.client, err = s.connect(responseBytesMax, requestTimeout); err != nil {
		return nil, err
	}
	defer s.client.Close()
	routes, failed, err := s.locate(ctx)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	each(slices.Collect(maps.Keys(routes)), func(leader int32) error {
		l := link{source: s, broker: leader}
		defer l.free()
		for chunk := range slices.Chunk(routes[leader], partitionsMax) {
			errs := l.compare(ctx, chunk)
			mu.Lock()
			for i, r := range chunk {
				failed[r.part] = errs[i]
			}
			mu.Unlock()
		}
		return nil
	})
	return failed, ctx.Err()
}

// logProblems logs one example of each cause that is not among the previous ones, and returns the current causes.
func (c *Copier) logProblems(pl *plan, previous map[string]bool) map[string]bool {
	current := map[string]bool{}
	for _, p := range pl.all {
		s := p.get()
		err := s.problem()
		if err == nil {
			continue
		}
		cause := rootCause(err).Error()
		if s.diverged != nil { // It is permanent, so each topic gets its own line.
			cause = p.log.Topic()
		}
		if !previous[cause] && !current[cause] {
			c.opts.Logger.Warn("failed to copy a partition from the source",
				"topic", p.log.Topic(), "partition", p.log.Index(), "offset", s.next(),
				"permanent", s.diverged != nil, "err", survey.Explain(err))
		}
		current[cause] = true
	}
	if len(previous) > 0 && len(current) == 0 && len(pl.copying) > 0 {
		c.opts.Logger.Info("copying from the source has resumed")
	}
	return current
}

// rootCause strips the details that differ between partitions and attempts.
func rootCause(err error) error {
	for {
		inner := errors.Unwrap(err)
		if joined, is := err.(interface{ Unwrap() []error }); is {
			inner = cmp.Or(joined.Unwrap()...)
		}
		if inner == nil {
			return err
		}
		err = inner
	}
}
