package past

import (
	"cmp"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// This file turns the newest records of a topic into the newest part of its curve.

const (
	// The rate has changed if the count between the scan's two readings is changeSigmas standard errors from what the
	// curve predicts. Otherwise the curve's rate counts as far as it is within agreeSigmas.
	changeSigmas = 3
	agreeSigmas  = 1.5
	// Fewer than strayBirths new producers during a scan may belong to other applications that write to the topic.
	strayBirths = 5
	// A partition with less than minorPart of the new entries of another one does not limit the topic's curve.
	minorPart = 0.1
	// BirthsConfirm is how many new producers the second reading must show to confirm a leak.
	BirthsConfirm = 10
)

// flow is the rate of a topic's new producers.
type flow struct {
	Pace            Pace
	Births, Entries float64 // current rates per second of new producer ids, and of new entries in all partitions
	WhileActive     float64 // entries per second while the leak was active, even if it has stopped
	silence         Silence // of the newest records, if it is unusually long
	current         float64 // new producer ids per second during the scan, even if births is a mean
	How             string
}

// recentCurve returns the new producers of the time that the tails cover, and the entries that each represents.
func (f *Topic) recentCurve() (c *curve.Curve, weight float64) {
	times := f.birthTimes()
	most := 0.0
	lag := f.backdated().Milliseconds()
	if n := len(times); n > 0 && times[n*9/10] > f.at { // The clock of the producers is ahead.
		lag = f.at - times[n*9/10]
	}
	for _, p := range f.parts {
		most = max(most, p.entries)
	}
	h := evidence.History{From: f.at - 1, To: f.at, Complete: f.Sampled >= f.written}
	limit := int64(0)
	for _, p := range f.parts {
		if p.since > 0 && p.entries >= minorPart*most {
			h.From = min(h.From, p.since+lag)
			h.Complete = h.Complete && p.whole
			if p.cut {
				limit = max(limit, p.since+lag)
			}
		}
	}
	h.From = min(max(h.From, limit), f.at-1)
	var slots evidence.Slots
	var ids, entries, unlisted float64
	for i := range f.Producers {
		p := &f.Producers[i]
		at := min(p.first+lag, f.at)
		if p.later { // It appeared between the readings, whatever its timestamp claims.
			at = max(at, f.Watched.From.UnixMilli())
		}
		if p.Born && at >= h.From {
			slots.Add(at)
			ids++
			entries += float64(p.bornIn)
			unlisted -= float64(int(p.bornIn) * calc.OneIf(p.later))
		}
	}
	h.Samples = slots.Samples(1)
	weight = max(entries/max(ids, 1), 1)
	// Of the producers that are not listed, only the number and the interval are known.
	from := time.UnixMilli(h.From)
	to := time.UnixMilli(h.To)
	first := curve.Slot{From: from, To: calc.Earlier(cmp.Or(f.Watched.From, to), to)}
	for _, p := range f.parts {
		first.Count += p.unlisted / weight
	}
	if f.span > 0 {
		first.From = calc.Later(from, time.UnixMilli(f.firstBirth))
		first.To = calc.Earlier(time.UnixMilli(f.lastBirth), to)
	}
	second := curve.Slot{
		From:  f.Watched.From,
		To:    f.Watched.To,
		Count: math.Floor((unlisted + f.Watched.Seen/f.watchedShare()) / weight),
	}
	c = curve.Total(curve.Of(&h), curve.OfSlots(from, to, first, second))
	c.Complete = h.Complete
	return c, weight * float64(f.written) / float64(max(f.Sampled, 1))
}

// watchedShare returns the share of the sample's new entries that is in partitions which were read twice.
func (f *Topic) watchedShare() float64 {
	watched := 1.0
	all := 1.0
	for _, p := range f.parts {
		watched += p.entries * float64(calc.OneIf(p.twice))
		all += p.entries
	}
	return watched / all
}

// observe sets the curve of the newest records, and the rate or the silence at its end. The scan's two readings show
// whether that curve continues. intact must be false if a broker was missing, because that can also lower the rate.
func (f *Topic) observe(intact bool) {
	var s curve.Shape
	weight := 1.0
	scale := float64(f.written) / float64(max(f.Sampled, 1)) / f.watchedShare()
	if f.Newborn >= NewbornFew {
		f.recent, weight = f.recentCurve()
		s = f.recent.Shape(0)
		f.recent = f.recent.Scaled(weight)
	}
	watched := f.Watched.length()
	seen := f.Watched.Seen
	usual := weight * s.Active
	patience := time.Duration(0)
	if s.Bursts {
		usual = weight * s.Mean
		patience = s.Patience
		// Tails of a few minutes always look like one run of a weekly job. Only the history can show such a schedule.
		if s.Age() < youngAge {
			patience = curve.SilenceFactor * s.Pause
		}
	}
	waves := s.Bursts && s.Pause >= watched/2
	quiet := Window{From: time.UnixMilli(f.lastBirth), To: time.UnixMilli(f.at), Seen: 0}
	silent := quiet.length() > patience && quiet.RulesOut(usual/weight)
	if seen > 0 {
		silent = !waves && seen < strayBirths && f.Watched.RulesOut(usual/scale/f.FanOut)
	}
	if silent {
		f.silence = Silence{From: quiet.From, To: quiet.To, Witnessed: watched > 0 && intact}
	}
	measured := calc.Finite(seen * scale / watched.Seconds())
	sigma := math.Sqrt(f.FanOut*usual/scale*watched.Seconds()+1) * scale / watched.Seconds()
	change := (measured - usual) / sigma
	// A drop gives no rate if a missing broker may have caused it, or if no new producer was seen at all.
	doubtfulDrop := change < -changeSigmas && (!intact || seen == 0)
	// Between waves, the scan may have seen a part of a pause. Then only a clear rise changes the usual rate.
	mayBePause := waves && change <= changeSigmas

	f.Pace = Pace{Activity: Running, From: f.Watched.From, To: f.Watched.To}
	f.Entries = usual
	f.How = "new producers in the sampled records, confirmed by a second sample"
	switch {
	case f.silence.Stops(0): // Its trend decides whether that is a pause.
		f.Pace.Activity = Unmeasured
		f.Entries = 0
		f.How = "new producers no longer appear"
	case silent || watched == 0 || doubtfulDrop:
		f.Pace = Pace{
			Activity: Unmeasured,
			From:     calc.MomentOf(float64(f.firstBirth)),
			To:       calc.MomentOf(float64(f.lastBirth)),
		}
		f.How = "new producers in the sampled records; the current rate was not measured"
	case !mayBePause && (math.Abs(change) > changeSigmas || usual == 0):
		f.Entries = measured
		f.How = "new producers between the scan's two samples"
	case !mayBePause && intact && seen >= BirthsConfirm:
		f.Entries = min(max(usual, measured-agreeSigmas*sigma), measured+agreeSigmas*sigma)
	}
	f.Entries = calc.Finite(f.Entries)
	f.Births = f.Entries / f.FanOut
	f.WhileActive = max(calc.Finite(usual), f.Entries)
}

// quiet returns for how long the topic had had no new producer when it was last sampled.
func (f *Topic) quiet() time.Duration { return max(evidence.Between(f.lastBirth, f.at), 0) }

// birthTimes returns the times at which the sample's new producers first wrote, in order.
func (f *Topic) birthTimes() (times []int64) {
	for i := range f.Producers {
		if p := &f.Producers[i]; p.Born {
			times = append(times, p.first)
		}
	}
	slices.Sort(times)
	return times
}

// Newest returns the new producers of the time that all tails cover. It is empty if there is no such time.
func (f *Topic) Newest() Window {
	if f.common <= 0 {
		return Window{}
	}
	seen := float64(f.Newborn) * float64(f.written) / float64(f.Sampled)
	return Window{From: time.UnixMilli(f.common), To: time.UnixMilli(f.at), Seen: seen}
}
