package history

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

const forever = time.Duration(math.MaxInt64)

var (
	// refusals are the errors of a request that has had no effect. After a crash, an acknowledgement of offsets that
	// the broker has forgotten is an invalid request.
	refusals = []*kerr.Error{
		kerr.InvalidRecordState, kerr.InvalidRequest, kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch,
	}
	// outages are the errors that leave the effect unknown.
	outages = []*kerr.Error{
		kerr.NotLeaderForPartition, kerr.RequestTimedOut, kerr.CoordinatorNotAvailable, kerr.KafkaStorageError,
	}
)

func among(list []*kerr.Error, code int16) bool {
	return slices.Contains(list, kerr.TypedErrorForCode(code))
}

// checker holds the evidence that is the same for all groups.
type checker struct {
	*History
	Result
	// epochs has, for each partition, the periods in which its leader epoch certainly did not change.
	epochs map[int32]map[int32]period
	ends   map[int32]int64         // the offset after each partition's last record
	alive  map[int64]time.Duration // the last moment at which each session certainly existed
}

type period struct{ from, to time.Duration }

// queue holds the evidence of one group on one partition.
type queue struct {
	*checker
	group     Group
	partition int32
	counts    *Counts
	records   map[int64]*record
	unseen    []Span // fetches that may have used up a delivery without a member receiving it
	positions []Position
}

// Check returns the anomalies and the counts of a history.
func Check(h *History) Result {
	c := &checker{
		History: h,
		Result:  Result{Counts: map[string]*Counts{}},
		epochs:  map[int32]map[int32]period{},
		ends:    map[int32]int64{},
		alive:   map[int64]time.Duration{},
	}
	c.checkLog()
	c.checkLetterOrigins()
	for _, e := range h.Exchanges {
		if !e.Lost && e.Code == 0 {
			c.alive[e.Session] = e.Sent
		}
	}
	for _, g := range h.Groups {
		counts := c.checkErrors(g)
		c.Counts[g.Name] = counts
		for _, p := range slices.Sorted(maps.Keys(c.ends)) {
			q := &queue{checker: c, group: g, partition: p, counts: counts, records: map[int64]*record{}}
			q.collect()
			for _, offset := range slices.Sorted(maps.Keys(q.records)) {
				q.records[offset].check()
			}
			q.checkEnd()
		}
	}
	return c.Result
}

func (c *checker) report(kind Kind, format string, args ...any) {
	c.Anomalies = append(c.Anomalies, Anomaly{kind, fmt.Sprintf(format, args...)})
}

// checkLog compares the log with the writes, and derives the periods of the leader epochs: a record's epoch had started
// when its write was acknowledged, and had not ended when the write was sent.
func (c *checker) checkLog() {
	left := maps.Clone(c.Writes)
	for _, r := range c.Log {
		w, found := left[r.Value]
		delete(left, r.Value)
		contradicts := (w.Committed && !r.Committed) || (w.Aborted && r.Committed)
		if !found || contradicts {
			c.report(WrongLog, "%+v is a duplicate, or contradicts its write %+v", r, c.Writes[r.Value])
		}
		c.ends[r.Partition] = r.Offset + 1
		if c.epochs[r.Partition] == nil {
			c.epochs[r.Partition] = map[int32]period{}
		}
		if w.Acknowledged {
			p := cmp.Or(c.epochs[r.Partition][r.LeaderEpoch], period{from: forever})
			c.epochs[r.Partition][r.LeaderEpoch] = period{min(p.from, w.Done), max(p.to, w.Sent)}
		}
	}
	for _, value := range slices.Sorted(maps.Keys(left)) {
		if left[value].Acknowledged {
			c.report(WrongLog, "the acknowledged write %s is missing", value)
		}
	}
}

func (c *checker) checkErrors(g Group) *Counts {
	counts := &Counts{Errors: map[string]int{}}
	for _, e := range c.Exchanges {
		if e.Group != g.Name {
			continue
		}
		counts.Requests++
		if e.Lost {
			counts.Lost++
		}
		codes := []int16{e.Code}
		for _, p := range e.Parts {
			codes = append(codes, p.FetchCode, p.AckCode)
		}
		for _, code := range slices.DeleteFunc(codes, func(code int16) bool { return code == 0 }) {
			name := kerr.TypedErrorForCode(code).Message
			counts.Errors[name]++
			if !among(refusals, code) && !among(outages, code) {
				c.report(WrongError, "%s: %s: %s", g.Name, describe(&e), name)
			}
		}
	}
	return counts
}

func describe(e *Exchange) string {
	return fmt.Sprintf("%8.3f to %8.3f s, member %s, session %d at %s",
		e.Sent.Seconds(), e.Done.Seconds(), e.Member, e.Session, e.Broker)
}

func (q *queue) record(offset int64) *record {
	if q.records[offset] == nil {
		q.records[offset] = &record{queue: q, logged: Record{Offset: offset}}
	}
	return q.records[offset]
}

// collect sorts the queue's part of the history by offset.
func (q *queue) collect() {
	for _, r := range q.Log {
		if r.Partition == q.partition {
			q.record(r.Offset).logged = r
		}
	}
	for _, l := range q.Letters {
		if l.Group == q.group.Name && l.Partition == q.partition {
			r := q.record(l.Offset)
			r.letters = append(r.letters, l)
		}
	}
	for _, p := range q.Positions {
		if p.Group == q.group.Name && p.Partition == q.partition {
			q.positions = append(q.positions, p)
		}
	}
	for i := range q.Exchanges {
		e := &q.Exchanges[i]
		p := e.Parts[q.partition]
		if p == nil || e.Group != q.group.Name {
			continue
		}
		for _, d := range p.Deliveries {
			r := q.record(d.Offset)
			r.deliveries = append(r.deliveries, &delivery{Exchange: e, Delivery: d})
		}
		for offset, t := range p.Acks {
			r := q.record(offset)
			r.acks = append(r.acks, &ack{e, t, cmp.Or(e.Code, p.AckCode)})
		}
		if p.Fetches && q.mayHaveDelivered(e, cmp.Or(e.Code, p.FetchCode)) {
			q.unseen = append(q.unseen, e.Span)
		}
	}
}

// mayHaveDelivered reports whether a fetch may have used up deliveries although it has returned no records. A delivery
// that is in progress when its broker is killed, or loses the partition, must not count.
func (q *queue) mayHaveDelivered(e *Exchange, code int16) bool {
	switch {
	case !e.Lost && (code == 0 || among(refusals, code)):
		return false
	case e.Done-e.Sent >= q.group.Lock:
		return true
	case code == kerr.NotLeaderForPartition.Code:
		return q.epochEnd(e.Sent) > e.Sent
	}
	return !slices.ContainsFunc(q.Kills, func(k Kill) bool {
		return k.Broker == e.Broker && e.Sent <= k.At && k.At <= e.Done
	})
}

// epochEnd returns the time up to which the leader epoch was certainly the same as at the given time.
func (q *queue) epochEnd(at time.Duration) time.Duration {
	for _, p := range q.epochs[q.partition] {
		if p.from <= at && at <= p.to {
			return p.to
		}
	}
	return at
}

func (q *queue) checkEnd() {
	last := Position{Start: -1, Lag: -1}
	if n := len(q.positions); n > 0 {
		last = q.positions[n-1]
	}
	if end := q.ends[q.partition]; last.Lag != 0 || last.Start < end {
		q.report(Stuck, "%s, partition %d: the start offset is %d of %d, and the lag is %d",
			q.group.Name, q.partition, last.Start, end, last.Lag)
	}
}
