package sim

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/clustertool"
)

// withQueuePair runs test with a share group whose coordinator is the given broker. The group has not joined yet.
func withQueuePair(t *testing.T, coordinator int32, test func(x volumePair, q *queueClient)) {
	o := simOptions{brokers: 2, latency: likeS3, settings: append([]string{"store.volumes=2", "offsets.topic.num.partitions=2"}, queueSettings...)}
	simulate(t, o, func(_ *testing.T, c *simCluster) {
		x := newVolumePair(c)
		q := x.queue(nameInShard("workers-", 0, 2), x.far.topic)
		if q.locate(toGroup(q.group)) != coordinator {
			q = x.queue(nameInShard("workers-", 1, 2), x.far.topic)
		}
		q.run(q.fromEarliest)
		test(x, q)
	})
}

// TestAcknowledgementAwaitsItsState kills an owner that has accepted records only in memory.
func TestAcknowledgementAwaitsItsState(t *testing.T) {
	for _, send := range []func(*queueConsumer) error{(*queueConsumer).acknowledge, (*queueConsumer).fetch} {
		withQueuePair(t, 1, func(x volumePair, q *queueClient) {
			q.run(q.join, q.work, q.fill)
			k := q.consumer(x.far.index)
			q.run(k.hold)
			x.c.cutStore(2)
			k.timeout = 2 * time.Second
			_ = send(k)
			x.c.kill(2)
			q.run(q.drain)
		})
	}
}

// TestFormerOwnerDeliversNothing cuts an owner off from everything but its clients. It still has the records that its
// successor has finished.
func TestFormerOwnerDeliversNothing(t *testing.T) {
	withQueuePair(t, 1, func(x volumePair, q *queueClient) {
		q.run(q.join, q.work, q.drain, q.fill)
		stale, current := q.consumer(x.far.index), q.consumer(x.far.index)
		stale.to, current.to = toBroker(2), toBroker(1)
		x.c.cutStore(2)
		x.c.cutPeers(2)
		q.run(current.hold, current.acknowledge)
		_ = stale.fetch()
		x.c.heal(2)
		_ = stale.acceptAll()
		q.run(q.work, q.drain)
	})
}

// TestShareOffsetsNeedOwnership checks that a broker that may have been replaced does not report its start offsets.
func TestShareOffsetsNeedOwnership(t *testing.T) {
	withQueuePair(t, 1, func(x volumePair, q *queueClient) {
		q.run(q.join, q.fill, q.drain)
		x.c.cutStore(2)
		if all, err := q.describe(); !mayRetry(err) {
			x.c.t.Errorf("offsets without an ownership check: %+v, %v", all, err)
		}
	})
}

// TestQueueChangesAcrossVolumes loses the response to every other call, and repeats all calls after later changes.
func TestQueueChangesAcrossVolumes(t *testing.T) {
	for _, coordinator := range []int32{1, 2} {
		withQueuePair(t, coordinator, func(x volumePair, q *queueClient) {
			const late = 12 * time.Second
			var calls atomic.Int32
			x.c.onCall(func(call peerCall) peers.Fault {
				if call.name != "share-apply" && call.name != "share-enable" {
					return peers.Fault{}
				}
				return peers.Fault{LoseResponse: calls.Add(1)%2 == 1, Twice: true, TwiceAfter: late}
			})
			q.run(q.join, q.work)
			for _, change := range []func() error{q.reset, q.deleteOffsets, q.deleteGroup, q.recreate} {
				q.run(change, q.join, q.work)
				elapse(late)
				q.run(q.drain)
			}
			if calls.Load() < 14 {
				x.c.t.Errorf("%d calls for 7 changes, want two for each", calls.Load())
			}
		})
	}
}

// TestResetSurvivesItsCoordinator kills a coordinator that has reset only the partition in its own volume.
func TestResetSurvivesItsCoordinator(t *testing.T) {
	withQueuePair(t, 2, func(x volumePair, q *queueClient) {
		q.run(q.join, q.fill, q.drain)
		x.c.onCall(func(call peerCall) peers.Fault { return peers.Fault{LoseRequest: call.name == "share-apply"} })
		k := q.another()
		k.timeout, k.patience = 2*time.Second, 0
		if k.reset() == nil {
			x.c.t.Error("a reset is confirmed before it has reached all volumes")
		}
		x.c.kill(2)
		elapse(recoveryMax)
		q.l.decide(q.jobs.moves[0].ledgerChange, fateCommitted)
		q.run(q.drain)
	})
}

// TestQueueAwaitsCatalog delays the state topic on its way to the volume of the partition, or of the coordinator. The
// first attempt must succeed.
func TestQueueAwaitsCatalog(t *testing.T) {
	for _, coordinator := range []int32{1, 2} {
		withQueuePair(t, coordinator, func(x volumePair, q *queueClient) {
			x.delayCatalog(2 * time.Second)
			q.run(q.join, q.work, q.drain)
			if calls := x.c.takeCounts().calls["share-apply"]; calls != 1 {
				x.c.t.Errorf("coordinator %d: %d calls, want 1", coordinator, calls)
			}
		})
	}
}

// TestQueueWithManyPartitions needs several calls for each volume in its long form.
func TestQueueWithManyPartitions(t *testing.T) {
	withQueuePair(t, 2, func(x volumePair, q *queueClient) {
		q.topic = &ledgerTopic{name: "wide", partitions: longtest.Or[int32](10, 1200)}
		started := time.Now()
		q.run(q.ensureTopic, q.join)
		x.c.t.Logf("%d partitions are assigned after %v", q.topic.partitions, time.Since(started))
		q.must(toGroup(q.group), q.resetRequest(func(p int32) int64 { return int64(p) }))
		all, err := q.describe()
		if err != nil || slices.ContainsFunc(all, func(p queueOffsets) bool { return p.StartOffset != int64(p.Partition) }) {
			x.c.t.Errorf("got %+v, %v", all, err)
		}
	})
}

// TestQueueExportAndImport moves a queue from a single broker that has lost power to a cluster, splits it, and moves it
// to another cluster.
func TestQueueExportAndImport(t *testing.T) {
	var last *queueClient
	withSingleQueue(t, 0, nil, func(q *queueClient) {
		q.run(q.join, q.drain, q.work)
		q.c.losePower(1, 0.5)
		last = q
	})
	local := last.c.diskOf(1)
	for _, grows := range []bool{true, false} {
		simulate(t, simOptions{brokers: 1, settings: queueSettings, store: importedStore(t, local, "/data")}, func(t *testing.T, c *simCluster) {
			last.l.c = c
			q := last.another()
			if q.run(q.drain, q.work); !grows {
				return
			}
			q.l.report("grow", volume.Grow(t.Context(), c.store, 1, 2))
			c.within(balanceMax, "growth", func() error { return grownTo(c.store, 2) })
			q.run(q.work)
			local = disk.NewMem()
			q.l.report("export", clustertool.Export(t.Context(), clustertool.ExportOptions{
				FS: local, Dir: "/data", Store: c.store.Clone(), Peers: c.peers.Listen(simPeerAddress(9)), Logger: quiet,
				Finish: func(disk.FS, string) error { return nil },
			}))
		})
	}
}

// importedStore returns the result of clustertool.Import, in memory.
func importedStore(t *testing.T, local disk.FS, dir string) *objects.Mem {
	location, store := t.TempDir(), objects.NewMem()
	if err := clustertool.Import(t.Context(), local, dir, location, quiet); err != nil {
		t.Fatal(err)
	}
	files := os.DirFS(location)
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(name, ".") {
			return err
		}
		data, err := fs.ReadFile(files, name)
		return errors.Join(err, store.Put(t.Context(), name, data))
	})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func TestNoShareGroupsAtLevel1(t *testing.T) {
	inBubble(t, "ApiVersions", func(t *testing.T) {
		for want, n := range map[int]*wholeNode{0: mustTakeOverStore(t, emptyStore(t, 1)), 7: startSingleNode(t, disk.NewMem())} {
			offered := slices.DeleteFunc(n.request(&kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse).ApiKeys,
				func(k kmsg.ApiVersionsResponseApiKey) bool {
					return !strings.Contains(kmsg.NameForKey(k.ApiKey), "Share")
				})
			if len(offered) != want {
				t.Errorf("got %v, want %d APIs", offered, want)
			}
		}
	})
}
