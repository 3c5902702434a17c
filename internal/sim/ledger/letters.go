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

var excuseBareLetter = NewExcuse("a dead letter has only headers",
	"Its job may have been removed: docs/reference/queues.md#dead-letters.")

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
			if bare && copies && q.isOf(letter, partition, r, r.Offset) {
				excuseBareLetter.Use()
			}
			exhausted := strings.HasSuffix(letter.headers, " 10 Offset delivery count exceeded the threshold. ")
			explained = explained || (exhausted && q.isOf(letter, partition, r, r.Offset))
			for _, a := range q.Acks[r] {
				inTime := letter.written.UnixMilli() >= a.sentMillis
				if a.Ack == share.Reject && a.MayTakeEffect() && inTime && q.isOf(letter, partition, r, a.offset) {
					explained = true
					found = append(found, a)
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

var excuseLateRejection = NewExcuse("a rejection after the end of its lock has no dead letter",
	"Another worker has finished the job, or it was removed or skipped: docs/reference/queues.md#dead-letters.")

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
		accepted := slices.ContainsFunc(acks, func(a *JobAck) bool {
			return a.Ack == share.Accept && a.MayTakeEffect()
		})
		hasAny := slices.ContainsFunc(found, func(a *JobAck) bool { return a.Record == r })
		passed := drained && !accepted && !hasAny && r.removable(now) == "" &&
			q.states(r, r.Offset, now)&jobSkipped == 0
		for _, a := range acks {
			binding := a.heldAt(now) && !a.wasLate()
			needed := binding || (passed && !a.Excused)
			switch {
			case a.Ack != share.Reject || !a.MayTakeEffect() || slices.Contains(found, a):
				continue
			case !needed:
				if a.heldAt(now) {
					excuseLateRejection.Use()
				}
				continue
			case q.lettersSince.IsZero() || a.Sent.Before(q.lettersSince): // The group may have had no such topic.
				continue
			}
			excuse := q.excuseForLetter(a)
			if excuse == nil && !binding {
				excuse = q.excuseForAnyLetter(acks)
			}
			if excuse == nil {
				return RuleVanishes.Broken("%v was rejected at %s, and has no dead letter", r, ClockTime(a.Sent))
			}
			excuse.Use()
		}
	}
	return nil
}

var excuseDroppedLetter = NewExcuse("a waiting dead letter is dropped with its job",
	"The job's topic was deleted, or a reported loss covers the job: docs/reference/queues.md#dead-letters.")

var excuseDeletedLetter = NewExcuse("a dead letter is deleted with its topic",
	"The job was rejected before that deletion had ended.")

var excuseLostLetter = NewExcuse("a reported loss or a copy lacks a dead letter",
	"The letter may have been written in the lost time: docs/reference/postgres.md#after-a-loss.")

var excuseSkippedRejection = NewExcuse("a reset or a deletion of the group skips a job that a worker holds",
	"Its rejection then needs no dead letter: docs/use/queues.md#reset-or-delete-the-group.")

var excuseLaggingLetter = NewExcuse("a broker that lags writes a dead letter to a topic that was just deleted",
	"The letter goes as if the deletion had come a moment later. Only a fault makes that moment longer than catalogLagMax: docs/reference/cluster.md#without-a-controller.")

// excuseForLetter returns why a rejection may lack its letter, or nil.
func (q *Queue) excuseForLetter(a *JobAck) *Excuse {
	switch {
	case a.letterSeen.IsZero() && (a.Record.MayBeDeleted() || a.Record.Excused):
		return excuseDroppedLetter
	case slices.ContainsFunc(q.letters.Removals, func(x *Removal) bool { return x.mayFollow(a, x.ended) }):
		return excuseDeletedLetter
	case a.letterExcused:
		return excuseLostLetter
	case q.mayHaveSkipped(a):
		return excuseSkippedRejection
	case slices.ContainsFunc(q.letters.Removals, func(x *Removal) bool { return x.mayFollow(a, q.knownToAll(x)) }):
		return excuseLaggingLetter
	}
	return nil
}

// excuseForAnyLetter returns why one of a job's rejections may lack its letter, or nil. That one may have finished the
// job, so that the broker has ignored the late ones.
func (q *Queue) excuseForAnyLetter(acks []*JobAck) *Excuse {
	for _, a := range acks {
		if a.Ack != share.Reject || !a.MayTakeEffect() {
			continue
		}
		if excuse := q.excuseForLetter(a); excuse != nil {
			return excuse
		}
	}
	return nil
}

// mayFollow reports whether the removal may have taken the letter of a rejection, if it was complete at the given time.
// That is zero while it is unknown.
func (x *Removal) mayFollow(a *JobAck, complete time.Time) bool {
	return x.MayTakeEffect() && (complete.IsZero() || a.Sent.Before(complete))
}

// catalogLagMax is how long the brokers of a cluster without faults may take to learn of a deletion.
const catalogLagMax = 500 * time.Millisecond

// knownToAll returns from when no broker writes to a deleted topic, or zero.
func (q *Queue) knownToAll(x *Removal) time.Time {
	switch {
	case q.l.C.O.Single:
		return x.ended
	case x.lagging || x.ended.IsZero():
		return x.closed
	}
	return x.ended.Add(catalogLagMax)
}

// NoteFaults enters whether there may have been a fault since the last call. A broker that is cut off keeps its copy of
// the catalog, and so a dead-letter topic that was deleted.
func (q *Queue) NoteFaults(faulty bool) {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	if faulty && q.letters != nil {
		for _, x := range q.letters.Removals {
			x.lagging = x.lagging || x.ended.IsZero() || x.ended.Add(catalogLagMax).After(q.faultsNoted)
		}
	}
	q.faultsNoted = q.l.Now()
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
				x.Change = x.asExcused(nil)
			}
		}
	}
	for _, acks := range q.Acks {
		for _, a := range acks {
			a.letterExcused = a.letterExcused || a.letterSeen.IsZero() || a.letterSeen.After(to)
		}
	}
}
