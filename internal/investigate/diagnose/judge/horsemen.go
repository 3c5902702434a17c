package judge

import (
	"fmt"
	"math"
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// Thresholds of horsemen 2 to 5.
const (
	idempotentFound = 0.5
	noStableFound   = 0.95
	// initsFound is the share of InitProducerId in Produce requests from which on producers are made for few requests each.
	initsFound = 0.05
)

// Status is what is known of one horseman.
type Status string

// The states of a horseman.
const (
	Found      Status = "FOUND"
	Half       Status = "ARMED"
	Absent     Status = "ABSENT"
	NotChecked Status = "NOT CHECKED"
)

// Horseman is one cause: H1 recreated producer, H2 idempotence on, H3 long life, H4 no stable id, H4b churn of transactional ids,
// H5 immortal producers.
type Horseman struct {
	ID         string              `json:"id"`   // "H1"; `ottla investigate explain H1` has a page on it
	Name       string              `json:"name"` // "recreated producer"
	Status     Status              `json:"status"`
	Confidence evidence.Confidence `json:"confidence,omitempty"` // only with FOUND and ARMED
	Sentence   string              `json:"sentence"`             // what was seen, with its numbers
	Why        string              `json:"why,omitempty"`        // why it was not checked, or what would make it surer
	Evidence   []Number            `json:"evidence,omitempty"`
}

// Number is one number of the ledger: what, how much, how it was got and how sure it is.
type Number struct {
	Name   string  `json:"name"`
	Value  float64 `json:"value"`
	Unit   string  `json:"unit,omitempty"`  // "/min", "bytes", "s", "share", "ids"
	Error  float64 `json:"error,omitempty"` // plus or minus, in the same unit
	Source string  `json:"source"`          // an evidence.Source* name, "given" or "computed"
	How    string  `json:"how,omitempty"`   // the formula or the request
}

// confidence rates a finding that one source shows directly.
func confidence(secondSource bool) evidence.Confidence {
	if secondSource {
		return evidence.Confirmed
	}
	return evidence.Likely
}

// recreated is H1.
func (f *Findings) recreated() Horseman {
	h := Horseman{ID: "H1", Name: "recreated producer", Status: NotChecked}
	plain := slices.DeleteFunc(slices.Clone(f.Ranked), func(t *past.Topic) bool { return t.Transactional })
	running := slices.DeleteFunc(slices.Clone(plain), func(t *past.Topic) bool { return t.Leak != past.RealLeak || t.Trend.Stopped() })
	switch {
	case len(running) > 0:
		f.recreatedFound(&h, running)
	case (f.ManyUsedOnce() || f.Growing()) && f.byNumbers(&h):
	case len(plain) > 0 && plain[0].Leak == past.RealLeak:
		h.Status, h.Confidence = Half, evidence.Likely
		h.Sentence = fmt.Sprintf("%s has had no new producer since %s, but its old entries remain", plain[0].Name, phrase.Moment(plain[0].Pace.Last, f.Scan.Ended))
	case len(plain) > 0:
		h.Status, h.Confidence = Half, evidence.Possible
		h.Sentence = fmt.Sprintf("%s got %s new producers, and %s", plain[0].Name, phrase.Exact(float64(plain[0].Newborn)), plain[0].Why)
	case f.Unexplained.Now:
		h.Status, h.Confidence = Half, evidence.Likely
		h.Sentence = fmt.Sprintf("the cluster hands out %s, and no topic that could be read shows which application uses them", phrase.RateInWords(f.Counter.PerSecond, "new producer ids"))
	case f.Unexplained.IDs > 0:
		h.Status, h.Confidence, h.Sentence = Half, evidence.Possible, f.unaccountedWords()
	case f.HistoryShowsLeak():
		h.Status, h.Confidence = Half, evidence.Likely
		h.Sentence = fmt.Sprintf("the cluster handed out %s, and nothing shows which application used them", phrase.RateInWords(f.Births.PerSecond, "new producer ids"))
	case f.setsSayFresh() && len(f.Ranked) == 0:
		h.Status, h.Confidence = Half, evidence.Likely
		h.Sentence = "the brokers remember many producers that wrote one record each, but no new ones were seen"
	case f.byNumbers(&h):
	case len(f.Topics) == 0 && f.byLogs(&h):
	default:
		f.recreatedAbsent(&h)
	}
	if f.Births.Known {
		h.Evidence = append(h.Evidence, Number{Name: "producer ids handed out", Value: f.Births.PerSecond * 60, Unit: "/min", Error: f.Births.Error * 60, Source: f.Births.Source, How: f.Births.How})
	}
	return h
}

// byLogs judges H1 by the clients in the brokers' logs, and reports whether they show a leak.
func (f *Findings) byLogs(h *Horseman) bool {
	leak := suspect.LeakInLogs(f.Scan.Attributions)
	if leak == "" {
		return false
	}
	h.Status = Half
	h.Confidence = evidence.Likely
	h.Sentence = leak
	return true
}

// recreatedAbsent rules H1 out if a leak would have shown: in the topics, all of which were read, or in the counter.
func (f *Findings) recreatedAbsent(h *Horseman) {
	tails := f.Scan.Source(evidence.SourceTails)
	switch {
	case len(f.Topics) == 0 && tails != nil && tails.State == evidence.Failed && f.Life.Bounded == "":
		// A broker that does nothing hands out no producer ids either.
		h.Sentence = "the brokers did not respond to the requests to read the topics"
		h.Why = "a full heap can cause that; on a broker's machine, run: jcmd PID GC.class_histogram | ottla autopsy -"
	case len(f.Topics) > 0 && (f.Covered >= 1 || !f.Source.Metadata || f.CounterClears()):
		total := int64(0)
		for _, t := range f.Topics {
			if total += t.Total - t.NewTransactional; h.Why == "" && t.Why != "" {
				h.Why = t.Name + ": " + t.Why
			}
		}
		h.Status, h.Sentence = Absent, fmt.Sprintf("no leak among the %s that were seen", phrase.Plural(float64(total), "producer", "producers"))
	case f.CounterClears():
		h.Status = Absent
		h.Sentence = fmt.Sprintf("%s producer ids were handed out in %s", phrase.Count(f.Counter.Count), phrase.Duration(f.Counter.Span))
	case !f.Source.Metadata:
		h.Sentence, h.Why = "no producer entry was seen", "add the log directory, a complete class histogram, a heap dump or server.log"
	case len(f.Topics) > 0:
		h.Sentence = "some topics could not be read, and the counter of producer ids does not rule out a leak in them"
		h.Why = "READ on all topics, or IDEMPOTENT_WRITE for the id counter, is needed for a verdict"
	default:
		h.Sentence = "neither records nor the counter of producer ids could be read"
		h.Why = "READ on the topics, or IDEMPOTENT_WRITE for the id counter, is needed for a verdict"
	}
}

func (f *Findings) recreatedFound(h *Horseman, leaks []*past.Topic) {
	t := leaks[0]
	byCounter := f.Counter.Known && f.Counter.PerSecond-f.Counter.Error >= past.BirthsPerSecondMin && t.Foreign == 0
	// The ids in the newest records alone are no second source.
	byIDs := len(f.Scan.Histories) > 0 && t.Foreign == 0 && f.IDs.Curve.Count() >= max(2*f.IDs.Off, past.ExplainedEnough*f.Live(t).Count/t.FanOut)
	confirmed := byCounter || f.setsSayFresh() || byIDs
	if ratio, known := past.InitsPerProduce(f.Metrics); known && ratio >= initsFound {
		confirmed = true
		h.Evidence = append(h.Evidence, Number{Name: "InitProducerId per Produce request", Value: ratio, Source: evidence.SourceMetrics, How: "totals since broker startup; near 0 in a healthy cluster"})
	}
	h.Status, h.Confidence = Found, confidence(confirmed)
	now := ""
	if slices.ContainsFunc(f.Heaps, func(h forecast.Heap) bool { return h.Slowed }) {
		now = " now that the broker barely responds"
	}
	h.Sentence = fmt.Sprintf("%s gets %s%s", t.Name, phrase.RateInWords(t.Births, "new producers"), now)
	if t.Newborn > 0 {
		h.Sentence += fmt.Sprintf("; each writes %s (median)", phrase.Plural(t.BatchesMedian, "batch", "batches"))
	}
	for _, other := range leaks[1:min(len(leaks), phrase.LeaksNamed+1)] {
		h.Sentence += fmt.Sprintf("; %s gets %s", other.Name, phrase.RateInWords(other.Births, ""))
	}
	if more := len(leaks) - phrase.LeaksNamed - 1; more > 0 {
		h.Sentence += fmt.Sprintf("; %d more topics leak", more)
	}
	if t.Pace.Mean {
		h.Sentence += "; the rate is a mean that includes pauses"
	}
	if t.Foreign*2 > t.Newborn {
		h.Why = "this cluster did not assign their ids, so the batches are copied from another cluster where the producers are created"
	}
	h.Evidence = append(h.Evidence,
		Number{Name: "newborn share of " + t.Name, Value: t.Share, Unit: "share", Source: evidence.SourceTails, How: fmt.Sprintf("%d of %d producer ids", t.Newborn, t.Total)},
		Number{Name: "new producers in " + t.Name, Value: t.Births * 60, Unit: "/min", Source: evidence.SourceTails, How: t.How},
		Number{Name: "batches per producer, median", Value: t.BatchesMedian, Source: evidence.SourceTails},
		Number{Name: "life of a producer, median, at least", Value: t.LifeMedian.Seconds(), Unit: "s", Source: evidence.SourceTails})
	if t.Survival.Known() {
		h.Evidence = append(h.Evidence, Number{Name: "newborns that wrote again in the next round", Value: t.Survival.Of(), Unit: "share", Source: evidence.SourceTails})
	}
}

// setsSayFresh: DescribeProducers shows very many producers that wrote one record.
func (f *Findings) setsSayFresh() bool {
	if !f.Source.Metadata {
		return false // tails were made of the same entries
	}
	all, fresh := int64(0), int64(0)
	for _, set := range f.Sets {
		if t := f.ByName[set.Topic]; t != nil && t.Trend.Recorded() && t.Leak == past.NoLeak {
			continue // Its curve has shown that these are harmless.
		}
		all, fresh = all+set.Producers, fresh+min(set.SequenceZero, set.EpochZero)
	}
	return all >= 10*past.NewbornEnough && float64(fresh) >= past.NewbornShareFound*float64(all)
}

// idempotence is H2.
func (f *Findings) idempotence() Horseman {
	h := Horseman{ID: "H2", Name: "idempotence on", Status: NotChecked, Sentence: "no batch was read"}
	topics, of := f.Topics, "all sampled batches"
	if len(f.Ranked) > 0 {
		topics, of = f.Ranked, "the suspect topics' batches"
	}
	var idempotent calc.Share
	for _, t := range topics {
		idempotent.Part += float64(t.Sample.Idempotent)
		idempotent.Whole += float64(t.Sample.Batches)
	}
	if idempotent.Whole <= 0 {
		if h.Why = f.wouldTell("READ on the topics"); f.Remembered.Entries > 0 {
			h.Status, h.Confidence, h.Why = Found, evidence.Likely, ""
			h.Sentence = fmt.Sprintf("the broker holds %s producer entries, which only idempotent producers create", phrase.Count(f.Remembered.Entries))
		}
		return h
	}
	part := idempotent.Of()
	h.Sentence = fmt.Sprintf("%s of %s carry a producer id", phrase.Percent(part), of)
	h.Evidence = []Number{{Name: "batches with a producer id", Value: part, Unit: "share", Source: evidence.SourceTails}}
	switch {
	case part >= idempotentFound:
		h.Status, h.Confidence = Found, evidence.Likely
	case len(f.LeakTopics()) > 0:
		// What others write to these topics without ids makes the leak no smaller.
		h.Status, h.Confidence = Found, evidence.Likely
		h.Sentence += ", including those of the short-lived producers"
	case part > 0:
		h.Status, h.Confidence = Half, evidence.Likely
	default:
		h.Status = Absent
	}
	return h
}

// longLife is H3.
func (f *Findings) longLife() Horseman {
	h := Horseman{ID: "H3", Name: "long life", Status: NotChecked}
	lives := fmt.Sprintf("an entry lives %s (%s)", f.Life.Words(), f.Life.Key)
	if f.Life.Assumed && f.Life.Least >= f.Life.Seconds {
		lives = fmt.Sprintf("an entry lives at least %s (%s; the configuration was not read)", f.Life.Words(), f.Life.Key)
	} else if f.Life.Assumed {
		lives = fmt.Sprintf("an entry lives %s by default (%s; the configuration was not read)", phrase.Duration(f.Life.Expiration()), f.Life.Key)
	}
	if f.Life.KeptWithRecords {
		lives += " or as long as its records, whichever is longer"
	}
	if f.Life.Longest > 0 {
		lives += fmt.Sprintf(", or %s before Kafka 3.4", phrase.Duration(evidence.Duration(f.Life.Longest)))
	}
	h.Evidence = []Number{{Name: "state life", Value: f.Life.Seconds, Unit: "s", Source: f.Life.Source, How: f.Life.Rule}}
	switch {
	case f.Life.Bounded != "":
		h.Status, h.Sentence, h.Why = Absent, lives, f.Life.Bounded
		return h
	case f.Worst == nil || len(f.Topics) == 0 && f.Worst.Bytes == 0 || f.Unexplained.Now && len(f.Ranked) == 0:
		h.Sentence, h.Why = lives, "the peak size of the entries cannot be computed without the rate of new producers"
		return h
	}
	worst := f.Worst
	heapMax, guessed := worst.JudgedMax, worst.HeapMax == 0
	part := calc.ShareOf(math.Max(worst.Plateau, worst.Bytes), heapMax)
	h.Sentence = fmt.Sprintf("%s; entries reach %s on %s, %s a heap of %s", lives, phrase.Bytes(math.Max(worst.Plateau, worst.Bytes)), phrase.Broker(worst.Broker), partWords(part), phrase.Bytes(heapMax))
	if guessed {
		h.Sentence += " (an assumed size; set it with --heap)"
	}
	h.Evidence = append(h.Evidence, Number{Name: "plateau on the fullest broker", Value: worst.Plateau, Unit: "bytes", Source: "computed", How: worst.Source})
	switch {
	case part > past.ShareFound:
		h.Status, h.Confidence = Found, evidence.Likely
	case part < past.ShareAbsent:
		h.Status = Absent
	default:
		h.Status, h.Confidence = Half, evidence.Likely
	}
	if guessed && h.Confidence != "" {
		h.Confidence = evidence.Possible
	}
	return h
}

// noStableID is H4.
func (f *Findings) noStableID() Horseman {
	h := Horseman{ID: "H4", Name: "no stable id", Status: NotChecked, Sentence: "no new producers were seen"}
	newborn, stable, rose := int64(0), int64(0), int64(0)
	for _, t := range f.Ranked {
		if !t.Transactional {
			newborn, stable, rose = newborn+t.Newborn-t.NewTransactional, stable+t.Stable, rose+t.Rose
		}
	}
	if newborn+stable == 0 {
		if len(f.Topics) > 0 && !f.Unexplained.Now {
			h.Status = Absent
		} else {
			h.Why = f.wouldTell("READ on the topics")
		}
		return h
	}
	// A newborn id that turns out to belong to a transactional id has a stable one after all.
	part := calc.Share{Part: math.Max(float64(newborn-rose-f.transactionsKnown()), 0), Whole: float64(newborn + stable)}.Of()
	h.Sentence = fmt.Sprintf("%s of the suspect topics' %s short-lived producers have epoch 0 and no transactional id, so the broker cannot reuse an earlier entry", phrase.Percent(part), phrase.Exact(float64(newborn+stable)))
	h.Evidence = []Number{{Name: "newborn without a stable id", Value: part, Unit: "share", Source: evidence.SourceTails}}
	switch {
	case part >= noStableFound:
		h.Status, h.Confidence = Found, confidence(f.Scan.Transactions != nil && f.Scan.Transactions.Seen > 0)
	case float64(rose) >= 0.5*float64(newborn):
		h.Status, h.Sentence = Absent, "producers return with the same id and a higher epoch"
	default:
		h.Status, h.Confidence = Half, evidence.Likely
	}
	return h
}

// wouldTell is what would have shown more: a permission on a live cluster, files of a dead broker.
func (f *Findings) wouldTell(permission string) string {
	if !f.Source.Metadata {
		return "this check needs snapshots, segments or a heap dump"
	}
	return permission + " is needed for this check"
}

// transactionsKnown counts newborn ids that turned out to have a transactional id.
func (f *Findings) transactionsKnown() int64 {
	if f.Scan.Transactions == nil {
		return 0
	}
	ids := map[int64]bool{}
	for _, t := range f.Ranked {
		for i := range t.Producers {
			if p := &t.Producers[i]; p.Born && !p.Txn {
				ids[p.PID] = true
			}
		}
	}
	n := int64(0)
	for _, known := range f.Scan.Transactions.Known {
		if ids[known.PID] {
			n++
		}
	}
	return n
}

// idChurn is H4b.
func (f *Findings) idChurn() Horseman {
	l := f.Leftover(evidence.TransactionalIDs)
	h := Horseman{ID: "H4b", Name: "churn of transactional ids", Status: f.LeftoverStatus(&l), Sentence: LeftoverWords(&l)}
	if l.Basis != evidence.Unchecked {
		h.Evidence = []Number{{Name: "transactional ids, " + string(l.Basis), Value: l.Count, Unit: "ids", Source: evidence.SourceTransactions, How: l.How}}
	}
	i := slices.IndexFunc(f.Ranked, func(t *past.Topic) bool { return t.Transactional })
	switch {
	case i >= 0:
		h.Sentence = fmt.Sprintf("each producer of %s has a new transactional id; %s", f.Ranked[i].Name, h.Sentence)
		if h.Confidence = evidence.Likely; f.Ranked[i].Leak != past.RealLeak && !l.Leaks {
			h.Status, h.Confidence = Half, evidence.Possible
		} else if t := f.Scan.Transactions; t != nil && t.Listed >= past.NewbornEnough {
			h.Confidence = evidence.Confirmed
		}
	case h.Status == Found || h.Status == Half:
		h.Confidence = evidence.Likely
	case h.Status == NotChecked && f.CounterClears():
		// Each new transactional id takes a producer id.
		h.Status, h.Sentence = Absent, "the counter of producer ids shows no new transactional ids beyond those in the sample"
	}
	return h
}

// immortal is H5.
func (f *Findings) immortal() Horseman {
	h := Horseman{ID: "H5", Name: "immortal producers", Status: NotChecked, Sentence: "no timestamps were read"}
	batches, latest, topic := int64(0), int64(0), ""
	for _, t := range f.Topics {
		if t.Future > 0 {
			batches += t.Future
			if t.FutureTime > latest || topic == "" {
				latest, topic = t.FutureTime, t.Name
			}
		}
	}
	held := int64(0)
	for _, p := range f.Scan.Partitions {
		if set := f.Sets[past.PartitionKey{Topic: p.Topic, Index: p.Index}]; set != nil && set.Future > 0 {
			held += set.Future
			if set.FutureTime > latest || topic == "" {
				latest, topic = set.FutureTime, set.Topic
			}
		}
	}
	switch {
	case batches > 0 || held > 0:
		h.Status, h.Confidence = Found, confidence(batches > 0 && held > 0)
		h.Sentence = fmt.Sprintf("%s: records are dated up to %s; their producers do not expire before then", topic, calc.MomentOf(float64(latest)).Format("2 Jan 2006"))
		if held > 0 {
			h.Sentence += fmt.Sprintf(" (%s entries in memory)", phrase.Exact(float64(held)))
		}
		h.Evidence = []Number{{Name: "batches dated over an hour ahead", Value: float64(batches), Source: evidence.SourceTails}, {Name: "live entries with such a date", Value: float64(held), Source: evidence.SourceSets}}
	case len(f.Topics) > 0 || len(f.Sets) > 0 && f.Source.Metadata: // of a dead broker's partitions there may be numbers alone
		h.Status, h.Sentence = Absent, "no record that was read is dated in the future"
	}
	return h
}

func (f *Findings) unaccountedWords() string {
	return fmt.Sprintf("the cluster has handed out about %s producer ids since %s that no topic visible to the account shows",
		phrase.Count(f.Unexplained.IDs), phrase.Moment(calc.Dated(f.Unexplained.Since), f.Scan.Ended))
}

// partWords compares a size with the whole that follows it: "40 % of", "8.1 times".
func partWords(share float64) string {
	if share > 1 {
		return phrase.Number(share) + " times"
	}
	return phrase.Percent(share) + " of"
}
