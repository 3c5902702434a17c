package console

import (
	"hash/maphash"
	"maps"
	"math"
	"sync"
	"time"

	"ottla/internal/phrase"
)

const (
	// trendMin is how long a value must be observed before its rate is shown. Once enough samples exist, the rate is
	// averaged over a period between trendSpan and twice trendSpan.
	trendMin, trendSpan = time.Second, 15 * time.Second
	// trendKeep is how long unused samples are kept. trendsMax limits the number of tracked values.
	trendKeep, trendsMax = time.Minute, 20_000
)

// trends keeps earlier samples of displayed values in order to compute rates, because Kafka reports only offsets.
type trends struct {
	sync.Mutex
	seed    maphash.Seed
	samples map[uint64][2]sample // the older and the newer sample; keyed by hash because names can be long
}

type sample struct {
	value float64
	at    time.Time
}

// Trend is the rate of change of a value.
type Trend struct {
	Known     bool
	PerSecond float64
}

// observe records a sample and returns the trend for its key.
func (t *trends) observe(key [3]string, value float64, now time.Time) Trend {
	t.Lock()
	defer t.Unlock()
	if t.samples == nil {
		t.seed, t.samples = maphash.MakeSeed(), map[uint64][2]sample{}
		time.AfterFunc(trendKeep, t.forget)
	}
	id, current := maphash.Comparable(t.seed, key), sample{value, now}
	s, known := t.samples[id]
	switch {
	case !known && len(t.samples) >= trendsMax:
		return Trend{}
	case !known:
		s = [2]sample{current, current}
	case now.Sub(s[1].at) >= trendSpan:
		s = [2]sample{s[1], current}
	}
	t.samples[id] = s
	if passed := now.Sub(s[0].at); passed >= trendMin {
		return Trend{true, (value - s[0].value) / passed.Seconds()}
	}
	return Trend{}
}

// forget drops old samples, and reschedules itself as long as samples remain.
func (t *trends) forget() {
	t.Lock()
	defer t.Unlock()
	maps.DeleteFunc(t.samples, func(_ uint64, s [2]sample) bool { return time.Since(s[1].at) >= trendKeep })
	if len(t.samples) == 0 {
		t.samples = nil
		return
	}
	time.AfterFunc(trendKeep, t.forget)
}

// trend records a value and returns its rate of change. Samples are kept per user, because users see different parts of
// the cluster.
func (r *request) trend(kind, name string, value int64) Trend {
	if value < 0 {
		return Trend{}
	}
	return r.c.trends.observe([3]string{r.user.Name, kind, name}, float64(value), time.Now())
}

// growth is like trend, for a counter. If the counter decreases, because its topic was recreated or its broker
// restarted, the rate is unknown.
func (r *request) growth(kind, name string, value int64) Trend {
	t := r.trend(kind, name, value)
	t.Known = t.Known && t.PerSecond >= 0
	return t
}

// String returns the formatted rate, or an ellipsis if the rate is not known yet.
func (t Trend) String() string {
	if !t.Known {
		return "…"
	}
	return rate(t.PerSecond)
}

// Bytes is like String, but formats the rate as a byte size.
func (t Trend) Bytes() string {
	if !t.Known {
		return "…"
	}
	return phrase.Bytes(t.PerSecond)
}

// outlook describes whether a consumer lag is growing, steady or shrinking.
func outlook(lag int64, t Trend) string {
	switch {
	case lag < 0:
		return unknown
	case lag == 0:
		return "caught up"
	case !t.Known:
		return "…"
	case math.Abs(t.PerSecond) < 0.05:
		return "steady"
	case t.PerSecond > 0:
		return "growing by " + rate(t.PerSecond) + "/s"
	}
	return "shrinking by " + rate(-t.PerSecond) + "/s, catches up in " + phrase.Span(float64(lag)/-t.PerSecond)
}
