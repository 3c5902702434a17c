package autopsy

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// holding is one partition with its entries, merged from all inputs. A heap dump takes precedence over a snapshot, and
// a snapshot over a text log.
type holding struct {
	Suspect
	sample       *Producers // statistics of the partition's producer entries, possibly from a sample
	sampled      int64      // number of producer entries that the sample was drawn from
	once         float64    // share of the sampled entries that were used once
	segments     *Segments
	offset       int64 // lower bound on the log end offset; -1 if unknown
	first        Point // first and last are the oldest and the newest entry count in the text logs.
	last         Point
	logged       bool  // Entries comes from a text log, because no other file has a count
	current      bool  // the files show all entries of the partition; see Partition.current
	loggedOffset int64 // offset of the last producer snapshot that the text logs mention
}

// newSuspect returns a partition of which nothing is known.
func newSuspect(name string) Suspect {
	return Suspect{Name: name, Entries: -1, PIDMin: -1, PIDMax: -1, SingleUse: -1, PerSecond: -1}
}

// holdings returns the partitions that have producer entries or batches, those with the most entries first. It omits
// partitions that have been idle for so long that all their entries have expired, unless a leak in them may only be
// paused. The second result is the number of those expired entries.
func holdings(e *Evidence, life diagnose.StateLife) (out []*holding, expired int64) {
	byName := map[string]*holding{}
	get := func(name string) *holding {
		h := byName[name]
		if h == nil {
			h = &holding{Suspect: newSuspect(name), offset: -1}
			byName[name] = h
			out = append(out, h)
		}
		return h
	}
	for i := range e.Dumps {
		for j := range e.Dumps[i].Partitions {
			p := &e.Dumps[i].Partitions[j]
			name := fmt.Sprintf("%s-%d", p.Topic, p.Partition)
			if p.Topic == "" {
				name = fmt.Sprintf("(unnamed partition %d of the dump)", j+1)
			}
			get(name).fromDump(&e.Dumps[i], p)
		}
	}
	// A broker drops expired entries while it runs and when it loads a snapshot, also those of an idle partition
	// (ProducerStateManager.removeExpiredProducers, loadFromSnapshot). It may have died long ago, so its present is the
	// newest write to any partition.
	end := newestWrite(e)
	stay := stayOf(life)
	for i := range e.Partitions {
		p := &e.Partitions[i]
		idle := p.lastWrite() < end-stay.Milliseconds()
		if idle {
			expired += p.entries(p.lastWrite(), stay)
			if !p.current() || e.timelines.index(evidence.ProducerEntries, p.topic()) < 0 {
				continue
			}
		}
		h := get(p.name())
		if idle {
			h.Entries = max(h.Entries, 0)
		}
		kept := stay
		if life.TrimmingHelps && len(e.DataDirs) > 0 { // Entries go with their records, and no segment is missing.
			kept = min(stay, p.recordsAge(end))
		}
		h.fromFiles(p, p.entries(end, kept))
	}
	for i := range e.Logs {
		for _, p := range e.Logs[i].Partitions {
			if len(p.Points) > 0 {
				get(p.Name).fromLog(e.Logs[i].Path, p)
			}
		}
	}
	total := int64(0)
	for _, h := range out {
		total += max(0, h.Entries)
	}
	out = slices.DeleteFunc(out, func(h *holding) bool {
		return h.Entries <= 0 && (h.segments == nil || h.segments.Batches == 0)
	})
	for _, h := range out {
		h.Share = float64(max(0, h.Entries)) / float64(max(1, total))
	}
	slices.SortStableFunc(out, func(a, b *holding) int { return cmp.Compare(b.Entries, a.Entries) })
	return out, expired
}

// topic returns the partition's topic, or its directory if the topic is unknown.
func (p *Partition) topic() string { return cmp.Or(p.Topic, p.Dir) }

// lastWrite returns the time of the last write to the partition, in Unix ms. It returns math.MaxInt64 if that time is
// unknown or in the future.
func (p *Partition) lastWrite() int64 {
	last := int64(0)
	if g := p.Segments; g != nil {
		last = g.TimeMax
		if g.Future > 0 {
			return math.MaxInt64
		}
	}
	if s := p.snapshot(); s != nil {
		if s.Content == nil || s.Content.Future > 0 {
			return math.MaxInt64
		}
		last = max(last, s.Content.TimeMax)
	}
	if last <= 0 {
		return math.MaxInt64
	}
	return last
}

// recordsAge returns the age of the partition's oldest record at the time end. It is very large if unknown.
func (p *Partition) recordsAge(end int64) time.Duration {
	g := p.Segments
	if g == nil || g.Bytes < g.BytesOf || g.TimeMin <= 0 {
		return evidence.DurationMax
	}
	return evidence.Between(g.TimeMin, max(end, g.TimeMax))
}

// snapshot returns the newest usable snapshot, or nil.
func (p *Partition) snapshot() (last *Snapshot) {
	for i := range p.Snapshots {
		if one := &p.Snapshots[i]; one.Damaged == "" || one.Opened {
			last = one
		}
	}
	return last
}

// saved returns the offset of the newest snapshot, or 0 without one. If the snapshot's name contains no offset, it
// returns math.MaxInt64, because the snapshot may include any producer.
func (p *Partition) saved() int64 {
	s := p.snapshot()
	switch {
	case s == nil:
		return 0
	case s.Offset < 0:
		return math.MaxInt64
	}
	return s.Offset
}

// current reports whether the files show all of the partition's entries: the log was read from the newest snapshot to
// its end. A snapshot alone can be days old.
func (p *Partition) current() bool {
	if s := p.snapshot(); s != nil && s.Damaged != "" {
		return false
	}
	g := p.Segments
	return g != nil && g.From >= 0 && g.From <= p.saved() && p.saved() <= g.To
}

// entries returns the number of producer entries at the time end, in Unix ms. It starts from the snapshot, adds the
// producers that appeared later, and subtracts the expired ones. The stay parameter is the idle time after which an
// entry expires.
func (p *Partition) entries(end int64, stay time.Duration) int64 {
	s := p.snapshot()
	g := p.Segments
	switch {
	case s == nil && g == nil:
		return 0
	case g == nil:
		return s.Entries
	}
	cutoff := max(end, g.TimeMax) - stay.Milliseconds()
	if s == nil {
		return g.Producers - g.unsaved.before(cutoff)
	}
	n := s.Entries - g.unsaved.before(cutoff)
	for _, count := range g.Unsaved {
		n += count
	}
	// A snapshot from the broker's last moment is a count, whatever the lifetime is assumed to be.
	if c := s.Content; c != nil && (g.TimeMax > c.TimeMax || s.ModTime.UnixMilli() < end) {
		n -= c.writes.before(cutoff)
	}
	// A producer that is still writing looks expired in an old snapshot. So count at least the producers that write in
	// the segments but started before them, up to the number of entries in the snapshot.
	return max(n, min(g.Producers-g.began(), s.Entries))
}

// newestWrite returns the time of the last write to any partition, in ms since 1970, or 0 if that is unknown.
func newestWrite(e *Evidence) (newest int64) {
	for i := range e.Partitions {
		if last := e.Partitions[i].lastWrite(); last < math.MaxInt64 {
			newest = max(newest, last)
		}
	}
	return newest
}

// stayOf returns the longest time that an idle producer's entry remains on the heap, in any Kafka version that the
// broker may run.
func stayOf(life diagnose.StateLife) time.Duration {
	return max(life.Stay(), life.LongestExpiration())
}

// addIDRange sets the range of producer ids and of their last writes. If a range is known, it only widens that of the
// ids. how names the source of p, which may be nil.
func (h *holding) addIDRange(p *Producers, how string) {
	if p == nil || p.Entries == 0 {
		return
	}
	if h.PIDHow != "" { // widen the known range of producer ids, since a sample may have missed the extremes
		h.PIDMin = min(h.PIDMin, p.PIDMin)
		h.PIDMax = max(h.PIDMax, p.PIDMax)
		return
	}
	h.PIDMin = p.PIDMin
	h.PIDMax = p.PIDMax
	h.PIDHow = how
	h.First = msTime(p.TimeMin)
	h.Last = msTime(p.TimeMax)
}

func (h *holding) fromDump(d *Dump, p *DumpPartition) {
	h.Topic = p.Topic
	h.Partition = p.Partition
	if h.Entries >= 0 && h.Entries >= p.Entries { // keep the dump with the most entries
		return
	}
	h.Entries = p.Entries
	h.Source = "heap dump " + d.Path
	h.LowerBound = false
	h.sample = p.Sample
	h.sampled = p.Entries
	how := "all its entries in the heap dump"
	if p.Sample != nil && p.Sample.Entries < p.Entries {
		how = fmt.Sprintf("a uniform sample of %d entries of the heap dump", p.Sample.Entries)
	}
	h.addIDRange(p.Sample, how)
	if p.Sample != nil && p.Sample.OneBatch >= 0 && p.Sample.Entries > 0 {
		h.once = d.usedOnce(p.Sample)
		h.SingleUse = h.once
		h.SingleOf = p.Sample.Entries
		h.SingleHow = "entries of the heap dump with one batch or one transaction"
	}
}

// usedOnce returns the share of a partition's sampled entries that were used once. After a broker restart, every entry
// has one batch and so looks single-use. The result is therefore capped at the share of entries that start at sequence
// 0, which is known only for the whole dump.
func (d *Dump) usedOnce(sample *Producers) float64 {
	n := float64(sample.Entries)
	return min(float64(sample.OneBatch)/n, float64(d.FirstBatches)/d.withBatches()) + float64(sample.OneCommit)/n
}

// withBatches estimates how many producer entries in the dump retain the metadata of at least one batch. The result is
// at least 1, so it is safe to divide by.
func (d *Dump) withBatches() float64 {
	n := float64(d.All.Entries)
	for i := range d.Partitions {
		if c := d.Partitions[i].Sample; c != nil && c.Entries > 0 {
			n -= float64(d.Partitions[i].Entries) * float64(c.OneCommit) / float64(c.Entries)
		}
	}
	return max(n, 1)
}

func (h *holding) fromFiles(p *Partition, entries int64) {
	h.Topic = p.Topic
	h.Partition = p.Partition
	h.segments = p.Segments
	h.current = p.current()
	if last := p.snapshot(); last != nil {
		h.offset = last.Offset
		// A count from a heap dump is already set, and takes precedence.
		if h.Entries < 0 {
			h.Entries = entries
			h.Source = "snapshot " + last.Path
			h.LowerBound = !p.current()
			if h.Entries != last.Entries {
				h.Source += " and the segments after it"
			}
		}
		h.fromSnapshot(last)
	}
	if p.Segments != nil && p.Segments.Idempotent > 0 {
		if h.Entries < 0 {
			h.Entries = entries
			h.Source = "producer ids in the segments of " + p.Dir
			h.LowerBound = !p.current()
		}
		h.fromSegments(p.Segments)
	}
}

// singleLeast is the minimum number of producers needed to judge what fraction of them were used only once.
const singleLeast = 50

func (h *holding) fromSnapshot(last *Snapshot) {
	c := last.Content
	if c == nil || c.Entries == 0 {
		return
	}
	once := float64(c.OneBatch+c.OneCommit) / float64(c.Entries)
	if h.sample == nil {
		h.sample = c
		h.sampled = c.Entries
		h.once = once
	}
	h.addIDRange(c, "snapshot "+last.Path)
	h.SingleUse = once
	h.SingleOf = c.Entries
	h.SingleHow = "entries of the snapshot with one batch or one transaction"
	span := evidence.Between(c.TimeMin, c.TimeMax)
	// The last write of a single-use producer is about its start, so such entries show the rate of new producers.
	if span >= time.Second && c.Entries >= singleLeast && h.SingleUse >= 0.5 {
		h.PerSecond = float64(c.Entries-c.Future) / span.Seconds()
		h.PerSecondHow = "number of producer entries divided by the time between the oldest and the newest"
	}
}

func (h *holding) fromSegments(g *Segments) {
	if h.PIDHow == "" {
		h.PIDMin = g.PIDMin
		h.PIDMax = g.PIDMax
		h.PIDHow = "batch headers"
		h.First = msTime(g.TimeMin)
		h.Last = msTime(g.TimeMax)
	} else if g.Unsaved != [9]int64{} { // the segments contain producers that are newer than the snapshot
		h.PIDMax = max(h.PIDMax, g.PIDMax)
		h.Last = msTime(max(h.Last.UnixMilli(), g.TimeMax))
	}
	if h.SingleUse < 0 || g.Producers >= singleLeast {
		h.SingleUse = float64(g.began()) / float64(max(1, g.Producers))
		h.SingleOf = g.Producers
		h.SingleHow = "producers whose first batch is in the segments"
	}
	span := evidence.Between(g.TimeMin, g.TimeMax)
	if span < time.Second || g.began() == 0 {
		return // The segments show no rate.
	}
	if g.leakRate > 0 {
		h.PerSecond = g.leakRate
		h.PerSecondHow = "mean rate of new producers in the segments, within the leak's last week"
	} else {
		h.PerSecond = float64(g.began()) / span.Seconds()
		h.PerSecondHow = "new producers in the segments divided by the segments' time span"
	}
}

func (h *holding) fromLog(path string, p *LoggedPartition) {
	if h.Topic == "" {
		h.Topic, h.Partition = partitionFromDir(h.Name)
	}
	first := p.Points[0]
	last := p.Points[len(p.Points)-1]
	if h.first.At.IsZero() || first.At.Before(h.first.At) {
		h.first = first
	}
	if !last.At.Before(h.last.At) { // if several logs have an entry count, keep the newest
		h.last = last
		if h.Entries < 0 || h.Source == "" || h.logged {
			h.Entries = last.Entries
			h.Source = "snapshot message in " + path
			h.logged = true
			h.LowerBound = true
			h.loggedOffset = p.Offset
		}
	}
	if h.First.IsZero() || h.logged {
		h.First = h.first.At
		h.Last = h.last.At
	}
	span := h.last.At.Sub(h.first.At)
	if (h.PerSecond < 0 || h.logged) && span > 0 && h.last.Entries > h.first.Entries {
		h.PerSecond = float64(h.last.Entries-h.first.Entries) / span.Seconds()
		h.PerSecondHow = "growth of the producer counts that the broker logged with its snapshots"
	}
}
