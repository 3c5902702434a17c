package sim

import (
	"errors"
	"fmt"
	"sync"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// waitBench has the operations of commits_test.go.
type waitBench struct {
	*ledger
	delay        *logDelay
	topic, noise *ledgerTopic
	topicID      [16]byte
	leaders      map[int32][]ledgerPlace // the partitions of topic, by broker
	app          *ledgerClient
	other        *simClient // for a request that overlaps with one of app
	workers      *queueClient
	worker       *queueConsumer
	groups       int // the number of groups so far
}

func newWaitBench(c *simCluster, volumes int32) *waitBench {
	x := &waitBench{ledger: &ledger{c: c}, delay: delayLogs(c), other: c.client(), leaders: map[int32][]ledgerPlace{}}
	x.noise, _ = x.spreadTopic("noise", volumes)
	x.topic, x.app = &ledgerTopic{name: "t", partitions: 12}, x.client()
	x.app.group, x.topicID = "app", x.app.createTopic(x.topic.name, x.topic.partitions)
	for i := range x.topic.partitions {
		p := ledgerPlace{x.topic, i}
		id := x.app.locate(p.route())
		x.leaders[id] = append(x.leaders[id], p)
	}
	x.workers = x.queue("workers", &ledgerTopic{name: "jobs", partitions: 1})
	x.workers.run(x.workers.ensureTopic, x.workers.fromEarliest, x.workers.join, x.workers.fill)
	x.worker = x.workers.consumer(0)
	x.workers.run(x.worker.hold)
	for _, w := range waitCases { // The first use creates internal topics and loads partitions.
		x.check(w.prepare(x)())
	}
	return x
}

func (x *waitBench) check(err error) {
	x.c.t.Helper()
	if err != nil {
		x.c.t.Fatal(err)
	}
}

// together runs the steps concurrently. Each starts when the earlier ones are waiting.
func together(steps ...func() error) error {
	errs := make([]error, len(steps))
	var all sync.WaitGroup
	for i, step := range steps {
		all.Go(func() { errs[i] = step() })
		synctest.Wait()
	}
	all.Wait()
	return errors.Join(errs...)
}

func (x *waitBench) produce() func() error {
	return func() error {
		_, err := x.app.request(toLeader(x.topic.name, 1), appendRequest(x.topic.name, 1, batchOf(-1, -1, -1, 1, 0)))
		return err
	}
}

// fetchNew sends a record to a consumer that waits for it.
func (x *waitBench) fetchNew() func() error {
	req := readRequest(x.topic.name, 1, x.app.produce(x.topic.name, 1, batchOf(-1, -1, -1, 1, 0))+1)
	req.MinBytes, req.MaxWaitMillis = 1, 5000
	return func() error {
		return together(func() error { _, err := x.other.do(toLeader(x.topic.name, 1), req); return err }, x.produce())
	}
}

func (x *waitBench) commitOffset() func() error { return func() error { return x.app.commit(x.topic) } }

func (x *waitBench) initIdempotent() func() error {
	x.check(x.app.init())
	return x.app.init
}

func (x *waitBench) initTransactional() func() error {
	k := x.transactional("restarting", 2)
	x.check(k.init())
	return k.init
}

// transactionIn returns the second of two transactions that follow each other directly. If there are several volumes,
// its group is in another one than its id.
func transactionIn(version int) func(*waitBench) func() error {
	return func(x *waitBench) func() error {
		k := x.transactional(nameInShard(fmt.Sprint("version-", version), 0, 3), version)
		for shard := range int32(3) {
			if k.group = nameInShard("processors", shard, 3); k.locate(toGroup(k.group)) != k.locate(toTransaction(*k.id)) {
				break
			}
		}
		transact := func() error {
			return inOrder(
				func() error { return x.addAll(k) }, func() error { return x.writeAll(k) },
				func() error { return k.commitInTxn(x.topic, 1) }, func() error { return k.end(fateCommitted) },
			)
		}
		x.check(inOrder(k.init, transact))
		return transact
	}
}

// addAll adds all partitions to the transaction with one request, if the client has to.
func (x *waitBench) addAll(k *ledgerClient) error {
	if k.bumps {
		return nil
	}
	topic := kmsg.AddPartitionsToTxnRequestTopic{Topic: x.topic.name}
	for i := range x.topic.partitions {
		topic.Partitions = append(topic.Partitions, i)
	}
	_, err := k.request(toTransaction(*k.id), &kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: *k.id, ProducerID: k.pid, ProducerEpoch: k.epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{topic},
	})
	return err
}

// writeAll writes to all partitions, with one request to each broker.
func (x *waitBench) writeAll(k *ledgerClient) error {
	var sends []func() error
	for id, places := range x.leaders {
		req := k.prepare(places[0], 1)[0].request
		for _, p := range places[1:] {
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, k.prepare(p, 1)[0].request.Topics[0].Partitions...)
		}
		sends = append(sends, func() error {
			sender := x.c.client()
			defer sender.close()
			_, err := sender.at(id, req)
			return err
		})
	}
	return together(sends...)
}

func (x *waitBench) newGroup() string {
	x.groups++
	return fmt.Sprint("group-", x.groups)
}

// classicMember is a member of a group with the classic protocol.
type classicMember struct {
	*simClient
	group, id  string
	generation int32
}

func (m *classicMember) join() error {
	resp, err := m.do(toGroup(m.group), &kmsg.JoinGroupRequest{
		Version: 7, Group: m.group, MemberID: m.id, SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "test", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "any"}},
	})
	if r, is := resp.(*kmsg.JoinGroupResponse); is {
		m.id, m.generation = r.MemberID, r.Generation
	}
	if errors.Is(err, kerr.MemberIDRequired) {
		return nil
	}
	return err
}

func (m *classicMember) sync() error {
	_, err := m.do(toGroup(m.group), &kmsg.SyncGroupRequest{Version: 3, Group: m.group, MemberID: m.id, Generation: m.generation})
	return err
}

// rebalanceClassic lets a second member join a group.
func (x *waitBench) rebalanceClassic() func() error {
	group := x.newGroup()
	a, b := &classicMember{simClient: x.app.simClient, group: group}, &classicMember{simClient: x.other, group: group}
	x.check(inOrder(a.join, a.join, a.sync))
	return func() error {
		return inOrder(b.join, func() error { return together(b.join, a.join) }, func() error { return together(b.sync, a.sync) })
	}
}

// heartbeats returns a function that sends the next heartbeat of a member with the consumer protocol. It fails unless
// the member then has the given number of partitions.
func (x *waitBench) heartbeats(group, id string) func(want int) error {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, group, id, 60_000
	req.SubscribedTopicNames, req.Topics = []string{x.topic.name}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return func(want int) error {
		resp, err := x.app.request(toGroup(group), req)
		if err != nil {
			return err
		}
		r, owned := resp.(*kmsg.ConsumerGroupHeartbeatResponse), kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: x.topicID}
		if r.Assignment != nil && len(r.Assignment.Topics) > 0 {
			owned.Partitions = r.Assignment.Topics[0].Partitions
		}
		if req.MemberEpoch, req.Topics = r.MemberEpoch, append(req.Topics[:0], owned); len(owned.Partitions) != want {
			return fmt.Errorf("member %s has the partitions %v, want %d", id, owned.Partitions, want)
		}
		return nil
	}
}

// rebalanceConsumer lets a second member join a group, and take half of the partitions from the first.
func (x *waitBench) rebalanceConsumer() func() error {
	group := x.newGroup()
	a, b := x.heartbeats(group, "a"), x.heartbeats(group, "b")
	x.check(a(12))
	return func() error { return errors.Join(b(0), a(6), a(6), b(6)) }
}

func (x *waitBench) shareFetch() func() error {
	x.workers.run(x.worker.acknowledge, x.workers.fill)
	return x.worker.hold
}

func (x *waitBench) shareAcknowledge() func() error {
	x.workers.run(x.workers.fill, x.worker.hold)
	return x.worker.acknowledge
}

func (x *waitBench) shareFetchAgain() func() error {
	x.workers.run(x.workers.fill, x.worker.hold, x.workers.fill)
	return x.worker.hold
}
