package ledger

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// MayBeRaisedTo reports whether a copy may have replaced a value as of a time with start, the start of its log. It does
// so for a missing offset, and for a lower one.
func (v *Value) MayBeRaisedTo(start string, asOf time.Time) bool {
	limit, err := strconv.ParseInt(start, 10, 64)
	if err != nil {
		return false
	}
	former := v.possible(asOf)
	if v.mayHaveExpiredBeforeCommit(asOf) {
		former = append(former, "")
	}
	return slices.ContainsFunc(former, func(value string) bool {
		offset, err := strconv.ParseInt(value, 10, 64)
		return value == "" || (err == nil && offset < limit)
	})
}

// AuditOutput fails if a copy lacks one of the records for no reason.
func (l *Ledger) AuditOutput(k *Client, output []*Record) error {
	read := map[Place]bool{}
	present := map[int]bool{}
	for _, r := range output {
		if !read[r.Place] && !l.mayBeRemoved(r) {
			read[r.Place] = true
			count, err := k.PartitionsOf(r.Place.Topic)
			x := new(Consumed)
			if r.Place.Index < count {
				x, err = k.Consume(r.Place)
			}
			if err != nil {
				return err
			}
			for _, got := range x.Records {
				present[got.Number] = true
			}
		}
		if !present[r.Number] && !l.mayBeRemoved(r) {
			return fmt.Errorf("%v is missing", r)
		}
	}
	return nil
}

func (l *Ledger) mayBeRemoved(r *Record) bool {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return !r.Gone.IsZero() || r.removable(l.Now()) != ""
}

var excuseKeptOffsets = NewExcuse("the standby of a restored primary keeps the offsets of a deleted topic",
	"A standby keeps a deleted topic: docs/operate/standby.md.")

// JudgeBefore judges a value of a copy by the ledger as it stood just before a restore.
func (l *Ledger) JudgeBefore(v *Value, got string, asOf, restored time.Time) error {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	before := Value{Name: v.Name, expiry: v.expiry}
	before.expiry.frozen = restored.Add(-time.Second)
	for _, w := range v.Writes {
		if w.Sent.Before(restored) {
			change := *w.Change
			change.Excused = false
			before.Writes = append(before.Writes, Write{Value: w.Value, Change: &change})
		}
	}
	// The standby keeps the offsets of a deleted topic.
	if v.Topic != nil && slices.Contains(before.possible(asOf), "") {
		excuseKeptOffsets.Use()
		return nil
	}
	return before.Judge(got, asOf)
}

// AuditRenamedCopy is like AuditCopy for a copy that may have another name.
func (l *Ledger) AuditRenamedCopy(k *Client, t *Topic, name string, asOf time.Time) error {
	renamed := &Topic{Name: name, Partitions: t.Partitions}
	return k.checkPartitions(renamed, k.Consume, func(p Place, x *Consumed) error {
		return l.compareCopy(Place{t, p.Index}, x, asOf)
	})
}

// AuditCopiedOffset fails unless a group resumes in a restored topic, which may have another name, where it would on
// the source. The group must not have committed since.
func (l *Ledger) AuditCopiedOffset(from, to *Client, v *Value, name string) error {
	want, err := from.FetchOffset(v.Group, v.Place, false)
	if want < 0 {
		return err
	}
	renamed := Place{&Topic{Name: name, Partitions: v.Topic.Partitions}, v.Place.Index}
	x, err := to.resume(v.Group, renamed)
	if err != nil {
		return err
	}
	return x.judgeCopyOf(v.Group, want)
}

// AuditNothingAfter fails if a backup has a record that was sent after it was taken.
func (l *Ledger) AuditNothingAfter(k *Client, t *Topic, taken time.Time) error {
	return k.checkPartitions(t, k.Consume, func(_ Place, x *Consumed) error {
		for _, got := range x.Records {
			if r := l.RecordNumbered(got.Number); r.Created.After(taken) {
				return RuleClaim.Broken("the backup of %s has changed: it has %v", ClockTime(taken), r)
			}
		}
		return nil
	})
}

// LostRecordsOf returns the records of a copy that the primary has lost, although nothing was to remove them.
func (l *Ledger) LostRecordsOf(k *Client, t *Topic) (lost []*Record, err error) {
	err = k.checkPartitions(t, k.Consume, func(_ Place, x *Consumed) error {
		l.Mu.Lock()
		defer l.Mu.Unlock()
		for _, got := range x.Records {
			if r := l.Records[got.Number]; !r.lost.IsZero() && r.lost.Equal(r.Gone) {
				lost = append(lost, r)
			}
		}
		return nil
	})
	return lost, err
}

// Position is the place of a record in its topic, as `ottla consume -o json` prints it.
type Position struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

// CommittedOffsets returns the positions of the records that a consumer with read_committed gets.
func (k *Client) CommittedOffsets(t *Topic) (map[Position]bool, error) {
	all := map[Position]bool{}
	err := k.checkPartitions(t, k.Consume, func(p Place, x *Consumed) error {
		for _, got := range x.Records {
			all[Position{p.Index, got.Offset}] = true
		}
		return nil
	})
	return all, err
}

// Ends returns the end of each partition, which is 0 if it does not exist.
func (k *Client) Ends(t *Topic) (map[int32]int64, error) {
	all := map[int32]int64{}
	err := k.checkPartitions(t, k.Consume, func(p Place, x *Consumed) error {
		all[p.Index] = x.End
		return nil
	})
	return all, err
}
