package collect

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

const (
	// stateHistoryNamesMin is the number of transactional ids or groups from which their history is read. They stay for
	// a week by default, so a leak has many even in a pause.
	stateHistoryNamesMin = 200
	// A series is the fetches of statePeriods in one partition, seriesFetches in all. A history has at most seriesMax,
	// and a partition at most partitionSeriesMax.
	seriesFetches      = 17
	seriesMax          = 100
	partitionSeriesMax = 20
)

// statePeriods divide the past, oldest first. Each ends at an age. The last two weeks give the count and the trend, and
// the last hour the end of a leak.
var statePeriods = []struct {
	age     time.Duration
	fetches int
}{
	{age: 14 * 24 * time.Hour, fetches: 2},
	{age: 7 * 24 * time.Hour, fetches: 3},
	{age: 24 * time.Hour, fetches: 7},
	{age: time.Hour, fetches: 3},
	{age: 0, fetches: 2},
}

// crowdedCensuses returns the censuses that have found enough names for a leak, and could read their log.
func (s *step) crowdedCensuses() (crowded []*census) {
	for _, kind := range stateKinds {
		if c := s.censuses[kind.kind]; s.scan.Tally(kind.kind).Count >= stateHistoryNamesMin && c.records > 0 {
			crowded = append(crowded, c)
		}
	}
	return crowded
}

// readHistory adds the history of the transactional ids or groups to the scan. Partitions that the first round has not
// read in full are sampled again by periods of time, which improves their count too.
func (c *census) readHistory(ctx context.Context, s *step, maxBytes int64) {
	ctx, cancel := withOldTime(ctx, s.o.Timeout/2)
	defer cancel()
	var now time.Time
	var done []*shard
	var cursors []*cursor
	planned := maxBytes / 100 * historyPlanShare
	series := int(min(planned/stateWindowBytesMin/seriesFetches, seriesMax))
	for _, sh := range c.shards {
		if first := &sh.rounds[0]; first.read && !sh.sampled() {
			done = append(done, sh)
		} else if first.read && len(cursors) < series {
			cursors = append(cursors, &cursor{shard: sh, next: sh.part.Start})
		}
		if at := sh.rounds[0].end.at; at.After(now) {
			now = at
		}
	}
	each := min(max(series/len(c.shards), 1), partitionSeriesMax)
	r := s.newOldReader(maxBytes)
	bytes := windowBytes(planned, len(cursors)*each*seriesFetches)
	c.records = 0
	for _, period := range statePeriods {
		cursors = endAt(ctx, s, cursors, now, period.age)
		for _, cur := range cursors {
			cur.left += each * period.fetches
			cur.span = bytes / max(cur.shard.recordBytes, 1)
		}
		c.sample(ctx, r, cursors, bytes)
		// The part of a period that was not read would look like a pause, so only complete partitions are used.
		cursors = slices.DeleteFunc(cursors, func(cur *cursor) bool { return cur.next < cur.end })
	}
	for _, cur := range cursors {
		cur.shard.windows = cur.windows
		done = append(done, cur.shard)
	}
	added := 0
	if len(done) > 0 && c.oldest != 0 {
		life := setup.LifeOfNames(s.scan, c.kind)
		added = s.addHistories(c.history(done, min(each*len(done), seriesMax), now, life))
	}
	if added == 0 {
		s.leftOut(fmt.Sprintf("the old records of %s were not read", c.topic))
	}
}

// endAt makes the cursors end at the records of an age. It drops those whose offset it cannot find.
func endAt(ctx context.Context, s *step, cursors []*cursor, now time.Time, age time.Duration) []*cursor {
	byPart := map[*evidence.Partition]*cursor{}
	for _, cur := range cursors {
		cur.end = cur.shard.rounds[0].end.offset
		if age > 0 {
			byPart[cur.shard.part] = cur
			cur.end = -1
		}
	}
	setEnd := func(p *evidence.Partition, offset, _ int64) {
		cur := byPart[p]
		cur.end = cur.shard.rounds[0].end.offset
		if offset >= 0 {
			cur.end = min(offset, cur.end)
		}
	}
	s.askAt(ctx, slices.Collect(maps.Keys(byPart)), now.Add(-age).UnixMilli(), setEnd)
	return slices.DeleteFunc(cursors, func(cur *cursor) bool { return cur.end < 0 })
}

// history returns the new names of some partitions over time, extrapolated to all. It has one slot of time for each
// fetch of the given number of series.
func (c *census) history(shards []*shard, series int, now time.Time, life time.Duration) evidence.History {
	part := float64(len(shards)) / float64(len(c.shards))
	h := evidence.History{
		Kind:   c.kind,
		Source: evidence.SourceHistory,
		From:   c.oldest,
		To:     now.UnixMilli(),
		Unread: 1 - part,
	}
	h.Complete = !c.compacted && !slices.ContainsFunc(shards, func(sh *shard) bool { return sh.part.Start > 0 })
	if !h.Complete { // Compaction leaves nothing of expired names. Their time is unknown, not quiet.
		h.From = max(h.From, now.Add(-life).UnixMilli())
	}
	slots := map[int64]evidence.Sample{}
	add := func(ms, names int64, weight float64) {
		ms = min(ms, h.To)
		start, length := c.slotOf(ms, series, now)
		x, found := slots[start]
		if ms < h.From || (found && names == 0) {
			return
		}
		if x.New == 0 {
			x = evidence.Sample{From: ms, To: ms, Span: length.Milliseconds(), Partition: -1}
		}
		// The weight of a slot is the running mean of those of its names.
		x.Weight += (weight/part - x.Weight) / float64(x.New+1)
		x.From = min(x.From, ms)
		x.To = max(x.To, ms)
		x.New += names
		slots[start] = x
	}
	for _, sh := range shards {
		active := map[*window]bool{}
		for _, n := range sh.names {
			if w := sh.windowAt(n.first); w != nil && n.class() == singleUse {
				active[w] = true
				add(n.firstMillis, 1, w.weight())
			}
		}
		for i := range sh.windows {
			if w := &sh.windows[i]; !active[w] && w.weight() > 1 {
				add(w.millis, 0, w.weight())
			}
		}
	}
	for _, start := range slices.Sorted(maps.Keys(slots)) {
		h.Samples = append(h.Samples, slots[start])
	}
	return h
}

// slotOf returns the start and the length of the slot that contains a time. Both times are in Unix ms.
func (c *census) slotOf(ms int64, series int, now time.Time) (start int64, length time.Duration) {
	start = c.oldest
	for _, period := range statePeriods {
		end := now.Add(-period.age).UnixMilli()
		length = max(evidence.Between(start, end)/time.Duration(series*period.fetches), time.Second)
		if ms < end || period.age == 0 {
			break
		}
		start = max(start, end)
	}
	return ms - (ms-start)%length.Milliseconds(), length
}
