package fleet

import (
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

const (
	// DefaultBirthsPerDay is what a sweep lets pass: seven new producers a minute.
	DefaultBirthsPerDay = 10_000
	// sweepLeast is the shortest time between two readings that makes a rate.
	sweepLeast = time.Minute
	// longWeekend is the longest usual pause of a leak.
	longWeekend = 4 * day

	escalateHint = "scan it with --level 1, or use --escalate"
	harmlessLeak = "many new producers, but memory does not grow with them"
)

// sweep judges a reading of the counter, with an earlier one if there is: the difference is new producers per day.
func (r *Row) sweep(s *evidence.Scan, known earlier, most float64) {
	earlier := known.probe
	r.ofScan(s)
	r.Asked = LevelSweep
	now := *s
	if now.Cluster.IDs == evidence.IDsUnknown && earlier != nil {
		now.Cluster.IDs = earlier.IDs
	}
	alone := past.BirthsByCounter(&now)
	r.Version = versionOf(&s.Cluster)
	if !slices.ContainsFunc(s.Counter, func(p evidence.CounterProbe) bool { return p.PID >= 0 }) {
		r.inconclusive("no broker returned a producer id" + sourceWhy(s, evidence.SourceCounter))
		r.ofDenials(s)
		return
	}
	if alone.Model == evidence.IDsRandom || alone.Model == evidence.IDsUnknown {
		r.inconclusive("this cluster's producer ids cannot be counted; scan it at level 1")
		r.counterTellsNothing = true
		return
	}
	ever, counted := alone.Ever()
	if counted {
		r.Ever = ever
	}
	var b past.CounterBirths
	if earlier != nil {
		now.Counter = append(slices.Clone(earlier.Probes), s.Counter...)
		b = past.BirthsByCounter(&now)
	}
	missed := alone.Model == evidence.IDsInBlocks && missedBrokers(s)
	switch {
	case b.Known && b.Span >= sweepLeast:
		b.AtLeast = b.AtLeast || missed
		r.births(&b, most)
	case b.Restarted:
		r.inconclusive("the cluster was restarted or recreated since the previous sweep; the next sweep gives a rate")
	case missed:
		r.inconclusive("some brokers returned no producer id" + sourceWhy(s, evidence.SourceCounter))
	case counted && float64(ever) <= most:
		r.Level, r.UntilFull = diagnose.Healthy, Never
		r.Sentence = fmt.Sprintf("This cluster has had at most about %d producers.", r.Ever)
	case earlier == nil:
		r.inconclusive("the first sweep covers only one moment; the next sweep gives a rate")
	case s.Ended.Sub(earlier.At) < sweepLeast:
		r.inconclusive("the previous sweep was less than a minute ago, which is too recent to compute a rate")
	default:
		r.inconclusive("no broker returned a producer id in both this sweep and the previous one")
	}
	r.ofWeek(known.countsUntil(s), most)
	// On Ottla the rate does not decide the verdict, so neither does the lack of one after a takeover.
	if s.Cluster.Vendor == evidence.VendorOttla && (r.Level == diagnose.Armed || b.Restarted) {
		r.harmless()
	}
}

// ofWeek corrects the verdict on the last day by the sweeps of the last week, so that a pause does not clear a leak.
func (r *Row) ofWeek(all counts, limit float64) {
	recent := all.lastWeek()
	if len(recent) == 0 {
		r.Covers = "This covers one reading of the producer id counter, and no topics or groups."
		return
	}
	r.SweptSeconds = recent.span().Seconds()
	r.Covers = "This covers the producer ids of " + phrase.SpanInWords(r.SweptSeconds) + ", and no topics or groups."
	if r.brieflySwept() {
		r.Covers += " A leak that pauses can be missed."
	}
	if busiest := recent.busiestDay(); busiest > limit && (r.Level != diagnose.Armed || all.pauses(limit)) {
		r.ofMean(recent)
		r.Level, r.UntilFull = diagnose.Armed, Unknown
		r.Why = "up to " + phrase.Count(busiest) + " a day in the last week; " + escalateHint
		r.Sentence = fmt.Sprintf("%s The busiest day of the last week had %.0f. %s", r.perDay(), busiest, overLimit(limit))
	}
}

// brieflySwept reports whether the row rests on sweeps that may all have fallen into a long weekend.
func (r *Row) brieflySwept() bool {
	return r.Asked == LevelSweep && r.swept() > 0 && r.swept() < longWeekend
}

// ofMean sets the rate to the mean of c. The error of the ids does not grow with the period.
func (r *Row) ofMean(c counts) {
	r.BirthsError *= r.BirthsSeconds / max(c.span(), time.Second).Seconds()
	r.BirthsKnown, r.BirthsMean, r.BirthsPerSecond, r.BirthsSeconds = true, true, c.mean(), c.span().Seconds()
}

func overLimit(limit float64) string {
	return fmt.Sprintf("The limit is %.0f. A scan at level 1 finds the application.", limit)
}

// missedBrokers reports whether a broker of the scan gave no producer id.
func missedBrokers(s *evidence.Scan) bool {
	gave := map[int32]bool{}
	for _, p := range s.Counter {
		gave[p.Broker] = gave[p.Broker] || p.PID >= 0
	}
	return slices.ContainsFunc(s.Brokers, func(b evidence.Broker) bool { return !gave[b.ID] })
}

// births judges by the rate. A lower bound can exceed the limit, but cannot show that the cluster is below it.
func (r *Row) births(b *past.CounterBirths, most float64) {
	r.BirthsKnown, r.BirthsAtLeast, r.BirthsSeconds = true, b.AtLeast, b.Span.Seconds()
	r.BirthsPerSecond, r.BirthsError = b.PerSecond, b.Error
	switch {
	case r.birthsPerDay() > most:
		r.Level = diagnose.Armed
		r.Sentence = r.perDay() + " " + overLimit(most)
	case b.AtLeast:
		r.inconclusive("some brokers are missing from this sweep or the previous one, so the rate may be higher")
	default:
		r.Level, r.UntilFull, r.Sentence = diagnose.Healthy, Never, r.perDay()
	}
}

func (r *Row) birthsPerDay() float64 { return r.BirthsPerSecond * day.Seconds() }

func (r *Row) perDay() string {
	text := fmt.Sprintf("%.0f new producers a day.", math.Round(r.birthsPerDay()))
	if r.BirthsAtLeast {
		return "At least " + text
	}
	return text
}

// harmless gives the verdict that a full scan of Ottla gives.
func (r *Row) harmless() {
	r.Level, r.UntilFull = diagnose.Healthy, Never
	r.Sentence, r.Why = "The rate of new producers is unknown.", "the rate cannot be measured across a restart or takeover; memory is not at risk"
	if r.BirthsKnown {
		r.Sentence, r.Why = r.perDay(), harmlessLeak
	}
	r.Sentence += " Ottla's memory is not at risk."
}

func (r *Row) inconclusive(why string) { r.Level, r.Why = diagnose.Inconclusive, why }

// suspicious: a full scan should follow.
func (r *Row) suspicious() bool {
	return r.Asked == LevelSweep && (r.Level == diagnose.Armed || r.counterTellsNothing)
}

func sourceWhy(s *evidence.Scan, name string) string {
	src := s.Source(name)
	if src == nil || src.Why == "" {
		return ""
	}
	if src.Permission != "" {
		return fmt.Sprintf(": %s; requires %s", src.Why, src.Permission)
	}
	return ": " + src.Why
}

// versionOf is a version in one word where no verdict gives it.
func versionOf(c *evidence.Cluster) string {
	switch {
	case c.VersionLeast == "":
		return c.VersionMost
	case c.VersionMost == "" || c.VersionMost == c.VersionLeast:
		return c.VersionLeast
	}
	return c.VersionLeast + " to " + c.VersionMost
}

// isSweep reports whether the scan was a sweep. A full scan can skip the same sources, for example on a cluster without topics.
func isSweep(s *evidence.Scan) bool {
	offsets := s.Source(evidence.SourceOffsets)
	return offsets != nil && offsets.Why == evidence.NotInSweep
}
