package copier

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
)

const (
	// refetchesMax limits how often one comparison follows a moving log start, or waits for a quota.
	refetchesMax = 5
)

var (
	errOldEpoch = errors.New(migrate.SourceEpochOld)
	errLagging  = errors.New("the source's leader has not yet committed all the records that were copied")
)

// check is the comparison of one partition. Its result is read.err.
type check struct {
	read
	local     state
	refetches int
	done      bool
}

// lastEpoch returns a leader epoch that cannot have ended before the end of the copy, as early a one as is known.
func (c *check) lastEpoch() int32 {
	switch {
	case c.local.hasLast() && c.local.last.LeaderEpoch >= 0:
		return c.local.last.LeaderEpoch
	case !c.local.contact.IsZero():
		return c.local.epoch
	}
	return c.epoch
}

// compare checks that the source's logs continue the copies, and if so records their offsets. It returns a result for
// each route. Only the leader's own responses count as evidence of a divergence. The first steps reserve no Memory, so
// a dead broker occupies none.
func (l *link) compare(ctx context.Context, routes []route) []error {
	checks := make([]*check, len(routes))
	for i, r := range routes {
		s := r.get()
		checks[i] = &check{read: read{route: r, offset: max(s.end-1, 0), bytes: int(s.last.Size())}, local: s}
	}
	open := slices.Clone(checks)
	run := func(step func(context.Context, []*check)) {
		if len(open) > 0 {
			step(ctx, open)
			open = slices.DeleteFunc(open, func(c *check) bool { return c.done || c.err != nil })
		}
	}
	run(l.compareTopics)
	run(l.compareEpochs)
	for len(open) > 0 { // A response may have space for only some of the batches.
		run(l.compareBatches)
	}
	errs := make([]error, len(checks))
	for i, c := range checks {
		errs[i] = c.err
		if c.err == nil {
			c.observe()
		}
	}
	return errs
}

func (l *link) compareTopics(ctx context.Context, checks []*check) {
	parts := make([]*part, len(checks))
	for i, c := range checks {
		parts[i] = c.part
	}
	topics, err := l.metadata(ctx, l.leader(), parts)
	for _, c := range checks {
		c.err = err
		if err == nil {
			c.err = c.compareTopic(topics[c.log.Topic()])
		}
	}
}

func (c *check) compareTopic(t *kmsg.MetadataResponseTopic) error {
	own, err := routeOf(c.part, t)
	switch id := hex.EncodeToString(c.id[:]); {
	case err != nil:
		return err
	case own != c.route:
		return sourceError(kerr.NotLeaderForPartition.Code)
	case c.sourceTopicID != "" && c.id != [16]byte{} && id != c.sourceTopicID:
		return divergedAs(migrate.CodeRecreated, "the source's topic was deleted and recreated: its id is %s, not %s", id, c.sourceTopicID)
	case c.epoch >= 0 && c.epoch < max(c.lastEpoch(), c.local.epoch):
		return errOldEpoch // A former leader has a shorter log, which is no truncation.
	}
	if limit := c.local.record.RestoredEpoch(c.epochBase); c.epoch >= limit {
		return divergedAs(migrate.CodeRestored, "its leader epoch has reached %d: %s", c.epoch, migrate.SourceRestored)
	}
	return nil
}

func (p *part) checkEpoch(epoch int32) error {
	if epoch >= p.epochBase {
		return diverged("the source's leader epoch %d has reached the epochs of the copy, which start at %d", epoch, p.epochBase)
	}
	return nil
}

// compareEpochs uses the ends of the leader's log. Unlike its high watermark, they do not lag after an election.
func (l *link) compareEpochs(ctx context.Context, checks []*check) {
	ends := l.epochEnds(ctx, checks)
	for _, c := range checks {
		var end int64
		end, c.err = ends.of(c.part)
		if c.err == nil && end >= 0 && end < c.local.end {
			c.err = truncated("its leader epoch %d ends at offset %d", c.lastEpoch(), end)
		}
	}
}

// compareBatches sends one fetch. Checks whose batches did not fit into the response remain open.
func (l *link) compareBatches(ctx context.Context, checks []*check) {
	reads := make([]*read, len(checks))
	for i, c := range checks {
		reads[i] = &c.read
	}
	l.fetch(ctx, readCommitted, reads...)
	var outside, empty []*check
	for _, c := range checks {
		if errors.Is(c.err, kerr.OffsetOutOfRange) {
			outside = append(outside, c)
		} else if errors.Is(c.err, errOmitted) {
			c.refetch()
		} else if c.err == nil {
			if isEmpty := c.compareData(); isEmpty {
				empty = append(empty, c)
			}
		}
		c.data = nil
	}
	if len(outside) > 0 {
		l.compareStarts(ctx, outside)
	}
	if len(empty) > 0 { // Compaction has removed the batch, unless it is in tiered storage.
		starts := l.listOffsets(ctx, earliestLocal, empty...)
		for _, c := range empty {
			c.done = true
			c.err = checkLocal(starts, &c.read)
		}
	}
}

// compareData evaluates a fetch that has succeeded. It reports whether the source has returned no batch although no
// size limit applied. The check remains open if the response had no space for the batch.
func (c *check) compareData() (isEmpty bool) {
	switch {
	case c.source.stable < c.local.end:
		c.err = errLagging
	case !c.local.hasLast() || c.offset >= c.local.end:
		c.done = true
	case len(c.data) >= batch.HeaderSize || (c.first && len(c.data) > 0):
		c.done = true
		c.err = compareBatch(c.local.last, c.data)
	default:
		return c.first
	}
	return false
}

// refetch clears the error, so that the next fetch includes the partition, unless that has happened too often.
func (c *check) refetch() {
	c.refetches++
	if c.refetches <= refetchesMax {
		c.err = nil
	}
}

// compareStarts decides whether offsets that are out of range are before the start of the log or after its end.
func (l *link) compareStarts(ctx context.Context, checks []*check) {
	starts := l.listOffsets(ctx, earliest, checks...)
	for _, c := range checks {
		switch start, err := starts.of(c.part); {
		case err != nil:
			c.err = err
		case start > c.offset:
			c.offset = start
			c.bytes = 1
			c.refetch()
		default:
			l.compareEnd(ctx, c)
		}
	}
}

// compareEnd confirms that the source's log is too short. Kafka also reports an offset as out of range if it cannot
// find its segment in tiered storage.
func (l *link) compareEnd(ctx context.Context, c *check) {
	end, err := l.listOffsets(ctx, latest, c).of(c.part)
	if err == nil && end < c.local.end {
		c.err = truncated("the log ends at offset %d", end)
	}
}

// compareBatch compares the last copied batch with the first one in data, which the source returned for its offset.
func compareBatch(copied batch.Header, data []byte) error {
	original, err := batch.DecodeHeader(data)
	if err != nil {
		return fmt.Errorf("failed to compare the last copied batch with the source's: %w", err)
	}
	if original.BaseOffset > copied.LastOffset() {
		return nil // removed by compaction
	}
	// Either may be the more compacted one, because each replica of the source compacts on its own.
	if isRewritten(copied) || isRewritten(original) {
		copied = invariant(copied)
		original = invariant(original)
	}
	if copied != original {
		return truncated("its batch at offset %d differs from the copied one", original.BaseOffset)
	}
	return nil
}

func isRewritten(h batch.Header) bool {
	_, hasHorizon := h.DeleteHorizon()
	return hasHorizon || h.RecordCount <= h.LastOffsetDelta
}

// invariant returns the fields that compaction preserves.
func invariant(h batch.Header) batch.Header {
	return batch.Header{
		BaseOffset:      h.BaseOffset,
		LastOffsetDelta: h.LastOffsetDelta,
		LeaderEpoch:     h.LeaderEpoch,
		ProducerID:      h.ProducerID,
		ProducerEpoch:   h.ProducerEpoch,
		BaseSequence:    h.BaseSequence,
	}
}
