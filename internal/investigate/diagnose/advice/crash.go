package advice

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// IDCrashLoop identifies the remedy that starts a broker which ran out of memory.
const IDCrashLoop = "R1-crash-loop"

// crashLoop returns the remedies for a broker that keeps running out of memory: start it once with a larger heap and a
// short producer expiration.
//
// The short expiration alone is not enough. At startup, Kafka drops expired entries from snapshots, but keeps those
// replayed from the log until the first expiry check, ten minutes later.
func (t *treatment) crashLoop() []Remedy {
	dead := slices.DeleteFunc(slices.Clone(t.Scan.Brokers), func(b evidence.Broker) bool {
		return t.Source.Present && !t.unreachable(b.ID)
	})
	mayDie := t.untilFull() < calc.Day || t.Restart.Unsafe()
	if !t.isKafka() || (len(dead)+len(t.Missing) == 0 && t.Source.Present && !mayDie) {
		return nil
	}
	responded := func(b evidence.Broker) bool { return !t.unreachable(b.ID) }
	all := len(t.Scan.Brokers) > 0 && !slices.ContainsFunc(t.Scan.Brokers, responded)
	r := Remedy{
		ID:       IDCrashLoop,
		Kind:     kindFree,
		Priority: nextIf(all),
		Why:      "A broker that keeps dying accepts no commands. Do not delete its .snapshot files, or it replays every producer in its logs.",
	}
	if t.place.Managed() {
		r.Title = "Ask " + t.place.Name + " for a larger type of broker, if one dies at every start."
		return []Remedy{r}
	}
	replay := t.replayAtStart()
	t.recoveryStart(&r, dead, replay)
	if replay.Producers == 0 {
		return []Remedy{r}
	}
	if !t.Source.Present { // A broker whose files are examined is likely to be started next.
		r.Priority = Next
	}
	return []Remedy{r, t.newSnapshots(r.Priority, replay)}
}

func (t *treatment) recoveryStart(r *Remedy, dead []evidence.Broker, replay forecast.StartupReplay) {
	heap := unknown("HEAP", "twice the heap that the broker died with, such as 12g")
	usual := ""
	if h := t.Worst; h != nil && h.HeapMax > 0 && h.HeapMax <= 1<<50 {
		heap = jvmSize(2 * h.HeapMax)
		usual = jvmSize(h.HeapMax)
	}
	larger := "twice the heap"
	if replay.Producers > 0 || (usual != "" && replay.Bytes > 2*t.Worst.HeapMax) {
		bytes := t.replayHeap(replay)
		heap = jvmSize(bytes)
		larger = "a heap of " + phrase.Bytes(bytes)
		r.Risk = replayRisk(replay)
	}
	var file []string // assignments for server.properties
	var later, laterUndo, kept, notYet string
	wait := t.Life.Check()
	r.Title = "Start a broker that keeps dying with " + larger + "."
	expiries := t.expiries()
	// Producer entries that the files do not count may take far more heap than the leak that they show.
	entries := t.entryExpiry(&t.Life)
	uncounted := !t.Source.Present && judge.StatusOf(t.Horsemen, "H1") == judge.NotChecked
	included := slices.ContainsFunc(expiries, func(x expiry) bool { return x.key == entries.key })
	if !included && (replay.Producers > 0 || (uncounted && len(expiries) > 0)) {
		expiries = append(expiries, entries)
	}
	for _, x := range expiries {
		if x.kind == evidence.ProducerEntries && x.now > 0 && x.now <= x.least {
			kept = comments("Keep " + x.key + ": producer entries already expire after " + phrase.Duration(x.now) + ".")
		}
		// Skip expirations that cannot be lowered. Also skip consumer groups: shortening their retention loses
		// committed offsets, so it is offered as a separate remedy.
		if x.least >= x.now || x.kind == evidence.ConsumerGroups {
			continue
		}
		// State that is small next to the producer entries did not fill the heap, so expiring it would add a risk
		// without helping.
		if x.kind != evidence.ProducerEntries && x.part.Bytes < t.partOf(evidence.ProducerEntries).Bytes/10 {
			continue
		}
		r.Title = "Start a broker that keeps dying with " + larger + " and a short expiration."
		r.Risk = phrase.Prose(r.Risk, strings.Replace(x.risk, "%s", phrase.Duration(x.least), 1))
		switch {
		case x.unread:
			r.Risk = phrase.Prose(r.Risk, keepIfShorter(x.key, x.number(x.least)))
		case t.shortest(&x) < x.least:
			r.Risk = phrase.Prose(r.Risk, t.unlessLengthened(&x, x.least))
		}
		wait = max(wait, x.least+x.check)
		// A broker may load its partitions before it applies dynamic configs, so the file always needs the value too.
		file = append(file, x.key+"="+x.number(x.least))
		do, undo := t.shortenDynamic(&x, dead)
		later = lines(later, do)
		laterUndo = lines(laterUndo, undo)
		if x.kind == evidence.ProducerEntries {
			r.Frees = t.relief(x.part.Bytes, wait)
		}
		notYet = cmp.Or(notYet, t.undoTooEarly(&x))
	}
	r.Effect = r.Frees.Words()
	r.Check = comments("Before you start the next broker, wait until this prints nothing:") + t.underReplicated()
	if t.place.Name == setup.PlaceStrimzi {
		t.recoveryStartStrimzi(r, heap, usual, file, notYet)
		if replay.Producers > 0 {
			r.Undo = comments("Only after the check of the new snapshots has passed in every pod:") + r.Undo
		}
		return
	}
	r.Command = kept + comments("Begin with the broker that died last. On its machine, stop its service, and run as Kafka's user:")
	var restore string
	for _, assignment := range file {
		r.Command = lines(r.Command, addProperty(assignment))
		restore = lines(restore, dropProperty(assignment))
	}
	r.Command = lines(r.Command, "KAFKA_HEAP_OPTS=-Xmx"+heap+" kafka-server-start.sh -daemon "+propertiesFile, later)
	when, restart := t.usualStart(replay, wait)
	if notYet == "" {
		r.Undo = lines(comments(when+", return to the usual heap and settings:"), restore, laterUndo, restart)
		return
	}
	r.Undo = lines(comments(when+", return to the usual heap:"), restart, notYet, restore, laterUndo)
}

// usualStart returns when a broker may return to its usual heap after a recovery, and the command that restarts it.
// wait is the time until its entries have expired.
func (t *treatment) usualStart(replay forecast.StartupReplay, wait time.Duration) (when, restart string) {
	when = "After " + phrase.Duration(wait)
	restart = "sh -c " + unknown("RESTART",
		"the command that stops this broker, waits for it to exit, and starts its service again")
	switch {
	case replay.Producers > 0:
		when = "After the step for new snapshots, and only if its check passes"
		if replay.Discards { // That check is a command on the same machine, so it can guard the restart.
			restart = largeSnapshots + " && " + restart
		}
	case t.Restart.Unsafe():
		when += ", and only if a scan no longer warns against a restart"
	}
	return when, restart
}

// shortenDynamic returns the commands that shorten and restore the dynamic config of the expiration x, once a dead
// broker responds again. They are empty if no dynamic config overrides server.properties.
func (t *treatment) shortenDynamic(x *expiry, dead []evidence.Broker) (do, undo string) {
	var where []Setting
	var show string
	for i := range dead {
		switch v := dead[i].Configs[x.key]; v.Source {
		case setup.SourceOwn:
			where = append(where, Setting{Broker: dead[i].ID, was: v.Value})
		case setup.SourceCluster:
			where = append(where, Setting{Broker: EveryBroker, was: v.Value})
		case "static", "default":
		default: // The broker may or may not have a dynamic config.
			s := Setting{Broker: dead[i].ID}
			where = append(where, s)
			show = lines(show, t.Configs("--describe "+s.Entity()))
		}
	}
	if !x.dynamic || where == nil {
		return "", ""
	}
	do, undo = t.alterBrokers(x.key, x.number(x.least), slices.Compact(where))
	if show != "" {
		undo = comments(printedBefore) + undo
	}
	when := comments("As soon as the broker responds, set the dynamic value, which overrides server.properties:")
	return lines(when, show, do), undo
}

// recoveryStartStrimzi sets r's commands for restarting a crashing broker with a larger heap under Strimzi, whose
// operator starts the brokers. usual is the normal heap size, or empty if it is unknown. notYet is the comment that
// precedes the commands which restore the settings.
func (t *treatment) recoveryStartStrimzi(r *Remedy, heap, usual string, file []string, notYet string) {
	r.Undo = t.patchKafka("jvmOptions", "-Xmx", usual)
	if usual == "" {
		heap = "'" + heap + "'" // close the enclosing single quotes, so that the shell expands the variable
		r.Undo = comments("If the resource had an -Xmx before, use that instead of null:") + r.Undo
	}
	r.Command = comments("The pods' memory limit must allow the larger heap. With node pools, set jvmOptions there.") +
		strings.Replace(t.patchKafka("jvmOptions", "-Xmx", "HEAP"), "HEAP", heap, 1)
	r.Undo = lines(r.Undo, notYet)
	for _, assignment := range file {
		key, number, _ := strings.Cut(assignment, "=")
		r.Command = lines(r.Command, t.patchKafka("config", key, number))
		r.Undo = lines(r.Undo, t.patchKafka("config", key, t.wasSet(key)))
	}
}
