package cases

import (
	"errors"
	"io/fs"
	"log/slog"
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
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// withQueuePair runs test with a share group whose coordinator is the given broker. The group has not joined yet.
func withQueuePair(t *testing.T, coordinator int32, test func(x volumePair, q *ledger.QueueClient)) {
	o := world.Options{Brokers: 2, Latency: world.LikeS3, Settings: append([]string{"store.volumes=2", "offsets.topic.num.partitions=2"}, ledger.QueueSettings...)}
	world.Simulate(t, o, func(_ *testing.T, c *world.Cluster) {
		x := newVolumePair(c)
		q := x.QueueClient(ledger.NameInShard("workers-", 0, 2), x.far.Topic)
		if q.Locate(world.ToGroup(q.Group)) != coordinator {
			q = x.QueueClient(ledger.NameInShard("workers-", 1, 2), x.far.Topic)
		}
		q.Run(q.FromEarliest)
		test(x, q)
	})
}

// TestAcknowledgementAwaitsItsState kills an owner that has accepted records only in memory.
func TestAcknowledgementAwaitsItsState(t *testing.T) {
	for _, send := range []func(*ledger.QueueConsumer) error{(*ledger.QueueConsumer).Acknowledge, (*ledger.QueueConsumer).Fetch} {
		withQueuePair(t, 1, func(x volumePair, q *ledger.QueueClient) {
			q.Run(q.Join, q.Work, q.Fill)
			k := q.Consumer(x.far.Index)
			q.Run(k.Hold)
			x.C.CutStore(2)
			k.Timeout = 2 * time.Second
			_ = send(k)
			x.C.Kill(2)
			q.Run(q.Drain)
		})
	}
}

// TestFormerOwnerDeliversNothing cuts an owner off from everything but its clients. It still has the records that its
// successor has finished.
func TestFormerOwnerDeliversNothing(t *testing.T) {
	withQueuePair(t, 1, func(x volumePair, q *ledger.QueueClient) {
		q.Run(q.Join, q.Work, q.Drain, q.Fill)
		stale, current := q.Consumer(x.far.Index), q.Consumer(x.far.Index)
		stale.To, current.To = world.ToBroker(2), world.ToBroker(1)
		x.C.CutStore(2)
		x.C.CutPeers(2)
		q.Run(current.Hold, current.Acknowledge)
		_ = stale.Fetch()
		x.C.Heal(2)
		_ = stale.AcceptAll()
		q.Run(q.Work, q.Drain)
	})
}

// TestShareOffsetsNeedOwnership checks that a broker that may have been replaced does not report its start offsets.
func TestShareOffsetsNeedOwnership(t *testing.T) {
	withQueuePair(t, 1, func(x volumePair, q *ledger.QueueClient) {
		q.Run(q.Join, q.Fill, q.Drain)
		x.C.CutStore(2)
		if all, err := q.Describe(); !world.MayRetry(err) {
			x.C.T.Errorf("offsets without an ownership check: %+v, %v", all, err)
		}
	})
}

// TestQueueChangesAcrossVolumes loses the response to every other call, and repeats all calls after later changes.
func TestQueueChangesAcrossVolumes(t *testing.T) {
	for _, coordinator := range []int32{1, 2} {
		withQueuePair(t, coordinator, func(x volumePair, q *ledger.QueueClient) {
			const late = 12 * time.Second
			var calls atomic.Int32
			x.C.OnCall(func(call world.PeerCall) peers.Fault {
				if call.Name != "share-apply" && call.Name != "share-enable" {
					return peers.Fault{}
				}
				return peers.Fault{LoseResponse: calls.Add(1)%2 == 1, Twice: true, TwiceAfter: late}
			})
			q.Run(q.Join, q.Work)
			for _, change := range []func() error{q.Reset, q.DeleteOffsets, q.DeleteGroup, q.Recreate} {
				q.Run(change, q.Join, q.Work)
				world.Elapse(late)
				q.Run(q.Drain)
			}
			if calls.Load() < 14 {
				x.C.T.Errorf("%d calls for 7 changes, want two for each", calls.Load())
			}
		})
	}
}

// TestResetSurvivesItsCoordinator kills a coordinator that has reset only the partition in its own volume.
func TestResetSurvivesItsCoordinator(t *testing.T) {
	withQueuePair(t, 2, func(x volumePair, q *ledger.QueueClient) {
		q.Run(q.Join, q.Fill, q.Drain)
		x.C.OnCall(func(call world.PeerCall) peers.Fault { return peers.Fault{LoseRequest: call.Name == "share-apply"} })
		k := q.Another()
		k.Timeout, k.Patience = 2*time.Second, 0
		if k.Reset() == nil {
			x.C.T.Error("a reset is confirmed before it has reached all volumes")
		}
		x.C.Kill(2)
		world.Elapse(world.RecoveryMax)
		q.L.Decide(q.Jobs.Moves[0].Change, ledger.FateCommitted)
		q.Run(q.Drain)
	})
}

// TestQueueAwaitsCatalog delays the state topic on its way to the volume of the partition, or of the coordinator. The
// first attempt must succeed.
func TestQueueAwaitsCatalog(t *testing.T) {
	for _, coordinator := range []int32{1, 2} {
		withQueuePair(t, coordinator, func(x volumePair, q *ledger.QueueClient) {
			x.delayCatalog(2 * time.Second)
			q.Run(q.Join, q.Work, q.Drain)
			if calls := x.C.TakeCounts().Calls["share-apply"]; calls != 1 {
				x.C.T.Errorf("coordinator %d: %d calls, want 1", coordinator, calls)
			}
		})
	}
}

// TestQueueWithManyPartitions needs several calls for each volume in its long form.
func TestQueueWithManyPartitions(t *testing.T) {
	withQueuePair(t, 2, func(x volumePair, q *ledger.QueueClient) {
		q.Topic = &ledger.Topic{Name: "wide", Partitions: longtest.Or[int32](10, 1200)}
		started := time.Now()
		q.Run(q.EnsureTopic, q.Join)
		x.C.T.Logf("%d partitions are assigned after %v", q.Topic.Partitions, time.Since(started))
		q.Must(world.ToGroup(q.Group), q.ResetRequest(func(p int32) int64 { return int64(p) }))
		all, err := q.Describe()
		if err != nil || slices.ContainsFunc(all, func(p ledger.QueueOffsets) bool { return p.StartOffset != int64(p.Partition) }) {
			x.C.T.Errorf("got %+v, %v", all, err)
		}
	})
}

// TestQueueExportAndImport moves a queue from a single broker that has lost power to a cluster, splits it, and moves it
// to another cluster.
func TestQueueExportAndImport(t *testing.T) {
	var last *ledger.QueueClient
	withSingleQueue(t, 0, nil, func(q *ledger.QueueClient) {
		q.Run(q.Join, q.Drain, q.Work)
		q.C.LosePower(1, 0.5)
		last = q
	})
	local := last.C.DiskOf(1)
	for _, grows := range []bool{true, false} {
		world.Simulate(t, world.Options{Brokers: 1, Settings: ledger.QueueSettings, Store: importedStore(t, local, "/data")}, func(t *testing.T, c *world.Cluster) {
			last.L.C = c
			q := last.Another()
			if q.Run(q.Drain, q.Work); !grows {
				return
			}
			q.L.Report("grow", volume.Grow(t.Context(), c.Store, 1, 2))
			c.Within(world.BalanceMax, "growth", func() error { return world.GrownTo(c.Store, 2) })
			q.Run(q.Work)
			local = disk.NewMem()
			q.L.Report("export", clustertool.Export(t.Context(), clustertool.ExportOptions{
				FS: local, Dir: "/data", Store: c.Store.Clone(), Peers: c.Peers.Listen(world.PeerAddress(9)), Logger: slog.New(slog.DiscardHandler),
				Finish: func(disk.FS, string) error { return nil },
			}))
		})
	}
}

// importedStore returns the result of clustertool.Import, in memory.
func importedStore(t *testing.T, local disk.FS, dir string) *objects.Mem {
	location, store := t.TempDir(), objects.NewMem()
	if err := clustertool.Import(t.Context(), local, dir, location, slog.New(slog.DiscardHandler)); err != nil {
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
