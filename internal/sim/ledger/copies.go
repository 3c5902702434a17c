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
	return err == nil && slices.ContainsFunc(v.possible(asOf), func(value string) bool {
		offset, err := strconv.ParseInt(value, 10, 64)
		return value == "" || (err == nil && offset < limit)
	})
}

// AuditOutput fails if a copy lacks one of the records for no reason.
func (l *Ledger) AuditOutput(k *Client, output []*Record) error {
	read, present := map[Place]bool{}, map[int]bool{}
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

// JudgeBefore judges a value of a copy by the ledger as it stood just before a restore.
func (l *Ledger) JudgeBefore(v *Value, got string, asOf, restored time.Time) error {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	before := Value{Name: v.Name}
	for _, w := range v.Writes {
		if w.Sent.Before(restored) {
			change := *w.Change
			change.Excused = false
			before.Writes = append(before.Writes, Write{Value: w.Value, Change: &change})
		}
	}
	// The standby keeps the offsets of a deleted topic.
	if v.Topic != nil && slices.Contains(before.possible(asOf), "") {
		return nil
	}
	return before.Judge(got, asOf)
}
