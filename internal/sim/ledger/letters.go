package ledger

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/coordination/share"
	"ottla/internal/protocol/batch"
	"ottla/internal/sim/world"
)

// letterHeader starts the names of a dead letter's headers.
const letterHeader = "__dlq.errors."

// deadLetter is a record that the broker has written to a dead-letter topic. It is no record of the ledger.
type deadLetter struct {
	headers string // their values, each followed by a space
	value   string
	written time.Time
}

func asDeadLetter(r batch.Record) (letter deadLetter, is bool) {
	letter = deadLetter{value: string(r.Value), written: time.UnixMilli(r.Timestamp)}
	for _, h := range r.Headers {
		letter.headers += string(h.Value) + " "
		is = is || strings.HasPrefix(h.Key, letterHeader)
	}
	return letter, is
}

// UseLetters enters that the group may have a dead-letter topic. If it surely has it, later rejections need a letter.
func (q *Queue) UseLetters(topic *Topic, surely bool) {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	q.letters = topic
	if !surely {
		q.lettersSince = time.Time{}
	} else if q.lettersSince.IsZero() {
		q.lettersSince = q.l.Now()
	}
}

// isOf reports whether the letter names the position of the job, in the given partition of the dead-letter topic.
func (q *Queue) isOf(letter deadLetter, partition int32, r *Record, offset int64) bool {
	origin := fmt.Sprintf("%s %d %d %s ", q.Topic.Name, r.Place.Index, offset, q.Group)
	return strings.HasPrefix(letter.headers, origin) && partition == r.Place.Index%q.letters.Partitions
}

// checkLetters fails if a partition of the dead-letter topic has a wrong letter. It returns the rejections that have
// one. copies is set if the letters have the values of their jobs.
func (q *Queue) checkLetters(partition int32, letters []deadLetter, copies bool) (found []*JobAck, err error) {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	now := q.l.Now()
	for _, letter := range letters {
		explained := false
		for _, r := range q.Topic.Records {
			bare := letter.value == "" && (!copies || r.Excused || r.removable(now) != "")
			if !bare && letter.value != string(r.value()) {
				continue
			}
			exhausted := strings.HasSuffix(letter.headers, " 10 Offset delivery count exceeded the threshold. ")
			explained = explained || (exhausted && q.isOf(letter, partition, r, r.Offset))
			for _, a := range q.Acks[r] {
				inTime := !letter.written.Before(a.Sent.Truncate(time.Millisecond))
				if a.Ack == share.Reject && inTime && q.isOf(letter, partition, r, a.offset) {
					explained, found = true, append(found, a)
				}
			}
		}
		if !explained {
			return nil, RuleReturns.Broken("no rejection explains the dead letter %q in partition %d, with the headers %s",
				letter.value, partition, letter.headers)
		}
	}
	return found, nil
}

// checkRejections fails if a job needs a dead letter, and is not among those found. After a drain, a job that no worker
// has accepted must have been rejected, even if that was late, or never confirmed.
func (q *Queue) checkRejections(found []*JobAck, drained bool) error {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	now := q.l.Now()
	for _, a := range found {
		if a.letterSeen.IsZero() {
			a.letterSeen = now
		}
	}
	for _, r := range q.Topic.Records {
		acks := q.Acks[r]
		accepted := slices.ContainsFunc(acks, func(a *JobAck) bool { return a.Ack == share.Accept })
		hasAny := slices.ContainsFunc(found, func(a *JobAck) bool { return a.Record == r })
		passed := drained && !accepted && !hasAny && r.removable(now) == "" &&
			q.states(r, r.Offset, now)&jobSkipped == 0
		for _, a := range acks {
			binding := a.heldAt(now) && !a.wasLate()
			needed := a.Ack == share.Reject && (binding || (passed && !a.Excused))
			if needed && !slices.Contains(found, a) && !q.mayLackLetter(a) {
				return RuleVanishes.Broken("%v was rejected at %s, and has no dead letter", r, ClockTime(a.Sent))
			}
		}
	}
	return nil
}

// mayLackLetter reports whether the operator has asked for something that drops or deletes the letter of a rejection.
func (q *Queue) mayLackLetter(a *JobAck) bool {
	unset := q.lettersSince.IsZero() || a.Sent.Before(q.lettersSince)
	dropped := a.letterSeen.IsZero() && (a.Record.MayBeDeleted() || a.Record.Excused)
	deleted := slices.ContainsFunc(q.letters.Removals, func(x *Removal) bool {
		safe := x.closed
		if q.l.C.O.Single {
			safe = x.ended
		}
		return x.MayTakeEffect() && (safe.IsZero() || a.Sent.Before(safe))
	})
	return unset || dropped || deleted || a.letterExcused || q.mayHaveSkipped(a)
}

// mayHaveSkipped reports whether a reset or a deletion may have moved the start offset past a job while its worker held
// it. The broker then ignores the acknowledgement, as after the end of a lock.
func (q *Queue) mayHaveSkipped(a *JobAck) bool {
	return slices.ContainsFunc(q.Moves, func(m *QueueMove) bool {
		endedBefore := !m.ended.IsZero() && m.ended.Before(a.fetched)
		sentAfter := !a.ended.IsZero() && m.Sent.After(a.ended)
		if endedBefore || sentAfter || !m.covers(a.Record.Place.Index) || !m.MayTakeEffect() {
			return false
		}
		return q.stateAfter(m, a.Record, a.offset)&jobSkipped != 0
	})
}

// excuseLetters covers the letters that may have been written within a loss of their topic.
func (q *Queue) excuseLetters(x ReportedLoss) {
	if q.letters == nil {
		return
	}
	for r, acks := range q.Acks {
		home := world.ToLeader(q.letters.Name, r.Place.Index%q.letters.Partitions)
		for _, a := range acks {
			inTime := a.Sent.Before(x.To) && (a.letterSeen.IsZero() || !a.letterSeen.Before(x.From))
			if inTime && (x.Covers(home) || q.letters.creationIsExcused()) {
				a.letterExcused = true
			}
		}
	}
}

// rewindLetters covers the letters that may have been written after the time of a copy, and those that were deleted
// since then.
func (q *Queue) rewindLetters(to time.Time) {
	if q.letters != nil {
		for _, x := range q.letters.Removals {
			if x.ended.After(to) {
				x.Change = x.asExcused()
			}
		}
	}
	for _, acks := range q.Acks {
		for _, a := range acks {
			a.letterExcused = a.letterExcused || a.letterSeen.IsZero() || a.letterSeen.After(to)
		}
	}
}
