package cases

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cluster/peers"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// Each test in this file shows the damage that one rule prevents. test/tools/rules runs it with that rule switched off.

// volumePair is a cluster in which broker 1 is the controller, and broker 2 has the only other volume.
type volumePair struct {
	*ledger.Ledger
	near, far ledger.Place // the partitions of one topic on brokers 1 and 2
}

func withVolumePair(t *testing.T, test func(x volumePair)) {
	o := world.Options{Brokers: 2, Latency: world.LikeS3, Settings: []string{"store.volumes=2", "transaction.state.log.num.partitions=2"}}
	world.Simulate(t, o, func(_ *testing.T, c *world.Cluster) {
		x := newVolumePair(c)
		test(x)
		world.Elapse(world.RecoveryMax)
		x.Audit(x.far.Topic, true)
	})
}

func newVolumePair(c *world.Cluster) volumePair {
	l := &ledger.Ledger{C: c}
	topic, leaders := spreadTopic(l, "t", 2)
	far := int32(slices.Index(leaders, 2))
	return volumePair{l, ledger.Place{Topic: topic, Index: 1 - far}, ledger.Place{Topic: topic, Index: far}}
}

// appAt returns a transactional producer whose coordinator is the given broker.
func (x volumePair) appAt(id int32, version int) *ledger.Client {
	for i := 0; ; i++ {
		if k := x.Transactional(fmt.Sprint("app-", i), version); k.Locate(world.ToTransaction(*k.ID)) == id {
			x.Report("producer id", k.Init())
			return k
		}
	}
}

// delayCatalog keeps the changes of the catalog from broker 2 for a while.
func (x volumePair) delayCatalog(d time.Duration) {
	until := time.Now().Add(d)
	x.C.OnCall(func(call world.PeerCall) (f peers.Fault) {
		if call.Name == "changes" {
			f.Delay = max(time.Until(until), 0)
		}
		return f
	})
}

// TestVolumeStoresItsCatalog kills a volume's owner during a transaction on a topic that is younger than the volume.
func TestVolumeStoresItsCatalog(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		k := x.appAt(2, 2)
		k.TxnTimeout = world.AbandonedTimeout
		x.Report("transactions", cmp.Or(k.Init(), k.Write(x.far, 1), k.End(ledger.FateCommitted), k.Write(x.near, 1)))
		x.C.Kill(2)
		world.Elapse(world.RecoveryMax)
	})
}

// TestFirstBatchAwaitsNewTopic lets a new topic reach its leader between two batches that are in flight. The producer
// is older than the topic, so the partition would accept any sequence.
func TestFirstBatchAwaitsNewTopic(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		k := x.Client()
		x.Report("producer id", k.Init())
		for i, lag := range []time.Duration{2500 * time.Millisecond, 8 * time.Second} {
			p := ledger.Place{Topic: &ledger.Topic{Name: fmt.Sprint("new-", i), Partitions: 2}, Index: x.far.Index}
			x.delayCatalog(lag)
			k.Must(world.ToBroker(1), world.CreateTopicRequest(p.Topic.Name, 2))
			all := k.Prepare(p, 2)
			_, _ = k.SendTo(2, all[0])
			if world.Elapse(lag); k.Conns[2] != nil { // a closed connection discards the second batch
				_, _ = k.SendTo(2, all[1])
			}
			x.Report("retry", k.Send(all))
			x.Audit(p.Topic, true)
		}
	})
}

// TestPurgeAwaitsAllVolumes recreates a topic on which a lagging volume has an open transaction. The marker is skipped,
// so that volume must not receive the producer's next transaction.
func TestPurgeAwaitsAllVolumes(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		k, topic := x.appAt(1, 1), x.far.Topic
		x.Report("first transaction", k.Write(x.far, 1))
		id := k.Must(world.ToBroker(1), world.MetadataRequest(topic.Name)).(*kmsg.MetadataResponse).Topics[0].TopicID
		x.delayCatalog(8 * time.Second)
		k.Routes[world.ToAnyBroker()] = 1
		x.Report("recreate", cmp.Or(k.Remove(topic, id), k.End(ledger.FateAborted), k.Create(topic)))
		next := k.Prepare(x.far, 1)
		x.Report("second transaction", cmp.Or(k.Register(x.far), k.Send(next), k.End(ledger.FateCommitted)))
		if next[0].Record.Offset > 0 {
			x.C.T.Fatalf("%v has joined the aborted transaction in the deleted topic", next[0].Record)
		}
	})
}

// TestSecondBatchArrivesFirst checks that a volume learns from the controller that a producer's first batch is missing,
// and closes the connection if it cannot.
func TestSecondBatchArrivesFirst(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		for _, lost := range []bool{false, true} {
			k := x.Client()
			x.Report("producer id", k.Init())
			x.C.OnCall(func(call world.PeerCall) peers.Fault { return peers.Fault{LoseRequest: lost && call.Name == "ids"} })
			all := k.Prepare(x.far, 2)
			_, err := k.SendTo(2, all[1])
			closed := k.Conns[2] == nil
			x.Report("retry", k.Send(all))
			if closed != lost || !lost && !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
				x.C.T.Errorf("call lost: %v; connection closed: %v; error: %v", lost, closed, err)
			}
		}
	})
}

// TestForeignIDInAnotherVolume uses ids that the controller would issue later, within and after its reserved block.
// Such a producer may start at any sequence, and the controller must skip its id, even if the first report is lost.
func TestForeignIDInAnotherVolume(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		for _, ahead := range []int64{1, 300_000} {
			k := x.Client()
			x.Report("producer id", k.Init())
			k.Pid, k.Sequences[x.far] = k.Pid+ahead, 7
			x.Report("foreign producer", k.Write(x.far, 1))
			x.C.CutLink(2, 1)
			world.Elapse(2 * time.Second)
			x.C.Heal(2)
			world.Elapse(5 * time.Second)
			if next := k.NewProducer(); next <= k.Pid {
				x.C.T.Errorf("the controller issues id %d, although id %d is in use", next, k.Pid)
			}
		}
	})
}

// TestAdmissionAwaitsItsRecord kills a coordinator that has added a partition to a transaction only in memory.
func TestAdmissionAwaitsItsRecord(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		k := x.appAt(2, 2)
		x.C.CutStore(2)
		_, _ = k.SendTo(1, k.Prepare(x.near, 1)...)
		x.C.Kill(2)
		x.Report("next producer", k.Init())
	})
}
