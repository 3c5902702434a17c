package diagnose

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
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
	first := &reading{findings: examine(scans[0])}
	if first.read(first, first); len(first.changes) == 0 {
		return fix.say(3, "the first scan shows no leak to compare with")
	}
	last, highest, stopped := first, first.entries, time.Time{}
	fix.Points = []FixPoint{first.point(first.entries)}
	for _, s := range scans[1:] {
		r := &reading{findings: examine(s)}
		r.read(first, last)
		fix.Stopped = !slices.ContainsFunc(r.changes, func(c change) bool { return !c.added && c.activity != Stopped })
		if !fix.Stopped {
			stopped = time.Time{}
		} else if at := later(r.lastNew, first.scan.Ended); stopped.IsZero() || at.Before(stopped) {
			stopped = at
		}
		predicted := r.predicted(first, stopped)
		fix.Falling = r.basis != evidence.Unchecked && r.entries < highest*(1-fixNoise) && r.entries <= predicted*(1+fixTolerance)+newbornEnough
		fix.Points = append(fix.Points, r.point(predicted))
		last, highest = r, max(highest, r.entries)
	}
	if fix.Stopped && !last.forever && len(first.suspectsToFix()) > 0 {
		fix.Done = last.gone(stopped)
	}
	fix.Recheck = dated(last.recheck)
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
	*findings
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
	activity      Activity
	added         bool // the first scan did not show it
	maybe         bool // it is added, and may be healthy
	ids           bool // it leaves transactional ids
}

// slowed reports whether a leak continues at a much lower rate, as under a throttle. Chance can halve a low rate.
func (c change) slowed() bool { return c.activity == Running && c.after < c.usual/3 }

// improved reports whether c has slowed, and no other leak has clearly grown to more than c's former rate.
func (r *reading) improved(c change) bool {
	outgrew := func(o change) bool { return o.after > max(nearlySame*o.usual, c.before) }
	return c.slowed() && !slices.ContainsFunc(r.changes, outgrew)
}

func (r *reading) since(earlier *reading) time.Duration { return r.scan.Ended.Sub(earlier.scan.Ended) }

// suspectsToFix returns the topics that leak or may still do so, without the harmless leaks if another leak matters.
func (f *findings) suspectsToFix() []*topicFacts {
	serious := slices.DeleteFunc(f.leakTopics(), func(t *topicFacts) bool { return t.harmless })
	switch {
	case len(serious) > 0 || len(f.unattributed) > 0:
		return append(serious, f.openSuspects()...)
	case f.leaks():
		return append(f.leakTopics(), f.openSuspects()...)
	}
	return f.ranked
}

// read fills the reading in. prev is the reading before it; for the first one, all three are the same.
func (r *reading) read(first, prev *reading) {
	r.expiration, r.changed, r.forever = r.life.Expiration(), prev.changed, prev.forever || r.life.keptWithRecords
	if r != first && !r.life.read && !r.life.given {
		r.expiration = prev.expiration
	}
	// The time of a change is unknown. Between scans that are hours apart, it was hardly in the last minutes.
	if r.expiration != prev.expiration {
		if r.changed = r.scan.Ended; r.since(prev) > longQuiet {
			r.changed = r.scan.Ended.Add(-r.life.check())
		}
	}
	if r.stay = r.expiration + r.life.check(); r.scan.Ended.Before(r.changed.Add(r.life.check())) {
		r.stay = max(r.stay, prev.stay)
	}
	r.silent, r.basis, r.source = map[string]time.Time{}, evidence.Counted, evidence.SourceSets
	for _, was := range first.suspectsToFix() {
		c := change{name: was.name, before: was.births, usual: r.usualRate(was), activity: r.activity(was, prev), ids: was.transactional}
		if t := r.factsFor(was.name); c.activity == Running {
			c.after, r.perSecond = t.births, r.perSecond+t.entries
		}
		r.changes, r.lastNew = append(r.changes, c), later(r.lastNew, cmp.Or(r.silent[was.name], r.scan.Ended))
		r.addEntries(was, first, c.activity)
	}
	if total, metered := r.metered(); metered && total == 0 {
		r.entries, r.basis, r.source = 0, evidence.Counted, evidence.SourceMetrics
	} else if metered && r.basis == evidence.Estimated {
		r.entries = min(r.entries, total)
	}
	for _, t := range r.ranked {
		maybe, listed := t.leak == maybeLeak, slices.ContainsFunc(r.changes, func(c change) bool { return c.name == t.name })
		if t.pace.Activity != Stopped && (maybe || !t.harmless) && !listed {
			r.changes = append(r.changes, change{
				name: t.name, after: t.births, activity: t.pace.Activity, added: true, maybe: maybe, ids: t.transactional,
			})
		}
	}
	for _, l := range r.leftovers {
		// Transactional ids that no topic accounts for any longer are the same leak, with its topic blocked or deleted.
		if was := first.leftover(l.Kind); was.Unattributed && was.growing || l.Unattributed && l.growing || l.suspect && !l.Leaks && !was.Leaks {
			r.changes = append(r.changes, r.leftoverChange(&was, &l, first))
		}
	}
}

// usualRate returns the rate of new producers that a leak of the first scan would have at the time of this one.
func (r *reading) usualRate(was *topicFacts) float64 {
	if was.pace.Mean || !was.trend.future.Repeats() {
		return was.births
	}
	return was.forecast.Created(r.scan.Ended.Add(-time.Hour/2), r.scan.Ended.Add(time.Hour/2)) / time.Hour.Seconds() / was.fanOut
}

// complete reports whether a figure with this basis could have shown a leak.
func complete(b evidence.Basis) bool { return b != evidence.Unchecked && b != evidence.AtLeast }

// activity returns whether a topic of the first scan still leaks.
func (r *reading) activity(was *topicFacts, prev *reading) Activity {
	t, rate := r.factsFor(was.name), was.whileActive/was.fanOut
	// What leaked before needs no more proof than new producers that are not reused.
	if t.pace.Activity == Running && t.births >= min(fixNoise*rate, harmlessRate) &&
		(t.leak != noLeak || t.watched.seen >= newbornFew && !t.livesOn()) {
		return Running
	}
	if was.transactional && !complete(r.leftover(evidence.TransactionalIDs).RateBasis) && (!r.counter.Known || r.unexplained()) {
		return Unmeasured // New transactional ids need no record in the topic.
	}
	newest, older := r.windows(t, prev)
	gone := t.leak == noLeak && t.livesOn() || len(r.partitions[t.name]) == 0 && r.listsAllTopics()
	since, silent := r.silentSince(t.trend, rate, gone, newest, older)
	if !silent {
		return Unmeasured
	}
	if before, known := prev.silent[t.name]; known && !since.After(prev.scan.Ended) {
		since = earlier(since, before)
	}
	// Without any history, a leak may pause for as long as a new application does.
	if r.silent[t.name] = since; !was.trend.recorded() && r.missesHistory() && r.since(prev) > longQuiet &&
		since.After(later(prev.scan.Ended, r.scan.Ended.Add(-firstPauseMax))) {
		return Unmeasured
	}
	return r.outcome(since, was.trend, t.trend)
}

// windows returns what this scan shows of a topic's new producers: in its last moments, and over longer times.
func (r *reading) windows(t *topicFacts, prev *reading) (newest, older []window) {
	now, c := r.scan.Ended, &r.counter
	newest = []window{t.newest()}
	if records, known := r.recentRecords(t); known && records == 0 {
		newest = append(newest, window{now.Add(-r.life.stay(t.topic)), now, 0})
	}
	if r.idle(prev, t.name) {
		newest = append(newest, window{prev.scan.Ended, now, 0})
	}
	if spare := math.Abs(c.PerSecond-r.birthsSeen()+t.localBirths()) + c.Error; c.Known && len(r.partitions[t.name]) > 0 {
		newest = append(newest, window{now.Add(-c.Span), now, spare * c.Span.Seconds()})
	}
	before, knownBefore := prev.counter.Ever()
	if after, known := c.Ever(); known && knownBefore && after >= before {
		older = append(older, window{prev.scan.Ended, now, float64(after - before)})
	}
	if r.hasHistory(t.name) && !t.trend.recorded() {
		older = append(older, window{later(now.Add(-min(r.historySpan(t.name), lifeMax)), t.shape.Last), now, 0})
	}
	return newest, older
}

// silentSince returns since when a leak with the given rate has been silent. is is its trend in this scan, or nil, and
// gone is set if it cannot run now. The older windows may miss the last moments, so they only extend a silence.
func (r *reading) silentSince(is *trend, rate float64, gone bool, newest, older []window) (time.Time, bool) {
	if is != nil && (is.pace.Activity == Stopped || is.pace.Paused) {
		return is.lastActive(), true
	}
	since, silent := r.scan.Ended, gone && len(r.missing) == 0
	for i, w := range slices.Concat(newest, older) {
		if len(r.missing) == 0 && w.rulesOut(rate) && (silent || i < len(newest)) {
			since, silent = earlier(since, w.from), true
		}
	}
	return since, silent
}

// outcome returns what has become of a leak that is silent since a time, given its trends in the first scan and in this
// one. The silence must outlast the patience of both.
func (r *reading) outcome(since time.Time, was, is *trend) Activity {
	patience := time.Duration(0)
	for _, t := range []*trend{was, is} {
		if t != nil && (t.recorded() || !is.recorded()) {
			patience = max(patience, t.Patience)
		}
	}
	if (silence{since, r.scan.Ended, true}).stops(patience) {
		return Stopped
	}
	r.recheck = later(r.recheck, since.Add(patience))
	return Unmeasured
}

// idle reports whether a topic has got no record since an earlier reading.
func (r *reading) idle(earlier *reading, topic string) bool {
	ends := map[int32]int64{}
	for _, p := range earlier.partitions[topic] {
		ends[p.Index] = max(p.End, 0)
	}
	parts := r.partitions[topic]
	return len(parts) > 0 && !slices.ContainsFunc(parts, func(p *evidence.Partition) bool { return p.End != ends[p.Index] })
}

// listsAllTopics reports whether a topic that the scan lacks has been deleted.
func (f *findings) listsAllTopics() bool {
	if f.unaccounted.ids > 0 {
		return false
	}
	s := f.scan.Source(evidence.SourceMetadata)
	return len(f.partitions) > 0 && !f.scan.Given.SomeTopics && (s == nil || s.State == evidence.Seen) || f.counterClears()
}

func (r *reading) leftoverChange(was, l *Leftover, first *reading) change {
	c := change{name: string(l.Kind), activity: Unmeasured, added: !was.Leaks, ids: l.Kind == evidence.TransactionalIDs}
	if was.growing {
		c.before, c.usual = was.PerSecond, was.PerSecond
	}
	if (l.Pace == nil || l.Pace.Activity == Running) && l.growing && l.PerSecond >= min(fixNoise*c.before, harmlessRate) {
		c.activity, c.after = Running, l.PerSecond
		return c
	}
	var newest, older []window
	now := r.scan.Ended
	if complete(l.RateBasis) {
		newest = append(newest, window{now.Add(-l.measured), now, r.talliedRate(l.Kind) * l.measured.Seconds()})
	}
	if was.Basis == evidence.Counted && l.Basis == evidence.Counted {
		newest = append(newest, window{first.scan.Ended, now, math.Abs(l.Count - was.Count)})
	}
	if h := r.histories[historyKey{l.Kind, ""}]; h != nil && !l.trend.recorded() {
		older = append(older, window{later(time.UnixMilli(h[0].From), curve.Of(h...).Shape(0).Last), now, 0})
	}
	if since, silent := r.silentSince(l.trend, c.before, false, newest, older); silent && len(r.missing) == 0 {
		c.activity = r.outcome(since, was.trend, l.trend)
	}
	return c
}

// factsFor returns the facts of a topic. They are empty if it was not sampled.
func (f *findings) factsFor(topic string) *topicFacts {
	if t := f.byName[topic]; t != nil {
		return t
	}
	return factsOf(&topicSample{name: topic}, 0, true)
}

// addEntries adds the entries of a topic of the first scan. The forecast of that scan stands in if this one has no
// curve of the topic, or if the brokers may not have applied a shorter expiration yet.
func (r *reading) addEntries(was *topicFacts, first *reading, activity Activity) {
	t, pending := *r.factsFor(was.name), r.stay > r.expiration+r.life.check()
	live := r.live(&t)
	if t.trend == nil || pending {
		t.trend, t.shares = was.trend, was.shares
		live = r.distribute(&t, r.foreseen(was, first, cmp.Or(r.silent[was.name], r.scan.Ended)), !pending)
	}
	_, bounded := r.recentRecords(&t)
	own := r.factsFor(was.name).trend
	switch r.entries += live.count; {
	case live.exact || len(r.partitions[t.name]) == 0 && activity == Stopped:
	case !bounded && !pending && (!own.recorded() || own.Older):
		r.basis = evidence.Unchecked
	case r.basis != evidence.Unchecked:
		r.basis, r.source = evidence.Estimated, cmp.Or(live.source, evidence.SourceOffsets)
	}
}

// foreseen returns the entries that a leak of the first scan has left by that scan's forecast, if it ran until a time.
func (r *reading) foreseen(was *topicFacts, first *reading, until time.Time) float64 {
	return was.forecast.Created(later(r.scan.Ended.Add(-r.stay), first.scan.Ended.Add(-was.stay)), until)
}

// metered returns the entries of all brokers according to their metrics, if each broker has some.
func (f *findings) metered() (total float64, known bool) {
	if len(f.metrics) == 0 {
		return 0, false
	}
	for _, id := range f.brokerIDs() {
		if total += f.metrics[id].entries; !f.metrics[id].counted {
			return 0, false
		}
	}
	return total, true
}

// predicted returns the entries that should be left by the first scan's forecast, with the lifetime of this one.
// stopped is the end of the leaks, or zero. Once they have stopped, this scan's curves show their last days better.
func (r *reading) predicted(first *reading, stopped time.Time) (entries float64) {
	for _, was := range first.suspectsToFix() {
		if t := r.factsFor(was.name); t.trend.recorded() && !stopped.IsZero() {
			entries += t.trend.curve.Sum(r.scan.Ended.Add(-r.stay), r.scan.Ended)
		} else {
			entries += r.foreseen(was, first, cmp.Or(stopped, r.scan.Ended))
		}
	}
	return finite(entries)
}

// gone returns when the last entry is removed at the latest.
func (r *reading) gone(stopped time.Time) time.Time {
	due := later(stopped.Add(r.expiration), r.changed).Add(r.life.check())
	if r.basis == evidence.Counted && r.entries < 1 {
		due = earlier(due, r.scan.Ended)
	}
	return dated(due)
}

func (r *reading) point(predicted float64) FixPoint {
	return FixPoint{
		At: r.scan.Ended, Entries: int64(min(r.entries, 1e18)), Predicted: int64(min(predicted, 1e18)), Births: finite(r.perSecond), Source: r.source,
	}
}
