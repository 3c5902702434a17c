package diagnose

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// Fix is the verdict on a remedy that was applied between two scans.
type Fix struct {
	Schema int `json:"schema"`
	// Word is "FIXED", "PARTLY FIXED", "NOT FIXED" or "CANNOT TELL", for the exit codes 0 to 3.
	Word string `json:"word"`
	// Sentence is "The fix works: ", "Not yet: ", "It does not work: " or "Cannot tell: ", and then one short sentence.
	Sentence string `json:"sentence"`
	// Details are further sentences, the most important first.
	Details []string `json:"details,omitempty"`
	// Stopped is set if every leak of the first scan has stopped, and Falling if their entries expire as predicted.
	Stopped bool `json:"births_stopped"`
	Falling bool `json:"entries_falling"`
	Exit    int  `json:"exit"` // 0: the fix works; 1: not yet to be seen; 2: it does not; 3: cannot tell
	// Rows compare the first scan with the last. The times of both are in Points.
	Rows []FixRow `json:"rows,omitempty"`
	// Points are the live entries, in the order of the scans.
	Points []FixPoint `json:"points"`
	Done   time.Time  `json:"done"` // when the last leaked entry is gone, if it goes on so; zero: not known
	// Recheck is set if a leak is silent, but may only be paused. A scan after this time can decide.
	Recheck time.Time `json:"recheck,omitzero"`
	// Restart is set if a restart or an upgrade is still unsafe. Details starts with its warning.
	Restart *RestartRisk `json:"restart_risk,omitempty"`
	// Copy is set if a new disk or a reassignment needs more heap than a broker has. Details has its warning.
	Copy *CopyRisk `json:"copy_risk,omitempty"`
}

// FixRow is the number of entries, or the rate of one leak, before and after the remedy. All fields are ready to print.
type FixRow struct {
	Name   string `json:"name"`
	Before string `json:"before"`
	After  string `json:"after"`
	Note   string `json:"note,omitempty"`
}

// FixPoint is one reading of the live entries and what was predicted for it.
type FixPoint struct {
	At        time.Time `json:"at"`
	Entries   int64     `json:"entries"`
	Predicted int64     `json:"predicted"`
	Births    float64   `json:"births_per_second"`
	Source    string    `json:"source"`
}

const (
	// fixTolerance is how far the entries may lie above the prediction.
	fixTolerance = 0.15
	// fixNoise is the share of a rate that may remain of a leak that has stopped, and the share by which entries may
	// differ without having fallen.
	fixNoise = 0.05
)

// VerifyFix compares scans of the same cluster in the order of their times: the first before the remedy, the rest after
// it. It needs at least two.
func VerifyFix(scans []*evidence.Scan) *Fix {
	fix := &Fix{Schema: VerdictSchema}
	scans = slices.DeleteFunc(slices.Clone(scans), func(s *evidence.Scan) bool { return s == nil })
	if why := mismatch(scans); why != "" {
		return fix.say(3, why)
	}
	first := &reading{diagnosis: examine(scans[0])}
	if first.read(first, first); len(first.changes) == 0 {
		return fix.say(3, "the first scan shows no leak to compare with")
	}
	last, highest, stopped := first, first.entries, time.Time{}
	fix.Points = []FixPoint{first.point(first.entries)}
	for _, s := range scans[1:] {
		r := &reading{diagnosis: examine(s)}
		r.read(first, last)
		fix.Stopped = !slices.ContainsFunc(r.changes, func(c change) bool { return !c.added && c.activity != Stopped })
		if !fix.Stopped {
			stopped = time.Time{}
		} else if at := calc.Later(r.lastNew, first.Scan.Ended); stopped.IsZero() || at.Before(stopped) {
			stopped = at
		}
		predicted := r.predicted(first, stopped)
		fix.Falling = r.basis != evidence.Unchecked && r.entries < highest*(1-fixNoise) && r.entries <= predicted*(1+fixTolerance)+past.NewbornEnough
		fix.Points = append(fix.Points, r.point(predicted))
		last, highest = r, max(highest, r.entries)
	}
	if fix.Stopped && !last.forever && len(first.suspectsToFix()) > 0 {
		fix.Done = last.gone(stopped)
	}
	fix.Recheck = calc.Dated(last.recheck)
	return fix.judge(first, last)
}

func mismatch(scans []*evidence.Scan) string {
	if len(scans) < 2 {
		return "two scans are needed, one from before the remedy and one from after it"
	}
	for i, s := range scans[1:] {
		if a, b := scans[0].Cluster.ID, s.Cluster.ID; a != "" && b != "" && a != b {
			return fmt.Sprintf("scan %d is from another cluster (%s, not %s)", i+2, b, a)
		}
		if !s.Ended.After(scans[i].Ended) {
			return fmt.Sprintf("scan %d is not later than the one before it", i+2)
		}
	}
	return ""
}

// reading is what one scan shows of the leaks of the first.
type reading struct {
	*diagnosis
	changes []change
	// The other fields cover the topics that leaked in the first scan.
	entries   float64
	basis     evidence.Basis // of entries
	source    string
	perSecond float64   // new entries
	recheck   time.Time // when a leak that may be paused counts as stopped
	lastNew   time.Time // no new producer came after this
	// silent has the time since which each topic is known to have had no leak. It lacks those that may still have one.
	silent map[string]time.Time

	expiration time.Duration
	changed    time.Time // when the brokers got this expiration; zero if they had it in the first scan
	// stay is how long an entry may have stayed. For one check interval after a change, that is still the former time.
	stay    time.Duration
	forever bool // no setting removes entries; one scan may have recognized the vendor while another did not
}

// change is what became of one leak.
type change struct {
	name          string
	before, after float64 // new clients a second
	usual         float64 // what the first scan has forecast for the time of the later one
	activity      past.Activity
	added         bool // the first scan did not show it
	maybe         bool // it is added, and may be healthy
	ids           bool // it leaves transactional ids
}

// slowed reports whether a leak continues at a much lower rate, as under a throttle. Chance can halve a low rate.
func (c change) slowed() bool { return c.activity == Running && c.after < c.usual/3 }

// improved reports whether c has slowed, and no other leak has clearly grown to more than c's former rate.
func (r *reading) improved(c change) bool {
	outgrew := func(o change) bool { return o.after > max(forecast.NearlySame*o.usual, c.before) }
	return c.slowed() && !slices.ContainsFunc(r.changes, outgrew)
}

func (r *reading) since(earlier *reading) time.Duration { return r.Scan.Ended.Sub(earlier.Scan.Ended) }

// suspectsToFix returns the topics that leak or may still do so, without the harmless leaks if another leak matters.
func (d *diagnosis) suspectsToFix() []*past.Topic {
	serious := slices.DeleteFunc(d.LeakTopics(), func(t *past.Topic) bool { return t.Harmless })
	switch {
	case len(serious) > 0 || slices.ContainsFunc(d.Leftovers, func(l Leftover) bool { return l.Unattributed }):
		return append(serious, d.OpenSuspects()...)
	case d.Leaks():
		return append(d.LeakTopics(), d.OpenSuspects()...)
	}
	return d.Ranked
}

// read fills the reading in. prev is the reading before it; for the first one, all three are the same.
func (r *reading) read(first, prev *reading) {
	r.expiration, r.changed, r.forever = r.Life.Expiration(), prev.changed, prev.forever || r.Life.KeptWithRecords
	if r != first && !r.Life.Read && !r.Life.Given {
		r.expiration = prev.expiration
	}
	// The time of a change is unknown. Between scans that are hours apart, it was hardly in the last minutes.
	if r.expiration != prev.expiration {
		if r.changed = r.Scan.Ended; r.since(prev) > past.LongQuiet {
			r.changed = r.Scan.Ended.Add(-r.Life.Check())
		}
	}
	if r.stay = r.expiration + r.Life.Check(); r.Scan.Ended.Before(r.changed.Add(r.Life.Check())) {
		r.stay = max(r.stay, prev.stay)
	}
	r.silent, r.basis, r.source = map[string]time.Time{}, evidence.Counted, evidence.SourceSets
	for _, was := range first.suspectsToFix() {
		c := change{name: was.Name, before: was.Births, usual: r.usualRate(was), activity: r.activity(was, prev), ids: was.Transactional}
		if t := r.FactsFor(was.Name); c.activity == Running {
			c.after, r.perSecond = t.Births, r.perSecond+t.Entries
		}
		r.changes, r.lastNew = append(r.changes, c), calc.Later(r.lastNew, cmp.Or(r.silent[was.Name], r.Scan.Ended))
		r.addEntries(was, first, c.activity)
	}
	if total, metered := r.Metered(); metered && total == 0 {
		r.entries, r.basis, r.source = 0, evidence.Counted, evidence.SourceMetrics
	} else if metered && r.basis == evidence.Estimated {
		r.entries = min(r.entries, total)
	}
	for _, t := range r.Ranked {
		maybe, listed := t.Leak == past.MaybeLeak, slices.ContainsFunc(r.changes, func(c change) bool { return c.name == t.Name })
		if t.Pace.Activity != Stopped && (maybe || !t.Harmless) && !listed {
			r.changes = append(r.changes, change{
				name: t.Name, after: t.Births, activity: t.Pace.Activity, added: true, maybe: maybe, ids: t.Transactional,
			})
		}
	}
	for _, l := range r.Leftovers {
		// Transactional ids that no topic accounts for any longer are the same leak, with its topic blocked or deleted.
		if was := first.Leftover(l.Kind); was.Unattributed && was.Growing || l.Unattributed && l.Growing || l.Suspect && !l.Leaks && !was.Leaks {
			r.changes = append(r.changes, r.leftoverChange(&was, &l, first))
		}
	}
}

// usualRate returns the rate of new producers that a leak of the first scan would have at the time of this one.
func (r *reading) usualRate(was *past.Topic) float64 {
	if was.Pace.Mean || !was.Trend.Future.Repeats() {
		return was.Births
	}
	return was.Forecast.Created(r.Scan.Ended.Add(-time.Hour/2), r.Scan.Ended.Add(time.Hour/2)) / time.Hour.Seconds() / was.FanOut
}

// activity returns whether a topic of the first scan still leaks.
func (r *reading) activity(was *past.Topic, prev *reading) past.Activity {
	t, rate := r.FactsFor(was.Name), was.WhileActive/was.FanOut
	// What leaked before needs no more proof than new producers that are not reused.
	if t.Pace.Activity == Running && t.Births >= min(fixNoise*rate, past.HarmlessRate) &&
		(t.Leak != past.NoLeak || t.Watched.Seen >= past.NewbornFew && !t.LivesOn()) {
		return Running
	}
	mayHideIDs := !r.Counter.Known || r.Unexplained.Now || r.Unexplained.Rollout
	if was.Transactional && !past.Conclusive(r.Leftover(evidence.TransactionalIDs).RateBasis) && mayHideIDs {
		return Unmeasured // New transactional ids need no record in the topic.
	}
	newest, older := r.windows(t, prev)
	gone := t.Leak == past.NoLeak && t.LivesOn() || len(r.Partitions[t.Name]) == 0 && r.listsAllTopics()
	since, silent := r.silentSince(t.Trend, rate, gone, newest, older)
	if !silent {
		return Unmeasured
	}
	if before, known := prev.silent[t.Name]; known && !since.After(prev.Scan.Ended) {
		since = calc.Earlier(since, before)
	}
	// Without any history, a leak may pause for as long as a new application does.
	if r.silent[t.Name] = since; !was.Trend.Recorded() && r.Gaps.Has(judge.SparseHistory, judge.MissingHistory) && r.since(prev) > past.LongQuiet &&
		since.After(calc.Later(prev.Scan.Ended, r.Scan.Ended.Add(-past.FirstPauseMax))) {
		return Unmeasured
	}
	return r.outcome(since, was.Trend, t.Trend)
}

// windows returns what this scan shows of a topic's new producers: in its last moments, and over longer times.
func (r *reading) windows(t *past.Topic, prev *reading) (newest, older []past.Window) {
	now, c := r.Scan.Ended, &r.Counter
	newest = []past.Window{t.Newest()}
	if records, known := r.RecentRecords(t); known && records == 0 {
		newest = append(newest, past.Window{From: now.Add(-r.Life.StayOf(t.Topic)), To: now, Seen: 0})
	}
	if r.idle(prev, t.Name) {
		newest = append(newest, past.Window{From: prev.Scan.Ended, To: now, Seen: 0})
	}
	if spare := math.Abs(c.PerSecond-r.BirthsSeen()+t.LocalBirths()) + c.Error; c.Known && len(r.Partitions[t.Name]) > 0 {
		newest = append(newest, past.Window{From: now.Add(-c.Span), To: now, Seen: spare * c.Span.Seconds()})
	}
	before, knownBefore := prev.Counter.Ever()
	if after, known := c.Ever(); known && knownBefore && after >= before {
		older = append(older, past.Window{From: prev.Scan.Ended, To: now, Seen: float64(after - before)})
	}
	if r.HasHistory(t.Name) && !t.Trend.Recorded() {
		older = append(older, past.Window{From: calc.Later(now.Add(-min(r.HistorySpan(t.Name), setup.LifeMax)), t.Shape.Last), To: now, Seen: 0})
	}
	return newest, older
}

// silentSince returns since when a leak with the given rate has been silent. is is its trend in this scan, or nil, and
// gone is set if it cannot run now. The older windows may miss the last moments, so they only extend a silence.
func (r *reading) silentSince(is *past.Trend, rate float64, gone bool, newest, older []past.Window) (time.Time, bool) {
	if is != nil && is.State() != past.Runs {
		return is.LastActive(), true
	}
	since, silent := r.Scan.Ended, gone && len(r.Missing) == 0
	for i, w := range slices.Concat(newest, older) {
		if len(r.Missing) == 0 && w.RulesOut(rate) && (silent || i < len(newest)) {
			since, silent = calc.Earlier(since, w.From), true
		}
	}
	return since, silent
}

// outcome returns what has become of a leak that is silent since a time, given its trends in the first scan and in this
// one. The silence must outlast the patience of both.
func (r *reading) outcome(since time.Time, was, is *past.Trend) past.Activity {
	patience := time.Duration(0)
	for _, t := range []*past.Trend{was, is} {
		if t != nil && (t.Recorded() || !is.Recorded()) {
			patience = max(patience, t.Patience)
		}
	}
	if (past.Silence{From: since, To: r.Scan.Ended, Witnessed: true}).Stops(patience) {
		return Stopped
	}
	r.recheck = calc.Later(r.recheck, since.Add(patience))
	return Unmeasured
}

// idle reports whether a topic has got no record since an earlier reading.
func (r *reading) idle(earlier *reading, topic string) bool {
	ends := map[int32]int64{}
	for _, p := range earlier.Partitions[topic] {
		ends[p.Index] = max(p.End, 0)
	}
	parts := r.Partitions[topic]
	return len(parts) > 0 && !slices.ContainsFunc(parts, func(p *evidence.Partition) bool { return p.End != ends[p.Index] })
}

// listsAllTopics reports whether a topic that the scan lacks has been deleted.
func (d *diagnosis) listsAllTopics() bool {
	if d.Unexplained.IDs > 0 {
		return false
	}
	s := d.Scan.Source(evidence.SourceMetadata)
	return len(d.Partitions) > 0 && !d.Scan.Given.SomeTopics && (s == nil || s.State == evidence.Seen) || d.CounterClears()
}

func (r *reading) leftoverChange(was, l *Leftover, first *reading) change {
	c := change{name: string(l.Kind), activity: Unmeasured, added: !was.Leaks, ids: l.Kind == evidence.TransactionalIDs}
	if was.Growing {
		c.before, c.usual = was.PerSecond, was.PerSecond
	}
	if (l.Pace == nil || l.Pace.Activity == Running) && l.Growing && l.PerSecond >= min(fixNoise*c.before, past.HarmlessRate) {
		c.activity, c.after = Running, l.PerSecond
		return c
	}
	var newest, older []past.Window
	now := r.Scan.Ended
	if past.Conclusive(l.RateBasis) {
		newest = append(newest, past.Window{From: now.Add(-l.Measured), To: now, Seen: r.TalliedRate(l.Kind) * l.Measured.Seconds()})
	}
	if was.Basis == evidence.Counted && l.Basis == evidence.Counted {
		newest = append(newest, past.Window{From: first.Scan.Ended, To: now, Seen: math.Abs(l.Count - was.Count)})
	}
	if h := r.Histories[past.HistoryKey{Kind: l.Kind, Topic: ""}]; h != nil && !l.Trend.Recorded() {
		older = append(older, past.Window{From: calc.Later(time.UnixMilli(h[0].From), curve.Of(h...).Shape(0).Last), To: now, Seen: 0})
	}
	if since, silent := r.silentSince(l.Trend, c.before, false, newest, older); silent && len(r.Missing) == 0 {
		c.activity = r.outcome(since, was.Trend, l.Trend)
	}
	return c
}

// addEntries adds the entries of a topic of the first scan. The forecast of that scan stands in if this one has no
// curve of the topic, or if the brokers may not have applied a shorter expiration yet.
func (r *reading) addEntries(was *past.Topic, first *reading, activity past.Activity) {
	t, pending := *r.FactsFor(was.Name), r.stay > r.expiration+r.Life.Check()
	live := r.Live(&t)
	if t.Trend == nil || pending {
		t.Trend, t.Shares = was.Trend, was.Shares
		live = r.Distribute(&t, r.foreseen(was, first, cmp.Or(r.silent[was.Name], r.Scan.Ended)), !pending)
	}
	_, bounded := r.RecentRecords(&t)
	own := r.FactsFor(was.Name).Trend
	switch r.entries += live.Count; {
	case live.Exact || len(r.Partitions[t.Name]) == 0 && activity == Stopped:
	case !bounded && !pending && (!own.Recorded() || own.Older):
		r.basis = evidence.Unchecked
	case r.basis != evidence.Unchecked:
		r.basis, r.source = evidence.Estimated, cmp.Or(live.Source, evidence.SourceOffsets)
	}
}

// foreseen returns the entries that a leak of the first scan has left by that scan's forecast, if it ran until a time.
func (r *reading) foreseen(was *past.Topic, first *reading, until time.Time) float64 {
	return was.Forecast.Created(calc.Later(r.Scan.Ended.Add(-r.stay), first.Scan.Ended.Add(-was.Stay)), until)
}

// predicted returns the entries that should be left by the first scan's forecast, with the lifetime of this one.
// stopped is the end of the leaks, or zero. Once they have stopped, this scan's curves show their last days better.
func (r *reading) predicted(first *reading, stopped time.Time) (entries float64) {
	for _, was := range first.suspectsToFix() {
		if t := r.FactsFor(was.Name); t.Trend.Recorded() && !stopped.IsZero() {
			entries += t.Trend.Curve.Sum(r.Scan.Ended.Add(-r.stay), r.Scan.Ended)
		} else {
			entries += r.foreseen(was, first, cmp.Or(stopped, r.Scan.Ended))
		}
	}
	return calc.Finite(entries)
}

// gone returns when the last entry is removed at the latest.
func (r *reading) gone(stopped time.Time) time.Time {
	due := calc.Later(stopped.Add(r.expiration), r.changed).Add(r.Life.Check())
	if r.basis == evidence.Counted && r.entries < 1 {
		due = calc.Earlier(due, r.Scan.Ended)
	}
	return calc.Dated(due)
}

func (r *reading) point(predicted float64) FixPoint {
	return FixPoint{
		At: r.Scan.Ended, Entries: int64(min(r.entries, 1e18)), Predicted: int64(min(predicted, 1e18)), Births: calc.Finite(r.perSecond), Source: r.source,
	}
}

// say sets the exit code and the words for it.
func (fix *Fix) say(exit int, clause string) *Fix {
	fix.Exit, fix.Word = exit, [...]string{"FIXED", "PARTLY FIXED", "NOT FIXED", "CANNOT TELL"}[exit]
	fix.Sentence = [...]string{"The fix works", "Not yet", "It does not work", "Cannot tell"}[exit] + ": " + clause + "."
	return fix
}

// judge compares the last reading with the first.
func (fix *Fix) judge(first, last *reading) *Fix {
	fix.Rows = fixRows(first, last)
	fix.Restart = last.withWarning(last.RestartRiskSince(first.Forecast, fix.Done, last.stay > last.expiration+last.Life.Check()))
	if fix.Restart != nil {
		fix.Details = []string{fix.Restart.Warning}
	}
	fix.Details = append(fix.Details, last.caveats(last.gapsSince(first))...)
	fix.Details = append(fix.Details, last.overruled(first), last.safety(first, fix.Restart), last.undoWords(first, fix))
	fix.Copy = last.copyRisk("--before copy")
	if fix.Copy != nil {
		fix.Details = append(fix.Details, fix.Copy.Warning)
	}
	fix.Details = slices.DeleteFunc(fix.Details, func(s string) bool { return s == "" })
	running := last.named("still leaks", "still leak", func(c change) bool { return c.activity == Running && !c.added })
	added := last.named("leaks", "leak", func(c change) bool { return c.activity == Running && c.added && !c.maybe })
	maybe := last.named("may be leaking", "may be leaking", func(c change) bool { return c.maybe })
	unknown := last.named("still leaks", "still leak", func(c change) bool { return c.activity == Unmeasured })
	stopped := "the leak has stopped"
	if len(first.changes) > 1 {
		stopped = "the leaks have stopped"
	}
	shortened := slices.IndexFunc(last.Leftovers, func(l Leftover) bool {
		return l.Leaks && setup.LifeOfNames(last.Scan, l.Kind) < setup.LifeOfNames(first.Scan, l.Kind)
	})
	expired := !fix.Done.IsZero() && !fix.Done.After(last.Scan.Ended)
	switch {
	case added != "" && fix.Stopped:
		return fix.say(2, stopped+", but now "+added)
	case added != "":
		return fix.say(2, "now "+added+" too")
	case running != "" && last.expiration < first.expiration && len(first.suspectsToFix()) > 0 && !last.forever:
		return fix.say(1, "entries now expire after "+phrase.Duration(last.expiration)+", but "+running)
	case running != "" && shortened >= 0 && !last.forever:
		kind := last.Leftovers[shortened].Kind
		return fix.say(1, fmt.Sprintf("%s now expire after %s, but %s", kind, phrase.Duration(setup.LifeOfNames(last.Scan, kind)), running))
	case slices.ContainsFunc(last.changes, last.improved):
		return fix.say(1, "the rate has fallen, but "+running)
	case running != "" && fix.Falling:
		return fix.say(1, "there are fewer entries, but "+running)
	case running != "":
		return fix.say(2, running)
	case maybe != "":
		return fix.say(3, "now "+maybe+"; scan again in 15 minutes")
	case unknown != "" && !fix.Recheck.IsZero():
		return fix.say(3, "the leak is silent, but may only be paused; scan again after "+phrase.Moment(fix.Recheck, last.Scan.Ended))
	case unknown != "" && fix.Falling:
		return fix.say(1, "there are fewer entries, but the last scan does not show whether "+unknown)
	case unknown != "":
		return fix.say(3, "the last scan does not show whether "+unknown)
	case last.Gaps.Has(judge.IDsNow) && last.Gaps.Has(judge.UnreadTopics), last.Gaps.Has(judge.IDsOfWeek) && last.Unexplained.Since.After(first.Scan.Ended):
		return fix.say(3, stopped+", but topics that were not read may leak")
	case last.Gaps.Has(judge.IDsNow):
		return fix.say(1, stopped+", but the cluster still hands out "+phrase.RateInWords(last.Counter.PerSecond, "new producer ids"))
	case last.Unexplained.Rollout && last.Life.Bounded == "":
		return fix.say(3, stopped+", but other producers are starting, in a rolling restart or a new leak; scan again in 15 minutes")
	case last.forever || first.Life.Bounded != "":
		return fix.say(0, stopped)
	case expired && last.basis == evidence.Counted && last.entries > past.NewbornEnough+fixNoise*first.entries && !fix.Falling:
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
	return r.Worst != nil && r.Worst.Deadline() < forecast.DangerSoon && r.FillsOnlyBy == past.NoReturn
}

// gapsSince returns the gaps of this scan, and those that only its comparison with the first shows.
func (r *reading) gapsSince(first *reading) judge.Gaps {
	// Two scans can show that a leak has stopped where one cannot.
	gaps := slices.DeleteFunc(slices.Clone(r.Gaps), func(g judge.Gap) bool {
		stopped := func(c change) bool { return c.activity == Stopped && slices.Contains(g.Topics, c.name) }
		return g.Kind == judge.CurrentRate && slices.ContainsFunc(r.changes, stopped)
	})
	if r.basis == evidence.Unchecked || slices.ContainsFunc(r.changes, func(c change) bool { return c.activity == Unmeasured }) {
		gaps = append(gaps, judge.Gap{Kind: judge.Producers, Hides: judge.Figures})
	}
	for _, l := range r.Leftovers {
		was := first.Leftover(l.Kind)
		if !l.Growing && !was.Growing && past.Conclusive(was.Basis) && r.Matters(&l, 0, (l.Count-was.Count)/r.since(first).Seconds()) {
			gaps = append(gaps, judge.Gap{Kind: judge.RateOfNames, Hides: judge.Figures, State: l.Kind})
		}
	}
	return gaps
}
