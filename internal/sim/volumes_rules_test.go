package sim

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
)

// Each test in this file shows the damage that one rule prevents. test/rules runs it with that rule switched off.

// volumePair is a cluster in which broker 1 is the controller, and broker 2 has the only other volume.
type volumePair struct {
	*ledger
	near, far ledgerPlace // the partitions of one topic on brokers 1 and 2
}

func withVolumePair(t *testing.T, test func(x volumePair)) {
	o := simOptions{brokers: 2, latency: likeS3, settings: []string{"store.volumes=2", "transaction.state.log.num.partitions=2"}}
	simulate(t, o, func(_ *testing.T, c *simCluster) {
		x := newVolumePair(c)
		test(x)
		elapse(recoveryMax)
		x.audit(x.far.topic, true)
	})
}

func newVolumePair(c *simCluster) volumePair {
	l := &ledger{c: c}
	topic, leaders := l.spreadTopic("t", 2)
	far := int32(slices.Index(leaders, 2))
	return volumePair{l, ledgerPlace{topic, 1 - far}, ledgerPlace{topic, far}}
}

// appAt returns a transactional producer whose coordinator is the given broker.
func (x volumePair) appAt(id int32, version int) *ledgerClient {
	for i := 0; ; i++ {
		if k := x.transactional(fmt.Sprint("app-", i), version); k.locate(toTransaction(*k.id)) == id {
			x.report("producer id", k.init())
			return k
		}
	}
}

// delayCatalog keeps the changes of the catalog from broker 2 for a while.
func (x volumePair) delayCatalog(d time.Duration) {
	until := time.Now().Add(d)
	x.c.onCall(func(call peerCall) (f peers.Fault) {
		if call.name == "changes" {
			f.Delay = max(time.Until(until), 0)
		}
		return f
	})
}

// TestVolumeStoresItsCatalog kills a volume's owner during a transaction on a topic that is younger than the volume.
func TestVolumeStoresItsCatalog(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		k := x.appAt(2, 2)
		k.txnTimeout = abandonedTimeout
		x.report("transactions", cmp.Or(k.init(), k.write(x.far, 1), k.end(fateCommitted), k.write(x.near, 1)))
		x.c.kill(2)
		elapse(recoveryMax)
	})
}

// TestFirstBatchAwaitsNewTopic lets a new topic reach its leader between two batches that are in flight. The producer
// is older than the topic, so the partition would accept any sequence.
func TestFirstBatchAwaitsNewTopic(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		k := x.client()
		x.report("producer id", k.init())
		for i, lag := range []time.Duration{2500 * time.Millisecond, 8 * time.Second} {
			p := ledgerPlace{&ledgerTopic{name: fmt.Sprint("new-", i), partitions: 2}, x.far.index}
			x.delayCatalog(lag)
			k.must(toBroker(1), createTopicRequest(p.topic.name, 2))
			all := k.prepare(p, 2)
			_, _ = k.sendTo(2, all[0])
			if elapse(lag); k.conns[2] != nil { // a closed connection discards the second batch
				_, _ = k.sendTo(2, all[1])
			}
			x.report("retry", k.send(all))
			x.audit(p.topic, true)
		}
	})
}

// TestPurgeAwaitsAllVolumes recreates a topic on which a lagging volume has an open transaction. The marker is skipped,
// so that volume must not receive the producer's next transaction.
func TestPurgeAwaitsAllVolumes(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		k, topic := x.appAt(1, 1), x.far.topic
		x.report("first transaction", k.write(x.far, 1))
		id := k.must(toBroker(1), metadataRequest(topic.name)).(*kmsg.MetadataResponse).Topics[0].TopicID
		x.delayCatalog(8 * time.Second)
		k.routes[toAnyBroker()] = 1
		x.report("recreate", cmp.Or(k.remove(topic, id), k.end(fateAborted), k.create(topic)))
		next := k.prepare(x.far, 1)
		x.report("second transaction", cmp.Or(k.register(x.far), k.send(next), k.end(fateCommitted)))
		if next[0].record.offset > 0 {
			x.c.t.Fatalf("%v has joined the aborted transaction in the deleted topic", next[0].record)
		}
	})
}

// TestSecondBatchArrivesFirst checks that a volume learns from the controller that a producer's first batch is missing,
// and closes the connection if it cannot.
func TestSecondBatchArrivesFirst(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		for _, lost := range []bool{false, true} {
			k := x.client()
			x.report("producer id", k.init())
			x.c.onCall(func(call peerCall) peers.Fault { return peers.Fault{LoseRequest: lost && call.name == "ids"} })
			all := k.prepare(x.far, 2)
			_, err := k.sendTo(2, all[1])
			closed := k.conns[2] == nil
			x.report("retry", k.send(all))
			if closed != lost || !lost && !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
				x.c.t.Errorf("call lost: %v; connection closed: %v; error: %v", lost, closed, err)
			}
		}
	})
}

// TestForeignIDInAnotherVolume uses ids that the controller would issue later, within and after its reserved block.
// Such a producer may start at any sequence, and the controller must skip its id, even if the first report is lost.
func TestForeignIDInAnotherVolume(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		for _, ahead := range []int64{1, 300_000} {
			k := x.client()
			x.report("producer id", k.init())
			k.pid, k.sequences[x.far] = k.pid+ahead, 7
			x.report("foreign producer", k.write(x.far, 1))
			x.c.cutLink(2, 1)
			elapse(2 * time.Second)
			x.c.heal(2)
			elapse(5 * time.Second)
			if next := k.newProducer(); next <= k.pid {
				x.c.t.Errorf("the controller issues id %d, although id %d is in use", next, k.pid)
			}
		}
	})
}

// TestAdmissionAwaitsItsRecord kills a coordinator that has added a partition to a transaction only in memory.
func TestAdmissionAwaitsItsRecord(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		k := x.appAt(2, 2)
		x.c.cutStore(2)
		_, _ = k.sendTo(1, k.prepare(x.near, 1)...)
		x.c.kill(2)
		x.report("next producer", k.init())
	})
}
