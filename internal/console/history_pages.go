package console

import (
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/protocol/sources"
)

// This file connects pages to the history. Each chart takes the cluster's response to the current request as an
// argument, and reads only the series of what that response contains. So users see the past only of what they may see
// now.

func topicKey(topic string) seriesKey      { return seriesKey{"topic", topic} }
func lagKey(group, topic string) seriesKey { return seriesKey{"lag", group, topic} }

func (h *history) recordReport(report *sources.Report, now time.Time) {
	if report.Incomplete() != nil {
		return
	}
	brokers := fmt.Sprint(report.Brokers)
	h.counter(seriesKey{"producers"}, brokers, report.Births, now)
	h.counter(seriesKey{"received"}, brokers, report.Broker.ReceivedBytes, now)
	h.counter(seriesKey{"sent"}, brokers, report.Broker.SentBytes, now)
}

func (h *history) recordTopic(t *query.Topic, now time.Time) {
	if t.Err == nil {
		h.counter(topicKey(t.Name), string(t.ID[:]), t.Written(), now)
	}
}

// charts is the data of the template "charts".
type charts struct {
	List []*chart
	Note string
}

func (r *request) charts(list ...*chart) charts {
	switch {
	case r.console.sampler == nil:
		return charts{list, "This console has no credentials of its own, so it records a chart only while a visitor has the page open."}
	case r.console.sampler.partial.Load():
		return charts{list, "On a cluster of this size, some topics and groups are recorded only while their page is open."}
	}
	return charts{List: list}
}

func (r *request) producerCharts(report *sources.Report) charts {
	h := &r.console.history
	now := time.Now()
	h.recordReport(report, now)
	return r.charts(newChart("New producers", h.sum(now, seriesKey{"producers"}), perSecond))
}

func (r *request) topicCharts(t *query.Topic) charts {
	return r.charts(newChart("Throughput in records", r.console.history.sum(time.Now(), topicKey(t.Name)), perSecond))
}

// topicKeys returns the keys of topics, and a hash that identifies their set.
func topicKeys(topics []*query.Topic) (keys []seriesKey, set uint64) {
	keys = make([]seriesKey, len(topics))
	for i, t := range topics {
		keys[i] = topicKey(t.Name)
		set += keys[i].hash()
	}
	return keys, set
}

// brokerCharts returns the throughput of topics, whose current rate is records. report may be nil.
func (r *request) brokerCharts(topics []*query.Topic, records Trend, report *sources.Report) charts {
	h := &r.console.history
	now := time.Now()
	keys, set := topicKeys(topics)
	// The page knows only the total. It fills the gaps for this user, as long as the same topics are visible.
	total := seriesKey{"total", r.user.owner(), fmt.Sprint(set, report != nil)}
	if records.Known {
		h.gauge(total, records.PerSecond, now)
	}
	values := h.sum(now, keys...)
	for i, v := range h.sum(now, total) {
		if math.IsNaN(values[i]) {
			values[i] = v
		}
	}
	list := []*chart{newChart("Throughput in records", values, perSecond)}
	if report != nil {
		h.recordReport(report, now)
		bytes := func(v float64) string { return phrase.Bytes(v) + "/s" }
		list = append(list,
			newChart("Bytes received", h.sum(now, seriesKey{"received"}), bytes),
			newChart("Bytes sent", h.sum(now, seriesKey{"sent"}), bytes))
	}
	return r.charts(list...)
}

// lagHistory records the lag of a group. It returns its last hour, and the trend that this proves, if any.
func (r *request) lagHistory(group string, positions []query.Position) (*curve, Trend) {
	h := &r.console.history
	now := time.Now()
	byTopic := map[string][]query.Position{}
	for _, p := range positions {
		byTopic[p.Topic] = append(byTopic[p.Topic], p)
	}
	var lags, topics []seriesKey
	for topic, partitions := range byTopic {
		if query.IsUncounted(partitions) {
			continue
		}
		// The assignments of a classic group also list topics that the user may not describe.
		if !slices.ContainsFunc(partitions, func(p query.Position) bool { return query.IsDenied(p.Err) }) {
			h.gauge(lagKey(group, topic), float64(query.CountedLag(partitions)), now)
			lags = append(lags, lagKey(group, topic))
			topics = append(topics, topicKey(topic))
		}
	}
	lag := h.sum(now, lags...)
	return lag, pastTrend(lag, h.sum(now, topics...))
}

// Chart returns the chart of the group's lag.
func (g groupRow) Chart() *chart {
	if g.Uncounted() > 0 {
		return newChart("Lag in records, at least", g.past, phrase.Exact)
	}
	return newChart("Lag in records", g.past, phrase.Exact)
}

// Charts returns the data of the template "charts".
func (p *page) Charts(list ...*chart) charts { return p.request.charts(list...) }
