package ledger

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordination/share"
	"ottla/internal/sim/world"
)

// acknowledged enters a job, its delivery with the given count, and an acknowledgement with its response.
func (j *judgedLedger) acknowledged(q *Queue, ack int8, count int16, response error) error {
	d, err := q.deliver(j.Now(), 0, j.reads(j.stored(nil)).Records[0], count)
	d.Ack = ack
	j.concludeAck(q.acknowledge(0, []Delivery{d}), response)
	return err
}

// withoutLetter checks a job that is rejected while a cluster lacks the dead-letter topic, and that gets no letter.
func (j *judgedLedger) withoutLetter(group string, afterDeletion func(*Queue)) error {
	q, letters := j.AddQueue(group, j.p.Topic), &Topic{Name: "letters of " + group, Partitions: 1}
	q.UseLetters(letters, true)
	j.Conclude(j.DeleteTopic(letters), nil)
	afterDeletion(q)
	err := j.acknowledged(q, share.Reject, 1, nil)
	j.Conclude(j.CreateTopic(letters), nil)
	return errors.Join(err, q.checkRejections(nil, true))
}

// rejectedLate checks a job that two workers have fetched. One rejects it after its lock has ended, and after the
// dead-letter topic was deleted. The other acknowledges it in time, and before the deletion.
func (j *judgedLedger) rejectedLate(group string, inTime int8) error {
	q, letters := j.AddQueue(group, j.p.Topic), &Topic{Name: "letters of " + group, Partitions: 1}
	q.UseLetters(letters, true)
	job := j.reads(j.stored(nil)).Records[0]
	late, lateErr := q.deliver(j.Now(), 0, job, 1)
	late.Ack = share.Reject
	world.Elapse(jobLock)
	second, secondErr := q.deliver(j.Now(), 0, job, 2)
	second.Ack = inTime
	j.concludeAck(q.acknowledge(0, []Delivery{second}), nil)
	world.Elapse(catalogLagMax)
	j.Conclude(j.DeleteTopic(letters), nil)
	world.Elapse(2 * catalogLagMax)
	j.concludeAck(q.acknowledge(0, []Delivery{late}), nil)
	j.Conclude(j.CreateTopic(letters), nil)
	return errors.Join(lateErr, secondErr, q.checkRejections(nil, true))
}

var queueJudgements = []judgement{
	{"letter before its rejection", RuleReturns, "no rejection explains", func(j *judgedLedger) (error, error) {
		q := j.AddQueue("g", j.p.Topic)
		q.UseLetters(&Topic{Name: "letters", Partitions: 1}, true)
		world.Elapse(time.Millisecond - time.Nanosecond) // The next calls take the ledger into another millisecond.
		err := j.acknowledged(q, share.Reject, 1, nil)
		check := func(millis int64) error {
			letter := deadLetter{headers: "t 0 0 g ", written: time.UnixMilli(millis)}
			_, err := q.checkLetters(0, []deadLetter{letter}, false)
			return err
		}
		now := time.Now().UnixMilli()
		return errors.Join(err, check(now)), check(now - 1)
	}},
	{"skipped after a refused acknowledgement", RuleRefusal, "has skipped", func(j *judgedLedger) (error, error) {
		q := j.AddQueue("g", j.p.Topic)
		accepted := errors.Join(j.acknowledged(q, share.Accept, 1, kerr.RequestTimedOut),
			j.acknowledged(q, share.Accept, deliveriesMax, errLockLost), q.CheckPassed(0, j.end))
		return accepted, errors.Join(j.acknowledged(q, share.Accept, 1, errLockLost), q.CheckPassed(0, j.end))
	}},
	{"rejected while its topic was missing", RuleVanishes, "has no dead letter", func(j *judgedLedger) (error, error) {
		late := func(faulty bool) func(*Queue) {
			return func(q *Queue) {
				world.Elapse(2 * catalogLagMax)
				q.NoteFaults(faulty)
			}
		}
		accepted := errors.Join(j.withoutLetter("soon", func(*Queue) {}), j.withoutLetter("cut off", late(true)))
		return accepted, j.withoutLetter("healthy", late(false))
	}},
	{"count restarts without a cut-over", RuleVanishes, "is back at 1", func(j *judgedLedger) (error, error) {
		q := j.AddQueue("g", j.p.Topic)
		job := j.reads(j.stored(nil)).Records[0]
		releaseFirstDelivery := func() error {
			d, err := q.deliver(j.Now(), 0, job, 1)
			d.Ack = share.Release
			j.concludeAck(q.acknowledge(0, []Delivery{d}), nil)
			return err
		}
		before := releaseFirstDelivery()
		q.ForgetCounts()
		return errors.Join(before, releaseFirstDelivery()), releaseFirstDelivery()
	}},
	{"only rejected late", RuleVanishes, "has no dead letter", func(j *judgedLedger) (error, error) {
		return j.rejectedLate("finished", share.Reject), j.rejectedLate("open", share.Release)
	}},
}
