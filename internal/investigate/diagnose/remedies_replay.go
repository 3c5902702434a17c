package diagnose

import (
	"fmt"

	"ottla/internal/base/phrase"
)

// This file has the part of a recovery that is needed if a broker discards producer snapshots, and replays their logs.

// snapshotBytesMax is the size of a snapshot file with SnapshotEntriesMax entries.
const snapshotBytesMax = 10 + snapshotEntryBytes*SnapshotEntriesMax

// largeSnapshots is a command that prints the partitions whose newest snapshot is too large to be loaded. It fails if
// there is one, or if it finds no snapshot at all.
var largeSnapshots = "echo " + unknown("LOG_DIRS", "log.dirs of this broker") + ` | tr , '\n' | ` +
	`xargs -I DIR find DIR -name '*.snapshot' -exec stat -c %n/%s {} + | sort | ` +
	fmt.Sprintf(`awk -F/ '{s[$(NF-2)]=$NF} END {for (p in s) if (s[p]>%d) {print p; n=1}; exit n||!NR}'`,
		snapshotBytesMax)

// A startupReplay is what a broker loads from its logs when it starts. Without producers, it loads no expired ones.
type startupReplay struct {
	producers float64
	atLeast   bool
	topics    []string
	discards  bool    // Kafka discards a snapshot as too large
	bytes     float64 // the smallest heap with which the broker starts
}

// replayAtStart returns the replay that a recovery must allow for.
func (t *treatment) replayAtStart() startupReplay {
	if !t.v.RestartUnsafe() {
		return startupReplay{bytes: t.v.replay.bytes}
	}
	r := t.v.Restart.replay
	r.atLeast = t.s.Remains && t.v.replay.atLeast
	return r
}

func (r startupReplay) risk() string {
	if r.atLeast {
		return "The log may hold far more producers than this heap allows for, because not all of it was read. If the files lack the segments, add the data directory."
	}
	return "The machine must have that much free memory."
}

// replayHeap returns the heap in bytes with which a broker survives a replay. The usual heap remains for other work.
func (t *treatment) replayHeap(r startupReplay) float64 {
	usual := 0.0
	if h := t.v.Worst; h != nil {
		usual = min(h.JudgedMax, 1<<50)
	}
	loaded := r.bytes
	if usual < wideHeap && usual+loaded >= wideHeap { // Such a heap has no compressed pointers.
		loaded *= entryCosts[0].wideOne / entryCosts[0].one
	}
	return usual + max(usual, loaded)
}

// newSnapshots returns the step after which a broker can start with its usual heap.
//
// After a replay, Kafka writes a snapshot with all producers of the log. It writes the next one only if the log has
// grown, even at shutdown (ProducerStateManager.takeSnapshot). A new segment is needed too, because the recovery after
// a crash starts from the snapshot at the start of the last segment.
func (t *treatment) newSnapshots(priority Priority, replay startupReplay) Remedy {
	x := t.entryExpiry(&t.life)
	r := Remedy{
		ID:       "R1-snapshots",
		Kind:     kindFree,
		Priority: priority,
		Title:    fmt.Sprintf("Wait %s for the producers to expire. Then make Kafka write new snapshots.", inWords(x.least+x.check)),
		Effect:   "Until then, every start replays the log again. Keep the larger heap until the check of this step passes (-v shows it).",
		Why: "Kafka discards a snapshot with more than " + phrase.Count(SnapshotEntriesMax) +
			" entries, and writes no new one for an idle partition. The command deletes nothing, and consumers see no record of it.",
		Risk: "Compaction and retention can then remove records sooner, because their segment is closed.",
		Undo: comments("There is nothing to undo."),
		Check: comments("On each broker's machine, this must print nothing.",
			"If it prints a partition, slow the application, wait again, and repeat the step.") + largeSnapshots,
	}
	if !replay.discards {
		r.Effect = "Until then, a start may load the expired producers again."
		r.Why = "After a crash, Kafka replays the last segment of each partition, and it closes no segment of an idle one. The command deletes nothing, and consumers see no record of it."
		r.Check = comments("Wait two minutes, in which Kafka saves its recovery point. Then:") + t.look()
	}
	for _, topic := range replay.topics {
		r.Command = lines(r.Command, t.roll(topic))
	}
	if r.Command == "" {
		r.Command = "ottla topic roll" + t.connection() + " " + unknown("TOPIC", "the topic of the large snapshot")
	}
	return r
}

// roll returns the command that makes Kafka write new snapshots of a topic's partitions.
func (sh *shell) roll(topic string) string {
	return "ottla topic roll" + sh.connection() + " " + phrase.LastArgument(topic)
}
