package cases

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
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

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
				withSingleQueue(t, uint64(x.fault.At), settings, func(q *ledger.QueueClient) {
					if !surviveWithLetters(q, x.fault, x.keepUnsynced) {
						missed++
					}
				})
			}
			t.Logf("tried faults before operation %d", x.fault.At)
		})
	}
}

// surviveWithLetters is like survive.
func surviveWithLetters(q *ledger.QueueClient, fault disk.Fault, keepUnsynced float64) (fired bool) {
	q.Run(q.FromEarliest, q.Join)
	c, faults, k := q.C, q.C.Process(1).Faults, q.Another()
	c.Note("inject %+v", fault)
	faults.Add(fault)
	k.Patience = 3 * time.Second
	err := ledger.InOrder(k.DeadLetters("dlq.jobs", 1).Use, k.Work, k.Work, k.Reset, k.Work, k.DeleteGroup)
	c.Note("the workload has ended: %v", err)
	if fired = faults.Fired() > 0; !fired {
		q.L.Report("without a fault", err)
	}
	c.LosePower(1, keepUnsynced)
	c.Start(1)
	letters := q.DeadLetters("dlq.jobs", 1)
	q.Run(letters.CheckConfirmed, letters.Use, q.Rejoin, q.Work, q.Drain, letters.CheckAll)
	return fired
}

// TestQueueLettersAwaitTheirTopic has dead letters wait through a power loss, for a topic that would not be fsynced.
func TestQueueLettersAwaitTheirTopic(t *testing.T) {
	t.Parallel()
	withSingleQueue(t, 0, nil, func(q *ledger.QueueClient) {
		letters := q.DeadLetters("dlq.jobs", 1)
		q.Run(q.FromEarliest, letters.Use, q.Join, q.Work)
		q.C.LosePower(1, 0)
		q.C.Start(1)
		if world.Elapse(2 * time.Minute); len(q.C.Logged("topic dlq.jobs does not exist")) == 0 {
			q.C.T.Error("the log does not say why dead letters cannot be written")
		}
		q.Run(func() error { return q.Create(letters.Topic) },
			func() error {
				return q.Configure(kmsg.ConfigResourceTypeTopic, "dlq.jobs", "flush.messages", "1000000")
			},
			func() error { return letters.Allow("true") }, letters.CheckConfirmed, q.Work, q.Drain)
		q.C.LosePower(1, 0)
		q.C.Start(1)
		q.Run(letters.CheckAll)
	})
}

// withRemoteLetters runs test with a dead-letter topic on broker 2, and a consumer of broker 1 that holds a record to
// reject.
func withRemoteLetters(t *testing.T, test func(*world.Cluster, *ledger.QueueConsumer, ledger.LetterClient)) {
	withQueuePair(t, 1, func(x volumePair, q *ledger.QueueClient) {
		var letters ledger.LetterClient
		for i := 0; i == 0 || q.Locate(world.ToLeader(letters.Topic.Name, 0)) != 2; i++ {
			letters = q.DeadLetters(fmt.Sprint("dlq.", i), 1)
			q.Run(letters.Create)
		}
		q.Run(letters.Use, q.Join, q.Fill)
		k := q.Consumer(x.near.Index)
		k.Mixed = true
		q.Run(k.Hold)
		job := k.Held[3].Record
		test(x.C, k, letters)
		rejected := func(a *ledger.JobAck) bool { return a.Ack == share.Reject && a.Fate == ledger.FateCommitted }
		if !slices.ContainsFunc(q.Jobs.Acks[job], rejected) {
			x.C.T.Error("no rejection was confirmed")
		}
		q.Run(letters.CheckConfirmed, q.Work, q.Drain, letters.CheckAll)
	})
}

func TestQueueLettersAcrossVolumes(t *testing.T) {
	onAppend := func(c *world.Cluster, f peers.Fault) {
		c.OnCall(func(call world.PeerCall) peers.Fault {
			if call.Name != "dead-letter-append" {
				return peers.Fault{}
			}
			return f
		})
	}
	for name, test := range map[string]func(*world.Cluster, *ledger.QueueConsumer, ledger.LetterClient){
		"the owner of the topic dies before its commit": func(c *world.Cluster, k *ledger.QueueConsumer, _ ledger.LetterClient) {
			c.CutStore(2)
			k.Run(k.Acknowledge)
			world.Elapse(2 * time.Second)
			c.Kill(2)
			c.LoseDisk(2)
		},
		"the owner of the queue dies before its call arrives": func(c *world.Cluster, k *ledger.QueueConsumer, _ ledger.LetterClient) {
			onAppend(c, peers.Fault{LoseRequest: true})
			k.Run(k.Acknowledge)
			world.Elapse(time.Second)
			c.Kill(1)
			c.LoseDisk(1)
			onAppend(c, peers.Fault{})
		},
		"the owner of the topic freezes, and returns after the takeover": func(c *world.Cluster, k *ledger.QueueConsumer, _ ledger.LetterClient) {
			c.Freeze(2)
			k.Run(k.Acknowledge)
			world.Elapse(time.Minute)
			c.Heal(2)
		},
		"the topic is replaced while the call is on its way": func(c *world.Cluster, k *ledger.QueueConsumer, letters ledger.LetterClient) {
			onAppend(c, peers.Fault{Delay: 10 * time.Second})
			k.Run(k.Acknowledge)
			world.Elapse(time.Second)
			id := k.Must(world.ToBroker(1), world.MetadataRequest(letters.Topic.Name)).(*kmsg.MetadataResponse).Topics[0].TopicID
			k.Run(func() error { return k.Remove(letters.Topic, id) }, letters.Create)
			onAppend(c, peers.Fault{})
		},
		"responses are lost, and calls repeat": func(c *world.Cluster, k *ledger.QueueConsumer, _ ledger.LetterClient) {
			onAppend(c, peers.Fault{LoseResponse: true, Twice: true, TwiceAfter: time.Second})
			k.Run(k.Acknowledge)
			world.Elapse(5 * time.Second)
			onAppend(c, peers.Fault{})
		},
	} {
		t.Run(name, func(t *testing.T) { withRemoteLetters(t, test) })
	}
}

// TestQueueLettersNeedCurrentBrokers also has a broker other than the controller request the topic's creation.
func TestQueueLettersNeedCurrentBrokers(t *testing.T) {
	withQueuePair(t, 1, func(x volumePair, q *ledger.QueueClient) {
		letters := q.DeadLetters("dlq.jobs", 1)
		x.Report("add an older broker", x.C.Store.Put(x.C.T.Context(), "b/7", []byte(`{"format":1,"id":7,"process":7,"state":"stands by"}`)))
		world.Elapse(4 * time.Second)
		if err := letters.Use(); !errors.Is(err, kerr.InvalidConfig) {
			x.C.T.Errorf("beside an older broker: got %v, want %v", err, kerr.InvalidConfig)
		}
		world.Elapse(time.Minute) // It sends no heartbeats.
		q.Run(func() error {
			return q.Configure(kmsg.ConfigResourceTypeBroker, "", "errors.deadletterqueue.auto.create.topics.enable", "true")
		}, letters.Use, q.Join, q.Fill)
		k := q.Consumer(x.far.Index)
		k.Mixed = true
		q.Run(k.Hold, k.Acknowledge, letters.CheckConfirmed)
	})
}
