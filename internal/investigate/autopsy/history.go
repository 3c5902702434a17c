package autopsy

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

const (
	// A partition does not limit its topic's history if both the number and the rate of its new producers are below
	// minorShare of another partition's.
	minorShare = 0.1
	// Compaction has spared a leak's first batches if a compacted week has sparedShare as many as the week after it.
	sparedShare = 0.75
)

// A timeline is the source of an evidence.History. Its final bounds depend on the lifetime of an entry and on the
// broker's last write, which are known only once all files have been read.
type timeline struct {
	bounds
	kind          evidence.Kind
	topic, source string
	samples       []evidence.Sample // also those outside of the bounds
	count         float64           // of the events within the bounds
	partitions    int               // that have events
}

// topicEvents merges the periods of a topic's partitions. The zero value is ready to use.
type topicEvents struct {
	events
	parts []partBounds
}

type partBounds struct {
	bounds
	count, rate float64
}

func (t *topicEvents) addPeriod(p *period) {
	if p != nil && p.count > 0 {
		t.merge(&p.events)
		perSecond := float64(p.count) / max(p.length(), time.Hour).Seconds()
		t.parts = append(t.parts, partBounds{bounds: p.bounds, count: float64(p.count), rate: perSecond})
	}
}

// timeline returns the topic's timeline, or nil if it has too few events to show a leak.
func (t *topicEvents) timeline(topic, source string, weight float64) *timeline {
	if t.count < singleLeast || topic == offsetsTopic {
		return nil
	}
	largest := slices.MaxFunc(t.parts, func(a, b partBounds) int { return cmp.Compare(a.count, b.count) })
	out := &timeline{
		bounds:     largest.bounds,
		kind:       evidence.ProducerEntries,
		topic:      topic,
		source:     source,
		samples:    t.slots.Samples(weight),
		partitions: len(t.parts),
	}
	// A time without events counts as a silence, so the timeline has only the time that all major partitions cover.
	for _, p := range t.parts {
		if p.count >= minorShare*largest.count || p.rate >= minorShare*largest.rate {
			out.bounds = out.intersect(p.bounds)
		}
	}
	if out.complete {
		out.from = min(out.from, t.first)
	}
	out.count = out.sum(out.from, out.to)
	return out
}

// sum returns the number of events in the samples that overlap the time between from and to.
func (t *timeline) sum(from, to int64) (count float64) {
	for _, x := range t.samples {
		if x.To >= from && x.From <= to {
			count += float64(x.New) * x.Weight
		}
	}
	return count
}

// timelines keeps one timeline for each topic and kind. Beyond evidence.SamplesMax samples, it drops those with the
// fewest events. The zero value is ready to use.
type timelines struct {
	all     []*timeline // those with the most events first
	samples int
}

// add adds t, which may be nil. Of two for the same topic, it keeps the one with more partitions, or else more events.
func (ts *timelines) add(t *timeline) {
	if t == nil || t.to <= t.from {
		return
	}
	if i := ts.index(t.kind, t.topic); i >= 0 {
		if old := ts.all[i]; cmp.Or(cmp.Compare(t.partitions, old.partitions), cmp.Compare(t.count, old.count)) < 0 {
			return
		}
		ts.remove(i)
	}
	i, _ := slices.BinarySearchFunc(ts.all, t, func(a, b *timeline) int { return cmp.Compare(b.count, a.count) })
	ts.all = slices.Insert(ts.all, i, t)
	ts.samples += len(t.samples)
	for ts.samples > evidence.SamplesMax || len(ts.all) > evidence.HistoriesMax {
		ts.remove(len(ts.all) - 1)
	}
}

func (ts *timelines) index(kind evidence.Kind, topic string) int {
	return slices.IndexFunc(ts.all, func(t *timeline) bool { return t.topic == topic && t.kind == kind })
}

func (ts *timelines) remove(i int) {
	ts.samples -= len(ts.all[i].samples)
	ts.all = slices.Delete(ts.all, i, i+1)
}

// addDump adds the timelines of a heap dump's topics, and releases the times of its sampled entries.
func (ts *timelines) addDump(d *Dump) {
	byTopic := map[string][]DumpPartition{}
	for _, p := range d.Partitions {
		if p.Sample != nil {
			byTopic[p.Topic] = append(byTopic[p.Topic], p)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		var t topicEvents
		represented := 0.0
		for _, p := range byTopic[topic] {
			// The entries that a truncated dump lacks may be all those of some period. After a restart, entries have
			// one batch that is not their first.
			one := periodOfEntries(p.Sample, nil)
			if one != nil && topic != "" && d.Cut == "" && d.usedOnce(p.Sample) >= 0.5 {
				one.to = max(one.to, d.All.TimeMax)
				t.addPeriod(one)
				represented += float64(one.count) * float64(p.Entries) / float64(p.Sample.Entries)
			}
			p.Sample.times = nil
		}
		ts.add(t.timeline(topic, evidence.SourceHeapDump, represented/float64(max(t.count, 1))))
	}
}

// history returns the history for a broker whose last write was at end, and whose entries stay for at least life.
func (t *timeline) history(end int64, life time.Duration) evidence.History {
	h := evidence.History{
		Kind:     t.kind,
		Topic:    t.topic,
		Source:   t.source,
		From:     t.from,
		To:       t.to,
		Complete: t.complete,
		Samples:  slices.Clone(t.samples),
	}
	end = max(end, t.to)
	if t.current {
		h.To = end
	}
	expired := end - life.Milliseconds()
	switch {
	case t.cleaned > 0:
		// Compaction keeps the last record of whatever has not expired. It may have removed any earlier one.
		kept := min(t.cleaned, expired)
		before := kept - week.Milliseconds()
		after := kept + week.Milliseconds()
		h.Complete = false
		if t.sum(before, min(h.To-week.Milliseconds(), kept)) < sparedShare*t.sum(kept, after) {
			h.From = max(h.From, kept)
		}
	case t.expiring:
		h.From = max(min(h.From, expired), 1)
	}
	return h
}

// addHistories fills in scan.Histories. They end at the broker's last write, and not at the end of its text logs,
// because a broker with a full heap can keep logging for days.
func (r *remains) addHistories() {
	end := newestWrite(r.e)
	for _, t := range r.e.timelines.all {
		life := r.life.Expiration()
		if t.kind != evidence.ProducerEntries {
			life = nameLife
		}
		h := t.history(end, life)
		if t.expiring && r.life.TrimmingHelps { // Older entries may have been deleted with their records.
			h.From = max(h.From, t.from)
		}
		if evidence.Between(h.To, end) <= max(life, pauseMax) { // Otherwise it shows nothing of the broker's last days.
			r.alignWithTally(&h)
			r.scan.Histories = append(r.scan.Histories, h)
		}
	}
}
