package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// prefixes start the sentence of a verdict.
var prefixes = map[Level]string{Storm: "STORM: ", Armed: "ARMED: ", Healthy: "Healthy: ", Inconclusive: "Inconclusive: "}

// sentence returns the verdict's headline and its details. The headline has the cause, the time left, and whether that
// can wait. The details have the caveats.
func (d *diagnosis) sentence() (string, []string) {
	cause, then := d.headline()
	then = append(append(then, d.startHeapWords(), d.narrowingWords()), d.caveats(d.Gaps)...)
	if d.Level == Healthy && !d.Leaks() {
		then = append(then, d.covers())
	}
	ahead := d.outlookWords()
	if d.advice.StartFirst { // The urgency is then that of the start.
		ahead = phrase.Prose(ahead, d.startNeedWords())
	}
	headline := prefixes[d.Level] + phrase.Prose(cause, ahead, urgencyWords[d.advice.Urgency])
	return headline, slices.DeleteFunc(then, func(s string) bool { return s == "" })
}

// outlookWords returns the forecast, or "" if nothing grows and no heap fills.
func (d *diagnosis) outlookWords() string {
	if d.Worst.TimeLeft().Soonest <= forecast.Horizon && d.Level != Healthy || d.Level == Storm || d.Running() {
		return d.forecastWords()
	}
	return ""
}

// headline returns a sentence on the cause, and the sentences that explain it.
func (d *diagnosis) headline() (first string, then []string) {
	h1 := &d.Horsemen[0]
	switch {
	case d.Leaks() && !d.Running():
		return d.stoppedWords()
	case d.Leaks() && d.Level == Healthy:
		return d.leakWords(), nil
	case d.Leaks():
		return d.causeWords(), nil
	case d.Level == Storm:
		return "An application leaks producers, but its topic is unknown.", d.namedByRequests()
	case d.Level == Armed && len(d.Ranked) > 0:
		return suspectWords(append(d.OpenSuspects(), d.Ranked...)[0])
	case h1.Status == NotChecked && d.Level == Inconclusive:
		return phrase.Sentence(h1.Sentence), []string{phrase.Sentence(h1.Why)}
	case d.Level == Inconclusive:
		return "No leak was seen, but the scan could not rule one out.", nil
	}
	for _, id := range []string{"H1", "H5", "H4b"} {
		if h := judge.HorsemanOf(d.Horsemen, id); h.Status == Found || h.Status == Half {
			return phrase.Sentence(h.Sentence), append(d.namedByRequests(), d.holderWords())
		}
	}
	if l := d.Leftover(evidence.ConsumerGroups); d.LeftoverStatus(&l) == Half {
		return suspectKindWords(&l)
	}
	if d.Level == Armed {
		return "No leak was seen, but short-lived clients take " + phrase.Bytes(d.Worst.Taken()) + " of the heap.", []string{d.holderWords()}
	}
	if d.Scan.Given.SomeTopics {
		return "No application leaks producers into the topics selected with --topic.", nil
	}
	return "No application leaks producers.", nil
}

// suspectWords returns the headline and the details for a topic that may leak.
func suspectWords(t *past.Topic) (first string, then []string) {
	return t.Name + " may be leaking producers.", []string{phrase.Capital(phrase.Sentence(t.Why)), "Scan again in 15 minutes."}
}

// suspectKindWords is like suspectWords, for transactional ids or consumer groups.
func suspectKindWords(l *Leftover) (first string, then []string) {
	first = "An application may be leaking " + string(l.Kind) + "."
	return first, []string{phrase.Sentence(judge.LeftoverWords(l)), "Scan again in 15 minutes."}
}

// holderWords names the topic with the most listed entries, if it has many.
func (d *diagnosis) holderWords() string {
	counts, name := map[string]float64{}, ""
	for _, p := range d.Scan.Partitions {
		if set := d.Sets[past.PartitionKey{Topic: p.Topic, Index: p.Index}]; set != nil {
			if counts[p.Topic] += float64(set.Producers); counts[p.Topic] > counts[name] {
				name = p.Topic
			}
		}
	}
	if counts[name] < past.FewEntries {
		return ""
	}
	return fmt.Sprintf("The topic with the most producer entries is %s, with %s.", name, phrase.Count(counts[name]))
}

// namedByRequests names the applications that request logs show to create producers, where no topic is known.
func (d *diagnosis) namedByRequests() (out []string) {
	everyone := suspect.WritersOf(d.Scan.Attributions, "")
	for _, w := range suspect.Applications(d.Scan.Attributions, "") {
		if w.Confidence != evidence.Possible && len(out) <= phrase.LeaksNamed {
			out = append(out, "The "+w.App.Described(everyone)+" keeps creating producers.")
		}
	}
	return out
}

// causeWords says what the applications do wrong. The verdict must have a leak.
func (d *diagnosis) causeWords() string {
	topics := d.LeakTopics()
	several := func(t *past.Topic) bool { return t.Newborn == 0 || t.BatchesMedian/t.FanOut >= 1.5 }
	switch {
	case len(topics) == 0:
	case topics[0].Foreign*2 > topics[0].Newborn:
		return topics[0].Name + " gets producers that were created on another cluster and copied here."
	case !slices.ContainsFunc(topics, several) && !slices.ContainsFunc(d.Leftovers, func(l Leftover) bool { return l.Unattributed }):
		return d.leakersWords("create", "creates") + " a new producer for each write."
	}
	return d.leakWords()
}

func (d *diagnosis) leakWords() string {
	return d.leakersWords("leak", "leaks") + " " + phrase.List(d.leakedKinds()) + "."
}

// lifeWords says how long the brokers keep the kind of leaked state that grows largest.
func (d *diagnosis) lifeWords() string {
	if !d.Leaks() || d.Worst == nil || len(d.Worst.Parts) == 0 {
		return ""
	}
	size := func(p HeapPart) float64 { return d.Worst.Load.Of(p.Kind).At(d.Worst.Deadline()) }
	kind := slices.MaxFunc(d.Worst.Parts, func(a, b HeapPart) int { return cmp.Compare(size(a), size(b)) }).Kind
	for _, l := range d.Leftovers {
		if l.Kind == kind {
			return keepWords(string(kind), phrase.Duration(l.Life), l.LifeAssumed)
		}
	}
	if d.Life.Measured {
		return "The listed entries show that brokers keep each producer for " + d.Life.Words() + "."
	}
	return keepWords("each producer", d.Life.Words(), d.Life.Assumed)
}

func keepWords(what, life string, assumed bool) string {
	if assumed {
		return fmt.Sprintf("Brokers are assumed to keep %s for %s.", what, life)
	}
	return fmt.Sprintf("Brokers keep %s for %s.", what, life)
}

// leakersWords returns the number of leaking applications as the subject of a verb. Topics that have the same
// application count once.
func (d *diagnosis) leakersWords(many, one string) string {
	var names []string
	n := 0
	for i := range d.Suspects {
		t := &d.Suspects[i]
		if t.Maybe || t.Pace.Activity == Stopped && d.Running() {
			continue
		}
		for _, name := range applicationNames(t) {
			if name == "" || !slices.Contains(names, name) {
				names = append(names, name)
				n++
			}
		}
	}
	for _, l := range d.Leftovers {
		n += calc.OneIf(l.Unattributed && (l.Growing || !d.Running()))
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
	apps := suspect.CulpritsOf(t.Who).Apps
	if len(apps) != phrase.PlacesNamed {
		return []string{t.Application}
	}
	for _, b := range apps {
		names = append(names, b.Name)
	}
	return names
}

// leakedKinds lists the kinds of things that are leaked.
func (d *diagnosis) leakedKinds() (what []string) {
	if slices.ContainsFunc(d.LeakTopics(), func(t *past.Topic) bool { return !t.Transactional }) {
		what = append(what, "producers")
	}
	for _, l := range d.Leftovers {
		if l.Leaks {
			what = append(what, string(l.Kind))
		}
	}
	return what
}

// stoppedWords describes a cluster whose certain leaks have all stopped. Whatever may still leak comes first.
func (d *diagnosis) stoppedWords() (first string, then []string) {
	kind := slices.IndexFunc(d.Leftovers, func(l Leftover) bool { return l.Suspect && !l.Leaks })
	switch open := d.OpenSuspects(); {
	case len(open) > 0:
		first, then = suspectWords(open[0])
	case kind >= 0:
		first, then = suspectKindWords(&d.Leftovers[kind])
	default:
		return d.pastLeakWords()
	}
	past, since := d.pastLeakWords()
	if len(since) > 0 {
		past = since[0] // It names the topics that have stopped.
	}
	return first, append(then, past)
}

func (d *diagnosis) pastLeakWords() (first string, then []string) {
	topics := d.LeakTopics()
	if first = "The leak has stopped."; len(topics) > 1 {
		first = "The leaks have stopped."
	}
	var names []string
	var last time.Time
	for _, t := range topics {
		if names = append(names, t.Name); t.Pace.Last.After(last) {
			last = t.Pace.Last
		}
	}
	if len(topics) == 0 {
		return "The coordinators keep many " + phrase.List(d.leakedKinds()) + ".", nil
	}
	then = []string{phrase.Subject(names, "has", "have") + " had no new producer since " + phrase.Moment(last, d.Scan.Ended) + "."}
	then[0] += " That was " + phrase.Duration(max(d.Scan.Ended.Sub(last), 0)) + " ago. A job that runs less often looks the same."
	if !d.Life.KeptWithRecords {
		verb := "expire"
		if d.Life.Assumed {
			verb = "are assumed to expire"
		}
		then = append(then, "The producer entries "+verb+" within "+phrase.Duration(topics[0].Stay)+".")
	}
	return first, then
}

// failedInputs returns a sentence for each option whose files or URLs could not all be used.
func (d *diagnosis) failedInputs() (out []string) {
	for _, name := range []string{evidence.SourceLogs, evidence.SourceMetrics} {
		s := d.Scan.Source(name)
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
func (d *diagnosis) pauseWords() []string {
	words := func(name string, t *past.Trend) []string {
		s := fmt.Sprintf("%s has been silent since %s, but has paused for up to %s before.", name, phrase.Moment(t.Pace.Last, d.Scan.Ended), phrase.Duration(t.Pause))
		if !t.Recorded() || t.Pause < t.Curve.To.Sub(t.End)/2 {
			s = name + " is silent now, but may come in bursts, so its rate is a mean."
		}
		if d.Source.Present {
			s += " Only a scan after " + phrase.Moment(t.Pace.Recheck, d.Scan.Ended) + " can show that it has stopped."
		}
		return []string{s}
	}
	for _, t := range d.Ranked {
		if t.Trend.State() == past.Paused {
			return words("The leak in "+t.Name, t.Trend)
		}
	}
	for _, l := range d.Leftovers {
		if l.Unattributed && l.Trend.State() == past.Paused {
			return words("The leak of "+string(l.Kind), l.Trend)
		}
	}
	return nil
}
