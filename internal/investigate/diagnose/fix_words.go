package diagnose

import (
	"fmt"
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

// say sets the exit code and the words for it.
func (fix *Fix) say(exit int, clause string) *Fix {
	fix.Exit, fix.Word = exit, [...]string{"FIXED", "PARTLY FIXED", "NOT FIXED", "CANNOT TELL"}[exit]
	fix.Sentence = [...]string{"The fix works", "Not yet", "It does not work", "Cannot tell"}[exit] + ": " + clause + "."
	return fix
}

// judge compares the last reading with the first.
func (fix *Fix) judge(first, last *reading) *Fix {
	fix.Rows = fixRows(first, last)
	fix.Restart = last.restartRiskSince(first, fix.Done)
	if fix.Restart != nil {
		fix.Details = []string{fix.Restart.Warning}
	}
	fix.Details = append(fix.Details, last.doubts(&Verdict{})...)
	fix.Details = append(fix.Details, last.overruled(first), last.safety(first, fix.Restart), last.undoWords(first, fix))
	fix.Details = slices.DeleteFunc(fix.Details, func(s string) bool { return s == "" })
	running := last.named("still leaks", "still leak", func(c change) bool { return c.activity == Running && !c.added })
	added := last.named("leaks", "leak", func(c change) bool { return c.activity == Running && c.added && !c.maybe })
	maybe := last.named("may be leaking", "may be leaking", func(c change) bool { return c.maybe })
	unknown := last.named("still leaks", "still leak", func(c change) bool { return c.activity == Unmeasured })
	stopped := "the leak has stopped"
	if len(first.changes) > 1 {
		stopped = "the leaks have stopped"
	}
	shortened := slices.IndexFunc(last.leftovers, func(l Leftover) bool {
		return l.Leaks && LifeOfNames(last.scan, l.Kind) < LifeOfNames(first.scan, l.Kind)
	})
	expired := !fix.Done.IsZero() && !fix.Done.After(last.scan.Ended)
	switch {
	case added != "" && fix.Stopped:
		return fix.say(2, stopped+", but now "+added)
	case added != "":
		return fix.say(2, "now "+added+" too")
	case running != "" && last.expiration < first.expiration && len(first.suspectsToFix()) > 0 && !last.forever:
		return fix.say(1, "entries now expire after "+inWords(last.expiration)+", but "+running)
	case running != "" && shortened >= 0 && !last.forever:
		kind := last.leftovers[shortened].Kind
		return fix.say(1, fmt.Sprintf("%s now expire after %s, but %s", kind, inWords(LifeOfNames(last.scan, kind)), running))
	case slices.ContainsFunc(last.changes, last.improved):
		return fix.say(1, "the rate has fallen, but "+running)
	case running != "" && fix.Falling:
		return fix.say(1, "there are fewer entries, but "+running)
	case running != "":
		return fix.say(2, running)
	case maybe != "":
		return fix.say(3, "now "+maybe+"; scan again in 15 minutes")
	case unknown != "" && !fix.Recheck.IsZero():
		return fix.say(3, "the leak is silent, but may only be paused; scan again after "+phrase.Moment(fix.Recheck, last.scan.Ended))
	case unknown != "" && fix.Falling:
		return fix.say(1, "there are fewer entries, but the last scan does not show whether "+unknown)
	case unknown != "":
		return fix.say(3, "the last scan does not show whether "+unknown)
	case last.unexplained() && last.covered < 1, last.unaccounted.ids > 0 && last.unaccounted.since.After(first.scan.Ended):
		return fix.say(3, stopped+", but topics that were not read may leak")
	case last.unexplained():
		return fix.say(1, stopped+", but the cluster still hands out "+phrase.RateInWords(last.counter.PerSecond, "new producer ids"))
	case last.forever || first.life.Bounded != "":
		return fix.say(0, stopped)
	case expired && last.basis == evidence.Counted && last.entries > newbornEnough+fixNoise*first.entries && !fix.Falling:
		return fix.say(2, stopped+", but the entries do not expire as they should")
	case last.full():
		return fix.say(1, stopped+", but a heap is still nearly full")
	case fix.Falling && last.entries < 1 && last.basis == evidence.Counted:
		return fix.say(0, stopped+", and no entry is left")
	case fix.Falling:
		return fix.say(0, stopped+", and the entries expire as predicted")
	case expired || fix.Done.IsZero():
		return fix.say(0, stopped)
	}
	return fix.say(1, stopped+", but the entries have not expired yet")
}

// full reports whether the forecast still has a broker run out of memory.
func (r *reading) full() bool {
	return len(r.heap) > 0 && r.heap[0].Deadline() < dangerSoon && !r.fillsIfResumed()
}

// named returns the chosen leaks as the subject of a verb, or "" if there is none.
func (r *reading) named(one, many string, chosen func(change) bool) string {
	var names []string
	for _, c := range r.changes {
		if !chosen(c) {
			continue
		}
		if slices.Contains(kinds, evidence.Kind(c.name)) {
			one = many
		}
		names = append(names, c.name)
	}
	return subjectOf(names, one, many)
}

func fixRows(first, last *reading) (rows []FixRow) {
	if len(first.suspectsToFix()) > 0 {
		row := FixRow{Name: "entries", Before: first.entriesWords(), After: last.entriesWords()}
		switch {
		case last.forever:
			row.Note = "stay on disk as long as their records"
		case !last.life.read && !last.life.given:
			row.Note = last.life.Key + " was not read"
		case last.expiration != first.expiration:
			row.Note = "now expire after " + inWords(last.expiration)
		default:
			row.Note = "expire after " + inWords(last.expiration) + ", as before"
		}
		rows = append(rows, row)
	}
	for _, c := range last.changes[:min(len(last.changes), SuspectsMax)] {
		row := FixRow{Name: c.name, Before: rateOrNone(c.before), After: rateOrNone(c.after), Note: "stopped"}
		switch {
		case c.activity == Unmeasured:
			row.After, row.Note = "unknown", "not measured"
		case c.maybe:
			row.Before, row.Note = "not seen", "may be a new leak"
		case c.added:
			row.Before, row.Note = "not seen", "a new leak"
		case c.activity == Running:
			row.Note = "not repaired"
		}
		if c.ids && !last.forever {
			row.Note += "; its transactional ids stay for " + inWords(LifeOfNames(last.scan, evidence.TransactionalIDs))
		}
		rows = append(rows, row)
	}
	return rows
}

func rateOrNone(perSecond float64) string {
	if perSecond <= 0 {
		return "none"
	}
	return phrase.Rate(perSecond)
}

func (r *reading) entriesWords() string {
	if r.basis == evidence.Unchecked {
		return "unknown"
	}
	return amount(r.entries, r.basis)
}

// safety says what becomes of the heaps. It calls them safe only if the forecast covers every kind of state.
func (r *reading) safety(first *reading, risk *RestartRisk) string {
	if r.life.Bounded != "" || len(r.heap) == 0 || r.scan.Cluster.Vendor == evidence.VendorWarpStream || r.endangered() {
		return forecastWords(r.verdict())
	}
	var lacks []string
	if len(r.missing) > 0 {
		lacks = append(lacks, "the figures of a broker")
	}
	if r.heap[0].HeapMax == 0 {
		lacks = append(lacks, "the size of the heaps (--heap)")
	}
	if r.life.Assumed || len(r.verdict().Assumed) > 0 {
		lacks = append(lacks, "the brokers' settings")
	}
	unmeasured := slices.ContainsFunc(r.changes, func(c change) bool { return c.activity == Unmeasured })
	if unmeasured || r.basis == evidence.Unchecked || r.missesProducers() || r.mayHideEntries() {
		lacks = append(lacks, "some producers")
	}
	for _, l := range r.leftovers {
		if !complete(l.Basis) || !complete(l.RateBasis) {
			lacks = append(lacks, "a count of the "+string(l.Kind))
		} else if was := first.leftover(l.Kind); !l.growing && !was.growing && complete(was.Basis) &&
			r.matters(&l, 0, (l.Count-was.Count)/r.since(first).Seconds()) { // too slow to show within one scan
			lacks = append(lacks, "the rate of the "+string(l.Kind)+", which have grown since the first scan")
		}
	}
	if len(lacks) > 0 {
		return "The last scan cannot rule out a full heap. It lacks " + phrase.List(lacks) + "."
	}
	worst := &r.heap[0]
	if worst.Deadline() <= forecastMax {
		return forecastWords(r.verdict())
	}
	peak := fmt.Sprintf("probably take at most %s of a heap of %s.",
		phrase.Bytes(worst.Peak()), phrase.Bytes(worst.HeapMax))
	if risk != nil && risk.Affected {
		return "Unless a broker restarts, short-lived clients " + peak
	}
	if r.loadsProducers() && (r.mayReplayUnread() || !r.version.known()) {
		return "The last scan cannot rule out that a broker fails to start after a crash. It lacks the brokers' " +
			"version or old records. While they run, short-lived clients " + peak
	}
	return "The brokers are safe. Short-lived clients " + peak
}

// overruled explains a shorter expiration that was set since the first scan, but that another value overrides.
func (r *reading) overruled(first *reading) string {
	key, earlier := r.life.Key, map[int32]evidence.Value{}
	for i := range first.scan.Brokers {
		earlier[first.scan.Brokers[i].ID] = first.scan.Brokers[i].Configs[key]
	}
	for i := range r.scan.Brokers {
		b := &r.scan.Brokers[i]
		now, was := b.Configs[key], earlier[b.ID]
		for _, set := range []struct{ value, before, place string }{
			{now.Cluster, was.Cluster, "for the whole cluster"}, {now.File, was.File, "in server.properties"},
		} {
			if n := numberOf(set.value); n <= 0 || n >= numberOf(now.Value) || set.value == set.before {
				continue
			}
			sh, in, whose := newShell(r.scan), setting{broker: b.ID}, "a per-broker dynamic config"
			if now.Source == sourceCluster {
				in.broker, whose = everyBroker, "the cluster-wide dynamic config"
			}
			return fmt.Sprintf("The expiration that was set %s has no effect, because %s uses %s. Remove that with: %s",
				set.place, brokerName(b.ID), whose, sh.configs("--alter "+in.entity()+" --delete-config "+key))
		}
	}
	return ""
}
