package diagnose

import (
	"cmp"
	"fmt"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/setup"
)

// withWarning returns a copy of a risk that has its sentences, or nil if there is no risk.
func (d *diagnosis) withWarning(risk *RestartRisk) *RestartRisk {
	if risk == nil {
		return nil
	}
	out := *risk
	switch {
	case risk.Discards && d.Source.Snapshots:
		out.Warning = d.discardWarning(risk)
	case risk.Discards:
		out.Warning = phrase.Prose(d.restartAdvice(risk.DiscardsIn), d.restartReason(risk))
	case !risk.Affected:
		out.Warning = fmt.Sprintf("%s After a crash, those versions would need %s of heap to start.",
			d.restartAdvice(risk.Failed.After), phrase.Bytes(risk.Failed.Bytes))
	case len(risk.Snapshots) > 0:
		out.Warning = "Do not upgrade to Kafka " + setup.LimitedReleases + "."
	}
	if risk.Failed != nil && risk.Affected {
		out.Warning = phrase.Prose(d.startWarning(risk.Failed), out.Warning)
	}
	return &out
}

// discardWarning describes the snapshots that a dead broker discards when it starts.
func (d *diagnosis) discardWarning(risk *RestartRisk) string {
	what := "Do not restart the broker with its usual heap. This version of Kafka may discard"
	if len(d.Scan.Replays) > 0 {
		what = "At startup, Kafka discarded"
	}
	where := risk.Partition
	if risk.Partitions > 1 {
		where = fmt.Sprintf("%d partitions, such as %s", risk.Partitions, where)
	}
	bound := cmp.Or(d.countBound(), "about ")
	return fmt.Sprintf("%s the producer snapshot of %s, because it reads none with more than a million entries. Each start then replays the log, loads %s%s producers, even expired ones, and needs %s%s of heap.",
		what, where, bound, phrase.Count(risk.Replay.Producers), bound, phrase.Bytes(risk.StartBytes))
}

// countBound returns the words that precede a figure of a start if the files cover only a part of a log, or else "".
func (d *diagnosis) countBound() string {
	if d.Source.Snapshots && d.MayReplayUnread() {
		return "at least "
	}
	return ""
}

// startWarning says which start fails, and why.
func (d *diagnosis) startWarning(s *forecast.FailedStart) string {
	when := ""
	if s.After >= time.Hour {
		when = " later than " + phrase.Moment(d.Scan.Ended.Add(s.After), d.Scan.Ended)
	}
	heap := phrase.Bytes(s.Heap)
	if d.HeapMax == 0 {
		heap = "an assumed " + heap
	}
	advice := phrase.Sentence(phrase.Broker(s.Broker) + " may not start again after a crash" + when)
	if s.CleanBytes > s.Heap {
		advice = "Do not restart " + phrase.Broker(s.Broker) + when + "."
	}
	loads := d.countBound() + phrase.Count(s.LargestEntries) + " producers of " + s.Largest.String()
	if producers, partitions := s.Replayed(); partitions > 1 && producers > s.LargestEntries {
		loads = fmt.Sprintf("%s producers of %d partitions, such as %s",
			d.countBound()+phrase.Count(producers), partitions, s.Largest.String())
	}
	if s.Replays() {
		loads += ", also expired ones"
	}
	warning := fmt.Sprintf("%s It would load %s, and need %s of heap instead of %s.",
		advice, loads, d.countBound()+phrase.Bytes(s.Bytes), heap)
	if s.Replays() && !d.Source.Snapshots && d.ByName[s.Largest.Topic].SegmentAgeSetting().Value == "" {
		warning += " That assumes a " + setup.KeySegmentAge + " of " + phrase.Duration(setup.SegmentAgeDefault) + "."
	}
	return warning
}

// startHeapWords gives the heap that the hardest start needs, if the scan has no heap size to compare it with.
func (d *diagnosis) startHeapWords() string {
	var hardest *Heap
	for i := range d.Heaps {
		h := &d.Heaps[i]
		if h.HeapMax == 0 && h.Start != nil && (hardest == nil || h.Start.CrashBytes > hardest.Start.CrashBytes) {
			hardest = h
		}
	}
	if hardest == nil || len(d.LeakTopics()) == 0 {
		return ""
	}
	bound := "up to"
	if hardest.Start.AtLeast {
		bound = "at least"
	}
	return fmt.Sprintf("To start now, %s needs a heap of %s %s after a crash, and %s after a clean stop.",
		phrase.Broker(hardest.Broker), bound,
		phrase.Bytes(hardest.Start.CrashBytes), phrase.Bytes(hardest.Start.CleanBytes))
}

// truncationWords gives the heap for a crashed leader, if that does not fit and the files show no other broker.
func (d *diagnosis) truncationWords() string {
	h := d.Worst
	if h == nil || h.Start == nil ||
		h.Start.ReplicatedBytes <= max(h.JudgedMax, forecast.NearlySame*h.Start.CrashBytes) {
		return ""
	}
	return "If its partitions have other replicas, the broker may need " + d.countBound() +
		phrase.Bytes(h.Start.ReplicatedBytes) + " of heap after a crash, to truncate them."
}

// restartAdvice says what the operator must not do, once a time has passed.
func (d *diagnosis) restartAdvice(until time.Duration) string {
	when := ""
	if until >= time.Hour {
		when = " after " + phrase.Moment(d.Scan.Ended.Add(until), d.Scan.Ended)
	}
	switch {
	case !d.Version.MayLimitSnapshots():
		return "Do not upgrade to Kafka " + setup.LimitedReleases + when + "."
	case d.Version.LimitsSnapshots():
		return "Do not restart a broker" + when + "."
	}
	return "Do not restart a broker" + when + " if it runs Kafka " + setup.LimitedReleases + ", or upgrade to those."
}

func (d *diagnosis) restartReason(risk *RestartRisk) string {
	count := phrase.Count(float64(risk.Entries))
	cause := fmt.Sprintf("%s has about %s producer entries.", risk.Partition, count)
	if d.Gaps.Has(judge.ExtrapolatedEntries) {
		cause = fmt.Sprintf("%s may have %s producer entries.", risk.Partition, count)
	}
	if risk.Stale {
		cause = fmt.Sprintf("The snapshot of %s may still have %s producer entries.", risk.Partition, count)
	} else if risk.DiscardsIn > 0 {
		cause = risk.Partition + " is heading for a million producer entries."
	}
	effect := "Above a million, a broker that starts replays the log, and also loads the expired producers."
	if risk.DiscardsIn == 0 && risk.ReplayBytes > forecast.NearlySame*d.Worst.Taken() {
		effect = "Above a million, a broker that starts replays the log, and needs up to " +
			phrase.Bytes(risk.StartBytes) + " of heap."
	}
	if risk.Stale {
		sh := advice.NewShell(d.Scan)
		effect += " Once the entries have expired, renew the snapshot with: " + sh.Roll(risk.Topic)
	}
	return cause + " " + effect
}
