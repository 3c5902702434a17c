package console

import (
	"hash/maphash"
	"maps"
	"math"
	"sync"
	"time"
)

const (
	// A history has one value for each step of the last hour.
	historyStep, historySteps = 30 * time.Second, 120
	// seriesMax limits the number of series. Each takes 640 bytes.
	seriesMax = 8192
)

// history keeps the last hour of the values that charts show. All users share it, so a series must describe something
// that a user may see either completely or not at all. The zero value is ready for use.
type history struct {
	sync.Mutex
	series map[uint64]*series // keyed by hash, because names can be long
	pruned int64              // the last step in which expired series were dropped
	full   int64              // the last step in which a new series was rejected
	// complete holds, at step modulo historySteps, the steps in which every topic and group was sampled.
	complete [historySteps]int64
}

// seriesKey is the kind of a value, and up to two names.
type seriesKey [3]string

var keySeed = maphash.MakeSeed()

func (k seriesKey) hash() uint64 { return maphash.Comparable(keySeed, k) }

type series struct {
	values      [historySteps]float32 // at step modulo historySteps; NaN if there is no sample
	first, last int64                 // the steps of the first and the last sample

	// The rate of a counter in the current step is measured from base to latest.
	base, latest sample
	origin       uint64
}

// curve holds the values of the last hour, oldest first. NaN is a missing value.
type curve [historySteps]float64

// stepOf uses the wall clock, so that the time in which a laptop sleeps becomes a gap.
func stepOf(t time.Time) int64 { return max(t.UnixNano()/int64(historyStep), historySteps) }

// advanceLocked returns a series that ends at step, or nil if the table is full.
func (h *history) advanceLocked(key seriesKey, step int64) *series {
	if h.series == nil {
		h.series = map[uint64]*series{}
	}
	if h.pruned != step {
		h.pruned = step
		maps.DeleteFunc(h.series, func(_ uint64, s *series) bool {
			return s.last <= step-historySteps || s.last > step+1 // the latter after the clock was set back
		})
	}
	s := h.series[key.hash()]
	if s == nil {
		if len(h.series) >= seriesMax {
			h.full = step
			return nil
		}
		s = &series{first: step, last: step - historySteps}
		h.series[key.hash()] = s
	}
	for s.last < step {
		s.last++
		s.values[s.last%historySteps] = float32(math.NaN())
	}
	return s
}

// gauge records a value. A negative value is unknown.
func (h *history) gauge(key seriesKey, value float64, now time.Time) {
	h.Lock()
	defer h.Unlock()
	if s := h.advanceLocked(key, stepOf(now)); s != nil && value >= 0 {
		s.values[s.last%historySteps] = float32(value)
	}
}

// counter records the rate at which a count grows. A negative count is unknown. No rate is computed across a gap, a
// decrease, or a change of origin, which identifies what was counted.
func (h *history) counter(key seriesKey, origin string, count int64, now time.Time) {
	h.Lock()
	defer h.Unlock()
	s := h.advanceLocked(key, stepOf(now))
	if s == nil || count < 0 {
		return
	}
	current := sample{float64(count), now}
	from := maphash.String(keySeed, origin)
	// The base is the last sample of the previous step. If that is not comparable, the measurement starts anew.
	switch steps := s.last - stepOf(s.latest.at); {
	case s.latest.at.IsZero(), steps > 1, current.value < s.latest.value, from != s.origin:
		s.base = current
	case steps == 1:
		s.base = s.latest
	}
	s.latest = current
	s.origin = from
	if passed := now.Sub(s.base.at); passed >= trendMin {
		s.values[s.last%historySteps] = float32((current.value - s.base.value) / passed.Seconds())
	}
}

// markComplete records that every topic and group has been sampled in the current step.
func (h *history) markComplete(now time.Time) {
	h.Lock()
	defer h.Unlock()
	if step := stepOf(now); h.full != step {
		h.complete[step%historySteps] = step
	}
}

// sum adds up series. A step is missing if any series lacks it, because a partial sum would look like a drop. The
// exception is a series that is known to have started later, so that a new topic does not erase the past of a total.
func (h *history) sum(now time.Time, keys ...seriesKey) *curve {
	h.Lock()
	defer h.Unlock()
	var found []*series
	for _, key := range keys {
		if s := h.series[key.hash()]; s != nil {
			found = append(found, s)
		}
	}
	var out curve
	for i := range out {
		step := stepOf(now) - historySteps + 1 + int64(i)
		known := 0
		later := len(keys) - len(found)
		for _, s := range found {
			v := float64(s.values[step%historySteps])
			if step <= s.last && step > s.last-historySteps && !math.IsNaN(v) {
				out[i] += v
				known++
			} else if step < s.first || (step == s.first && !s.latest.at.IsZero()) { // a first count gives no rate
				later++
			}
		}
		if h.complete[step%historySteps] != step {
			later = 0
		}
		if known == 0 || known+later < len(keys) {
			out[i] = math.NaN()
		}
	}
	return &out
}
