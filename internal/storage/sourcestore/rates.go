package sourcestore

import (
	"time"

	"ottla/internal/protocol/sources"
)

// ratesKept is the period on which the leak rule depends.
const ratesKept = 2 * sources.PaceMinutes * time.Minute

// storedRates holds the recent activity of sources in the table file; see Options.KeepRates. All times within it count
// from Registry.started.
type storedRates struct {
	Saved   time.Time             `json:"saved"`
	Uptime  time.Duration         `json:"uptime"`
	Sources map[uint32]storedPace `json:"sources"` // by Key.number
}

// storedPace holds entry.recent and entry.pace.
type storedPace struct {
	Births     window        `json:"births,omitzero"`
	BySecond   window        `json:"by_second,omitzero"`
	IDs        window        `json:"ids,omitzero"`
	Repeats    window        `json:"repeats,omitzero"`
	Started    time.Duration `json:"started"`
	Last       time.Duration `json:"last"`
	SinceStart int64         `json:"since_start"`
}

// ratesLocked returns the activity of the sources that have been active recently.
func (r *Registry) ratesLocked(now time.Time) *storedRates {
	s := &storedRates{Saved: now.UTC(), Uptime: now.Sub(r.started), Sources: map[uint32]storedPace{}}
	second := r.second(now)
	oldest := (second - int64(ratesKept/time.Second)) / paceStepSeconds
	add := func(number uint32, e *entry) {
		p := &e.pace
		x := storedPace{
			Births:     e.recent.ifUsedSince(second - sources.RateSeconds),
			BySecond:   p.bySecond.ifUsedSince(second - sources.RateSeconds),
			IDs:        p.ids.ifUsedSince(oldest),
			Repeats:    p.repeats.ifUsedSince(oldest),
			Started:    p.started,
			Last:       p.last,
			SinceStart: p.sinceStart,
		}
		if x.Births != (window{}) || x.IDs != (window{}) {
			s.Sources[number] = x
		}
	}
	add(othersNumber, &r.mu.others)
	for number, e := range r.mu.table {
		add(number, e)
	}
	return s
}

// restoreRates continues the clock and the rates of the process that saved s. It must be called within Open.
func (r *Registry) restoreRates(s *storedRates) {
	pause := max(r.started.Sub(s.Saved), 0)
	if pause > ratesKept || s.Uptime < 0 {
		return
	}
	r.started = r.started.Add(-s.Uptime).Add(-pause)
	for number, x := range s.Sources {
		e := r.mu.table[number]
		if number == othersNumber {
			e = &r.mu.others
		}
		if e != nil && min(x.Births.Step, x.BySecond.Step, x.IDs.Step, x.Repeats.Step) >= 0 {
			e.recent = x.Births
			e.pace = pace{
				bySecond:   x.BySecond,
				ids:        x.IDs,
				repeats:    x.Repeats,
				started:    x.Started,
				last:       x.Last,
				sinceStart: x.SinceStart,
			}
		}
	}
}
