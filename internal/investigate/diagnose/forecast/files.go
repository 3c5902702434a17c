package forecast

import (
	"math"

	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// foundInFiles returns the partitions of a broker's remains.
func (f *Forecast) foundInFiles() (out partitionLogs) {
	index := map[past.PartitionKey]int{}
	var replicas []int32
	size := f.EntryBytes(1)
	for i := range f.Heaps {
		replicas = append(replicas, f.Heaps[i].Broker)
		size = max(size, f.Heaps[i].EntryBytes)
	}
	at := func(key past.PartitionKey) *storedPartition {
		if _, found := index[key]; !found || key.Topic == "" {
			p := storedPartition{PartitionKey: key, replicas: replicas, size: size, exact: true}
			if set := f.Sets[key]; set != nil {
				p.held = float64(set.Producers)
			}
			index[key] = len(out)
			out = append(out, partitionLog{now: p})
		}
		return &out[index[key]].now
	}
	for _, r := range f.Scan.Recoveries {
		p := at(past.PartitionKey{Topic: r.Topic, Index: r.Partition})
		p.exact = r.Producers == 0 // The producers of segments are counted in a sample.
		p.expired = min(float64(max(r.SavedExpired, 0)), p.held)
		p.saved = max(float64(r.Saved), p.held-p.expired)
		p.unexpired = float64(max(r.Unexpired, 0))
		p.copied = float64(max(r.Copied, 0))
		p.base = float64(max(r.Base, 0))
		p.recovered = float64(max(r.Producers-r.BaseExpired, 0))
		p.logged = float64(max(r.Logged, 0))
		if r.Base <= setup.SnapshotEntriesMax { // The replay after a discard starts from the same snapshot.
			p.logged = float64(max(r.Logged-r.BaseExpired, 0))
		}
	}
	for _, r := range f.Scan.Replays {
		// The files of a partition are newer than a log's warning about it.
		key := past.PartitionKey{Topic: r.Topic, Index: r.Partition}
		if _, counted := index[key]; r.AtLeast || !counted {
			p := at(key)
			p.saved = max(p.saved, float64(r.Producers))
		}
	}
	for i := range f.Scan.Sets {
		set := &f.Scan.Sets[i]
		key := past.PartitionKey{Topic: set.Topic, Index: set.Partition}
		if _, found := index[key]; !found && set.Producers >= StartEntriesMin {
			at(key).saved = float64(set.Producers)
		}
	}
	return out
}

// unseenInFiles returns the most producers that a broker's logs can have in addition to those that were counted.
func (f *Forecast) unseenInFiles() (unseen float64) {
	if f.MayReplayUnread() || f.Remembered.Basis() != evidence.Counted {
		return math.Inf(1)
	}
	for _, r := range f.Scan.Recoveries {
		unseen += max(float64(r.CopiedMost)-float64(r.Copied), 0)
	}
	return unseen
}
