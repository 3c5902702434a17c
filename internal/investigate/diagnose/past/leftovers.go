package past

import (
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// The heap bytes that a coordinator uses for a transactional id, a consumer group and a committed offset.
//
// They were measured on a warm broker of Kafka 4.3.1 with JDK 17, for 10,000 names of 50 bytes. Each is the difference
// between two class histograms, without the samples that the broker's metrics keep.
const (
	TransactionalIDBytes = 340
	// groupBytes applies to the classic group protocol. With the consumer protocol, a group takes up to twice as much.
	// A group that only commits offsets, without members, takes 800 bytes.
	groupBytes  = 1250
	OffsetBytes = 120
)

const (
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

// Leftover summarizes either the transactional ids or the consumer groups of the whole cluster.
type Leftover struct {
	Kind  evidence.Kind  `json:"kind"`
	Count float64        `json:"count"`
	Basis evidence.Basis `json:"basis"` // how Count was obtained
	At    time.Time      `json:"at,omitzero"`
	// PerSecond is the rate at which ids or groups are created. It is meaningless if RateBasis is "unchecked".
	PerSecond   float64        `json:"per_second"`
	RateBasis   evidence.Basis `json:"rate_basis"`
	BytesEach   float64        `json:"bytes_each"`
	LifeSeconds float64        `json:"life_seconds"`
	Key         string         `json:"key"` // the setting that determines LifeSeconds
	Prefix      string         `json:"prefix,omitempty"`
	How         string         `json:"how,omitempty"`
	// LifeAssumed is set if Key was neither read nor given, so that LifeSeconds rests on its default.
	LifeAssumed bool `json:"life_assumed,omitempty"`
	// Leaks is set if the ids or groups are so numerous, or are created so fast, that they count as a leak.
	Leaks bool `json:"leaks"`
	// Unattributed is set if the ids or groups leak, but no suspect topic accounts for them. They are then reported as
	// a separate leak, and HeapShare is their share of all leaked memory.
	Unattributed bool    `json:"unattributed,omitempty"`
	HeapShare    float64 `json:"heap_share,omitempty"`
	// Curve, Onset and Pace are missing unless the coordinators' logs show a leak over time.
	Curve *Curve `json:"curve,omitempty"`
	Onset *Onset `json:"onset,omitempty"`
	Pace  *Pace  `json:"pace,omitempty"`

	All, Rest curve.Pile    `json:"-"` // of the cluster; rest is the part that is Unattributed
	Trend     *Trend        `json:"-"` // not recorded if nothing shows the ids or groups over time
	Life      time.Duration `json:"-"` // LifeSeconds
	Measured  time.Duration `json:"-"` // how long the scan measured the rate at the coordinators; 0 if it did not
	settled   float64       // ids or groups that are no sign of a leak, because no new one shares their name prefix
	Growing   bool          `json:"-"` // new ids or groups were seen, so the heap forecast uses PerSecond
	// ids or groups are created fast enough to suspect a leak, even if Leaks is false
	Suspect bool `json:"-"`
}

// Stopped reports whether the scan could have seen new ids or groups, and saw none.
func (l *Leftover) Stopped() bool { return Conclusive(l.RateBasis) && l.PerSecond <= 0 }

// Conclusive reports whether a figure with this basis could have shown a leak.
func Conclusive(b evidence.Basis) bool { return b != evidence.Unchecked && b != evidence.AtLeast }

// coordinatorShares returns the fraction of all transactional ids, and of all groups, that each broker coordinates.
// That is the fraction of the internal topic's partitions that it leads. If the leaders are unknown, up to
// coordinatorPartitions brokers get equal shares.
func (in *Input) coordinatorShares() map[evidence.Kind]map[int32]float64 {
	out := map[evidence.Kind]map[int32]float64{}
	for kind, topic := range coordinatorTopics {
		var leaders []int32
		for _, p := range in.Partitions[topic] {
			if p.Leader >= 0 {
				leaders = append(leaders, p.Leader)
			}
		}
		if len(leaders) == 0 {
			for i := range in.Scan.Brokers[:min(len(in.Scan.Brokers), coordinatorPartitions)] {
				leaders = append(leaders, in.Scan.Brokers[i].ID)
			}
		}
		out[kind] = map[int32]float64{}
		for _, id := range leaders {
			out[kind][id] += 1 / float64(len(leaders))
		}
	}
	return out
}

// Spread divides p, the transactional ids or groups of the whole cluster, among their coordinators. It adds each
// broker's share to loads.
func (in *Input) Spread(loads map[int32]*curve.Load, kind evidence.Kind, p curve.Pile) {
	if p.Count <= 0 && p.Rate <= 0 {
		return
	}
	for id, part := range in.coordinators[kind] {
		curve.LoadAt(loads, id).Of(kind).Add(p, part)
	}
}

// transactionalIDsOf returns the transactional ids of a topic's leak. They follow the topic's trend, with their own
// lifetime. Ids outlive producer entries, so the topic's entries give a lower bound.
func (in *Input) transactionalIDsOf(t *Topic, entries float64) curve.Pile {
	if t.NewTransactional == 0 {
		return curve.Pile{}
	}
	part := calc.Share{Part: float64(t.NewTransactional), Whole: float64(t.Newborn)}.Of() / t.FanOut
	forecast := t.Trend.forecast(setup.LifeOfNames(in.Scan, evidence.TransactionalIDs))
	return t.Trend.Pile(forecast, part, calc.Finite(part*max(entries, forecast.Held(0))), TransactionalIDBytes)
}

// Leftover returns the findings on transactional ids or on groups.
func (f *Facts) Leftover(kind evidence.Kind) Leftover {
	if i := slices.IndexFunc(f.Leftovers, func(l Leftover) bool { return l.Kind == kind }); i >= 0 {
		return f.Leftovers[i]
	}
	return Leftover{Kind: kind, Basis: evidence.Unchecked, RateBasis: evidence.Unchecked}
}

// leftoverOf estimates the cluster's transactional ids or consumer groups, and decides whether they leak. If they prove
// the leak of a topic that was only suspected, it also returns that topic.
func (f *Facts) leftoverOf(kind evidence.Kind) (l Leftover, topic *Topic) {
	l = Leftover{Kind: kind, Basis: evidence.Unchecked, RateBasis: evidence.Unchecked}
	l.Life, l.LifeAssumed = setup.ReadLifeOfNames(f.Scan, kind)
	l.Key = setup.KeyOffsetsRetention
	l.BytesEach = groupBytes + OffsetBytes
	var ofTopics curve.Pile
	if kind == evidence.TransactionalIDs {
		l.Key = setup.KeyTransactionalExpiration
		l.BytesEach = TransactionalIDBytes
		ofTopics = f.idsOfTopics(&l)
	}
	f.addTally(&l)
	all := f.traceLeftover(&l, ofTopics)
	count := all.Count
	rate := all.Rate
	l.LifeSeconds = l.Life.Seconds()
	l.All = all
	// Deploying an application also creates transactional ids or groups. Growth therefore proves a leak only if
	// many existing ids or groups share a name prefix with the new ones. Without growth, they count as a leak only
	// if they already take much of a heap.
	sawGrowth := rate*l.Measured.Seconds() >= counterEnough
	mayShareWithMany := l.Count-l.settled >= namesMany || !Conclusive(l.Basis)
	many := count-l.settled >= YoungBirths || (sawGrowth && mayShareWithMany)
	proven := many && f.Matters(&l, count, rate)
	if !proven && count >= YoungBirths {
		proven = f.Matters(&l, count, 0)
	}
	if !proven && many && l.Trend.Recorded() {
		proven = f.pileMatters(kind, all)
	}
	l.Suspect = (l.Growing || (many && l.PerSecond > 0)) && f.Matters(&l, count, l.PerSecond)
	i := slices.IndexFunc(f.Suspected(), func(t *Topic) bool { return t.Transactional })
	explained := calc.Share{Part: ofTopics.At(l.Life) / TransactionalIDBytes, Whole: all.At(l.Life) / l.BytesEach}
	attributed := i >= 0 && (!explained.Known() || explained.Of() >= ExplainedEnough)
	if proven && attributed && !l.Leaks {
		topic = f.Suspected()[i] // Too many ids for an application restart, which reuses its transactional ids.
	}
	l.Leaks = l.Leaks || proven
	l.Unattributed = l.Leaks && !attributed
	if l.Unattributed {
		l.Rest.Add(all, 1-explained.Of())
	}
	return l, topic
}

// Matters reports whether the given number and creation rate of transactional ids or groups exceed ordinary use.
func (in *Input) Matters(l *Leftover, count, rate float64) bool {
	return in.pileMatters(l.Kind, in.Tallied(count, rate, l.Life).PileAt(count, l.Life, l.BytesEach))
}

func (in *Input) pileMatters(kind evidence.Kind, p curve.Pile) bool {
	loads := map[int32]*curve.Load{}
	in.Spread(loads, kind, p)
	return p.Rate >= HarmlessRate || in.peakShare(loads) >= harmlessShare
}

// traceLeftover returns the pile of transactional ids or groups, and sets the rate in l to that of its trend. The trend
// comes from the coordinators' logs, or else from the topics if it has a rhythm there, or else from the tally.
func (f *Facts) traceLeftover(l *Leftover, ofTopics curve.Pile) curve.Pile {
	now := present{witnessed: len(f.Missing) == 0 && Conclusive(l.RateBasis)}
	if l.Growing && f.TalliedRate(l.Kind)*l.Measured.Seconds() >= NewbornFew {
		now.pace.Activity = Running
		now.rate = l.PerSecond
		now.last = f.Scan.Ended
	}
	var all curve.Pile
	c, shape := f.upToNow(curve.Of(f.Histories[HistoryKey{l.Kind, ""}]...), now)
	if sustained(&shape) {
		l.Trend = f.trendOf(c, shape, now, byHistory, true)
		forecast := l.Trend.forecast(l.Life)
		all = l.Trend.Pile(forecast, 1, forecast.Held(0), l.BytesEach)
	} else if l.Kind == evidence.TransactionalIDs {
		if i := slices.IndexFunc(f.Suspected(), (*Topic).leaksIDsInRhythm); i >= 0 {
			l.Trend = f.Suspected()[i].Trend
			all = ofTopics
		}
	}
	t := l.Trend
	part := 1.0
	deletedAfterUse := l.Basis == evidence.Counted && all.Count > 2*l.Count+YoungBirths
	tooShortForCount := t != nil && l.Basis != evidence.Counted && t.Older && t.Curve.To.Sub(t.Curve.From) < l.Life/2
	switch {
	case t == nil, deletedAfterUse, tooShortForCount:
		l.Trend = f.Tallied(l.Count, l.PerSecond*float64(calc.OneIf(l.Growing)), l.Life)
		return l.Trend.PileAt(l.Count, l.Life, l.BytesEach)
	case l.Basis == evidence.Counted:
		// The count corrects only the error of the samples, so a measured rate needs no correction. The count is also
		// low after an operator has deleted old groups.
		if isMeasured := now.rate > 0 && all.Rate == now.rate; !isMeasured {
			least := 1 - changeSigmas*t.Curve.Uncertainty(t.Curve.From, t.Curve.To)
			part = max(Calibration(min(l.Count, all.Count), all.Count), least)
		}
	case all.Count > l.Count || t.Bursts:
		l.Count = calc.Finite(all.Count)
		l.Basis = evidence.Estimated
		l.At = f.Scan.Ended
		l.How = "new ones within their lifetime, from samples of the logs"
	}
	l.PerSecond = calc.Finite(part * all.Rate)
	l.Growing = all.Rate > 0
	l.settled = max(l.Count-all.Count, 0)
	l.Curve = t.Published()
	l.Onset = onsetOfShape(&t.Shape)
	l.Pace = &t.Pace
	if all.Rate != now.rate {
		l.RateBasis = evidence.Estimated
	}
	for i := range l.Curve.PerSecond {
		l.Curve.PerSecond[i] *= part
		if t.rate > 0 {
			l.Curve.PerSecond[i] *= all.Rate / t.rate
		}
	}
	var out curve.Pile
	out.Add(all, part)
	out.Count = l.Count
	out.Bytes = l.Count * l.BytesEach
	return out
}

// leaksIDsInRhythm reports whether a topic's producers have new transactional ids, at a rate that varies with the time.
func (t *Topic) leaksIDsInRhythm() bool {
	return t.Transactional && t.Trend.Recorded() && (t.Pace.Mean || t.Trend.Future.Repeats())
}

// TalliedRate returns the rate at which the coordinators got new ids or groups during the scan.
func (in *Input) TalliedRate(kind evidence.Kind) float64 {
	return calc.Finite(in.Scan.Tally(kind).PerSecond)
}

// idsOfTopics estimates the number and growth of transactional ids from the records of the sampled topics. It returns
// the estimate, and also stores it in l. Ids that never write to those topics are missed.
func (f *Facts) idsOfTopics(l *Leftover) (all curve.Pile) {
	for _, t := range slices.Concat(f.Suspected(), f.MinorTopics()) {
		all.Add(t.ids, 1)
		l.Leaks = l.Leaks || (t.Transactional && t.Leak == RealLeak)
	}
	if all.Count > 0 || all.Rate > 0 {
		l.Count = calc.Finite(all.Count)
		l.PerSecond = calc.Finite(all.Rate)
		l.Growing = all.Rate > 0
		l.At = f.Scan.Ended
		l.Basis = evidence.Estimated
		l.RateBasis = evidence.AtLeast
		l.How = "new transactional producers in the sampled topics"
	}
	return all
}

// addTally updates the estimate in l with the count and rate that the scan obtained from the coordinators, if any.
func (in *Input) addTally(l *Leftover) {
	t := in.Scan.Tally(l.Kind)
	bounded := func(n float64) float64 { return math.Max(math.Min(calc.Finite(n), 1e15), 0) }
	l.Prefix = t.Prefix
	l.settled = bounded(t.Settled)
	if t.OffsetsEach > 0 {
		l.BytesEach = groupBytes + bounded(t.OffsetsEach)*OffsetBytes
	}
	// Lower the mean lifetime to account for groups without committed offsets. Once such a group is empty, its
	// coordinator removes it at the next expiry check.
	uncommitted := math.Min(bounded(t.Uncommitted), 1)
	l.Life = min(l.Life, calc.Scaled(l.Life, 1-uncommitted)+calc.Scaled(setup.CheckInterval, uncommitted))
	raisesEstimate := t.Basis == evidence.AtLeast && t.Count >= l.Count
	if t.Basis == evidence.Counted || t.Basis == evidence.Estimated || raisesEstimate {
		l.Count = bounded(t.Count)
		l.Basis = t.Basis
		l.At = t.At
		l.How = t.How
	}
	l.Measured = max(t.Measured(), 0)
	if l.Measured == 0 {
		return
	}
	// Keep the rate estimated from the topics' records if the coordinators' rate may be too low, as it is while a
	// broker is frozen.
	rate := bounded(t.PerSecond)
	credible := t.RateBasis != evidence.AtLeast && len(in.Missing) == 0 && rate >= ExplainedEnough*l.PerSecond
	if rate >= l.PerSecond || credible {
		l.PerSecond = rate
	}
	l.RateBasis = t.RateBasis
	if l.RateBasis == "" {
		l.RateBasis = evidence.Estimated
	}
	l.Growing = l.Growing || l.PerSecond*l.Measured.Seconds() >= NewbornFew
}
