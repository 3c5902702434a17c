package curve

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"ottla/internal/base/phrase"
)

const (
	// A period fits a leak if arcItems of its items fall into one part of the period, which is at most arcMax of it.
	arcItems = 0.97
	arcMax   = 0.75
	// phases is the resolution of a period.
	phases = 2880
	// chanceMax is the highest probability with which unrelated bursts may fall into such a part.
	chanceMax = 0.01
	// idleDayShare is the share of the busiest weekday below which another counts as idle.
	idleDayShare = 0.1
	// phaseBlurMax is the longest inferred step that still shows a time of day.
	phaseBlurMax = 2 * hour
	// monthMin is the shortest interval of a monthly job, which may avoid a weekend.
	monthMin = 26 * day
)

// periods are the usual intervals of scheduled jobs.
var periods = []float64{
	5 * minute, 10 * minute, 15 * minute, 20 * minute, 30 * minute,
	hour, 2 * hour, 3 * hour, 4 * hour, 6 * hour, 8 * hour, 12 * hour, day, week,
}

// Rhythm is the schedule that a leak follows. The zero value means that none was found.
type Rhythm struct {
	Period time.Duration
	// Words is a phrase such as "hourly" or "weekdays, 08:00 to 18:00 UTC".
	Words string
}

// An arc is the part of a period in which a leak runs: length seconds from start, which is a Unix time modulo period.
type arc struct{ period, start, length float64 }

// rhythmOf returns the period of which the leak uses the smallest share, and a phrase for it. A longer period wins a
// close call. The last days of all steps must still follow it.
func rhythmOf(steps, all []step) (best arc, words string) {
	const closeCall = 1.1
	steps = sharp(steps)
	all = sharp(all)
	if len(steps) == 0 {
		return best, ""
	}
	for _, period := range periods {
		r, fits := fold(steps, period)
		if !fits || !r.lasts(all) {
			continue
		}
		if best.period == 0 || r.length/period < closeCall*best.length/best.period {
			best = r
		}
	}
	switch best.period {
	case 0:
		return best, ""
	case week:
		words = "weekly, " + best.hours("Monday 15:04")
	case day:
		words = best.days(steps) + ", " + best.hours("15:04")
	case hour:
		words = "hourly"
	default:
		words = "every " + phrase.SpanInWords(best.period)
	}
	// A job that runs hourly or more often may still be limited to some hours of the day.
	if daily, fits := fold(steps, day); fits && best.period <= hour {
		words += "; " + daily.days(steps) + ", " + daily.hours("15:04")
	}
	return best, words
}

// sharp returns a copy of the steps that show a time of day.
func sharp(steps []step) []step {
	return slices.DeleteFunc(slices.Clone(steps), func(s step) bool { return s.inferred && s.to-s.from > phaseBlurMax })
}

// rhythmOfRuns returns the rhythm of a job whose runs are weeks apart.
func rhythmOfRuns(runs []burst) Rhythm {
	period := (runs[len(runs)-1].from - runs[0].from) / float64(len(runs)-1)
	if period >= monthMin {
		return Rhythm{Period: duration(period), Words: "monthly"}
	}
	return Rhythm{Period: duration(period), Words: "every " + phrase.SpanInWords(period)}
}

// fold lays all cycles of a period over each other, and finds the shortest part that has nearly all items.
func fold(steps []step, period float64) (r arc, fits bool) {
	if !mayPause(steps, period) {
		return r, false
	}
	var counts [phases]float64
	width := period / phases
	needed := arcItems * total(steps)
	for i := range steps {
		if s := &steps[i]; s.last-s.first < period*(1-arcMax) { // A longer step has no phase.
			counts[uint64(s.first/width)%phases] += s.count / 2
			counts[uint64(s.last/width)%phases] += s.count / 2
		}
	}
	r = arc{period: period, length: period}
	// A window slides once around the period. It covers the phases from i to end, which have sum items.
	end := 0
	sum := 0.0
	for i := range phases {
		for ; sum < needed && end < i+phases; end++ {
			sum += counts[end%phases]
		}
		if length := float64(end-i) * width; sum >= needed && length < r.length {
			r.start = float64(i) * width
			r.length = length
		}
		sum -= counts[i]
	}
	omitted := max(r.length/arcItems-r.length, 1)
	r.start -= omitted / 2
	r.length += omitted
	return r, r.length <= arcMax*period && r.convincing(steps)
}

// mayPause is a quick test that spares fold most of its work. A period can fit only if the steps last as long as its
// shortest pause, and if one of its eighths has few enough items to lie within that pause.
func mayPause(steps []step, period float64) bool {
	const parts = 2 / (1 - arcMax)
	var counts [int(parts)]float64
	first := math.Inf(1)
	last := math.Inf(-1)
	spare := (1 - arcItems) * total(steps)
	for i := range steps {
		s := &steps[i]
		first = min(first, s.first)
		last = max(last, s.last)
		counts[uint64(s.first/(period/parts))%parts] += s.count / 2
		counts[uint64(s.last/(period/parts))%parts] += s.count / 2
	}
	return last-first >= period*(1-arcMax) && slices.Min(counts[:]) <= spare
}

// convincing reports whether neither few samples nor few bursts can fit r by chance. A day or a week needs only one
// repetition, since so many applications follow them.
func (r *arc) convincing(steps []step) bool {
	share := r.length / r.period
	cycles := float64(len(r.cycles(steps)))
	squares := 0.0
	for i := range steps {
		squares += steps[i].count * steps[i].count
	}
	samples := total(steps) * total(steps) / squares // the number of equal samples that would be as informative
	if samples*math.Pow(share, samples-1) > chanceMax*chanceMax {
		return false
	}
	return (r.period >= day && cycles >= 2) || (cycles > 2 && math.Pow(share, cycles-1) < chanceMax)
}

// lasts reports whether the items of the last days are still concentrated in the active part of r.
func (r *arc) lasts(steps []step) bool {
	steps = since(steps, steps[len(steps)-1].from-max(r.period, 2*weekend))
	within := 0.0
	for _, count := range slices.Sorted(maps.Values(r.cycles(steps))) {
		within += count
	}
	share := r.length / r.period
	return within >= (share+(1-share)/3)*total(steps)
}

// cycles returns the number of items in the active part of each cycle that has any, by the middle of that part.
func (r *arc) cycles(steps []step) map[float64]float64 {
	counts := map[float64]float64{}
	for i := range steps {
		s := &steps[i]
		if start := r.start + math.Floor((s.last-r.start)/r.period)*r.period; s.first <= start+r.length {
			counts[start+r.length/2] += s.count
		}
	}
	return counts
}

// hours returns the start and the end of the active part, rounded to what samples can show.
func (r *arc) hours(layout string) string {
	unit := 5 * time.Minute
	if r.length > 4*hour {
		unit = 30 * time.Minute
	} else if r.length > hour {
		unit = 15 * time.Minute
	}
	from := moment(r.start).Round(unit)
	to := moment(r.start + r.length).Round(unit)
	if from.Equal(to) {
		return from.Format(layout) + " UTC"
	}
	return fmt.Sprintf("%s to %s UTC", from.Format(layout), to.Format(layout))
}

// days names the weekdays on which a daily rhythm is active. A weekday that the leak has not reached counts as active.
func (r *arc) days(steps []step) string {
	var counts [7]float64
	first := math.Inf(1)
	last := math.Inf(-1)
	for at, count := range r.cycles(steps) {
		d := moment(at).Weekday()
		counts[d] = max(counts[d], count)
		first = min(first, at)
		last = max(last, at)
	}
	var idle [7]bool
	// Only a weekday between the first and the last active cycle can be known to be idle.
	for n := 1.0; n <= 7 && first+n*day < last-hour; n++ {
		d := moment(first + n*day).Weekday()
		idle[d] = counts[d] < idleDayShare*slices.Max(counts[:])
	}
	var except []string
	for i := range time.Weekday(7) {
		if d := (time.Monday + i) % 7; idle[d] {
			except = append(except, d.String())
		}
	}
	switch {
	case except == nil:
		return "daily"
	case idle == [7]bool{time.Saturday: true, time.Sunday: true}:
		return "weekdays"
	}
	return "daily except " + phrase.List(except)
}
