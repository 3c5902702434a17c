package past

import (
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
)

// This file decides whether a leak may return. A new rule for that needs a Return, a case in expectReturn, and its
// words in forecast_words.go.

// State is what has become of a leak.
type State int

// The states of a leak.
const (
	Runs      State = iota // it was not seen to fall silent
	Paused                 // it is silent, but not for clearly longer than before
	MayReturn              // it has stopped, but a schedule could explain that as well as a repair
	Over
)

// A Return is the way in which a silent leak may come back.
type Return int

// The ways to return. From NextRun on, the worst case of the forecast includes them. The unlikely ones come last.
const (
	NoReturn     Return = iota
	RareJob             // it has not stayed away for longer than a monthly job or an irregular one does
	NextRun             // it may have been on the first day of a daily schedule
	AfterHoliday        // it follows working days, and has missed the latest ones
)

// Unlikely reports whether a repair explains most such silences. The return then keeps a cluster armed if it would be
// dangerous, but makes no storm and raises no alert.
func (r Return) Unlikely() bool { return r >= AfterHoliday }

// jobMax is the longest run of a job.
const jobMax = 5 * calc.Day

// A holidayRule selects the silent leaks that may be on holiday.
type holidayRule int

const (
	noHolidays     holidayRule = iota // an autopsy explains the past
	pausedHolidays                    // the leaks that have stopped are assumed to be repaired
	allHolidays
)

// State returns what has become of the leak.
func (t *Trend) State() State {
	switch {
	case t.Pace.Activity == Stopped && t.Return != NoReturn:
		return MayReturn
	case t.Pace.Activity == Stopped:
		return Over
	case t.Pace.Paused:
		return Paused
	}
	return Runs
}

// Stopped reports whether the leak may return or is over.
func (t *Trend) Stopped() bool { return t.State() >= MayReturn }

// expectReturn returns how a leak with a history may come back, and its future with that.
func (t *Trend) expectReturn(holidays holidayRule) (Return, *curve.Future) {
	firstDay := t.Age() < calc.Day && t.Curve.To.Sub(t.Last) < FirstPauseMax
	if firstDay && t.Stopped() {
		return NextRun, t.Curve.AfterFirstRun(&t.Shape)
	}
	if holidays == allHolidays || (holidays == pausedHolidays && !t.Stopped()) {
		if future, found := t.Curve.AfterHoliday(t.Future, t.State() == Paused); found {
			return AfterHoliday, future
		}
	}
	if firstDay && t.Pause >= LongQuiet {
		return NextRun, t.Future
	}
	return t.returnAsJob(), t.Future
}

// returnAsJob returns RareJob or NoReturn. A steady leak has no schedule that would bring it back.
func (t *Trend) returnAsJob() Return {
	silent := t.Curve.To.Sub(t.End)
	mayBeMonthly := (t.Age() <= jobMax && !t.Bursts) || t.Rhythm.Period >= calc.Week
	if (mayBeMonthly && silent < curve.Month) || (t.Bursts && silent < curve.Outlook) {
		return RareJob
	}
	return NoReturn
}
