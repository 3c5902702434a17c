package sim

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// appPatience is how long an application retries during a fault, before the history continues without the result.
const appPatience = 15 * time.Second

// applications are the producers and consumers of a history. Each keeps its client from step to step.
type applications struct {
	clients   map[string]*ledgerClient // by name; absent after an error, until the application starts again
	names     []string                 // of all that have run, in the order of their first start
	versions  map[string]int           // of their transactions, or 0
	site      *simCluster              // to which the clients are connected
	abandoned int
}

func init() {
	addFeature(historyFeature{
		name: "producers", share: 1, order: -50,
		steps: []historyStep{
			{"produce", byApplication, 6, (*simHistory).produce},
			{"produce once", byApplication, 2, (*simHistory).produceOnce},
		},
		quiet: (*simHistory).restartFailedApps,
		close: (*simHistory).closeApps,
	})
	addFeature(historyFeature{
		name: "transactions", share: 0.5, needs: []string{"producers"},
		steps: []historyStep{
			{"write in a transaction", byApplication, 5, (*simHistory).writeInTransaction},
			{"end a transaction", byApplication, 5, (*simHistory).endTransaction},
			{"leave a transaction", byApplication, 1, (*simHistory).leaveTransaction},
		},
	})
	addFeature(historyFeature{
		name: "exactly-once", needs: []string{"producers"},
		start: func(h *simHistory, _ *rand.Rand) { h.addTopic(&ledgerTopic{name: "invoices", partitions: 2}) },
		steps: []historyStep{{"process", byApplication, 6, (*simHistory).processOnce}},
	})
	addFeature(historyFeature{
		name: "groups", needs: []string{"producers"},
		steps: []historyStep{{"commit", byApplication, 4, (*simHistory).commitOffset}},
	})
}

// app returns the client of an application, which it starts if necessary. version is that of its transactions, or 0.
func (h *simHistory) app(name string, version int) (*ledgerClient, error) {
	a := &h.apps
	if a.site != h.c {
		h.closeApps()
		a.clients, a.versions, a.names, a.site = map[string]*ledgerClient{}, map[string]int{}, nil, h.c
	}
	if k := a.clients[name]; k != nil && (k.txn == nil || h.fateOf(k.txn) == fateOpen) {
		return k, nil
	}
	h.stopApp(name)
	if _, known := a.versions[name]; !known {
		a.names, a.versions[name] = append(a.names, name), version
	}
	k := h.client()
	if version > 0 {
		k = h.transactional(name, version)
	}
	k.timeout, k.patience = 5*time.Second, appPatience
	if !h.faulty {
		k.patience = auditPatience
	}
	a.clients[name] = k
	return k, k.init()
}

func (l *ledger) fateOf(change *ledgerChange) txnFate {
	l.mu.Lock()
	defer l.mu.Unlock()
	return change.fate
}

// stopApp ends an application as a crash would. Its open transaction is never committed.
func (h *simHistory) stopApp(name string) {
	k := h.apps.clients[name]
	if k == nil {
		return
	}
	if k.txn != nil && h.fateOf(k.txn) == fateOpen {
		h.decide(k.txn, fateAborted)
	}
	k.close()
	delete(h.apps.clients, name)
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
			h.report("restart "+name, err)
		}
	}
}

// runApp calls work with the client of an application. An error ends the application. It breaks a rule unless a fault
// explains it or, for a final error, an event that may have cost the producer its state.
func (h *simHistory) runApp(name string, version int, work func(*ledgerClient) error) {
	k, err := h.app(name, version)
	k.patience = auditPatience
	if h.faulty {
		k.patience = appPatience
	}
	if err == nil {
		err = work(k)
	}
	if err == nil {
		return
	}
	h.say("%s fails: %v", name, err)
	h.mu.Lock()
	disrupted := h.disrupted.After(k.started)
	h.mu.Unlock()
	if !disrupted && !(h.faulty && mayRetry(err)) {
		h.report(name, err)
	}
	h.stopApp(name)
}

// writeRecords sends up to three batches. In a compacted topic, some records are tombstones.
func (h *simHistory) writeRecords(k *ledgerClient, p ledgerPlace, rng *rand.Rand) error {
	if err := k.register(p); err != nil {
		return err
	}
	var batches []ledgerBatch
	for range 1 + rng.IntN(3) {
		var records []*ledgerRecord
		for range 1 + rng.IntN(2) {
			r := h.add(p, k.pid, k.txn)
			r.key = fmt.Sprint("key", rng.IntN(6))
			r.tombstone = p.topic.compacts && rng.IntN(3) == 0
			records = append(records, r)
		}
		batches = append(batches, k.batchWith(records...))
	}
	return k.send(batches)
}

func (h *simHistory) produce(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if found {
		h.say("a producer writes to %v", p)
		h.runApp("the producer", 0, func(k *ledgerClient) error { return h.writeRecords(k, p, rng) })
	}
	return found
}

func (h *simHistory) produceOnce(rng *rand.Rand) bool {
	const name = "a single-use producer"
	p, found := h.anyPlace(rng)
	if found {
		h.say("%s writes to %v", name, p)
		h.runApp(name, 0, func(k *ledgerClient) error { return h.writeRecords(k, p, rng) })
		h.stopApp(name)
	}
	return found
}

// anyTransactionalApp returns one of four applications, whose coordinators are mostly in different volumes.
func anyTransactionalApp(rng *rand.Rand) (name string, version int) {
	version = 1 + rng.IntN(2)
	return nameInShard(fmt.Sprintf("app-v%d-", version), rng.Int32N(2), 3), version
}

func (h *simHistory) writeInTransaction(rng *rand.Rand) bool {
	name, version := anyTransactionalApp(rng)
	p, found := h.anyPlace(rng)
	if found {
		h.say("%s writes to %v in its transaction", name, p)
		h.runApp(name, version, func(k *ledgerClient) error { return h.writeRecords(k, p, rng) })
	}
	return found
}

// hasRecords reports whether a transaction has sent any.
func (l *ledger) hasRecords(txn *ledgerChange) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.records {
		if r.txn == txn {
			return true
		}
	}
	return false
}

// endTransaction sometimes starts the next one immediately, as a busy application does.
func (h *simHistory) endTransaction(rng *rand.Rand) bool {
	return h.endTransactionAnd(rng, rng.IntN(2) == 0)
}

func (h *simHistory) endTransactionAnd(rng *rand.Rand, startNext bool) bool {
	var open []string
	for _, name := range h.apps.names {
		k := h.apps.clients[name]
		if name != billingApp && h.apps.site == h.c && k != nil && k.txn != nil && h.fateOf(k.txn) == fateOpen && h.hasRecords(k.txn) {
			open = append(open, name)
		}
	}
	if len(open) == 0 {
		return false
	}
	name, fate := oneOf(rng, open...), oneOf(rng, fateCommitted, fateAborted)
	h.say("%s has its transaction %s", name, fate)
	h.runApp(name, h.apps.versions[name], func(k *ledgerClient) error {
		if err := k.end(fate); err != nil {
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

// abandonedTimeout is the timeout of the transactions that their clients leave open.
const abandonedTimeout = 5 * time.Second

// leaveTransaction leaves a transaction to its timeout.
func (h *simHistory) leaveTransaction(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found {
		return false
	}
	h.apps.abandoned++
	k := h.transactional(fmt.Sprint("job-", h.apps.abandoned), 1+rng.IntN(2))
	defer k.close()
	k.patience, k.txnTimeout = appPatience, abandonedTimeout
	h.say("%s writes to %v in a transaction, and dies", *k.id, p)
	if k.init() == nil {
		_ = h.writeRecords(k, p, rng) // The timeout may overtake it.
	}
	h.decide(k.txn, fateAborted)
	return true
}

// The exactly-once loop reads orders and writes invoices.
const billingApp, billingGroup = "billing", "billing-group"

// processOnce commits the pending transaction and prepares the next, so that offsets are nearly always pending.
func (h *simHistory) processOnce(rng *rand.Rand) bool {
	input, output := ledgerPlace{h.topicNamed("orders"), 0}, anyPlace(rng, []*ledgerTopic{h.topicNamed("invoices")})
	if !h.exists(input.topic) || !h.exists(output.topic) {
		return false
	}
	h.say("%s commits its transaction, and starts the next with an offset and records for %v", billingApp, output)
	h.runApp(billingApp, 1+int(h.plan.seed%2), func(k *ledgerClient) error {
		k.group = billingGroup
		if h.hasRecords(k.txn) {
			if err := k.end(fateCommitted); err != nil {
				return err
			}
		}
		if err := h.writeRecords(k, output, rng); err != nil {
			return err
		}
		offset := h.anyOffset(input, rng)
		h.set(h.offsetOf(billingGroup, input), strconv.FormatInt(offset, 10), k.txn)
		return k.commitInTxn(input.topic, offset)
	})
	return true
}

// anyOffset returns the offset after one of the partition's latest records, as a consumer would commit it.
func (h *simHistory) anyOffset(p ledgerPlace, rng *rand.Rand) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	offsets := []int64{0}
	for _, r := range p.topic.records {
		if r.place == p && r.heldAt(h.now()) && r.gone.IsZero() && !r.mayBeDeleted() {
			offsets = append(offsets, r.offset+1)
		}
	}
	return oneOf(rng, offsets[max(0, len(offsets)-3):]...)
}

// consumerGroups commit without being members. Their coordinators are mostly in different volumes.
var consumerGroups = []string{nameInShard("readers-", 0, 3), nameInShard("readers-", 1, 3)}

func (h *simHistory) commitOffset(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found {
		return false
	}
	group, offset := oneOf(rng, consumerGroups...), h.anyOffset(p, rng)
	h.say("group %s commits offset %d in %v", group, offset, p)
	h.runApp("a consumer", 0, func(k *ledgerClient) error {
		return k.storeOffset(group, p, offset)
	})
	return true
}

// storeOffset commits an offset without being a member of the group.
func (k *ledgerClient) storeOffset(group string, p ledgerPlace, offset int64) error {
	change := k.l.send(toGroup(group))
	k.l.set(k.l.offsetOf(group, p), strconv.FormatInt(offset, 10), change)
	_, err := k.request(toGroup(group), &kmsg.OffsetCommitRequest{
		Version: 8, Group: group, Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic:      p.topic.name,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: p.index, Offset: offset, LeaderEpoch: -1}},
		}},
	})
	k.l.conclude(change, err)
	return err
}
