package cases

import (
	"errors"
	"fmt"
	"sync"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/fixture"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// waitBench has the operations of commits_test.go.
type waitBench struct {
	*ledger.Ledger
	delay        *logDelay
	topic, noise *ledger.Topic
	topicID      [16]byte
	leaders      map[int32][]ledger.Place // the partitions of topic, by broker
	app          *ledger.Client
	other        *world.Client // for a request that overlaps with one of app
	workers      *ledger.QueueClient
	worker       *ledger.QueueConsumer
	groups       int // the number of groups so far
}

func newWaitBench(c *world.Cluster, volumes int32) *waitBench {
	x := &waitBench{Ledger: &ledger.Ledger{C: c}, delay: delayLogs(c), other: c.Client(), leaders: map[int32][]ledger.Place{}}
	x.noise, _ = spreadTopic(x.Ledger, "noise", volumes)
	x.topic, x.app = &ledger.Topic{Name: "t", Partitions: 12}, x.Client()
	x.app.Group, x.topicID = "app", x.app.CreateTopic(x.topic.Name, x.topic.Partitions)
	for i := range x.topic.Partitions {
		p := ledger.Place{Topic: x.topic, Index: i}
		id := x.app.Locate(p.Route())
		x.leaders[id] = append(x.leaders[id], p)
	}
	x.workers = x.QueueClient("workers", &ledger.Topic{Name: "jobs", Partitions: 1})
	x.workers.Run(x.workers.EnsureTopic, x.workers.FromEarliest, x.workers.Join, x.workers.Fill)
	x.worker = x.workers.Consumer(0)
	x.workers.Run(x.worker.Hold)
	for _, w := range waitCases { // The first use creates internal topics and loads partitions.
		x.check(w.prepare(x)())
	}
	return x
}

func (x *waitBench) check(err error) {
	x.C.T.Helper()
	if err != nil {
		x.C.T.Fatal(err)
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
		_, err := x.app.Request(world.ToLeader(x.topic.Name, 1), world.AppendRequest(x.topic.Name, 1, fixture.BatchOf(-1, -1, -1, 1, 0)))
		return err
	}
}

// fetchNew sends a record to a consumer that waits for it.
func (x *waitBench) fetchNew() func() error {
	req := world.ReadRequest(x.topic.Name, 1, x.app.Produce(x.topic.Name, 1, fixture.BatchOf(-1, -1, -1, 1, 0))+1)
	req.MinBytes, req.MaxWaitMillis = 1, 5000
	return func() error {
		return together(func() error { _, err := x.other.Do(world.ToLeader(x.topic.Name, 1), req); return err }, x.produce())
	}
}

func (x *waitBench) commitOffset() func() error { return func() error { return x.app.Commit(x.topic) } }

func (x *waitBench) initIdempotent() func() error {
	x.check(x.app.Init())
	return x.app.Init
}

func (x *waitBench) initTransactional() func() error {
	k := x.Transactional("restarting", 2)
	x.check(k.Init())
	return k.Init
}

// transactionIn returns the second of two transactions that follow each other directly. If there are several volumes,
// its group is in another one than its id.
func transactionIn(version int) func(*waitBench) func() error {
	return func(x *waitBench) func() error {
		k := x.Transactional(ledger.NameInShard(fmt.Sprint("version-", version), 0, 3), version)
		for shard := range int32(3) {
			if k.Group = ledger.NameInShard("processors", shard, 3); k.Locate(world.ToGroup(k.Group)) != k.Locate(world.ToTransaction(*k.ID)) {
				break
			}
		}
		transact := func() error {
			return ledger.InOrder(
				func() error { return x.addAll(k) }, func() error { return x.writeAll(k) },
				func() error { return k.CommitInTxn(x.topic, 1) }, func() error { return k.End(ledger.FateCommitted) },
			)
		}
		x.check(ledger.InOrder(k.Init, transact))
		return transact
	}
}

// addAll adds all partitions to the transaction with one request, if the client has to.
func (x *waitBench) addAll(k *ledger.Client) error {
	if k.Bumps {
		return nil
	}
	topic := kmsg.AddPartitionsToTxnRequestTopic{Topic: x.topic.Name}
	for i := range x.topic.Partitions {
		topic.Partitions = append(topic.Partitions, i)
	}
	_, err := k.Request(world.ToTransaction(*k.ID), &kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: *k.ID, ProducerID: k.Pid, ProducerEpoch: k.Epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{topic},
	})
	return err
}

// writeAll writes to all partitions, with one request to each broker.
func (x *waitBench) writeAll(k *ledger.Client) error {
	var sends []func() error
	for id, places := range x.leaders {
		req := k.Prepare(places[0], 1)[0].Request
		for _, p := range places[1:] {
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, k.Prepare(p, 1)[0].Request.Topics[0].Partitions...)
		}
		sends = append(sends, func() error {
			sender := x.C.Client()
			defer sender.Close()
			_, err := sender.At(id, req)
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
	*world.Client
	group, id  string
	generation int32
}

func (m *classicMember) join() error {
	resp, err := m.Do(world.ToGroup(m.group), &kmsg.JoinGroupRequest{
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
	_, err := m.Do(world.ToGroup(m.group), &kmsg.SyncGroupRequest{Version: 3, Group: m.group, MemberID: m.id, Generation: m.generation})
	return err
}

// rebalanceClassic lets a second member join a group.
func (x *waitBench) rebalanceClassic() func() error {
	group := x.newGroup()
	a, b := &classicMember{Client: x.app.Client, group: group}, &classicMember{Client: x.other, group: group}
	x.check(ledger.InOrder(a.join, a.join, a.sync))
	return func() error {
		return ledger.InOrder(b.join, func() error { return together(b.join, a.join) }, func() error { return together(b.sync, a.sync) })
	}
}

// heartbeats returns a function that sends the next heartbeat of a member with the consumer protocol. It fails unless
// the member then has the given number of partitions.
func (x *waitBench) heartbeats(group, id string) func(want int) error {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, group, id, 60_000
	req.SubscribedTopicNames, req.Topics = []string{x.topic.Name}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return func(want int) error {
		resp, err := x.app.Request(world.ToGroup(group), req)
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
	x.workers.Run(x.worker.Acknowledge, x.workers.Fill)
	return x.worker.Hold
}

func (x *waitBench) shareAcknowledge() func() error {
	x.workers.Run(x.workers.Fill, x.worker.Hold)
	return x.worker.Acknowledge
}

func (x *waitBench) shareFetchAgain() func() error {
	x.workers.Run(x.workers.Fill, x.worker.Hold, x.workers.Fill)
	return x.worker.Hold
}
