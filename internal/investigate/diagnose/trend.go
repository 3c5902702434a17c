package diagnose

import (
	"math"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

const (
	// samplesEnough is the number of samples with new items from which a history can show a leak. A single read may
	// have hit the restart of a healthy application, and would be taken for all the records that it represents.
	samplesEnough = 5
	// changeFactor is the ratio between the current rate and that of one period ago from which a leak has changed, as
	// under a throttle, so that its past no longer predicts its future.
	changeFactor = 3
	// outlook is the time in seconds within which a full heap rules out a healthy verdict.
	outlook = 14 * 86400.0
)

// A trend is the course of one leak: its curve, and all that follows from it. Times are Unix seconds.
type trend struct {
	curve.Shape
	curve *curve.Curve
	// basis is Unchecked if the scan has no history, and the curve was inferred from totals.
	basis evidence.Basis

	// The other fields are set by settle.
	pace   Pace
	rate   float64 // new items per second: the current rate, or the mean if that was not measured or comes in bursts
	future curve.Future
}

// present is what the two readings of a scan show of a leak. It is the newest point of the curve.
type present struct {
	pace Pace    // as if there were no history; Activity is empty if the readings show nothing of the leak
	rate float64 // if it is running
	last float64 // the time of the last new item, or 0
	// The newest records have next to no new item from silentFrom to silentTo.
	silentFrom, silentTo float64
	// witnessed is set if all brokers were up during both readings, so that no outage explains a silence.
	witnessed bool
}

type historyKey struct {
	kind  evidence.Kind
	topic string
}

// historiesOf indexes the valid histories of a scan, which may still be in progress.
func historiesOf(s *evidence.Scan) map[historyKey][]*evidence.History {
	out := map[historyKey][]*evidence.History{}
	for i := range s.Histories {
		if h := &s.Histories[i]; h.From > 0 && h.To > h.From && (s.Remains || s.Ended.IsZero() || h.To <= s.Ended.Add(day).UnixMilli()) {
			out[historyKey{h.Kind, h.Topic}] = append(out[historyKey{h.Kind, h.Topic}], h)
		}
	}
	return out
}

// sustained reports whether a history shows new items for longer than a rolling restart takes.
func sustained(s *curve.Shape) bool {
	return (s.Seen >= newbornEnough && s.Samples >= samplesEnough || s.Seen >= counterEnough && s.Samples >= 2*samplesEnough) &&
		s.Age() >= youngAge
}

// trendOf returns the trend of a topic or a kind, or nil unless it is sustained. The two readings of a scan describe a
// younger leak better.
func (f *findings) trendOf(kind evidence.Kind, topic string, now present) *trend {
	histories := f.histories[historyKey{kind, topic}]
	if len(histories) == 0 {
		return nil
	}
	t := &trend{curve: curve.Of(histories...), basis: evidence.Estimated}
	if t.Shape = t.curve.Shape(now.rate); !sustained(&t.Shape) {
		return nil
	}
	if t.curve.Uncertainty(t.curve.From, t.curve.To) == 0 && t.Seen >= t.curve.Sum(t.Onset, t.End) {
		t.basis = evidence.Counted
	}
	t.settle(now)
	return t
}

// recorded reports whether t exists and rests on a history.
func (t *trend) recorded() bool { return t != nil && t.basis != evidence.Unchecked }

// settle decides whether the leak runs, pauses or has stopped, and what it will do.
func (t *trend) settle(now present) {
	end := t.curve.To
	if (now.silentTo-now.silentFrom)*t.Mean >= newbornEnough {
		t.End = max(min(t.End, now.silentFrom), t.Last)
	}
	ended := end-t.End > t.Patience()
	if now.pace.Activity == Running {
		t.pace, t.rate, t.future = now.pace, now.rate, curve.Constant(now.rate)
		if !ended && t.recorded() && (t.Bursts || !t.changed(now.rate)) {
			t.future = t.curve.Repeated(&t.Shape)
			if t.pace.Mean = t.Bursts; t.Bursts {
				t.rate = t.Mean
			}
		}
		t.Last = max(t.Last, now.last)
		return
	}
	if now.last >= t.Last { // The newest records show the end more precisely than the samples.
		t.Last, ended = now.last, now.pace.Activity == Stopped && max(end-now.last, 0) >= t.Patience() || ended && now.last <= t.End
	}
	if ended && (now.witnessed || end-t.Last > longQuiet) {
		t.pace = Pace{Activity: Stopped, From: now.pace.From, To: now.pace.To, Last: momentOf(1000 * t.Last)}
		return
	}
	t.rate, t.future = t.Mean, t.curve.Repeated(&t.Shape)
	t.pace = Pace{Activity: Unmeasured, Mean: t.Bursts, From: momentOf(1000 * max(t.Onset, t.End-week.Seconds())), To: momentOf(1000 * t.Last)}
	t.End = max(t.End, t.Last)
	if silent := t.End < end-shortLife || now.pace.Activity != Unmeasured; silent && t.End+t.Patience() > end {
		t.pace.Paused, t.pace.Last, t.pace.Recheck = true, t.pace.To, momentOf(1000*(t.End+t.Patience()))
	}
}

// changed reports whether the past of a steady leak is too short, or too different from its current rate, to repeat.
func (t *trend) changed(current float64) bool {
	period := week.Seconds()
	if t.Age() < period+2*longQuiet {
		period = day.Seconds()
	}
	now, then := t.curve.To, t.curve.To-period
	expected := t.curve.Rate(then-longQuiet, then+longQuiet)
	// Gradual growth can multiply the rate within a week, so a rise counts only against yesterday too.
	yesterday := t.curve.Rate(now-day.Seconds()-longQuiet, now-day.Seconds()+longQuiet)
	return t.Age() < 2*day.Seconds() || current < expected/changeFactor || current > max(expected, yesterday)*changeFactor
}

// forecast returns the number of the leak's items over time, if each stays for life seconds.
func (t *trend) forecast(life float64) *curve.Forecast {
	return t.curve.Forecast(&t.Shape, t.future, life)
}

// pile returns the pile of a part of the leak, which has count items of per bytes now.
func (t *trend) pile(forecast *curve.Forecast, part, count, life, per float64) pile {
	p := pileOf(count, part*t.rate, life, per)
	p.steady, p.peak, p.curves = 0, p.bytes, []scaled{{forecast, part * per}}
	if t.future.Repeats() {
		p.plateau = forecast.Peak(max(outlook, life), curve.Likely) * part * per
	} else if !t.Bursts && t.rate > 0 {
		p.meanRate = part * t.Mean
	}
	return p
}

// calibration returns the factor that corrects a curve, given that it estimates what a broker has counted. Figures that
// differ widely do not describe the same items, as after a change of the expiration.
func calibration(counted, estimated float64) float64 {
	if ratio := counted / estimated; estimated >= youngBirths && ratio > 0.5 && ratio < 2 {
		return ratio
	}
	return 1
}

// onset returns the start of the leak.
func (t *trend) onset() *Onset {
	o := &Onset{Known: t.Dated, Latest: momentOf(1000 * t.First)}
	if t.Dated {
		o.At, o.Earliest = momentOf(1000*t.Onset), momentOf(1000*t.Earliest)
	}
	return o
}

// age returns the seconds since the leak started, or +Inf if it may be older than its curve.
func (t *trend) age() float64 {
	if !t.Dated {
		return math.Inf(1)
	}
	return t.curve.To - t.Onset
}
