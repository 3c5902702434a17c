package collect

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
	"ottla/internal/protocol/batch"
)

// Limits on the search for the start of each leak.
const (
	pastTopics      = 5  // maximum number of topics whose logs are searched for the start of a leak
	pastReads       = 40 // reads per topic, enough for a log of 10^12 records
	pastFailuresMax = 3  // failed reads after which a topic is abandoned
	pastBirths      = 16 // each fetch is sized to contain about this many new producers
	pastBytesMin    = 32 << 10
	pastBytesMax    = 256 << 10
	// pastBirthsFactor excludes quiet partitions from the search for a leak's start. A partition is excluded if another
	// has over this many times as many new producers.
	pastBirthsFactor = 10
)

// onsetSearch is the state of the search for the start of one topic's leak, in one partition.
type onsetSearch struct {
	part  *evidence.Partition
	share float64 // new producers per batch, among the partition's newest batches
	bytes int32   // size of each read
	next  int64   // next offset to read
	reads int
	past  []evidence.Past
}

// onsetSearches prepares a search for the start of the leak in each suspect topic. Each search goes backwards from the
// newest batches of one partition. It uses the oldest partition, because one that was added during the leak would make
// the leak look younger. The map holds the timestamp of each partition's oldest record.
func (s *step) onsetSearches(first map[*evidence.Partition]int64) (out []*onsetSearch) {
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
		out = append(out, &onsetSearch{
			part: parts[newest.Partition], share: float64(births) / float64(newest.Batches), next: newest.From,
			bytes: int32(min(max(pastBirths*newest.Bytes/births, pastBytesMin), pastBytesMax)),
		})
	}
	return out
}

// datePast finds when the leak started in each suspect topic. It fetches older batches, one range per topic at a time,
// until the start is found or a limit is reached.
func (s *step) datePast(ctx context.Context, first map[*evidence.Partition]int64) {
	all := s.onsetSearches(first)
	left := slices.Clone(all)
	for len(left) > 0 && ctx.Err() == nil {
		// A broker returns a batch that exceeds the requested size only for the first partition of a fetch. Put the
		// search with the least progress first, so that large batches do not stall it.
		slices.SortStableFunc(left, func(a, b *onsetSearch) int { return cmp.Compare(len(a.past), len(b.past)) })
		work := map[int32][][]*onsetSearch{}
		for _, d := range left {
			if work[d.part.Leader] == nil {
				work[d.part.Leader] = make([][]*onsetSearch, 1)
			}
			work[d.part.Leader][0] = append(work[d.part.Leader][0], d)
		}
		perBroker(ctx, s, work, s.readPast)
		left = slices.DeleteFunc(left, func(d *onsetSearch) bool {
			d.reads++
			var more bool
			if len(d.past) > 0 {
				d.next, more = diagnose.NextPast(d.past, max(d.part.Start, 0))
			} else {
				more = true
			}
			return !more || d.reads >= pastReads || d.reads-len(d.past) >= pastFailuresMax
		})
	}
	s.write(func(scan *evidence.Scan) {
		for _, d := range all {
			scan.Past = append(scan.Past, d.past...)
		}
	})
}

// readPast fetches one more range of older batches from each partition that is being searched for the start of a leak.
func (s *step) readPast(ctx context.Context, broker int32, some []*onsetSearch) {
	var stretches []stretch
	byPart := map[*evidence.Partition]*onsetSearch{}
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

// pastOf summarizes one fetched range of batches for the search for a leak's start. The share parameter is
// onsetSearch.share. It returns false if the range has no data batch with a timestamp.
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
