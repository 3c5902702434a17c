package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

// leaksNamed is how many topics a sentence names after the first.
const leaksNamed = 2

// prefixes start the sentence of a verdict.
var prefixes = map[Level]string{Storm: "STORM: ", Armed: "ARMED: ", Healthy: "Healthy: ", Inconclusive: "Inconclusive: "}

// sentence returns the verdict's headline and its details. The headline has the cause, the time left, and whether that
// can wait. The details have the caveats. v must have its remedies, so that the headline agrees with the first step.
func (f *findings) sentence(v *Verdict) (string, []string) {
	cause, then := f.headline(v)
	then = append(append(then, f.narrowingWords(v)), f.doubts(v)...)
	if v.Level == Healthy && !v.hasLeak() {
		_, counted := f.counter.Ever()
		deleted, _ := f.unseenRecords()
		if then = append(then, v.Covers); len(f.histories) == 0 && f.mayHideEntries() || !counted && f.couldMatter(deleted) {
			then = append(then, "A leak that pauses can be missed.")
		}
	}
	forecast := ""
	if v.TimeLeft().Soonest <= forecastMax && v.Level != Healthy || v.Level == Storm || f.running() {
		forecast = forecastWords(v)
	}
	return prefixes[v.Level] + prose(cause, forecast, v.Urgency()), slices.DeleteFunc(then, func(s string) bool { return s == "" })
}

// headline returns a sentence on the cause, and the sentences that explain it.
func (f *findings) headline(v *Verdict) (first string, then []string) {
	h1 := &v.Horsemen[0]
	switch {
	case v.hasLeak() && !f.running():
		return f.stoppedWords()
	case v.hasLeak() && v.Level == Healthy:
		return f.leakWords(v), nil
	case v.hasLeak():
		return f.causeWords(v), nil
	case v.Level == Storm:
		return "An application leaks producers, but its topic is unknown.", f.namedByRequests()
	case v.Level == Armed && len(f.ranked) > 0:
		return suspectWords(append(f.openSuspects(), f.ranked...)[0])
	case h1.Status == NotChecked && v.Level == Inconclusive:
		return sentenceFrom(h1.Sentence), []string{sentenceFrom(h1.Why)}
	case v.Level == Inconclusive:
		return "No leak was seen, but the scan could not rule one out.", nil
	}
	for _, id := range []string{"H1", "H5", "H4b"} {
		if h := horseman(v.Horsemen, id); h.Status == Found || h.Status == Half {
			return sentenceFrom(h.Sentence), append(f.namedByRequests(), f.holderWords())
		}
	}
	if l := f.leftover(evidence.ConsumerGroups); f.leftoverStatus(&l) == Half {
		return suspectKindWords(&l)
	}
	if v.Level == Armed {
		return "No leak was seen, but short-lived clients take " + phrase.Bytes(v.Worst.Taken()) + " of the heap.", []string{f.holderWords()}
	}
	if f.scan.Given.SomeTopics {
		return "No application leaks producers into the topics selected with --topic.", nil
	}
	return "No application leaks producers.", nil
}

// suspectWords returns the headline and the details for a topic that may leak.
func suspectWords(t *topicFacts) (first string, then []string) {
	return t.name + " may be leaking producers.", []string{phrase.Capital(sentenceFrom(t.why)), "Scan again in 15 minutes."}
}

// suspectKindWords is like suspectWords, for transactional ids or consumer groups.
func suspectKindWords(l *Leftover) (first string, then []string) {
	first = "An application may be leaking " + string(l.Kind) + "."
	return first, []string{sentenceFrom(leftoverWords(l)), "Scan again in 15 minutes."}
}

// holderWords names the topic with the most listed entries, if it has many.
func (f *findings) holderWords() string {
	counts, name := map[string]float64{}, ""
	for _, p := range f.scan.Partitions {
		if set := f.sets[partitionKey{p.Topic, p.Index}]; set != nil {
			if counts[p.Topic] += float64(set.Producers); counts[p.Topic] > counts[name] {
				name = p.Topic
			}
		}
	}
	if counts[name] < fewEntries {
		return ""
	}
	return fmt.Sprintf("The topic with the most producer entries is %s, with %s.", name, phrase.Count(counts[name]))
}

// namedByRequests names the applications that request logs show to create producers, where no topic is known.
func (f *findings) namedByRequests() (out []string) {
	everyone := writersOf(f.scan.Attributions, "")
	for _, w := range Applications(f.scan.Attributions, "") {
		if w.Confidence != Possible && len(out) <= leaksNamed {
			out = append(out, "The "+w.app.described(everyone)+" keeps creating producers.")
		}
	}
	return out
}

// causeWords says what the applications do wrong. The verdict must have a leak.
func (f *findings) causeWords(v *Verdict) string {
	topics := f.leakTopics()
	several := func(t *topicFacts) bool { return t.newborn == 0 || t.batchesMedian/t.fanOut >= 1.5 }
	switch {
	case len(topics) == 0:
	case topics[0].foreign*2 > topics[0].newborn:
		return topics[0].name + " gets producers that were created on another cluster and copied here."
	case !slices.ContainsFunc(topics, several) && !slices.ContainsFunc(v.Leftovers, func(l Leftover) bool { return l.Unattributed }):
		return f.leakersWords(v, "create", "creates") + " a new producer for each write."
	}
	return f.leakWords(v)
}

func (f *findings) leakWords(v *Verdict) string {
	return f.leakersWords(v, "leak", "leaks") + " " + phrase.List(f.leakedKinds()) + "."
}

// lifeWords says how long the brokers keep the kind of leaked state that grows largest.
func lifeWords(v *Verdict) string {
	if !v.hasLeak() || v.Worst == nil || len(v.Worst.Parts) == 0 {
		return ""
	}
	size := func(p HeapPart) float64 { return v.Worst.load.of(p.Kind).at(v.Worst.Deadline()) }
	kind := slices.MaxFunc(v.Worst.Parts, func(a, b HeapPart) int { return cmp.Compare(size(a), size(b)) }).Kind
	for _, l := range v.Leftovers {
		if l.Kind == kind {
			return keepWords(string(kind), inWords(l.life), l.LifeAssumed)
		}
	}
	if v.Life.Measured {
		return "The listed entries show that brokers keep each producer for " + v.Life.words() + "."
	}
	return keepWords("each producer", v.Life.words(), v.Life.Assumed)
}

func keepWords(what, life string, assumed bool) string {
	if assumed {
		return fmt.Sprintf("Brokers are assumed to keep %s for %s.", what, life)
	}
	return fmt.Sprintf("Brokers keep %s for %s.", what, life)
}

// leakersWords returns the number of leaking applications as the subject of a verb. Topics that have the same
// application count once.
func (f *findings) leakersWords(v *Verdict, many, one string) string {
	var names []string
	n := 0
	for i := range v.Suspects {
		t := &v.Suspects[i]
		if t.Maybe || t.Pace.Activity == Stopped && f.running() {
			continue
		}
		for _, name := range applicationNames(t) {
			if name == "" || !slices.Contains(names, name) {
				names = append(names, name)
				n++
			}
		}
	}
	for _, l := range f.leftovers {
		n += order(l.Unattributed && (l.growing || !f.running()))
	}
	if n <= 1 {
		return "An application " + one
	}
	count := strconv.Itoa(n)
	if words := []string{2: "Two", 3: "Three", 4: "Four", 5: "Five"}; n < len(words) {
		count = words[n]
	}
	return count + " applications " + many
}

// applicationNames returns a name for each application that leaks into a topic, or one empty name if it is unknown.
// Many names in one topic are more likely the instances of one application, so they count once.
func applicationNames(t *Topic) (names []string) {
	apps := culpritsOf(t.Who).apps
	if len(apps) != placesNamed {
		return []string{t.Application}
	}
	for _, b := range apps {
		names = append(names, b.name)
	}
	return names
}

// leakedKinds lists the kinds of things that are leaked.
func (f *findings) leakedKinds() (what []string) {
	if slices.ContainsFunc(f.leakTopics(), func(t *topicFacts) bool { return !t.transactional }) {
		what = append(what, "producers")
	}
	for _, l := range f.leftovers {
		if l.Leaks {
			what = append(what, string(l.Kind))
		}
	}
	return what
}

// stoppedWords describes a cluster whose certain leaks have all stopped. Whatever may still leak comes first.
func (f *findings) stoppedWords() (first string, then []string) {
	kind := slices.IndexFunc(f.leftovers, func(l Leftover) bool { return l.suspect && !l.Leaks })
	switch open := f.openSuspects(); {
	case len(open) > 0:
		first, then = suspectWords(open[0])
	case kind >= 0:
		first, then = suspectKindWords(&f.leftovers[kind])
	default:
		return f.pastLeakWords()
	}
	past, since := f.pastLeakWords()
	if len(since) > 0 {
		past = since[0] // It names the topics that have stopped.
	}
	return first, append(then, past)
}

func (f *findings) pastLeakWords() (first string, then []string) {
	topics := f.leakTopics()
	if first = "The leak has stopped."; len(topics) > 1 {
		first = "The leaks have stopped."
	}
	var names []string
	var last time.Time
	for _, t := range topics {
		if names = append(names, t.name); t.pace.Last.After(last) {
			last = t.pace.Last
		}
	}
	if len(topics) == 0 {
		return "The coordinators keep many " + phrase.List(f.leakedKinds()) + ".", nil
	}
	then = []string{subjectOf(names, "has", "have") + " had no new producer since " + phrase.Moment(last, f.scan.Ended) + "."}
	then[0] += " That was " + inWords(max(f.scan.Ended.Sub(last), 0)) + " ago. A job that runs less often looks the same."
	if !f.life.keptWithRecords {
		verb := "expire"
		if f.life.Assumed {
			verb = "are assumed to expire"
		}
		then = append(then, "The producer entries "+verb+" within "+inWords(topics[0].stay)+".")
	}
	return first, then
}

// doubts returns a sentence for each thing that makes the figures doubtful.
func (f *findings) doubts(v *Verdict) (out []string) {
	out = f.failedInputs()
	if len(v.Assumed) > 0 {
		out = append(out, assumedWords(v.Assumed))
	}
	if ids := f.missingIDs(true); len(ids) > 0 {
		s := sentenceFrom(brokersWords(ids, "is", "are") + " down")
		if len(f.ranked) > 0 && f.life.Bounded == "" {
			s += " A broker loads the entries of its replicas again when it starts."
		}
		out = append(out, s)
	}
	if ids := f.missingIDs(false); len(ids) > 0 {
		out = append(out, sentenceFrom(brokersWords(ids, "did", "did")+" not respond, so some figures are estimates"))
	}
	if f.missesVolumes() {
		out = append(out, "A part of the cluster could not be checked, so the figures"+f.ofTopics(f.leaderless)+" may be too low. -v shows why.")
	}
	out = append(out, f.pauseWords()...)
	if i := slices.IndexFunc(f.ranked, func(t *topicFacts) bool { return t.pace.Activity == Unmeasured && !t.pace.Paused }); i >= 0 {
		t := f.ranked[i]
		out = append(out, "The current rate of "+t.name+" is unknown. Its last new producer was seen at "+phrase.Moment(t.pace.To, f.scan.Ended)+".")
	}
	if f.missesHistory() && len(f.undecided) > 0 {
		advice := "Scan it with --topic " + f.undecided[0] + "."
		if f.scan.Given.SomeTopics {
			advice = "Scan in working hours, or raise --max-bytes."
		}
		out = append(out, "Too few of the older records of "+f.undecided[0]+" were read to rule out a leak among them. "+advice)
	} else if f.missesHistory() {
		advice := "Scan in working hours, or add --metrics."
		if _, metered := f.metered(); metered {
			advice = "Scan in working hours."
		}
		out = append(out, "Older records"+f.ofTopics(f.lacksPast)+" are deleted or were not read, so a leak there that pauses can be missed. "+advice)
	}
	if names := f.unreadLeaks(); names != nil {
		out = append(out, "Many older records of "+namesWords(names)+" were not read, so less time may be left. -v shows why.")
	}
	if len(f.ranked) > 0 && (f.unexplained() || f.unaccounted.ids > 0) {
		out = append(out, "The cluster handed out more producer ids than the topics show. The forecast omits those.")
	}
	for _, kind := range f.unchecked() {
		if f.switchedOff(kind) {
			out = append(out, fmt.Sprintf("The %s were excluded from the scan. They can also fill a heap.", kind))
		} else {
			out = append(out, fmt.Sprintf("The %s could not be checked. -v shows why, and --skip %s omits this check.", kind, sourceOfKind[kind]))
		}
	}
	if v.Worst != nil && v.Level != Storm && f.mayHideEntries() {
		out = append(out, "Some entries"+f.ofTopics(f.uncounted)+" were not counted, so an earlier leak may still take heap. --metrics counts them.")
	}
	if w := v.Worst; w != nil && w.HeapMax == 0 && f.leaks() && w.Peak() > 0 {
		out = append(out, fmt.Sprintf("This assumes heaps of %s. Specify the brokers' -Xmx with --heap.", phrase.Bytes(w.JudgedMax)))
	}
	if w := v.Worst; w != nil && w.BombBytes > 0.1*w.JudgedMax && w.BombBytes > w.Bytes {
		out = append(out, fmt.Sprintf("Do not move %s. A new replica would need %s of heap at once.", w.BombTopic, phrase.Bytes(w.BombBytes)))
	}
	return out
}

// ofTopics returns a phrase such as " of orders and clicks" for a caveat. It names the topics that have a partition to
// which the caveat applies, those with the most records first. It returns "" if there are none.
func (f *findings) ofTopics(applies func(*evidence.Partition) bool) string {
	records, internal := map[string]int64{}, f.internalTopics()
	for i := range f.scan.Partitions {
		if p := &f.scan.Partitions[i]; !internal[p.Topic] && applies(p) {
			records[p.Topic] += max(p.End, 0)
		}
	}
	if len(records) == 0 {
		return ""
	}
	return " of " + namesWords(slices.SortedFunc(maps.Keys(records), func(a, b string) int {
		return cmp.Or(cmp.Compare(records[b], records[a]), cmp.Compare(a, b))
	}))
}

func (f *findings) leaderless(p *evidence.Partition) bool {
	return p.Leader < 0 || f.isMissing(p.Leader)
}

// lacksPast reports whether a leak that pauses for a long weekend could hide in a partition.
func (f *findings) lacksPast(p *evidence.Partition) bool {
	if !f.hasHistory(p.Topic) {
		return p.End != 0
	}
	t := f.byName[p.Topic]
	return (t == nil || t.leak == noLeak) && f.historySpan(p.Topic) < firstPauseMax
}

func (f *findings) uncounted(p *evidence.Partition) bool {
	bound, known := f.entriesBound(p)
	return (bound > 0 || !known) && f.sets[partitionKey{p.Topic, p.Index}] == nil && f.factsFor(p.Topic).leak == noLeak &&
		(!f.hasHistory(p.Topic) || f.outlivesRecords(p))
}

// failedInputs returns a sentence for each option whose files or URLs could not all be used.
func (f *findings) failedInputs() (out []string) {
	for _, name := range []string{evidence.SourceLogs, evidence.SourceMetrics} {
		s := f.scan.Source(name)
		if s == nil || len(s.Errors) == 0 {
			continue
		}
		what, cause := "The input", s.Errors[0]
		if s.State == evidence.Partly {
			what = "Some input"
		}
		if len(s.Errors) > 1 {
			cause += "; -v shows more"
		}
		out = append(out, fmt.Sprintf("%s of --%s could not be used (%s).", what, name, cause))
	}
	return out
}

// pauseWords returns a sentence on the largest leak that is paused, if there is one.
func (f *findings) pauseWords() []string {
	words := func(name string, t *trend) []string {
		s := fmt.Sprintf("%s has been silent since %s, but has paused for up to %s before.", name, phrase.Moment(t.pace.Last, f.scan.Ended), inWords(t.Pause))
		if !t.recorded() || t.Pause < t.curve.To.Sub(t.End)/2 {
			s = name + " is silent now, but may come in bursts, so its rate is a mean."
		}
		if !f.scan.Remains {
			s += " Only a scan after " + phrase.Moment(t.pace.Recheck, f.scan.Ended) + " can show that it has stopped."
		}
		return []string{s}
	}
	for _, t := range f.ranked {
		if t.pace.Paused {
			return words("The leak in "+t.name, t.trend)
		}
	}
	for _, l := range f.leftovers {
		if l.Unattributed && l.Pace != nil && l.Pace.Paused {
			return words("The leak of "+string(l.Kind), l.trend)
		}
	}
	return nil
}

// brokersWords names brokers as the subject of a verb: "broker 3 is", "brokers 1 and 2 are", "12 brokers are".
func brokersWords(ids []int32, one, many string) string {
	const namedMax = 5
	switch {
	case len(ids) == 1:
		return brokerName(ids[0]) + " " + one
	case len(ids) > namedMax:
		return fmt.Sprintf("%d brokers %s", len(ids), many)
	}
	var names []string
	for _, id := range ids {
		names = append(names, strconv.Itoa(int(id)))
	}
	return "brokers " + phrase.List(names) + " " + many
}

// sentenceFrom makes a sentence of a clause. A first word that may be the name of a topic keeps its case, and a
// command at the end gets no full stop.
func sentenceFrom(clause string) string {
	word, _, _ := strings.Cut(clause, " ")
	if slices.Contains([]string{"a", "add", "broker", "brokers", "it", "its", "neither", "no", "some", "the", "this"}, word) {
		clause = phrase.Capital(clause)
	}
	if clause == "" || strings.HasSuffix(clause, " -") {
		return clause
	}
	return clause + "."
}
