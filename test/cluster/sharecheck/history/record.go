package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// lateMax is how long a leader is assumed to continue a request after the client has closed the connection. If it takes
// longer, the check may report a false anomaly, but misses none.
const lateMax = 2 * time.Second

// record is the history of one offset in one group.
type record struct {
	*queue
	logged     Record // without a value if the offset has a transaction marker
	deliveries []*delivery
	acks       []*ack
	letters    []Letter
}

type delivery struct {
	*Exchange
	Delivery
	until time.Duration // the lock did not end before this time
	ended *ack          // the confirmed acknowledgement that certainly ended the lock, if any
}

type ack struct {
	*Exchange
	kind AckType
	code int16
}

func (a *ack) confirmed() bool { return !a.Lost && a.code == 0 }

// fail reports an anomaly with all events of the record.
func (r *record) fail(kind Kind) {
	var lines []string
	for _, a := range r.acks {
		lines = append(lines, fmt.Sprintf("\n  %s: %v, code %d, lost %t", describe(a.Exchange), a.kind, a.code, a.Lost))
	}
	for _, d := range r.deliveries {
		lines = append(lines, fmt.Sprintf("\n  %s: delivery %d of %q", describe(d.Exchange), d.Count, d.Value))
	}
	slices.Sort(lines)
	for _, l := range r.letters {
		lines = append(lines, fmt.Sprintf("\n  dead letter %+v", l))
	}
	r.report(kind, "%s, partition %d, offset %d, %q%s",
		r.group.Name, r.partition, r.logged.Offset, r.logged.Value, strings.Join(lines, ""))
}

func (r *record) check() {
	if r.logged.Value != "" && !r.logged.Committed {
		r.counts.Aborted++
	}
	switch {
	case slices.ContainsFunc(r.deliveries, func(d *delivery) bool { return d.Value != r.logged.Value }):
		r.fail(WrongRecord)
	case slices.ContainsFunc(r.letters, func(l Letter) bool { return l.Value != r.logged.Value }):
		r.fail(WrongLetter)
	case r.logged.Value == "":
	case r.logged.Committed || !r.group.ReadCommitted:
		slices.SortStableFunc(r.acks, func(a, b *ack) int { return cmp.Compare(a.Sent, b.Sent) })
		slices.SortStableFunc(r.deliveries, func(a, b *delivery) int { return cmp.Compare(a.Count, b.Count) })
		for _, d := range r.deliveries {
			r.traceLock(d)
		}
		kind := cmp.Or(r.checkFinality(), r.checkPairs(), r.checkCounts(), r.checkFate(), r.checkLetters())
		if kind != "" {
			r.fail(kind)
		}
	case len(r.deliveries) > 0:
		r.fail(AbortedRead)
	}
}

// traceLock sets d.until and d.ended.
func (r *record) traceLock(d *delivery) {
	expiry, epochEnd, acknowledged := d.Sent+r.group.Lock, r.epochEnd(d.Sent), forever
	for _, a := range r.acks {
		// A request's acknowledgements precede its fetch.
		if a.Member != d.Member || a.Exchange == d.Exchange {
			continue
		}
		settledBefore := a.Done <= d.Sent && (!a.Lost || a.Done+lateMax <= d.Sent)
		if settledBefore {
			continue
		}
		certain := a.confirmed() && a.Session == d.Session && a.Sent >= d.Done && a.Done < min(expiry, epochEnd)
		if a.kind != Renew {
			acknowledged = a.Sent
			if certain {
				d.ended = a
			}
			break
		}
		if certain {
			expiry = a.Sent + r.group.Lock
			r.counts.Renewed++
		}
	}
	d.until = max(d.Sent, min(expiry, epochEnd, acknowledged, r.alive[d.Session]))
	r.counts.Deliveries++
	if d.until > d.Done {
		r.counts.Locks++
	}
	switch {
	case d.ended != nil && d.ended.kind == Release:
		r.counts.Released++
	case d.until == expiry:
		r.counts.Expired++
	case acknowledged == forever && epochEnd > expiry:
		r.counts.Abandoned++
	}
}

// checkFinality checks that no fetch acquires the record after a confirmed acceptance or rejection, whatever the fault.
func (r *record) checkFinality() Kind {
	for _, a := range r.acks {
		later := func(d *delivery) bool { return d.Sent >= a.Done || d.Exchange == a.Exchange }
		if a.kind.finishes() && a.confirmed() && slices.ContainsFunc(r.deliveries, later) {
			return Redelivered
		}
	}
	return ""
}

// checkPairs checks that any two deliveries can have happened in some order.
func (r *record) checkPairs() Kind {
	for i, a := range r.deliveries {
		for _, b := range r.deliveries[i+1:] {
			first := a
			second := b
			if b.Done < a.Done {
				first = b
				second = a
			}
			if kind := r.checkOrder(first, second); kind != "" && r.checkOrder(second, first) != "" {
				return kind
			}
		}
	}
	return ""
}

// checkOrder returns the rule that is violated if a was acquired before b.
func (r *record) checkOrder(a, b *delivery) Kind {
	switch {
	case b.Done < a.until:
		return HeldTwice
	case a.ended != nil && a.ended.kind.finishes():
		return Redelivered
	case b.Count <= a.Count && (a.ended != nil || b.Done <= r.epochEnd(a.Sent)): // A confirmed release is durable.
		return WrongCount
	}
	return ""
}

// checkCounts checks that the delivery counts are within the limit, and that a lost response explains each skipped one.
func (r *record) checkCounts() Kind {
	previous := 0
	for _, d := range r.deliveries {
		if d.Count < 1 || d.Count > r.group.DeliveriesMax || !r.mayHaveMissed(previous, d.Count-1, d.Done) {
			return WrongCount
		}
		if d.Count == previous {
			r.counts.Repeated++
		}
		previous = d.Count
	}
	return ""
}

// mayHaveMissed reports whether fetches without a result can have raised the delivery count from seen to target before
// the given time.
func (r *record) mayHaveMissed(seen, target int, before time.Duration) bool {
	if seen >= target {
		return true
	}
	after := forever
	for _, d := range r.deliveries {
		if d.Count == seen {
			after = min(after, d.until)
		}
	}
	if seen == 0 {
		after = r.Writes[r.logged.Value].Sent
	}
	for _, s := range r.unseen {
		if s.Sent <= before && s.Done+lateMax >= after {
			seen++
		}
	}
	return seen >= target
}

// checkFate checks that the record was accepted or rejected, or has used up its deliveries.
func (r *record) checkFate() Kind {
	highest := 0
	latest := time.Duration(0)
	for _, d := range r.deliveries {
		highest = d.Count
		latest = max(latest, d.Done)
	}
	r.counts.Records++
	switch i := slices.IndexFunc(r.acks, func(a *ack) bool { return a.confirmed() && r.mayHaveFinished(a) }); {
	case i >= 0 && r.acks[i].kind == Accept:
		r.counts.Accepted++
	case i >= 0:
		r.counts.Rejected++
	case highest >= r.group.DeliveriesMax:
		r.counts.Exhausted++
	case slices.ContainsFunc(r.acks, r.mayHaveFinished):
		r.counts.MaybeAcknowledged++
	default:
		passed := slices.IndexFunc(r.positions, func(p Position) bool {
			return p.Sent >= latest && p.Start > r.logged.Offset
		})
		if passed < 0 {
			return "" // The record is still waiting, which checkEnd reports.
		}
		if !r.mayHaveMissed(highest, r.group.DeliveriesMax, r.positions[passed].Done) {
			return Lost
		}
		r.counts.MaybeExhausted++
	}
	return ""
}

// mayHaveFinished reports whether an acknowledgement can be the reason that the record is finished. That requires that
// its member can have been the last to receive the record.
func (r *record) mayHaveFinished(a *ack) bool {
	return a.kind.finishes() && !among(refusals, a.code) && slices.ContainsFunc(r.deliveries, func(own *delivery) bool {
		return own.Member == a.Member && own.Sent <= a.Done+lateMax &&
			!slices.ContainsFunc(r.deliveries, func(d *delivery) bool { return d != own && d.until > own.Done })
	})
}
