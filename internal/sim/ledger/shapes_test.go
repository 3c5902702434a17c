package ledger

import (
	"errors"
	"time"

	"ottla/internal/sim/world"
)

// holeAfter covers three records by an event, and audits them without the last one, and without the middle one.
func (j *judgedLedger) holeAfter(event func(from time.Time)) (suffix, hole error) {
	a, b, c := j.stored(nil), j.stored(nil), j.stored(nil)
	event(a.Created)
	return j.Compare(j.p, j.reads(a, b), false), j.rests(a, c)
}

func (j *judgedLedger) loses(from time.Time) {
	j.Excuse(ReportedLoss{Covers: everywhere, From: from, To: j.Now()})
}

// halvesTwoPartitions audits a deletion of unknown outcome that has emptied only one partition, after an event.
func (j *judgedLedger) halvesTwoPartitions(event func()) error {
	j.stored(nil)
	first, second := j.p, Place{j.p.Topic, 1}
	j.p = second
	b := j.stored(nil)
	j.p = first
	j.DeleteTopic(first.Topic)
	event()
	defer j.Settle([]*Topic{first.Topic})
	return errors.Join(j.Compare(first, j.reads(), true), j.Compare(second, j.reads(b), true))
}

var shapeJudgements = []judgement{
	{"compacted by a later send that never arrived", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		j.p.Topic.Compacts = true
		j.stored(nil)
		arrived := j.sent(nil)
		x := j.reads(arrived)
		x.Records[0].Offset = 1
		accepted := j.Compare(j.p, x, true)
		j.sent(nil)
		return accepted, j.rests()
	}},
	{"compacted while a send is on its way", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		j.p.Topic.Compacts = true
		j.stored(nil)
		j.sent(nil)
		return j.Compare(j.p, j.reads(), false), j.rests()
	}},
	{"compacted by a commit without effect", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		j.p.Topic.Compacts = true
		j.stored(nil)
		_, b := j.storedIn(FateCommitted)
		accepted := j.rests(b)
		j.storedIn(FateUnknown)
		return accepted, j.rests()
	}},
	{"erased by a tombstone that never arrived", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		j.p.Topic.Compacts = true
		j.stored(nil)
		j.sent(nil).Tombstone = true
		world.Elapse(2 * tombstoneRetention)
		accepted := j.rests()
		j.stored(nil)
		j.sent(nil).Tombstone = true
		return accepted, j.rests()
	}},
	{"hole after a reported loss", RuleVanishes, "has left a hole", func(j *judgedLedger) (error, error) {
		return j.holeAfter(j.loses)
	}},
	{"hole after a switch", RuleVanishes, "has left a hole", func(j *judgedLedger) (error, error) {
		return j.holeAfter(func(from time.Time) { j.Rewind(nil, from) })
	}},
	{"hole after restores of two branches", RuleVanishes, "has left a hole", func(j *judgedLedger) (error, error) {
		empty := j.Now()
		a, b, firstBranch := j.stored(nil), j.stored(nil), j.Now()
		j.Rewind(nil, empty)
		accepted := j.rests()
		other, secondBranch := j.stored(nil), j.Now()
		j.Rewind(nil, firstBranch)
		accepted = errors.Join(accepted, j.rests(a, b))
		j.Rewind(nil, secondBranch)
		return errors.Join(accepted, j.Compare(j.p, j.reads(other), false)), j.rests(b)
	}},
	{"hole in a transaction", RuleVanishes, "has left a hole", func(j *judgedLedger) (error, error) {
		a, b := j.storedIn(FateCommitted)
		other := j.Add(j.p, 2, nil)
		j.Acknowledge(other, j.end)
		j.end++
		j.loses(a.Created)
		return j.Compare(j.p, j.reads(other), false), j.rests(b, other) // The marker may have followed the other.
	}},
	{"hole in a transaction that a loss has covered", RuleVanishes, "has left a hole",
		func(j *judgedLedger) (error, error) {
			txn := j.openTransaction("id", time.Minute)
			a, b := j.stored(txn), j.stored(txn)
			other := j.Add(j.p, 2, nil)
			j.Acknowledge(other, j.end)
			j.end++
			backup := j.Now()
			j.Decide(txn, FateCommitted)
			j.loses(backup)
			accepted := j.rests(a, b, other)
			j.Rewind(nil, backup) // The backup lacks the marker.
			return errors.Join(accepted, j.Compare(j.p, j.reads(other), false)), j.rests(b, other)
		}},
	{"hole before the failure", RuleVanishes, "has left a hole", func(j *judgedLedger) (error, error) {
		a, b, failed := j.stored(nil), j.stored(nil), j.Now()
		continued := j.stored(nil)
		j.Excuse(ReportedLoss{Covers: everywhere, From: a.Created, To: j.Now(), Failed: failed})
		return j.Compare(j.p, j.reads(continued), false), j.rests(b, continued)
	}},
	{"half of a deletion of unknown outcome", RuleVanishes, "has spared", func(j *judgedLedger) (error, error) {
		j.stored(nil)
		j.DeleteTopic(j.p.Topic)
		accepted := j.rests()
		_, b := j.stored(nil), j.stored(nil)
		j.DeleteTopic(j.p.Topic)
		return accepted, j.rests(b)
	}},
	{"half of the partitions after that", RuleVanishes, "has spared", func(j *judgedLedger) (error, error) {
		other := &judgedLedger{Ledger: new(Ledger), p: Place{&Topic{Name: "other", Partitions: 2}, 0}}
		return other.halvesTwoPartitions(func() { other.loses(other.Now()) }), j.halvesTwoPartitions(func() {})
	}},
}
