package past

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// This file holds the history of the id counter, which is the total of all leaks. It completes the curves of topics
// where their records are deleted, or too many to sample. What no topic explains remains a suspicion.

const (
	// pidErrorPerBroker is how far the highest id in use may lag behind the counter: a block that a broker works on,
	// and one that it has fetched ahead (RPCProducerIdManager).
	pidErrorPerBroker = 2 * blockSize
	// Readings of the counter are kept a hundredth of their age apart, and at least readingsApart.
	readingsApart = 10 * time.Second
	// A producer that appears in a history has probably started within this share of the history's period before.
	appearanceShare = 0.1
	// A topic's curve is faint if between faintHitsMin and faintHitsMax reads have a new producer, and each of those
	// represents faintWeight others.
	faintHitsMin = 3
	faintHitsMax = 100
	faintWeight  = 1000
	// The counter shows the past of topics that take ownShareMin of its ids. Otherwise it shows the errors of the
	// others.
	ownShareMin = 0.3
	// The counter dates a leak that has ownPastShare of the ids of all leaks whose older records are deleted.
	ownPastShare = 0.9
	// A leak starts with the first interval of the counter that has startShare of its present rate.
	startShare = 0.2
	// excessFactor is the ratio between a day's sampled producers and its ids from which the samples are corrected.
	excessFactor = 1.3
	// inferredMax limits the slots that are inferred for all topics together.
	inferredMax = 200_000
)

// pidError is how far a reading of the counter may be off, in ids.
func pidError(ids evidence.IDModel, brokers int) int64 {
	if ids == evidence.IDsGlobal {
		return blockSize // a range that the one counter may be read ahead by
	}
	return pidErrorPerBroker * int64(min(max(brokers, 1), evidence.BrokersMax))
}

// idHistory is the past of the producer id counter.
type idHistory struct {
	points []evidence.ClockPoint // ascending in time and id, without the jumps of restarts
	Curve  *curve.Curve
	Off    float64 // see pidError
}

func (f *Facts) readIDs() idHistory {
	h := idHistory{
		points: spaced(ascending(f.sightings())),
		Curve:  &curve.Curve{},
		Off:    float64(pidError(f.Counter.Model, brokersOf(f.Scan))),
	}
	var slots []curve.Slot
	for i := 1; i < len(h.points); i++ {
		a := h.points[i-1]
		b := &h.points[i]
		// The number of producers across a restart is unknown.
		if jump := b.PID - a.PID - 1; jump >= evidence.RestartJump {
			for j := i; j < len(h.points); j++ {
				h.points[j].PID -= jump
			}
		}
		slots = append(slots, curve.Slot{
			From:  time.UnixMilli(a.Time),
			To:    time.UnixMilli(b.Time),
			Count: float64(b.PID - a.PID),
		})
	}
	if len(slots) > 0 {
		h.Curve = curve.OfSlots(slots[0].From, slots[len(slots)-1].To, slots...)
		h.Curve.Complete = float64(h.points[0].PID) <= h.Off
	}
	// Saved sweeps have counted the ids, so they take precedence unless the readings are more, and reach further back.
	if sweeps := f.Histories[HistoryKey{evidence.ProducerIDs, ""}]; sweeps != nil {
		if c := curve.Of(sweeps...); len(slots) == 0 || c.From.Before(h.Curve.From) || len(c.Slots()) > len(slots) {
			h.Curve = c
		}
	}
	return h
}

// sightings returns the ids of this cluster that were new at a known time, in the order of those times.
func (f *Facts) sightings() (all []evidence.ClockPoint) {
	if f.Counter.Model == evidence.IDsRandom || f.Counter.Model == evidence.IDsUnknown {
		return nil
	}
	most := f.Counter.counterMost(len(f.Scan.Brokers))
	until := f.Scan.Ended.Add(time.Hour).UnixMilli()
	add := func(p evidence.ClockPoint) {
		t := f.ByName[p.Topic]
		ofThisCluster := p.PID >= 0 && (most == 0 || p.PID <= most)
		plausibleTime := p.Time > 0 && p.Time <= until
		// A backdated topic would date its ids too early.
		if ofThisCluster && plausibleTime && (t == nil || t.backdated() == 0) {
			all = append(all, p)
		}
	}
	for i := range f.Scan.Histories {
		h := &f.Scan.Histories[i]
		highest := int64(0)
		for _, p := range h.IDs {
			add(p)
		}
		margin := calc.Scaled(min(h.Period(), calc.Week), appearanceShare)
		for _, x := range h.Samples {
			if x.New > 0 && x.PID > 0 {
				add(evidence.ClockPoint{Time: x.To, PID: x.PID, Topic: h.Topic, Partition: x.Partition})
			} else if len(h.IDs) == 0 && highest > 0 && x.PID > highest && evidence.Between(h.From, x.From) > margin {
				// The sample has no first batch, but an id above all earlier ones has probably started within the
				// margin. That does not hold at the start of a history, where old producers also appear first.
				off := margin.Milliseconds() / 2
				add(evidence.ClockPoint{
					Time:      x.From - off,
					PID:       x.PID,
					Error:     off,
					Topic:     h.Topic,
					Partition: x.Partition,
				})
			}
			highest = max(highest, x.PID)
		}
	}
	for _, t := range f.Topics {
		if t.Most >= 0 && t.Sample == t.topicSample {
			add(evidence.ClockPoint{Time: t.lastBirth, PID: t.Most, Topic: t.Name, Partition: -1})
		}
	}
	if f.Counter.probed {
		add(evidence.ClockPoint{Time: f.Scan.Ended.UnixMilli(), PID: f.Counter.most, Partition: -1})
	}
	slices.SortStableFunc(all, func(a, b evidence.ClockPoint) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.PID, b.PID))
	})
	return all
}

// ascending returns the longest subsequence whose ids do not fall. That omits backdated records, old producers that are
// new to a partition, and brokers that still use an old block.
func ascending(points []evidence.ClockPoint) (out []evidence.ClockPoint) {
	var ends []int // of the best subsequence of each length
	previous := make([]int, len(points))
	for i, p := range points {
		n := sort.Search(len(ends), func(n int) bool { return points[ends[n]].PID > p.PID })
		previous[i] = -1
		if n > 0 {
			previous[i] = ends[n-1]
		}
		if n == len(ends) {
			ends = append(ends, i)
		}
		ends[n] = i
	}
	if len(ends) == 0 {
		return nil
	}
	for i := ends[len(ends)-1]; i >= 0; i = previous[i] {
		out = append(out, points[i])
	}
	slices.Reverse(out)
	return out
}

// spaced thins ascending points out. It keeps both ends of a pause, and no point that is nearer to a more precise one
// than its own error.
func spaced(points []evidence.ClockPoint) (out []evidence.ClockPoint) {
	if len(points) == 0 {
		return nil
	}
	end := points[len(points)-1].Time
	// apart reports whether two times are far enough from each other for the point p.
	apart := func(from, to int64, p evidence.ClockPoint) bool {
		gap := max(evidence.Between(p.Time, end)/100, readingsApart, 2*evidence.Between(0, p.Error))
		return evidence.Between(from, to) >= gap
	}
	exact := slices.DeleteFunc(slices.Clone(points), func(p evidence.ClockPoint) bool { return p.Error > 0 })
	for i, p := range exact {
		isEnd := i == 0 || i == len(exact)-1
		if isEnd || apart(out[len(out)-1].Time, p.Time, p) || apart(p.Time, exact[i+1].Time, p) {
			out = append(out, p)
		}
	}
	points = slices.DeleteFunc(points, func(p evidence.ClockPoint) bool { return p.Error <= 0 })
	slices.SortStableFunc(points, func(a, b evidence.ClockPoint) int { return cmp.Compare(a.Error, b.Error) })
	for _, p := range points {
		i := sort.Search(len(out), func(i int) bool { return out[i].Time >= p.Time })
		if (i == 0 || apart(out[i-1].Time, p.Time, p)) && (i == len(out) || apart(p.Time, out[i].Time, p)) {
			out = slices.Insert(out, i, p)
		}
	}
	return out
}

// idsOf returns the sum of the curves of topics, in producer ids.
func idsOf(topics []*Topic) *curve.Curve {
	var curves []*curve.Curve
	for _, t := range topics {
		curves = append(curves, t.curve.Scaled(1/t.FanOut))
	}
	return curve.Total(curves...)
}

// underCounter returns the topics whose curves the history of the counter can improve.
func (f *Facts) underCounter() []*Topic {
	return slices.DeleteFunc(slices.Clone(f.Topics), func(t *Topic) bool {
		return !f.IDs.Curve.To.After(f.IDs.Curve.From) || t.Shape.Samples == 0 || 2*t.Foreign > t.Newborn
	})
}

// byClarity divides those topics into the ones with a faint curve and the others, and omits those that follow the ids.
func (f *Facts) byClarity() (faint, clear []*Topic) {
	for _, t := range f.underCounter() {
		if t.followed {
			continue
		}
		s := &t.Shape
		established := s.Samples >= faintHitsMin && s.Age() >= youngAge
		coveredByIDs := f.IDs.Curve.From.Before(s.First.Add(s.Age() / 10))
		// The curve rests on a few samples, each with about one new producer that represents many others.
		sparse := s.Samples < faintHitsMax && s.Seen < 2*float64(s.Samples) && s.Count >= faintWeight*s.Seen
		if established && coveredByIDs && (t.History.Thinned || sparse) {
			faint = append(faint, t)
		} else {
			clear = append(clear, t)
		}
	}
	return faint, clear
}

func (f *Facts) limitedByIDs() (revised []Topic) {
	for _, t := range f.underCounter() {
		if t.Shape.Samples >= 2*samplesEnough {
			revised = append(revised, f.limitByIDs(*t))
		}
	}
	return revised
}

// limitByIDs corrects a topic that seems to have more new producers than there are ids. Either its tails were too short
// to show all partitions of each producer, or a few reads were given too much weight on some day, as in a backfill.
func (f *Facts) limitByIDs(t Topic) Topic {
	var days []curve.Slot
	var ratios []float64 // of entries to ids
	slots := f.IDs.Curve.Slots()
	for end, i := f.IDs.Curve.To, len(slots)-1; i >= 0 && len(days) < 14; i-- {
		if from := slots[i].From; end.Sub(from) >= calc.Day || i == 0 {
			x := curve.Slot{From: from, To: end, Count: f.IDs.Curve.Sum(from, end) + f.IDs.Off}
			if entries := t.curve.Sum(from, end); entries > f.IDs.Off {
				days = append(days, x)
				ratios = append(ratios, entries/x.Count)
			}
			end = from
		}
	}
	usual := calc.Median(slices.Clone(ratios))
	if usual > t.FanOut/ExplainedEnough {
		t.FanOut = max(min(usual, float64(t.Partitions)), 1)
		t.Births = t.Entries / t.FanOut
		t.current = t.Entries / t.FanOut
	}
	var excessive []curve.Slot
	for i, x := range days {
		if limit := max(usual, t.FanOut); ratios[i] > excessFactor*limit {
			excessive = append(excessive, curve.Slot{From: x.From, To: x.To, Count: x.Count * limit})
		}
	}
	if excessive != nil && t.backdated() == 0 {
		return t.withCurve(t.curve.Capped(excessive))
	}
	return t
}

// followingIDs replaces faint curves by the ids that the clear ones do not explain. The samples then only confirm where
// those ids went, so their number must agree within the errors of a Poisson process.
func (f *Facts) followingIDs() (revised []Topic) {
	faint, clear := f.byClarity()
	if len(faint) == 0 {
		return nil
	}
	own := idsOf(faint)
	others := idsOf(clear)
	ids := f.IDs.Curve
	from := calc.Later(own.From, ids.From)
	hits := 0.0
	thinned := false
	for _, t := range faint {
		hits += float64(t.Shape.Samples)
		thinned = thinned || t.History.Thinned
	}
	// Before another leak's oldest record, its ids would be taken for those of the faint curves.
	slots := ids.Slots()
	known := ids.From
	for _, t := range clear {
		if t.Shape.Older && t.Shape.Mean/t.FanOut > (1-ownPastShare)*own.Rate(from, ids.To) {
			known = calc.Later(known, t.curve.From)
		}
	}
	slots = slices.DeleteFunc(slots, func(x curve.Slot) bool { return x.From.Before(known) })
	if len(slots) == 0 {
		return nil
	}
	if known.After(ids.From) {
		known = slots[0].From
		from = calc.Later(from, known)
		hits = max(hits*own.Sum(from, ids.To)/max(own.Count(), 1), faintHitsMin)
	}
	rest := ids.Sum(from, ids.To) - others.Sum(from, ids.To)
	sampled := own.Sum(from, ids.To)
	least := sampled * math.Pow(1-1.3/math.Sqrt(hits), 2)
	most := sampled * math.Pow(1+1.5/math.Sqrt(hits), 2)
	if rest < max(least, 10*f.IDs.Off, ownShareMin*ids.Sum(from, ids.To)) || (rest > most && !thinned) {
		return nil
	}
	slots = f.fromStart(without(slots, others), rest/ids.To.Sub(from).Seconds())
	spare := f.Counter.PerSecond - f.BirthsSeen()
	for _, t := range faint {
		spare += t.LocalBirths()
	}
	for _, sampled := range faint {
		t := *sampled
		part := t.curve.Count() / t.FanOut / own.Count()
		counted := slotsUntil(slots, t.curve.To)
		followed := curve.OfSlots(known, t.curve.To, counted...).Scaled(part * t.FanOut)
		if known.After(ids.From) {
			followed = followed.After(t.curve)
		} else {
			followed.Complete = ids.Complete
		}
		t.now = present{witnessed: t.now.witnessed}
		// The few new producers in the newest records show no rate, but the counter does.
		if c := &f.Counter; c.Known && spare*c.Span.Seconds() >= NewbornFew && precise(spare, c.Error) {
			t.current = part * spare
			t.now.rate = part * spare * t.FanOut
			t.now.last = f.Scan.Ended
			t.now.pace = Pace{Activity: Running, From: f.Scan.Started, To: f.Scan.Ended}
			t.How = "its share of the new producer ids"
		}
		t = t.withCurve(followed)
		t.Shape.Seen = sampled.Shape.Seen
		t.Shape.Samples = sampled.Shape.Samples
		t.followed = true
		revised = append(revised, t)
	}
	return revised
}

// fromStart drops the slots before a leak with the given rate of ids began.
func (f *Facts) fromStart(slots []curve.Slot, rate float64) []curve.Slot {
	for i, x := range slots {
		if x.Count > f.IDs.Off && x.Count >= startShare*rate*x.To.Sub(x.From).Seconds() {
			return slots[i:]
		}
	}
	return nil
}

// slotsUntil returns the slots that start before end, and lets the last one end there at the latest.
func slotsUntil(slots []curve.Slot, end time.Time) []curve.Slot {
	slots = slices.DeleteFunc(slices.Clone(slots), func(x curve.Slot) bool { return !x.From.Before(end) })
	if n := len(slots); n > 0 {
		slots[n-1].To = calc.Earlier(slots[n-1].To, end)
	}
	return slots
}

// extendedByIDs continues the curves of leaks into the time before their oldest records. They share the ids of that
// time that no other curve explains, if they explain the counter now. A leak whose records show its start gets none.
func (f *Facts) extendedByIDs() (revised []Topic) {
	faint, clear := f.byClarity()
	topics := slices.Concat(clear, faint)
	ids := f.IDs.Curve
	all := idsOf(topics)
	rates := map[*Topic]float64{}
	total := 0.0
	var open []*Topic
	for _, t := range topics {
		rates[t] = t.curve.Rate(calc.Later(t.curve.From, t.curve.To.Add(-calc.Week)), t.curve.To) / t.FanOut
		total += rates[t]
		if sustained(&t.Shape) && t.Shape.Older && t.curve.From.After(ids.From) && rates[t] > 0 {
			open = append(open, t)
		}
	}
	// lacking returns the rate of the topics that have no records from a time on.
	lacking := func(at time.Time) (rate float64) {
		for _, t := range open {
			if t.curve.From.After(at) {
				rate += rates[t]
			}
		}
		return rate
	}
	slots := ids.Slots()
	shared := lacking(ids.From)
	if len(open) == 0 || shared < ownShareMin*total || len(open)*len(slots) > inferredMax {
		return nil
	}
	// From the latest first sample on, the counter has readings, and all curves have records.
	from := ids.To.Add(-calc.Week)
	for _, t := range open {
		from = calc.Later(from, t.Shape.First)
	}
	explained := all.Sum(from, ids.To) / max(ids.Sum(from, ids.To), 1)
	background := 0.0
	if explained < ExplainedEnough || (explained > 1/ExplainedEnough && len(open) == 1) {
		return nil
	}
	if explained < 1-startShare {
		background = (1 - explained) * ids.Rate(from, ids.To)
		explained = 1
	}
	for i := range slots { // The count becomes a multiple of the present rates.
		x := &slots[i]
		unexplained := x.Count*explained - background*x.To.Sub(x.From).Seconds() - all.Sum(x.From, x.To)
		x.Count = unexplained / max(lacking(x.From), 1e-9)
		if lacking(x.From) < ownShareMin*total { // The rest would show only the errors of the other curves.
			x.Count = x.To.Sub(x.From).Seconds()
		}
	}
	for _, t := range open {
		own := slotsUntil(slots, t.curve.From)
		for i := range own {
			own[i].Count *= rates[t]
		}
		before := curve.OfSlots(ids.From, t.curve.To, f.fromStart(own, rates[t])...).Scaled(t.FanOut)
		// A leak that is in its oldest records may be older if there were ids before them, even if no interval of the
		// counter has enough to show its start.
		fromFirstRecord := t.Shape.First.Sub(t.curve.From) < LongQuiet
		undated := fromFirstRecord && before.Count() == 0 && ids.Sum(ids.From, t.curve.From) > f.IDs.Off
		if !undated && before.Count() <= f.records(t) {
			whole := curve.Total(before, t.curve)
			whole.Complete = ids.Complete
			longer := t.withCurve(whole)
			// The ids show the sum of the leaks that lack records, and of the background, which may be a leak too. They
			// date only one that is nearly all of that sum, and large enough to stand out from healthy applications.
			if rates[t] < ownPastShare*(shared+background) || !f.CouldMatter(rates[t]*t.FanOut*t.Stay.Seconds()) {
				longer.own = new(t.Shape)
			}
			revised = append(revised, longer)
		}
	}
	return revised
}

// records returns the number of records that a topic has ever had.
func (in *Input) records(t *Topic) (n float64) {
	for _, p := range in.Partitions[t.Name] {
		n += float64(max(p.End, 0))
	}
	return n
}

// Stakes returns what a sampler needs to spend its reads well: the value of the id counter, or 0 if that is unknown,
// and the number of entries that take a noticeable part of a heap, or 0 if no number does.
func Stakes(s *evidence.Scan) (nextID int64, entries float64) {
	counter := BirthsByCounter(s)
	if setup.LifeOf(&s.Cluster, s.Brokers, s.Given).Bounded == "" {
		heap := cmp.Or(float64(s.Given.HeapBytes), HeapGuess)
		entries = ShareAbsent * heap / setup.EntryBytes("", 1, s.Given.HeapBytes, false)
	}
	nextID, _ = counter.Ever()
	return nextID, entries
}

// confirmed reports whether the counter shows a topic's leak, however few its samples are.
func (t *Topic) confirmed() bool { return t.followed && t.Shape.Count > 0 }
