package judge

import (
	"maps"
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// This file handles the settings that were not read: the values that the administrator gave, and the defaults that
// stand in for the others.

// assumptions returns Verdict.Assumed. Without a sign of a leak, no default matters.
func (f *Findings) assumptions(alarmed bool) (out []setup.Assumption) {
	if !f.KeepsOnHeap() {
		return nil
	}
	for _, a := range slices.Concat(f.assumedForEntries(alarmed), f.assumedForNames(), f.AssumedForStart()) {
		if !slices.ContainsFunc(out, func(listed setup.Assumption) bool { return listed.Key == a.Key }) {
			out = append(out, a)
		}
	}
	estimatesRest := f.Worst != nil && f.Worst.RestLeast < f.Worst.RestMost
	if f.Leaks() && estimatesRest && f.AssumesCleaner() && setup.LikeKafka(f.Scan.Cluster.Vendor) {
		out = append(out, setup.Assumption{Key: setup.KeyCleanerBuffer, Value: phrase.Bytes(f.Cleaner)})
	}
	return out
}

// assumedForEntries returns the assumptions on how long producer entries stay.
func (f *Findings) assumedForEntries(alarmed bool) (out []setup.Assumption) {
	if len(f.Ranked) == 0 && !alarmed {
		return nil
	}
	if f.Life.Assumed {
		out = append(out, setup.Assumption{Key: f.Life.Key, Value: f.Life.Words()})
	}
	if id, found := f.brokerWithoutSettings(); found && len(f.Ranked) > 0 {
		out = append(out, setup.Assumption{Key: f.Life.Key, Value: f.Life.Words() + " on " + phrase.Broker(id)})
	}
	if f.Life.AssumesCheck() && len(f.Ranked) > 0 {
		out = append(out, setup.Assumption{Key: setup.KeyProducerCheck, Value: phrase.Duration(f.Life.Check())})
	}
	if f.Scan.Cluster.Vendor == evidence.VendorRedpanda && !f.knowsRedpandaLimit() {
		out = append(out, setup.Assumption{Key: setup.KeyRedpandaProducers, Value: "no limit"})
	}
	for _, t := range f.Ranked {
		if f.Life.TrimmingHelps {
			out = append(out, setup.AssumedRetention(t.Topic, "no limit")...)
		}
	}
	return out
}

// brokerWithoutSettings returns a running broker for which the forecast takes the expiration of the others. A given
// value that is no longer than theirs confirms that.
func (f *Findings) brokerWithoutSettings() (id int32, found bool) {
	given := setup.SettingOf(nil, f.Scan.Given, f.Life.Key)
	if !f.Life.Read || (given.Found && given.Number/1000 <= f.Life.Seconds) {
		return 0, false
	}
	for i := range f.Scan.Brokers {
		if b := &f.Scan.Brokers[i]; b.Answered && len(b.Configs) == 0 {
			return b.ID, true
		}
	}
	return 0, false
}

func (f *Findings) knowsRedpandaLimit() bool {
	return setup.SettingOf(f.Scan.Brokers, f.Scan.Given, setup.KeyRedpandaProducers).Found
}

// assumedForNames returns the assumptions on how long transactional ids and groups stay.
func (f *Findings) assumedForNames() (out []setup.Assumption) {
	for _, l := range f.Leftovers {
		if l.LifeAssumed && (l.Leaks || l.Suspect) {
			out = append(out, setup.Assumption{Key: l.Key, Value: phrase.Duration(setup.LifeOfNames(f.Scan, l.Kind))})
		}
		check, assumed := setup.CheckOfNames(f.Scan, l.Kind)
		if assumed && l.Leaks && setup.LikeKafka(f.Scan.Cluster.Vendor) {
			out = append(out, setup.Assumption{Key: setup.NameChecks[l.Kind].Key, Value: phrase.Duration(check)})
		}
	}
	return out
}

// AssumedForStart returns the assumptions in the heap that a start needs. One that is the worst case matters only if
// the verdict warns of a start.
func (f *Findings) AssumedForStart() (out []setup.Assumption) {
	if !f.LoadsProducers() {
		return nil
	}
	if f.Source.Snapshots {
		return f.assumedForRecovery()
	}
	warns := f.Restart != nil
	replicas := map[int32]int{}
	for _, t := range f.Topics {
		if !t.LeavesProducers() || (!warns && t.Leak != past.RealLeak) {
			continue
		}
		for _, p := range f.Partitions[t.Name] {
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
		if setup.AssumesSetting(t.Topic, setup.KeySegmentAge) {
			out = append(out, setup.Assumption{
				Key:   setup.KeySegmentAge,
				Value: phrase.Duration(setup.SegmentAgeDefault),
			})
		}
		if warns && setup.AssumesSetting(t.Topic, setup.KeySegmentBytes) {
			out = append(out, setup.Assumption{Key: setup.KeySegmentBytes, Value: "no limit"})
		}
	}
	if warns && f.Restart.Segments != nil {
		for _, name := range f.Restart.Segments.Topics {
			t := f.ByName[name]
			out = append(out, setup.AssumedRetention(t.Topic, phrase.Duration(forecast.RetentionAssumed))...)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(replicas)) {
		_, assumed := f.RecoverySettings(id)
		// More threads make a start harder only if there are replicas for them. Fewer threads make it easier if there
		// are several replicas, which matters only to a warning.
		matters := replicas[id] > f.RecoveryThreads(id) || (warns && replicas[id] > 1)
		if assumed != nil && matters {
			out = append(out, *assumed)
		}
	}
	return out
}

// assumedForRecovery is like AssumedForStart, for the files of a broker. They show the segments, but not how many
// partitions it loads at once.
func (f *Findings) assumedForRecovery() []setup.Assumption {
	large := 0
	for _, r := range f.Scan.Recoveries {
		if max(r.Saved, r.Producers) >= forecast.StartEntriesMin {
			large++
		}
	}
	if large < 2 || f.Worst == nil {
		return nil
	}
	if _, assumed := f.RecoverySettings(f.Worst.Broker); assumed != nil {
		return []setup.Assumption{*assumed}
	}
	return nil
}
