package past

import (
	"cmp"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// Thresholds of the first horseman, H1 in docs/reference/investigation.md.
const (
	shortLife         = time.Minute // a producer that lives less was made for a task
	NewbornShareFound = 0.5
	NewbornShareNone  = 0.01
	AllNewborn        = 0.9 // the share from which a topic's records are those of the leak
	NewbornEnough     = 50
	NewbornFew        = 3
	// entriesPerSecondMin is one new entry in ten minutes: less is a job that runs now and then, whatever its share.
	entriesPerSecondMin = 1.0 / 600
	survivalHealthy     = 0.5 // of the newborns wrote again in the next round: they were restarted, not thrown away
	survivalEnough      = 5
	// youngAge and YoungBirths: what began less than this ago and made fewer than this may be a rolling restart.
	youngAge    = 15 * time.Minute
	YoungBirths = suspect.RestartIDsMax
	// BirthsPerSecondMin is one new producer a minute: the least that counts as a leak.
	BirthsPerSecondMin = 1.0 / 60
)

// Leak is what one topic's new producers amount to.
type Leak int

const (
	NoLeak    Leak = iota
	MaybeLeak      // a rolling restart looks the same
	RealLeak
	// searchedIDsMax is the number of producer ids in a search. Some may be missing from the logs, or be healthy.
	searchedIDsMax = 4
	// candidatesMax is the number of the latest new producers from which those ids are taken. Older ones may have been
	// rotated out of the logs.
	candidatesMax = 100
)

// Topic is what follows from one topic's sample.
type Topic struct {
	*topicSample
	Class

	newcomers
	firstBirth, lastBirth int64 // in the newest records
	flow
	over     bool // it has stopped; without a history, also if an outage may explain its silence
	now      present
	recent   *curve.Curve      // of its newest records; nil if they have few new producers
	History  *evidence.History // the first one; empty if there is none
	curve    *curve.Curve      // of its histories, completed by the id counter
	Shape    curve.Shape       // of curve
	earliest time.Time         // see firstSeen
	own      *curve.Shape      // of its own records, if the past that ids add to curve may be that of others
	followed bool              // its curve is that of the counter, with which its samples agree
	hideout  bool              // its curve has the ids that no topic explains, and no samples confirm that
	Trend    *Trend            // nil if nothing suggests a leak
	Forecast *curve.Forecast   // of the entries in one replica; nil without a trend
	Shares   map[int32]float64 // of the trend, by partition

	Stay  time.Duration         // of an entry of this topic
	Loads map[int32]*curve.Load // what this topic's producers leave on each broker
	ids   curve.Pile            // the transactional ids that they leave in the cluster
	// Only new producers that were summed up in one reading have span, the time between the first and the last, and
	// spread, the number of partitions of each.
	span   time.Duration
	spread float64
}

// newcomers describes the new producers of a topic: those of its newest records, or of its last burst.
type newcomers struct {
	Sample        *topicSample
	Transactional bool // most of the new producers have a transactional id

	Newborn, Total   int64 // distinct ids
	NewTransactional int64 // of newborn
	Foreign          int64 // newborn ids that this cluster's counter has not reached: copied from another cluster byte by byte
	Stable           int64 // ids with a transactional id or a risen epoch
	Rose             int64 // newborn ids whose epoch rose later: the same producer comes back
	Share            float64
	FanOut           float64 // the mean number of partitions that each writes to
	LifeMedian       time.Duration
	BatchesMedian    float64
	Survival         calc.Share // of the new producers that could write again, those that did; zero if they are too few
	livedRatio       float64    // the median of life over possible life
	Lives            [9]int64
	Least, Most      int64
}

// factsOf summarizes a topic's sample. counterMost is the highest id that this cluster can have handed out, or 0 if that
// is unknown. intact reports whether all brokers were up, so that clients could write.
func factsOf(t *topicSample, counterMost int64, intact bool) *Topic {
	f := &Topic{topicSample: t, History: new(evidence.History), curve: curve.Of(), newcomers: newcomers{Sample: t, Least: -1, Most: -1}}
	var lives []time.Duration
	var ratios, batches []float64
	var comparable, again int64
	for i := range t.Producers {
		p := &t.Producers[i]
		f.Total++
		if p.Txn || p.epoch > 0 {
			f.Stable++
		}
		if !p.Born {
			continue
		}
		f.Newborn++
		if counterMost > 0 && p.PID > counterMost {
			f.Foreign++
		}
		if p.Txn {
			f.NewTransactional++
		} else if p.epoch > 0 {
			f.Rose++
		}
		f.pid(p)
		life := max(evidence.Between(p.first, p.last), 0)
		lives, batches = append(lives, life), append(batches, float64(p.batches))
		f.Lives[evidence.AgeClass(life)]++
		if possible := evidence.Between(p.first, t.at); possible >= shortLife {
			ratios = append(ratios, min(life.Seconds()/possible.Seconds(), 1))
		}
		if p.comparable {
			comparable++
			if p.again {
				again++
			}
		}
	}
	f.Total += t.leftOut
	f.Newborn += t.newbornLeftOut
	f.Share = calc.Share{Part: float64(f.Newborn), Whole: float64(f.Total)}.Of()
	f.LifeMedian, f.BatchesMedian = calc.Median(lives), calc.Median(batches)
	if comparable >= survivalEnough {
		f.Survival = calc.Share{Part: float64(again), Whole: float64(comparable)}
	}
	f.livedRatio = calc.Median(ratios)
	f.addSummaries()
	f.Transactional, f.FanOut = 2*f.NewTransactional > f.Newborn, f.meanFanOut()
	f.observe(intact)
	return f
}

func (f *Topic) pid(p *Producer) {
	if f.Least < 0 || p.PID < f.Least {
		f.Least = p.PID
	}
	f.Most = max(f.Most, p.PID)
	if f.firstBirth == 0 || p.first < f.firstBirth {
		f.firstBirth = p.first
	}
	f.lastBirth = max(f.lastBirth, p.first)
}

// meanFanOut is how many of the topic's partitions a newborn producer writes to, by the mean over those born in the time that
// all sampled tails cover.
func (f *Topic) meanFanOut() float64 {
	if f.spread > 0 {
		return f.spread
	}
	ids, in := 0.0, 0.0
	var allIDs, allIn float64
	for i := range f.Producers {
		p := &f.Producers[i]
		if !p.Born {
			continue
		}
		allIDs, allIn = allIDs+1, allIn+float64(p.bornIn)
		if p.first >= f.common {
			ids, in = ids+1, in+float64(p.bornIn)
		}
	}
	if ids < 20 {
		ids, in = allIDs, allIn
	}
	if ids == 0 {
		return 1
	}
	observed := in / ids
	if f.Sampled >= f.written {
		return math.Max(observed, 1)
	}
	// observed = m q / (1 - (1-q)^m) for a producer of m partitions, each sampled with probability q: solved for m, which it rises with.
	q := float64(f.Sampled) / float64(f.written)
	low, high := 1.0, float64(f.written)
	for range 60 {
		m := (low + high) / 2
		if m*q/(1-math.Pow(1-q, m)) < observed {
			low = m
		} else {
			high = m
		}
	}
	return low
}

// churns reports whether the sampled records have enough new producers to suspect a leak.
func (f *Topic) churns() bool {
	short := f.LifeMedian < shortLife && f.WhileActive/f.FanOut >= BirthsPerSecondMin && f.Newborn >= NewbornFew
	many := f.Share >= NewbornShareFound && f.Newborn >= NewbornEnough && f.WhileActive >= entriesPerSecondMin
	return (short || many) && f.Share >= NewbornShareNone
}

// LivesOn: the newborns were restarted, for all that two rounds show.
func (f *Topic) LivesOn() bool {
	return f.Survival.Of() >= survivalHealthy || f.livedRatio >= survivalHealthy
}

// SuspectTopics returns up to most topics that seem to leak after a scan's first round, the worst first. The second
// round and the expensive sources concentrate on them.
func SuspectTopics(s *evidence.Scan, most int) []string {
	if most <= 0 {
		return nil
	}
	var facts []*Topic
	histories := historiesOf(s)
	for _, t := range samplesOf(s) {
		f := factsOf(t, 0, true)
		past := curve.Of(histories[HistoryKey{evidence.ProducerEntries, t.Name}]...).Shape(0)
		if sustained(&past) {
			f.WhileActive = max(f.WhileActive, past.Mean)
		}
		// One long-lived producer that began not long ago is newborn in every topic that it writes to: it takes several.
		if f.Newborn >= NewbornFew && f.Share >= NewbornShareNone || f.Future > 0 || sustained(&past) {
			facts = append(facts, f)
		}
	}
	slices.SortStableFunc(facts, func(a, b *Topic) int {
		return cmp.Or(cmp.Compare(b.WhileActive, a.WhileActive), cmp.Compare(b.Newborn, a.Newborn))
	})
	out := make([]string, 0, min(most, len(facts)))
	for _, f := range facts[:min(most, len(facts))] {
		out = append(out, f.Name)
	}
	return out
}

// LeakedIDs are the ids of a few of a topic's latest short-lived producers.
type LeakedIDs struct {
	IDs    []int64       // the latest first
	Since  time.Time     // of the earliest one's first batch
	Span   time.Duration // from since to the topic's latest new producer
	Copied bool          // another cluster has issued them
}

// LeakedIDsOf selects the ids to search for. They come from record batches, so none is a probe of a scan.
func LeakedIDsOf(t *Topic) (out LeakedIDs) {
	var typical []*Producer
	for i := range t.Sample.Producers {
		// A healthy producer that has just started is new too, but it writes more than those of the leak.
		p := &t.Sample.Producers[i]
		if p.Born && p.Txn == t.Transactional && float64(p.batches) <= t.BatchesMedian {
			typical = append(typical, p)
		}
	}
	slices.SortFunc(typical, func(a, b *Producer) int {
		return cmp.Or(cmp.Compare(b.first, a.first), cmp.Compare(b.PID, a.PID))
	})
	// The very latest are the likeliest to be healthy: they have had no time to write again, or began while the leak
	// was paused. So divide the candidates into equal parts, and take the earliest of each.
	typical = typical[:min(len(typical), candidatesMax)]
	parts := min(len(typical), searchedIDsMax)
	for part := 1; part <= parts; part++ {
		p := typical[part*len(typical)/parts-1]
		out.IDs = append(out.IDs, p.PID)
		out.Since = time.UnixMilli(p.first)
		out.Span = evidence.Between(p.first, typical[0].first)
	}
	out.Copied = 2*t.Foreign > t.Newborn
	return out
}
