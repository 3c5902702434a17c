package past

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// newTopicsMax is the longest list of topics that may leak and are younger than the onset.
const newTopicsMax = 20

// Onset is when new producers began to come: those of one topic, or of the oldest leak in the cluster.
type Onset struct {
	Known bool      `json:"known"`
	At    time.Time `json:"at"`
	// Earliest and Latest are the ends of its error. Of a young leak that is not dated, Earliest is the
	// first record of its largest topic, and Latest is zero.
	Earliest time.Time `json:"earliest"`
	Latest   time.Time `json:"latest"`
	// Before and After are births per second on both sides.
	Before    float64  `json:"before_per_second"`
	After     float64  `json:"after_per_second"`
	PIDError  int64    `json:"pid_error"` // of each point: 2000 x brokers where ids come in blocks
	Why       string   `json:"why,omitempty"`
	NewTopics []string `json:"new_topics,omitempty"` // whose first record is younger than Earliest, oldest first
	// Curve has the producer ids that were new over time, for the chart.
	Curve []evidence.ClockPoint `json:"curve,omitempty"`
}

// onsetOfShape returns the start of the leak that a curve shows.
func onsetOfShape(s *curve.Shape) *Onset {
	o := &Onset{Known: s.Dated, Latest: calc.Dated(s.First)}
	if s.Dated {
		o.At, o.Earliest = calc.Dated(s.Onset), calc.Dated(s.Earliest)
	}
	return o
}

// firstSeen returns the time of a leak's first item among all samples of a history, or the zero time unless some are
// from before its period. Those show no rate, but prove that the leak is at least as old.
func firstSeen(h evidence.History) time.Time {
	if len(h.Samples) == 0 || h.Samples[0].To >= h.From {
		return time.Time{}
	}
	h.From = 1
	return curve.Of(&h).Shape(0).First
}

// oldestRecord returns the time of a topic's first record, and whether no entry can be older.
func (in *Input) oldestRecord(t *Topic) (at time.Time, whole bool) {
	c := t.Topic
	if c == nil || c.FirstTime <= 0 || c.FirstTime >= in.Scan.Ended.UnixMilli() {
		return at, false
	}
	return time.UnixMilli(c.FirstTime), !in.cutByRetention(c) && !slices.ContainsFunc(in.Partitions[t.Name], in.outlivesRecords)
}

func (in *Input) cutByRetention(t *evidence.Topic) bool {
	retention := evidence.Duration(calc.NumberOf(t.Configs["retention.ms"].Value) / 1000)
	return retention > 0 && in.Scan.Ended.Sub(time.UnixMilli(t.FirstTime)) > retention/2
}

// OnsetOf returns the start of a topic's leak, or nil if no record from before the newest ones shows it.
func (in *Input) OnsetOf(t *Topic) *Onset {
	o, from, now := onsetOfShape(&t.Trend.Shape), t.Trend.Curve.From, in.Scan.Ended
	if t.own != nil {
		o, from = onsetOfShape(t.own), t.own.First
	}
	if !t.earliest.IsZero() && t.earliest.Before(from) && t.backdated() == 0 {
		o = &Onset{Latest: calc.Dated(t.earliest)}
	}
	begun, known := in.begun(t)
	switch unread := !o.Known && t.Trend.source != byHistory; {
	case unread && known && t.Leak == RealLeak && now.Sub(begun) < calc.Day:
		o = &Onset{Earliest: begun}
		o.Why = fmt.Sprintf("the leak started no earlier than %s, the time of the first record in %s", phrase.Moment(begun, now), t.Name)
	case unread:
		return nil
	case !o.Known:
		o.Why = fmt.Sprintf("the leak started before %s, the earliest time for which %s shows it", phrase.Moment(o.Latest, now), t.Name)
	case known && o.At.Sub(begun) < time.Minute:
		o.NewTopics = []string{t.Name}
	}
	o.After = calc.Finite(t.Births)
	return o
}

// begun returns the time of a topic's first record, if nothing was deleted since.
func (in *Input) begun(t *Topic) (at time.Time, known bool) {
	parts := in.Partitions[t.Name]
	if t.Topic == nil || t.Topic.FirstTime <= 0 || t.Topic.FirstTime > in.Scan.Ended.UnixMilli() || len(parts) == 0 {
		return at, false
	}
	return calc.MomentOf(float64(t.Topic.FirstTime)), !slices.ContainsFunc(parts, func(p *evidence.Partition) bool { return p.Start != 0 })
}

// ClusterOnset returns the onset of the cluster: that of its oldest leak, or else the one that the id counter shows.
func (f *Facts) ClusterOnset(leaks []*Topic, running bool) Onset {
	var o *Onset
	for _, t := range leaks {
		if own := f.OnsetOf(t); own != nil && (!t.over || !running) && (o == nil || !own.Latest.IsZero() && own.Latest.Before(o.Latest)) {
			o = own
		}
	}
	ids := f.IDs.Curve
	if o == nil {
		o = f.onsetOfIDs()
	}
	o.PIDError, o.Curve = int64(f.IDs.Off), f.IDs.points[max(len(f.IDs.points)-evidence.ClockPointsMax, 0):]
	if !o.Known {
		return *o
	}
	o.Before, o.After = calc.Finite(ids.Rate(ids.From, o.Earliest)), max(o.After, calc.Finite(ids.Rate(o.At, ids.To)))
	young := slices.DeleteFunc(slices.Clone(f.Scan.Topics), func(t evidence.Topic) bool {
		return !f.mayLeak(t.Name) || t.Internal || t.FirstTime < max(o.Earliest.Add(-time.Minute).UnixMilli(), 1) || f.cutByRetention(&t)
	})
	slices.SortFunc(young, func(a, b evidence.Topic) int {
		return cmp.Or(cmp.Compare(a.FirstTime, b.FirstTime), cmp.Compare(a.Name, b.Name))
	})
	o.NewTopics = nil
	for _, t := range young[:min(len(young), newTopicsMax)] {
		o.NewTopics = append(o.NewTopics, t.Name)
	}
	return *o
}

func (f *Facts) onsetOfIDs() *Onset {
	// The counter includes the restarts of all healthy applications, so it has more stray ids than a topic.
	ids := f.IDs.Curve
	stray := min(startShare*ids.Rate(ids.To.Add(-calc.Day), ids.To), BirthsPerSecondMin)
	switch s := ids.Shape(stray / curve.StrayShare); {
	case f.Counter.Model == evidence.IDsRandom:
		return &Onset{Why: "this cluster assigns random producer ids, so the ids do not show when a leak began"}
	case f.Counter.Model == evidence.IDsUnknown:
		return &Onset{Why: "the way this cluster assigns producer ids is unknown"}
	case s.Count <= 2*f.IDs.Off || s.Mean < BirthsPerSecondMin:
		return &Onset{Why: "the producer ids in older records show no start of a leak"}
	case !s.Dated:
		return &Onset{Latest: calc.Dated(s.First), After: calc.Finite(s.Mean), Why: fmt.Sprintf("producer ids have risen by %s since before %s",
			phrase.RateInWords(s.Mean, ""), phrase.Moment(calc.Dated(s.First), f.Scan.Ended))}
	default:
		return onsetOfShape(&s)
	}
}

// mayLeak leaves out topics that were found to be healthy, and, where a leak is known, those that nothing is known of.
func (f *Facts) mayLeak(topic string) bool {
	if t := f.ByName[topic]; t != nil {
		return t.Leak != NoLeak
	}
	return len(f.Suspected()) == 0
}
