package cases

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/peers"
	"ottla/internal/node"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// lossApp is a producer whose transaction is open when a volume ends.
type lossApp struct {
	*ledger.Client
	outcome            ledger.TxnFate
	records            []*ledger.Record // of that transaction
	coordinator, group uint32           // the volumes
}

// openTransactions returns producers of both versions, with coordinators in both volumes, that will commit or abort.
// The previous transaction of each has had the other outcome. The open one has the offset 2.
func (x *lossTrial) openTransactions() (apps []*lossApp) {
	for i := range int32(8) {
		k := x.Transactional(ledger.NameInShard(fmt.Sprint("app", i, "-"), i%2, 2), int(1+i/2%2))
		a := &lossApp{Client: k, outcome: []ledger.TxnFate{ledger.FateCommitted, ledger.FateAborted}[i/4]}
		x.must("open a transaction", errors.Join(k.Init(), x.transact(k, 1, a.opposite())))
		world.Elapse(time.Second)
		x.must("open a transaction", x.write(k, 2))
		for index := range x.plain.Partitions {
			a.records = append(a.records, k.Last[ledger.Place{Topic: x.plain, Index: index}])
		}
		a.coordinator, a.group = x.volumeOf(world.ToTransaction(*k.ID)), x.volumeOf(world.ToGroup(k.Group))
		apps = append(apps, a)
	}
	world.Elapse(bundledAfter)
	return apps
}

func (a *lossApp) opposite() ledger.TxnFate {
	if a.outcome == ledger.FateCommitted {
		return ledger.FateAborted
	}
	return ledger.FateCommitted
}

func (x *lossTrial) isVisible(r *ledger.Record) bool {
	k := x.Client()
	defer k.Close()
	got, err := k.Consume(r.Place)
	x.must("consume", err)
	return slices.ContainsFunc(got.Records, func(c ledger.ConsumedRecord) bool { return c.Number == r.Number })
}

// TestLossEndsTransactions lets one volume end in a transaction, and the other two transactions later.
func TestLossEndsTransactions(t *testing.T) {
	for held := range uint32(2) {
		t.Run(fmt.Sprint("volume ", held), func(t *testing.T) {
			withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
				apps, safe := x.openTransactions(), x.acknowledged()
				behind := []bool{x.volumeOf(world.ToLeader("plain", 0)) == held, x.volumeOf(world.ToLeader("plain", 1)) == held}
				x.hold(held)
				used := map[int64]bool{}
				for _, a := range apps {
					x.must("continue", errors.Join(a.End(a.outcome), x.transact(a.Client, 3, a.opposite()), x.write(a.Client, 4)))
					used[a.Pid] = true
				}
				world.Elapse(bundledAfter)
				x.loseDatabase()
				x.excuseAllBut(safe)
				x.expectBehind(held, 8*2)
				accepted := x.restart()
				if logged := len(x.C.Logged("ended a transaction")); logged != 40 || accepted.Committed+accepted.Aborted != logged {
					t.Errorf("%d markers are logged, and the result is %+v; want 5 for each of 8 producers", logged, accepted)
				}
				x.Audit(x.plain, true)
				for _, a := range apps {
					a.checkOutcome(x, held, behind)
					x.resume(a.Client, used)
				}
			})
		})
	}
}

// expectBehind requires at least count differences, all of which blame one volume.
func (x *lossTrial) expectBehind(number uint32, count int) {
	x.C.T.Helper()
	found := x.compare().Differences
	if len(found) < count || slices.ContainsFunc(found, func(d node.Difference) bool { return d.Behind != number }) {
		x.C.T.Errorf("got %d differences, want at least %d, all of volume %d: %v", len(found), count, number, found)
	}
}

// checkOutcome takes for each of the two residues of a partition's index whether it is in the volume that was held.
func (a *lossApp) checkOutcome(x *lossTrial, held uint32, behind []bool) {
	t, commits := x.C.T, a.outcome == ledger.FateCommitted
	for _, r := range a.records {
		want := commits && (a.coordinator != held || !behind[r.Place.Index%2])
		if got := x.isVisible(r); got != want {
			t.Errorf("%s: %v is visible: %t", *a.ID, r, got)
		}
	}
	var want int64
	switch {
	case !commits && a.group == held:
		want = 1
	case !commits:
		want = 3
	case a.group == held && a.coordinator == held:
		want = -1
	default:
		want = 2
	}
	a.Close()
	if got, err := a.StableOffset(x.plain); got != want || err != nil {
		t.Errorf("%s: the offset is %d, want %d: %v", *a.ID, got, want, err)
	}
}

// TestLossKeepsDecisions has all commits in the store, as after a crash of the database alone. Transactions whose
// markers were on their way must remain whole, even if the command is interrupted again and again.
func TestLossKeepsDecisions(t *testing.T) {
	withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
		apps := x.openTransactions()
		x.C.OnCall(func(call world.PeerCall) peers.Fault { return peers.Fault{LoseRequest: call.Name == "mark"} })
		for _, a := range apps {
			x.must("end a transaction", a.End(a.outcome))
		}
		world.Elapse(bundledAfter)
		x.loseDatabase()
		if found := x.compare(); len(found.Differences) > 0 {
			t.Errorf("markers that were on their way count as differences: %v", found.Differences)
		}
		for writes := int64(0); ; writes += longtest.Or[int64](7, 1) {
			if _, err := x.accept(writes); err == nil {
				break
			}
		}
		x.restart()
		x.Audit(x.plain, true)
		for _, a := range apps {
			a.Close()
			a.Offset = map[ledger.TxnFate]int64{ledger.FateCommitted: 2, ledger.FateAborted: 1}[a.outcome]
			x.must("the offset", a.CheckOffset(x.plain))
		}
	})
}

// TestLossOfCatalogChanges lets either the controller or the other volume lose changes of topics.
func TestLossOfCatalogChanges(t *testing.T) {
	for held := range uint32(2) {
		t.Run(fmt.Sprint("volume ", held), func(t *testing.T) {
			withLossTrial(t, 1, func(t *testing.T, x *lossTrial) { x.loseCatalogChanges(t, held) })
		})
	}
}

func (x *lossTrial) loseCatalogChanges(t *testing.T, held uint32) {
	k := x.Client()
	fill := func(name string, partitions int32) {
		for index := range partitions {
			k.Produce(name, index, fixture.BatchOf(-1, -1, -1, 1, 0))
		}
	}
	create := func(name string) {
		x.must("create "+name, k.Create(&ledger.Topic{Name: name, Partitions: 2}))
		fill(name, 2)
	}
	for _, name := range []string{"kept", "grown", "deleted", "recreated"} {
		create(name)
	}
	fill("recreated", 2)
	k.Must(world.ToController(), &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: new("other")}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1e6}},
	}}})
	world.Elapse(bundledAfter)
	x.hold(held)
	create("new")
	k.Must(world.ToController(), world.DeleteTopicRequest("deleted"))
	k.Must(world.ToController(), world.DeleteTopicRequest("recreated"))
	create("recreated")
	k.Must(world.ToController(), &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: 30_000,
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "grown", Count: 4}}})
	fill("grown", 4)
	want := map[string][]int{"kept": {1, 1}, "grown": {1, 1, 0, 0}, "recreated": {0, 0}, "new": {0, 0}}
	for name, batches := range want {
		for index := range batches {
			if name != "kept" && x.volumeOf(world.ToLeader(name, int32(index))) != held {
				batches[index]++
			}
		}
	}
	world.Elapse(bundledAfter)
	x.loseDatabase()
	x.expectBehind(held, 1)
	x.restart()
	k.Close()
	if _, err := k.Try(world.ToController(), world.MetadataRequest("deleted")); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Errorf("the deleted topic: %v", err)
	}
	create("deleted")
	want["deleted"] = []int{1, 1}
	for name, batches := range want {
		for index, count := range batches {
			if got := len(k.Batches(name, int32(index))); got != count {
				t.Errorf("%s-%d has %d batches, want %d", name, index, got, count)
			}
		}
	}
	if got := k.Must(world.ToController(), &kmsg.DescribeClientQuotasRequest{}).(*kmsg.DescribeClientQuotasResponse); len(got.Entries) != 1 {
		t.Errorf("the quota, which only volume 0 has, is lost: %+v", got)
	}
	if strays := x.C.Logged("belongs to no known topic"); len(strays) > 0 {
		t.Errorf("directories were set aside: %q", strays)
	}
}
