package ledger

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// LetterClient sets up and checks the dead-letter topic of a queue.
type LetterClient struct {
	Q     *QueueClient
	Topic *Topic
	Bare  bool // the letters have only headers
}

// DeadLetters returns the client for a dead-letter topic, which it does not create.
func (q *QueueClient) DeadLetters(name string, partitions int32) LetterClient {
	return LetterClient{Q: q, Topic: &Topic{Name: name, Partitions: partitions}}
}

// Allow sets whether the topic takes dead letters.
func (l LetterClient) Allow(value string) error {
	return l.Q.Configure(kmsg.ConfigResourceTypeTopic, l.Topic.Name, "errors.deadletterqueue.group.enable", value)
}

// Create creates the topic, and lets it take dead letters.
func (l LetterClient) Create() error {
	return InOrder(func() error { return l.Q.Create(l.Topic) }, func() error { return l.Allow("true") })
}

// Use makes it the group's dead-letter topic, with copies of the jobs.
func (l LetterClient) Use() error {
	set := func(key, value string) func() error {
		return func() error {
			return l.Q.Configure(kmsg.ConfigResourceTypeGroupConfig, l.Q.Group, "errors.deadletterqueue."+key, value)
		}
	}
	err := InOrder(set("copy.record.enable", "true"), set("topic.name", l.Topic.Name))
	l.Q.Jobs.UseLetters(l.Topic, err == nil)
	return err
}

// CheckConfirmed waits until each confirmed rejection has a dead letter. It sends no request of the share group.
func (l LetterClient) CheckConfirmed() error { return l.Await(false) }

// CheckAll must follow a drain, after which a record that no consumer has accepted must have been rejected.
func (l LetterClient) CheckAll() error { return l.Await(true) }

// Await is CheckAll if drained is set, and otherwise CheckConfirmed.
func (l LetterClient) Await(drained bool) error {
	return l.Q.Retry(func() error {
		found, err := l.read()
		return errors.Join(l.Q.Jobs.checkRejections(found, drained), err) // A letter that was not read may be wrong.
	})
}

// read returns the rejections that have a dead letter, and fails the test if one is wrong.
func (l LetterClient) read() (found []*JobAck, err error) {
	count, err := l.Q.PartitionsOf(l.Topic) // The broker may have yet to create it.
	if err != nil {
		return nil, err
	}
	for p := range count {
		x, err := l.Q.Consume(Place{l.Topic, p})
		if err != nil {
			return found, err
		}
		some, err := l.Q.Jobs.checkLetters(p, x.letters, !l.Bare)
		l.Q.L.Report("a dead letter", err)
		found = append(found, some...)
	}
	return found, nil
}
