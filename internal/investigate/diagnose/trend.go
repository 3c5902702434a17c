package diagnose

import (
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

const (
	// samplesEnough is the number of samples with new items from which a history can show a leak. A single read may
	// have hit the restart of a healthy application, and would be taken for all the records that it represents.
	samplesEnough = 5
	// quietShare is the share of its mean rate that a steady leak may have at night.
	quietShare = 0.2
	// outlook is the time within which a full heap rules out a healthy verdict.
	outlook = 14 * day
)

// A trend is the course of one leak: its curve, and all that follows from it.
type trend struct {
	curve.Shape
	curve *curve.Curve
	// basis is Unchecked if no history shows the leak for long. source is the Topic.LiveSource of its entries.
	basis  evidence.Basis
	source string

	pace Pace
	rate float64 // new items per second: the current rate, or the mean if that was not measured or comes in bursts
	// The leak creates the given share of the items of future, which it may have in common with others.
	future *curve.Future
	share  float64
	// mayResume is set if the leak has stopped, but may have been on the first day of a daily schedule.
	mayResume bool
	// onHoliday is set if the leak follows working days, and has missed the latest ones. Its worst case is a return.
	onHoliday bool
}

// present is what the two readings of a scan show of a leak. It is the newest point of the curve.
type present struct {
	pace Pace      // as if there were no history; Activity is empty if the readings show nothing of the leak
	rate float64   // if it is running
	last time.Time // of the last new item; zero if there is none
	// silence is set if the newest records show the leak, and then nothing of it for unusually long.
	silence silence
	// newest has the new items of the newest records, if those do not show the leak.
	newest window
	// witnessed is set if all brokers were up during both readings, so that no outage explains a silence.
	witnessed bool
}

// isSilent reports whether the newest records rule out a leak with the given mean rate, even in its quiet hours.
func (p *present) isSilent(mean float64) bool { return p.newest.rulesOut(quietShare * mean) }

type historyKey struct {
	kind  evidence.Kind
	topic string
}

// historiesOf indexes the valid histories of a scan, which may still be in progress.
func historiesOf(s *evidence.Scan) map[historyKey][]*evidence.History {
	out := map[historyKey][]*evidence.History{}
	for i := range s.Histories {
		h := &s.Histories[i]
		endsInFuture := !s.Remains && !s.Ended.IsZero() && h.To > s.Ended.Add(day).UnixMilli()
		if h.From > 0 && h.To > h.From && !endsInFuture {
			out[historyKey{h.Kind, h.Topic}] = append(out[historyKey{h.Kind, h.Topic}], h)
		}
	}
	return out
}

// sustained reports whether a history shows new items for longer than a rolling restart takes, and in enough samples.
// Those of a busy topic have one item each, but represent more than restarts create.
func sustained(s *curve.Shape) bool {
	manyItems := s.Samples >= samplesEnough && (s.Seen >= newbornEnough || s.Count >= manyEntries)
	manySamples := s.Samples >= 2*samplesEnough && s.Seen >= counterEnough
	return (manyItems || manySamples) && s.Age() >= youngAge
}

// trendOf returns the trend of a leak, given its curve and the source of that. It is recorded if a history shows the
// leak for long. Otherwise the curve is too short for a rhythm, so the leak continues at a constant rate.
func trendOf(c *curve.Curve, shape curve.Shape, now present, source string, recorded bool) *trend {
	t := &trend{Shape: shape, curve: c, basis: evidence.Unchecked, source: source, share: 1}
	if recorded {
		t.basis = evidence.Estimated
		if c.Uncertainty(c.From, c.To) == 0 && t.Seen >= t.Count {
			t.basis = evidence.Counted
		}
	}
	t.settle(now)
	return t
}

// tallied returns the trend of a leak of which only a count and a rate are known. Its curve has one slot, which ends
// with the scan. Without a rate the items have no times, so the curve is empty, and they never expire.
func (f *findings) tallied(count, rate float64, life time.Duration) *trend {
	end := f.scan.Ended
	t := &trend{
		curve:  curve.OfSlots(end, end),
		basis:  evidence.Unchecked,
		rate:   rate,
		future: curve.Constant(rate),
		share:  1,
	}
	t.Onset = end
	t.End = end
	t.Last = end
	if rate > 0 {
		t.Onset = end.Add(-min(evidence.Duration(count/rate), life))
		t.curve = curve.OfSlots(t.Onset, end, curve.Slot{From: t.Onset, To: end, Count: count})
	}
	return t
}

// recorded reports whether t exists and rests on a history.
func (t *trend) recorded() bool { return t != nil && t.basis != evidence.Unchecked }

// silenceOf returns the time for which neither the present nor a curve that ends at end shows anything of a leak.
func (p *present) silenceOf(s *curve.Shape, end time.Time) silence {
	switch {
	case p.silence.exists() && !p.last.Before(s.Last): // The newest records show the end more precisely than samples.
		return silence{from: p.silence.from, to: earlier(p.silence.to, end), witnessed: p.silence.witnessed}
	case p.last.After(s.End) || !s.End.Before(end):
		return silence{}
	}
	return silence{from: s.End, to: end, witnessed: p.witnessed}
}

// settle sets the pace of the leak, and what it will do.
func (t *trend) settle(now present) {
	end := t.curve.To
	// The samples cannot rule out items until End, but the newest records can.
	if now.isSilent(t.Mean) {
		t.End = later(earlier(t.End, now.newest.from), t.Last)
	}
	// This precedes the update of Last, which it compares with now.last.
	silent := now.silenceOf(&t.Shape, end)
	t.Last = later(t.Last, now.last)
	switch {
	case now.pace.Activity == Running:
		t.run(now)
	case silent.stops(t.Patience):
		t.pace = Pace{Activity: Stopped, From: now.pace.From, To: now.pace.To, Last: dated(t.Last)}
		t.rate = 0
		t.future = curve.Constant(0)
		t.mayResume = t.recorded() && t.Age() < day && end.Sub(t.Last) < firstPauseMax
		if t.mayResume {
			t.future = t.curve.AfterFirstRun(&t.Shape)
		}
	default:
		t.presume(now)
	}
}

// allowHoliday lets a leak return that may be on holiday. An autopsy explains the past, so it assumes no return.
func (f *findings) allowHoliday(t *trend) {
	repaired := f.repaired && t.pace.Activity == Stopped
	if t.recorded() && !t.mayResume && !f.scan.Remains && !repaired {
		t.future, t.onHoliday = t.curve.AfterHoliday(t.future, t.pace.Paused)
	}
}

// run continues a leak whose current rate was measured.
func (t *trend) run(now present) {
	t.pace = now.pace
	t.rate = now.rate
	t.future = curve.Constant(now.rate)
	switch {
	case !t.recorded():
		if t.Bursts && t.rate < t.Mean { // The scan fell between two bursts.
			t.rate = t.Mean
			t.future = curve.Constant(t.Mean)
			t.pace.Mean = true
		}
	case t.curve.To.Sub(t.End) <= max(t.Patience, longQuiet): // A short gap starts no new leak.
		t.future = t.curve.Future(&t.Shape, now.rate)
		t.pace.Mean = t.Bursts
		if t.Bursts {
			t.rate = t.Mean
		}
	}
}

// presume continues a leak that was seen neither to run nor to stop.
func (t *trend) presume(now present) {
	end := t.curve.To
	t.rate = t.Mean
	t.future = curve.Constant(t.Mean)
	// The mean of a first run includes the silence before it. While that run lasts, its own rate fills the heap.
	if t.Older && !t.Bursts && t.Age() < day && end.Sub(t.End) < longQuiet {
		t.rate = t.curve.Rate(t.Onset, end)
		t.future = curve.Constant(t.rate)
	} else if t.recorded() {
		t.future = t.curve.Future(&t.Shape, 0)
	}
	t.pace = Pace{
		Activity: Unmeasured,
		Mean:     t.Bursts,
		From:     dated(later(t.Onset, t.End.Add(-week))),
		To:       dated(t.Last),
	}
	t.End = later(t.End, t.Last)
	recheck := t.End.Add(t.Patience)
	silent := end.Sub(t.End) > shortLife || now.pace.Activity != Unmeasured || now.silence.stops(0)
	if silent && recheck.After(end) {
		t.pace.Paused = true
		t.pace.Last = t.pace.To
		t.pace.Recheck = dated(recheck)
	}
}

// lastActive returns the time after which the samples show nothing of the leak.
func (t *trend) lastActive() time.Time { return later(t.End, t.Last) }

// forecast returns the number of the leak's items over time, if each stays for life. A leak that may be older than its
// curve is assumed to have had its mean rate before.
func (t *trend) forecast(life time.Duration) *curve.Forecast {
	return &curve.Forecast{
		Curve:  t.curve,
		Unseen: t.Mean * float64(order(t.Older)),
		Future: t.future,
		Share:  t.share,
		Life:   life,
	}
}

// calibration returns the factor that corrects a curve, given that it estimates what a broker has counted. Figures that
// differ widely do not describe the same items, as after a change of the expiration.
func calibration(counted, estimated float64) float64 {
	if ratio := counted / estimated; estimated >= youngBirths && ratio > 0.5 && ratio < 2 {
		return ratio
	}
	return 1
}

// corrected returns a forecast whose past has factor times as many items, and so does a future that repeats it.
func corrected(f *curve.Forecast, factor float64) *curve.Forecast {
	if factor == 1 {
		return f
	}
	out := &curve.Forecast{
		Curve:  f.Curve.Scaled(factor),
		Unseen: f.Unseen * factor,
		Future: f.Future,
		Share:  f.Share,
		Life:   f.Life,
	}
	if f.Future.Repeats() {
		out.Share *= factor
	}
	return out
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
