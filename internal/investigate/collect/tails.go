package collect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// Limits of the tails.
const (
	// tailBytesMax is the most of one partition that is read in one go; a cluster of many partitions gets less of each, but not less
	// than tailBytesMin.
	tailBytesMax = 64 << 10
	tailBytesMin = 16 << 10
	// tailsShare is the part of the budget's bytes, in percent, that each of the rounds may plan for: the rest is for others, and
	// for batches that are larger than asked for.
	tailsShare = 30
	// Of one topic, so that a topic of thousands of partitions leaves room for the others; more of one under suspicion.
	tailsOfTopicMax   = 64
	tailsOfSuspectMax = 256
	tailSuspectsMax   = 20 // topics of the second round
	// tailsAloneMax is how many partitions are read alone, each in a request of its own, because their batches are larger than
	// what was asked for: of such partitions brokers send nothing.
	tailsAloneMax = 100
	// tailBatchBytes is what an offset is taken for at first, in bytes: little, so that the first read ends at the end of the log.
	tailBatchBytes = 256
	// tailWaves is how often more partitions are taken because the others gave less than they might.
	tailWaves = 6
	// tailGrowth is how many times further back than the first read the second one goes, at most.
	tailGrowth = 32
	// The producers of one tail, and the share of all of them that the first round may fill, in percent.
	tailProducersMax   = 4_000
	tailProducersShare = 70
)

var sourceTails = source{
	name: evidence.SourceTails, twice: true,
	what:        "the newest batch headers of the partitions, read twice to find new producers, idempotent writes and future timestamps",
	permissions: permissionRead,
	run:         runTails,
	most: func(s *step) (int64, int64) {
		n := int64(len(s.scan.Partitions))
		bytes := min(n*tailBytesMax*3, s.o.BytesMax*2*tailsShare/100)
		return n*3/8 + int64(len(s.scan.Brokers))*6 + 2*tailsAloneMax, bytes
	},
}

// tailsRun is one round.
type tailsRun struct {
	*step
	alone int // partitions that were read alone
	mu    struct {
		sync.Mutex
		got  map[*evidence.Partition]*tailCounter
		room int // producers
	}
}

func runTails(ctx context.Context, s *step) error {
	r := &tailsRun{step: s}
	r.mu.got = map[*evidence.Partition]*tailCounter{}
	used := 0
	for _, t := range burstsAndTails(s.scan) {
		used += len(t.Producers)
	}
	r.mu.room = evidence.ProducersMax - used
	if s.round == 0 {
		r.mu.room = evidence.ProducersMax * tailProducersShare / 100
		r.wide(ctx)
	} else {
		r.second(ctx)
	}
	r.keep()
	return nil
}

// share is how many bytes this round may plan for.
func (r *tailsRun) share() int64 {
	return min(r.budget.left(), r.o.BytesMax*tailsShare/100)
}

// wide is the first round: the largest bound first, one partition of each topic before the second of any. Since most partitions give less
// than they might, it goes on until the bytes are used.
func (r *tailsRun) wide(ctx context.Context) {
	ends := r.currentEnds(ctx)
	r.firstEnds, r.pending = ends, len(ends) > 0
	parts := partitionsOf(r.scan, func(p *evidence.Partition) bool { return p.Bound() != 0 && ends[p].offset > max(p.Start, 0) })
	parts, left := choose(parts, tailsOfTopicMax)
	if len(parts) == 0 {
		return
	}
	share := r.share()
	// Half of it is for the first reads; what they teach is worth a second one.
	bytes := min(max(share/2/int64(len(parts)), tailBytesMin), tailBytesMax)
	for wave := 0; wave < tailWaves && len(parts) > 0 && share >= 2*bytes && ctx.Err() == nil; wave++ {
		n := min(int(share/2/bytes), len(parts))
		work := make([]stretch, n)
		for i, p := range parts[:n] {
			work[i] = stretch{p, max(p.Start, ends[p].offset-bytes/tailBatchBytes, 0), int32(bytes)}
		}
		parts = parts[n:]
		before := r.budget.used().Bytes
		r.readAtLeaders(ctx, work)
		again, alone := r.improve(work, share/2)
		r.read(ctx, r.step, again, r.fetchRequestBytes())
		r.read(ctx, r.step, alone, 0)
		share -= max(r.budget.used().Bytes-before, 1)
	}
	if left += len(parts); left > 0 {
		r.leftOut(fmt.Sprintf("the %d partitions with the fewest recent records were not sampled", left))
	}
}

// currentEnds returns the ends of all partitions that applications write to.
func (r *tailsRun) currentEnds(ctx context.Context) map[*evidence.Partition]mark {
	parts := partitionsOf(r.scan, func(p *evidence.Partition) bool { return true })
	for p := range r.firstEnds {
		if p.Leader < 0 { // an election may be in progress
			parts = append(parts, p)
		}
	}
	ends := map[*evidence.Partition]mark{}
	r.followLeaders(ctx, parts, func(s *step, parts []*evidence.Partition) []*evidence.Partition {
		maps.Copy(ends, s.ends(ctx, parts))
		return slices.DeleteFunc(parts, func(p *evidence.Partition) bool { _, ok := ends[p]; return ok })
	})
	return ends
}

// second is the second round. It reads what was written since the first.
func (r *tailsRun) second(ctx context.Context) {
	ends := r.currentEnds(ctx)
	before := r.firstTails()
	var work []stretch
	var still []*evidence.Partition
	share, left := r.share(), 0
	for _, p := range r.secondChoice(ends) {
		if share < tailBytesMax {
			left++
			continue
		}
		end := ends[p].offset
		from, fits := r.firstEnds[p].offset, int64(tailBytesMax/tailBatchBytes)
		if t := before[p]; t != nil {
			from = max(t.End, t.To)
			if t.To > t.From {
				fits = max(tailBytesMax*(t.To-t.From)/max(t.Bytes, 1), 1)
			}
		}
		if from = max(from, p.Start, end-fits); from >= end {
			still = append(still, p)
			continue
		}
		share -= tailBytesMax
		work = append(work, stretch{p, from, tailBytesMax})
	}
	r.readAtLeaders(ctx, work)
	// A topic's idle partitions alone would look like a leak that has stopped.
	unread := r.readAlone(ctx, work, ends)
	for _, p := range still {
		if !unread[p.Topic] {
			r.mu.got[p] = &tailCounter{tail: endTail(p, 1, ends[p])}
			r.ok()
		}
	}
	for p, c := range r.mu.got {
		if first, ok := r.firstEnds[p]; !ok {
			c.tail.Round = 0 // it had no leader before, so this is its only reading
		} else if before[p] == nil {
			r.write(func(scan *evidence.Scan) { scan.Tails = append(scan.Tails, endTail(p, 0, first)) })
		}
	}
	if left > 0 {
		r.leftOut(fmt.Sprintf("%d partitions were not read a second time, to stay within the scan's byte limit", left))
	}
}

// firstTails returns the tails of the first round by partition.
func (r *tailsRun) firstTails() map[*evidence.Partition]*evidence.Tail {
	type key struct {
		topic string
		index int32
	}
	tails := make(map[key]*evidence.Tail, len(r.scan.Tails))
	for i := range r.scan.Tails {
		t := &r.scan.Tails[i]
		tails[key{t.Topic, t.Partition}] = t
	}
	out := make(map[*evidence.Partition]*evidence.Tail, len(tails))
	for p := range r.firstEnds {
		if t := tails[key{p.Topic, p.Index}]; t != nil {
			out[p] = t
		}
	}
	return out
}

// secondChoice returns the partitions of the suspects, and then those of the other topics that grew, in which a leak
// may have started since. It also updates the partitions' ends in the scan.
func (r *tailsRun) secondChoice(ends map[*evidence.Partition]mark) []*evidence.Partition {
	suspects := past.SuspectTopics(r.scan, tailSuspectsMax)
	grew := map[string]bool{}
	r.write(func(*evidence.Scan) {
		for p, end := range ends {
			grew[p.Topic] = grew[p.Topic] || end.offset > r.firstEnds[p].offset
			p.End = max(p.End, end.offset)
		}
	})
	var ofSuspects, others []*evidence.Partition
	for p := range ends {
		switch {
		case p.Bound() == 0:
		case slices.Contains(suspects, p.Topic):
			ofSuspects = append(ofSuspects, p)
		case grew[p.Topic]:
			others = append(others, p)
		}
	}
	ofSuspects, left := choose(ofSuspects, tailsOfSuspectMax)
	if left > 0 {
		r.leftOut(fmt.Sprintf("%d partitions of the suspect topics were not sampled again", left))
	}
	others, _ = choose(others, tailsOfTopicMax)
	return append(ofSuspects, others...)
}

// readAlone fetches, in separate requests, the last batch of each partition whose batches were too large for a shared
// one. It discards the readings that still have no batch, and returns the topics that lack a reading.
func (r *tailsRun) readAlone(ctx context.Context, work []stretch, ends map[*evidence.Partition]mark) map[string]bool {
	empty := func(p *evidence.Partition) bool { c := r.mu.got[p]; return c != nil && c.tail.To <= c.tail.From }
	var alone []stretch
	for _, w := range work {
		if empty(w.part) && len(alone) < tailsAloneMax && int64(len(alone)+1)*wholeBatch <= r.share()/2 {
			alone = append(alone, stretch{w.part, ends[w.part].offset - 1, w.most})
		}
	}
	r.read(ctx, r.step, alone, 0)
	unread := map[string]bool{}
	for _, w := range work {
		if empty(w.part) {
			delete(r.mu.got, w.part)
			r.leftOut("some partitions with large batches were not read a second time")
		}
		unread[w.part.Topic] = unread[w.part.Topic] || r.mu.got[w.part] == nil
	}
	return unread
}

// endTail returns a reading of a partition's end without any batch.
func endTail(p *evidence.Partition, round int, end mark) evidence.Tail {
	return evidence.Tail{
		Topic: p.Topic, Partition: p.Index, Round: round, At: end.at.UTC(), From: end.offset, To: end.offset, End: end.offset,
	}
}

// readAtLeaders is like read, but follows the partitions whose leader changes.
func (r *tailsRun) readAtLeaders(ctx context.Context, work []stretch) {
	parts := make([]*evidence.Partition, len(work))
	stretches := make(map[*evidence.Partition]stretch, len(work))
	for i, w := range work {
		parts[i], stretches[w.part] = w.part, w
	}
	r.followLeaders(ctx, parts, func(s *step, parts []*evidence.Partition) []*evidence.Partition {
		some := make([]stretch, len(parts))
		for i, p := range parts {
			some[i] = stretches[p]
		}
		r.read(ctx, s, some, r.fetchRequestBytes())
		return slices.DeleteFunc(parts, func(p *evidence.Partition) bool { return r.mu.got[p] != nil })
	})
}

// improve says what to read again after the first read. A read that ended long before the end of the log was of an old stretch; one that
// came to the end with few bytes could have begun earlier. alone are those of which nothing came.
func (r *tailsRun) improve(work []stretch, share int64) (again, alone []stretch) {
	for _, w := range work {
		c := r.mu.got[w.part]
		if c == nil || share < int64(w.most) {
			continue
		}
		t := &c.tail
		end := max(w.part.End, r.firstEnds[w.part].offset, t.To)
		switch span := t.To - t.From; {
		case t.Bytes == 0 && end > w.from:
			if r.alone < tailsAloneMax && share >= wholeBatch {
				r.alone++
				share -= wholeBatch
				alone = append(alone, stretch{w.part, max(end-1, w.part.Start), w.most})
			}
			continue
		case span <= 0:
			continue
		case end-t.To > span:
			w.from = max(w.part.Start, end-span)
		case t.Bytes < int64(w.most)/2 && t.From > max(w.part.Start, 0):
			times := min(int64(w.most)/max(t.Bytes, 1), tailGrowth)
			w.from = max(w.part.Start, end-span*times, 0)
		default:
			continue
		}
		share -= int64(w.most)
		again = append(again, w)
	}
	return again, alone
}

// read fetches, with several partitions in a request as long as they are not more than mostBytes together. Failures go to s.
func (r *tailsRun) read(ctx context.Context, s *step, work []stretch, mostBytes int32) {
	perBroker(ctx, s, fetchRequests(work, mostBytes), func(ctx context.Context, broker int32, some []stretch) {
		s.fetch(ctx, broker, some, func(f fetched) {
			r.ok()
			c := newTailCounter(f.part.Topic, f.part.Index, r.round, r.now().UTC())
			c.add(f.records)
			c.tail.End = max(f.end, c.tail.To)
			r.mu.Lock()
			defer r.mu.Unlock()
			if old := r.mu.got[f.part]; old == nil || c.tail.To > c.tail.From {
				r.mu.got[f.part] = c
			}
		})
	})
}

// keep writes the round's tails into the scan, those of the largest partitions first: they get the room for producers.
func (r *tailsRun) keep() {
	parts := make([]*evidence.Partition, 0, len(r.mu.got))
	for p := range r.mu.got {
		parts = append(parts, p)
	}
	sortByBound(parts)
	r.write(func(scan *evidence.Scan) {
		if left := len(scan.Tails) + len(parts) - evidence.TailsMax; left > 0 {
			parts = parts[:len(parts)-left]
			r.leftOut(fmt.Sprintf("the samples of %d partitions were dropped, because a scan keeps at most %d samples", left, evidence.TailsMax))
		}
		for _, p := range parts {
			t := r.mu.got[p].take(min(r.mu.room, tailProducersMax))
			r.mu.room -= len(t.Producers)
			scan.Tails = append(scan.Tails, t)
		}
	})
}

// mark is the end of a partition at some time.
type mark struct {
	offset int64
	at     time.Time
}

// ends requests the current ends of partitions. The result lacks those whose request failed.
func (s *step) ends(ctx context.Context, parts []*evidence.Partition) map[*evidence.Partition]mark {
	out := make(map[*evidence.Partition]mark, len(parts))
	var mu sync.Mutex
	s.lookups(ctx, parts, latest, func(f found) {
		mu.Lock()
		defer mu.Unlock()
		if f.offset >= 0 {
			out[f.part] = mark{f.offset, s.now()}
		}
	})
	return out
}

// partitionsOf are the scan's partitions with a leader, of topics that applications write to, that keep says yes to.
func partitionsOf(scan *evidence.Scan, keep func(*evidence.Partition) bool) []*evidence.Partition {
	internal := map[string]bool{}
	for i := range scan.Topics {
		internal[scan.Topics[i].Name] = scan.Topics[i].Internal
	}
	var out []*evidence.Partition
	for i := range scan.Partitions {
		p := &scan.Partitions[i]
		if p.Leader >= 0 && !internal[p.Topic] && keep(p) {
			out = append(out, p)
		}
	}
	return out
}

func sortByBound(parts []*evidence.Partition) {
	slices.SortFunc(parts, func(a, b *evidence.Partition) int {
		if x, y := a.Bound(), b.Bound(); x != y {
			return cmp.Compare(y, x)
		}
		if a.Topic != b.Topic {
			return cmp.Compare(a.Topic, b.Topic)
		}
		return cmp.Compare(a.Index, b.Index)
	})
}

// choose sorts by bound, one partition of each topic before all others, and takes at most most of a topic; left is how many it did not.
func choose(parts []*evidence.Partition, most int) (chosen []*evidence.Partition, left int) {
	parts = slices.Clone(parts)
	sortByBound(parts)
	seen := map[string]int{}
	var others []*evidence.Partition
	for _, p := range parts {
		switch n := seen[p.Topic]; {
		case n == 0:
			chosen = append(chosen, p)
		case n < most:
			others = append(others, p)
		default:
			left++
		}
		seen[p.Topic]++
	}
	return append(chosen, others...), left
}
