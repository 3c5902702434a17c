package forecast

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
)

// This file warns of a start that a broker would not survive. start.go computes the heap that a start needs.

// restartOutlook is how far ahead the warning looks. A leak that is not urgent can stay untreated for that long.
const restartOutlook = calc.Week

// outlookTimes are the times from now at which a start is examined.
var outlookTimes = []time.Duration{
	0, time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour, calc.Day, 36 * time.Hour, 2 * calc.Day, 3 * calc.Day,
	4 * calc.Day, 5 * calc.Day,
	6 * calc.Day, restartOutlook,
}

// RestartRisk describes a start that a broker may not survive: it needs more heap than the broker has, or Kafka would
// discard a producer snapshot as too large, and replay the log.
type RestartRisk struct {
	// Warning has the sentences that a report prints.
	Warning string `json:"warning"`
	// Affected is set if the risk applies to the version that the brokers may run now. Otherwise only an upgrade is
	// unsafe.
	Affected bool `json:"version_affected"`
	// OnlyAfterCrash is set if a broker of that version does start after a clean stop.
	OnlyAfterCrash bool `json:"only_after_crash,omitempty"`
	// Partition is the one that is at risk first, such as "orders-0". Partitions is the number of all that are.
	Partition  string `json:"partition"`
	Partitions int    `json:"partitions"`
	// Entries is the number of entries that its snapshot can have now, or that a start loads of it.
	Entries int64 `json:"entries"`
	// Stale is set if those entries may have expired, but the partition may have no newer snapshot.
	Stale bool `json:"stale_snapshot,omitempty"`
	// Seconds is the earliest time until a start is unsafe; 0 if it already is.
	Seconds float64 `json:"seconds_until_unsafe"`
	// ReplayBytes is the most heap that leaked state takes on any broker after a replay of these partitions.
	ReplayBytes float64 `json:"replay_bytes"`
	// Broker is the one whose start needs the largest share of its heap. StartBytes is the smallest -Xmx with which it
	// starts after a crash, once that is unsafe.
	Broker     int32   `json:"broker"`
	StartBytes float64 `json:"start_bytes"`

	// One or both of Discards and Failed are the cause. Failed is of a later version unless Affected is set.
	Discards   bool          `json:"-"`
	DiscardsIn time.Duration `json:"-"`
	Failed     *FailedStart  `json:"-"`

	Topic string `json:"-"` // of Partition
	// the future entries of the partitions whose snapshots a start discards
	Snapshots map[past.PartitionKey]curve.Pile `json:"-"`
	Replay    StartupReplay                    `json:"-"` // of Broker, if it starts within a day
	Segments  *segmentPlan                     `json:"-"` // nil unless a running leak makes the last segments too large
	// LatestReplay is like replay, at the end of restartOutlook. It is set only with segments.
	LatestReplay StartupReplay `json:"-"`
}

// restartRisk returns nil if every broker would start, now and within restartOutlook.
func (f *Forecast) restartRisk(logs partitionLogs) *RestartRisk {
	if !f.LoadsProducers() || f.Worst == nil {
		return nil
	}
	stored := logs.from(f.Scan.Ended)
	limited := f.limitsSnapshots()
	failed := f.firstFailedStart(stored, limited)
	risk := f.firstDiscard(logs)
	discards := len(risk.Snapshots) > 0

	switch {
	case discards && (limited || failed == nil):
		f.describeDiscard(risk, stored)
		if failed != nil && failed.After < timeOf(risk.Seconds) { // A crash is unsafe before a restart is.
			risk.Failed = failed
			risk.Seconds = failed.After.Seconds()
		}
	case failed != nil:
		f.describeFailure(risk, stored, failed)
		risk.Affected = true
	case limited:
		return nil
	default:
		upgraded := f.firstFailedStart(stored, true)
		if upgraded == nil {
			return nil
		}
		f.describeFailure(risk, stored, upgraded)
	}
	if failed != nil && failed.Replays() && !f.Source.Snapshots {
		risk.Segments = f.planSegments(&failed.Start, failed.Heap)
		latest, _ := f.hardestStart(stored(restartOutlook), startKind{crashed: true, limited: limited})
		if latest.Bytes < failed.Bytes {
			latest = failed.Start
		}
		risk.LatestReplay = latest.replay()
	}
	return risk
}

// A FailedStart is a start after a crash that needs more heap than the broker has.
type FailedStart struct {
	Start
	Heap       float64
	After      time.Duration // the earliest time from now
	CleanBytes float64       // the most that a broker needs after a clean stop at that time
}

// firstFailedStart returns nil if all starts fit into their heaps.
func (f *Forecast) firstFailedStart(stored func(time.Duration) []storedPartition, limited bool) *FailedStart {
	for i, after := range outlookTimes {
		// The verdict already warns of the time after which a heap is full.
		if after > 0 && (f.Source.Snapshots || !f.Running() || after > f.Worst.Deadline()) {
			break
		}
		partitions := stored(after)
		s, heap := f.hardestStart(partitions, startKind{crashed: true, limited: limited})
		// Without expired producers, a start is only slightly harder than running. That is worth a warning only now.
		matters := s.Replays() || (after == 0 && s.LargestEntries >= StartEntriesMin && !f.Source.Snapshots)
		if s.Bytes > heap && matters {
			clean, _ := f.hardestStart(partitions, startKind{limited: limited})
			failed := &FailedStart{Start: s, Heap: heap, CleanBytes: clean.Bytes}
			if i > 0 { // The start becomes unsafe at some time after the last one that was examined.
				failed.After = max(outlookTimes[i-1], time.Minute)
			}
			return failed
		}
	}
	return nil
}

// firstDiscard returns a risk with the partitions of which a start discards a snapshot, which may be none. Such a start
// replays the whole log, so it is worth a warning even if it fits into the heap.
func (f *Forecast) firstDiscard(logs partitionLogs) *RestartRisk {
	risk := &RestartRisk{Snapshots: map[past.PartitionKey]curve.Pile{}}
	// The next start of a dead broker follows a crash, and is with the version that it has. A cluster may be upgraded.
	kind := startKind{crashed: f.Source.Snapshots, limited: !f.Source.Snapshots || f.limitsSnapshots()}
	first := curve.Forever
	most := 0.0
	for i := range logs {
		l := &logs[i]
		until := l.untilDiscard(f.Scan.Ended, kind)
		if until == curve.Forever {
			continue
		}
		risk.Snapshots[l.now.PartitionKey] = l.future
		entries := l.now.read(kind)
		// The partition that is at risk first is named. Among equals, it is the one with the most entries.
		if cmp.Or(cmp.Compare(until, first), cmp.Compare(most, entries)) < 0 {
			first = until
			most = entries
			risk.Topic = l.now.Topic
			risk.Partition = l.now.String()
			risk.Stale = l.stale
		}
	}
	risk.Partitions = len(risk.Snapshots)
	risk.Entries = int64(min(most, 1e18))
	risk.Seconds = first.Seconds()
	return risk
}

// describeDiscard completes a risk that has large snapshots.
func (f *Forecast) describeDiscard(risk *RestartRisk, stored func(time.Duration) []storedPartition) {
	kind := startKind{crashed: true, limited: true}
	until := timeOf(risk.Seconds)
	s, _ := f.hardestStart(stored(until), kind)
	// The leak grows until the broker starts, so the replay allows for another day.
	soon, _ := f.hardestStart(stored(until+calc.Day), kind)
	risk.Affected = f.limitsSnapshots()
	risk.Broker = s.Broker
	risk.StartBytes = s.Bytes
	risk.ReplayBytes = f.keptAfter(stored(0), kind)
	risk.Replay = soon.replay()
	for key := range risk.Snapshots {
		if key.Topic != "" {
			risk.Replay.Topics = calc.AppendUnique(risk.Replay.Topics, key.Topic)
		}
	}
	slices.Sort(risk.Replay.Topics)
	risk.Replay.Discards = true
	risk.Discards = true
	risk.DiscardsIn = until
}

// describeFailure sets the figures of a risk from a start that fails.
func (f *Forecast) describeFailure(
	risk *RestartRisk, stored func(time.Duration) []storedPartition, failed *FailedStart,
) {
	kind := startKind{crashed: true, limited: f.limitsSnapshots() || failed.discards}
	soon, _ := f.hardestStart(stored(failed.After+calc.Day), kind)
	risk.Failed = failed
	risk.OnlyAfterCrash = failed.CleanBytes <= failed.Heap
	risk.Topic = failed.Largest.Topic
	risk.Partition = failed.Largest.String()
	risk.Partitions = max(len(failed.partitions), 1)
	risk.Entries = int64(min(failed.LargestEntries, 1e18))
	risk.Seconds = failed.After.Seconds()
	risk.Broker = failed.Broker
	risk.StartBytes = failed.Bytes
	risk.ReplayBytes = f.keptAfter(stored(0), kind)
	risk.Replay = failed.replay()
	if soon.Bytes > failed.Bytes && soon.Replays() {
		risk.Replay = soon.replay()
	}
}

// keptAfter returns the most bytes of leaked state that any broker has once it has loaded its partitions.
func (f *Forecast) keptAfter(partitions []storedPartition, kind startKind) (bytes float64) {
	for _, s := range f.starts(partitions, kind) {
		bytes = max(bytes, s.kept)
	}
	return bytes
}

// FitsSnapshots reports whether the partitions at risk stay well below the limit if each entry stays for life.
func (risk *RestartRisk) FitsSnapshots(life time.Duration) bool {
	if risk == nil {
		return true
	}
	for _, future := range risk.Snapshots {
		if max(future.Plateau(life), future.Younger(life)) > setup.SnapshotEntriesMax/2 {
			return false
		}
	}
	return true
}

// Unsafe reports whether there is a risk, and it applies to the brokers as they are.
func (risk *RestartRisk) Unsafe() bool { return risk != nil && risk.Affected }

// RestartRiskSince is like Restart, for a scan after a first one. The snapshots that were large then remain so until
// their entries have expired, and their partitions have grown since. done is when the entries expire, if that is known.
// pending is set if the brokers may not have applied a shorter expiration yet.
func (f *Forecast) RestartRiskSince(first *Forecast, done time.Time, pending bool) *RestartRisk {
	large := map[past.PartitionKey]float64{}
	for i := range first.logs {
		if l := &first.logs[i]; l.untilDiscard(first.Scan.Ended, startKind{limited: true}) != curve.Forever {
			large[l.now.PartitionKey] = l.now.saved
		}
	}
	written := f.lastWrites()
	expired := f.Scan.Ended.Add(-f.Life.Check())
	if !done.IsZero() {
		expired = calc.Earlier(expired, done)
	}
	logs := slices.Clone(f.logs)
	for i := range f.Scan.Partitions {
		p := &f.Scan.Partitions[i]
		key := past.PartitionKey{Topic: p.Topic, Index: p.Index}
		fallen := !pending || f.Sets[key] != nil
		empty := p.End >= 0 && p.End == p.Start
		// Kafka writes a new snapshot only if the log has grown, so it takes a write after the entries have expired.
		renewed := fallen && written[key].After(expired)
		if large[key] > 0 && !empty && !renewed {
			logs = logs.withSnapshot(storedPartition{
				PartitionKey: key,
				replicas:     p.Replicas,
				size:         f.EntryBytes(1),
				saved:        large[key],
			})
		}
	}
	return f.restartRisk(logs)
}
