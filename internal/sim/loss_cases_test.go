package sim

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
)

// lossApp is a producer whose transaction is open when a volume ends.
type lossApp struct {
	*ledgerClient
	outcome            txnFate
	records            []*ledgerRecord // of that transaction
	coordinator, group uint32          // the volumes
}

// openTransactions returns producers of both versions, with coordinators in both volumes, that will commit or abort.
// The previous transaction of each has had the other outcome. The open one has the offset 2.
func (x *lossTrial) openTransactions() (apps []*lossApp) {
	for i := range int32(8) {
		k := x.transactional(nameInShard(fmt.Sprint("app", i, "-"), i%2, 2), int(1+i/2%2))
		a := &lossApp{ledgerClient: k, outcome: []txnFate{fateCommitted, fateAborted}[i/4]}
		x.must("open a transaction", errors.Join(k.init(), x.transact(k, 1, a.opposite())))
		elapse(time.Second)
		x.must("open a transaction", x.write(k, 2))
		for index := range x.plain.partitions {
			a.records = append(a.records, k.last[ledgerPlace{x.plain, index}])
		}
		a.coordinator, a.group = x.volumeOf(toTransaction(*k.id)), x.volumeOf(toGroup(k.group))
		apps = append(apps, a)
	}
	elapse(bundledAfter)
	return apps
}

func (a *lossApp) opposite() txnFate {
	if a.outcome == fateCommitted {
		return fateAborted
	}
	return fateCommitted
}

func (x *lossTrial) isVisible(r *ledgerRecord) bool {
	k := x.client()
	defer k.close()
	got, err := k.consume(r.place)
	x.must("consume", err)
	return slices.ContainsFunc(got.records, func(c consumedRecord) bool { return c.number == r.number })
}

// TestLossEndsTransactions lets one volume end in a transaction, and the other two transactions later.
func TestLossEndsTransactions(t *testing.T) {
	for held := range uint32(2) {
		t.Run(fmt.Sprint("volume ", held), func(t *testing.T) {
			withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
				apps, safe := x.openTransactions(), x.acknowledged()
				behind := []bool{x.volumeOf(toLeader("plain", 0)) == held, x.volumeOf(toLeader("plain", 1)) == held}
				x.hold(held)
				used := map[int64]bool{}
				for _, a := range apps {
					x.must("continue", errors.Join(a.end(a.outcome), x.transact(a.ledgerClient, 3, a.opposite()), x.write(a.ledgerClient, 4)))
					used[a.pid] = true
				}
				elapse(bundledAfter)
				x.loseDatabase()
				x.excuseAllBut(safe)
				x.expectBehind(held, 8*2)
				accepted := x.restart()
				if logged := len(x.c.logged("ended a transaction")); logged != 40 || accepted.Committed+accepted.Aborted != logged {
					t.Errorf("%d markers are logged, and the result is %+v; want 5 for each of 8 producers", logged, accepted)
				}
				x.audit(x.plain, true)
				for _, a := range apps {
					a.checkOutcome(x, held, behind)
					x.resume(a.ledgerClient, used)
				}
			})
		})
	}
}

// expectBehind requires at least count differences, all of which blame one volume.
func (x *lossTrial) expectBehind(number uint32, count int) {
	x.c.t.Helper()
	found := x.compare().Differences
	if len(found) < count || slices.ContainsFunc(found, func(d node.Difference) bool { return d.Behind != number }) {
		x.c.t.Errorf("got %d differences, want at least %d, all of volume %d: %v", len(found), count, number, found)
	}
}

// checkOutcome takes for each of the two residues of a partition's index whether it is in the volume that was held.
func (a *lossApp) checkOutcome(x *lossTrial, held uint32, behind []bool) {
	t, commits := x.c.t, a.outcome == fateCommitted
	for _, r := range a.records {
		want := commits && (a.coordinator != held || !behind[r.place.index%2])
		if got := x.isVisible(r); got != want {
			t.Errorf("%s: %v is visible: %t", *a.id, r, got)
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
	a.close()
	if got, err := a.stableOffset(x.plain); got != want || err != nil {
		t.Errorf("%s: the offset is %d, want %d: %v", *a.id, got, want, err)
	}
}

// TestLossKeepsDecisions has all commits in the store, as after a crash of the database alone. Transactions whose
// markers were on their way must remain whole, even if the command is interrupted again and again.
func TestLossKeepsDecisions(t *testing.T) {
	withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
		apps := x.openTransactions()
		x.c.onCall(func(call peerCall) peers.Fault { return peers.Fault{LoseRequest: call.name == "mark"} })
		for _, a := range apps {
			x.must("end a transaction", a.end(a.outcome))
		}
		elapse(bundledAfter)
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
		x.audit(x.plain, true)
		for _, a := range apps {
			a.close()
			a.offset = map[txnFate]int64{fateCommitted: 2, fateAborted: 1}[a.outcome]
			x.must("the offset", a.checkOffset(x.plain))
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
	k := x.client()
	fill := func(name string, partitions int32) {
		for index := range partitions {
			k.produce(name, index, batchOf(-1, -1, -1, 1, 0))
		}
	}
	create := func(name string) {
		x.must("create "+name, k.create(&ledgerTopic{name: name, partitions: 2}))
		fill(name, 2)
	}
	for _, name := range []string{"kept", "grown", "deleted", "recreated"} {
		create(name)
	}
	fill("recreated", 2)
	k.must(toController(), &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: new("other")}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1e6}},
	}}})
	elapse(bundledAfter)
	x.hold(held)
	create("new")
	k.must(toController(), deleteTopicRequest("deleted"))
	k.must(toController(), deleteTopicRequest("recreated"))
	create("recreated")
	k.must(toController(), &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: 30_000,
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "grown", Count: 4}}})
	fill("grown", 4)
	want := map[string][]int{"kept": {1, 1}, "grown": {1, 1, 0, 0}, "recreated": {0, 0}, "new": {0, 0}}
	for name, batches := range want {
		for index := range batches {
			if name != "kept" && x.volumeOf(toLeader(name, int32(index))) != held {
				batches[index]++
			}
		}
	}
	elapse(bundledAfter)
	x.loseDatabase()
	x.expectBehind(held, 1)
	x.restart()
	k.close()
	if _, err := k.try(toController(), metadataRequest("deleted")); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Errorf("the deleted topic: %v", err)
	}
	create("deleted")
	want["deleted"] = []int{1, 1}
	for name, batches := range want {
		for index, count := range batches {
			if got := len(k.batches(name, int32(index))); got != count {
				t.Errorf("%s-%d has %d batches, want %d", name, index, got, count)
			}
		}
	}
	if got := k.must(toController(), &kmsg.DescribeClientQuotasRequest{}).(*kmsg.DescribeClientQuotasResponse); len(got.Entries) != 1 {
		t.Errorf("the quota, which only volume 0 has, is lost: %+v", got)
	}
	if strays := x.c.logged("belongs to no known topic"); len(strays) > 0 {
		t.Errorf("directories were set aside: %q", strays)
	}
}
