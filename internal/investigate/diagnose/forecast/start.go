package forecast

import (
	"slices"
	"strconv"
	"strings"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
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
//  4. A former leader then truncates the records that the new leader lacks (Log.truncateTo). That repeats step 1 for
//     each such partition, but no step 2 follows, so those producers also stay until the first check.
//
// So the expired producers of steps 1 and 2 take heap only while a thread loads their partition. Those of steps 3 and 4
// add up over all partitions. copy.go has the third event that loads producers.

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
	nearLimit = 0.8 * setup.SnapshotEntriesMax

	// StartEntriesMin is the number of entries below which a partition without a leak makes no difference to a start.
	StartEntriesMin = 10_000
)

// An Event makes a broker load producers from snapshots or logs.
type Event string

// The events.
const (
	Restart Event = "restart"
	Crash   Event = "crash"
	Copy    Event = "copy"
)

// Events lists all events.
var Events = []Event{Restart, Crash, Copy}

// StartHeap is the smallest -Xmx with which a broker survives each event that loads producers, in bytes.
type StartHeap struct {
	// CleanBytes applies after a clean stop, and CrashBytes after any other.
	CleanBytes float64 `json:"clean_bytes"`
	CrashBytes float64 `json:"crash_bytes"`
	// ReplicatedBytes is CrashBytes if the partitions have other replicas, which a broker's files may not show.
	ReplicatedBytes float64 `json:"-"`
	// AtLeast is set if a start may replay records that were not read.
	AtLeast bool `json:"at_least,omitempty"`
	// CopyBytes applies if the broker copies its replicas onto a new disk, or takes over those of the fullest broker.
	CopyBytes float64 `json:"copy_bytes"`
	// CopyMost also allows for the producers that can be in old records which were not read.
	CopyMost float64 `json:"copy_bytes_most"`
}

// Of returns the heap for an event, or 0 if s is nil.
func (s *StartHeap) Of(event Event) float64 {
	switch {
	case s == nil:
		return 0
	case event == Restart:
		return s.CleanBytes
	case event == Crash:
		return s.CrashBytes
	}
	return s.CopyBytes
}

// A storedPartition has the numbers of producer entries that a starting broker finds in one partition.
type storedPartition struct {
	past.PartitionKey
	replicas []int32
	leader   int32   // unknown in the files of a broker
	size     float64 // the bytes of an entry

	held      float64 // on the heap now, and so already in the broker's load
	expired   float64 // of held; only the files of a broker have such entries
	unexpired float64 // by the expiration that applies during a start
	saved     float64 // in the newest snapshot
	base      float64 // in the snapshot at the start of the last segment
	recovered float64 // in the last segment, and unexpired in base
	logged    float64 // in the newest snapshot within SnapshotEntriesMax, and in the log after it
	copied    float64 // in the whole log, if its segments were counted

	exact bool // the numbers are counts of a snapshot or a heap, and no estimates
}

// A startKind selects the rules for one start.
type startKind struct {
	crashed    bool
	limited    bool // the version has SnapshotEntriesMax
	replicated bool // partitions whose replicas are unknown have several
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
		return entries > setup.SnapshotEntriesMax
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

// A Start is what one broker loads when it starts.
type Start struct {
	Broker int32
	Bytes  float64 // the smallest heap
	added  float64 // the part of bytes that the running broker does not need
	kept   float64 // the bytes of leaked state once all partitions are loaded
	// These describe the partitions of which the start loads expired producers.
	producers  float64
	partitions []evidence.Replay
	topics     []string
	discards   bool
	// Largest is the partition with the most entries.
	Largest        past.PartitionKey
	LargestEntries float64
}

// Replays reports whether the start loads clearly more producers than the running broker holds.
func (s *Start) Replays() bool { return s.producers > 0 }

// Replayed returns the number of partitions of which the start loads expired producers, and all of their producers.
func (s *Start) Replayed() (producers float64, partitions int) { return s.producers, len(s.partitions) }

func (s *Start) replay() StartupReplay {
	return StartupReplay{Producers: s.producers, Topics: s.topics, Discards: s.discards, Bytes: s.Bytes}
}

// startOf returns the start of a broker that has replicas of the given partitions.
func (f *Forecast) startOf(broker int32, partitions []*storedPartition, kind startKind) Start {
	s := Start{Broker: broker}
	l := f.Loaded[broker]
	// the bytes that stay, without and of these partitions
	others := l.Bytes()
	loaded := 0.0
	var passing []float64 // the bytes that each partition takes only while it is loaded
	// the bytes that step 4 leaves, and those that it takes only while it truncates each partition
	truncated := 0.0
	var truncating []float64
	for _, p := range partitions {
		peak, kept, discards := p.load(kind)
		others -= p.held * p.size
		loaded += kept * p.size
		loading := p.size + f.snapshotBytes()
		if discards {
			loading = p.size + replayCopyBytes
		}
		passing = append(passing, max(peak*loading-kept*p.size, 0))
		truncates := kind.crashed && f.mayTruncate(broker, p, kind)
		if truncates {
			truncated += max(p.recovered-kept, 0) * p.size
			truncating = append(truncating, max(p.recovered*replayCopyBytes, p.base*loading-p.recovered*p.size))
		}
		if peak > s.LargestEntries {
			s.Largest = p.PartitionKey
			s.LargestEntries = peak
		}
		extra := peak - NearlySame*(p.held-p.expired)
		addsUp := truncates && f.CouldMatter(extra*float64(len(f.Partitions[p.Topic])))
		if discards || extra > StartEntriesMin || addsUp {
			s.producers = calc.Finite(s.producers + peak)
			s.partitions = append(s.partitions, evidence.Replay{
				Topic:     p.Topic,
				Partition: p.Index,
				Producers: int64(min(peak, 1e18)),
			})
			if p.Topic != "" {
				s.topics = calc.AppendUnique(s.topics, p.Topic)
			}
			s.discards = s.discards || discards
		}
	}
	s.kept = calc.Finite(max(others, 0) + loaded)
	// Any of the largest partitions may be loaded at the same time.
	starting := s.kept + sum(largest(passing, f.RecoveryThreads(broker)))
	following := s.kept + truncated + sum(largest(truncating, f.fetchers()))
	s.Bytes = calc.Finite(max(f.loadingHeap(broker)+starting, f.runningHeap(broker)+following) / Fillable)
	s.added = calc.Finite(max(max(starting, following)-min(l.Bytes(), s.kept), 0) / Fillable)
	s.kept = calc.Finite(s.kept + truncated)
	return s
}

// mayTruncate reports whether a broker that crashes may have records of p that the next leader lacks. That takes a
// partition which it leads, or will lead again as the preferred replica.
func (f *Forecast) mayTruncate(broker int32, p *storedPartition, kind startKind) bool {
	if !f.Source.Metadata {
		return kind.replicated || f.Scan.Cluster.BrokersLeast > 1
	}
	return len(p.replicas) > 1 && (p.leader == broker || p.replicas[0] == broker)
}

// fetchers returns the number of partitions that a follower works on at once. It has a thread for each other broker.
func (f *Forecast) fetchers() int { return max(len(f.Heaps), f.Scan.Cluster.BrokersLeast, 2) - 1 }

// snapshotBytes returns the bytes that an entry takes in addition while its snapshot is read or written.
func (f *Forecast) snapshotBytes() float64 {
	if f.Version.SomeBelow(4, 0) || !f.Version.Known() {
		return structCopyBytes
	}
	return snapshotCopyBytes
}

// loadingHeap returns the heap that a broker without producers uses while it loads its partitions.
func (f *Forecast) loadingHeap(broker int32) float64 {
	return f.idleHeap() + float64(f.Loaded[broker].Partitions)*partitionHeap
}

// runningHeap is like loadingHeap, once the cleaner has allocated its buffer. The size of that may be an assumption,
// and a broker that has run cannot have needed most of its heap for it.
func (f *Forecast) runningHeap(broker int32) float64 {
	running := f.loadingHeap(broker) + f.Cleaner
	if f.HeapMax > 0 {
		return min(running, runnable*float64(f.HeapMax))
	}
	return running
}

// largest returns the n largest values. It sorts its argument.
func largest(values []float64, n int) []float64 {
	slices.Sort(values)
	return values[max(len(values)-n, 0):]
}

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}

// replicasOf returns the partitions of each broker.
func replicasOf(partitions []storedPartition) map[int32][]*storedPartition {
	byBroker := map[int32][]*storedPartition{}
	for i := range partitions {
		for _, id := range partitions[i].replicas {
			byBroker[id] = append(byBroker[id], &partitions[i])
		}
	}
	return byBroker
}

// RecoveryThreads returns the number of partitions that a broker loads at once.
func (f *Forecast) RecoveryThreads(broker int32) int {
	configs, _ := f.RecoverySettings(broker)
	threads := calc.NumberOf(configs[keyRecoveryThreads].Value)
	if threads < 1 {
		threads = 2 // The default has been 2 since 4.0.
		if f.Version.Most.Below(4, 0) {
			threads = 1
		}
	}
	directories := 1 + strings.Count(configs[keyLogDirs].Value, ",")
	return int(min(threads, evidence.PartitionsMax)) * directories
}

// starts returns the start of each broker that has one of the partitions.
func (f *Forecast) starts(partitions []storedPartition, kind startKind) map[int32]Start {
	byBroker := replicasOf(partitions)
	out := map[int32]Start{}
	for i := range f.Heaps {
		id := f.Heaps[i].Broker
		out[id] = f.startOf(id, byBroker[id], kind)
	}
	return out
}

// hardestStart returns the start that needs the largest share of its broker's heap, and that heap in bytes.
func (f *Forecast) hardestStart(partitions []storedPartition, kind startKind) (hardest Start, heap float64) {
	return f.hardestOf(f.starts(partitions, kind))
}

// hardestOf is like hardestStart, for starts that are already computed.
func (f *Forecast) hardestOf(starts map[int32]Start) (hardest Start, heap float64) {
	for i := range f.Heaps {
		h := &f.Heaps[i]
		if s := starts[h.Broker]; heap == 0 || s.Bytes/h.JudgedMax > hardest.Bytes/heap {
			hardest = s
			heap = h.JudgedMax
		}
	}
	return hardest, heap
}

// LoadsProducers reports whether the brokers keep producers in snapshots and segments, as Apache Kafka does.
func (f *Forecast) LoadsProducers() bool {
	return setup.LikeKafka(f.Scan.Cluster.Vendor) && f.Life.Bounded == ""
}

// limitsSnapshots reports whether the brokers may discard a large snapshot, or one has done so.
func (f *Forecast) limitsSnapshots() bool {
	return f.Version.MayLimitSnapshots() || len(f.Scan.Replays) > 0
}

// addStarts sets Start in each broker's heap, and what the hardest start after a crash would load now.
func (f *Forecast) addStarts() {
	if !f.LoadsProducers() {
		return
	}
	now := f.logs.from(f.Scan.Ended)(0)
	clean := f.starts(now, startKind{limited: f.limitsSnapshots()})
	crash := f.starts(now, startKind{crashed: true, limited: f.limitsSnapshots()})
	replicated := f.starts(now, startKind{crashed: true, limited: f.limitsSnapshots(), replicated: true})
	unread := f.MayReplayUnread()
	for i := range f.Heaps {
		h := &f.Heaps[i]
		h.Start = &StartHeap{CleanBytes: clean[h.Broker].Bytes, CrashBytes: crash[h.Broker].Bytes, AtLeast: unread}
		h.Start.ReplicatedBytes = replicated[h.Broker].Bytes
	}
	hardest, _ := f.hardestOf(crash)
	f.Replay = hardest.replay()
	f.Replay.AtLeast = unread
	f.Replayed = hardest.partitions
	f.addCopies()
}

// MayReplayUnread reports whether a start may replay a part of a log that the evidence does not cover.
func (f *Forecast) MayReplayUnread() bool {
	if f.Source.Snapshots {
		isBound := func(r evidence.Replay) bool { return r.AtLeast }
		isPartial := func(r evidence.Recovery) bool { return r.AtLeast }
		lacksFiles := len(f.logs) > len(f.Scan.Recoveries)
		return len(f.Scan.Recoveries) == 0 || lacksFiles || slices.ContainsFunc(f.Scan.Replays, isBound) ||
			slices.ContainsFunc(f.Scan.Recoveries, isPartial)
	}
	unread := 0.0
	for _, p := range f.PartitionsWhere(func(p *evidence.Partition) bool { return !f.HasHistory(p.Topic) }) {
		if p.End < 0 {
			return true
		}
		// Each record can be from another producer, so the records are an upper bound on the entries.
		unread += float64(p.End - max(p.Start, 0))
	}
	return f.CouldMatter(unread) || f.UnreadLeaks() != nil
}

// storedLogs returns the partitions that matter to a start.
func (f *Forecast) storedLogs() partitionLogs {
	switch {
	case !f.LoadsProducers():
		return nil
	case f.Source.Snapshots:
		return f.foundInFiles()
	}
	return f.estimateLogs()
}

// A StartupReplay is what a broker loads from its logs when it starts. Without producers, it loads no expired ones.
type StartupReplay struct {
	Producers float64
	AtLeast   bool
	Topics    []string
	Discards  bool    // Kafka discards a snapshot as too large
	Bytes     float64 // the smallest heap with which the broker starts
}

// RecoverySettings returns the settings that decide how many partitions a broker loads at once, and the assumption in
// them, if any.
func (f *Forecast) RecoverySettings(broker int32) (configs map[string]evidence.Value, assumed *setup.Assumption) {
	if i := slices.IndexFunc(f.Scan.Brokers, func(b evidence.Broker) bool { return b.ID == broker }); i >= 0 {
		configs = f.Scan.Brokers[i].Configs
	}
	// A managed service may report a few settings, and hide the others.
	if configs[keyRecoveryThreads].Value != "" || (len(configs) > 0 && f.Life.Read) {
		return configs, nil
	}
	given := f.Scan.Given.BrokerConfigs
	threads := given[keyRecoveryThreads]
	switch {
	case threads == "":
		threads = strconv.Itoa(recoveryThreadsAssumed)
		assumed = &setup.Assumption{Key: keyRecoveryThreads, Value: threads}
	case given[keyLogDirs] == "":
		assumed = &setup.Assumption{Key: keyLogDirs, Value: "1 directory"}
	}
	return map[string]evidence.Value{
		keyRecoveryThreads: {Value: threads},
		keyLogDirs:         {Value: given[keyLogDirs]},
	}, assumed
}
