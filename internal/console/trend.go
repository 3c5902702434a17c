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
	// A rate is taken over at least trendMin, and about trendSpan or up to twice that.
	trendMin, trendSpan = time.Second, 15 * time.Second
	// trendKeep is how long samples stay that no page has asked for, and trendsMax how many there are.
	trendKeep, trendsMax = time.Minute, 20_000
)

// trends remembers earlier values of what pages show, since Kafka tells offsets and no rates.
type trends struct {
	sync.Mutex
	seed    maphash.Seed
	samples map[uint64][2]sample // the older, the newer; by a hash, as names can be long
}

type sample struct {
	value float64
	at    time.Time
}

// Trend is how fast a number changes.
type Trend struct {
	Known     bool
	PerSecond float64
}

// of notes a value and returns its trend.
func (t *trends) of(key [3]string, value float64, now time.Time) Trend {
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

// forget drops old samples, and runs again while there are any.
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

// trend returns how fast a number changes. Samples are kept by user, as users see different parts of the cluster.
func (r *request) trend(kind, name string, value int64) Trend {
	if value < 0 {
		return Trend{}
	}
	return r.c.trends.of([3]string{r.user.Name, kind, name}, float64(value), time.Now())
}

// growth is trend for a number that only grows, unless its topic was replaced or its broker restarted.
func (r *request) growth(kind, name string, value int64) Trend {
	t := r.trend(kind, name, value)
	t.Known = t.Known && t.PerSecond >= 0
	return t
}

// String is the rate, or dots while it is measured.
func (t Trend) String() string {
	if !t.Known {
		return "…"
	}
	return rate(t.PerSecond)
}

// Bytes is String for a number of bytes.
func (t Trend) Bytes() string {
	if !t.Known {
		return "…"
	}
	return phrase.Bytes(t.PerSecond)
}

// outlook says what becomes of a lag.
func outlook(lag int64, t Trend) string {
	switch {
	case lag < 0:
		return unknown
	case lag == 0:
		return "caught up"
	case !t.Known:
		return "…"
	case math.Abs(t.PerSecond) < 0.05:
		return "stays"
	case t.PerSecond > 0:
		return "grows by " + rate(t.PerSecond) + "/s"
	}
	return "shrinks by " + rate(-t.PerSecond) + "/s, gone in " + phrase.Span(float64(lag)/-t.PerSecond)
}
