package autopsy

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// This file counts the producers that a starting broker finds in its files. Package diagnose decides from those counts
// what the start loads, and how much heap that takes.

const (
	// replayBudget is how much of one partition's log is read to count its producers, in bytes. The segments share it.
	replayBudget = 256 << 20
	// replaySegmentMin is the least that is read of each segment, in bytes.
	replaySegmentMin = 256 << 10
	// recountMin is the estimate of a recovery's producers from which its segments are read again to count them.
	recountMin = 50_000
	// leakSignMin is the number of entries or new producers from which a partition's old segments are read for a copy.
	leakSignMin = 1_000
)

// discardedSnapshot matches the warning of ProducerStateManager.loadFromSnapshot for a snapshot that is too large.
var discardedSnapshot = regexp.MustCompile(
	`partition=(\S+?)\].*Failed to load producer snapshot .*collection of size (\d+), which exceeds the maximum`)

// discard records a line about a snapshot that was too large.
func (p *textParser) discard(b []byte) {
	m := discardedSnapshot.FindSubmatch(b)
	if m == nil || len(m[1]) > topicNameMax+len("-2147483647") || len(p.log.Discarded) >= PartitionsMax {
		return
	}
	if p.log.Discarded == nil {
		p.log.Discarded = map[string]int64{}
	}
	name := string(m[1])
	p.log.Discarded[name] = max(p.log.Discarded[name], atoi(m[2]))
}

func (p *Partition) name() string {
	if p.Topic == "" {
		return p.Dir
	}
	return fmt.Sprintf("%s-%d", p.Topic, p.Partition)
}

// newestWithin returns the newest snapshot within a limit on the offset and one on the entries. Without one, it returns
// an empty snapshot at offset 0.
func (p *Partition) newestWithin(offset, entries int64) *Snapshot {
	for i, s := range slices.Backward(p.Snapshots) {
		if s.Damaged == "" && s.Offset >= 0 && s.Offset <= offset && s.Entries <= entries {
			return &p.Snapshots[i]
		}
	}
	return &Snapshot{}
}

// segmentProducers are the producers of one segment.
type segmentProducers struct {
	firstBatches []int64 // the offsets at which the new ones in a sample start, sorted
	all          int     // the size of that sample
	weight       float64 // the producers of the segment that each one in the sample represents
	whole        bool    // all of the segment was read
}

// after returns the number of the producers that a snapshot at an offset lacks.
func (s *segmentProducers) after(offset int64) int64 {
	if offset == 0 {
		return int64(float64(s.all) * s.weight)
	}
	older, _ := slices.BinarySearch(s.firstBatches, offset)
	return int64(float64(len(s.firstBatches)-older) * s.weight)
}

// producersIn reads at most budget bytes of a segment, adds them to spent, and assumes that the rest is like them.
func (r *reader) producersIn(f *file, budget int64, spent *int64) *segmentProducers {
	if r.ctx.Err() != nil || *spent >= segmentsBudget || !f.again() {
		return &segmentProducers{}
	}
	s := newSegmentTally()
	read, _, err := r.readSegment(f, s, budget) // Kafka, too, replays a corrupt segment only up to the damage.
	*spent += read
	out := &segmentProducers{
		all:    len(s.pids.kept),
		weight: float64(s.pids.weight()),
		whole:  f.size <= budget && (err == nil || read > 0),
	}
	for _, p := range s.pids.kept {
		if p.born {
			out.firstBatches = append(out.firstBatches, p.bornAt)
		}
	}
	slices.Sort(out.firstBatches)
	if read >= budget && s.Bytes > 0 && s.Bytes < f.size {
		out.weight *= float64(f.size) / float64(s.Bytes)
		out.whole = false
	}
	return out
}

// A producerCounter counts the producers in one partition's log. It reads each segment at most once.
type producerCounter struct {
	reader   *reader
	segments []*file   // the newest first
	end      *Segments // the end of the log, which was read before
	read     map[*file]*segmentProducers
	spent    *int64 // the bytes that were read for the same purpose, of all partitions
	partial  bool   // a count is extrapolated
}

// from returns the number of producers in a snapshot and in the log after it.
func (c *producerCounter) from(s *Snapshot) int64 {
	g := c.end
	start := max(s.Offset, offsetFromName(filepath.Base(c.segments[len(c.segments)-1].path)))
	offsets := max(g.To-start, 0)
	// The end of the log that was read first may be younger than a leak.
	complete := g.From >= 0 && g.From <= start
	if offsets < recountMin || (complete && g.Producers < recountMin) {
		return s.Entries + min(offsets, g.Producers)
	}
	counted, whole := c.after(s.Offset)
	if !whole {
		c.partial = true
		counted = max(counted, int64(float64(offsets)*float64(g.Producers)/float64(max(g.Records, 1))))
	}
	return s.Entries + counted
}

// after returns the number of producers in the log after an offset, and whether it has read all of that.
func (c *producerCounter) after(offset int64) (count int64, whole bool) {
	segments := c.segments
	containsOffset := func(f *file) bool { return offsetFromName(filepath.Base(f.path)) <= offset }
	if i := slices.IndexFunc(segments, containsOffset); i >= 0 {
		segments = segments[:i+1]
	}
	budget := max(replayBudget/int64(len(segments)), replaySegmentMin)
	whole = true
	for _, f := range segments {
		if c.read[f] == nil {
			c.read[f] = c.reader.producersIn(f, budget, c.spent)
		}
		count += c.read[f].after(offset)
		whole = whole && c.read[f].whole
	}
	return count, whole
}

// countRecovery sets p.Recovery and p.Replayed. After a crash, Kafka deletes the snapshots within the segments that it
// recovers, such as the small one of an earlier clean stop. The segments must be sorted with the newest first.
func (r *reader) countRecovery(segments []*file, p *Partition) {
	c := &producerCounter{reader: r, segments: segments, end: p.Segments, read: map[*file]*segmentProducers{}}
	c.spent = &r.replays
	active := r.firstRecovered(segments, p)
	base := p.newestWithin(active, math.MaxInt64)
	p.recoveredFrom = *base
	p.Recovery = &evidence.Recovery{
		Topic:     p.Topic,
		Partition: p.Partition,
		Saved:     p.newestWithin(math.MaxInt64, math.MaxInt64).Entries,
		Base:      base.Entries,
		Producers: c.from(base),
		Logged:    c.from(p.newestWithin(active, setup.SnapshotEntriesMax)),
	}
	p.Recovery.AtLeast = c.partial
	if n := c.from(p.newestWithin(math.MaxInt64, setup.SnapshotEntriesMax)); n > setup.SnapshotEntriesMax {
		p.Replayed = n
	}
	c.spent = &r.copies // The old segments must not use up the budget for the starts of other partitions.
	p.Recovery.Copied, p.Recovery.CopiedMost = c.wholeLog(p)
}

// wholeLog returns the number of producers in all segments, which a new replica loads, and an upper bound on it.
func (c *producerCounter) wholeLog(p *Partition) (count, most int64) {
	g := c.end
	start := max(offsetFromName(filepath.Base(c.segments[len(c.segments)-1].path)), 0)
	if g.From >= 0 && g.From <= start {
		return g.Producers, g.Producers
	}
	count = g.Producers
	isLarge := func(s Snapshot) bool { return s.Entries >= leakSignMin }
	mostlyNew := g.began() > g.Batches/10 // Few large batches fit into the end that was read.
	if max(g.began(), p.Recovery.Producers) >= leakSignMin || mostlyNew || slices.ContainsFunc(p.Snapshots, isLarge) {
		// An offset above 0 counts only new producers, so a long-lived one does not count in each segment.
		began, whole := c.after(max(start, 1))
		count = max(count, began+g.Producers-g.began())
		if whole {
			return count, count
		}
	}
	return count, max(count, g.To-start) // Each record can be from another producer.
}

// recoveryAfter returns p.Recovery with the entries that are older than an expiration. The snapshot that Kafka writes
// after a recovery has many of those. Without segments, only the newest snapshot is known.
func (p *Partition) recoveryAfter(expiration time.Duration) evidence.Recovery {
	out := evidence.Recovery{Topic: p.Topic, Partition: p.Partition, AtLeast: true}
	if p.Recovery != nil {
		out = *p.Recovery
	} else if s := p.snapshot(); s != nil {
		out.Saved = s.Entries
	}
	if saved := p.newestWithin(math.MaxInt64, math.MaxInt64).Content; saved != nil {
		for i, olderThan := range evidence.AgeLimits {
			if olderThan >= expiration {
				out.SavedExpired += saved.Ages[i+1]
			}
		}
	}
	g := p.Segments
	if g == nil || g.Future > 0 {
		return out
	}
	// No entry of the base is newer than the records after it.
	newest := g.TimeMax
	if g.From >= p.recoveredFrom.Offset {
		newest = g.TimeMin
	}
	if content := p.recoveredFrom.Content; content != nil && content.Future == 0 {
		newest = content.TimeMax
	}
	if evidence.Between(newest, g.TimeMax) >= expiration {
		out.BaseExpired = out.Base
	}
	return out
}

// unexpired returns the most entries that a start at the time end keeps. found is the result of recoveryAfter.
func (p *Partition) unexpired(found evidence.Recovery, end int64, expiration time.Duration) int64 {
	switch {
	case p.lastWrite() < end-expiration.Milliseconds():
		return 0
	case p.current() && p.saved() == p.recoveredFrom.Offset:
		return p.entries(end, expiration)
	}
	// A recovery finds producers whose ages were not read, or that the newest snapshot has dropped.
	return max(found.Saved-found.SavedExpired, found.Producers-found.BaseExpired)
}

// loggedExpiration matches the expiration among a broker's settings, and the one that a dynamic value has replaced.
var loggedExpiration = regexp.MustCompile(`producer\.id\.expiration\.ms (?:=|from) (\d+)`)

// expirationAtStart returns the longest expiration with which the broker may load its partitions. It does so before it
// applies a dynamic value, and then uses that of server.properties. A broker logs its settings again after each change,
// so only the log of a start shows that value.
func (r *remains) expirationAtStart() time.Duration {
	const byDefault = 24 * time.Hour
	if !r.life.Dynamic {
		return r.life.LongestExpiration()
	}
	overridden := strings.HasPrefix(r.scan.Brokers[0].Configs[setup.KeyProducerExpiration].Source, "dynamic")
	longest := r.life.LongestExpiration()
	showsStart := false
	for _, l := range slices.Backward(r.e.Logs) {
		longest = max(longest, l.expiration)
		if l.expiration > 0 && l.launched {
			return longest
		}
		showsStart = showsStart || (l.expiration > 0 && l.Starts > 0)
	}
	if showsStart && !overridden {
		return longest
	}
	return max(longest, byDefault)
}

// addRecoveries adds what a starting broker finds in its files to the scan, and the snapshots that it has discarded.
func (r *remains) addRecoveries() {
	expiration := r.expirationAtStart()
	end := newestWrite(r.e)
	hasLog := map[string]bool{}
	for i := range r.e.Partitions[:min(len(r.e.Partitions), evidence.PartitionsMax)] {
		p := &r.e.Partitions[i]
		if p.Topic == metadataTopic { // It has snapshot files, but no producers.
			continue
		}
		found := p.recoveryAfter(expiration)
		if expiration > r.life.LongestExpiration() {
			found.Unexpired = p.unexpired(found, end, expiration)
		}
		r.scan.Recoveries = append(r.scan.Recoveries, found)
		hasLog[p.name()] = hasLog[p.name()] || p.Segments != nil
	}
	discarded := map[string]int64{}
	for i := range r.e.Logs {
		for name, entries := range r.e.Logs[i].Discarded {
			discarded[name] = max(discarded[name], entries)
		}
	}
	// Without the partition's segments, a discarded snapshot is only a lower bound on what a start replays.
	names := slices.Sorted(maps.Keys(discarded))
	for _, name := range names[:min(len(names), evidence.PartitionsMax)] {
		topic, index := partitionFromDir(name)
		r.scan.Replays = append(r.scan.Replays, evidence.Replay{
			Topic:     topic,
			Partition: index,
			Producers: discarded[name],
			AtLeast:   !hasLog[name],
		})
	}
}

// rank returns the partitions that have entries, or of which a start loads some, the largest first. A killed broker's
// newest snapshot can be small, although its start rebuilds millions of entries.
func (r *remains) rank(replayed []evidence.Replay) (out []Suspect) {
	loaded := map[string]int64{}
	name := func(p evidence.Replay) string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }
	for _, p := range replayed {
		loaded[name(p)] = p.Producers
	}
	for _, h := range r.partitions {
		if h.Entries > 0 || loaded[h.Name] > 0 {
			s := h.Suspect
			s.Entries = max(s.Entries, 0)
			s.StartEntries = loaded[h.Name]
			delete(loaded, h.Name)
			out = append(out, s)
		}
	}
	for _, p := range replayed { // These have been idle for so long that their entries have expired.
		if p.Topic != "" && loaded[name(p)] > 0 {
			s := newSuspect(name(p))
			s.Topic = p.Topic
			s.Partition = p.Partition
			s.Entries = 0
			s.StartEntries = p.Producers
			s.Source = "the replay at startup"
			out = append(out, s)
		}
	}
	slices.SortStableFunc(out, func(a, b Suspect) int {
		return cmp.Compare(max(b.Entries, b.StartEntries), max(a.Entries, a.StartEntries))
	})
	return out
}
