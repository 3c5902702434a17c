package ledger

import (
	"fmt"
	"time"
)

// This file has the settings that decide what a topic removes, other than retention.ms and delete.retention.ms.

// Cleanup is chosen when a topic is created, and never changes. The zero value has the defaults.
type Cleanup struct {
	RetentionBytes int64         // 0 is unlimited
	AlsoDeletes    bool          // the policy of a compacted topic is compact,delete
	CompactionLag  time.Duration // min.compaction.lag.ms
}

const (
	// markerBytes is the size of the batch that ends a transaction.
	markerBytes = 78
	// markersMax is how often a coordinator may write the marker of one transaction, if faults make it retry.
	markersMax = 3
)

// Deletes reports whether the limits of retention apply to the topic.
func (t *Topic) Deletes() bool { return !t.Compacts || t.AlsoDeletes }

// policy returns cleanup.policy of a compacted topic.
func (c Cleanup) policy() string {
	if c.AlsoDeletes {
		return "compact,delete"
	}
	return "compact"
}

func (c Cleanup) limits() (all []string) {
	if c.RetentionBytes > 0 {
		all = append(all, fmt.Sprint("retention.bytes=", c.RetentionBytes))
	}
	if c.CompactionLag > 0 {
		all = append(all, fmt.Sprint("min.compaction.lag.ms=", c.CompactionLag.Milliseconds()))
	}
	return all
}

// mayExceedSize reports whether the log may have had retention.bytes after the record. Only then may that limit remove
// it, because a segment goes only if the others still reach the limit.
func (r *Record) mayExceedSize() bool {
	t := r.Place.Topic
	if t.RetentionBytes == 0 || !t.Deletes() {
		return false
	}
	var after int64
	marked := map[*Change]bool{}
	for _, other := range t.Records {
		if other.Place != r.Place || other.Refused {
			continue
		}
		later := other.Offset < 0 || other.Offset > r.Offset || other.Excused
		if later {
			after += int64(other.bytes)
		}
		// An earlier transaction has its marker after the record, unless it had ended well before.
		txn := other.Txn
		if txn != nil && !marked[txn] && (later || txn.ended.IsZero() || r.Created.Sub(txn.ended) < time.Hour) {
			marked[txn] = true
			after += markersMax * markerBytes
		}
	}
	return after >= t.RetentionBytes
}

// mayBeCompactedBy reports whether the record was old enough for compaction at the given time.
func (r *Record) mayBeCompactedBy(by time.Time) bool {
	t := r.Place.Topic
	return t.Compacts && (t.CompactionLag == 0 || by.Sub(r.Timestamp.Truncate(time.Millisecond)) >= t.CompactionLag)
}

// RemovedBySize returns how many records were found absent for which only retention.bytes accounts.
func (l *Ledger) RemovedBySize(t *Topic) (count int) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, r := range t.Records {
		if !r.Gone.IsZero() && !r.Excused && r.removable(r.Gone) == ByRetention && r.mayExceedSize() {
			count++
		}
	}
	return count
}
