package past

import (
	"math"
	"slices"
	"strings"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// unreadMax is the share of unread records above which a history cannot rule out a leak.
const unreadMax = 0.25

// HasHistory reports whether a leak in a topic's past would have shown.
func (f *Facts) HasHistory(topic string) bool {
	histories := f.Histories[HistoryKey{evidence.ProducerEntries, topic}]
	return len(histories) > 0 && histories[0].Unread <= unreadMax && !slices.Contains(f.Undecided, topic)
}

// undecidedTopics returns the topics whose samples show no leak, but are too sparse to rule out one that matters to a
// heap. The id counter or a count of the entries can still do that.
func (f *Facts) undecidedTopics() (names []string) {
	ids := f.recentIDs()
	for _, t := range f.Topics {
		if t.Trend.Recorded() || t.Leak != NoLeak || t.Minor {
			continue
		}
		seen := min(t.curve.Sum(t.curve.To.Add(-max(t.Stay, FirstPauseMax)), t.curve.To), ids*float64(t.Partitions))
		if f.CouldMatter(max(seen, min(t.History.Unseen(), f.Unexplained.Spare))) && !f.Live(t).Exact {
			names = append(names, t.Name)
		}
	}
	return names
}

// CouldMatter reports whether so many entries would take a noticeable part of a heap.
func (in *Input) CouldMatter(entries float64) bool {
	return entries*in.EntryBytes(1) > ShareAbsent*in.JudgedHeap(float64(in.HeapMax))
}

// EntriesOfUnseenPast returns the most entries of a paused leak in the records of the last days that are deleted or
// could not be read. It also reports whether the scan tried to read them.
func (f *Facts) EntriesOfUnseenPast() (entries float64, tried bool) {
	s := f.Scan.Source(evidence.SourceHistory)
	if s == nil || f.Life.Bounded != "" {
		return 0, false
	}
	unwanted := s.Why == evidence.NotInSweep || strings.HasPrefix(s.Why, evidence.SwitchedOff)
	if s.State == evidence.Skipped && unwanted {
		return 0, false
	}
	deleted, unknown := f.UnseenRecords()
	entries = unknown
	if s.State != evidence.Seen {
		entries += f.Omitted
	}
	if _, counted := f.Counter.Ever(); counted {
		entries += deleted
		if s.State == evidence.Failed {
			entries = math.Inf(1) // The entries of a leak can all expire during its pause.
		}
		entries = min(entries, f.Unexplained.Spare)
	}
	if total, known := f.Metered(); known {
		if f.Life.Expiration() < FirstPauseMax { // The brokers' count misses what has expired during a pause.
			total += unknown
		}
		entries = min(entries, total)
	}
	return entries, true
}

// UnseenRecords returns the records of the topics that seem healthy, but whose last long weekend is not known.
// Retention has deleted some from topics of which a shorter time is known. The unknown ones could not be read, or have
// left a topic empty, so that nothing shows who writes to it.
func (f *Facts) UnseenRecords() (deleted, unknown float64) {
	source := f.Scan.Source(evidence.SourceHistory)
	for i := range f.Scan.Topics {
		t := &f.Scan.Topics[i]
		if facts := f.ByName[t.Name]; t.Internal || (facts != nil && facts.Leak != NoLeak) {
			continue
		}
		silence, empty := f.EmptyFor(t)
		for _, p := range f.Partitions[t.Name] {
			if !f.LacksPast(p) {
				continue
			}
			// Offsets start at 0, so the start of a log is the number of its deleted records.
			start := max(p.Start, 0)
			if empty && silence < FirstPauseMax {
				unknown += float64(start)
			} else {
				deleted += float64(start)
			}
			if source != nil && source.State != evidence.Seen {
				unknown += float64(max(p.End-start, 0))
			}
		}
	}
	return deleted, unknown
}

// EmptyFor reports whether all records of a topic have been deleted. If so, it returns for how long the topic has had
// none written by its retention, or 0 if that is unknown.
func (in *Input) EmptyFor(t *evidence.Topic) (silence time.Duration, empty bool) {
	for _, p := range in.Partitions[t.Name] {
		empty = empty || p.End > 0
		if p.End < 0 || p.End != p.Start {
			return 0, false
		}
	}
	return evidence.Duration(max(calc.NumberOf(t.Configs["retention.ms"].Value), 0) / 1000), empty
}

// HistorySpan returns for how long back a topic's new producers are known, or curve.Forever if all of them are.
func (in *Input) HistorySpan(topic string) (span time.Duration) {
	for _, h := range in.Histories[HistoryKey{evidence.ProducerEntries, topic}] {
		span = max(span, in.Scan.Ended.Sub(time.UnixMilli(h.From)))
		if h.Complete {
			return curve.Forever
		}
	}
	return span
}

// LacksPast reports whether a leak that pauses for a long weekend could hide in a partition.
func (f *Facts) LacksPast(p *evidence.Partition) bool {
	if !f.HasHistory(p.Topic) {
		return p.End != 0
	}
	t := f.ByName[p.Topic]
	return (t == nil || t.Leak == NoLeak) && f.HistorySpan(p.Topic) < FirstPauseMax
}

// Uncounted reports whether a partition may have entries that were neither listed nor estimated.
func (f *Facts) Uncounted(p *evidence.Partition) bool {
	return f.unlisted(p) && f.FactsFor(p.Topic).Leak == NoLeak && (!f.HasHistory(p.Topic) || f.outlivesRecords(p))
}

// PartitionsWhere returns the partitions that meet a condition, except those of internal topics.
func (in *Input) PartitionsWhere(condition func(*evidence.Partition) bool) (out []*evidence.Partition) {
	internal := in.InternalTopics()
	for i := range in.Scan.Partitions {
		if p := &in.Scan.Partitions[i]; !internal[p.Topic] && condition(p) {
			out = append(out, p)
		}
	}
	return out
}
