package metrics

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

const (
	// trafficHalfLife is the age at which traffic counts half for a topic's rank.
	trafficHalfLife = time.Hour
	// A topic displaces an exported one only with displaceFactor times its size or traffic, plus displaceBytes. The
	// factor keeps similar topics from taking turns. The bytes keep a leak of small topics from creating new series.
	displaceFactor, displaceBytes = 2, 64 << 10
	// awayTime is how long a topic keeps its rank without a partition on this broker. It outlasts the split of a
	// volume, and lets a scraper see the last traffic.
	awayTime = 5 * time.Minute
	// displacedTime is how long the counters of a displaced topic are kept, so that they continue if it returns.
	displacedTime = 25 * time.Hour
)

// rankedTopic is a topic that competes for series.
type rankedTopic struct {
	name  string
	total Traffic // counted while it was exported

	// The next four fields are the sum of the last samples.
	fresh           Traffic
	sizeBytes       int64
	local, unloaded bool

	sizeRank    float64 // sizeBytes, or an earlier size while that is unknown
	trafficRank float64 // the bytes in and out, weighted by their age
	shown       bool
	lastLocal   time.Time
	lastShown   time.Time
}

// topicRanking selects the topics that get series: the largest for half of the limit, and the busiest of the rest for
// the other half. Between scrapes it keeps only those, as many candidates, and the recently displaced topics.
type topicRanking struct {
	now    time.Time
	topics map[string]*rankedTopic
}

// observe updates the ranks, and returns all topics that have a sample, or that are remembered and still exist.
func (r *topicRanking) observe(now time.Time, samples iter.Seq[TopicSample], exists func(string) bool) []*rankedTopic {
	decay := 1.0
	if now.After(r.now) { // Concurrent scrapes can arrive out of order.
		decay = math.Exp2(-float64(now.Sub(r.now)) / float64(trafficHalfLife))
		r.now = now
	}
	all := make(map[string]*rankedTopic, len(r.topics))
	for name, x := range r.topics {
		x.fresh = Traffic{}
		x.sizeBytes = 0
		x.local = false
		x.unloaded = false
		all[name] = x
	}
	for s := range samples {
		x := all[s.Name]
		if x == nil {
			x = &rankedTopic{name: s.Name}
			all[s.Name] = x
		}
		x.fresh.Add(s.Traffic)
		x.sizeBytes += s.SizeBytes
		x.local = true
		x.unloaded = x.unloaded || s.Unloaded
		x.lastLocal = r.now
	}
	for name, x := range all {
		x.trafficRank = x.trafficRank*decay + float64(x.fresh.BytesIn+x.fresh.BytesOut)
		switch {
		case x.unloaded:
			x.sizeRank = max(x.sizeRank, float64(x.sizeBytes))
		case x.local:
			x.sizeRank = float64(x.sizeBytes)
		case !exists(name):
			delete(all, name)
		}
	}
	return slices.AppendSeq(make([]*rankedTopic, 0, len(all)), maps.Values(all))
}

// choose divides the result of observe, and forgets the topics that are no candidates.
func (r *topicRanking) choose(all []*rankedTopic, limit int) (shown, hidden []*rankedTopic) {
	if limit > 0 && len(all) > limit {
		r.sort(all, func(x *rankedTopic) float64 { return x.sizeRank })
		r.sort(all[limit-limit/2:], func(x *rankedTopic) float64 { return x.trafficRank })
	}
	n := min(limit, len(all))
	shown = all[:n]
	hidden = all[n:]
	r.topics = make(map[string]*rankedTopic, n)
	for _, x := range shown {
		x.shown = true
		x.lastShown = r.now
		r.topics[x.name] = x
	}
	for i, x := range hidden {
		x.shown = false
		if i < limit || r.now.Sub(x.lastShown) < displacedTime {
			r.topics[x.name] = x
		}
	}
	return shown, hidden
}

// sort orders topics by descending rank, with the advantage of those that are exported.
func (r *topicRanking) sort(topics []*rankedTopic, rank func(*rankedTopic) float64) {
	score := func(x *rankedTopic) float64 {
		switch {
		case !x.local && r.now.Sub(x.lastLocal) >= awayTime:
			return -1
		case x.shown:
			return displaceFactor*rank(x) + displaceBytes
		}
		return rank(x)
	}
	slices.SortFunc(topics, func(a, b *rankedTopic) int {
		order := cmp.Compare(score(b), score(a))
		if order == 0 {
			return strings.Compare(a.name, b.name)
		}
		return order
	})
}
