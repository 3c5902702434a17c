package diagnose

import (
	"cmp"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// Thresholds of the first horseman, H1 in docs/reference/investigation.md.
const (
	shortLife         = time.Minute // a producer that lives less was made for a task
	newbornShareFound = 0.5
	newbornShareNone  = 0.01
	allNewborn        = 0.9 // the share from which a topic's records are those of the leak
	newbornEnough     = 50
	newbornFew        = 3
	// entriesPerSecondMin is one new entry in ten minutes: less is a job that runs now and then, whatever its share.
	entriesPerSecondMin = 1.0 / 600
	survivalHealthy     = 0.5 // of the newborns wrote again in the next round: they were restarted, not thrown away
	survivalEnough      = 5
	// youngAge and youngBirths: what began less than this ago and made fewer than this may be a rolling restart.
	youngAge    = 15 * time.Minute
	youngBirths = 1_000
	// birthsPerSecondMin is one new producer a minute: the least that counts as a leak.
	birthsPerSecondMin = 1.0 / 60
)

// leak is what one topic's new producers amount to.
type leak int

const (
	noLeak    leak = iota
	maybeLeak      // a rolling restart looks the same
	realLeak
)

// topicFacts is what follows from one topic's sample.
type topicFacts struct {
	*topicSample
	leak     leak
	why      string
	harmless bool // its new producers are too few to matter to the heap, even if they are a leak
	minor    bool // short jobs, too few to matter; leak is noLeak

	newcomers
	firstBirth, lastBirth int64 // in the newest records
	flow
	over      bool // it has stopped; without a history, also if an outage may explain its silence
	now       present
	recent    *curve.Curve      // of its newest records; nil if they have few new producers
	history   *evidence.History // the first one; empty if there is none
	curve     *curve.Curve      // of its histories, completed by the id counter
	shape     curve.Shape       // of curve
	earliest  time.Time         // see firstSeen
	own       *curve.Shape      // of its own records, if the past that ids add to curve may be that of others
	confirmed bool              // the counter agrees with its samples, however few they are
	hideout   bool              // its curve has the ids that no topic explains, and no samples confirm that
	trend     *trend            // nil if nothing suggests a leak
	forecast  *curve.Forecast   // of the entries in one replica; nil without a trend
	shares    map[int32]float64 // of the trend, by partition

	stay   time.Duration   // of an entry of this topic
	loads  map[int32]*load // what this topic's producers leave on each broker
	ids    pile            // the transactional ids that they leave in the cluster
	weight float64         // its share of the leaked heap
	// Only new producers that were summed up in one reading have span, the time between the first and the last, and
	// spread, the number of partitions of each.
	span   time.Duration
	spread float64
}

// newcomers describes the new producers of a topic: those of its newest records, or of its last burst.
type newcomers struct {
	sample        *topicSample
	transactional bool // most of the new producers have a transactional id

	newborn, total   int64 // distinct ids
	newTransactional int64 // of newborn
	foreign          int64 // newborn ids that this cluster's counter has not reached: copied from another cluster byte by byte
	stable           int64 // ids with a transactional id or a risen epoch
	rose             int64 // newborn ids whose epoch rose later: the same producer comes back
	share            float64
	fanOut           float64 // the mean number of partitions that each writes to
	lifeMedian       time.Duration
	batchesMedian    float64
	survival         share   // of the new producers that could write again, those that did; zero if they are too few
	livedRatio       float64 // the median of life over possible life
	lives            [9]int64
	least, most      int64
}

// factsOf summarizes a topic's sample. counterMost is the highest id that this cluster can have handed out, or 0 if that
// is unknown. intact reports whether all brokers were up, so that clients could write.
func factsOf(t *topicSample, counterMost int64, intact bool) *topicFacts {
	f := &topicFacts{topicSample: t, history: new(evidence.History), curve: curve.Of(), newcomers: newcomers{sample: t, least: -1, most: -1}}
	var lives []time.Duration
	var ratios, batches []float64
	var comparable, again int64
	for i := range t.producers {
		p := &t.producers[i]
		f.total++
		if p.txn || p.epoch > 0 {
			f.stable++
		}
		if !p.born {
			continue
		}
		f.newborn++
		if counterMost > 0 && p.pid > counterMost {
			f.foreign++
		}
		if p.txn {
			f.newTransactional++
		} else if p.epoch > 0 {
			f.rose++
		}
		f.pid(p)
		life := max(evidence.Between(p.first, p.last), 0)
		lives, batches = append(lives, life), append(batches, float64(p.batches))
		f.lives[evidence.AgeClass(life)]++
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
	f.total += t.leftOut
	f.newborn += t.newbornLeftOut
	f.share = share{float64(f.newborn), float64(f.total)}.of()
	f.lifeMedian, f.batchesMedian = median(lives), median(batches)
	if comparable >= survivalEnough {
		f.survival = share{float64(again), float64(comparable)}
	}
	f.livedRatio = median(ratios)
	f.addSummaries()
	f.transactional, f.fanOut = 2*f.newTransactional > f.newborn, f.meanFanOut()
	f.observe(intact)
	return f
}

func (f *topicFacts) pid(p *seen) {
	if f.least < 0 || p.pid < f.least {
		f.least = p.pid
	}
	f.most = max(f.most, p.pid)
	if f.firstBirth == 0 || p.first < f.firstBirth {
		f.firstBirth = p.first
	}
	f.lastBirth = max(f.lastBirth, p.first)
}

// meanFanOut is how many of the topic's partitions a newborn producer writes to, by the mean over those born in the time that
// all sampled tails cover.
func (f *topicFacts) meanFanOut() float64 {
	if f.spread > 0 {
		return f.spread
	}
	ids, in := 0.0, 0.0
	var allIDs, allIn float64
	for i := range f.producers {
		p := &f.producers[i]
		if !p.born {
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
	if f.sampled >= f.written {
		return math.Max(observed, 1)
	}
	// observed = m q / (1 - (1-q)^m) for a producer of m partitions, each sampled with probability q: solved for m, which it rises with.
	q := float64(f.sampled) / float64(f.written)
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
func (f *topicFacts) churns() bool {
	short := f.lifeMedian < shortLife && f.whileActive/f.fanOut >= birthsPerSecondMin && f.newborn >= newbornFew
	many := f.share >= newbornShareFound && f.newborn >= newbornEnough && f.whileActive >= entriesPerSecondMin
	return (short || many) && f.share >= newbornShareNone
}

// livesOn: the newborns were restarted, for all that two rounds show.
func (f *topicFacts) livesOn() bool {
	return f.survival.of() >= survivalHealthy || f.livedRatio >= survivalHealthy
}

func median[T float64 | time.Duration](values []T) T {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// SuspectTopics returns up to most topics that seem to leak after a scan's first round, the worst first. The second
// round and the expensive sources concentrate on them.
func SuspectTopics(s *evidence.Scan, most int) []string {
	if most <= 0 {
		return nil
	}
	var facts []*topicFacts
	histories := historiesOf(s)
	for _, t := range samplesOf(s) {
		f := factsOf(t, 0, true)
		past := curve.Of(histories[historyKey{evidence.ProducerEntries, t.name}]...).Shape(0)
		if sustained(&past) {
			f.whileActive = max(f.whileActive, past.Mean)
		}
		// One long-lived producer that began not long ago is newborn in every topic that it writes to: it takes several.
		if f.newborn >= newbornFew && f.share >= newbornShareNone || f.future > 0 || sustained(&past) {
			facts = append(facts, f)
		}
	}
	slices.SortStableFunc(facts, func(a, b *topicFacts) int {
		return cmp.Or(cmp.Compare(b.whileActive, a.whileActive), cmp.Compare(b.newborn, a.newborn))
	})
	out := make([]string, 0, min(most, len(facts)))
	for _, f := range facts[:min(most, len(facts))] {
		out = append(out, f.name)
	}
	return out
}
