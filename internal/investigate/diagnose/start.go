package diagnose

import (
	"cmp"
	"slices"
	"strings"

	"ottla/internal/investigate/evidence"
)

// This file computes the heap that a broker needs to start. From 2.3 to 4.4, Kafka loads each partition like this
// (Log.loadSegments, later LogLoader.load, and ProducerStateManager):
//
//  1. After an unclean stop, it deletes the snapshots after the start of the last segment. It reads the newest one that
//     is left, adds every producer in the log after it without regard to their age, and writes a new snapshot.
//  2. It reads the newest snapshot as a whole, and only then drops the entries that have expired.
//  3. A version with SnapshotEntriesMax deletes each snapshot that is larger, and replays the log after the newest one
//     that is left. Those producers stay until the first check for expired ones, ten minutes after the start.
//
// So the expired producers of steps 1 and 2 take heap only while a thread loads their partition. Those of step 3 add up
// over all partitions.

const (
	keyRecoveryThreads = "num.recovery.threads.per.data.dir"
	keyLogDirs         = "log.dirs"
	// recoveryThreadsAssumed is how many partitions a broker is assumed to load at once if its settings were not read.
	// Operators often raise the setting to the number of cores.
	recoveryThreadsAssumed = 8

	// An entry takes these bytes in addition while Kafka reads or writes a snapshot: its 46 bytes in the buffer, and an
	// object in a list. That is a ProducerSnapshot.ProducerEntry from 4.0 on, and before that a Struct of boxed fields.
	snapshotCopyBytes = 120
	structCopyBytes   = 220
	// replayCopyBytes is the same for step 3, in which Kafka first builds a ProducerAppendInfo for each producer of a
	// segment (UnifiedLog.loadProducersFromRecords).
	replayCopyBytes = 260

	// nearLimit is the estimated number of entries from which a snapshot counts as too large.
	nearLimit = 0.8 * SnapshotEntriesMax

	// startEntriesMin is the number of entries below which a partition without a leak makes no difference to a start.
	startEntriesMin = 10_000
)

// StartHeap is the smallest -Xmx with which a broker starts, in bytes.
type StartHeap struct {
	// CleanBytes applies after a clean stop, and CrashBytes after any other.
	CleanBytes float64 `json:"clean_bytes"`
	CrashBytes float64 `json:"crash_bytes"`
	// AtLeast is set if a start may replay records that were not read.
	AtLeast bool `json:"at_least,omitempty"`
}

// A storedPartition has the numbers of producer entries that a starting broker finds in one partition.
type storedPartition struct {
	partitionKey
	replicas []int32
	size     float64 // the bytes of an entry

	held      float64 // on the heap now, and so already in the broker's load
	expired   float64 // of held; only the files of a broker have such entries
	unexpired float64 // by the expiration that applies during a start
	saved     float64 // in the newest snapshot
	base      float64 // in the snapshot at the start of the last segment
	recovered float64 // in the last segment, and unexpired in base
	logged    float64 // in the newest snapshot within SnapshotEntriesMax, and in the log after it

	exact bool // the numbers are counts of a snapshot or a heap, and no estimates
}

// A startKind selects the rules for one start.
type startKind struct {
	crashed bool
	limited bool // the version has SnapshotEntriesMax
}

// read returns the entries of the largest snapshot that a start reads of p.
func (p *storedPartition) read(kind startKind) float64 {
	if kind.crashed {
		return max(p.saved, p.base, p.recovered)
	}
	return p.saved
}

// tooLarge reports whether a snapshot of p with so many entries may exceed SnapshotEntriesMax.
func (p *storedPartition) tooLarge(entries float64) bool {
	if p.exact {
		return entries > SnapshotEntriesMax
	}
	return entries >= nearLimit
}

// load returns the most entries that are on the heap while a broker loads p, and those that remain afterwards.
func (p *storedPartition) load(kind startKind) (peak, kept float64, discards bool) {
	read := p.read(kind)
	if !kind.limited || !p.tooLarge(read) {
		return read, max(p.held-p.expired, min(read, p.unexpired)), false
	}
	// The snapshot that a recovery has just written is too large, but the one before it is not.
	if !p.tooLarge(max(p.saved, p.base)) {
		return read, read, true
	}
	return max(read, p.logged), max(read, p.logged), true
}

// A start is what one broker loads when it starts.
type start struct {
	broker int32
	bytes  float64 // the smallest heap
	added  float64 // the part of bytes that the running broker does not need
	kept   float64 // the bytes of leaked state once all partitions are loaded
	// These describe the partitions of which the start loads expired producers.
	producers  float64
	partitions []evidence.Replay
	topics     []string
	discards   bool
	// largest is the partition with the most entries.
	largest        partitionKey
	largestEntries float64
}

// replays reports whether the start loads clearly more producers than the running broker holds.
func (s *start) replays() bool { return s.producers > 0 }

func (s *start) replay() startupReplay {
	return startupReplay{producers: s.producers, topics: s.topics, discards: s.discards, bytes: s.bytes}
}

// startOf returns the start of a broker that has replicas of the given partitions.
func (f *findings) startOf(broker int32, partitions []*storedPartition, kind startKind) start {
	s := start{broker: broker}
	copyBytes := float64(snapshotCopyBytes)
	if f.version.someBelow(4, 0) || !f.version.known() {
		copyBytes = structCopyBytes
	}
	l := loadAt(f.loaded, broker)
	// the bytes that stay, without and of these partitions
	others := l.bytes()
	loaded := 0.0
	var passing []float64 // the bytes that each partition takes only while it is loaded
	for _, p := range partitions {
		peak, kept, discards := p.load(kind)
		others -= p.held * p.size
		loaded += kept * p.size
		loading := p.size + copyBytes
		if discards {
			loading = p.size + replayCopyBytes
		}
		passing = append(passing, max(peak*loading-kept*p.size, 0))
		if peak > s.largestEntries {
			s.largest = p.partitionKey
			s.largestEntries = peak
		}
		if discards || peak > nearlySame*(p.held-p.expired)+startEntriesMin {
			s.producers = finite(s.producers + peak)
			s.partitions = append(s.partitions, evidence.Replay{
				Topic:     p.topic,
				Partition: p.index,
				Producers: int64(min(peak, 1e18)),
			})
			if p.topic != "" {
				s.topics = appendUnique(s.topics, p.topic)
			}
			s.discards = s.discards || discards
		}
	}
	s.kept = finite(max(others, 0) + loaded)
	highest := s.kept
	// Any of the largest partitions may be loaded at the same time.
	slices.SortFunc(passing, func(a, b float64) int { return cmp.Compare(b, a) })
	for _, bytes := range passing[:min(len(passing), f.recoveryThreads(broker))] {
		highest += bytes
	}
	idle := f.idleHeap() + float64(l.partitions)*partitionHeap
	// The cleaner allocates its buffer only after the partitions are loaded. Its size may be an assumption, and a
	// broker that has run cannot have needed most of its heap for it.
	running := idle + f.cleaner
	if f.heapMax > 0 {
		running = min(running, runnable*float64(f.heapMax))
	}
	s.bytes = finite(max(idle+highest, running+s.kept) / Fillable)
	s.added = finite(max(highest-min(l.bytes(), s.kept), 0) / Fillable)
	return s
}

// recoveryThreads returns the number of partitions that a broker loads at once.
func (f *findings) recoveryThreads(broker int32) int {
	configs, _ := f.recoverySettings(broker)
	threads := numberOf(configs[keyRecoveryThreads].Value)
	if threads < 1 {
		threads = 2 // The default has been 2 since 4.0.
		if f.version.most.below(4, 0) {
			threads = 1
		}
	}
	directories := 1 + strings.Count(configs[keyLogDirs].Value, ",")
	return int(min(threads, evidence.PartitionsMax)) * directories
}

// starts returns the start of each broker that has one of the partitions.
func (f *findings) starts(partitions []storedPartition, kind startKind) map[int32]start {
	byBroker := map[int32][]*storedPartition{}
	for i := range partitions {
		for _, id := range partitions[i].replicas {
			byBroker[id] = append(byBroker[id], &partitions[i])
		}
	}
	out := map[int32]start{}
	for i := range f.heap {
		id := f.heap[i].Broker
		out[id] = f.startOf(id, byBroker[id], kind)
	}
	return out
}

// hardestStart returns the start that needs the largest share of its broker's heap, and that heap in bytes.
func (f *findings) hardestStart(partitions []storedPartition, kind startKind) (hardest start, heap float64) {
	return f.hardestOf(f.starts(partitions, kind))
}

// hardestOf is like hardestStart, for starts that are already computed.
func (f *findings) hardestOf(starts map[int32]start) (hardest start, heap float64) {
	for i := range f.heap {
		h := &f.heap[i]
		if s := starts[h.Broker]; heap == 0 || s.bytes/h.JudgedMax > hardest.bytes/heap {
			hardest = s
			heap = h.JudgedMax
		}
	}
	return hardest, heap
}

// loadsProducers reports whether the brokers keep producers in snapshots and segments, as Apache Kafka does.
func (f *findings) loadsProducers() bool {
	return LikeKafka(f.scan.Cluster.Vendor) && f.life.Bounded == ""
}

// limitsSnapshots reports whether the brokers may discard a large snapshot, or one has done so.
func (f *findings) limitsSnapshots() bool {
	return f.version.mayLimitSnapshots() || len(f.scan.Replays) > 0
}

// addStarts sets Start in each broker's heap, and what the hardest start after a crash would load now.
func (f *findings) addStarts(v *Verdict) {
	if !f.loadsProducers() {
		return
	}
	now := f.logs.from(f.scan.Ended)(0)
	clean := f.starts(now, startKind{limited: f.limitsSnapshots()})
	crash := f.starts(now, startKind{crashed: true, limited: f.limitsSnapshots()})
	unread := f.mayReplayUnread()
	for i := range f.heap {
		h := &f.heap[i]
		h.Start = &StartHeap{CleanBytes: clean[h.Broker].bytes, CrashBytes: crash[h.Broker].bytes, AtLeast: unread}
	}
	hardest, _ := f.hardestOf(crash)
	v.replay = hardest.replay()
	v.replay.atLeast = unread
	v.replayed = hardest.partitions
}

// Replayed returns the partitions of which the hardest start after a crash loads clearly more producers than the
// running broker holds.
func (v *Verdict) Replayed() []evidence.Replay { return v.replayed }

// rankByStart puts the topics first of which a start loads the most entries. Minor topics remain last.
func (v *Verdict) rankByStart() {
	loaded := map[string]float64{}
	for _, r := range v.replayed {
		loaded[r.Topic] += float64(r.Producers)
	}
	slices.SortStableFunc(v.Suspects, func(a, b Topic) int {
		return cmp.Or(order(a.Minor)-order(b.Minor), cmp.Compare(loaded[b.Name], loaded[a.Name]))
	})
}

// mayReplayUnread reports whether a start may replay a part of a log that the evidence does not cover.
func (f *findings) mayReplayUnread() bool {
	if f.scan.Remains {
		isBound := func(r evidence.Replay) bool { return r.AtLeast }
		isPartial := func(r evidence.Recovery) bool { return r.AtLeast }
		lacksFiles := len(f.logs) > len(f.scan.Recoveries)
		return len(f.scan.Recoveries) == 0 || lacksFiles || slices.ContainsFunc(f.scan.Replays, isBound) ||
			slices.ContainsFunc(f.scan.Recoveries, isPartial)
	}
	internal := f.internalTopics()
	unread := 0.0
	for i := range f.scan.Partitions {
		p := &f.scan.Partitions[i]
		if internal[p.Topic] || f.hasHistory(p.Topic) {
			continue
		}
		if p.End < 0 {
			return true
		}
		// Each record can be from another producer, so the records are an upper bound on the entries.
		unread += float64(p.End - max(p.Start, 0))
	}
	return f.couldMatter(unread) || f.unreadLeaks() != nil
}

// storedLogs returns the partitions that matter to a start.
func (f *findings) storedLogs() partitionLogs {
	switch {
	case !f.loadsProducers():
		return nil
	case f.scan.Remains:
		return f.foundInFiles()
	}
	return f.estimateLogs()
}

// foundInFiles returns the partitions of a broker's remains.
func (f *findings) foundInFiles() (out partitionLogs) {
	index := map[partitionKey]int{}
	var replicas []int32
	size := f.entryBytes(1)
	for i := range f.heap {
		replicas = append(replicas, f.heap[i].Broker)
		size = max(size, f.heap[i].EntryBytes)
	}
	at := func(key partitionKey) *storedPartition {
		if _, found := index[key]; !found || key.topic == "" {
			p := storedPartition{partitionKey: key, replicas: replicas, size: size, exact: true}
			if set := f.sets[key]; set != nil {
				p.held = float64(set.Producers)
			}
			index[key] = len(out)
			out = append(out, partitionLog{now: p})
		}
		return &out[index[key]].now
	}
	for _, r := range f.scan.Recoveries {
		p := at(partitionKey{r.Topic, r.Partition})
		p.exact = r.Producers == 0 // The producers of segments are counted in a sample.
		p.expired = min(float64(max(r.SavedExpired, 0)), p.held)
		p.saved = max(float64(r.Saved), p.held-p.expired)
		p.base = float64(max(r.Base, 0))
		p.recovered = float64(max(r.Producers-r.BaseExpired, 0))
		p.logged = float64(max(r.Logged, 0))
		if r.Base <= SnapshotEntriesMax { // The replay after a discard starts from the same snapshot.
			p.logged = float64(max(r.Logged-r.BaseExpired, 0))
		}
	}
	for _, r := range f.scan.Replays {
		// The files of a partition are newer than a log's warning about it.
		key := partitionKey{r.Topic, r.Partition}
		if _, counted := index[key]; r.AtLeast || !counted {
			p := at(key)
			p.saved = max(p.saved, float64(r.Producers))
		}
	}
	for i := range f.scan.Sets {
		set := &f.scan.Sets[i]
		key := partitionKey{set.Topic, set.Partition}
		if _, found := index[key]; !found && set.Producers >= startEntriesMin {
			at(key).saved = float64(set.Producers)
		}
	}
	return out
}
