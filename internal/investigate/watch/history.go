package watch

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

const (
	// historyEvery is the time between two reads of old records, and historyRetry the time after one that got none.
	// A partial read is not retried early, because its usual cause is a slow disk.
	historyEvery = time.Hour
	historyRetry = 20 * time.Minute
	// historyAgeMax is how long a history is kept if it cannot be read again.
	historyAgeMax = 7 * 24 * time.Hour
	// unreadSlack is how much larger the unread share of a new history may be than that of the one it replaces.
	unreadSlack = 0.1
	// keptSamplesMax limits the samples of all kept histories, which may come from several scans.
	keptSamplesMax = 2 * evidence.SamplesMax
	// burstBirthsMin is the number of new producers from which tails are kept to describe a leak during its pauses.
	burstBirthsMin = 5
)

// histories keeps the histories from one scan to the next, so that old records are read rarely, and a failed read does
// not hide a leak that pauses. They stay as they were read; package diagnose accounts for the time since. The zero
// value is ready to use.
type histories struct {
	source  evidence.Source // the outcome of the last read
	nextDue time.Time
	kept    map[subject]*keptHistory
}

// A keptHistory is a history, and what later scans have shown of its topic.
type keptHistory struct {
	evidence.History
	read  time.Time       // when the old records were read
	ends  map[int32]int64 // of the partitions in the last scan
	burst []evidence.Tail // see evidence.Scan.Bursts
}

// obsolete reports whether k is too old, or its topic was deleted or recreated.
func (k *keptHistory) obsolete(scan *evidence.Scan, t topicReading) bool {
	appended := int64(0)
	for partition, end := range t.ends {
		if end >= 0 && k.ends[partition] >= 0 {
			appended += end - k.ends[partition]
		}
	}
	metadata := scan.Source(evidence.SourceMetadata)
	deleted := k.Topic != "" && t.ends == nil && metadata != nil && metadata.State == evidence.Seen
	recreated := appended < 0
	return deleted || recreated || scan.Ended.Sub(k.read) > historyAgeMax
}

// update keeps the ends of a scan, and its tails if they describe the leak better than the burst.
func (k *keptHistory) update(t topicReading) {
	births := func(tails []evidence.Tail) (n int64) {
		for i := range tails {
			n += tails[i].Births()
		}
		return n
	}
	if births(t.tails) >= max(births(k.burst), burstBirthsMin) {
		k.burst = t.tails
	}
	if t.ends != nil {
		k.ends = t.ends
	}
}

// A subject is what a history counts, and its source. A topic can have one history of its records, and one of the
// entries that brokers list. Neither replaces the other: a list lacks the start of a leak, and records may be deleted.
type subject struct {
	kind          evidence.Kind
	topic, source string
}

// due reports whether a scan that starts now should read old records.
func (h *histories) due(now time.Time) bool { return !now.Before(h.nextDue) }

// unneeded returns the sources that a scan which starts now can skip.
func (h *histories) unneeded(now time.Time) []string {
	if h.due(now) {
		return nil
	}
	return []string{evidence.SourceHistory}
}

// complete keeps the histories of a scan that started at begun, and adds to the scan those that it lacks.
func (h *histories) complete(scan *evidence.Scan, begun time.Time) {
	source := scan.Source(evidence.SourceHistory)
	if source == nil {
		return
	}
	topics := topicsOf(scan)
	due := h.due(begun)
	if due {
		h.source = *source
		h.nextDue = begun.Add(historyEvery)
		if source.State == evidence.Failed || source.State == evidence.Skipped {
			h.nextDue = begun.Add(historyRetry)
		}
		// After a complete read, a history that the scan lacks is outdated.
		if source.State == evidence.Seen || h.kept == nil {
			h.kept = map[subject]*keptHistory{}
		}
	}
	// A scan that has skipped the source reports the outcome of the last read.
	*source = h.source
	h.keep(scan, topics, due)
	h.fill(scan, topics)
}

// fill replaces the histories and bursts of a scan by the kept ones. It discards those that are obsolete, or that
// exceed the limits of a scan.
func (h *histories) fill(scan *evidence.Scan, topics map[string]topicReading) {
	scan.Histories = nil
	scan.Bursts = nil
	samples := 0
	producers := 0
	filled := map[string]bool{}
	for _, k := range slices.SortedFunc(maps.Values(h.kept), byPrecedence) {
		samples += len(k.Samples)
		full := samples > keptSamplesMax || len(scan.Histories) == evidence.HistoriesMax
		if k.obsolete(scan, topics[k.Topic]) || full {
			delete(h.kept, subject{k.Kind, k.Topic, k.Source})
			continue
		}
		k.update(topics[k.Topic])
		if filled[k.Topic] { // Only the first history of a topic brings its burst.
			k.burst = nil
		}
		filled[k.Topic] = true
		for i := range k.burst {
			producers += len(k.burst[i].Producers)
		}
		if producers > evidence.ProducersMax || len(scan.Bursts)+len(k.burst) > evidence.BurstsMax {
			k.burst = nil
		}
		scan.Histories = append(scan.Histories, k.History)
		scan.Bursts = append(scan.Bursts, k.burst...)
	}
}

// keep replaces the kept histories by those of a scan, unless those show less. Between two reads of old records, no
// newer list extends their history: it omits producers that write much, so a running leak could seem to have stopped.
func (h *histories) keep(scan *evidence.Scan, topics map[string]topicReading, due bool) {
	for _, fresh := range scan.Histories {
		if !due && h.kept[subject{fresh.Kind, fresh.Topic, evidence.SourceHistory}] != nil {
			continue
		}
		key := subject{fresh.Kind, fresh.Topic, fresh.Source}
		t := topics[fresh.Topic]
		if old := h.kept[key]; old == nil || old.obsolete(scan, t) || supersedes(&fresh, &old.History) {
			h.kept[key] = &keptHistory{History: fresh, read: scan.Ended, ends: t.ends, burst: t.burst}
		}
	}
}

// supersedes reports whether fresh should replace old. A history that has read clearly less does so only if it has seen
// more new items all the same, because old would then hide a leak that has begun since.
func supersedes(fresh, old *evidence.History) bool {
	seen := func(h *evidence.History) (n int64) {
		for _, x := range h.Samples {
			n += x.New
		}
		return n
	}
	asComplete := fresh.Unread <= old.Unread+unreadSlack && fresh.Period() >= old.Period()/2
	return asComplete || seen(fresh) > seen(old)
}

// byPrecedence puts the histories of records before those of lists, as in a scan. Within each group, it puts leaks,
// which have the most samples, where no limit drops them.
func byPrecedence(a, b *keptHistory) int {
	switch {
	case a.Source != evidence.SourceSets && b.Source == evidence.SourceSets:
		return -1
	case a.Source == evidence.SourceSets && b.Source != evidence.SourceSets:
		return 1
	}
	return cmp.Or(len(b.Samples)-len(a.Samples), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Topic, b.Topic))
}

// A topicReading is what one scan has of one topic.
type topicReading struct {
	ends         map[int32]int64 // by partition; -1 if unknown
	tails, burst []evidence.Tail
}

func topicsOf(scan *evidence.Scan) map[string]topicReading {
	out := map[string]topicReading{}
	for _, p := range scan.Partitions {
		if out[p.Topic].ends == nil {
			out[p.Topic] = topicReading{ends: map[int32]int64{}}
		}
		out[p.Topic].ends[p.Index] = p.End
	}
	for _, tail := range scan.Tails {
		t := out[tail.Topic]
		t.tails = append(t.tails, tail)
		out[tail.Topic] = t
	}
	for _, tail := range scan.Bursts {
		t := out[tail.Topic]
		t.burst = append(t.burst, tail)
		out[tail.Topic] = t
	}
	return out
}
