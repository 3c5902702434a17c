package history

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file has the transactional clients that do not stop when they should. evicted.go has such a consumer.

const (
	impoliteApp = "an impolite application"
	// impoliteGroup commits in partition 0 of the topic that impoliteInput names.
	impoliteGroup = "impolite"
	impoliteInput = "orders"
)

// impoliteClients belongs to the feature "impolite clients".
type impoliteClients struct {
	zombie *ledger.Client // a producer that its successor has fenced, or nil
	ids    int            // the transactional ids that were used once
}

func init() {
	addFeature(historyFeature{
		name:  "impolite clients",
		share: 0.3,
		needs: []string{"producers"},
		steps: []historyStep{
			{name: "commit after the timeout", kind: byApplication, weight: 2, do: (*simHistory).commitLate},
			{name: "replace a producer", kind: byApplication, weight: 2, do: (*simHistory).replaceProducer},
			{name: "a fenced producer continues", kind: byApplication, weight: 3, do: (*simHistory).wakeZombie},
			{name: "an evicted member continues", kind: byApplication, weight: 1, do: (*simHistory).outliveSession},
			{name: "mix commits", kind: byApplication, weight: 2, do: (*simHistory).mixCommits},
		},
		leave: (*simHistory).endZombie,
		close: (*simHistory).endZombie,
	})
}

// isFinal reports whether a client would not repeat the request.
func isFinal(err error) bool { return err != nil && !world.MayRetry(err) }

// singleUseProducer returns a client with a new transactional id, whose transactions time out soon.
func (h *simHistory) singleUseProducer(rng *rand.Rand) *ledger.Client {
	h.impolite.ids++
	k := h.Transactional(fmt.Sprint("impolite-", h.impolite.ids), 1+rng.IntN(2))
	k.Group = impoliteGroup
	k.Patience = appPatience
	k.TxnTimeout = world.AbandonedTimeout
	return k
}

// addOffset commits any offset of impoliteInput in the client's transaction. It returns that as the ledger has it.
func (h *simHistory) addOffset(k *ledger.Client, rng *rand.Rand) (string, error) {
	p := ledger.Place{Topic: h.topicNamed(impoliteInput)}
	if !h.Exists(p.Topic) {
		return "", errors.New("the input may not exist")
	}
	offset := h.anyOffset(p, rng)
	value := strconv.FormatInt(offset, 10)
	h.Set(h.OffsetOf(k.Group, p), value, k.Txn)
	return value, k.CommitInTxn(p.Topic, offset)
}

// writeOnce sends one record in a single attempt, also if the partition could not be added to the transaction.
func (h *simHistory) writeOnce(k *ledger.Client, p ledger.Place) error {
	defer func(patience time.Duration) { k.Patience = patience }(k.Patience)
	k.Patience = 0
	_ = k.Register(p)
	batches := k.Prepare(p, 1)
	err := k.Send(batches)
	h.Mu.Lock()
	defer h.Mu.Unlock()
	batches[0].Record.Refused = isFinal(err)
	return err
}

// commitLate pauses for about the timeout of its transaction, or much longer. It then continues as if nothing had
// happened, and ignores all errors but that of the commit.
func (h *simHistory) commitLate(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found {
		return false
	}
	k := h.singleUseProducer(rng)
	defer k.Close()
	pause := world.AbandonedTimeout + oneOf(rng, -time.Second, 0, 100*time.Millisecond, 2*time.Second, 12*time.Second)
	h.say("%s writes to %v in a transaction with a timeout of %v, and pauses for %v", *k.ID, p, k.TxnTimeout, pause)
	if k.Init() != nil || h.writeRecords(k, p, rng) != nil {
		h.Decide(k.Txn, ledger.FateAborted)
		return true
	}
	_, _ = h.addOffset(k, rng)
	world.Elapse(pause)
	next, found := h.anyPlace(rng)
	if found && rng.IntN(2) == 0 {
		_ = h.writeOnce(k, next)
	}
	k.Patience = 0 // Only the error of a single attempt is a refusal.
	txn := k.Txn
	err := k.End(ledger.FateCommitted)
	h.say("%s commits: %v", *k.ID, err)
	switch {
	case err == nil:
		h.Decide(k.Txn, ledger.FateAborted) // the next, which is empty
		h.tally.add("impolite: late commits accepted", 1)
	case isFinal(err):
		h.Decide(txn, ledger.FateAborted)
		h.tally.add("impolite: late commits refused", 1)
	}
	return true
}

// replaceProducer starts the successor of a producer that seems dead, but still has a transaction open.
func (h *simHistory) replaceProducer(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found {
		return false
	}
	h.endZombie()
	name, version := anyTransactionalApp(rng)
	h.say("%s writes to %v in its transaction and hangs, so its successor starts", name, p)
	h.runApp(name, version, func(k *ledger.Client) error { return h.writeRecords(k, p, rng) })
	former := h.apps.clients[name]
	if former == nil {
		return true
	}
	h.stopApp(name) // The client connects again for its next request.
	h.runApp(name, version, func(k *ledger.Client) error {
		former.Group = impoliteGroup
		h.impolite.zombie = former
		return h.writeRecords(k, p, rng)
	})
	if rng.IntN(2) == 0 {
		h.wakeZombie(rng)
	}
	return true
}

// wakeZombie lets a fenced producer send one request. Each must fail, and the audits show that it has had no effect.
func (h *simHistory) wakeZombie(rng *rand.Rand) bool {
	k := h.impolite.zombie
	p, found := h.anyPlace(rng)
	if k == nil || !found {
		return false
	}
	// A loss or a restore may have undone the start of its successor.
	if k.C != h.C || h.databases.failover != nil || h.IsTopicDisruptedSince(p.Topic, k.Started) {
		h.endZombie()
		return false
	}
	k.Patience = appPatience
	var err error
	action := oneOf(rng, "writes", "writes", "commits an offset", "commits its transaction")
	switch action {
	case "writes":
		err = h.writeOnce(k, p)
	case "commits an offset":
		_, err = h.addOffset(k, rng)
	default:
		_, err = k.Request(world.ToTransaction(*k.ID), k.EndRequest(true))
	}
	h.say("the fenced instance of %s %s: %v", *k.ID, action, err)
	if err == nil {
		h.Report("a fenced producer", ledger.RuleReturns.Broken("%s %s after its successor has started", *k.ID, action))
	}
	if isFinal(err) {
		h.tally.add("impolite: requests of fenced producers refused", 1)
	}
	return true
}

func (h *simHistory) endZombie() {
	if h.impolite.zombie != nil {
		h.impolite.zombie.Close()
		h.impolite.zombie = nil
	}
}

// mixCommits commits offsets of one partition inside and outside a transaction, while that is open. As in Kafka, the
// last one that was sent and not aborted remains, whenever the transaction ends.
func (h *simHistory) mixCommits(rng *rand.Rand) bool {
	p := ledger.Place{Topic: h.topicNamed(impoliteInput)}
	if !h.Exists(p.Topic) {
		return false
	}
	fate := oneOf(rng, ledger.FateCommitted, ledger.FateCommitted, ledger.FateAborted)
	order := oneOf(rng, []bool{true, false}, []bool{false, true}, []bool{true, false, true}, []bool{true, false, false})
	h.runApp(impoliteApp, 1+int(h.plan.seed%2), func(k *ledger.Client) error {
		k.Group = impoliteGroup
		var want string
		for _, transactional := range order {
			value, err := h.commitEitherWay(k, p, transactional, rng)
			if err != nil {
				return err
			}
			if !transactional || fate == ledger.FateCommitted {
				want = value
			}
		}
		h.say("%s has its transaction %s", impoliteApp, fate)
		if err := k.End(fate); err != nil || h.faulty { // During a fault, a repeated request may arrive late.
			return err
		}
		v := h.OffsetOf(impoliteGroup, p)
		got, err := h.AuditValue(k, v, true)
		if err == nil && got != want {
			h.Report("mixed commits", ledger.RuleVanishes.Broken("%s is %q, want %q", v.Name, got, want))
		}
		h.tally.add("impolite: mixed commits", 1)
		return err
	})
	return true
}

func (h *simHistory) commitEitherWay(
	k *ledger.Client, p ledger.Place, transactional bool, rng *rand.Rand,
) (string, error) {
	if transactional {
		value, err := h.addOffset(k, rng)
		h.say("%s commits offset %s of %v in its transaction", impoliteApp, value, p)
		return value, err
	}
	offset := h.anyOffset(p, rng)
	h.say("%s commits offset %d of %v outside its transaction", impoliteApp, offset, p)
	return strconv.FormatInt(offset, 10), storeOffset(k, k.Group, p, offset)
}
