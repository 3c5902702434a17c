package ledger

import (
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// After a restore, an import, an accepted loss or the end of a copy, an offset follows the start of its log until the
// group commits in that partition. This file allows such an offset to rise. Reader requires it.

// FollowLogStarts enters such an event. A nil topic stands for everything.
func (l *Ledger) FollowLogStarts(only *Topic) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, v := range l.values {
		if v.Kind != "offset" || (only != nil && v.Topic != only) {
			continue
		}
		for i := range v.Writes {
			v.Writes[i].followsStart = true
		}
	}
}

// mustFollowStart reports whether no client has committed the offset since such an event.
func (v *Value) mustFollowStart() bool {
	return !slices.ContainsFunc(v.Writes, func(w Write) bool { return !w.followsStart && !w.observed && w.Value != "" })
}

// mayFollowTo reports whether the write may have risen to the offset, or has it already and may rise further.
func (w Write) mayFollowTo(offset string) bool {
	from, fromErr := strconv.ParseInt(w.Value, 10, 64)
	to, toErr := strconv.ParseInt(offset, 10, 64)
	return w.followsStart && fromErr == nil && toErr == nil && from <= to
}

// mayFollowTo is like that of Write, for a cluster that has all changes up to asOf.
func (v *Value) mayFollowTo(offset string, asOf time.Time) bool {
	return slices.ContainsFunc(v.possibleWrites(asOf), func(w Write) bool { return w.mayFollowTo(offset) })
}

// MayResultFrom reports whether an offset that was read can be that of the write, either unchanged or raised to the
// start of the log. A raise is no commit, so it promises only the output that the write has promised.
func (v *Value) MayResultFrom(offset string, w Write) bool {
	isRaised := v.atStart[offset] && w.mayFollowTo(offset)
	return w.MayTakeEffect() && (w.Value == offset || isRaised)
}

// noteLogStart records if an offset that was just read is at most the start of its log. Only then can it have followed.
func (k *Client) noteLogStart(v *Value, offset int64, metadata string) error {
	l := k.L
	got := strconv.FormatInt(offset, 10)
	l.Mu.Lock()
	mayHaveRisen := slices.ContainsFunc(v.Writes, func(w Write) bool { return w.Value != got && w.mayFollowTo(got) })
	l.Mu.Unlock()
	if !mayHaveRisen || metadata != "" { // A raised offset has no metadata.
		return nil
	}
	start, err := k.logStart(v.Place)
	if err != nil {
		return err
	}
	l.Mu.Lock()
	defer l.Mu.Unlock()
	switch {
	case offset <= start:
		v.atStart[got] = true
	case k.C != l.C && v.Place.mayStartAt(offset, l.Now()):
		excuseEarlyRaise.Use()
		v.atStart[got] = true
	}
	return nil
}

// NoteReportedOffset is noteLogStart for an offset that a command has printed. If a fault hides the start of the log,
// the records below the offset must be removable.
func (k *Client) NoteReportedOffset(v *Value, offset int64) {
	if k.noteLogStart(v, offset, "") == nil {
		return
	}
	k.L.Mu.Lock()
	defer k.L.Mu.Unlock()
	if v.Place.mayStartAt(offset, k.L.Now()) {
		v.atStart[strconv.FormatInt(offset, 10)] = true
	}
}

var excuseEarlyRaise = NewExcuse("a copy has a raised offset before it deletes the records below it",
	"The source has removed them, and gives the group the same offset: docs/reference/lag.md#after-a-restore-or-a-copy.")

// mayStartAt reports whether the primary may have removed all records below an offset.
func (p Place) mayStartAt(offset int64, now time.Time) bool {
	return !slices.ContainsFunc(p.Topic.Records, func(r *Record) bool {
		return r.Place == p && r.Offset < offset && r.HeldAt(now) && r.Gone.IsZero() && r.removable(now) == ""
	})
}

func (k *Client) logStart(p Place) (int64, error) {
	resp, err := k.Request(p.Route(), EarliestRequest(p))
	if err != nil {
		return 0, err
	}
	return resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset, nil
}
