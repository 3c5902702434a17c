package watch

import (
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

const (
	// extensionMin is the shortest time that a history is extended by, which bounds its samples.
	extensionMin = time.Minute
	// wholeWeight is the highest weight of a sample that counts as having seen its whole interval.
	wholeWeight = 1.1
	// itemsMin is the number of new items from which a part of an interval represents the rest.
	itemsMin = 5
)

// A keptHistory is a history that later scans extend with their newest records.
type keptHistory struct {
	evidence.History
	read time.Time // when the old records were read
	// checked is the time in Unix ms up to which scans were considered, and ends has the partitions' ends at that time.
	checked int64
	ends    map[int32]int64
	burst   []evidence.Tail // see evidence.Scan.Bursts
}

// obsolete reports whether k is too old, or its topic was deleted or recreated.
func (k *keptHistory) obsolete(scan *evidence.Scan, t topicReading) bool {
	metadata := scan.Source(evidence.SourceMetadata)
	deleted := k.Topic != "" && t.ends == nil && metadata != nil && metadata.State == evidence.Seen
	appended, known := k.appended(t)
	return scan.Ended.Sub(k.read) > historyAgeMax || deleted || known && appended < 0
}

// appended returns the number of records that the topic has received since k was checked.
func (k *keptHistory) appended(t topicReading) (records int64, known bool) {
	for partition, end := range t.ends {
		if end < 0 || k.ends[partition] < 0 {
			return 0, false
		}
		records += end - k.ends[partition]
	}
	return records, t.ends != nil
}

// extend adds the time since the last check to the history. A silence is added only if the scan saw all of that time,
// because a leak whose bursts fall between the scans would otherwise count as stopped.
func (k *keptHistory) extend(scan *evidence.Scan, t topicReading) {
	if birthsIn(t.tails) >= max(birthsIn(k.burst), itemsMin) {
		k.burst = t.tails
	}
	now := scan.Ended.UnixMilli()
	if len(t.tails) > 0 {
		now = slices.MaxFunc(t.tails, func(a, b evidence.Tail) int { return a.At.Compare(b.At) }).At.UnixMilli()
	}
	if k.read.Equal(scan.Ended) || now-k.checked < extensionMin.Milliseconds() {
		return
	}
	x, ok := k.sampleOfTally(scan, now)
	if k.Kind == evidence.ProducerEntries {
		x, ok = k.sampleOfTails(t, now)
	}
	if x.Weight > wholeWeight {
		x.From, ok = k.checked, ok && x.New >= itemsMin && now-k.checked <= historyEvery.Milliseconds()
	}
	if ok && x.New > 0 {
		x.Span, x.Partition = now-k.checked, -1
		k.Samples, k.To = append(k.Samples, x), now
	} else if ok && k.To == k.checked {
		k.To = now
	}
	if k.checked = now; t.ends != nil {
		k.ends = t.ends
	}
}

// sampleOfTails returns the new producer entries since the last check. ok is false if the scan does not show them.
func (k *keptHistory) sampleOfTails(t topicReading, now int64) (x evidence.Sample, ok bool) {
	x.From, x.To = now, k.checked
	read := int64(0)
	for i := range t.tails {
		tail := &t.tails[i]
		unseen := tail.To - max(tail.From, k.ends[tail.Partition])
		if unseen <= 0 || tail.ProducersLeftOut > 0 {
			continue
		}
		read += unseen
		for _, p := range tail.Producers {
			// If all records of the tail are new, their timestamps need not be trusted.
			if p.Began() && (p.FirstTime > k.checked || unseen == tail.To-tail.From) {
				at := min(max(p.FirstTime, k.checked), now)
				x.New, x.From, x.To = x.New+1, min(x.From, at), max(x.To, at)
			}
		}
	}
	appended, known := k.appended(t)
	x.Weight = max(float64(appended)/float64(max(read, 1)), 1)
	return x, known && (read > 0 || appended == 0)
}

// sampleOfTally is like sampleOfTails, for transactional ids or groups.
func (k *keptHistory) sampleOfTally(scan *evidence.Scan, now int64) (x evidence.Sample, ok bool) {
	for _, t := range scan.Tallies {
		if t.Kind == k.Kind && t.Seconds > 0 {
			seen, weight := math.Round(t.PerSecond*t.Seconds), float64(now-k.checked)/1000/t.Seconds
			return evidence.Sample{From: k.checked, To: now, New: int64(seen), Weight: weight}, true
		}
	}
	return x, false
}

func birthsIn(tails []evidence.Tail) (n int64) {
	for i := range tails {
		n += tails[i].Births()
	}
	return n
}
