package advice

import (
	"fmt"
	"slices"
	"strconv"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/setup"
)

// This file has the remedy for a running leak whose last segments a broker could not replay: smaller segments.

const (
	idSegments  = "R1-segments"
	idStartHeap = "R1-start-heap"
	idSnapshots = "R1-snapshots"
	// A segment has a log, two indexes and a snapshot, and Kafka maps both indexes into memory.
	segmentFiles = 4
)

// shortenSegments returns the step that keeps the replay after a crash small while the leak runs. Where no segment.ms
// does that at a fair cost, it returns a step with the heap for a start.
func (t *treatment) shortenSegments(risk *forecast.RestartRisk) Remedy {
	plan := risk.Segments
	cost := fmt.Sprintf("Within %s, it adds %s files and %s of snapshots to %s.", phrase.Duration(plan.Period),
		phrase.Count(plan.Segments*segmentFiles), phrase.Bytes(plan.SnapshotBytes), phrase.Broker(risk.Broker))
	assumesRetention := func(name string) bool { return setup.AssumedRetention(t.ByName[name].Topic, "") != nil }
	if slices.ContainsFunc(plan.Topics, assumesRetention) {
		cost += " That retention is assumed."
	}
	if plan.TooCostly() || !plan.Fits {
		heap := phrase.Bytes(t.replayHeap(risk.LatestReplay))
		why := "A segment.ms of " + phrase.Duration(plan.Age) + " would be the greater danger. " + cost
		if !plan.TooCostly() {
			why = "Even with a segment.ms of " + phrase.Duration(plan.Age) + ", the replay would not fit into the heap."
		}
		return Remedy{
			ID:       idStartHeap,
			Kind:     kindFree,
			Priority: Next,
			Title:    "After a crash within a week, start the broker once with a heap of " + heap + ".",
			Effect:   "Only a repair of the application removes the danger.",
			Why:      why,
			Check:    t.follow(),
		}
	}
	millis := strconv.FormatInt(plan.Age.Milliseconds(), 10)
	unread := false
	r := Remedy{
		ID:       idSegments,
		Kind:     kindFree,
		Priority: Next,
		Effect:   "From a partition's next write on, a start after a crash replays only that much. " + cost,
		Risk:     "Retention and compaction work on closed segments, so they remove records sooner. A consumer that reads later than retention.ms allows may lose records.",
		Why:      "A shorter expiration does not shorten the replay.",
		Undo:     comments("Undo this once the application is repaired, and each partition has had a later write."),
		Check:    t.follow(),
	}
	for _, name := range plan.Topics {
		topic := t.ByName[name]
		alter := "--alter --entity-type topics --entity-name" + value(topic.Name)
		set := alter + " --add-config " + setup.KeySegmentAge + "="
		setting := topic.SegmentAgeSetting()
		unread = unread || setting.Value == "" || setting.Source == setup.SourceGiven
		r.Command = lines(r.Command, t.Configs(set+millis))
		undo := alter + " --delete-config " + setup.KeySegmentAge
		if setting.Source == "dynamic-topic" {
			undo = set + phrase.ShellWordASCII(setting.Value)
		}
		r.Undo = lines(r.Undo, t.Configs(undo))
	}
	if unread {
		r.Effect = phrase.Prose(unlessShorter(setup.KeySegmentAge, millis), r.Effect)
		r.Undo = comments("If the topic had its own "+setup.KeySegmentAge+", set that again instead.") + r.Undo
		r.Check = t.followWith(&r, setup.KeySegmentAge, millis)
	}
	r.Title = fmt.Sprintf("Make Kafka close the segments of %s after %s. This needs no restart.",
		phrase.Names(plan.Topics), phrase.Duration(plan.Age))
	return r
}
