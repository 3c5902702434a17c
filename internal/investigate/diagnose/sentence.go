package diagnose

import (
	"fmt"
	"math"
	"strings"
	"time"

	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/phrase"
)

const detailsMax = 3

// sentence is the verdict in one sentence, and at most three more.
func (f *findings) sentence(v *Verdict) (string, []string) {
	var first string
	var details []string
	switch v.Level {
	case Storm:
		first = "STORM: " + f.leakWords(v) + "; " + f.heapWords(v) + "."
	case Armed:
		first = "ARMED: " + f.armedWords(v) + "."
	case Healthy:
		first = "Healthy: " + f.healthyWords(v) + "."
	default:
		first = "Inconclusive: " + f.blindWords(v) + "."
	}
	if who := f.whoWords(v); who != "" {
		details = append(details, who)
	}
	further := f.furtherLeaks(v)
	details = append(details, further...)
	if v.Worst != nil && v.Worst.HeapMax == 0 && (v.Level == Storm || v.Level == Armed) && v.Worst.Plateau > 0 {
		heapMax, _ := f.judgedHeap(v.Worst)
		details = append(details, fmt.Sprintf("The brokers' heap size is not known; it was judged as %s, which is a guess: --heap or --metrics tells it.", phrase.Bytes(heapMax)))
	}
	if words := f.explainedWords(v); words != "" {
		details = append(details, words)
	}
	if len(v.Onset.NewTopics) > 0 && v.Onset.Known && len(f.ranked) > 0 && len(f.leakTopics()) < 2 { // else each leak says since when it is there
		details = append(details, "Topics that began since: "+strings.Join(v.Onset.NewTopics[:min(len(v.Onset.NewTopics), 3)], ", ")+".")
	}
	if len(v.Suspects) > 0 && v.Worst != nil && v.Worst.BombBytes > 2*math.Max(v.Worst.Plateau, 64<<20) {
		details = append(details, fmt.Sprintf("Moving %s to another broker brings back every producer in its log at once: %s of heap.", v.Worst.BombTopic, phrase.Bytes(v.Worst.BombBytes)))
	}
	return first, details[:min(len(details), detailsMax+len(further))]
}

// leakWords are the leak, or how many there are and the largest of them.
func (f *findings) leakWords(v *Verdict) string {
	if len(v.Suspects) == 0 && f.scan.Remains {
		return sentenceOf(v.Horsemen, "H1")
	}
	if len(v.Suspects) == 0 {
		return "new producers are made at " + phrase.RateInWords(v.Births.PerSecond, "")
	}
	words := f.leakOf(v, 0)
	if n := len(f.leakTopics()); n > 1 {
		return fmt.Sprintf("%d topics leak producers; the largest leak, %s of their heap: %s", n, phrase.Percent(v.Suspects[0].HeapShare), words)
	}
	return words
}

// leakOf is one leak: what the application does wrong, how often and since when.
func (f *findings) leakOf(v *Verdict, i int) string {
	t, facts := &v.Suspects[i], f.ranked[i]
	perSecond, slowed := t.BirthsPerSecond, ""
	if mean := f.meanBirths(facts); v.Worst != nil && v.Worst.Slowed && mean > perSecond {
		slowed = fmt.Sprintf(" (%s now that the broker hardly answers)", phrase.RateInWords(perSecond, ""))
		perSecond = mean
	}
	words := makesWords(t.Name, t.BatchesMedian/facts.fanOut(), facts.churn && facts.leak != realLeak)
	if facts.foreign*2 > facts.newborn {
		words = t.Name + " gets new producers that were made on another cluster and copied here"
	}
	return strings.TrimSpace(fmt.Sprintf("%s, %s %s", words, phrase.RateInWords(perSecond, ""), since(t.Onset, v.At))) + slowed
}

// leaksNamed is how many leaks beside the largest have a sentence of their own.
const leaksNamed = 2

// furtherLeaks are the leaks beside the largest, each with its application.
func (f *findings) furtherLeaks(v *Verdict) (out []string) {
	n := min(len(f.leakTopics()), len(v.Suspects))
	if v.Level != Armed && v.Level != Storm {
		return nil
	}
	if len(v.Suspects) == 0 { // requests name applications, not topics
		apps := Applications(f.scan.Attributions, "")
		for i := 1; i < min(len(apps), leaksNamed+1); i++ {
			if apps[i].Confidence != Possible {
				out = append(out, suspectWords("", &apps[i]))
			}
		}
		return out
	}
	for i := 1; i < min(n, leaksNamed+1); i++ {
		t := &v.Suspects[i]
		s := fmt.Sprintf("%s of the leaked heap: %s.", phrase.Percent(t.HeapShare), f.leakOf(v, i))
		if who := f.whoOf(t.Name, t.Who); who != "" {
			s += " " + who
		}
		out = append(out, s)
	}
	if n > leaksNamed+1 {
		var names []string
		for i := leaksNamed + 1; i < n; i++ {
			names = append(names, v.Suspects[i].Name)
		}
		out = append(out, "Smaller leaks: "+some(names)+".")
	}
	return out
}

// makesWords says what the application does wrong. batches are those that one producer writes to a partition.
func makesWords(topic string, batches float64, transactional bool) string {
	producer := "producer"
	if transactional {
		producer = "transactional producer"
	}
	switch {
	case batches < 1.5:
		return fmt.Sprintf("an application makes a new %s for each write to %s", producer, topic)
	case batches <= batchesRemembered:
		return fmt.Sprintf("an application makes a new %s for every few writes to %s", producer, topic)
	}
	return fmt.Sprintf("an application keeps making new %ss for %s", producer, topic)
}

// since is when a leak began, as far as that is known.
func since(o *Onset, now time.Time) string {
	switch {
	case o == nil:
		return ""
	case o.Known:
		return "since " + moment(o.At, now)
	case !o.Earliest.IsZero():
		return "since " + moment(o.Earliest, now) + " at the earliest"
	case !o.Latest.IsZero():
		return "since before " + moment(o.Latest, now)
	}
	return ""
}

func (f *findings) heapWords(v *Verdict) string {
	if f.scan.Remains {
		return f.takenWords(v)
	}
	w := v.Worst
	if w == nil {
		return "the brokers' heap is not known"
	}
	heapMax, guessed := f.judgedHeap(w)
	until, most := f.judgedUntilFull(w)
	heap := fmt.Sprintf("broker %d's heap of %s", w.Broker, phrase.Bytes(heapMax))
	if guessed {
		heap = fmt.Sprintf("a broker heap of %s (a guess)", phrase.Bytes(heapMax))
	}
	if until >= 0 {
		return heap + " " + FullWords(until, most)
	}
	return fmt.Sprintf("producer state comes to %s, %s of %s", phrase.Bytes(math.Max(w.Plateau, w.Bytes)), phrase.Percent(shareOf(math.Max(w.Plateau, w.Bytes), heapMax)), heap)
}

// FullWords says when a heap is full: "is full in 2 hours", or a range where the rest of the heap is not known. soonest and latest are seconds;
// 0 is now, -1 never.
func FullWords(soonest, latest float64) string {
	switch {
	case soonest < 0:
		return "does not fill up"
	case soonest == 0 && latest == 0:
		return "is full now"
	case soonest == 0 && latest < 0:
		return "may be full now"
	case soonest == 0:
		return "is full now or within " + phrase.SpanInWords(latest)
	case latest < 0:
		return "may be full in " + phrase.SpanInWords(soonest)
	case latest < nearlySame*soonest:
		return "is full in " + phrase.SpanInWords(soonest)
	}
	return "is full in " + phrase.SpansInWords(soonest, latest)
}

// nearlySame: the ends of a range that are this close are one time.
const nearlySame = 1.2

func (f *findings) armedWords(v *Verdict) string {
	h1, h5 := statusOf(v.Horsemen, "H1"), statusOf(v.Horsemen, "H5")
	leaks := h1 == Found || statusOf(v.Horsemen, "H4b") == Found
	switch {
	case leaks && v.Cluster.Vendor == evidence.VendorRedpanda && f.life.Bounded != "":
		return f.leakWords(v) + "; Redpanda forgets the longest idle producers to make room, and does not recognise them when they write again"
	case leaks && v.Cluster.Vendor == evidence.VendorWarpStream:
		return f.leakWords(v) + "; what that costs WarpStream is not known"
	case leaks:
		return f.leakWords(v) + "; " + f.heapWords(v)
	case h1 == Half && f.scan.Remains && f.remembered.known:
		return sentenceOf(v.Horsemen, "H1") + "; " + f.takenWords(v)
	case h1 == Half && f.danger() && v.Worst != nil && v.Worst.UntilFull >= 0:
		return sentenceOf(v.Horsemen, "H1") + "; if it goes on, " + f.heapWords(v)
	case h1 == Half:
		return sentenceOf(v.Horsemen, "H1")
	case h5 == Found:
		return sentenceOf(v.Horsemen, "H5")
	case statusOf(v.Horsemen, "H4b") == Half:
		return sentenceOf(v.Horsemen, "H4b")
	}
	words := f.heapWords(v)
	if w := v.Worst; w != nil && w.HeapMax > 0 && math.Max(w.Plateau, w.Bytes) < shareAbsent*w.HeapMax {
		words += ", but not of producers: their entries take " + phrase.Bytes(w.Bytes)
	}
	return words
}

func sentenceOf(hs []Horseman, id string) string {
	for i := range hs {
		if hs[i].ID == id {
			return hs[i].Sentence
		}
	}
	return ""
}

func (f *findings) healthyWords(v *Verdict) string {
	if f.scan.Remains {
		return f.harmlessWords(v)
	}
	if statusOf(v.Horsemen, "H1") == Found || statusOf(v.Horsemen, "H4b") == Found {
		return f.leakWords(v) + ", which does no harm here: " + f.life.Bounded
	}
	if statusOf(v.Horsemen, "H1") == Half && f.life.Bounded != "" {
		return "a leak would do no harm here, and there may be one: " + sentenceOf(v.Horsemen, "H1")
	}
	words := "no topic keeps getting new producers"
	if f.counter.known && f.births.Source == evidence.SourceCounter {
		if f.counter.count < 1 {
			words += fmt.Sprintf(", and not one producer id was handed out in %s", phrase.SpanInWords(f.counter.seconds))
		} else {
			words += fmt.Sprintf(", and %s producer ids were handed out in %s", phrase.Count(f.counter.count), phrase.SpanInWords(f.counter.seconds))
		}
	}
	if len(f.topics) == 0 {
		words = sentenceOf(v.Horsemen, "H1")
	}
	return words
}

func (f *findings) blindWords(v *Verdict) string {
	if f.scan.Remains {
		return f.openWords(v)
	}
	if f.unanswered() {
		return v.Horsemen[0].Sentence + ": " + v.Horsemen[0].Why
	}
	missing := ""
	for i := range v.Blind {
		b := &v.Blind[i]
		if b.Source == evidence.SourceTails || b.Source == evidence.SourceCounter {
			if missing != "" {
				missing += "; "
			}
			missing += b.Matters
			if b.Permission != "" {
				missing += " (" + b.Permission + ")"
			}
		}
	}
	if missing == "" {
		missing = "neither new producers nor the counter of producer ids could be seen"
	}
	return missing
}

func (f *findings) explainedWords(v *Verdict) string {
	if len(v.Suspects) == 0 || v.Explained <= 0 {
		return ""
	}
	words := fmt.Sprintf("That is %s of the new producers of the whole cluster", phrase.Percent(v.Suspects[0].Explains))
	if n := len(v.Suspects); n > 1 {
		words = fmt.Sprintf("Of the new producers of the whole cluster, %s are for %s, and %s for the %d suspects together", phrase.Percent(v.Suspects[0].Explains), v.Suspects[0].Name, phrase.Percent(v.Explained), n)
	}
	if v.Explained < explainedEnough {
		words += "; where the others write was not seen"
	}
	return words + "."
}

const (
	// explainedEnough is the share of the births from which on the suspects are all that matters.
	explainedEnough = 0.5
	// coveredAll is the share of what may hold producers from which on all topics count as looked at.
	coveredAll = 0.95
)

// allBirths is the rate that the topics' parts are taken of. Where all topics were looked at and get about as many new producers as the cluster
// makes, it is their sum: the difference is the error of two rates that were measured at different times, not somebody else's producers.
func (f *findings) allBirths(local []float64) float64 {
	seen := 0.0
	for _, births := range local {
		seen += births
	}
	for _, t := range f.topics {
		if t.leak == noLeak && !t.churn {
			seen += t.localBirths()
		}
	}
	if f.births.PerSecond > 0 && f.covered >= coveredAll && seen >= explainedEnough*f.births.PerSecond {
		return seen
	}
	return f.births.PerSecond
}

func (f *findings) whoWords(v *Verdict) string {
	var who []Suspect
	topic := ""
	switch {
	case v.Level != Armed && v.Level != Storm:
		return ""
	case len(v.Suspects) > 0:
		if who = v.Suspects[0].Who; len(f.leakTopics()) > 1 {
			topic = v.Suspects[0].Name
		}
	default:
		who = Applications(f.scan.Attributions, "")
	}
	return f.whoOf(topic, who)
}

// suspectWords name the application behind a leak; with its topic where there are several.
func suspectWords(topic string, who *Suspect) string {
	s := "Suspect"
	if topic != "" {
		s += " for " + topic
	}
	return fmt.Sprintf("%s: %s %s (%s): %s.", s, who.What, who.Name, who.Confidence, who.Why)
}
