package diagnose

import (
	"math"
	"slices"

	"ottla/internal/investigate/evidence"
)

// The bytes that a coordinator keeps for each item. docs/internals/measurements.md has the method.
const (
	transactionalIDBytes = 340
	groupBytes           = 1250 // with the classic protocol; a group of the consumer protocol takes up to twice as much
	offsetBytes          = 120
)

const (
	keyOffsetsRetention = "offsets.retention.minutes"
	// coordinatorPartitions is the default number of partitions of both coordinator topics.
	coordinatorPartitions = 50
	// namesMany is more new transactional ids or groups than a first deployment creates. A restart creates new producer
	// ids, but no new names.
	namesMany = 200
)

// coordinatorTopics maps each kind to the topic whose leaders keep it.
var coordinatorTopics = map[evidence.Kind]string{
	evidence.TransactionalIDs: "__transaction_state", evidence.ConsumerGroups: "__consumer_offsets",
}

// coordinatorShares returns each broker's share of the transactional ids and of the groups. Their names are hashed over
// the partitions of one topic. If that topic is not visible, the first brokers are taken to have equal shares.
func (f *findings) coordinatorShares() map[evidence.Kind]map[int32]float64 {
	out := map[evidence.Kind]map[int32]float64{}
	for kind, topic := range coordinatorTopics {
		var leaders []int32
		for _, p := range f.partitions[topic] {
			if p.Leader >= 0 && !f.scan.Remains {
				leaders = append(leaders, p.Leader)
			}
		}
		if len(leaders) == 0 {
			for i := range f.scan.Brokers[:min(len(f.scan.Brokers), coordinatorPartitions)] {
				leaders = append(leaders, f.scan.Brokers[i].ID)
			}
		}
		out[kind] = map[int32]float64{}
		for _, id := range leaders {
			out[kind][id] += 1 / float64(len(leaders))
		}
	}
	return out
}

// spread divides a cluster-wide pile among the coordinators, and adds each share to that broker's load.
func (f *findings) spread(loads map[int32]*load, kind evidence.Kind, p pile) {
	if p.count <= 0 && p.rate <= 0 {
		return
	}
	for id, part := range f.coordinators[kind] {
		loadAt(loads, id).of(kind).add(p, part)
	}
}

// lifeOfKind returns the seconds for which a coordinator keeps a transactional id or a group that is not used again.
func lifeOfKind(s *evidence.Scan, kind evidence.Kind) float64 {
	if kind == evidence.ConsumerGroups {
		if v := valueOf(s.Brokers, keyOffsetsRetention); v.found {
			return math.Min(v.number*60, lifeMax.Seconds())
		}
		return week.Seconds()
	}
	for _, key := range []string{keyTransactionalExpiration, keyRedpandaExpiration} {
		if v := valueOf(s.Brokers, key); v.found {
			return v.number / 1000
		}
	}
	return week.Seconds()
}

// transactionalIDsOf estimates how many transactional ids a topic's new producers have left, and their rate. The ids
// outlive the entries, so only the leak's age gives their number. If that is unknown, the entries are a lower bound.
func (f *findings) transactionalIDsOf(t *topicFacts) (count, rate float64) {
	part := share{float64(t.newTransactional), float64(t.newborn)}.of()
	if part == 0 {
		return 0, 0
	}
	count = math.Max(f.live(t).count, 0)
	if !math.IsInf(f.age(t, t.over), 1) {
		count = math.Max(count, t.whileActive*f.activeSeconds(t, lifeOfKind(f.scan, evidence.TransactionalIDs)))
	}
	if t.span == 0 || t.span >= spanLeast {
		rate = t.births
	}
	return finite(part * count / t.fanOut()), part * rate
}

// leftover returns the findings on transactional ids or on groups.
func (f *findings) leftover(kind evidence.Kind) Leftover {
	if i := slices.IndexFunc(f.leftovers, func(l Leftover) bool { return l.Kind == kind }); i >= 0 {
		return f.leftovers[i]
	}
	return Leftover{Kind: kind, Basis: evidence.Unchecked, RateBasis: evidence.Unchecked}
}

// addLeftovers finds the transactional ids and groups of the cluster, and adds them to the loads of their coordinators.
func (f *findings) addLeftovers(loads map[int32]*load) {
	f.unattributed = map[evidence.Kind]map[int32]*load{}
	for _, kind := range kinds[1:] {
		l := Leftover{Kind: kind, Basis: evidence.Unchecked, RateBasis: evidence.Unchecked, LifeSeconds: lifeOfKind(f.scan, kind)}
		l.Key, l.BytesEach = keyOffsetsRetention, groupBytes+offsetBytes
		var ofTopics pile
		if kind == evidence.TransactionalIDs {
			l.Key, l.BytesEach = keyTransactionalExpiration, transactionalIDBytes
			ofTopics = f.idsOfTopics(&l)
		}
		f.addTally(&l)
		count, rate := l.Count, 0.0
		if l.Basis == evidence.AtMost { // An upper bound does not show that so many exist.
			count = math.Min(ofTopics.count, l.Count)
		}
		if l.growing {
			rate = l.PerSecond
		}
		all := pileOf(count, rate, l.LifeSeconds, l.BytesEach)
		f.spread(loads, kind, all)
		// A deployment also adds names. A leak requires many that are like the new ones, or a large pile.
		many := count-l.settled >= youngBirths || rate*l.seconds >= counterEnough && (l.Count-l.settled >= namesMany || !complete(l.Basis))
		proven := many && f.matters(&l, count, rate) || count >= youngBirths && f.matters(&l, count, 0)
		l.suspect = (l.growing || many && l.PerSecond > 0) && f.matters(&l, count, l.PerSecond)
		i := slices.IndexFunc(f.ranked, func(t *topicFacts) bool { return t.transactional })
		attributed := i >= 0 && ofTopics.at(math.Inf(1)) >= explainedEnough*all.at(math.Inf(1))
		if proven && attributed && !l.Leaks {
			f.ranked[i].leak = realLeak // The count rules out a restart, which reuses its transactional ids.
		}
		l.Leaks = l.Leaks || proven
		if l.Unattributed = l.Leaks && !attributed; l.Unattributed {
			all.add(ofTopics, -1)
			f.unattributed[kind] = map[int32]*load{}
			f.spread(f.unattributed[kind], kind, pileOf(math.Max(all.count, 0), math.Max(all.rate, 0), l.LifeSeconds, l.BytesEach))
		}
		f.leftovers = append(f.leftovers, l)
	}
}

// matters reports whether so many ids or groups, with new ones at this rate, are more than ordinary use.
func (f *findings) matters(l *Leftover, count, rate float64) bool {
	loads := map[int32]*load{}
	f.spread(loads, l.Kind, pileOf(count, rate, l.LifeSeconds, l.BytesEach))
	return !f.harmless(rate, loads)
}

// idsOfTopics estimates the transactional ids from the sampled topics, stores the estimate in l, and returns it as a
// pile. It misses ids that write to other topics or to none.
func (f *findings) idsOfTopics(l *Leftover) (all pile) {
	for _, t := range f.listed() {
		count, rate := f.transactionalIDsOf(t)
		all.add(pileOf(count, rate, l.LifeSeconds, l.BytesEach), 1)
		l.Leaks = l.Leaks || t.transactional && t.leak == realLeak
	}
	if all.count > 0 || all.rate > 0 {
		l.Count, l.PerSecond, l.growing, l.At = finite(all.count), finite(all.rate), all.rate > 0, f.scan.Ended
		l.Basis, l.RateBasis, l.How = evidence.Estimated, evidence.AtLeast, "new transactional producers in the sampled topics"
	}
	return all
}

// addTally refines l with the scan's direct count of its kind.
func (f *findings) addTally(l *Leftover) {
	i := slices.IndexFunc(f.scan.Tallies, func(t evidence.Tally) bool { return t.Kind == l.Kind })
	if i < 0 {
		return
	}
	t := &f.scan.Tallies[i]
	bounded := func(n float64) float64 { return math.Max(math.Min(finite(n), 1e15), 0) }
	l.Prefix, l.settled = t.Prefix, bounded(t.Settled)
	if t.OffsetsEach > 0 {
		l.BytesEach = groupBytes + bounded(t.OffsetsEach)*offsetBytes
	}
	// An empty group without offsets is dropped at the next check.
	uncommitted := math.Min(bounded(t.Uncommitted), 1)
	l.LifeSeconds = math.Min(l.LifeSeconds, (1-uncommitted)*l.LifeSeconds+uncommitted*checkInterval.Seconds())
	if t.Basis == evidence.Counted || t.Basis == evidence.Estimated || t.Basis == evidence.AtLeast && t.Count >= l.Count ||
		t.Basis == evidence.AtMost && l.Basis == evidence.Unchecked {
		l.Count, l.Basis, l.At, l.How = bounded(t.Count), t.Basis, t.At, t.How
	}
	if t.Seconds <= 0 {
		return
	}
	// Prefer the larger rate. While a broker is frozen, only the topics' earlier records show the true one.
	if rate := bounded(t.PerSecond); rate >= l.PerSecond || t.RateBasis != evidence.AtLeast && len(f.missing) == 0 && rate >= explainedEnough*l.PerSecond {
		l.PerSecond = rate
	}
	if l.RateBasis = t.RateBasis; l.RateBasis == "" {
		l.RateBasis = evidence.Estimated
	}
	l.seconds, l.growing = t.Seconds, l.growing || l.PerSecond*t.Seconds >= newbornFew
}
