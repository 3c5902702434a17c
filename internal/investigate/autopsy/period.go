package autopsy

import (
	"cmp"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
	"ottla/internal/protocol/batch"
)

// This file finds the period for which the files of one partition show its new producers. In a history, a time without
// events is a silence, so a period never includes records that were not read. All times are in Unix ms.

const (
	day  = 24 * time.Hour
	week = 7 * day
	// pauseMax is the longest pause of a leak that runs once a week, with a day to spare.
	pauseMax = week + day
	// pastLeast is the number of new producers from which their start is dated. Fewer may be a healthy restart.
	pastLeast = 10
	// openingBatches is the number of batches that date the start of a log. Their median ignores a false timestamp.
	openingBatches = 9
)

// bounds describes the time for which files show all new producers, transactional ids or groups.
type bounds struct {
	from, to int64
	complete bool  // nothing was written before from
	current  bool  // nothing new was written after to
	expiring bool  // from is the time of the oldest entry, so older ones have either expired or never existed
	cleaned  int64 // compaction may have removed events up to this time
}

func (a bounds) length() time.Duration { return evidence.Between(a.from, a.to) }

// intersect returns the time that both cover. An end beyond which nothing was written does not limit the other.
func (a bounds) intersect(b bounds) bounds {
	c := bounds{
		from:     max(a.from, b.from),
		to:       min(a.to, b.to),
		complete: a.complete && b.complete,
		current:  a.current && b.current,
		expiring: (a.expiring || a.complete) && (b.expiring || b.complete),
		cleaned:  max(a.cleaned, b.cleaned),
	}
	switch {
	case c.complete:
		c.from = min(a.from, b.from)
		c.expiring = false
	case a.complete:
		c.from = b.from
	case b.complete:
		c.from = a.from
	}
	switch {
	case c.current:
		c.to = max(a.to, b.to)
	case a.current:
		c.to = b.to
	case b.current:
		c.to = a.to
	}
	return c
}

// events counts new producers by their time. The zero value is ready to use.
type events struct {
	slots       evidence.Slots
	count       int64
	first, last int64
}

func (e *events) add(ms int64) {
	if ms > 0 {
		e.slots.Add(ms)
		e.count++
		e.first = min(cmp.Or(e.first, ms), ms)
		e.last = max(e.last, ms)
	}
}

func (e *events) merge(other *events) {
	if other.count > 0 {
		e.slots.Merge(&other.slots)
		e.count += other.count
		e.first = min(cmp.Or(e.first, other.first), other.first)
		e.last = max(e.last, other.last)
	}
}

// times yields the time of each event. It assumes that those of one slot are evenly spaced.
func (e *events) times(yield func(ms int64) bool) {
	for _, x := range e.slots.Samples(1) {
		for i := range x.New {
			if !yield(x.From + (x.To-x.From)*i/max(x.New-1, 1)) {
				return
			}
		}
	}
}

// addBetween adds the events of other in [from, to).
func (e *events) addBetween(other *events, from, to int64) {
	for ms := range other.times {
		if ms >= from && ms < to {
			e.add(ms)
		}
	}
}

// past returns the JSON form of the leak that the curve of e shows between two times, in so many batches, and its
// mean rate. It returns nil and 0 unless the leak lasts to the end of that period.
func (e *events) past(batches, from, to int64) (*evidence.Past, float64) {
	c := curve.Of(&evidence.History{From: from, To: to + 1, Samples: e.slots.Samples(1)})
	s := c.Shape(0)
	if e.count < pastLeast || s.End.Before(c.To) {
		return nil, 0
	}
	return &evidence.Past{
		Batches:   batches,
		Births:    e.count,
		FirstTime: from,
		LastTime:  to,
		Since:     s.First.UnixMilli(),
		Through:   !s.Onset.After(c.From),
	}, s.Mean
}

// A period is a time for which a partition's new producers are known. It may also have events outside of its bounds.
type period struct {
	bounds
	events
}

// A logRange is a range of offsets that was read without a gap.
type logRange struct {
	period
	start, next int64   // offsets, or -1 if unknown
	opening     []int64 // the times of the first batches
	clock       int64   // the time of the last batch that was not a producer's first
	doubtful    int64   // the number of events that have no plausible time
}

// addBatch adds the next batch of a segment. Times after latest are false.
func (l *logRange) addBatch(h batch.Header, latest int64) {
	ms := h.MaxTimestamp
	if ms <= 0 || ms > latest {
		ms = 0
	} else {
		l.to = max(l.to, ms)
		if len(l.opening) < openingBatches {
			l.opening = append(l.opening, ms)
			l.from = slices.Sorted(slices.Values(l.opening))[(len(l.opening)-1)/2]
		}
	}
	if l.start < 0 {
		l.start = h.BaseOffset
	}
	if l.next >= 0 && h.BaseOffset > l.next {
		l.cleaned = max(l.cleaned, ms)
	}
	l.next = h.BaseOffset + int64(h.LastOffsetDelta) + 1
	if !isFirstBatch(h) {
		l.clock = ms
		return
	}
	l.add(ms)
	if ms == 0 || evidence.Between(ms, l.clock) > time.Hour {
		l.doubtful++ // With a slow clock, a running leak would seem to have ended.
	}
}

// isFirstBatch reports whether a batch is its producer's first in the partition. Under transaction version 2 each
// transaction starts at sequence 0, but only a producer's first one in epoch 0.
func isFirstBatch(h batch.Header) bool {
	return h.HasProducer() && !h.Control() && h.BaseSequence == 0 && h.ProducerEpoch == 0
}

// prepend extends l by the segment before it, and reports whether they adjoin. If the segment was read to its end,
// compaction can explain a gap between them.
func (l *logRange) prepend(older *logRange, finished bool) bool {
	if older.next < l.start {
		if !finished || older.cleaned+l.cleaned == 0 {
			return false
		}
		l.cleaned = max(l.cleaned, cmp.Or(l.from, older.to))
	}
	l.merge(&older.events)
	l.start = older.start
	l.from = cmp.Or(older.from, l.from)
	l.to = max(l.to, older.to)
	l.cleaned = max(l.cleaned, older.cleaned)
	l.doubtful += older.doubtful
	return true
}

// entryTimes has the last writes of a partition's entries. For a short-lived producer, that is about its start.
type entryTimes struct{ all, usedOnce events }

// lastWrites returns the times of all entries in a smaller form. t may be nil.
func (t *entryTimes) lastWrites() *lastWrites {
	if t == nil {
		return nil
	}
	return lastWritesOf(&t.all, 1)
}

// periodOfEntries returns the period that entries cover, or nil unless they belong to short-lived producers. g may be
// nil. It tells whether producers with several batches are short-lived.
func periodOfEntries(c *Producers, g *Segments) *period {
	if c == nil || c.times == nil {
		return nil
	}
	e := c.times.usedOnce
	if 2*e.count < c.times.all.count {
		if g == nil || g.began() < singleLeast || evidence.Duration(g.LifeMedian) >= time.Minute {
			return nil
		}
		if g.BatchesMedian > 1 {
			e = c.times.all
		}
	}
	if e.count == 0 {
		return nil
	}
	return &period{bounds: bounds{from: e.first, to: c.TimeMax, expiring: true}, events: e}
}

// fillIn uses the entries of a snapshot for the time before l, and for the part of l that was compacted.
func (l *logRange) fillIn(entries *period) {
	until := min(max(cmp.Or(l.from, math.MaxInt64), l.cleaned), entries.to+1)
	if (l.complete && l.cleaned == 0) || entries.from >= until {
		return
	}
	var e events
	e.addBetween(&l.events, 0, entries.from)
	e.addBetween(&entries.events, entries.from, until)
	e.addBetween(&l.events, until, math.MaxInt64)
	l.events = e
	l.to = max(l.to, entries.to)
	l.cleaned = min(l.cleaned, entries.from)
	if l.from == 0 || entries.from < l.from {
		l.from = entries.from
		l.complete = false
		l.expiring = true
		l.cleaned = 0
	}
}

// period returns the period that best shows the partition's new producers, or nil if its files have none. ranges are
// the parts of its log that were read, the newest first.
func (p *Partition) period(ranges []*logRange) *period {
	var entries *period
	if s := p.snapshot(); s != nil && s.Damaged == "" && p.Topic != offsetsTopic {
		entries = periodOfEntries(s.Content, p.Segments)
	}
	var all []*period
	for i, l := range ranges {
		l.complete = l.start == 0
		if l.complete {
			l.from = min(l.from, cmp.Or(l.first, l.from))
		}
		if entries != nil && l.start <= p.saved() && p.saved() <= l.next {
			l.fillIn(entries)
			entries = nil
		}
		// The newest range ends the log unless a snapshot follows it. Without any snapshot, it must start the log.
		endsLog := i == 0 && p.Segments.From >= 0 && p.saved() <= l.next
		l.current = endsLog && (p.saved() > 0 || ranges[len(ranges)-1].start == 0)
		if l.doubtful >= singleLeast {
			l.to = cmp.Or(l.last, l.to)
			l.current = false
		}
		all = append(all, &l.period)
	}
	if entries != nil {
		all = append(all, entries)
	}
	return bestPeriod(all)
}

// bestPeriod returns the newest period that is longer than a pause, or has a good part of the events. It adds the
// earlier events of the others, which show how old a leak is at least.
func bestPeriod(all []*period) *period {
	all = slices.DeleteFunc(all, func(p *period) bool { return p.from == 0 })
	slices.SortStableFunc(all, func(a, b *period) int { return cmp.Compare(b.to, a.to) })
	largest := int64(0)
	for _, p := range all {
		largest = max(largest, p.count)
	}
	for i, p := range all {
		if 4*p.count >= largest || p.length() > pauseMax {
			for _, older := range all[i+1:] {
				p.addBetween(&older.events, 0, min(p.from, cmp.Or(p.first, p.from)))
			}
			return p
		}
	}
	return nil
}
