package past

import (
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

const (
	// samplesEnough is the number of samples with new items from which a history can show a leak. A single read may
	// have hit the restart of a healthy application, and would be taken for all the records that it represents.
	samplesEnough = 5
	// quietShare is the share of its mean rate that a steady leak may have at night.
	quietShare = 0.2
)

// A Trend is the course of one leak: its curve, and all that follows from it.
type Trend struct {
	curve.Shape
	Curve *curve.Curve
	// basis is Unchecked if no history shows the leak for long. source is the Topic.LiveSource of its entries.
	basis  evidence.Basis
	source string

	Pace Pace
	rate float64 // new items per second: the current rate, or the mean if that was not measured or comes in bursts
	// The leak creates the given share of the items of future, which it may have in common with others.
	Future *curve.Future
	share  float64
	Return Return // see State
}

// present is what the two readings of a scan show of a leak. It is the newest point of the curve.
type present struct {
	pace Pace      // as if there were no history; Activity is empty if the readings show nothing of the leak
	rate float64   // if it is running
	last time.Time // of the last new item; zero if there is none
	// silence is set if the newest records show the leak, and then nothing of it for unusually long.
	silence Silence
	// newest has the new items of the newest records, if those do not show the leak.
	newest Window
	// witnessed is set if all brokers were up during both readings, so that no outage explains a silence.
	witnessed bool
}

// isSilent reports whether the newest records rule out a leak with the given mean rate, even in its quiet hours.
func (p *present) isSilent(mean float64) bool { return p.newest.RulesOut(quietShare * mean) }

type HistoryKey struct {
	Kind  evidence.Kind
	Topic string
}

// historiesOf indexes the valid histories of a scan, which may still be in progress.
func historiesOf(s *evidence.Scan) map[HistoryKey][]*evidence.History {
	out := map[HistoryKey][]*evidence.History{}
	for i := range s.Histories {
		h := &s.Histories[i]
		endsInFuture := !s.Remains && !s.Ended.IsZero() && h.To > s.Ended.Add(calc.Day).UnixMilli()
		if h.From > 0 && h.To > h.From && !endsInFuture {
			out[HistoryKey{h.Kind, h.Topic}] = append(out[HistoryKey{h.Kind, h.Topic}], h)
		}
	}
	return out
}

// sustained reports whether a history shows new items for longer than a rolling restart takes, and in enough samples.
// Those of a busy topic have one item each, but represent more than restarts create.
func sustained(s *curve.Shape) bool {
	manyItems := s.Samples >= samplesEnough && (s.Seen >= NewbornEnough || s.Count >= ManyEntries)
	manySamples := s.Samples >= 2*samplesEnough && s.Seen >= counterEnough
	return (manyItems || manySamples) && s.Age() >= youngAge
}

// trendOf returns the trend of a leak, given its curve and the source of that. It is recorded if a history shows the
// leak for long. Otherwise the curve is too short for a rhythm, so the leak continues at a constant rate.
func (f *Facts) trendOf(c *curve.Curve, shape curve.Shape, now present, source string, recorded bool) *Trend {
	t := &Trend{Shape: shape, Curve: c, basis: evidence.Unchecked, source: source, share: 1}
	if recorded {
		t.basis = evidence.Estimated
		if c.Uncertainty(c.From, c.To) == 0 && t.Seen >= t.Count {
			t.basis = evidence.Counted
		}
	}
	t.settle(now)
	if recorded {
		t.Return, t.Future = t.expectReturn(f.holidays)
	}
	return t
}

// Tallied returns the trend of a leak of which only a count and a rate are known. Its curve has one slot, which ends
// with the scan. Without a rate the items have no times, so the curve is empty, and they never expire.
func (in *Input) Tallied(count, rate float64, life time.Duration) *Trend {
	end := in.Scan.Ended
	t := &Trend{
		Curve:  curve.OfSlots(end, end),
		basis:  evidence.Unchecked,
		rate:   rate,
		Future: curve.Constant(rate),
		share:  1,
	}
	t.Onset = end
	t.End = end
	t.Last = end
	if rate > 0 {
		t.Onset = end.Add(-min(evidence.Duration(count/rate), life))
		t.Curve = curve.OfSlots(t.Onset, end, curve.Slot{From: t.Onset, To: end, Count: count})
	}
	return t
}

// Recorded reports whether t exists and rests on a history.
func (t *Trend) Recorded() bool { return t != nil && t.basis != evidence.Unchecked }

// silenceOf returns the time for which neither the present nor a curve that ends at end shows anything of a leak.
func (p *present) silenceOf(s *curve.Shape, end time.Time) Silence {
	switch {
	case p.silence.exists() && !p.last.Before(s.Last): // The newest records show the end more precisely than samples.
		return Silence{From: p.silence.From, To: calc.Earlier(p.silence.To, end), Witnessed: p.silence.Witnessed}
	case p.last.After(s.End) || !s.End.Before(end):
		return Silence{}
	}
	return Silence{From: s.End, To: end, Witnessed: p.witnessed}
}

// settle sets the pace of the leak, and what it will do.
func (t *Trend) settle(now present) {
	end := t.Curve.To
	// The samples cannot rule out items until End, but the newest records can.
	if now.isSilent(t.Mean) {
		t.End = calc.Later(calc.Earlier(t.End, now.newest.From), t.Last)
	}
	// This precedes the update of Last, which it compares with now.last.
	silent := now.silenceOf(&t.Shape, end)
	t.Last = calc.Later(t.Last, now.last)
	switch {
	case now.pace.Activity == Running:
		t.run(now)
	case silent.Stops(t.Patience):
		t.Pace = Pace{Activity: Stopped, From: now.pace.From, To: now.pace.To, Last: calc.Dated(t.Last)}
		t.rate = 0
		t.Future = curve.Constant(0)
	default:
		t.presume(now)
	}
}

// run continues a leak whose current rate was measured.
func (t *Trend) run(now present) {
	t.Pace = now.pace
	t.rate = now.rate
	t.Future = curve.Constant(now.rate)
	switch {
	case !t.Recorded():
		if t.Bursts && t.rate < t.Mean { // The scan fell between two bursts.
			t.rate = t.Mean
			t.Future = curve.Constant(t.Mean)
			t.Pace.Mean = true
		}
	case t.Curve.To.Sub(t.End) <= max(t.Patience, LongQuiet): // A short gap starts no new leak.
		t.Future = t.Curve.Future(&t.Shape, now.rate)
		t.Pace.Mean = t.Bursts
		if t.Bursts {
			t.rate = t.Mean
		}
	}
}

// presume continues a leak that was seen neither to run nor to stop.
func (t *Trend) presume(now present) {
	end := t.Curve.To
	t.rate = t.Mean
	t.Future = curve.Constant(t.Mean)
	// The mean of a first run includes the silence before it. While that run lasts, its own rate fills the heap.
	if t.Older && !t.Bursts && t.Age() < calc.Day && end.Sub(t.End) < LongQuiet {
		t.rate = t.Curve.Rate(t.Onset, end)
		t.Future = curve.Constant(t.rate)
	} else if t.Recorded() {
		t.Future = t.Curve.Future(&t.Shape, 0)
	}
	t.Pace = Pace{
		Activity: Unmeasured,
		Mean:     t.Bursts,
		From:     calc.Dated(calc.Later(t.Onset, t.End.Add(-calc.Week))),
		To:       calc.Dated(t.Last),
	}
	t.End = calc.Later(t.End, t.Last)
	recheck := t.End.Add(t.Patience)
	silent := end.Sub(t.End) > shortLife || now.pace.Activity != Unmeasured || now.silence.Stops(0)
	if silent && recheck.After(end) {
		t.Pace.Paused = true
		t.Pace.Last = t.Pace.To
		t.Pace.Recheck = calc.Dated(recheck)
	}
}

// LastActive returns the time after which the samples show nothing of the leak.
func (t *Trend) LastActive() time.Time { return calc.Later(t.End, t.Last) }

// forecast returns the number of the leak's items over time, if each stays for life. A leak that may be older than its
// curve is assumed to have had its mean rate before.
func (t *Trend) forecast(life time.Duration) *curve.Forecast {
	return &curve.Forecast{
		Curve:  t.Curve,
		Unseen: t.Mean * float64(calc.OneIf(t.Older)),
		Future: t.Future,
		Share:  t.share,
		Life:   life,
	}
}

// Calibration returns the factor that corrects a curve, given that it estimates what a broker has counted. Figures that
// differ widely do not describe the same items, as after a change of the expiration.
func Calibration(counted, estimated float64) float64 {
	if ratio := counted / estimated; estimated >= YoungBirths && ratio > 0.5 && ratio < 2 {
		return ratio
	}
	return 1
}

// Corrected returns a forecast whose past has factor times as many items, and so does a future that repeats it.
func Corrected(f *curve.Forecast, factor float64) *curve.Forecast {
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

// PileAt returns the pile of the whole leak, which has count items of per bytes now that each stay for life.
func (t *Trend) PileAt(count float64, life time.Duration, per float64) curve.Pile {
	return t.Pile(t.forecast(life), 1, count, per)
}

// Pile returns the pile of a part of the leak, which has count items of per bytes now.
func (t *Trend) Pile(forecast *curve.Forecast, part, count, per float64) curve.Pile {
	p := curve.Pile{Count: count, Bytes: count * per, Rate: part * t.rate, ByteRate: part * t.rate * per}
	if t.rate > 0 || t.Curve.Count() > 0 {
		p.Terms = []curve.Term{{Forecast: forecast, Bytes: part * per}}
	}
	if !t.Future.Repeats() && !t.Bursts && t.rate > 0 {
		p.MeanRate = part * t.Mean
	}
	return p
}
