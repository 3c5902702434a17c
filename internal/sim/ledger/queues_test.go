package ledger

import (
	"errors"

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

var queueJudgements = []judgement{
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
}
