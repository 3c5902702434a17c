package diagnose

import (
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// The heap bytes that a coordinator uses for a transactional id, a consumer group and a committed offset.
//
// They were measured on a warm broker of Kafka 4.3.1 with JDK 17, for 10,000 names of 50 bytes. Each is the difference
// between two class histograms, without the samples that the broker's metrics keep.
const (
	transactionalIDBytes = 340
	// groupBytes applies to the classic group protocol. With the consumer protocol, a group takes up to twice as much.
	// A group that only commits offsets, without members, takes 800 bytes.
	groupBytes  = 1250
	offsetBytes = 120
)

const (
	keyOffsetsRetention = "offsets.retention.minutes"
	// coordinatorPartitions is the default number of partitions of both coordinator topics.
	coordinatorPartitions = 50
	// Continued growth suggests a leak once there are at least namesMany transactional ids or groups. Deploying a new
	// application creates fewer, and a restart creates none.
	namesMany = 200
)

// coordinatorTopics lists the internal topics that store transactional ids and consumer groups.
var coordinatorTopics = map[evidence.Kind]string{
	evidence.TransactionalIDs: "__transaction_state", evidence.ConsumerGroups: "__consumer_offsets",
}

// coordinatorShares returns the fraction of all transactional ids, and of all groups, that each broker coordinates.
// That is the fraction of the internal topic's partitions that it leads. If the leaders are unknown, up to
// coordinatorPartitions brokers get equal shares.
func (f *findings) coordinatorShares() map[evidence.Kind]map[int32]float64 {
	out := map[evidence.Kind]map[int32]float64{}
	for kind, topic := range coordinatorTopics {
		var leaders []int32
		for _, p := range f.partitions[topic] {
			if p.Leader >= 0 {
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

// spread divides p, the transactional ids or groups of the whole cluster, among their coordinators. It adds each
// broker's share to loads.
func (f *findings) spread(loads map[int32]*load, kind evidence.Kind, p pile) {
	if p.count <= 0 && p.rate <= 0 {
		return
	}
	for id, part := range f.coordinators[kind] {
		loadAt(loads, id).of(kind).add(p, part)
	}
}

// LifeOfNames returns how long a coordinator keeps a transactional id or a group that is not used again.
func LifeOfNames(s *evidence.Scan, kind evidence.Kind) time.Duration {
	life, _ := lifeOfNames(s, kind)
	return life
}

// lifeOfNames is like LifeOfNames, and also reports whether the time is an assumed default.
func lifeOfNames(s *evidence.Scan, kind evidence.Kind) (life time.Duration, assumed bool) {
	keys := []string{keyTransactionalExpiration, keyRedpandaExpiration}
	unit := time.Millisecond
	if kind == evidence.ConsumerGroups {
		keys = []string{keyOffsetsRetention}
		unit = time.Minute
	}
	for _, given := range []evidence.Given{{}, s.Given} { // A value that was read takes precedence, under either key.
		for _, key := range keys {
			if v := settingOf(s.Brokers, given, key); v.found {
				return time.Duration(min(v.number*float64(unit), float64(lifeMax))), false
			}
		}
	}
	return week, true
}

// transactionalIDsOf returns the transactional ids of a topic's leak. They follow the topic's trend, with their own
// lifetime. Ids outlive producer entries, so the topic's entries give a lower bound.
func (f *findings) transactionalIDsOf(t *topicFacts, entries float64) pile {
	if t.newTransactional == 0 {
		return pile{}
	}
	part := share{float64(t.newTransactional), float64(t.newborn)}.of() / t.fanOut
	forecast := t.trend.forecast(LifeOfNames(f.scan, evidence.TransactionalIDs))
	return t.trend.pile(forecast, part, finite(part*max(entries, forecast.Held(0))), transactionalIDBytes)
}

// leftover returns the findings on transactional ids or on groups.
func (f *findings) leftover(kind evidence.Kind) Leftover {
	if i := slices.IndexFunc(f.leftovers, func(l Leftover) bool { return l.Kind == kind }); i >= 0 {
		return f.leftovers[i]
	}
	return Leftover{Kind: kind, Basis: evidence.Unchecked, RateBasis: evidence.Unchecked}
}

// addLeftovers estimates the cluster's transactional ids and consumer groups, and records in f whether they leak. It
// also adds their memory use to loads, by coordinator.
func (f *findings) addLeftovers(loads map[int32]*load) {
	f.unattributed = map[evidence.Kind]map[int32]*load{}
	for _, kind := range kinds[1:] {
		l := Leftover{Kind: kind, Basis: evidence.Unchecked, RateBasis: evidence.Unchecked}
		l.life, l.LifeAssumed = lifeOfNames(f.scan, kind)
		l.Key = keyOffsetsRetention
		l.BytesEach = groupBytes + offsetBytes
		var ofTopics pile
		if kind == evidence.TransactionalIDs {
			l.Key = keyTransactionalExpiration
			l.BytesEach = transactionalIDBytes
			ofTopics = f.idsOfTopics(&l)
		}
		f.addTally(&l)
		all := f.traceLeftover(&l, ofTopics)
		count := all.count
		rate := all.rate
		l.LifeSeconds = l.life.Seconds()
		f.spread(loads, kind, all)
		// Deploying an application also creates transactional ids or groups. Growth therefore proves a leak only if
		// many existing ids or groups share a name prefix with the new ones. Without growth, they count as a leak only
		// if they already take much of a heap.
		sawGrowth := rate*l.measured.Seconds() >= counterEnough
		mayShareWithMany := l.Count-l.settled >= namesMany || !complete(l.Basis)
		many := count-l.settled >= youngBirths || (sawGrowth && mayShareWithMany)
		proven := many && f.matters(&l, count, rate)
		if !proven && count >= youngBirths {
			proven = f.matters(&l, count, 0)
		}
		if !proven && many && l.trend.recorded() {
			proven = f.pileMatters(kind, all)
		}
		l.suspect = (l.growing || (many && l.PerSecond > 0)) && f.matters(&l, count, l.PerSecond)
		i := slices.IndexFunc(f.ranked, func(t *topicFacts) bool { return t.transactional })
		explained := share{ofTopics.at(l.life) / transactionalIDBytes, all.at(l.life) / l.BytesEach}
		attributed := i >= 0 && (!explained.known() || explained.of() >= explainedEnough)
		if proven && attributed && !l.Leaks {
			f.ranked[i].leak = realLeak // Too many ids for an application restart, which reuses its transactional ids.
		}
		l.Leaks = l.Leaks || proven
		l.Unattributed = l.Leaks && !attributed
		if l.Unattributed {
			var rest pile
			rest.add(all, 1-explained.of())
			f.unattributed[kind] = map[int32]*load{}
			f.spread(f.unattributed[kind], kind, rest)
		}
		f.leftovers = append(f.leftovers, l)
	}
}

// matters reports whether the given number and creation rate of transactional ids or groups exceed ordinary use.
func (f *findings) matters(l *Leftover, count, rate float64) bool {
	return f.pileMatters(l.Kind, f.tallied(count, rate, l.life).pileAt(count, l.life, l.BytesEach))
}

func (f *findings) pileMatters(kind evidence.Kind, p pile) bool {
	loads := map[int32]*load{}
	f.spread(loads, kind, p)
	return p.rate >= harmlessRate || f.peakShare(loads) >= harmlessShare
}

// traceLeftover returns the pile of transactional ids or groups, and sets the rate in l to that of its trend. The trend
// comes from the coordinators' logs, or else from the topics if it has a rhythm there, or else from the tally.
func (f *findings) traceLeftover(l *Leftover, ofTopics pile) pile {
	now := present{witnessed: len(f.missing) == 0 && complete(l.RateBasis)}
	if l.growing && f.talliedRate(l.Kind)*l.measured.Seconds() >= newbornFew {
		now.pace.Activity = Running
		now.rate = l.PerSecond
		now.last = f.scan.Ended
	}
	var all pile
	c, shape := f.upToNow(curve.Of(f.histories[historyKey{l.Kind, ""}]...), now)
	if sustained(&shape) {
		l.trend = trendOf(c, shape, now, byHistory, true)
		f.allowHoliday(l.trend)
		forecast := l.trend.forecast(l.life)
		all = l.trend.pile(forecast, 1, forecast.Held(0), l.BytesEach)
	} else if l.Kind == evidence.TransactionalIDs {
		if i := slices.IndexFunc(f.ranked, (*topicFacts).leaksIDsInRhythm); i >= 0 {
			l.trend = f.ranked[i].trend
			all = ofTopics
		}
	}
	t := l.trend
	part := 1.0
	deletedAfterUse := l.Basis == evidence.Counted && all.count > 2*l.Count+youngBirths
	tooShortForCount := t != nil && l.Basis != evidence.Counted && t.Older && t.curve.To.Sub(t.curve.From) < l.life/2
	switch {
	case t == nil, deletedAfterUse, tooShortForCount:
		l.trend = f.tallied(l.Count, l.PerSecond*float64(order(l.growing)), l.life)
		return l.trend.pileAt(l.Count, l.life, l.BytesEach)
	case l.Basis == evidence.Counted:
		// The count corrects only the error of the samples, so a measured rate needs no correction. The count is also
		// low after an operator has deleted old groups.
		if isMeasured := now.rate > 0 && all.rate == now.rate; !isMeasured {
			least := 1 - changeSigmas*t.curve.Uncertainty(t.curve.From, t.curve.To)
			part = max(calibration(min(l.Count, all.count), all.count), least)
		}
	case all.count > l.Count || t.Bursts:
		l.Count = finite(all.count)
		l.Basis = evidence.Estimated
		l.At = f.scan.Ended
		l.How = "new ones within their lifetime, from samples of the logs"
	}
	l.PerSecond = finite(part * all.rate)
	l.growing = all.rate > 0
	l.settled = max(l.Count-all.count, 0)
	l.Curve = t.published()
	l.Onset = onsetOfShape(&t.Shape)
	l.Pace = &t.pace
	if all.rate != now.rate {
		l.RateBasis = evidence.Estimated
	}
	for i := range l.Curve.PerSecond {
		l.Curve.PerSecond[i] *= part
		if t.rate > 0 {
			l.Curve.PerSecond[i] *= all.rate / t.rate
		}
	}
	var out pile
	out.add(all, part)
	out.count = l.Count
	out.bytes = l.Count * l.BytesEach
	return out
}

// leaksIDsInRhythm reports whether a topic's producers have new transactional ids, at a rate that varies with the time.
func (t *topicFacts) leaksIDsInRhythm() bool {
	return t.transactional && t.trend.recorded() && (t.pace.Mean || t.trend.future.Repeats())
}

// talliedRate returns the rate at which the coordinators got new ids or groups during the scan.
func (f *findings) talliedRate(kind evidence.Kind) float64 {
	return finite(f.scan.Tally(kind).PerSecond)
}

// idsOfTopics estimates the number and growth of transactional ids from the records of the sampled topics. It returns
// the estimate, and also stores it in l. Ids that never write to those topics are missed.
func (f *findings) idsOfTopics(l *Leftover) (all pile) {
	for _, t := range f.listed() {
		all.add(t.ids, 1)
		l.Leaks = l.Leaks || (t.transactional && t.leak == realLeak)
	}
	if all.count > 0 || all.rate > 0 {
		l.Count = finite(all.count)
		l.PerSecond = finite(all.rate)
		l.growing = all.rate > 0
		l.At = f.scan.Ended
		l.Basis = evidence.Estimated
		l.RateBasis = evidence.AtLeast
		l.How = "new transactional producers in the sampled topics"
	}
	return all
}

// addTally updates the estimate in l with the count and rate that the scan obtained from the coordinators, if any.
func (f *findings) addTally(l *Leftover) {
	t := f.scan.Tally(l.Kind)
	bounded := func(n float64) float64 { return math.Max(math.Min(finite(n), 1e15), 0) }
	l.Prefix = t.Prefix
	l.settled = bounded(t.Settled)
	if t.OffsetsEach > 0 {
		l.BytesEach = groupBytes + bounded(t.OffsetsEach)*offsetBytes
	}
	// Lower the mean lifetime to account for groups without committed offsets. Once such a group is empty, its
	// coordinator removes it at the next expiry check.
	uncommitted := math.Min(bounded(t.Uncommitted), 1)
	l.life = min(l.life, scaled(l.life, 1-uncommitted)+scaled(checkInterval, uncommitted))
	raisesEstimate := t.Basis == evidence.AtLeast && t.Count >= l.Count
	if t.Basis == evidence.Counted || t.Basis == evidence.Estimated || raisesEstimate {
		l.Count = bounded(t.Count)
		l.Basis = t.Basis
		l.At = t.At
		l.How = t.How
	}
	l.measured = max(t.Measured(), 0)
	if l.measured == 0 {
		return
	}
	// Keep the rate estimated from the topics' records if the coordinators' rate may be too low, as it is while a
	// broker is frozen.
	rate := bounded(t.PerSecond)
	credible := t.RateBasis != evidence.AtLeast && len(f.missing) == 0 && rate >= explainedEnough*l.PerSecond
	if rate >= l.PerSecond || credible {
		l.PerSecond = rate
	}
	l.RateBasis = t.RateBasis
	if l.RateBasis == "" {
		l.RateBasis = evidence.Estimated
	}
	l.growing = l.growing || l.PerSecond*l.measured.Seconds() >= newbornFew
}
