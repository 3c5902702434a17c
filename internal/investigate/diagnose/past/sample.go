package past

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// Producer is one producer id in one topic, over all sampled partitions and rounds.
type Producer struct {
	PID         int64
	Born        bool // its first batch is in the sample
	Txn         bool
	epoch       int16
	batches     int64
	first, last int64 // ms since 1970
	partitions  int32
	bornIn      int32 // partitions in which its first batch was seen
	comparable  bool  // was in a round after which its partition was written to, and looked at again
	again       bool  // and wrote again
	later       bool  // came only with a later round
}

// topicSample is what the tails of one topic say, merged: a producer counts once however many partitions and rounds it was in.
type topicSample struct {
	Name       string
	Topic      *evidence.Topic // nil if not described
	Partitions int             // of the topic
	written    int             // of these, which may have records of living producers: an application may use few of them
	Replicas   int             // of a partition, the most
	Sampled    int             // partitions

	Batches, Idempotent     int64
	leftOut, newbornLeftOut int64
	Future, FutureTime      int64
	offsets                 float64 // covered by the tails, each once
	at                      int64   // of the last fetch, ms since 1970

	Producers []Producer // by id
	// parts has one element for each sampled partition, in the order of their indexes.
	parts    []partitionSample
	batching batching
	// Watched has the new entries between the scan's two readings. It is empty if there was only one.
	Watched Window
	// common is the time from which on all sampled tails overlap.
	common int64
	// summaries are tails whose newborn producers are summed up, not listed; usedOnce is how many ids they are at most, 0: not known.
	summaries []*evidence.Tail
	usedOnce  int64
}

// partitionSample is what the tails of one partition show.
type partitionSample struct {
	index int32
	since int64 // the time of the oldest record that was read, in Unix ms
	cut   bool  // older records were not read, or are deleted
	whole bool  // there never was an older record
	twice bool  // it was read in both rounds
	// So many offsets have so many new entries. The first round has counted, but not listed, the unlisted ones.
	offsets, entries, unlisted float64
}

// sampleOf returns the sample of a partition, or nil if it was not sampled.
func (t *topicSample) sampleOf(partition int32) *partitionSample {
	if i, sampled := slices.BinarySearchFunc(t.parts, partition, func(p partitionSample, index int32) int { return cmp.Compare(p.index, index) }); sampled {
		return &t.parts[i]
	}
	return nil
}

// partitionsByTopic indexes the partitions of a scan.
func partitionsByTopic(s *evidence.Scan) map[string][]*evidence.Partition {
	out := map[string][]*evidence.Partition{}
	for i := range s.Partitions {
		p := &s.Partitions[i]
		out[p.Topic] = append(out[p.Topic], p)
	}
	return out
}

// samplesOf merges the tails by topic, in the order of the topics' names. It includes the topics that have no recent
// records, but new producers in their history.
func samplesOf(s *evidence.Scan) []*topicSample {
	byTopic := map[string][]*evidence.Tail{}
	for i := range s.Histories {
		h := &s.Histories[i]
		if h.Kind == evidence.ProducerEntries && slices.ContainsFunc(h.Samples, func(x evidence.Sample) bool { return x.New > 0 }) {
			byTopic[h.Topic] = nil
		}
	}
	return mergeTails(s, s.Tails, byTopic)
}

// burstsOf merges the tails of the latest bursts by topic.
func burstsOf(s *evidence.Scan) map[string]*topicSample {
	out := map[string]*topicSample{}
	for _, t := range mergeTails(s, s.Bursts, map[string][]*evidence.Tail{}) {
		out[t.Name] = t
	}
	return out
}

func mergeTails(s *evidence.Scan, tails []evidence.Tail, byTopic map[string][]*evidence.Tail) []*topicSample {
	left := evidence.ProducersMax
	for i := range tails {
		t := &tails[i]
		if left -= len(t.Producers); left < 0 {
			break // more than a scan may hold: it was not written by a collector
		}
		byTopic[t.Topic] = append(byTopic[t.Topic], t)
	}
	topics := make(map[string]*evidence.Topic, len(s.Topics))
	for i := range s.Topics {
		topics[s.Topics[i].Name] = &s.Topics[i]
	}
	partitions := partitionsByTopic(s)
	out := make([]*topicSample, 0, len(byTopic))
	for _, name := range slices.Sorted(maps.Keys(byTopic)) {
		t := &topicSample{Name: name, Topic: topics[name], usedOnce: s.UsedOnce}
		t.merge(byTopic[name], partitions[name])
		out = append(out, t)
	}
	return out
}

func (t *topicSample) merge(tails []*evidence.Tail, partitions []*evidence.Partition) {
	start := map[int32]int64{}
	for _, p := range partitions {
		start[p.Index] = p.Start
		t.written += calc.OneIf(p.Bound() != 0)
		t.Replicas = max(t.Replicas, len(p.Replicas))
	}
	slices.SortStableFunc(tails, func(a, b *evidence.Tail) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), a.At.Compare(b.At))
	})
	t.batching = batchingOf(tails)
	merged := map[int64]*Producer{}
	for len(tails) > 0 {
		n := 1
		for n < len(tails) && tails[n].Partition == tails[0].Partition {
			n++
		}
		first, known := start[tails[0].Partition]
		t.mergePartition(tails[:n], merged, known && first == 0 && tails[0].From == 0)
		tails = tails[n:]
	}
	t.Producers = make([]Producer, 0, len(merged))
	for _, p := range merged {
		t.Producers = append(t.Producers, *p)
	}
	slices.SortFunc(t.Producers, func(a, b Producer) int { return cmp.Compare(a.PID, b.PID) })
	t.Partitions, t.written = max(len(partitions), t.Sampled), max(t.written, t.Sampled)
	t.Replicas = max(t.Replicas, 1)
}

func (t *topicSample) mergePartition(tails []*evidence.Tail, merged map[int64]*Producer, whole bool) {
	t.Sampled++
	t.common = max(t.common, tails[0].FirstTime)
	here := map[int64]*Producer{}
	for i, tail := range tails {
		overlaps := i > 0 && tail.From < tails[i-1].To
		t.count(tail, overlaps, tails[max(i-1, 0)])
		moved := i+1 < len(tails) && tails[i+1].To > tail.To
		for j := range tail.Producers {
			addHere(here, &tail.Producers[j], i, overlaps, moved)
		}
	}
	var earlier, later float64
	for pid, p := range here {
		switch {
		case p.Born && p.later:
			later++
		case p.Born:
			earlier++
		}
		if all := merged[pid]; all != nil {
			all.join(p)
		} else {
			merged[pid] = p
		}
	}
	t.addPart(tails[0], tails[len(tails)-1], earlier, later, whole)
}

// addPart adds a partition, given its first and last tails, and the new producers that the first one and the others list.
func (t *topicSample) addPart(first, last *evidence.Tail, earlier, later float64, whole bool) {
	p := partitionSample{
		index: first.Partition, since: first.FirstTime, cut: first.From > 0, whole: whole,
		offsets: float64(first.To) - float64(first.From), unlisted: float64(max(first.NewbornLeftOut, 0)),
	}
	p.entries = earlier + p.unlisted
	// The last tail may hold only some of the records appended since the first one, so scale its count up.
	appended := float64(max(last.End, last.To)) - float64(max(first.End, first.To))
	read := float64(last.To) - float64(max(last.From, first.To))
	if p.twice = last.At.After(first.At) && (appended <= 0 || read > 0); p.twice {
		if t.Watched.From.IsZero() {
			t.Watched.From, t.Watched.To = first.At, last.At
		}
		if appended > 0 {
			n := (later + float64(max(last.NewbornLeftOut, 0))) * t.batching.scale(last, read, appended)
			p.offsets, p.entries = p.offsets+appended, p.entries+n
			// Partitions are read one after the other, so their intervals differ a little.
			t.Watched.Seen += n * t.Watched.length().Seconds() / last.At.Sub(first.At).Seconds()
		}
	}
	t.parts = append(t.parts, p)
}

// count adds a tail's totals; batches that an earlier round had already seen are left out in proportion.
func (t *topicSample) count(tail *evidence.Tail, overlaps bool, before *evidence.Tail) {
	fresh := 1.0
	if overlaps && tail.To > tail.From {
		fresh = math.Max(0, math.Min(1, float64(tail.To-before.To)/float64(tail.To-tail.From)))
	}
	part := func(n int64) int64 { return int64(math.Round(math.Max(float64(n), 0) * fresh)) }
	t.offsets += math.Max(float64(tail.To)-float64(tail.From), 0) * fresh
	t.Batches += part(tail.Batches)
	t.Idempotent += part(tail.Idempotent)
	future, futureTime := tail.FutureEntries()
	t.Future, t.FutureTime = t.Future+part(future), max(t.FutureTime, futureTime)
	t.leftOut += part(tail.ProducersLeftOut)
	t.newbornLeftOut += part(tail.NewbornLeftOut)
	t.at = max(t.at, tail.At.UnixMilli())
	if tail.Newborn != nil {
		t.summaries = append(t.summaries, tail)
	}
}

func addHere(here map[int64]*Producer, p *evidence.Producer, round int, overlaps, moved bool) {
	if p.PID < 0 {
		return
	}
	h := here[p.PID]
	if h == nil {
		h = &Producer{
			PID: p.PID, epoch: p.Epoch, Txn: p.Transactional, first: p.FirstTime, last: p.LastTime, partitions: 1,
			batches: int64(max(p.Batches, 0)), later: round > 0, comparable: moved,
		}
		here[p.PID] = h
	} else {
		if p.LastTime > h.last || !overlaps {
			h.again = h.again || round > 0
		}
		if overlaps {
			h.batches = max(h.batches, int64(p.Batches))
		} else {
			h.batches += int64(max(p.Batches, 0))
		}
		h.first, h.last = min(h.first, p.FirstTime), max(h.last, p.LastTime)
		h.epoch, h.Txn = max(h.epoch, p.Epoch), h.Txn || p.Transactional
	}
	// A transactional id that is used again gets a higher epoch. With transaction version 2 so does each transaction,
	// and then the epoch of a new id stays below the number of its batches.
	if p.Transactional && p.FirstSequence == 0 && int32(p.Epoch) < max(p.Batches, 1) || p.Born && !p.Transactional {
		h.Born, h.bornIn = true, 1
	}
}

func (s *Producer) join(p *Producer) {
	s.Born, s.Txn = s.Born || p.Born, s.Txn || p.Txn
	s.epoch, s.batches = max(s.epoch, p.epoch), s.batches+p.batches
	s.first, s.last = min(s.first, p.first), max(s.last, p.last)
	s.partitions, s.bornIn = s.partitions+p.partitions, s.bornIn+p.bornIn
	s.comparable, s.again, s.later = s.comparable || p.comparable, s.again || p.again, s.later && p.later
}

// batchesFew is the number of batches from which a tail shows how many offsets the batches of its partition take.
const batchesFew = 8

// batching is what all tails of a topic show of its batches.
type batching struct {
	offsets float64 // of a batch, on average
	most    float64 // the batches of the longest tail of the second round
}

func batchingOf(tails []*evidence.Tail) (b batching) {
	var offsets, batches float64
	for _, tail := range tails {
		offsets += max(float64(tail.To)-float64(tail.From), 0)
		batches += max(float64(tail.Batches)+float64(tail.Control)+float64(tail.OldFormat), 0)
		if tail.Round > 0 {
			b.most = max(b.most, float64(tail.Batches))
		}
	}
	b.offsets = offsets / max(batches, 1)
	return b
}

// scale returns how many batches each batch of a tail represents, given that it has read so many of the appended
// offsets. A tail with few batches takes their size and number from the other partitions. Otherwise one small batch of
// a leak would represent all records of the large batches before it.
func (b batching) scale(tail *evidence.Tail, read, appended float64) float64 {
	scale := appended / read
	batches := float64(tail.Batches)
	if scale <= 1 || batches < 1 || batches >= batchesFew {
		return scale
	}
	scale = appended / max(read, batches*b.offsets)
	if b.most >= batchesFew {
		scale = min(scale, b.most/batches)
	}
	return max(scale, 1)
}
