package metrics

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	dto "github.com/prometheus/client_model/go"
)

// Omitted counts the names that have no series because of a limit.
type Omitted struct {
	Topics prometheus.Gauge
	groups prometheus.Gauge
	vec    *prometheus.GaugeVec
}

// newOmitted leaves the registration to Lag, which sets the gauge of groups when it is collected.
func newOmitted() *Omitted {
	vec := prometheus.NewGaugeVec(gaugeOpts("metrics", "omitted",
		"Groups and topics without their own series, because of metrics.groups.max, metrics.topics.max or metrics.names.enable."),
		[]string{"what"})
	return &Omitted{Topics: vec.WithLabelValues("topics"), groups: vec.WithLabelValues("groups"), vec: vec}
}

// GroupLag holds the values of one group. Its names must be valid UTF-8.
type GroupLag struct {
	Name, Kind string
	Members    int
	Abandoned  bool
	Topics     []TopicLag
}

// TopicLag holds the values of a group for one topic. A value of NaN is not exported.
type TopicLag struct {
	Name                                   string
	Offsets, Seconds, StalledSeconds       float64
	RetentionLeftSeconds, RetentionSeconds float64
	ExpiryLeftSeconds, ExpirySeconds       float64
	Lost                                   float64
	Uncounted                              float64
	Unsubscribed, KeepsUp                  bool
	FaustChangelog                         bool
}

// LagSnapshot holds the groups of one home. It must not be modified after Lag.Set.
type LagSnapshot struct {
	Groups  []GroupLag
	Omitted int
	// GroupsMax limits the groups of all homes together. They exceed it while they adjust to each other.
	GroupsMax int
	// Current reports whether the snapshot may still be exported. It must not block.
	Current func() bool
}

// Lag exports the groups of one home, as of the last call to Set.
type Lag struct {
	// Lost counts the lost records of all groups and homes.
	Lost prometheus.Counter
	// ExpiredUnread counts the offsets of all groups and homes that have expired with unread records.
	ExpiredUnread prometheus.Counter
	all           *allLags
	snapshot      atomic.Pointer[LagSnapshot]
}

// allLags combines the Lag of all open homes.
type allLags struct {
	lost, expiredUnread              prometheus.Counter
	omitted                          *Omitted
	members, abandoned, topicLost    *prometheus.Desc
	offsets, seconds, stalledSeconds *prometheus.Desc
	leftSeconds, retentionSeconds    *prometheus.Desc
	expiryLeftSeconds, expirySeconds *prometheus.Desc
	uncounted, unsubscribed, keepsUp *prometheus.Desc
	faustChangelog                   *prometheus.Desc
	parts                            parts[*Lag]
}

func (a *allLags) add(s *scope) *Lag {
	return a.parts.add(s, &Lag{Lost: a.lost, ExpiredUnread: a.expiredUnread, all: a})
}

func newLag(r prometheus.Registerer, omitted *Omitted) *Lag {
	describe := func(name, help string, labels ...string) *prometheus.Desc {
		labels = append([]string{"group"}, labels...)
		return prometheus.NewDesc(prometheus.BuildFQName(namespace, "group", name), help, labels, nil)
	}
	a := &allLags{
		lost: promauto.With(r).NewCounter(counterOpts("group", "all_lost_records_total",
			"The sum of ottla_group_lost_records_total, including the groups that have no series.")),
		expiredUnread: promauto.With(r).NewCounter(counterOpts("group", "offsets_expired_unread_total",
			"Committed offsets that expired while their lag was above 0, or unknown.")),
		expiryLeftSeconds: describe("expiry_left_seconds",
			"Time until a committed offset expires whose lag is above 0, or unknown. Absent if none does.", "topic"),
		expirySeconds: describe("expiry_seconds",
			"The retention of offsets that the time until the expiry is a part of.", "topic"),
		omitted: omitted,
		members: describe("active_members",
			"Members of the group. The kind is classic, consumer, share or streams.", "kind"),
		abandoned: describe("abandoned", "1 if the group has no members and has not committed for seven days, else 0."),
		topicLost: describe("lost_records_total",
			"Offsets that retention deleted before the group had read them.", "topic"),
		offsets: describe("lag_offsets",
			"Offsets that the group can still read, in all partitions. Absent if unknown for any of them.", "topic"),
		uncounted: describe("uncounted_offsets", "Offsets from before the group began, in partitions without a commit. The lag omits them. Absent if 0.", "topic"),
		unsubscribed: describe("unsubscribed",
			"1 if the group has members, and none of them subscribes to the topic. Otherwise absent.", "topic"),
		keepsUp:        describe("keeps_up", "1 if the group reads the topic's records soon after they arrive, whatever their timestamps are, else 0.", "topic"),
		faustChangelog: describe("faust_changelog", "1 if the group uses the assignor faust, and has no offset in this compacted topic. Otherwise absent.", "topic"),
		seconds: describe("lag_seconds",
			"Age of the oldest unread record, or 0 without lag. Absent if unknown.", "topic"),
		stalledSeconds:   describe("stalled_seconds", "The longest time for which a partition has had unread records while the group's position has not moved.", "topic"),
		leftSeconds:      describe("retention_left_seconds", "Time until retention reaches the group's position in its worst partition. Absent without lag or retention.", "topic"),
		retentionSeconds: describe("retention_seconds", "The retention that the time left is a part of. For retention by size, the estimated time that a record stays.", "topic"),
	}
	r.MustRegister(a)
	return a.add(&scope{})
}

// Set replaces the exported groups. nil removes them.
func (l *Lag) Set(s *LagSnapshot) { l.snapshot.Store(s) }

// Describe implements prometheus.Collector.
func (a *allLags) Describe(to chan<- *prometheus.Desc) {
	a.omitted.vec.Describe(to)
	for _, d := range []*prometheus.Desc{
		a.members, a.abandoned, a.topicLost, a.offsets, a.seconds, a.stalledSeconds, a.leftSeconds, a.retentionSeconds,
		a.expiryLeftSeconds, a.expirySeconds,
		a.uncounted, a.unsubscribed, a.keepsUp, a.faustChangelog,
	} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (a *allLags) Collect(to chan<- prometheus.Metric) {
	groups, omitted := a.combine()
	a.omitted.groups.Set(float64(omitted))
	a.omitted.vec.Collect(to)
	groupLabel := new("group")
	topicLabel := new("topic")
	kindLabel := new("kind")
	gauge := func(desc *prometheus.Desc, value float64, labels []*dto.LabelPair) {
		if !math.IsNaN(value) {
			to <- &labelled{desc: desc, labels: labels, value: value}
		}
	}
	for _, g := range groups {
		name := &dto.LabelPair{Name: groupLabel, Value: &g.Name}
		gauge(a.members, float64(g.Members), []*dto.LabelPair{name, {Name: kindLabel, Value: &g.Kind}})
		abandoned := 0.0
		if g.Abandoned {
			abandoned = 1
		}
		gauge(a.abandoned, abandoned, []*dto.LabelPair{name})
		for i := range g.Topics {
			t := &g.Topics[i]
			labels := []*dto.LabelPair{name, {Name: topicLabel, Value: &t.Name}}
			gauge(a.offsets, t.Offsets, labels)
			if t.Uncounted > 0 {
				gauge(a.uncounted, t.Uncounted, labels)
			}
			if t.Unsubscribed {
				gauge(a.unsubscribed, 1, labels)
			}
			if t.FaustChangelog {
				gauge(a.faustChangelog, 1, labels)
			}
			keepsUp := 0.0
			if t.KeepsUp {
				keepsUp = 1
			}
			gauge(a.keepsUp, keepsUp, labels)
			gauge(a.seconds, t.Seconds, labels)
			gauge(a.stalledSeconds, t.StalledSeconds, labels)
			gauge(a.leftSeconds, t.RetentionLeftSeconds, labels)
			gauge(a.retentionSeconds, t.RetentionSeconds, labels)
			gauge(a.expiryLeftSeconds, t.ExpiryLeftSeconds, labels)
			gauge(a.expirySeconds, t.ExpirySeconds, labels)
			to <- &labelled{desc: a.topicLost, labels: labels, value: t.Lost, counter: true}
		}
	}
}

// combine returns the groups of all homes, each once, and the number of omitted ones.
func (a *allLags) combine() (groups []*GroupLag, omitted int) {
	limit := 0
	seen := map[string]bool{}
	for _, part := range slices.Backward(a.parts.list()) { // If a volume was reopened, its later home is right.
		s := part.snapshot.Load()
		if s == nil || !s.Current() {
			continue
		}
		limit = s.GroupsMax
		omitted += s.Omitted
		for i := range s.Groups {
			g := &s.Groups[i]
			if !seen[g.Name] {
				seen[g.Name] = true
				groups = append(groups, g)
			}
		}
	}
	if len(groups) <= limit {
		return groups, omitted
	}
	rank := func(g *GroupLag) int {
		if g.Abandoned {
			return -1
		}
		return min(g.Members, 1)
	}
	slices.SortStableFunc(groups, func(x, y *GroupLag) int { return cmp.Compare(rank(y), rank(x)) })
	return groups[:limit], omitted + len(groups) - limit
}

// labelled is a sample that shares its labels with others, which halves the memory that a scrape needs. The labels must
// be sorted by name.
type labelled struct {
	desc    *prometheus.Desc
	labels  []*dto.LabelPair
	value   float64
	counter bool
}

// Desc implements prometheus.Metric.
func (s *labelled) Desc() *prometheus.Desc { return s.desc }

// Write implements prometheus.Metric.
func (s *labelled) Write(out *dto.Metric) error {
	out.Label = s.labels
	if s.counter {
		out.Counter = &dto.Counter{Value: &s.value}
	} else {
		out.Gauge = &dto.Gauge{Value: &s.value}
	}
	return nil
}
