package advice

import (
	"fmt"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/setup"
)

// This file has the part of a recovery that is needed if a broker discards producer snapshots, and replays their logs.

// snapshotBytesMax is the size of a snapshot file with SnapshotEntriesMax entries.
const snapshotBytesMax = 10 + forecast.SnapshotEntryBytes*setup.SnapshotEntriesMax

// largeSnapshots is a command that prints the partitions whose newest snapshot is too large to be loaded. It fails if
// there is one, or if it finds no snapshot at all.
var largeSnapshots = "echo " + unknown("LOG_DIRS", "log.dirs of this broker") + ` | tr , '\n' | ` +
	`xargs -I DIR find DIR -name '*.snapshot' -exec stat -c %n/%s {} + | sort | ` +
	fmt.Sprintf(`awk -F/ '{s[$(NF-2)]=$NF} END {for (p in s) if (s[p]>%d) {print p; n=1}; exit n||!NR}'`,
		snapshotBytesMax)

// replayAtStart returns the replay that a recovery must allow for.
func (t *treatment) replayAtStart() forecast.StartupReplay {
	if !t.Restart.Unsafe() {
		return forecast.StartupReplay{Bytes: t.Replay.Bytes}
	}
	r := t.Restart.Replay
	r.AtLeast = t.Source.Snapshots && t.Replay.AtLeast
	return r
}

func replayRisk(r forecast.StartupReplay) string {
	if r.AtLeast {
		return "The log may hold far more producers than this heap allows for, because not all of it was read. If the files lack the segments, add the data directory."
	}
	return "The machine must have that much free memory."
}

// replayHeap returns the heap in bytes with which a broker survives a replay. The usual heap remains for other work.
func (t *treatment) replayHeap(r forecast.StartupReplay) float64 {
	usual := 0.0
	if h := t.Worst; h != nil {
		usual = min(h.JudgedMax, 1<<50)
	}
	loaded := r.Bytes
	if usual < setup.WideHeap && usual+loaded >= setup.WideHeap { // Such a heap has no compressed pointers.
		loaded *= setup.EntryCosts[0].WideOne / setup.EntryCosts[0].One
	}
	return usual + max(usual, loaded)
}

// newSnapshots returns the step after which a broker can start with its usual heap.
//
// After a replay, Kafka writes a snapshot with all producers of the log. It writes the next one only if the log has
// grown, even at shutdown (ProducerStateManager.takeSnapshot). A new segment is needed too, because the recovery after
// a crash starts from the snapshot at the start of the last segment.
func (t *treatment) newSnapshots(priority Priority, replay forecast.StartupReplay) Remedy {
	x := t.entryExpiry(&t.Life)
	r := Remedy{
		ID:       idSnapshots,
		Kind:     kindFree,
		Priority: priority,
		Title:    fmt.Sprintf("Wait %s for the producers to expire. Then make Kafka write new snapshots.", phrase.Duration(x.least+x.check)),
		Effect:   "Until then, every start replays the log again. Keep the larger heap until the check of this step passes (-v shows it).",
		Why: "Kafka discards a snapshot with more than " + phrase.Count(setup.SnapshotEntriesMax) +
			" entries, and writes no new one for an idle partition. The command deletes nothing, and consumers see no record of it.",
		Risk: "Compaction and retention can then remove records sooner, because their segment is closed.",
		Undo: comments("There is nothing to undo."),
		Check: comments("On each broker's machine, this must print nothing.",
			"If it prints a partition, slow the application, wait again, and repeat the step.") + largeSnapshots,
	}
	if !replay.Discards {
		r.Effect = "Until then, a start may load the expired producers again."
		r.Why = "After a crash, Kafka replays the last segment of each partition, and it closes no segment of an idle one. The command deletes nothing, and consumers see no record of it."
		r.Check = comments("Wait two minutes, in which Kafka saves its recovery point. Then:") + t.look()
	}
	for _, topic := range replay.Topics {
		r.Command = lines(r.Command, t.Roll(topic))
	}
	if r.Command == "" {
		r.Command = "ottla topic roll" + t.connection() + " " + unknown("TOPIC", "the topic of the large snapshot")
	}
	return r
}

// Roll returns the command that makes Kafka write new snapshots of a topic's partitions.
func (sh *shell) Roll(topic string) string {
	return "ottla topic roll" + sh.connection() + " " + phrase.LastArgument(topic)
}

// discardsAtStart reports whether the verdict is on the files of a broker whose next start discards a snapshot.
func (t *treatment) discardsAtStart() bool {
	return t.Source.Snapshots && t.Restart.Unsafe() && len(t.Restart.Snapshots) > 0
}

// beforeRestart returns the comment that precedes every command which restarts a broker, or "" if none is needed.
func (t *treatment) beforeRestart() string {
	if t.discardsAtStart() {
		return comments("Restart only after Kafka has written new snapshots, and the check of that step has passed.")
	}
	if !t.Restart.Unsafe() {
		return ""
	}
	return comments("Restart only after the steps above have taken effect, and a scan no longer warns against it.")
}

// renewSnapshots returns the steps after which the brokers start again. They keep the last segments of a running leak
// small, and replace the snapshots and segments that are too large. Only an upgrade needs the latter on a version that
// is not affected.
func (t *treatment) renewSnapshots() (out []Remedy) {
	risk := t.Restart
	if risk == nil || t.Source.Snapshots {
		return nil
	}
	if risk.Segments != nil {
		out = append(out, t.shortenSegments(risk))
	}
	// A start that is hard without a replay needs fewer entries, which a roll does not achieve.
	needsRoll := len(risk.Snapshots) > 0 || risk.Replay.Producers > 0
	if !needsRoll || risk.Seconds > 0 || t.place.Provided() {
		return out
	}
	r := t.newSnapshots(nextIf(risk.Affected), risk.Replay)
	r.Effect = "Otherwise, a broker that crashes, or has an idle partition, starts from an old snapshot."
	if risk.Stale || len(risk.Snapshots) == 0 {
		r.Title = "Make Kafka write new snapshots."
	}
	return append(out, r)
}
