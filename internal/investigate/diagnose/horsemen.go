package diagnose

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

// Thresholds of horsemen 2 to 5.
const (
	idempotentFound = 0.5
	shareFound      = 0.25 // of the heap, by the plateau
	shareAbsent     = 0.05
	noStableFound   = 0.95
	// counterEnough is how many births between probes are no accident of a tool or two that started.
	counterEnough = 20
	// restSpanMin is the shortest time over which a counter at rest speaks for health.
	restSpanMin = 5 * time.Second
	// jobStart is the time for which the tasks of a job may write with the ids that they have got at its start.
	jobStart = 5 * time.Minute
	// initsFound is the share of InitProducerId in Produce requests from which on producers are made for few requests each.
	initsFound = 0.05
)

// confidence rates a finding that one source shows directly.
func confidence(secondSource bool) Confidence {
	if secondSource {
		return Confirmed
	}
	return Likely
}

// recreated is H1.
func (f *findings) recreated() Horseman {
	h := Horseman{ID: "H1", Name: "recreated producer", Status: NotChecked}
	plain := slices.DeleteFunc(slices.Clone(f.ranked), func(t *topicFacts) bool { return t.transactional })
	running := slices.DeleteFunc(slices.Clone(plain), func(t *topicFacts) bool { return t.leak != realLeak || t.pace.Activity == Stopped })
	switch {
	case len(running) > 0:
		f.recreatedFound(&h, running)
	case (f.manyUsedOnce() || f.growing()) && f.byNumbers(&h):
	case len(plain) > 0 && plain[0].leak == realLeak:
		h.Status, h.Confidence = Half, Likely
		h.Sentence = fmt.Sprintf("%s has had no new producer since %s, but its old entries remain", plain[0].name, phrase.Moment(plain[0].pace.Last, f.scan.Ended))
	case len(plain) > 0:
		h.Status, h.Confidence = Half, Possible
		h.Sentence = fmt.Sprintf("%s got %s new producers, and %s", plain[0].name, phrase.Exact(float64(plain[0].newborn)), plain[0].why)
	case f.unexplained():
		h.Status, h.Confidence = Half, Likely
		h.Sentence = fmt.Sprintf("the cluster hands out %s, and no topic that could be read shows which application uses them", phrase.RateInWords(f.counter.PerSecond, "new producer ids"))
	case f.unaccounted.ids > 0:
		h.Status, h.Confidence, h.Sentence = Half, Possible, f.unaccountedWords()
	case f.historyShowsLeak():
		h.Status, h.Confidence = Half, Likely
		h.Sentence = fmt.Sprintf("the cluster handed out %s, and nothing shows which application used them", phrase.RateInWords(f.births.PerSecond, "new producer ids"))
	case f.setsSayFresh() && len(f.ranked) == 0:
		h.Status, h.Confidence = Half, Likely
		h.Sentence = "the brokers remember many producers that wrote one record each, but no new ones were seen"
	case f.byNumbers(&h):
	case len(f.topics) == 0 && f.logsShowLeak(&h):
	default:
		f.recreatedAbsent(&h)
	}
	if f.births.Known {
		h.Evidence = append(h.Evidence, Number{Name: "producer ids handed out", Value: f.births.PerSecond * 60, Unit: "/min", Error: f.births.Error * 60, Source: f.births.Source, How: f.births.How})
	}
	return h
}

// recreatedAbsent rules H1 out if a leak would have shown: in the topics, all of which were read, or in the counter.
func (f *findings) recreatedAbsent(h *Horseman) {
	tails := f.scan.Source(evidence.SourceTails)
	switch {
	case len(f.topics) == 0 && tails != nil && tails.State == evidence.Failed && f.life.Bounded == "":
		// A broker that does nothing hands out no producer ids either.
		h.Sentence = "the brokers did not respond to the requests to read the topics"
		h.Why = "a full heap can cause that; on a broker's machine, run: jcmd PID GC.class_histogram | ottla autopsy -"
	case len(f.topics) > 0 && (f.covered >= 1 || f.scan.Remains || f.counterClears()):
		total := int64(0)
		for _, t := range f.topics {
			if total += t.total - t.newTransactional; h.Why == "" && t.why != "" {
				h.Why = t.name + ": " + t.why
			}
		}
		h.Status, h.Sentence = Absent, fmt.Sprintf("no leak among the %s that were seen", phrase.Plural(float64(total), "producer", "producers"))
	case f.counterClears():
		h.Status = Absent
		h.Sentence = fmt.Sprintf("%s producer ids were handed out in %s", phrase.Count(f.counter.Count), inWords(f.counter.Span))
	case f.scan.Remains:
		h.Sentence, h.Why = "no producer entry was seen", "add the log directory, a complete class histogram, a heap dump or server.log"
	case len(f.topics) > 0:
		h.Sentence = "some topics could not be read, and the counter of producer ids does not rule out a leak in them"
		h.Why = "READ on all topics, or IDEMPOTENT_WRITE for the id counter, is needed for a verdict"
	default:
		h.Sentence = "neither records nor the counter of producer ids could be read"
		h.Why = "READ on the topics, or IDEMPOTENT_WRITE for the id counter, is needed for a verdict"
	}
}

func (f *findings) recreatedFound(h *Horseman, leaks []*topicFacts) {
	t := leaks[0]
	byCounter := f.counter.Known && f.counter.PerSecond-f.counter.Error >= birthsPerSecondMin && t.foreign == 0
	// The ids in the newest records alone are no second source.
	byIDs := len(f.scan.Histories) > 0 && t.foreign == 0 && f.ids.curve.Count() >= max(2*f.ids.off, explainedEnough*f.live(t).count/t.fanOut)
	confirmed := byCounter || f.setsSayFresh() || byIDs
	if ratio, known := initsPerProduce(f.metrics); known && ratio >= initsFound {
		confirmed = true
		h.Evidence = append(h.Evidence, Number{Name: "InitProducerId per Produce request", Value: ratio, Source: evidence.SourceMetrics, How: "totals since broker startup; near 0 in a healthy cluster"})
	}
	h.Status, h.Confidence = Found, confidence(confirmed)
	now := ""
	if slices.ContainsFunc(f.heap, func(h Heap) bool { return h.Slowed }) {
		now = " now that the broker barely responds"
	}
	h.Sentence = fmt.Sprintf("%s gets %s%s", t.name, phrase.RateInWords(t.births, "new producers"), now)
	if t.newborn > 0 {
		h.Sentence += fmt.Sprintf("; each writes %s (median)", phrase.Plural(t.batchesMedian, "batch", "batches"))
	}
	for _, other := range leaks[1:min(len(leaks), leaksNamed+1)] {
		h.Sentence += fmt.Sprintf("; %s gets %s", other.name, phrase.RateInWords(other.births, ""))
	}
	if more := len(leaks) - leaksNamed - 1; more > 0 {
		h.Sentence += fmt.Sprintf("; %d more topics leak", more)
	}
	if t.pace.Mean {
		h.Sentence += "; the rate is a mean that includes pauses"
	}
	if t.foreign*2 > t.newborn {
		h.Why = "this cluster did not assign their ids, so the batches are copied from another cluster where the producers are created"
	}
	h.Evidence = append(h.Evidence,
		Number{Name: "newborn share of " + t.name, Value: t.share, Unit: "share", Source: evidence.SourceTails, How: fmt.Sprintf("%d of %d producer ids", t.newborn, t.total)},
		Number{Name: "new producers in " + t.name, Value: t.births * 60, Unit: "/min", Source: evidence.SourceTails, How: t.how},
		Number{Name: "batches per producer, median", Value: t.batchesMedian, Source: evidence.SourceTails},
		Number{Name: "life of a producer, median, at least", Value: t.lifeMedian.Seconds(), Unit: "s", Source: evidence.SourceTails})
	if t.survival.known() {
		h.Evidence = append(h.Evidence, Number{Name: "newborns that wrote again in the next round", Value: t.survival.of(), Unit: "share", Source: evidence.SourceTails})
	}
}

// setsSayFresh: DescribeProducers shows very many producers that wrote one record.
func (f *findings) setsSayFresh() bool {
	if f.scan.Remains {
		return false // tails were made of the same entries
	}
	all, fresh := int64(0), int64(0)
	for _, set := range f.sets {
		if t := f.byName[set.Topic]; t != nil && t.trend.recorded() && t.leak == noLeak {
			continue // Its curve has shown that these are harmless.
		}
		all, fresh = all+set.Producers, fresh+min(set.SequenceZero, set.EpochZero)
	}
	return all >= 10*newbornEnough && float64(fresh) >= newbornShareFound*float64(all)
}

// unexplained reports whether the cluster hands out producer ids that no topic and no transactional id accounts for.
func (f *findings) unexplained() bool {
	c := &f.counter
	return c.Known && c.Count >= counterEnough && c.PerSecond-c.Error >= birthsPerSecondMin && f.birthsAccounted() < explainedEnough*c.PerSecond
}

// counterClears reports whether the counter leaves no room for a leak beyond what was seen.
func (f *findings) counterClears() bool {
	c := &f.counter
	return c.Known && c.Span >= restSpanMin && (c.PerSecond+c.Error-f.birthsAccounted()/explainedEnough)*c.Span.Seconds() < counterEnough
}

// birthsAccounted returns the producer ids a second that the sampled topics, and transactional ids without a topic, use.
func (f *findings) birthsAccounted() float64 {
	births := f.birthsSeen()
	if l := f.leftover(evidence.TransactionalIDs); l.Unattributed {
		births += max(l.PerSecond, f.talliedRate(l.Kind))
	}
	for _, t := range f.topics {
		if t.minor && t.trend.Bursts && !t.over { // A job can start the producers of several minutes at once.
			births += t.curve.Busiest(jobStart, t.curve.To.Add(-week)) / t.fanOut / max(f.counter.Span, time.Second).Seconds()
		}
	}
	return births
}

// idempotence is H2.
func (f *findings) idempotence() Horseman {
	h := Horseman{ID: "H2", Name: "idempotence on", Status: NotChecked, Sentence: "no batch was read"}
	topics, of := f.topics, "all sampled batches"
	if len(f.ranked) > 0 {
		topics, of = f.ranked, "the suspect topics' batches"
	}
	var idempotent share
	for _, t := range topics {
		idempotent.part += float64(t.sample.idempotent)
		idempotent.whole += float64(t.sample.batches)
	}
	if idempotent.whole <= 0 {
		if h.Why = f.wouldTell("READ on the topics"); f.remembered.entries > 0 {
			h.Status, h.Confidence, h.Why = Found, Likely, ""
			h.Sentence = fmt.Sprintf("the broker holds %s producer entries, which only idempotent producers create", phrase.Count(f.remembered.entries))
		}
		return h
	}
	part := idempotent.of()
	h.Sentence = fmt.Sprintf("%s of %s carry a producer id", phrase.Percent(part), of)
	h.Evidence = []Number{{Name: "batches with a producer id", Value: part, Unit: "share", Source: evidence.SourceTails}}
	switch {
	case part >= idempotentFound:
		h.Status, h.Confidence = Found, Likely
	case len(f.leakTopics()) > 0:
		// What others write to these topics without ids makes the leak no smaller.
		h.Status, h.Confidence = Found, Likely
		h.Sentence += ", including those of the short-lived producers"
	case part > 0:
		h.Status, h.Confidence = Half, Likely
	default:
		h.Status = Absent
	}
	return h
}

// longLife is H3.
func (f *findings) longLife() Horseman {
	h := Horseman{ID: "H3", Name: "long life", Status: NotChecked}
	lives := fmt.Sprintf("an entry lives %s (%s)", f.life.words(), f.life.Key)
	if f.life.Assumed && f.life.Least >= f.life.Seconds {
		lives = fmt.Sprintf("an entry lives at least %s (%s; the configuration was not read)", f.life.words(), f.life.Key)
	} else if f.life.Assumed {
		lives = fmt.Sprintf("an entry lives %s by default (%s; the configuration was not read)", inWords(f.life.Expiration()), f.life.Key)
	}
	if f.life.keptWithRecords {
		lives += " or as long as its records, whichever is longer"
	}
	if f.life.Longest > 0 {
		lives += fmt.Sprintf(", or %s before Kafka 3.4", inWords(evidence.Duration(f.life.Longest)))
	}
	h.Evidence = []Number{{Name: "state life", Value: f.life.Seconds, Unit: "s", Source: f.life.Source, How: f.life.Rule}}
	switch {
	case f.life.Bounded != "":
		h.Status, h.Sentence, h.Why = Absent, lives, f.life.Bounded
		return h
	case len(f.heap) == 0 || len(f.topics) == 0 && f.heap[0].Bytes == 0 || f.unexplained() && len(f.ranked) == 0:
		h.Sentence, h.Why = lives, "the peak size of the entries cannot be computed without the rate of new producers"
		return h
	}
	worst := &f.heap[0]
	heapMax, guessed := worst.JudgedMax, worst.HeapMax == 0
	part := shareOf(math.Max(worst.Plateau, worst.Bytes), heapMax)
	h.Sentence = fmt.Sprintf("%s; entries reach %s on %s, %s a heap of %s", lives, phrase.Bytes(math.Max(worst.Plateau, worst.Bytes)), brokerName(worst.Broker), partWords(part), phrase.Bytes(heapMax))
	if guessed {
		h.Sentence += " (an assumed size; set it with --heap)"
	}
	h.Evidence = append(h.Evidence, Number{Name: "plateau on the fullest broker", Value: worst.Plateau, Unit: "bytes", Source: "computed", How: worst.Source})
	switch {
	case part > shareFound:
		h.Status, h.Confidence = Found, Likely
	case part < shareAbsent:
		h.Status = Absent
	default:
		h.Status, h.Confidence = Half, Likely
	}
	if guessed && h.Confidence != "" {
		h.Confidence = Possible
	}
	return h
}

// judgedHeap returns the size that shares of a heap refer to: its own if known, else the heap in use, else a guess.
func (f *findings) judgedHeap(size float64) float64 {
	return cmp.Or(max(size, 0), f.remembered.used, heapGuess)
}

// noStableID is H4.
func (f *findings) noStableID() Horseman {
	h := Horseman{ID: "H4", Name: "no stable id", Status: NotChecked, Sentence: "no new producers were seen"}
	newborn, stable, rose := int64(0), int64(0), int64(0)
	for _, t := range f.ranked {
		if !t.transactional {
			newborn, stable, rose = newborn+t.newborn-t.newTransactional, stable+t.stable, rose+t.rose
		}
	}
	if newborn+stable == 0 {
		if len(f.topics) > 0 && !f.unexplained() {
			h.Status = Absent
		} else {
			h.Why = f.wouldTell("READ on the topics")
		}
		return h
	}
	// A newborn id that turns out to belong to a transactional id has a stable one after all.
	part := share{math.Max(float64(newborn-rose-f.transactionsKnown()), 0), float64(newborn + stable)}.of()
	h.Sentence = fmt.Sprintf("%s of the suspect topics' %s short-lived producers have epoch 0 and no transactional id, so the broker cannot reuse an earlier entry", phrase.Percent(part), phrase.Exact(float64(newborn+stable)))
	h.Evidence = []Number{{Name: "newborn without a stable id", Value: part, Unit: "share", Source: evidence.SourceTails}}
	switch {
	case part >= noStableFound:
		h.Status, h.Confidence = Found, confidence(f.scan.Transactions != nil && f.scan.Transactions.Seen > 0)
	case float64(rose) >= 0.5*float64(newborn):
		h.Status, h.Sentence = Absent, "producers return with the same id and a higher epoch"
	default:
		h.Status, h.Confidence = Half, Likely
	}
	return h
}

// wouldTell is what would have shown more: a permission on a live cluster, files of a dead broker.
func (f *findings) wouldTell(permission string) string {
	if f.scan.Remains {
		return "this check needs snapshots, segments or a heap dump"
	}
	return permission + " is needed for this check"
}

// transactionsKnown counts newborn ids that turned out to have a transactional id.
func (f *findings) transactionsKnown() int64 {
	if f.scan.Transactions == nil {
		return 0
	}
	ids := map[int64]bool{}
	for _, t := range f.ranked {
		for i := range t.producers {
			if p := &t.producers[i]; p.born && !p.txn {
				ids[p.pid] = true
			}
		}
	}
	n := int64(0)
	for _, known := range f.scan.Transactions.Known {
		if ids[known.PID] {
			n++
		}
	}
	return n
}

// idChurn is H4b.
func (f *findings) idChurn() Horseman {
	l := f.leftover(evidence.TransactionalIDs)
	h := Horseman{ID: "H4b", Name: "churn of transactional ids", Status: f.leftoverStatus(&l), Sentence: leftoverWords(&l)}
	if l.Basis != evidence.Unchecked {
		h.Evidence = []Number{{Name: "transactional ids, " + string(l.Basis), Value: l.Count, Unit: "ids", Source: evidence.SourceTransactions, How: l.How}}
	}
	i := slices.IndexFunc(f.ranked, func(t *topicFacts) bool { return t.transactional })
	switch {
	case i >= 0:
		h.Sentence = fmt.Sprintf("each producer of %s has a new transactional id; %s", f.ranked[i].name, h.Sentence)
		if h.Confidence = Likely; f.ranked[i].leak != realLeak && !l.Leaks {
			h.Status, h.Confidence = Half, Possible
		} else if t := f.scan.Transactions; t != nil && t.Listed >= newbornEnough {
			h.Confidence = Confirmed
		}
	case h.Status == Found || h.Status == Half:
		h.Confidence = Likely
	case h.Status == NotChecked && f.counterClears():
		// Each new transactional id takes a producer id.
		h.Status, h.Sentence = Absent, "the counter of producer ids shows no new transactional ids beyond those in the sample"
	}
	return h
}

// immortal is H5.
func (f *findings) immortal() Horseman {
	h := Horseman{ID: "H5", Name: "immortal producers", Status: NotChecked, Sentence: "no timestamps were read"}
	batches, latest, topic := int64(0), int64(0), ""
	for _, t := range f.topics {
		if t.future > 0 {
			batches += t.future
			if t.futureTime > latest || topic == "" {
				latest, topic = t.futureTime, t.name
			}
		}
	}
	held := int64(0)
	for _, p := range f.scan.Partitions {
		if set := f.sets[partitionKey{p.Topic, p.Index}]; set != nil && set.Future > 0 {
			held += set.Future
			if set.FutureTime > latest || topic == "" {
				latest, topic = set.FutureTime, set.Topic
			}
		}
	}
	switch {
	case batches > 0 || held > 0:
		h.Status, h.Confidence = Found, confidence(batches > 0 && held > 0)
		h.Sentence = fmt.Sprintf("%s: records are dated up to %s; their producers do not expire before then", topic, momentOf(float64(latest)).Format("2 Jan 2006"))
		if held > 0 {
			h.Sentence += fmt.Sprintf(" (%s entries in memory)", phrase.Exact(float64(held)))
		}
		h.Evidence = []Number{{Name: "batches dated over an hour ahead", Value: float64(batches), Source: evidence.SourceTails}, {Name: "live entries with such a date", Value: float64(held), Source: evidence.SourceSets}}
	case len(f.topics) > 0 || len(f.sets) > 0 && !f.scan.Remains: // of a dead broker's partitions there may be numbers alone
		h.Status, h.Sentence = Absent, "no record that was read is dated in the future"
	}
	return h
}
