package history

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// appPatience is how long an application retries during a fault, before the history continues without the result.
const appPatience = 15 * time.Second

// applications are the producers and consumers of a history. Each keeps its client from step to step.
type applications struct {
	clients   map[string]*ledger.Client // by name; absent after an error, until the application starts again
	names     []string                  // of all that have run, in the order of their first start
	versions  map[string]int            // of their transactions, or 0
	site      *world.Cluster            // to which the clients are connected
	abandoned int
}

func init() {
	addFeature(historyFeature{
		name:  "producers",
		share: 1,
		order: -50,
		steps: []historyStep{
			{name: "produce", kind: byApplication, weight: 6, do: (*simHistory).produce},
			{name: "produce once", kind: byApplication, weight: 2, do: (*simHistory).produceOnce},
		},
		quiet: (*simHistory).restartFailedApps,
		close: (*simHistory).closeApps,
	})
	addFeature(historyFeature{
		name:  "transactions",
		share: 0.5,
		needs: []string{"producers"},
		steps: []historyStep{
			{name: "write in a transaction", kind: byApplication, weight: 5, do: (*simHistory).writeInTransaction},
			{name: "end a transaction", kind: byApplication, weight: 5, do: (*simHistory).endTransaction},
			{name: "leave a transaction", kind: byApplication, weight: 1, do: (*simHistory).leaveTransaction},
		},
	})
	addFeature(historyFeature{
		name:  "exactly-once",
		needs: []string{"producers"},
		start: func(h *simHistory, _ *rand.Rand) { h.addTopic(&ledger.Topic{Name: "invoices", Partitions: 2}) },
		steps: []historyStep{{name: "process", kind: byApplication, weight: 6, do: (*simHistory).processOnce}},
	})
	addFeature(historyFeature{
		name:   "groups",
		needs:  []string{"producers"},
		start:  func(h *simHistory, rng *rand.Rand) { h.consume(rng) },
		before: (*simHistory).workBefore,
		steps: []historyStep{
			{name: "commit", kind: byApplication, weight: 4, do: (*simHistory).commitOffset},
			{name: "consume", kind: byApplication, weight: 4, do: (*simHistory).consume},
		},
	})
}

// app returns the client of an application, which it starts if necessary. version is that of its transactions, or 0.
func (h *simHistory) app(name string, version int) (*ledger.Client, error) {
	a := &h.apps
	if a.site != h.C { // This is the first application, or another cluster has become the primary.
		h.closeApps()
		a.clients = map[string]*ledger.Client{}
		a.versions = map[string]int{}
		a.names = nil
		a.site = h.C
	}
	if k := a.clients[name]; k != nil && (k.Txn == nil || h.FateOf(k.Txn) == ledger.FateOpen) {
		return k, nil
	}
	h.stopApp(name)
	if _, known := a.versions[name]; !known {
		a.names = append(a.names, name)
		a.versions[name] = version
	}
	k := h.Client()
	if version > 0 {
		k = h.Transactional(name, version)
	}
	k.Timeout = 5 * time.Second
	k.Patience = appPatience
	if !h.faulty {
		k.Patience = auditPatience
	}
	a.clients[name] = k
	return k, k.Init()
}

// stopApp ends an application as a crash would. Its open transaction is never committed.
func (h *simHistory) stopApp(name string) {
	k := h.apps.clients[name]
	if k == nil {
		return
	}
	if h.isInTransaction(k) {
		h.Decide(k.Txn, ledger.FateAborted)
	}
	k.Close()
	delete(h.apps.clients, name)
}

// isInTransaction reports whether a client, which may be nil, has an open transaction.
func (h *simHistory) isInTransaction(k *ledger.Client) bool {
	return k != nil && k.Txn != nil && h.FateOf(k.Txn) == ledger.FateOpen
}

func (h *simHistory) closeApps() {
	for _, name := range h.apps.names {
		h.stopApp(name)
	}
}

// restartFailedApps ends the transactions that an error has left behind.
func (h *simHistory) restartFailedApps() {
	for _, name := range h.apps.names {
		if version := h.apps.versions[name]; version > 0 {
			_, err := h.app(name, version)
			h.Report("restart "+name, err)
		}
	}
}

// runApp calls work with the client of an application. An error ends the application, and the ledger judges it.
func (h *simHistory) runApp(name string, version int, work func(*ledger.Client) error) {
	k, err := h.app(name, version)
	k.Patience = auditPatience
	if h.faulty {
		k.Patience = appPatience
	}
	if err == nil {
		err = work(k)
	}
	if err == nil {
		return
	}
	h.say("%s fails: %v", name, err)
	err = h.JudgeError(err, k.Started, h.faulty)
	h.Report(name, k.ExcuseTimeout(err, h.FirstWriteIn(k.Txn)))
	h.stopApp(name)
}

// writeRecords sends up to three batches. In a compacted topic, some records are tombstones.
func (h *simHistory) writeRecords(k *ledger.Client, p ledger.Place, rng *rand.Rand) error {
	if err := k.Register(p); err != nil {
		return err
	}
	var batches []ledger.Batch
	for range 1 + rng.IntN(3) {
		var records []*ledger.Record
		for range 1 + rng.IntN(2) {
			r := h.Add(p, k.Pid, k.Txn)
			r.Key = fmt.Sprint("key", rng.IntN(6))
			r.Tombstone = p.Topic.Compacts && rng.IntN(3) == 0
			records = append(records, r)
		}
		batches = append(batches, k.BatchWith(records...))
	}
	return k.Send(batches)
}

func (h *simHistory) produce(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if found {
		h.say("a producer writes to %v", p)
		h.runApp("the producer", 0, func(k *ledger.Client) error { return h.writeRecords(k, p, rng) })
	}
	return found
}

func (h *simHistory) produceOnce(rng *rand.Rand) bool {
	const name = "a single-use producer"
	p, found := h.anyPlace(rng)
	if found {
		h.say("%s writes to %v", name, p)
		h.runApp(name, 0, func(k *ledger.Client) error { return h.writeRecords(k, p, rng) })
		h.stopApp(name)
	}
	return found
}

// anyTransactionalApp returns one of four applications, whose coordinators are mostly in different volumes.
func anyTransactionalApp(rng *rand.Rand) (name string, version int) {
	version = 1 + rng.IntN(2)
	return ledger.NameInShard(fmt.Sprintf("app-v%d-", version), rng.Int32N(2), 3), version
}

func (h *simHistory) writeInTransaction(rng *rand.Rand) bool {
	name, version := anyTransactionalApp(rng)
	p, found := h.anyPlace(rng)
	if found {
		h.say("%s writes to %v in its transaction", name, p)
		h.runApp(name, version, func(k *ledger.Client) error { return h.writeRecords(k, p, rng) })
	}
	return found
}

// endTransaction sometimes starts the next one immediately, as a busy application does.
func (h *simHistory) endTransaction(rng *rand.Rand) bool {
	return h.endTransactionAnd(rng, rng.IntN(2) == 0)
}

// endTransactionAnd commits or aborts one of the open transactions that have records. With startNext, the application
// then writes in its next one.
func (h *simHistory) endTransactionAnd(rng *rand.Rand, startNext bool) bool {
	var open []string
	for _, name := range h.apps.names {
		k := h.apps.clients[name]
		// processOnce ends the transactions of billingApp.
		if name != billingApp && h.apps.site == h.C && h.isInTransaction(k) && h.HasRecords(k.Txn) {
			open = append(open, name)
		}
	}
	if len(open) == 0 {
		return false
	}
	name := oneOf(rng, open...)
	fate := oneOf(rng, ledger.FateCommitted, ledger.FateAborted)
	h.say("%s has its transaction %s", name, fate)
	h.runApp(name, h.apps.versions[name], func(k *ledger.Client) error {
		if err := k.End(fate); err != nil {
			return err
		}
		p, found := h.anyPlace(rng)
		if !found || !startNext {
			return nil
		}
		h.say("%s writes to %v in its next transaction", name, p)
		return h.writeRecords(k, p, rng)
	})
	return true
}

// leaveTransaction leaves a transaction to its timeout.
func (h *simHistory) leaveTransaction(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found {
		return false
	}
	h.apps.abandoned++
	k := h.Transactional(fmt.Sprint("job-", h.apps.abandoned), 1+rng.IntN(2))
	defer k.Close()
	k.Patience = appPatience
	k.TxnTimeout = world.AbandonedTimeout
	h.say("%s writes to %v in a transaction, and dies", *k.ID, p)
	if k.Init() == nil {
		_ = h.writeRecords(k, p, rng) // The timeout may overtake it.
	}
	h.Decide(k.Txn, ledger.FateAborted)
	return true
}

// The exactly-once loop reads orders and writes invoices.
const (
	billingApp   = "billing"
	billingGroup = "billing-group"
)

// processOnce commits the pending transaction and prepares the next, so that offsets are nearly always pending.
func (h *simHistory) processOnce(rng *rand.Rand) bool {
	input := ledger.Place{Topic: h.topicNamed("orders"), Index: 0}
	output := ledger.AnyPlace(rng, []*ledger.Topic{h.topicNamed("invoices")})
	if !h.Exists(input.Topic) || !h.Exists(output.Topic) {
		return false
	}
	h.say("%s commits its transaction, and starts the next with an offset and records for %v", billingApp, output)
	h.runApp(billingApp, 1+int(h.plan.seed%2), func(k *ledger.Client) error {
		k.Group = billingGroup
		if h.HasRecords(k.Txn) {
			if err := k.End(ledger.FateCommitted); err != nil {
				return err
			}
		}
		if err := h.writeRecords(k, output, rng); err != nil {
			return err
		}
		offset := h.anyOffset(input, rng)
		h.Set(h.OffsetOf(billingGroup, input), strconv.FormatInt(offset, 10), k.Txn)
		return k.CommitInTxn(input.Topic, offset)
	})
	return true
}

// anyOffset returns the offset after one of the partition's latest records, as a consumer would commit it.
func (h *simHistory) anyOffset(p ledger.Place, rng *rand.Rand) int64 {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	offsets := []int64{0}
	for _, r := range p.Topic.Records {
		if r.Place == p && r.HeldAt(h.Now()) && r.Gone.IsZero() && !r.MayBeDeleted() {
			offsets = append(offsets, r.Offset+1)
		}
	}
	return oneOf(rng, offsets[max(0, len(offsets)-3):]...)
}

// consumerGroups commit without being members. Their coordinators are mostly in different volumes.
var consumerGroups = []string{ledger.NameInShard("readers-", 0, 3), ledger.NameInShard("readers-", 1, 3)}

func (h *simHistory) commitOffset(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found {
		return false
	}
	group := oneOf(rng, consumerGroups...)
	offset := h.anyOffset(p, rng)
	h.say("group %s commits offset %d in %v", group, offset, p)
	h.runApp("a consumer", 0, func(k *ledger.Client) error {
		return storeOffset(k, group, p, offset)
	})
	return true
}

// storeOffset commits an offset without being a member of the group.
func storeOffset(k *ledger.Client, group string, p ledger.Place, offset int64) error {
	change := k.L.Send(world.ToGroup(group))
	k.L.Set(k.L.OffsetOf(group, p), strconv.FormatInt(offset, 10), change)
	_, err := k.Request(world.ToGroup(group), &kmsg.OffsetCommitRequest{
		Version:    8,
		Group:      group,
		Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: p.Topic.Name,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{
				{Partition: p.Index, Offset: offset, LeaderEpoch: -1, Metadata: k.L.Annotate(group, p, offset)},
			},
		}},
	})
	k.L.Conclude(change, err)
	return err
}
