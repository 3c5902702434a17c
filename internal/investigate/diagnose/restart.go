package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
)

// This file warns of a start that a broker would not survive. start.go computes the heap that a start needs.

// restartOutlook is how far ahead the warning looks. A leak that is not urgent can stay untreated for that long.
const restartOutlook = week

// outlookTimes are the times from now at which a start is examined.
var outlookTimes = []time.Duration{
	0, time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour, day, 36 * time.Hour, 2 * day, 3 * day, 4 * day, 5 * day,
	6 * day, restartOutlook,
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

	topic     string                // of Partition
	snapshots map[partitionKey]pile // the future entries of the partitions whose snapshots a start discards
	replay    startupReplay         // of Broker, if it starts within a day
	segments  *segmentPlan          // nil unless a running leak makes the last segments too large
	// latestReplay is like replay, at the end of restartOutlook. It is set only with segments.
	latestReplay startupReplay
}

// restartRisk returns nil if every broker would start, now and within restartOutlook.
func (f *findings) restartRisk(logs partitionLogs) *RestartRisk {
	if !f.loadsProducers() || len(f.heap) == 0 {
		return nil
	}
	stored := logs.from(f.scan.Ended)
	limited := f.limitsSnapshots()
	failed := f.firstFailedStart(stored, limited)
	risk := f.firstDiscard(logs)
	discards := len(risk.snapshots) > 0

	switch {
	case discards && (limited || failed == nil):
		f.describeDiscard(risk, stored)
		if failed != nil && failed.after < timeOf(risk.Seconds) { // A crash is unsafe before a restart is.
			risk.Warning = prose(f.startWarning(failed), risk.Warning)
			risk.Seconds = failed.after.Seconds()
		}
	case failed != nil:
		f.describeFailure(risk, stored, failed)
		risk.Affected = true
		risk.Warning = f.startWarning(failed)
		if discards {
			risk.Warning += " Do not upgrade to Kafka " + limitedReleases + "."
		}
	case limited:
		return nil
	default:
		upgraded := f.firstFailedStart(stored, true)
		if upgraded == nil {
			return nil
		}
		f.describeFailure(risk, stored, upgraded)
		risk.Warning = fmt.Sprintf("%s After a crash, those versions would need %s of heap to start.",
			f.restartAdvice(upgraded.after), phrase.Bytes(upgraded.bytes))
	}
	if failed != nil && failed.replays() && !f.scan.Remains {
		risk.segments = f.planSegments(&failed.start, failed.heap)
		latest, _ := f.hardestStart(stored(restartOutlook), startKind{crashed: true, limited: limited})
		if latest.bytes < failed.bytes {
			latest = failed.start
		}
		risk.latestReplay = latest.replay()
	}
	return risk
}

// A failedStart is a start after a crash that needs more heap than the broker has.
type failedStart struct {
	start
	heap       float64
	after      time.Duration // the earliest time from now
	cleanBytes float64       // the most that a broker needs after a clean stop at that time
}

// firstFailedStart returns nil if all starts fit into their heaps.
func (f *findings) firstFailedStart(stored func(time.Duration) []storedPartition, limited bool) *failedStart {
	for i, after := range outlookTimes {
		// The verdict already warns of the time after which a heap is full.
		if after > 0 && (f.scan.Remains || !f.running() || after > f.heap[0].Deadline()) {
			break
		}
		partitions := stored(after)
		s, heap := f.hardestStart(partitions, startKind{crashed: true, limited: limited})
		// Without expired producers, a start is only slightly harder than running. That is worth a warning only now.
		matters := s.replays() || (after == 0 && s.largestEntries >= startEntriesMin && !f.scan.Remains)
		if s.bytes > heap && matters {
			clean, _ := f.hardestStart(partitions, startKind{limited: limited})
			failed := &failedStart{start: s, heap: heap, cleanBytes: clean.bytes}
			if i > 0 { // The start becomes unsafe at some time after the last one that was examined.
				failed.after = max(outlookTimes[i-1], time.Minute)
			}
			return failed
		}
	}
	return nil
}

// firstDiscard returns a risk with the partitions of which a start discards a snapshot, which may be none. Such a start
// replays the whole log, so it is worth a warning even if it fits into the heap.
func (f *findings) firstDiscard(logs partitionLogs) *RestartRisk {
	risk := &RestartRisk{snapshots: map[partitionKey]pile{}}
	// The next start of a dead broker follows a crash, and is with the version that it has. A cluster may be upgraded.
	kind := startKind{crashed: f.scan.Remains, limited: !f.scan.Remains || f.limitsSnapshots()}
	first := curve.Forever
	most := 0.0
	for i := range logs {
		l := &logs[i]
		until := l.untilDiscard(f.scan.Ended, kind)
		if until == curve.Forever {
			continue
		}
		risk.snapshots[l.now.partitionKey] = l.future
		entries := l.now.read(kind)
		// The partition that is at risk first is named. Among equals, it is the one with the most entries.
		if cmp.Or(cmp.Compare(until, first), cmp.Compare(most, entries)) < 0 {
			first = until
			most = entries
			risk.topic = l.now.topic
			risk.Partition = l.now.String()
			risk.Stale = l.stale
		}
	}
	risk.Partitions = len(risk.snapshots)
	risk.Entries = int64(min(most, 1e18))
	risk.Seconds = first.Seconds()
	return risk
}

func (k partitionKey) String() string { return fmt.Sprintf("%s-%d", k.topic, k.index) }

// describeDiscard completes a risk that has large snapshots.
func (f *findings) describeDiscard(risk *RestartRisk, stored func(time.Duration) []storedPartition) {
	kind := startKind{crashed: true, limited: true}
	until := timeOf(risk.Seconds)
	s, _ := f.hardestStart(stored(until), kind)
	// The leak grows until the broker starts, so the replay allows for another day.
	soon, _ := f.hardestStart(stored(until+day), kind)
	risk.Affected = f.limitsSnapshots()
	risk.Broker = s.broker
	risk.StartBytes = s.bytes
	risk.ReplayBytes = f.keptAfter(stored(0), kind)
	risk.replay = soon.replay()
	for key := range risk.snapshots {
		if key.topic != "" {
			risk.replay.topics = appendUnique(risk.replay.topics, key.topic)
		}
	}
	slices.Sort(risk.replay.topics)
	risk.replay.discards = true
	risk.Warning = prose(f.restartAdvice(until), f.restartReason(risk))
	if f.scan.Remains {
		risk.Warning = f.discardWarning(risk)
	}
}

// discardWarning describes the snapshots that a dead broker discards when it starts.
func (f *findings) discardWarning(risk *RestartRisk) string {
	what := "Do not restart the broker with its usual heap. This version of Kafka may discard"
	if len(f.scan.Replays) > 0 {
		what = "At startup, Kafka discarded"
	}
	where := risk.Partition
	if risk.Partitions > 1 {
		where = fmt.Sprintf("%d partitions, such as %s", risk.Partitions, where)
	}
	bound := cmp.Or(f.countBound(), "about ")
	return fmt.Sprintf("%s the producer snapshot of %s, because it reads none with more than a million entries. Each start then replays the log, loads %s%s producers, even expired ones, and needs %s%s of heap.",
		what, where, bound, phrase.Count(risk.replay.producers), bound, phrase.Bytes(risk.StartBytes))
}

// countBound returns the words that precede a figure of a start if the files cover only a part of a log, or else "".
func (f *findings) countBound() string {
	if f.scan.Remains && f.mayReplayUnread() {
		return "at least "
	}
	return ""
}

// describeFailure sets the figures of a risk from a start that fails.
func (f *findings) describeFailure(
	risk *RestartRisk, stored func(time.Duration) []storedPartition, failed *failedStart,
) {
	kind := startKind{crashed: true, limited: f.limitsSnapshots() || failed.discards}
	soon, _ := f.hardestStart(stored(failed.after+day), kind)
	risk.OnlyAfterCrash = failed.cleanBytes <= failed.heap
	risk.topic = failed.largest.topic
	risk.Partition = failed.largest.String()
	risk.Partitions = max(len(failed.partitions), 1)
	risk.Entries = int64(min(failed.largestEntries, 1e18))
	risk.Seconds = failed.after.Seconds()
	risk.Broker = failed.broker
	risk.StartBytes = failed.bytes
	risk.ReplayBytes = f.keptAfter(stored(0), kind)
	risk.replay = failed.replay()
	if soon.bytes > failed.bytes && soon.replays() {
		risk.replay = soon.replay()
	}
}

// keptAfter returns the most bytes of leaked state that any broker has once it has loaded its partitions.
func (f *findings) keptAfter(partitions []storedPartition, kind startKind) (bytes float64) {
	for _, s := range f.starts(partitions, kind) {
		bytes = max(bytes, s.kept)
	}
	return bytes
}

// startWarning says which start fails, and why.
func (f *findings) startWarning(s *failedStart) string {
	when := ""
	if s.after >= time.Hour {
		when = " later than " + phrase.Moment(f.scan.Ended.Add(s.after), f.scan.Ended)
	}
	heap := phrase.Bytes(s.heap)
	if f.heapMax == 0 {
		heap = "an assumed " + heap
	}
	advice := sentenceFrom(brokerName(s.broker) + " may not start again after a crash" + when)
	if s.cleanBytes > s.heap {
		advice = "Do not restart " + brokerName(s.broker) + when + "."
	}
	loads := f.countBound() + phrase.Count(s.largestEntries) + " producers of " + s.largest.String()
	if s.replays() {
		loads += ", also expired ones"
	}
	warning := fmt.Sprintf("%s It would load %s, and need %s of heap instead of %s.",
		advice, loads, f.countBound()+phrase.Bytes(s.bytes), heap)
	if s.replays() && !f.scan.Remains && f.byName[s.largest.topic].segmentAgeSetting().Value == "" {
		warning += " That assumes a " + keySegmentAge + " of " + inWords(segmentAgeDefault) + "."
	}
	return warning
}

// restartAdvice says what the operator must not do, once a time has passed.
func (f *findings) restartAdvice(until time.Duration) string {
	when := ""
	if until >= time.Hour {
		when = " after " + phrase.Moment(f.scan.Ended.Add(until), f.scan.Ended)
	}
	switch {
	case !f.version.mayLimitSnapshots():
		return "Do not upgrade to Kafka " + limitedReleases + when + "."
	case f.version.limitsSnapshots():
		return "Do not restart a broker" + when + "."
	}
	return "Do not restart a broker" + when + " if it runs Kafka " + limitedReleases + ", or upgrade to those."
}

func (f *findings) restartReason(risk *RestartRisk) string {
	count := phrase.Count(float64(risk.Entries))
	cause := fmt.Sprintf("%s has about %s producer entries.", risk.Partition, count)
	if risk.Stale {
		cause = fmt.Sprintf("The snapshot of %s may still have %s producer entries.", risk.Partition, count)
	} else if risk.Seconds > 0 {
		cause = risk.Partition + " is heading for a million producer entries."
	}
	effect := "Above a million, a broker that starts replays the log, and also loads the expired producers."
	if risk.Seconds == 0 && risk.ReplayBytes > nearlySame*f.heap[0].Taken() {
		effect = "Above a million, a broker that starts replays the log, and needs up to " +
			phrase.Bytes(risk.StartBytes) + " of heap."
	}
	if risk.Stale {
		sh := newShell(f.scan)
		effect += " Once the entries have expired, renew the snapshot with: " + sh.roll(risk.topic)
	}
	return cause + " " + effect
}

// RestartUnsafe reports whether the verdict warns against a restart of the brokers as they are.
func (v *Verdict) RestartUnsafe() bool { return v.Restart != nil && v.Restart.Affected }

// fitsSnapshots reports whether the partitions at risk stay well below the limit if each entry stays for life.
func (risk *RestartRisk) fitsSnapshots(life time.Duration) bool {
	if risk == nil {
		return true
	}
	for _, future := range risk.snapshots {
		if max(future.plateau(life), future.younger(life)) > SnapshotEntriesMax/2 {
			return false
		}
	}
	return true
}

// discardsAtStart reports whether the verdict is on the files of a broker whose next start discards a snapshot.
func (t *treatment) discardsAtStart() bool {
	return t.s.Remains && t.v.RestartUnsafe() && len(t.v.Restart.snapshots) > 0
}

// beforeRestart returns the comment that precedes every command which restarts a broker, or "" if none is needed.
func (t *treatment) beforeRestart() string {
	if t.discardsAtStart() {
		return comments("Restart only after Kafka has written new snapshots, and the check of that step has passed.")
	}
	if !t.v.RestartUnsafe() {
		return ""
	}
	return comments("Restart only after the steps above have taken effect, and a scan no longer warns against it.")
}

// renewSnapshots returns the steps after which the brokers start again. They keep the last segments of a running leak
// small, and replace the snapshots and segments that are too large. Only an upgrade needs the latter on a version that
// is not affected.
func (t *treatment) renewSnapshots() (out []Remedy) {
	risk := t.v.Restart
	if risk == nil || t.s.Remains {
		return nil
	}
	if risk.segments != nil {
		out = append(out, t.shortenSegments(risk))
	}
	// A start that is hard without a replay needs fewer entries, which a roll does not achieve.
	needsRoll := len(risk.snapshots) > 0 || risk.replay.producers > 0
	if !needsRoll || risk.Seconds > 0 || t.place.provided() {
		return out
	}
	r := t.newSnapshots(nextIf(risk.Affected), risk.replay)
	r.Effect = "Otherwise, a broker that crashes, or has an idle partition, starts from an old snapshot."
	if risk.Stale || len(risk.snapshots) == 0 {
		r.Title = "Make Kafka write new snapshots."
	}
	return append(out, r)
}

// restartRiskSince is like restartRisk, for a reading after the first. The snapshots that were large in the first scan
// remain so until their entries have expired, and their partitions have grown since. done is Fix.Done.
func (r *reading) restartRiskSince(first *reading, done time.Time) *RestartRisk {
	large := map[partitionKey]float64{}
	for i := range first.logs {
		if l := &first.logs[i]; l.untilDiscard(first.scan.Ended, startKind{limited: true}) != curve.Forever {
			large[l.now.partitionKey] = l.now.saved
		}
	}
	written := r.lastWrites()
	expired := r.scan.Ended.Add(-r.life.check())
	if !done.IsZero() {
		expired = earlier(expired, done)
	}
	pending := r.stay > r.expiration+r.life.check()
	logs := slices.Clone(r.logs)
	for i := range r.scan.Partitions {
		p := &r.scan.Partitions[i]
		key := partitionKey{p.Topic, p.Index}
		fallen := !pending || r.sets[key] != nil
		empty := p.End >= 0 && p.End == p.Start
		// Kafka writes a new snapshot only if the log has grown, so it takes a write after the entries have expired.
		renewed := fallen && written[key].After(expired)
		if large[key] > 0 && !empty && !renewed {
			logs = logs.withSnapshot(storedPartition{
				partitionKey: key,
				replicas:     p.Replicas,
				size:         r.entryBytes(1),
				saved:        large[key],
			})
		}
	}
	return r.restartRisk(logs)
}

// undoWords says how long a shortened expiration must stay, or returns "" if it was not shortened.
func (r *reading) undoWords(first *reading, fix *Fix) string {
	if r.expiration >= first.expiration || r.forever || !LikeKafka(r.scan.Cluster.Vendor) {
		return ""
	}
	until := r.lastNew.Add(first.expiration)
	switch {
	case fix.Restart != nil && fix.Restart.Affected && len(fix.Restart.snapshots) > 0:
		return "Keep the short expiration."
	case fix.Stopped && until.After(r.scan.Ended):
		return "Keep the short expiration until " + phrase.Moment(until, r.scan.Ended) +
			". Before that, a broker that starts can load the old entries of an idle partition again."
	}
	return ""
}
