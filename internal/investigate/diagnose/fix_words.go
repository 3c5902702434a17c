package diagnose

import (
	"fmt"
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// named returns the chosen leaks as the subject of a verb, or "" if there is none.
func (r *reading) named(one, many string, chosen func(change) bool) string {
	var names []string
	for _, c := range r.changes {
		if !chosen(c) {
			continue
		}
		if slices.Contains(curve.Kinds, evidence.Kind(c.name)) {
			one = many
		}
		names = append(names, c.name)
	}
	return phrase.Subject(names, one, many)
}

func fixRows(first, last *reading) (rows []FixRow) {
	if len(first.suspectsToFix()) > 0 {
		row := FixRow{Name: "entries", Before: first.entriesWords(), After: last.entriesWords()}
		switch {
		case last.forever:
			row.Note = "stay on disk as long as their records"
		case !last.Life.Read && !last.Life.Given:
			row.Note = last.Life.Key + " was not read"
		case last.expiration != first.expiration:
			row.Note = "now expire after " + phrase.Duration(last.expiration)
		default:
			row.Note = "expire after " + phrase.Duration(last.expiration) + ", as before"
		}
		rows = append(rows, row)
	}
	for _, c := range last.changes[:min(len(last.changes), judge.SuspectsMax)] {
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
			row.Note += "; its transactional ids stay for " + phrase.Duration(setup.LifeOfNames(last.Scan, evidence.TransactionalIDs))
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
	return judge.Amount(r.entries, r.basis)
}

// safety says what becomes of the heaps. It calls them safe only if the forecast covers every kind of state.
func (r *reading) safety(first *reading, risk *RestartRisk) string {
	if !r.KeepsOnHeap() || r.Worst == nil || r.Endangered() {
		return r.forecastWords()
	}
	var lacks []string
	for _, g := range r.gapsSince(first) {
		if g.Hides >= judge.Figures {
			lacks = calc.AppendUnique(lacks, lacked(g))
		}
	}
	if len(lacks) > 0 {
		return "The last scan cannot rule out a full heap. It lacks " + phrase.List(lacks) + "."
	}
	worst := r.Worst
	if worst.Deadline() <= forecast.Horizon {
		return r.forecastWords()
	}
	peak := fmt.Sprintf("probably take at most %s of a heap of %s.",
		phrase.Bytes(worst.Peak()), phrase.Bytes(worst.HeapMax))
	if risk != nil && risk.Affected {
		return "Unless a broker restarts, short-lived clients " + peak
	}
	if r.Gaps.Hide(judge.Start) {
		return "The last scan cannot rule out that a broker fails to start after a crash. It lacks the brokers' " +
			"version or old records. While they run, short-lived clients " + peak
	}
	return r.safeWords() + " Short-lived clients " + peak
}

// overruled explains a shorter expiration that was set since the first scan, but that another value overrides.
func (r *reading) overruled(first *reading) string {
	key, earlier := r.Life.Key, map[int32]evidence.Value{}
	for i := range first.Scan.Brokers {
		earlier[first.Scan.Brokers[i].ID] = first.Scan.Brokers[i].Configs[key]
	}
	for i := range r.Scan.Brokers {
		b := &r.Scan.Brokers[i]
		now, was := b.Configs[key], earlier[b.ID]
		for _, set := range []struct{ value, before, place string }{
			{now.Cluster, was.Cluster, "for the whole cluster"}, {now.File, was.File, "in server.properties"},
		} {
			if n := calc.NumberOf(set.value); n <= 0 || n >= calc.NumberOf(now.Value) || set.value == set.before {
				continue
			}
			sh, in, whose := advice.NewShell(r.Scan), advice.Setting{Broker: b.ID}, "a per-broker dynamic config"
			if now.Source == setup.SourceCluster {
				in.Broker, whose = advice.EveryBroker, "the cluster-wide dynamic config"
			}
			return fmt.Sprintf("The expiration that was set %s has no effect, because %s uses %s. Remove that with: %s",
				set.place, phrase.Broker(b.ID), whose, sh.Configs("--alter "+in.Entity()+" --delete-config "+key))
		}
	}
	return ""
}

// undoWords says how long a shortened expiration must stay, or returns "" if it was not shortened.
func (r *reading) undoWords(first *reading, fix *Fix) string {
	if r.expiration >= first.expiration || r.forever || !setup.LikeKafka(r.Scan.Cluster.Vendor) {
		return ""
	}
	until := r.lastNew.Add(first.expiration)
	switch {
	case fix.Restart != nil && fix.Restart.Affected && len(fix.Restart.Snapshots) > 0:
		return "Keep the short expiration."
	case fix.Stopped && until.After(r.Scan.Ended):
		return "Keep the short expiration until " + phrase.Moment(until, r.Scan.Ended) +
			". Before that, a broker that starts can load the old entries of an idle partition again."
	}
	return ""
}
