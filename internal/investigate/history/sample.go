package history

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

const (
	// usedShare is the share of a read's offsets that is evaluated. A read tends to end with a large batch, which
	// would bias the result against the small batches of a leak.
	usedShare = 0.75
	// A read with splitItemsMin new items spans a pause where two batches are splitGapMin apart, and splitFactor
	// times as far as the new items usually are.
	splitItemsMin = 4
	splitGapMin   = time.Minute
	splitFactor   = 20
	// recordsPerReadMax is the number of records among which one read finds a leak that matters to a heap.
	recordsPerReadMax = 50_000
	// doneShareMin is the share of its reads that a window needs. With fewer, the unread parts would look like pauses.
	doneShareMin = 0.5
	// Compaction has spared a leak's first batches if its old reads have sparedShare as many as its newer ones.
	sparedShare = 0.75
	// batchesHitsMin is the number of reads with new items from which they show the batches of an entry.
	batchesHitsMin = 20
)

// A read is a request, and its place in a window.
type read struct {
	Request
	window *window
	within *offsetRange
	at     int64 // its time in Unix ms, if the window had been written evenly
}

// A piece is a sample whose Weight and Span are still those for one record of its window.
type piece struct {
	evidence.Sample
	span    float64
	early   float64 // like New times Weight, for the batches that an entry remembers
	thinned bool    // compaction has removed batches
}

// An item is a batch, and the share of a new item that the evaluated offsets have of it.
type item struct {
	time, pid int64
	share     float64
	early     float64 // its share of a batch that an entry remembers
}

// A glimpse is the rest of a read whose evaluated offsets have no new item, from its first new item to its last batch.
// Both times are in Unix ms. It must not be counted, but it shows where a leak starts between two samples.
type glimpse struct{ from, to int64 }

// firstItem returns the time of the first new item of a sample, or of those that a glimpse shows directly before it.
func (s *subject) firstItem(x evidence.Sample) int64 {
	first := x.From
	for _, g := range s.beyond {
		if x.New > 0 && x.From <= min(g.to, g.from+x.Span) {
			first = min(first, g.from)
		}
	}
	return first
}

// evaluate adds the result of a read to its window.
func (r *read) evaluate(batches []Batch, now int64, life time.Duration) {
	if len(batches) == 0 || batches[len(batches)-1].Next <= r.Offset {
		return
	}
	w := r.window
	w.done++
	w.skipped = min(w.skipped, float64(r.Offset-r.within.from)/float64(r.within.to-r.within.from))
	from, length := r.evaluated(batches)
	thinned := hasGaps(batches, r.Offset)
	i := slices.IndexFunc(batches, func(b Batch) bool { return b.New })
	if i > 0 && float64(batches[i].Offset-from) >= length {
		w.subject.beyond = append(w.subject.beyond, glimpse{from: batches[i].Time, to: batches[len(batches)-1].Time})
	}
	items := r.takeItems(batches, from, length, thinned, now, life)
	part := float64(r.within.to-r.within.from) / w.records
	for _, run := range splitAtPauses(items) {
		p := summarize(run)
		p.Partition = r.Partition.Index
		p.Weight /= length
		p.span = p.span * part / length
		p.thinned = thinned
		p.early /= length
		w.pieces = append(w.pieces, p)
	}
}

// hasGaps reports whether offsets are missing between the start of a read and its batches, or among those.
func hasGaps(batches []Batch, start int64) bool {
	next := start
	for _, b := range batches {
		if b.Offset > next {
			return true
		}
		next = b.Next
	}
	return false
}

// takeItems returns an item for each batch that overlaps the evaluated offsets, which start at from and have the given
// length. It also lets the subject follow their writers.
func (r *read) takeItems(
	batches []Batch, from int64, length float64, thinned bool, now int64, life time.Duration,
) (items []item) {
	w := r.window
	seen := map[int64]bool{}
	newest := int64(0)
	// The records of a window were written after its start, so older timestamps among newer ones are backdated.
	if i := slices.IndexFunc(batches, func(b Batch) bool { return b.Time >= w.from && b.Time <= now }); i > 0 {
		newest = batches[i].Time
	}
	for _, b := range batches {
		overlap := min(float64(b.Next-from), length) - max(float64(b.Offset-from), 0)
		if overlap <= 0 || b.Time <= 0 { // A broker expires an entry without a timestamp immediately.
			continue
		}
		if evidence.Between(now, b.Time) <= evidence.FutureSlack {
			newest = max(newest, min(b.Time, now))
		}
		// A batch was written after those before it, whatever its timestamp claims.
		x := item{time: newest, pid: max(b.PID, 0)}
		if newest == 0 {
			x.time = r.at
		}
		standsForFirst := thinned && b.Early && !seen[b.PID] // see Batch.Early
		if b.New || standsForFirst {
			// Brokers believe the timestamp, so a backdated entry lives for only a part of its lifetime.
			lived := 1 - float64(max(evidence.Between(b.Time, x.time), 0))/float64(max(life, time.Millisecond))
			x.share = max(lived, 0) * overlap / float64(b.Next-b.Offset)
		}
		if b.Early {
			x.early = overlap / float64(b.Next-b.Offset)
		}
		if b.Time == x.time {
			w.subject.follow(writer{pid: b.PID, partition: r.Partition.Index}, b)
		}
		items = append(items, x)
		if thinned {
			seen[b.PID] = true
		}
	}
	return items
}

func isNew(x item) bool { return x.share > 0 }

// splitAtPauses returns the runs that have new items, or all items as one run if too few are new to show a pause.
func splitAtPauses(items []item) (runs [][]item) {
	slices.SortFunc(items, func(a, b item) int { return cmp.Compare(a.time, b.time) })
	var gaps []time.Duration
	var last int64
	for _, x := range items {
		if isNew(x) {
			gaps = append(gaps, evidence.Between(last, x.time))
			last = x.time
		}
	}
	if len(items) == 0 {
		return nil
	}
	if len(gaps) < splitItemsMin {
		return [][]item{items}
	}
	// The first element is the time since 1970, and no gap.
	slices.Sort(gaps[1:])
	limit := max(evidence.Duration(splitFactor*gaps[len(gaps)/2].Seconds()), splitGapMin)
	start := 0
	for i := range items {
		if i+1 == len(items) || evidence.Between(items[i].time, items[i+1].time) > limit {
			runs = append(runs, items[start:i+1])
			start = i + 1
		}
	}
	return slices.DeleteFunc(runs, func(run []item) bool { return !slices.ContainsFunc(run, isNew) })
}

// summarize turns a run into a piece. From and To are the times of its new items, or of all if none is new.
func summarize(run []item) (p piece) {
	p.From = run[0].time
	p.To = run[len(run)-1].time
	// n items have only n-1 gaps, so the span is extended by one mean gap.
	p.span = float64(p.To-p.From) * float64(len(run)) / float64(max(len(run)-1, 1))
	shares := 0.0
	for _, x := range run {
		p.PID = max(p.PID, x.pid)
		p.early += x.early
		if isNew(x) {
			p.New++
			if p.New == 1 {
				p.From = x.time
			}
			p.To = x.time
			shares += x.share
		}
	}
	p.Weight = 1
	if p.New > 0 {
		p.Weight = shares / float64(p.New)
	}
	return p
}

// doneShare returns the share of a window's records that its reads represent.
func (w *window) doneShare() float64 {
	done := w.located
	if w.wanted > 0 {
		done *= float64(w.done) / float64(max(w.planned, 1))
	}
	// A few reads cannot rule out a leak among many records.
	needed := min(w.records/recordsPerReadMax, windowReadsMin)
	if w.planned > 0 {
		done *= min(float64(w.planned)/needed, 1)
	}
	return done
}

// reached returns the time from which a window was read, and the share of its records since then. If most of its
// reads and all of the older windows' have failed, the cause may be their age, as with tiered storage. Nothing is known
// then of the time before the oldest read.
func (w *window) reached(older []*window) (from int64, share float64) {
	wasRead := func(w *window) bool { return w.done > 0 }
	if len(w.pieces) == 0 || float64(w.done) >= doneShareMin*float64(w.planned) || slices.ContainsFunc(older, wasRead) {
		return w.from, 1
	}
	oldest := slices.MinFunc(w.pieces, func(a, b piece) int { return cmp.Compare(a.From, b.From) })
	return max(oldest.From, w.from), 1 - w.skipped
}

// conclude turns the windows of a pass into a history, and keeps that if it is better than the subject's.
func (r *reader) conclude(s *subject, windows []*window) {
	now := r.Now.UnixMilli()
	h := &evidence.History{Kind: s.Kind, Topic: s.Name, Source: evidence.SourceHistory, From: now, To: now}
	expired := r.Now.Add(-r.Life).UnixMilli()
	lost, thinned := compactionLoss(windows, expired)
	reads := 0
	for i, w := range slices.Backward(windows) {
		done := w.doneShare()
		if done < doneShareMin && (!w.coarse || w.optional) {
			break
		}
		reads += w.done
		if !w.optional {
			h.Unread = max(h.Unread, 1-done)
		}
		// A time without a sample counts as quiet, so the period must exclude what could not be read at either end.
		if done == 0 && h.From == h.To {
			h.From = w.from
			h.To = w.from
			continue
		}
		if done == 0 {
			break
		}
		from, share := w.reached(windows[:i])
		for _, p := range w.pieces {
			records := share * w.records / float64(w.done)
			p.Weight = p.Weight * records / w.located
			p.Span = int64(min(p.span*records, float64(now)))
			p.From = s.firstItem(p.Sample)
			h.Samples = append(h.Samples, p.Sample)
		}
		h.From = from
		if share < 1 {
			break
		}
	}
	readNothing := h.From == h.To || (reads == 0 && h.Unread == 1)
	if readNothing || s.hasBetterThan(h, reads, r.Now) {
		return
	}
	slices.SortFunc(h.Samples, func(a, b evidence.Sample) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.Weight, b.Weight))
	})
	h.Complete = h.From == 0 && s.oldest == 0 && !lost
	if h.From == 0 || s.undated {
		start := h.To - 1
		if len(h.Samples) > 0 {
			start = h.Samples[0].From - h.Samples[0].Span/2 - 1
		}
		h.From = max(h.From, start, 1)
	}
	h.From = max(h.From, s.oldest)
	if lost {
		h.From = max(h.From, expired)
	}
	h.From = min(h.From, h.To)
	h.Thinned = thinned
	h.Batches = batchesEach(windows)
	h.IDs = s.births()
	s.keep(h, reads)
}

// hasBetterThan reports whether the history of an earlier pass is clearly more complete than h, which rests on the
// given number of reads.
func (s *subject) hasBetterThan(h *evidence.History, reads int, now time.Time) bool {
	old := s.history
	if old == nil {
		return false
	}
	weekAgo := now.Add(-7 * day).UnixMilli()
	shorter := h.From > max(old.From, weekAgo)
	sparser := h.Unread > old.Unread+unreadSlack || reads < s.reads/2
	return shorter || sparser
}

// keep makes h the subject's history, and updates the hits and items by which later passes select topics.
func (s *subject) keep(h *evidence.History, reads int) {
	if extra := len(h.Samples) - evidence.HistorySamplesMax; extra > 0 {
		h.Samples = h.Samples[extra:]
		h.From = max(h.From, h.Samples[0].From)
		h.Complete = false
	}
	earlier := s.hits
	items := 0.0
	s.history = h
	s.reads = reads
	for _, x := range h.Samples {
		if x.New > 0 {
			s.hits++
			items += float64(x.New) * x.Weight
		}
	}
	s.items = max(s.items, items)
	// Of a pass without new items, only the samples that raise the highest id are kept, and the coarsest one.
	if s.hits == earlier {
		var rising []evidence.Sample
		highest := int64(-1)
		coarsest := h.Coarsest()
		for i, x := range h.Samples {
			if x.PID > highest || i == coarsest {
				rising = append(rising, x)
				highest = max(highest, x.PID)
			}
		}
		h.Samples = rising
	}
}

// compactionLoss examines the reads from before the time expired, whose producers compaction was free to remove. lost
// reports whether newer reads show that it did, so that the earlier time is unknown. thinned reports whether it may
// have, and there are no newer items to compare with.
func compactionLoss(windows []*window, expired int64) (lost, thinned bool) {
	var old, recent, oldHits, recentHits float64
	compacted := false
	for _, w := range windows {
		for _, p := range w.pieces {
			compacted = compacted || (p.From < expired && p.thinned)
			switch {
			case p.New > 0 && p.From >= expired:
				recent += float64(p.New) * p.Weight
				recentHits++
			case p.New > 0 && p.thinned:
				old += float64(p.New) * p.Weight
				oldHits++
			}
		}
	}
	if recentHits < splitItemsMin && oldHits > recentHits {
		return false, true
	}
	// The old and the recent reads differ in number, so the items of one hit are compared.
	fewerInOld := recentHits > 0 && old/max(oldHits, 1) < sparedShare*recent/recentHits
	return compacted && fewerInOld, false
}

// batchesEach returns History.Batches. Each entry has one first batch, so it is the ratio of the early ones to those.
func batchesEach(windows []*window) float64 {
	var early, first, hits float64
	for _, w := range windows {
		for _, p := range w.pieces {
			records := w.records / float64(w.done)
			if !p.thinned {
				early += p.early * records
				first += float64(p.New) * p.Weight * records
				hits += float64(min(p.New, 1))
			}
		}
	}
	if hits < batchesHitsMin {
		return 0
	}
	return early / first
}
