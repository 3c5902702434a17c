// Package history samples the past of topics, to find out when their producers were created.
//
// It divides the past into windows of time, and spreads short reads evenly over the offsets of each window. A burst
// creates offsets, so it is sampled in proportion to its size, however short it is. Each read goes to a partition with
// a probability that matches the partition's share of the window, so that all reads have the same weight.
//
// A coarse pass covers all topics. Two finer passes cover those with the most new producers, and those whose reads are
// too sparse to rule out the ids that the cluster has handed out. The result of a pass replaces the one before only if
// it is about as complete, so a limit or a slow broker costs precision, not the result.
//
// Reads at fixed times would miss short bursts. Adding reads only where a burst was found would bias the estimate: it
// would shrink the bursts that were hit, and still miss the others. The onset of a leak is only as precise as the
// distance between the reads.
package history

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// A Log gives access to the partitions of a cluster. It omits whatever it fails to read.
type Log interface {
	// Offsets finds each partition's first record that is not older than a time in Unix ms.
	Offsets(ctx context.Context, parts []*evidence.Partition, at int64) map[*evidence.Partition]Position
	// Fetch calls done for each read that returns batches, with its index. The calls must not be concurrent. done does
	// not keep the slice. Many reads may have the same partition.
	Fetch(ctx context.Context, reads []Request, done func(i int, batches []Batch))
}

// Position is the offset and the time of a record. Offset is negative if there is no such record.
type Position struct{ Offset, Time int64 }

// A Request reads about Bytes from the batch that contains Offset, or else from the next one.
type Request struct {
	Partition *evidence.Partition
	Offset    int64
	Bytes     int32
}

// Batch describes a record batch. Control batches are included, since they take offsets.
type Batch struct {
	Offset, Next int64 // its first offset, and the one after its last
	Time         int64 // in Unix ms
	Bytes        int64 // its whole size, even if the read has only its start; 0 if unknown
	PID          int64 // not positive if there is none
	Sequence     int32 // the number of records that the producer has written before it, or 0 if that is unknown
	// New is set if the batch creates an item, as the first batch of a producer does. Early is set if it is among the
	// first five of its producer, so that it stands for the first one where compaction has removed batches.
	New, Early bool
}

// A Topic is a log to sample.
type Topic struct {
	// Kind and Name become those of the history.
	Kind       evidence.Kind
	Name       string
	Partitions []*evidence.Partition // all of them, including those without a leader or offsets
	BatchBytes int64                 // the mean size of its newest batches, or 0
	// Suspect selects the topic for the finer passes, whatever the coarse one shows.
	Suspect bool
}

// Options specify the time and the limits of Read.
type Options struct {
	// Now is the time at which the ends of the partitions were read.
	Now time.Time
	// Life is how long an item stays on the heap. Compaction keeps the last batch of each producer for that long.
	Life time.Duration
	// BytesMax and ReadsMax limit the sum of all requests.
	BytesMax, ReadsMax int64
	// NextID is the value of the producer id counter, or 0 if it is unknown. Matters is the number of items that take
	// a noticeable part of a heap. If it is 0, only new items select a topic for the finer passes.
	NextID  int64
	Matters float64
	// Seed selects the places of the reads. Scans leave it 0, so that the result depends on the log, not on the clock.
	Seed uint64
}

const (
	day = 24 * time.Hour
	// coarsePeriod includes every day of a week.
	coarsePeriod = 8 * day
	// coarseBudget is the share of the budget for the coarse pass.
	coarseBudget = 0.7
	// coarseRecent has a window of its own, because a young leak has few of the records of a week.
	coarseRecent = 12 * time.Hour
	// The coarse pass reads once for each coarseRecords records of a window, at least coarseReadsMin times. A smaller
	// window gets at most windowReadsMin reads.
	coarseRecords  = 1000
	coarseReadsMin = 16
	// A read is meant to return batchesPerRead batches.
	batchesPerRead = 8
	readBytesMin   = 8 << 10
	readBytesMax   = 256 << 10
	// unreadSlack is the share of records by which a finer pass may be less complete than the one that it replaces.
	unreadSlack = 0.1
	// hideoutFactor is how much less than the busiest topic another one may hide, and still be searched for ids.
	hideoutFactor = 4
	// oldLeakFactor times Options.Matters is the size from which a leak of the past endangers a copy of its log.
	oldLeakFactor = 10
)

// A span is a window of the past by its age, with the number of its reads.
type span struct {
	age   time.Duration // of its start; 0 means the start of the log
	reads float64       // in the coarse pass, a limit
	// coarse is set for the windows that every history has, however few of their reads succeed. optional is set for one
	// that is read last, and only if the budget allows.
	coarse, optional bool
}

// coarseSpans returns the windows of the first pass. The oldest has the last run of a monthly job.
func coarseSpans(life time.Duration) []span {
	return []span{
		{age: max(curve.Month, life+day), reads: 48, coarse: true, optional: true},
		{age: max(coarsePeriod, life), reads: 160, coarse: true},
		{age: coarseRecent, reads: 32, coarse: true},
	}
}

// fineSpans has the oldest first. The last two weeks give the entries and the trend, and the last minutes the end of
// a leak. The others mostly date it. The last week has several, so that a backfill cannot take all of its reads.
var fineSpans = []span{
	{reads: 24},
	{age: 70 * day, reads: 100},
	{age: 42 * day, reads: 140},
	{age: 28 * day, reads: 280},
	{age: 14 * day, reads: 580},
	{age: 7 * day, reads: 280},
	{age: 5 * day, reads: 280},
	{age: 3 * day, reads: 145},
	{age: 2 * day, reads: 145},
	{age: day, reads: 210},
	{age: time.Hour, reads: 32},
	{age: 5 * time.Minute, reads: 12},
}

// refinements are the passes after the coarse one.
var refinements = []struct {
	topicsMax int
	hitsMin   int     // the samples with new items that select a topic
	density   float64 // the share of the reads of fineSpans
	budget    float64 // the share of the remaining budget
}{
	{topicsMax: 20, hitsMin: 1, density: 1.0 / 6, budget: 0.25},
	{topicsMax: 5, hitsMin: 3, density: 1, budget: 0.95},
}

// Read returns the histories of the topics that could be read, in the same order. It returns early if ctx is done.
func Read(ctx context.Context, log Log, topics []Topic, o Options) []evidence.History {
	r := &reader{log: log, Options: o}
	all := make([]*subject, len(topics))
	for i := range topics {
		all[i] = &subject{
			Topic:   &topics[i],
			starts:  map[time.Duration]map[*evidence.Partition]int64{},
			writers: map[writer]*progress{},
		}
	}
	r.findOldest(ctx, all)
	r.pass(ctx, all, coarseSpans(o.Life), 1, coarseBudget)
	for i, p := range refinements {
		r.findHideouts(all)
		unexplained := r.unexplainedIDs(all)
		chosen := slices.DeleteFunc(slices.Clone(all), func(s *subject) bool {
			searchesPast := i == 0 && r.mayHaveOldLeak(s, unexplained)
			return !searchesPast && !r.needsPass(s, p.hitsMin, p.density)
		})
		slices.SortStableFunc(chosen, func(a, b *subject) int { return cmp.Compare(b.priority(), a.priority()) })
		r.pass(ctx, chosen[:min(len(chosen), p.topicsMax)], fineSpans, p.density, p.budget)
	}
	var out []evidence.History
	for _, s := range all {
		if s.history != nil && len(out) < evidence.HistoriesMax {
			out = append(out, *s.history)
		}
	}
	return out
}

// needsPass reports whether a finer pass should read a topic, given the hits that select one and the pass's density.
func (r *reader) needsPass(s *subject, hitsMin int, density float64) bool {
	selected := s.hits >= hitsMin || s.Suspect || s.hidden > 0
	if !s.bulky() {
		return selected
	}
	// Without the counter, nothing else can clear a topic that has had so few reads.
	uncleared := r.NextID == 0 && r.Matters > 0 && s.history != nil && s.history.Unseen() >= r.Matters
	isLastPass := density == 1
	return isLastPass && (selected || s.hits > 0 || uncleared)
}

// unexplainedIDs returns how many of all ids that the cluster has handed out are in no history.
func (r *reader) unexplainedIDs(all []*subject) float64 {
	ids := float64(r.NextID)
	for _, s := range all {
		ids -= s.items
	}
	return ids
}

// mayHaveOldLeak reports whether the records before the coarse pass can have a large leak, given the unexplained ids.
// Its entries have expired, but a new replica loads them again.
func (r *reader) mayHaveOldLeak(s *subject, ids float64) bool {
	var records int64
	for p, offset := range s.starts[coarseSpans(r.Life)[0].age] {
		records += offset - max(p.Start, 0)
	}
	return r.Matters > 0 && !s.bulky() && min(float64(records), ids) >= oldLeakFactor*r.Matters
}

// A subject is a topic, and what has been read of it.
type subject struct {
	*Topic
	// oldest is the time from which retention has left all partitions whole, or 0 if it has deleted nothing.
	oldest  int64
	undated bool                                            // the lookups of oldest have failed
	starts  map[time.Duration]map[*evidence.Partition]int64 // the first offset of each window, by its age
	history *evidence.History
	reads   int     // that history rests on
	hits    int     // the samples with new items, in all passes
	items   float64 // the most new items that a pass has estimated
	hidden  float64 // see findHideouts
	longer  float64 // the factor by which its reads are longer than usual, or 0
	sizes   []int64 // of the batches in which its first reads have started, in ascending order
	crowded bool    // the small batches between two large ones may exceed bulkySlack
	writers map[writer]*progress
	beyond  []glimpse
}

// findHideouts sets subject.hidden to the number of ids that no samples explain, for the topics that can most easily
// have them. That spends the remaining reads where they can change the verdict.
func (r *reader) findHideouts(all []*subject) {
	var earlier, highest int64
	var explained, widest float64
	weekAgo := r.Now.Add(-coarsePeriod).UnixMilli()
	for _, s := range all {
		s.hidden = 0
		if s.history == nil {
			continue
		}
		widest = max(widest, s.history.Unseen())
		for _, x := range s.history.Samples {
			highest = max(highest, x.PID)
			if x.To >= weekAgo {
				explained += float64(x.New) * x.Weight * s.trust()
			} else if r.NextID == 0 || x.PID <= r.NextID {
				earlier = max(earlier, x.PID)
			}
		}
		for _, id := range s.history.IDs {
			if id.Time < weekAgo && (r.NextID == 0 || id.PID <= r.NextID) {
				earlier = max(earlier, id.PID)
			}
		}
	}
	// The ids of the last week are those after the highest one that was in use before it. Without the counter, the
	// highest sampled id stands for its value.
	issued := float64(cmp.Or(r.NextID, highest) - earlier)
	mostlyExplained := explained >= issued/2
	restIsHarmless := issued-explained < r.Matters
	if r.Matters == 0 || mostlyExplained || restIsHarmless {
		return
	}
	for _, s := range all {
		if s.history != nil && s.history.Unseen() >= max(r.Matters, widest/hideoutFactor) {
			s.hidden = min(s.history.Unseen(), issued-explained)
		}
	}
}

// priority ranks a topic by the new items that it has, or can hide.
func (s *subject) priority() float64 {
	if s.Suspect {
		return s.items + s.hidden + coarseRecords
	}
	return s.items*s.trust() + s.hidden
}

// trust discounts the items of a few hits, which may be restarts that were taken for all the records around them.
func (s *subject) trust() float64 {
	const convincing = 5
	return math.Pow(min(float64(s.hits)/convincing, 1), 3)
}

func (s *subject) readBytes() int64 {
	if s.bulky() {
		return s.bulkyReadBytes()
	}
	usual := max(batchesPerRead*s.BatchBytes, readBytesMin)
	lengthened := int64(float64(usual) * max(s.longer, 1))
	return min(lengthened, readBytesMax)
}
