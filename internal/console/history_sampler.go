package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/internal/client/query"
)

const (
	// These limit what one round of the sampler reads. The rest is recorded only while a page shows it.
	sampledTopicsMax, sampledPartitionsMax, sampledGroupsMax = 1000, 5000, 500
	// sampledPositionsMax is the number of committed offsets after which a round skips the remaining groups.
	sampledPositionsMax = 50_000
	// listedPerRound limits the average cost of listing partitions and groups, which Kafka cannot do in pages. A list
	// that is n times as long is reused for n more rounds.
	listedPerRound = 5000
)

// Sampling configures the background sampling for charts.
type Sampling struct {
	// Connect holds the options of a client that may describe everything that the console's users may.
	Connect []kgo.Opt
	// Topics returns the number of partitions of each topic. If it is nil, the sampler requests them from the cluster.
	Topics func() map[string]int
}

// sampler fills a history, with one round of requests in each step. It has no connection between rounds.
//
// It is a Kafka client, so the same code serves a single broker, a cluster and Apache Kafka. In a cluster, each broker
// with a console samples all brokers. All users share the samples, so a page must add up only those of the topics and
// groups that the broker has just shown to its user.
type sampler struct {
	Sampling
	history *history
	stalls  *stalls
	lists   *query.ListGuard
	stop    func()
	partial atomic.Bool // the cluster exceeds the limits of a round

	// Owned by the sampler's goroutine.
	topics []string
	groups []query.Group
	reuse  int // the number of further rounds that use topics and groups
}

func startSampler(o Sampling, h *history, stalls *stalls, lists *query.ListGuard) *sampler {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	s := &sampler{Sampling: o, history: h, stalls: stalls, lists: lists, stop: func() { cancel(); <-done }}
	go func() {
		defer close(done)
		// The first round leaves a starting broker alone for a step. Rounds start early in a step, to end within it.
		for wait := 2 * historyStep; ; wait = historyStep {
			if !timing.Sleep(ctx, time.Until(time.Now().Truncate(historyStep).Add(wait+time.Second))) {
				return
			}
			s.round(ctx)
		}
	}()
	return s
}

// round takes one sample of everything. A failure leaves a gap in the charts, and is not reported otherwise.
func (s *sampler) round(ctx context.Context) {
	var sizes map[string]int
	if s.Topics != nil {
		sizes = s.Topics()
		if len(sizes) == 0 {
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	cluster, err := query.Connect(ctx, s.Connect)
	if err != nil {
		return
	}
	defer cluster.Close()
	cluster.SetListGuard(s.lists)
	// With the lowest limit on loads, Ottla reports offsets in summaries, for which it loads no partitions.
	cluster.SetLimits(query.Limits{Loads: 1, Partitions: sampledPartitionsMax, Positions: sampledPositionsMax})
	report, err := cluster.Sources(ctx, 1)
	reportsStalls := err == nil // Only Ottla reports either.
	if err == nil {
		s.history.recordReport(&report, time.Now())
	}
	complete := false
	s.reuse--
	if s.reuse < 0 {
		complete = s.choose(ctx, cluster, sizes)
	}
	if len(s.topics) == 0 {
		return
	}
	topics, err := cluster.Topics(ctx, s.topics...)
	if err != nil || cluster.FindOffsets(ctx, topics...) != nil {
		return
	}
	for _, t := range topics {
		s.history.recordTopic(t, time.Now())
	}
	readers, err := cluster.Readers(ctx, s.groups, topics...)
	if !reportsStalls {
		s.stalls.observeReaders(readers, time.Now())
	}
	for topic, groups := range readers {
		for _, g := range groups {
			s.history.gauge(lagKey(g.Group, topic), float64(query.CountedLag(g.Positions)), time.Now())
		}
	}
	if complete && err == nil {
		s.history.markComplete(time.Now())
	}
}

// choose selects the topics and groups to sample, and reports whether they are all that exist. If a list is
// unavailable, the previous selection remains.
func (s *sampler) choose(ctx context.Context, cluster *query.Client, sizes map[string]int) bool {
	listed := 0
	if sizes == nil {
		topics, err := cluster.Topics(ctx)
		if err != nil {
			return false
		}
		sizes = map[string]int{}
		for _, t := range topics {
			sizes[t.Name] = len(t.Partitions)
			listed += len(t.Partitions)
		}
	}
	s.topics = smallestTopics(sizes)
	groups, err := cluster.Groups(ctx)
	if err == nil {
		s.groups = nil
		for _, empty := range []bool{false, true} { // groups with members first
			for _, g := range groups {
				if (g.State == "Empty") == empty && len(s.groups) < sampledGroupsMax {
					s.groups = append(s.groups, g)
				}
			}
		}
	}
	s.reuse = (listed + len(groups)) / listedPerRound
	s.partial.Store(len(s.topics) < len(sizes) || len(s.groups) < len(groups))
	return err == nil && !s.partial.Load()
}

// smallestTopics returns as many topics as the limits of a round allow.
func smallestTopics(sizes map[string]int) []string {
	names := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int {
		return cmp.Or(cmp.Compare(sizes[a], sizes[b]), cmp.Compare(a, b))
	})
	partitions := 0
	for i, name := range names {
		partitions += sizes[name]
		if partitions > sampledPartitionsMax || i == sampledTopicsMax {
			return slices.Clone(names[:i])
		}
	}
	return names
}
