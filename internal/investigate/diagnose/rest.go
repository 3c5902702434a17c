package diagnose

import (
	"fmt"
	"math"

	"ottla/internal/investigate/evidence"
	"ottla/internal/phrase"
)

// What a broker's heap holds beside producers' entries, where no metric tells it.
const (
	keyCleanerBuffer  = "log.cleaner.dedupe.buffer.size"
	keyCleanerEnabled = "log.cleaner.enable"
	// cleanerBuffer is the default of log.cleaner.dedupe.buffer.size in all versions. Brokers allocate it at their start, used or not.
	cleanerBuffer = 128 << 20
	// idleHeap is what a broker of 4.3 that does nothing holds beside that buffer. By class histograms it was 10 MiB in 2.3, 12 in 2.8, 20 in 3.3,
	// 31 in 3.9 and 36 in 4.3.
	idleHeap = 36 << 20
	// partitionHeap is what each replica adds.
	partitionHeap = 16 << 10
	// busyShare of the heap is what connections, requests and groups are taken to need at most.
	busyShare = 0.25
	// runnable is the share of the heap that an idle broker fills at most: with less room it would not have come to a leak.
	runnable = 0.8
)

// restOfHeap is what is on a heap beside producers' entries, in bytes: a range where no metric tells.
type restOfHeap struct {
	least, most float64
	source      string
}

// restOf takes what lives after a collection from the metrics, else what an idle broker holds and what a busy one may.
func (f *findings) restOf(l *load, m brokerMetric, heapMax float64) restOfHeap {
	cleaner, entries := f.cleaner, l.at(0)
	r := restOfHeap{least: math.Min(cleaner+idleHeap+float64(l.partitions)*partitionHeap, runnable*heapMax)}
	if m.afterGC > entries && m.afterGC <= heapMax {
		r.least = math.Max(m.afterGC-entries, math.Min(r.least, idleHeap))
		r.most, r.source = r.least, evidence.SourceMetrics+": live after a collection, less the entries"
		return r
	}
	// A broker that runs well leaves half of the room that an idle one would: else its heap would have been made larger.
	r.most = r.least + math.Min(busyShare*heapMax, math.Max(Fillable*heapMax-r.least, 0)/2)
	r.source = fmt.Sprintf("not measured: an idle broker holds %s, of it %s for the log cleaner (%s); connections, requests and groups come on top",
		phrase.Bytes(r.least), phrase.Bytes(math.Min(cleaner, r.least)), keyCleanerBuffer)
	if !f.life.read { // Without the settings, the buffer may as well be small.
		r.least = math.Min(r.least, idleHeap+float64(l.partitions)*partitionHeap)
	}
	if used := m.used - entries; m.used > 0 && used < r.most { // garbage included
		r.most = math.Max(used, idleHeap)
		r.least = math.Min(r.least, r.most)
		r.source += "; at most what is in use: " + evidence.SourceMetrics
	}
	return r
}

// cleanerBufferOf returns the bytes that the log cleaner allocates for good: the most of any broker that reported its
// settings, since those that did not are probably set up alike.
func cleanerBufferOf(brokers []evidence.Broker) float64 {
	most := -1.0
	for i := range brokers {
		if c := brokers[i].Configs; c[keyCleanerEnabled].Value == "false" {
			most = max(most, 0)
		} else if n := numberOf(c[keyCleanerBuffer].Value); n > 0 {
			most = max(most, n)
		}
	}
	if most < 0 {
		return cleanerBuffer
	}
	return most
}

// untilFull are the times until a heap of one size is full, in seconds: until a broker mostly collects garbage, with the most that may be on
// the heap besides, and until not one byte is left, with the least. 0 is now, -1 never, as births end in a plateau that fits.
func (r restOfHeap) untilFull(l *load, heapMax float64) (soonest, latest float64) {
	return l.until(Fillable*heapMax - r.most), l.until(heapMax - r.least)
}
