package console

import (
	"maps"
	"math"
	"sync"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

const (
	// trendMin is how long a value must be observed before its rate is shown. Once enough samples exist, the rate is
	// averaged over a period between trendSpan and twice trendSpan.
	trendMin, trendSpan = time.Second, 15 * time.Second
	// trendKeep is how long unused samples are kept. trendsMax limits the number of tracked values.
	trendKeep, trendsMax = time.Minute, 20_000
)

// watched keeps a state for each value that pages currently show.
type watched[T any] struct {
	sync.Mutex
	samples map[uint64]*watchedValue[T] // keyed by hash because names can be long
	expiry  *time.Timer                 // calls forget; set with the first sample
	keep    time.Duration               // replaces trendKeep if it is longer
}

type watchedValue[T any] struct {
	state T
	used  time.Time
}

// update calls f with the state of key, unless the key is new and the table is full.
func (w *watched[T]) update(key seriesKey, now time.Time, f func(*T)) {
	w.Lock()
	defer w.Unlock()
	if w.samples == nil {
		w.samples = map[uint64]*watchedValue[T]{}
		w.expiry = time.AfterFunc(trendKeep, w.forget)
	}
	v := w.samples[key.hash()]
	if v == nil {
		if len(w.samples) >= trendsMax {
			return
		}
		v = new(watchedValue[T])
		w.samples[key.hash()] = v
	}
	v.used = now
	f(&v.state)
}

// forget drops old samples, and reschedules itself as long as samples remain.
func (w *watched[T]) forget() {
	w.Lock()
	defer w.Unlock()
	keep := max(w.keep, trendKeep)
	maps.DeleteFunc(w.samples, func(_ uint64, v *watchedValue[T]) bool { return time.Since(v.used) >= keep })
	if len(w.samples) == 0 {
		w.samples = nil
		return
	}
	w.expiry.Reset(trendKeep)
}

// close drops all samples. A pending timer would keep the console in memory, and with it a broker that has stopped.
func (w *watched[T]) close() {
	w.Lock()
	defer w.Unlock()
	if w.expiry != nil {
		w.expiry.Stop()
	}
	w.samples = nil
}

// trends keeps an older and a newer sample of counters in order to compute rates, because Kafka reports only offsets.
type trends struct{ watched[[2]sample] }

type sample struct {
	value float64
	at    time.Time
}

// Trend is the rate of change of a value.
type Trend struct {
	Known     bool
	PerSecond float64
	sawTooth  bool // a steady lag that rises between commits, so it is zero only for moments
}

// observe records a sample and returns the trend for its key.
func (t *trends) observe(key seriesKey, value float64, now time.Time) (trend Trend) {
	t.update(key, now, func(s *[2]sample) {
		current := sample{value, now}
		switch {
		case s[0].at.IsZero():
			*s = [2]sample{current, current}
		case now.Sub(s[1].at) >= trendSpan:
			*s = [2]sample{s[1], current}
		}
		if passed := now.Sub(s[0].at); passed >= trendMin {
			trend = Trend{Known: true, PerSecond: (value - s[0].value) / passed.Seconds()}
		}
	})
	return trend
}

// trend records the total lag of positions, and returns its rate of change without the effect of single commits.
// Samples are kept per user, because users see different parts of the cluster.
func (r *request) trend(kind, name string, positions []query.Position) Trend {
	lag := float64(query.CountedLag(positions))
	end := 0.0
	if lag < 0 {
		return Trend{}
	}
	for _, p := range positions {
		end += float64(p.End)
	}
	var trend Trend
	r.console.lags.update(seriesKey{r.user.owner(), kind, name}, time.Now(), func(l *lagTrend) {
		trend = l.observe(lag, end, time.Now())
	})
	return trend
}

// growth is like trend, for a counter. If the counter decreases, because its topic was recreated or its broker
// restarted, the rate is unknown.
func (r *request) growth(kind, name string, value int64) Trend {
	if value < 0 {
		return Trend{}
	}
	t := r.console.trends.observe(seriesKey{r.user.owner(), kind, name}, float64(value), time.Now())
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

const caughtUp = "caught up"

// steadyRateMax is the change of a lag, in records per second, below which it counts as flat.
const steadyRateMax = 0.05

// outlook describes whether a consumer lag is growing, steady or shrinking.
func outlook(lag int64, t Trend) string {
	switch {
	case lag < 0:
		return unknown
	case lag == 0 && !t.sawTooth:
		return caughtUp
	case !t.Known:
		return "measuring…"
	case math.Abs(t.PerSecond) < steadyRateMax:
		return "steady"
	case t.PerSecond > 0:
		return "growing by " + rate(t.PerSecond) + "/s"
	}
	return "shrinking by " + rate(-t.PerSecond) + "/s, catches up in " + phrase.Span(float64(lag)/-t.PerSecond)
}
