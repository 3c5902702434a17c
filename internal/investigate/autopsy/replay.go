package autopsy

import (
	"cmp"
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// This file finds the partitions whose log a broker replays at startup, because it discards their producer snapshots
// (see diagnose.SnapshotEntriesMax), and counts the producers that it then loads.

const (
	// replayBudget is how much of one partition's log is read to count its producers, in bytes. The segments share it.
	replayBudget = 256 << 20
	// replaySegmentMin is the least that is read of each segment, in bytes.
	replaySegmentMin = 256 << 10
	// recountMin is the estimate of a recovery's producers from which its segments are read again to count them.
	recountMin = 50_000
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

// loadable returns the newest snapshot that every version of Kafka reads. Without one, it returns an empty snapshot at
// offset 0.
func (p *Partition) loadable() *Snapshot {
	return p.newestWithin(math.MaxInt64, diagnose.SnapshotEntriesMax)
}

// newestWithin is like loadable, for a limit on the offset and one on the entries.
func (p *Partition) newestWithin(offset, entries int64) *Snapshot {
	for i, s := range slices.Backward(p.Snapshots) {
		if s.Damaged == "" && s.Offset >= 0 && s.Offset <= offset && s.Entries <= entries {
			return &p.Snapshots[i]
		}
	}
	return &Snapshot{}
}

// countReplay returns the number of producers in p's newest loadable snapshot and in the log after it, including the
// expired ones. It returns 0 if they fit in a snapshot. The segments must be sorted with the newest first.
func (r *reader) countReplay(segments []*file, p *Partition) int64 {
	base, g := p.loadable(), p.Segments
	offsets := g.To - base.Offset
	if base.Entries+offsets <= diagnose.SnapshotEntriesMax {
		return 0
	}
	// Kafka writes a snapshot for each new segment. If that of the last one is loadable, the end of the log that was
	// already read can rule a replay out, which spares healthy partitions a second pass.
	active := offsetFromName(filepath.Base(segments[0].path))
	likely := float64(base.Entries) + float64(offsets)*float64(g.Producers)/float64(max(g.Records, 1))
	discarded := slices.ContainsFunc(r.out.Logs, func(l TextLog) bool { return l.Discarded[p.name()] > 0 })
	tooLarge := slices.ContainsFunc(p.Snapshots, func(s Snapshot) bool { return s.Offset > base.Offset })
	if base.Offset >= active && likely < diagnose.SnapshotEntriesMax/2 && !discarded && !tooLarge {
		return 0
	}
	after, _ := r.countAfter(segments, base.Offset)
	count := base.Entries + after
	if count <= diagnose.SnapshotEntriesMax {
		return 0
	}
	return count
}

// countAfter returns the number of producers in the log after an offset, and whether it has read all of that.
func (r *reader) countAfter(segments []*file, offset int64) (count int64, whole bool) {
	containsOffset := func(f *file) bool { return offsetFromName(filepath.Base(f.path)) <= offset }
	if i := slices.IndexFunc(segments, containsOffset); i >= 0 {
		segments = segments[:i+1]
	}
	budget, whole := max(replayBudget/int64(len(segments)), replaySegmentMin), true
	for _, f := range segments {
		whole = whole && f.size <= budget && f.again() && r.replays < segmentsBudget
		count += r.unsavedIn(f, offset, budget)
	}
	return count, whole
}

// countRecovery returns what a starting broker finds in p. After a crash, Kafka deletes the snapshots within the
// segments that it recovers, such as the small one of an earlier clean stop. The segments must be sorted with the
// newest first.
func (r *reader) countRecovery(segments []*file, p *Partition) *evidence.Recovery {
	active := r.firstRecovered(segments, p)
	first := max(offsetFromName(filepath.Base(segments[len(segments)-1].path)), 0)
	partial := false
	count := func(from *Snapshot) int64 {
		g := p.Segments
		offsets := max(g.To-max(from.Offset, first), 0)
		likely := int64(float64(offsets) * float64(g.Producers) / float64(max(g.Records, 1)))
		// The end of the log that was read first may be younger than a leak.
		complete := g.From >= 0 && g.From <= max(from.Offset, first)
		if offsets < recountMin || (complete && g.Producers < recountMin) {
			return from.Entries + min(offsets, g.Producers)
		}
		// Half of the budget remains for countReplay.
		counted, whole := int64(0), false
		if r.replays < segmentsBudget/2 {
			counted, whole = r.countAfter(segments, from.Offset)
		}
		if !whole {
			partial = true
			counted = max(counted, likely)
		}
		return from.Entries + counted
	}
	base := p.newestWithin(active, math.MaxInt64)
	p.recoveredFrom = *base
	out := &evidence.Recovery{
		Topic:     p.Topic,
		Partition: p.Partition,
		Saved:     p.newestWithin(math.MaxInt64, math.MaxInt64).Entries,
		Base:      base.Entries,
		Producers: count(base),
	}
	out.Logged = out.Producers
	if base.Entries > diagnose.SnapshotEntriesMax {
		out.Logged = count(p.newestWithin(active, diagnose.SnapshotEntriesMax))
	}
	out.AtLeast = partial
	return out
}

// unsavedIn estimates how many of a segment's producers a snapshot at the offset saved lacks. It reads at most budget
// bytes, and assumes that the rest of the segment is like them.
func (r *reader) unsavedIn(f *file, saved, budget int64) int64 {
	if r.ctx.Err() != nil || r.replays >= segmentsBudget || !f.again() {
		return 0
	}
	s := newSegmentTally()
	s.saved = saved
	read, _, _ := r.readSegment(f, s, budget) // Kafka, too, replays a corrupt segment only up to the damage.
	r.replays += read
	count := int64(0)
	for _, n := range s.done(nil).Unsaved {
		count += n
	}
	if read >= budget && s.Bytes > 0 && s.Bytes < f.size {
		return int64(float64(count) * float64(f.size) / float64(s.Bytes))
	}
	return count
}

// A replay is a partition whose log the broker replays at startup.
type replay struct {
	name      string
	producers int64
	discarded bool // a log shows that the broker has discarded a snapshot
	counted   bool // producers is from the segments; otherwise it is a lower bound
}

// replays returns the partitions that have too many producers for a snapshot, the largest first. It returns nil if the
// broker's version has no such limit.
func (r *remains) replays() (out []*replay) {
	byName, proven := map[string]*replay{}, false
	add := func(name string, producers int64) *replay {
		if byName[name] == nil {
			byName[name] = &replay{name: name}
		}
		one := byName[name]
		one.producers = max(one.producers, producers)
		return one
	}
	version := ""
	for i := range r.e.Logs {
		l := &r.e.Logs[i]
		version = cmp.Or(l.Version, version)
		for name, entries := range l.Discarded {
			add(name, entries).discarded, proven = true, true
		}
	}
	given := evidence.Given{Version: exactVersion(cmp.Or(r.e.Given.Version, version))}
	if r.e.ottla() || (!proven && !diagnose.MayLimitSnapshots(&r.scan.Cluster, given)) {
		return nil
	}
	for _, h := range r.partitions {
		add(h.Name, h.Entries)
	}
	for i := range r.e.Partitions {
		p := &r.e.Partitions[i]
		one := add(p.name(), p.Replayed)
		one.counted = p.Replayed > 0
		switch s := p.snapshot(); {
		case s != nil && s.Entries > diagnose.SnapshotEntriesMax:
			add(p.name(), s.Entries)
		case s != nil && p.Replayed == 0 && p.Segments != nil:
			one.producers = 0 // A newer snapshot has replaced the one that the log mentions.
		}
	}
	for _, one := range byName {
		if one.producers > diagnose.SnapshotEntriesMax {
			out = append(out, one)
		}
	}
	slices.SortFunc(out, func(a, b *replay) int {
		return cmp.Or(cmp.Compare(b.producers, a.producers), cmp.Compare(a.name, b.name))
	})
	return out
}

// recoveryAfter returns p.Recovery with the entries that are older than an expiration. The snapshot that Kafka writes
// after a recovery has many of those.
func (p *Partition) recoveryAfter(expiration time.Duration) evidence.Recovery {
	out := *p.Recovery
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

// addReplays adds what the broker loads at startup to the scan.
func (r *remains) addReplays() {
	for i := range r.e.Partitions {
		if p := &r.e.Partitions[i]; p.Recovery != nil && len(r.scan.Recoveries) < evidence.PartitionsMax {
			r.scan.Recoveries = append(r.scan.Recoveries, p.recoveryAfter(r.life.LongestExpiration()))
		}
	}
	r.replayed = r.replays()
	for _, one := range r.replayed[:min(len(r.replayed), evidence.PartitionsMax)] {
		topic, index := partitionFromDir(one.name)
		r.scan.Replays = append(r.scan.Replays, evidence.Replay{
			Topic: topic, Partition: index, Producers: one.producers, AtLeast: !one.counted,
		})
	}
}

// replayWords returns sentences on the logs that the broker replays at startup, or "" if there are none.
func (r *remains) replayWords() string {
	if len(r.replayed) == 0 {
		return ""
	}
	producers, bound, discarded := 0.0, "up to about", false
	for _, one := range r.replayed {
		producers, discarded = producers+float64(one.producers), discarded || one.discarded
		if !one.counted {
			bound = "at least"
		}
	}
	where := r.replayed[0].name
	if len(r.replayed) > 1 {
		where = fmt.Sprintf("%d partitions, such as %s", len(r.replayed), where)
	}
	what := "Do not restart the broker with its usual heap. This version of Kafka may discard"
	if discarded {
		what = "At startup, Kafka discarded"
	}
	return fmt.Sprintf("%s the producer snapshot of %s, which has more than a million entries. "+
		"Each start then replays the log, and loads %s %s producers, even those that have expired.",
		what, where, bound, phrase.Count(producers))
}
