package cases

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cluster/objects"
	"ottla/internal/sim/fixture"
)

const ordersSegment = "orders-0/00000000000000000000.log"

// atEachLevel runs a test with a broker on a new store of each level. ordersSegment has 100 batches of 4 kB.
func atEachLevel(t *testing.T, test func(t *testing.T, store *objects.Mem, n *wholeNode, a *acked)) {
	t.Parallel()
	for _, level := range []int{1, 2} {
		inBubble(t, fmt.Sprint("level ", level), func(t *testing.T) {
			store := emptyStore(t, level)
			n := mustTakeOverStore(t, store)
			a := n.createAcked()
			for range 100 {
				n.must("produce", n.add(a, orderShards[0], fixture.PaddedBatch(-1, -1, -1, 1, 4000)))
			}
			test(t, store, n, a)
		})
	}
}

func firstPiece(t *testing.T, store objects.Store, name string) storedPiece {
	files := readCheckpoint(t, store).Files
	return files[slices.IndexFunc(files, func(f storedFile) bool { return f.Name == name })].Pieces[0]
}

func (n *wholeNode) wantOrders(a *acked) {
	for _, b := range a.batches[orderShards[0]] {
		if b.offset%10 == 0 && !b.servedBy(n.fetch(orderShards[0], b.offset).RecordBatches) {
			n.t.Fatalf("offset %d is not served\n%s", b.offset, n.log)
		}
	}
}

func (n *wholeNode) createTopics(count int, partitions int32, format string) {
	req := &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 10000}
	for i := range count {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: fmt.Sprintf(format, i), NumPartitions: partitions, ReplicationFactor: 1})
	}
	for _, topic := range n.request(req).(*kmsg.CreateTopicsResponse).Topics {
		n.must("create a topic", topic.ErrorCode)
	}
}

// TestDamagedObjectKeepsLog checks that a changed bit in recent records is not taken for a torn write, which would drop
// the records after it and reuse their offsets.
func TestDamagedObjectKeepsLog(t *testing.T) {
	atEachLevel(t, func(t *testing.T, store *objects.Mem, n *wholeNode, a *acked) {
		n.awaitCheckpoint(store)
		n.kill()
		p, b := firstPiece(t, store, ordersSegment), a.batches[orderShards[0]][10]
		restore := flipAt(p.Object, "", p.offset(10*len(b.bytes)+2000)).apply(t, store)
		n = mustTakeOverStore(t, store)
		n.add(a, orderShards[0], fixture.BatchOf(-1, -1, -1, 1, 0))
		if n.fetch(orderShards[0], b.offset).ErrorCode == 0 || !n.logged(p.Object) {
			t.Errorf("the damage is not reported\n%s", n.log)
		}
		restore()
		<-time.After(10 * time.Second)
		n.wantOrders(a)
	})
}

// TestMissingObjectKeepsCatalog removes an object with a part of a catalog that is too large to be prefetched. No
// broker may serve until it is back.
func TestMissingObjectKeepsCatalog(t *testing.T) {
	atEachLevel(t, func(t *testing.T, store *objects.Mem, n *wholeNode, a *acked) {
		topics := func() int { return len(n.request(&kmsg.MetadataRequest{Version: 1}).(*kmsg.MetadataResponse).Topics) }
		n.createTopics(300, 1, "%0200d")
		n.awaitCheckpoint(store)
		before := topics()
		n.stop()
		p := firstPiece(t, store, "catalog.log")
		restore := removeAndShorten(p.Object)[0].apply(t, store)
		refused, err := takeOverStore(t, store)
		if err == nil || !strings.Contains(err.Error(), p.Object) || p.Bytes <= 64<<10 {
			t.Errorf("a takeover without %+v: %v", p, err)
		}
		refused.kill()
		restore()
		if n = mustTakeOverStore(t, store); topics() != before {
			t.Errorf("%d of %d topics are left", topics(), before)
		}
		n.wantOrders(a)
	})
}

// TestLocalDamageStaysLocal checks that a checkpoint does not replace acknowledged records with a block that the local
// disk has lost.
func TestLocalDamageStaysLocal(t *testing.T) {
	atEachLevel(t, func(t *testing.T, store *objects.Mem, n *wholeNode, a *acked) {
		f, err := n.local.OpenReadWrite(wholeNodeDir+"/"+ordersSegment, false)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt(make([]byte, 4096), int64(10*len(a.batches[orderShards[0]][0].bytes)))
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		n.awaitCheckpoint(store)
		n.kill()
		mustTakeOverStore(t, store).wantOrders(a)
	})
}

// TestRecoverySharesCommits checks that recovery after a kill takes no commit for each partition. Only the write to
// each one does.
func TestRecoverySharesCommits(t *testing.T) {
	atEachLevel(t, func(t *testing.T, store *objects.Mem, n *wholeNode, a *acked) {
		const partitions = 100
		write := func(n *wholeNode) uint64 {
			for i := range int32(partitions) {
				n.must("produce", n.add(a, shard{"wide0", i}, fixture.BatchOf(-1, -1, -1, 1, 0)))
			}
			return n.v.Position()
		}
		n.createTopics(1, partitions, "wide%d")
		before := write(n)
		n.kill()
		if commits := write(mustTakeOverStore(t, store)) - before; commits > partitions*3/2 {
			t.Errorf("%d commits for %d partitions", commits, partitions)
		}
	})
}
