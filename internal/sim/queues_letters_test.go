package sim

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/peers"
	"ottla/internal/coordination/share"
)

// letterClient sets up and checks the dead-letter topic of a queue.
type letterClient struct {
	q     *queueClient
	topic *ledgerTopic
	bare  bool // the letters have only headers
}

func (q *queueClient) deadLetters(name string, partitions int32) letterClient {
	return letterClient{q: q, topic: &ledgerTopic{name: name, partitions: partitions}}
}

func (l letterClient) allow(value string) error {
	return l.q.configure(kmsg.ConfigResourceTypeTopic, l.topic.name, "errors.deadletterqueue.group.enable", value)
}

func (l letterClient) create() error {
	return inOrder(func() error { return l.q.create(l.topic) }, func() error { return l.allow("true") })
}

func (l letterClient) use() error {
	set := func(key, value string) func() error {
		return func() error {
			return l.q.configure(kmsg.ConfigResourceTypeGroupConfig, l.q.group, "errors.deadletterqueue."+key, value)
		}
	}
	err := inOrder(set("copy.record.enable", "true"), set("topic.name", l.topic.name))
	l.q.jobs.useLetters(l.topic, err == nil)
	return err
}

// checkConfirmed waits until each confirmed rejection has a dead letter. It sends no request of the share group.
func (l letterClient) checkConfirmed() error { return l.await(false) }

// checkAll must follow a drain, after which a record that no consumer has accepted must have been rejected.
func (l letterClient) checkAll() error { return l.await(true) }

func (l letterClient) await(drained bool) error {
	return l.q.retry(func() error {
		found, err := l.read()
		return errors.Join(l.q.jobs.checkRejections(found, drained), err) // A letter that was not read may be wrong.
	})
}

// read returns the rejections that have a dead letter, and fails the test if one is wrong.
func (l letterClient) read() (found []*jobAck, err error) {
	count, err := l.q.partitionsOf(l.topic) // The broker may have yet to create it.
	if err != nil {
		return nil, err
	}
	for p := range count {
		x, err := l.q.consume(ledgerPlace{l.topic, p})
		if err != nil {
			return found, err
		}
		some, err := l.q.jobs.checkLetters(p, x.letters, !l.bare)
		l.q.l.report("a dead letter", err)
		found = append(found, some...)
	}
	return found, nil
}

// TestQueueLettersFaultAtEveryOperation covers the first use of dead letters, the creation of their topic, and a reset
// and a deletion of the group that follow rejections immediately.
func TestQueueLettersFaultAtEveryOperation(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	for i, x := range []struct {
		name         string
		fault        disk.Fault
		keepUnsynced float64
		settings     []string
	}{
		{"power loss", disk.Fault{Kind: disk.FaultCrash}, 0, nil},
		{"torn writes", disk.Fault{Kind: disk.FaultCrash}, 0.5, []string{"log.journal.bytes=0"}},
		{"one error", disk.Fault{Kind: disk.FaultError}, 0, nil},
		{"no space", disk.Fault{Kind: disk.FaultNoSpace, Times: disk.Forever}, 0.5, nil},
	} {
		t.Run(x.name, func(t *testing.T) {
			settings := append([]string{"errors.deadletterqueue.auto.create.topics.enable=true"}, x.settings...)
			x.fault.At = longtest.Or(int64(5+15*i), 0)
			for missed := 0; missed < longtest.Or(1, 20); x.fault.At += longtest.Or[int64](60, 1) {
				withSingleQueue(t, uint64(x.fault.At), settings, func(q *queueClient) {
					if !q.surviveWithLetters(x.fault, x.keepUnsynced) {
						missed++
					}
				})
			}
			t.Logf("tried faults before operation %d", x.fault.At)
		})
	}
}

// surviveWithLetters is like survive.
func (q *queueClient) surviveWithLetters(fault disk.Fault, keepUnsynced float64) (fired bool) {
	q.run(q.fromEarliest, q.join)
	c, faults, k := q.c, q.c.process(1).faults, q.another()
	c.note("inject %+v", fault)
	faults.Add(fault)
	k.patience = 3 * time.Second
	err := inOrder(k.deadLetters("dlq.jobs", 1).use, k.work, k.work, k.reset, k.work, k.deleteGroup)
	c.note("the workload has ended: %v", err)
	if fired = faults.Fired() > 0; !fired {
		q.l.report("without a fault", err)
	}
	c.losePower(1, keepUnsynced)
	c.start(1)
	letters := q.deadLetters("dlq.jobs", 1)
	q.run(letters.checkConfirmed, letters.use, q.rejoin, q.work, q.drain, letters.checkAll)
	return fired
}

// TestQueueLettersAwaitTheirTopic has dead letters wait through a power loss, for a topic that would not be fsynced.
func TestQueueLettersAwaitTheirTopic(t *testing.T) {
	t.Parallel()
	withSingleQueue(t, 0, nil, func(q *queueClient) {
		letters := q.deadLetters("dlq.jobs", 1)
		q.run(q.fromEarliest, letters.use, q.join, q.work)
		q.c.losePower(1, 0)
		q.c.start(1)
		if elapse(2 * time.Minute); len(q.c.logged("topic dlq.jobs does not exist")) == 0 {
			q.c.t.Error("the log does not say why dead letters cannot be written")
		}
		q.run(func() error { return q.create(letters.topic) },
			func() error {
				return q.configure(kmsg.ConfigResourceTypeTopic, "dlq.jobs", "flush.messages", "1000000")
			},
			func() error { return letters.allow("true") }, letters.checkConfirmed, q.work, q.drain)
		q.c.losePower(1, 0)
		q.c.start(1)
		q.run(letters.checkAll)
	})
}

// withRemoteLetters runs test with a dead-letter topic on broker 2, and a consumer of broker 1 that holds a record to
// reject.
func withRemoteLetters(t *testing.T, test func(*simCluster, *queueConsumer, letterClient)) {
	withQueuePair(t, 1, func(x volumePair, q *queueClient) {
		var letters letterClient
		for i := 0; i == 0 || q.locate(toLeader(letters.topic.name, 0)) != 2; i++ {
			letters = q.deadLetters(fmt.Sprint("dlq.", i), 1)
			q.run(letters.create)
		}
		q.run(letters.use, q.join, q.fill)
		k := q.consumer(x.near.index)
		k.mixed = true
		q.run(k.hold)
		job := k.held[3].record
		test(x.c, k, letters)
		rejected := func(a *jobAck) bool { return a.ack == share.Reject && a.fate == fateCommitted }
		if !slices.ContainsFunc(q.jobs.acks[job], rejected) {
			x.c.t.Error("no rejection was confirmed")
		}
		q.run(letters.checkConfirmed, q.work, q.drain, letters.checkAll)
	})
}

func TestQueueLettersAcrossVolumes(t *testing.T) {
	onAppend := func(c *simCluster, f peers.Fault) {
		c.onCall(func(call peerCall) peers.Fault {
			if call.name != "dead-letter-append" {
				return peers.Fault{}
			}
			return f
		})
	}
	for name, test := range map[string]func(*simCluster, *queueConsumer, letterClient){
		"the owner of the topic dies before its commit": func(c *simCluster, k *queueConsumer, _ letterClient) {
			c.cutStore(2)
			k.run(k.acknowledge)
			elapse(2 * time.Second)
			c.kill(2)
			c.loseDisk(2)
		},
		"the owner of the queue dies before its call arrives": func(c *simCluster, k *queueConsumer, _ letterClient) {
			onAppend(c, peers.Fault{LoseRequest: true})
			k.run(k.acknowledge)
			elapse(time.Second)
			c.kill(1)
			c.loseDisk(1)
			onAppend(c, peers.Fault{})
		},
		"the owner of the topic freezes, and returns after the takeover": func(c *simCluster, k *queueConsumer, _ letterClient) {
			c.freeze(2)
			k.run(k.acknowledge)
			elapse(time.Minute)
			c.heal(2)
		},
		"the topic is replaced while the call is on its way": func(c *simCluster, k *queueConsumer, letters letterClient) {
			onAppend(c, peers.Fault{Delay: 10 * time.Second})
			k.run(k.acknowledge)
			elapse(time.Second)
			id := k.must(toBroker(1), metadataRequest(letters.topic.name)).(*kmsg.MetadataResponse).Topics[0].TopicID
			k.run(func() error { return k.remove(letters.topic, id) }, letters.create)
			onAppend(c, peers.Fault{})
		},
		"responses are lost, and calls repeat": func(c *simCluster, k *queueConsumer, _ letterClient) {
			onAppend(c, peers.Fault{LoseResponse: true, Twice: true, TwiceAfter: time.Second})
			k.run(k.acknowledge)
			elapse(5 * time.Second)
			onAppend(c, peers.Fault{})
		},
	} {
		t.Run(name, func(t *testing.T) { withRemoteLetters(t, test) })
	}
}

// TestQueueLettersNeedCurrentBrokers also has a broker other than the controller request the topic's creation.
func TestQueueLettersNeedCurrentBrokers(t *testing.T) {
	withQueuePair(t, 1, func(x volumePair, q *queueClient) {
		letters := q.deadLetters("dlq.jobs", 1)
		x.report("add an older broker", x.c.store.Put(x.c.t.Context(), "b/7", []byte(`{"format":1,"id":7,"process":7,"state":"stands by"}`)))
		elapse(4 * time.Second)
		if err := letters.use(); !errors.Is(err, kerr.InvalidConfig) {
			x.c.t.Errorf("beside an older broker: got %v, want %v", err, kerr.InvalidConfig)
		}
		elapse(time.Minute) // It sends no heartbeats.
		q.run(func() error {
			return q.configure(kmsg.ConfigResourceTypeBroker, "", "errors.deadletterqueue.auto.create.topics.enable", "true")
		}, letters.use, q.join, q.fill)
		k := q.consumer(x.far.index)
		k.mixed = true
		q.run(k.hold, k.acknowledge, letters.checkConfirmed)
	})
}
