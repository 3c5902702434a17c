package collect

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"

	"ottla/internal/batch"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// Limits of dating leaks one by one.
const (
	pastTopics   = 5  // topics under suspicion that are dated by their own records
	pastReads    = 40 // stretches of each: a log of 10^12 records needs no more
	pastRefused  = 3  // of them without an answer, after which the topic is left
	pastBirths   = 16 // that a stretch should have, if the leak had begun by then
	pastBytesMin = 32 << 10
	pastBytesMax = 256 << 10
	// pastBirthsFactor is how many times fewer new producers than the busiest partition the chosen one may have.
	pastBirthsFactor = 10
)

// dating is the search for the beginning of one topic's leak, in one partition.
type dating struct {
	part  *evidence.Partition
	share float64 // of births in the batches of today
	bytes int32   // of a stretch
	next  int64   // offset
	reads int
	past  []evidence.Past
}

// datings chooses a partition of each suspect, and starts at its tail. first has the time of each partition's oldest
// record. The oldest partition is chosen, because one that was added during the leak would date the leak by its own
// creation.
func (s *step) datings(first map[*evidence.Partition]int64) (out []*dating) {
	for _, topic := range diagnose.SuspectTopics(s.scan, pastTopics) {
		parts := map[int32]*evidence.Partition{}
		for _, p := range partitionsOf(s.scan, func(p *evidence.Partition) bool { return p.Topic == topic }) {
			parts[p.Index] = p
		}
		var tails []*evidence.Tail
		var most int64
		for i := range s.scan.Tails {
			if t := &s.scan.Tails[i]; t.Topic == topic && parts[t.Partition] != nil && t.Batches > 0 {
				tails, most = append(tails, t), max(most, t.Births())
			}
		}
		if most == 0 {
			continue
		}
		tails = slices.DeleteFunc(tails, func(t *evidence.Tail) bool { return t.Births()*pastBirthsFactor < most })
		since := func(t *evidence.Tail) int64 { return cmp.Or(first[parts[t.Partition]], math.MaxInt64) }
		newest := slices.MinFunc(tails, func(a, b *evidence.Tail) int {
			return cmp.Or(cmp.Compare(since(a), since(b)), cmp.Compare(a.Partition, b.Partition))
		})
		births := newest.Births()
		out = append(out, &dating{
			part: parts[newest.Partition], share: float64(births) / float64(newest.Batches), next: newest.From,
			bytes: int32(min(max(pastBirths*newest.Bytes/births, pastBytesMin), pastBytesMax)),
		})
	}
	return out
}

// datePast reads stretches of the logs of topics under suspicion, one of each in a round, until the rules know when its leak began.
func (s *step) datePast(ctx context.Context, first map[*evidence.Partition]int64) {
	all := s.datings(first)
	left := slices.Clone(all)
	for len(left) > 0 && ctx.Err() == nil {
		// The first partition of an answer always gives a whole batch, others nothing if it is larger than asked for: who got least comes first.
		slices.SortStableFunc(left, func(a, b *dating) int { return cmp.Compare(len(a.past), len(b.past)) })
		work := map[int32][][]*dating{}
		for _, d := range left {
			if work[d.part.Leader] == nil {
				work[d.part.Leader] = make([][]*dating, 1)
			}
			work[d.part.Leader][0] = append(work[d.part.Leader][0], d)
		}
		perBroker(ctx, s, work, s.readPast)
		left = slices.DeleteFunc(left, func(d *dating) bool {
			d.reads++
			var more bool
			if len(d.past) > 0 {
				d.next, more = diagnose.NextPast(d.past, max(d.part.Start, 0))
			} else {
				more = true
			}
			return !more || d.reads >= pastReads || d.reads-len(d.past) >= pastRefused
		})
	}
	s.write(func(scan *evidence.Scan) {
		for _, d := range all {
			scan.Past = append(scan.Past, d.past...)
		}
	})
}

// readPast reads the next stretch of each.
func (s *step) readPast(ctx context.Context, broker int32, some []*dating) {
	var stretches []stretch
	byPart := map[*evidence.Partition]*dating{}
	for _, d := range some {
		stretches = append(stretches, stretch{d.part, d.next, d.bytes})
		byPart[d.part] = d
	}
	var mu sync.Mutex
	s.fetch(ctx, broker, stretches, func(f fetched) {
		mu.Lock()
		defer mu.Unlock()
		d := byPart[f.part]
		if p, found := pastOf(f, d.share); found {
			d.past = append(d.past, p)
		}
	})
}

// pastOf sums up the batches of an answer.
func pastOf(f fetched, share float64) (evidence.Past, bool) {
	p := evidence.Past{Topic: f.part.Topic, Partition: f.part.Index, From: f.from}
	var runs []diagnose.Run
	w := walkHeaders(f.records, func(h batch.Header) {
		if h.Control() || h.MaxTimestamp <= 0 {
			return
		}
		if len(runs) == 0 {
			p.From = min(p.From, h.BaseOffset)
		}
		r := diagnose.Run{Batches: 1, Time: h.MaxTimestamp}
		if h.HasProducer() && h.BaseSequence == 0 && h.ProducerEpoch == 0 {
			r.Births = 1
		}
		if p.FirstTime == 0 || r.Time < p.FirstTime {
			p.FirstTime = r.Time
		}
		p.LastTime = max(p.LastTime, r.Time)
		runs = append(runs, r)
	})
	if len(runs) == 0 {
		return p, false
	}
	p.To = w.last
	diagnose.DatePast(&p, runs, share)
	return p, true
}
