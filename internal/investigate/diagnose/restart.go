package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// This file warns of a start that a broker would not survive. start.go computes the heap that a start needs.

const (
	// nearLimit is the number of entries from which a partition counts as too large. Most counts are estimates.
	nearLimit = 0.8 * SnapshotEntriesMax
	// restartOutlook is how far ahead the warning looks. A leak that is not urgent can stay untreated for that long.
	restartOutlook = week
)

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

	topic     string                    // of Partition
	snapshots map[partitionKey]snapshot // those that near SnapshotEntriesMax
	replay    startupReplay             // of Broker, if it starts within a day
	segments  *segmentPlan              // nil unless a running leak makes the last segments too large
	// latestReplay is like replay, at the end of restartOutlook. It is set only with segments.
	latestReplay startupReplay
}

// A snapshot is what a broker would find of one partition's entries when it starts.
type snapshot struct {
	entries float64
	stale   bool          // see RestartRisk.Stale
	until   time.Duration // until it nears the limit, or curve.Forever
	future  pile          // of the entries, at one byte each
}

// restartRisk returns nil if every broker would start, now and within restartOutlook. earlier returns the entries that
// a partition's snapshot may have by an earlier scan; it may be nil.
func (f *findings) restartRisk(earlier func(*evidence.Partition) float64) *RestartRisk {
	// The report of an autopsy describes the snapshots that are too large.
	if !f.loadsProducers() || len(f.heap) == 0 || len(f.scan.Replays) > 0 {
		return nil
	}
	risk := f.snapshotRisk(earlier)
	stored := f.stored(risk.snapshots)
	limited := f.limitsSnapshots()
	failed := f.firstFailedStart(stored, limited)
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

// snapshotRisk returns a risk with the partitions whose snapshots near SnapshotEntriesMax, which may be none.
func (f *findings) snapshotRisk(earlier func(*evidence.Partition) float64) *RestartRisk {
	risk := &RestartRisk{snapshots: map[partitionKey]snapshot{}}
	if f.scan.Remains {
		return risk
	}
	first := snapshot{until: curve.Forever}
	lives, written := map[string]liveEntries{}, f.lastWrites()
	position := map[string]int{} // in the partitions of a topic
	for i := range f.scan.Partitions {
		p := &f.scan.Partitions[i]
		t, key, nth := f.byName[p.Topic], partitionKey{p.Topic, p.Index}, position[p.Topic]
		position[p.Topic]++
		s := snapshot{until: curve.Forever}
		if t != nil && t.trend != nil {
			if _, known := lives[t.name]; !known {
				lives[t.name] = f.live(t)
			}
			s = f.snapshotOf(t, p, lives[t.name].each[nth], written[key])
		} else if set := f.sets[key]; set != nil {
			s.entries, s.future.count = float64(set.Producers), float64(set.Producers)
		}
		if earlier != nil && s.entries < nearLimit {
			s.entries, s.stale = max(s.entries, earlier(p)), earlier(p) >= nearLimit
		}
		if s.entries >= nearLimit {
			s.until = 0
		}
		if s.until == curve.Forever {
			continue
		}
		risk.snapshots[key] = s
		if cmp.Or(cmp.Compare(s.until, first.until), cmp.Compare(first.entries, s.entries)) < 0 {
			first, risk.topic, risk.Partition = s, p.Topic, key.String()
		}
	}
	risk.Partitions, risk.Entries = len(risk.snapshots), int64(min(first.entries, 1e18))
	risk.Stale, risk.Seconds = first.stale, first.until.Seconds()
	return risk
}

func (k partitionKey) String() string { return fmt.Sprintf("%s-%d", k.topic, k.index) }

// describeDiscard completes a risk that has large snapshots.
func (f *findings) describeDiscard(risk *RestartRisk, stored func(time.Duration) []storedPartition) {
	kind, until := startKind{crashed: true, limited: true}, timeOf(risk.Seconds)
	s, _ := f.hardestStart(stored(until), kind)
	soon, _ := f.hardestStart(stored(until+day), kind)
	risk.Affected = f.limitsSnapshots()
	risk.Broker = s.broker
	risk.StartBytes = s.bytes
	risk.ReplayBytes = f.keptAfter(stored(0), kind)
	risk.replay = soon.replay()
	for key := range risk.snapshots {
		risk.replay.topics = appendUnique(risk.replay.topics, key.topic)
	}
	slices.Sort(risk.replay.topics)
	risk.replay.discards = true
	risk.Warning = prose(f.restartAdvice(until), f.restartReason(risk))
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
	risk.Partitions = max(failed.partitions, 1)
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
	loads := phrase.Count(s.largestEntries) + " producers of " + s.largest.String()
	if s.replays() {
		loads += ", also expired ones"
	}
	warning := fmt.Sprintf("%s It would load %s, and need %s of heap instead of %s.",
		advice, loads, phrase.Bytes(s.bytes), heap)
	if s.replays() && !f.scan.Remains && f.byName[s.largest.topic].segmentAgeSetting().Value == "" {
		warning += " That assumes a " + keySegmentAge + " of " + inWords(segmentAgeDefault) + "."
	}
	return warning
}

// lastWrites returns the time of the newest record that was read in each partition.
func (f *findings) lastWrites() map[partitionKey]time.Time {
	times := map[partitionKey]time.Time{}
	add := func(key partitionKey, ms int64) { times[key] = later(times[key], time.UnixMilli(ms)) }
	for i := range f.scan.Tails {
		add(partitionKey{f.scan.Tails[i].Topic, f.scan.Tails[i].Partition}, f.scan.Tails[i].LastTime)
	}
	for i := range f.scan.Histories {
		for _, x := range f.scan.Histories[i].Samples {
			add(partitionKey{f.scan.Histories[i].Topic, x.Partition}, x.To)
		}
	}
	return times
}

// snapshotOf returns the snapshot of a partition that has so many entries now. written is the time of its newest
// record that was read.
func (f *findings) snapshotOf(t *topicFacts, p *evidence.Partition, entries float64, written time.Time) snapshot {
	share := t.shares[p.Index]
	s := snapshot{entries: entries, until: curve.Forever, future: t.trend.pile(t.forecast, share, entries, 1)}
	if t.leak != noLeak {
		// A broker that has run out of memory gets no further entries.
		horizon := restartOutlook
		if len(f.heap) > 0 && f.heap[0].HeapMax > 0 {
			horizon = min(horizon, f.heap[0].judgedUntilFull().Latest)
		}
		if until := s.future.project(curve.High).Until(nearLimit); until <= horizon {
			s.until = until
		}
	}
	s.entries, s.stale = f.savedEntries(t, p, entries, later(written, t.trend.Last))
	s.stale = s.stale && s.entries >= nearLimit
	return s
}

// savedEntries returns the entries in the newest snapshot that a clean stop would leave of a partition, which has so
// many now. It also reports whether that snapshot would be from an earlier time, and larger.
func (f *findings) savedEntries(
	t *topicFacts, p *evidence.Partition, entries float64, written time.Time,
) (saved float64, stale bool) {
	if entries >= nearLimit || f.scan.Ended.Sub(written) < checkInterval {
		return entries, false
	}
	// Kafka writes no new snapshot of a partition that has not grown, so the last one can be as old as its newest
	// record. The expiration may have been shortened since a leak stopped.
	stay := t.stay
	mayHaveStopped := t.pace.Activity != Running && !t.pace.Paused
	if mayHaveStopped && written.Sub(t.trend.End) < checkInterval {
		stay = max(stay, day)
	}
	then := min(t.shares[p.Index]*t.forecast.Created(written.Add(-stay), written), t.loggedEntries(p))
	return max(then, entries), then > entries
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
	for _, s := range risk.snapshots {
		if max(s.future.plateau(life), s.future.younger(life)) > SnapshotEntriesMax/2 {
			return false
		}
	}
	return true
}

// beforeRestart returns the comment that precedes every command which restarts a broker, or "" if none is needed.
func (t *treatment) beforeRestart() string {
	if len(t.s.Replays) > 0 {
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
	was, written := first.restartRisk(nil), r.lastWrites()
	if was == nil {
		return r.restartRisk(nil)
	}
	expired := r.scan.Ended.Add(-checkInterval)
	if !done.IsZero() {
		expired = earlier(expired, done)
	}
	pending := r.stay > r.expiration+checkInterval
	return r.restartRisk(func(p *evidence.Partition) float64 {
		key := partitionKey{p.Topic, p.Index}
		fallen := !pending || r.sets[key] != nil
		empty := p.End >= 0 && p.End == p.Start
		if empty || (fallen && written[key].After(expired)) {
			return 0
		}
		return was.snapshots[key].entries
	})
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
