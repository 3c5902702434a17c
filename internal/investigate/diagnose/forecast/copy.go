package forecast

import (
	"cmp"
	"slices"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// This file computes the heap that a broker needs to copy partitions, onto a new disk or in a reassignment. In every
// version, a follower adds each producer in the batches that it appends, whatever their age (Log.append, later
// UnifiedLog.append). Only the log's PeriodicProducerExpirationCheck removes them, so all partitions add up.

// CopyRisk describes a copy of partitions that needs more heap than the broker has.
type CopyRisk struct {
	// Warning is the line that a report prints.
	Warning string `json:"warning"`
	// Broker is the one whose copy needs the largest share of its heap.
	Broker int32 `json:"broker"`
	// Bytes is the smallest -Xmx for that copy, and HeapMax the one that the broker has or is assumed to have.
	Bytes   float64 `json:"copy_bytes"`
	HeapMax float64 `json:"judged_heap_max_bytes"`
	// Topics are those whose logs have the producers.
	Topics []string `json:"topics,omitempty"`

	Plan *CopyPlan `json:"-"` // nil if only a larger heap helps
}

// A copyLoad is what one broker gets in a copy.
type copyLoad struct {
	lasting    float64            // the bytes of leaked state that remain after the next check
	expired    map[string]float64 // the other entries, by topic
	size       float64            // the bytes of the largest entry
	held       []float64          // the unexpired entries of the partitions whose snapshots can be written at once
	logged     []float64          // all entries of those
	partitions int
}

// wholeLogs returns the partitions with short-lived producers. Their field logged covers the whole log.
func (f *Forecast) wholeLogs() (out []storedPartition) {
	index := map[past.PartitionKey]int{}
	for i := range f.logs {
		p := f.logs[i].now
		p.held -= p.expired
		p.logged = max(p.copied, p.recovered, p.held)
		index[p.PartitionKey] = i
		out = append(out, p)
	}
	for _, t := range f.Topics {
		if !t.LeavesProducers() {
			continue
		}
		for _, p := range f.Partitions[t.Name] {
			key := past.PartitionKey{Topic: p.Topic, Index: p.Index}
			i, found := index[key]
			if !found {
				i = len(out)
				out = append(out, storedPartition{PartitionKey: key, replicas: p.Replicas, size: f.EntrySize(t)})
			}
			if out[i].copied == 0 {
				out[i].logged = calc.Finite(max(out[i].logged, t.LoggedEntries(p)))
			}
		}
	}
	return out
}

// copyLoadOf returns the load of a broker that copies the partitions.
func (f *Forecast) copyLoadOf(broker int32, partitions []*storedPartition) copyLoad {
	c := copyLoad{expired: map[string]float64{}, size: f.EntryBytes(1), partitions: len(partitions)}
	own := 0.0
	for _, p := range partitions {
		if slices.Contains(p.replicas, broker) {
			own += p.held * p.size
		} else {
			c.lasting += p.held * p.size
		}
		c.expired[p.Topic] += p.logged - p.held
		c.size = max(c.size, p.size)
		c.held = append(c.held, p.held)
		c.logged = append(c.logged, p.logged)
	}
	c.lasting += max(own, f.Loaded[broker].Bytes())
	c.held = largest(c.held, f.fetchers())
	c.logged = largest(c.logged, f.fetchers())
	return c
}

// copyLoads returns two loads for each broker: that of its own replicas, and that of taking over from the broker whose
// logs have the most producers.
func (f *Forecast) copyLoads(partitions []storedPartition) map[int32][]copyLoad {
	byBroker := replicasOf(partitions)
	var fullest []*storedPartition
	most := 0.0
	for i := range f.Heaps {
		own := byBroker[f.Heaps[i].Broker]
		bytes := 0.0
		for _, p := range own {
			bytes += p.logged * p.size
		}
		if bytes > most {
			most = bytes
			fullest = own
		}
	}
	loads := map[int32][]copyLoad{}
	for i := range f.Heaps {
		id := f.Heaps[i].Broker
		loads[id] = []copyLoad{f.copyLoadOf(id, byBroker[id]), f.copyLoadOf(id, fullest)}
	}
	return loads
}

// copyHeap returns the smallest heap for the harder of a broker's copies, if the logs have unseen more entries.
func (f *Forecast) copyHeap(h *Heap, pace CopyPace, unseen float64) (bytes float64) {
	for _, c := range f.copies[h.Broker] {
		expired := f.betweenChecks(&c, pace, unseen)
		// A follower writes a snapshot whenever it closes a segment.
		written := min(sum(c.logged), sum(c.held)+expired)
		bytes = max(bytes, c.lasting+expired*c.size+written*f.snapshotBytes()+f.fetchBytes(&c))
	}
	return calc.Finite((max(f.runningHeap(h.Broker), h.RestLeast) + bytes) / Fillable)
}

// addCopies sets the figures of a copy in each broker's heap, and the risk if one does not fit.
func (f *Forecast) addCopies() {
	// AutoMQ's logs are in an object store. A broker reads a snapshot when it gets a partition.
	if f.Scan.Cluster.Vendor == evidence.VendorAutoMQ {
		for i := range f.Heaps {
			f.Heaps[i].Start.CopyBytes = f.Heaps[i].Start.CrashBytes
		}
		return
	}
	partitions := f.wholeLogs()
	f.copies = f.copyLoads(partitions)
	f.traffic = f.trafficOf(partitions)
	var heaviest storedPartition
	entries := map[string]float64{}
	total := 0.0
	for _, p := range partitions {
		entries[p.Topic] += p.logged
		total += p.logged
		if p.logged*p.size > heaviest.logged*heaviest.size && f.FactsFor(p.Topic).Leak != past.NoLeak {
			heaviest = p
		}
	}
	unseen := f.UnseenInLogs()
	if f.Source.Snapshots {
		unseen = f.unseenInFiles()
	}
	for i := range f.Heaps {
		h := &f.Heaps[i]
		pace := f.PaceOf(h.Broker)
		h.Start.CopyBytes = f.copyHeap(h, pace, 0)
		h.Start.CopyMost = f.copyHeap(h, pace, unseen)
		if heaviest.logged > 0 {
			h.BombBytes = calc.Finite(heaviest.logged * heaviest.size)
			h.BombTopic = heaviest.String()
		}
	}
	if total >= StartEntriesMin && f.Worst != nil {
		f.Copy = f.copyRisk(entries)
	}
}

// copyRisk returns nil if every broker's copy fits into its heap. entries has those in each topic's log.
func (f *Forecast) copyRisk(entries map[string]float64) *CopyRisk {
	h := slices.MaxFunc(f.Heaps, func(a, b Heap) int {
		return cmp.Compare(a.Start.CopyBytes/a.JudgedMax, b.Start.CopyBytes/b.JudgedMax)
	})
	if h.Start.CopyBytes <= h.JudgedMax {
		return nil
	}
	risk := &CopyRisk{Broker: h.Broker, Bytes: h.Start.CopyBytes, HeapMax: h.JudgedMax}
	for _, t := range f.traffic {
		if f.FactsFor(t.name).Leak != past.NoLeak || f.CouldMatter(entries[t.name]) {
			risk.Topics = calc.AppendUnique(risk.Topics, t.name)
		}
	}
	risk.Plan = f.planCopy(risk.Topics)
	return risk
}
