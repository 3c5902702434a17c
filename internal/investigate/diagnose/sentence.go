package diagnose

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

// leaksNamed is how many topics a sentence names after the first.
const leaksNamed = 2

// sentence returns the verdict's first sentence, which says what happens and when, and the sentences after it: first what
// makes the figures doubtful, then the cause.
func (f *findings) sentence(v *Verdict) (string, []string) {
	prefix := map[Level]string{Storm: "STORM: ", Armed: "ARMED: ", Healthy: "Healthy: ", Inconclusive: "Inconclusive: "}[v.Level]
	if f.scan.Remains {
		return prefix + f.remainsHeadline(v), slices.Concat(f.remainsDetails(v), f.pauseWords(), f.causeWords(v))
	}
	first, then := f.headline(v)
	if v.Level == Healthy && !f.leaks() {
		if then = append(then, v.Covers); len(f.histories) == 0 && f.mayHideEntries() {
			then = append(then, "A leak that pauses can be missed.")
		}
	}
	details := slices.Concat(f.doubts(v), then)
	if i := slices.Index(details, f.forecast()); i >= 0 || first == f.forecast() {
		details = slices.Insert(details, i+1, worstCaseWords(v.Worst))
	}
	return prefix + first, slices.DeleteFunc(details, func(s string) bool { return s == "" })
}

func (f *findings) headline(v *Verdict) (first string, then []string) {
	h1 := &v.Horsemen[0]
	switch {
	case v.Level == Storm && f.leaks() && !f.running():
		first, then = f.stoppedWords()
		return f.forecast(), append([]string{first}, then...)
	case v.Level == Storm:
		return f.forecast(), f.causeWords(v)
	case f.leaks() && !f.running():
		return f.stoppedWords()
	case f.leaks() && v.Level == Healthy:
		return f.leakersWords(v, "leak", "leaks") + " " + phrase.List(f.leakedKinds()) + ". " + f.forecast(), nil
	case f.leaks():
		return f.leakersWords(v, "leak", "leaks") + " " + phrase.List(f.leakedKinds()) + ".", []string{f.forecast()}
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
		return f.forecast(), []string{"No leak was seen. Short-lived clients take " + phrase.Bytes(v.Worst.Taken()) + " of the heap.", f.holderWords()}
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
	for _, w := range Applications(f.scan.Attributions, "") {
		if w.Confidence != Possible && len(out) <= leaksNamed {
			out = append(out, fmt.Sprintf("The %s %s keeps creating producers.", w.What, w.Name))
		}
	}
	return out
}

// forecast is the sentence on what becomes of the brokers' memory.
func (f *findings) forecast() string {
	switch vendor := f.scan.Cluster.Vendor; {
	case vendor == evidence.VendorOttla:
		return "Ottla's memory is not at risk."
	case vendor == evidence.VendorRedpanda && f.life.Bounded != "":
		return "Redpanda forgets the longest idle producers to make room, and may then store a retry twice."
	case vendor == evidence.VendorWarpStream:
		return "The effect on WarpStream's memory is unknown."
	case len(f.heap) == 0:
		return "The brokers' heaps are unknown."
	}
	worst := &f.heap[0]
	soonest, latest := worst.judgedUntilFull()
	if soonest < 0 {
		return fmt.Sprintf("The leaked state will reach %s on %s, %s of its heap.", phrase.Bytes(worst.Peak()), brokerName(worst.Broker),
			phrase.Percent(shareOf(worst.Peak(), worst.JudgedMax)))
	}
	var ids []int32
	for i := range f.heap {
		if h := &f.heap[i]; i == 0 || !f.isMissing(h.Broker) && h.deadline() <= math.Max(latest, nearlySame*soonest) {
			ids = append(ids, h.Broker)
		}
	}
	slices.Sort(ids)
	words := brokersWords(ids, "will", "will") + " run out of memory " + whenWords(soonest, latest)
	if latest < 0 {
		words = brokersWords(ids, "may", "may") + " run out of memory " + whenWords(soonest, soonest)
	}
	return sentenceFrom(words)
}

// worstCaseWords returns the sentence that follows a narrowed forecast, or "".
func worstCaseWords(h *Heap) string {
	if h == nil || h.UntilFullWorst == nil {
		return ""
	}
	when := whenWords(*h.UntilFullWorst, *h.UntilFullWorst)
	if h.RestLeast == h.RestMost {
		return "At worst, garbage collection stalls the broker " + when + "."
	}
	return "At worst, if connections and requests need much of it, the heap is full " + when + ". --metrics measures them."
}

// whenWords says when something happens, in a range of seconds. A forecast is not exact to less than a minute.
func whenWords(soonest, latest float64) string {
	switch minute := time.Minute.Seconds(); {
	case latest < minute:
		return "at any moment"
	case soonest < minute:
		return "within " + phrase.SpanInWords(latest)
	case latest < nearlySame*soonest:
		return "in " + phrase.SpanInWords(soonest)
	}
	return "in " + phrase.SpansInWords(soonest, latest)
}

// FullWords says when a heap is full, such as "is full in 2 hours". The ends of the range are seconds, or -1 for never.
func FullWords(soonest, latest float64) string {
	switch {
	case soonest < 0:
		return "does not fill up"
	case latest == 0:
		return "is full now"
	case latest < 0:
		return "may be full " + whenWords(soonest, soonest)
	}
	return "is full " + whenWords(soonest, latest)
}

// nearlySame: the ends of a range that are this close are one time.
const nearlySame = 1.2

// causeWords says what the applications do wrong, and how long the brokers remember it.
func (f *findings) causeWords(v *Verdict) []string {
	if !f.leaks() {
		return f.namedByRequests()
	}
	topics := f.leakTopics()
	each := len(topics) > 0 && !slices.ContainsFunc(topics, func(t *topicFacts) bool { return t.newborn == 0 || t.batchesMedian/t.fanOut >= 1.5 })
	out := []string{f.leakersWords(v, "leak", "leaks") + " " + phrase.List(f.leakedKinds()) + "."}
	switch {
	case len(topics) > 0 && topics[0].foreign*2 > topics[0].newborn:
		out[0] = topics[0].name + " gets producers that were created on another cluster and copied here."
	case each && !slices.ContainsFunc(f.leftovers, func(l Leftover) bool { return l.Unattributed }):
		out[0] = f.leakersWords(v, "create", "creates") + " a new producer for each write."
	}
	// Only the kind that grows largest has its lifetime here.
	if len(f.heap) > 0 && len(f.heap[0].Parts) > 0 {
		horizon, l := f.heap[0].deadline(), f.loaded[f.heap[0].Broker]
		kind := slices.MaxFunc(kinds, func(a, b evidence.Kind) int { return int(math.Copysign(1, l.of(a).at(horizon)-l.of(b).at(horizon))) })
		if kind == evidence.ProducerEntries {
			out[0] += " Brokers keep each producer for " + phrase.SpanInWords(f.life.Seconds) + "."
		} else {
			out[0] += fmt.Sprintf(" Brokers keep %s for %s.", kind, phrase.SpanInWords(lifeOfKind(f.scan, kind)))
		}
	}
	return out
}

// leakersWords returns the number of leaking applications as the subject of a verb. Topics that have the same
// application count once.
func (f *findings) leakersWords(v *Verdict, many, one string) string {
	var names []string
	n := 0
	for i := range v.Suspects {
		t := &v.Suspects[i]
		if t.Maybe || t.Pace.Activity == Stopped && f.running() || t.Application != "" && slices.Contains(names, t.Application) {
			continue
		}
		names, n = append(names, t.Application), n+1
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
		then = append(then, "The producer entries expire within "+phrase.SpanInWords(topics[0].stay)+".")
	}
	return first, then
}

// doubts returns a sentence for each thing that makes the figures doubtful.
func (f *findings) doubts(v *Verdict) (out []string) {
	out = f.failedInputs()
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
		out = append(out, "A part of the cluster could not be checked, so the figures may be too low. -v shows why.")
	}
	out = append(out, f.pauseWords()...)
	if i := slices.IndexFunc(f.ranked, func(t *topicFacts) bool { return t.pace.Activity == Unmeasured && !t.pace.Paused }); i >= 0 {
		t := f.ranked[i]
		out = append(out, "The current rate of "+t.name+" is unknown. Its last new producer was seen at "+phrase.Moment(t.pace.To, f.scan.Ended)+".")
	}
	if f.missesHistory() && len(f.undecided) > 0 {
		out = append(out, "Older records of "+f.undecided[0]+" show new producers, but too few were read to judge them. Scan it with --topic.")
	} else if f.missesHistory() {
		out = append(out, "Older records are deleted or were not read, so a leak that pauses can be missed. Scan in working hours, or add --metrics.")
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
		out = append(out, "The entries of some partitions were not counted, so an earlier leak may still take heap. --metrics counts them.")
	}
	if w := v.Worst; w != nil && w.HeapMax == 0 && f.leaks() && w.Peak() > 0 {
		out = append(out, fmt.Sprintf("This assumes heaps of %s. Specify the brokers' -Xmx with --heap.", phrase.Bytes(w.JudgedMax)))
	}
	if w := v.Worst; w != nil && len(f.ranked) > 0 && w.BombBytes > 0.1*w.JudgedMax && w.BombBytes > w.Bytes {
		out = append(out, fmt.Sprintf("Do not move %s. A new replica would need %s of heap at once.", w.BombTopic, phrase.Bytes(w.BombBytes)))
	}
	return out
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
		s := fmt.Sprintf("%s has been silent since %s, but has paused for up to %s before.", name, phrase.Moment(t.pace.Last, f.scan.Ended), phrase.SpanInWords(t.Pause))
		if !t.recorded() || t.Pause == 0 {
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
