package console

// This file has the figures and charts of the overview. They count only what the cluster has shown to this user.

import (
	"context"
	"slices"
	"strconv"
	"time"

	"ottla/internal/client/query"
	"ottla/internal/protocol/sources"
)

// figuresTimeout limits the wait for offsets and sizes. With checksTimeout and permissionsTimeout, it stays below
// pageTimeout.
const figuresTimeout = 3 * time.Second

// figure is a number on the overview, with the path of the page that has its details.
type figure struct{ Title, Path, Value, Detail string }

// addFigures must follow the checks, because it lowers the limits of the request's client.
func (r *request) addFigures(p *overviewPage) {
	topics := slices.DeleteFunc(slices.Clone(p.cluster.Topics), func(t *query.Topic) bool { return t.Internal })
	partitions := 0
	for _, t := range topics {
		partitions += len(t.Partitions)
	}
	groups := figure{"Groups", "/groups", number(p.groups.listed), ""}
	if p.groups.listErr != nil {
		groups = figure{"Groups", "/groups", unknown, "could not be listed"}
	}
	p.Figures = []figure{
		{"Brokers", "/broker", number(len(p.cluster.Brokers)), ""},
		{"Topics", "/topics", number(len(topics)), ""},
		{"Partitions", "/topics", number(partitions), ""},
		groups,
	}
	ctx, cancel := context.WithTimeout(r.ctx, figuresTimeout)
	defer cancel()
	// Only Ottla has summaries. Any other cluster must be asked for each partition, on each refresh.
	if len(topics) == 0 || (partitions > sampledPartitionsMax && !r.cluster.KnowsSources(ctx)) {
		return
	}
	// As for the sampler, the lowest limit on loads makes Ottla respond with summaries, and load no partitions.
	r.cluster.SetLimits(query.Limits{Loads: 1, Partitions: sampledPartitionsMax})
	// After an error, the values that are missing remain unknown, and so do their sums.
	if query.IsDenied(p.brokers.disksErr) || query.IsUnsupported(p.brokers.disksErr) {
		_ = r.cluster.FindOffsets(ctx, topics...)
	} else {
		_ = r.cluster.Measure(ctx, topics...)
		stored := figure{"Stored", "/topics", unknown, "could not be measured"}
		if bytes := sumOf(topics, (*query.Topic).Bytes); bytes != query.Unknown {
			stored = figure{"Stored", "/topics", size(bytes), "in one replica"}
		}
		p.Figures = append(p.Figures, stored)
	}
	p.Charts = r.overviewCharts(topics, p.brokers)
}

func (r *request) overviewCharts(topics []*query.Topic, s *brokerSurvey) charts {
	// Each set of topics has its own trend, or the records of a topic that becomes visible would look like traffic.
	_, set := topicKeys(topics)
	records := r.growth("overview", strconv.FormatUint(set, 10), sumOf(topics, (*query.Topic).Written))
	var report *sources.Report
	if s.sourcesErr == nil {
		report = &s.sources
	}
	all := r.brokerCharts(topics, records, report)
	if report != nil {
		all.List = append(all.List, r.producerCharts(report).List...)
	}
	return all
}

// sumOf returns query.Unknown if the value of any topic is unknown.
func sumOf(topics []*query.Topic, value func(*query.Topic) int64) (sum int64) {
	for _, t := range topics {
		n := value(t)
		if n < 0 {
			return query.Unknown
		}
		sum += n
	}
	return sum
}
