package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
)

// This file has the clients that run throughout a volumeHistory.

func (h *volumeHistory) startLoad(ctx context.Context) {
	for i := range 2 {
		writer, app := h.client(), h.transactional(fmt.Sprint("app-", h.rng.Uint32()), i+1)
		h.report("first producer ids", errors.Join(writer.init(), app.init()))
		h.members = append(h.members, app)
		h.repeat(ctx, "idempotent producer", 4*time.Second, func(rng *rand.Rand) error { return h.writeSome(writer, rng) })
		h.repeat(ctx, fmt.Sprint("transaction of version ", i+1), 4*time.Second, func(rng *rand.Rand) error { return h.transact(app, rng) })
	}
	h.repeat(ctx, "abandoned transaction", time.Minute, h.abandon)
	admin, watcher, deleted := h.client(), h.client(), map[[16]byte]bool{}
	h.repeat(ctx, "recreate a topic", time.Minute, func(*rand.Rand) error { return h.recreate(admin, deleted) })
	watcher.timeout = time.Second
	h.repeat(ctx, "metadata", 4*time.Second, func(rng *rand.Rand) error {
		_, _ = h.leadersAt(watcher, 1+rng.Int32N(h.c.o.brokers)) // the broker may be down
		return nil
	})
}

// repeat runs a client until ctx is cancelled. A quarter of its steps follow the previous one without a pause.
func (h *volumeHistory) repeat(ctx context.Context, what string, pauseMax time.Duration, do func(*rand.Rand) error) {
	rng := rand.New(rand.NewPCG(h.rng.Uint64(), 0))
	h.load.Go(func() {
		for timing.Sleep(ctx, upTo(rng, pauseMax*4/3)-pauseMax/3) && !h.c.t.Failed() {
			h.report(what, do(rng))
		}
	})
}

// writeSome pipelines up to five batches, and sometimes repeats them later as if the responses were lost.
func (h *volumeHistory) writeSome(k *ledgerClient, rng *rand.Rand) error {
	if rng.IntN(10) == 0 {
		if err := k.init(); err != nil {
			return err
		}
		if _, used := h.issued.LoadOrStore(k.pid, true); used {
			return fmt.Errorf("producer id %d was issued twice", k.pid)
		}
	}
	all := k.prepare(anyPlace(rng, h.lasting), 1+rng.IntN(5))
	if err := k.send(all); err != nil || rng.IntN(4) > 0 {
		return err
	}
	elapse(upTo(rng, 5*time.Second))
	return k.send(all)
}

// transact runs one transaction with records and an offset.
func (h *volumeHistory) transact(k *ledgerClient, rng *rand.Rand) (err error) {
	for range 1 + rng.IntN(3) {
		p, batches := anyPlace(rng, h.lasting), 1+rng.IntN(2)
		if rng.IntN(6) == 0 && h.exists(h.recreated) {
			p, batches = anyPlace(rng, []*ledgerTopic{h.recreated}), 1
		}
		previous := k.last[p]
		err := k.write(p, batches)
		if errors.Is(err, kerr.OutOfOrderSequenceNumber) && k.sequences[p] > 1 && previous != nil && h.mayBeDeleted(previous) {
			return h.restartApp(k, -1, false) // the new topic lacks the previous batch
		} else if err != nil {
			return err
		}
	}
	offset := rng.Int64N(1 << 50)
	if err := k.commitInTxn(h.plain, offset); err != nil {
		return err
	}
	switch n := rng.IntN(10); {
	case n < 2:
		err = h.restartApp(k, offset, n == 0)
	case n < 5:
		err = k.end(fateAborted)
	default:
		k.offset, err = offset, k.end(fateCommitted)
	}
	if h.tally.add("transactions", 1); err == nil && rng.IntN(2) == 0 {
		err = k.checkOffset(h.plain)
	}
	return err
}

// restartApp replaces a producer whose transaction is open, or whose commit has had no response. The group's offset
// then shows the outcome, with which the records must agree.
func (h *volumeHistory) restartApp(k *ledgerClient, offset int64, commits bool) error {
	fate, result, timeout := k.txn, fateAborted, k.timeout
	if commits {
		h.decide(fate, fateUnknown)
		k.timeout = 20 * time.Millisecond
		_, _ = k.try(toTransaction(*k.id), k.endRequest(true))
		k.timeout = timeout
	}
	if err := k.init(); err != nil {
		return err
	}
	if got, err := k.stableOffset(h.plain); err != nil {
		return err
	} else if commits && got == offset {
		result, k.offset = fateCommitted, offset
	}
	h.decide(fate, result)
	return k.checkOffset(h.plain)
}

// abandon leaves a transaction to its timeout, which may race with its last batch.
func (h *volumeHistory) abandon(rng *rand.Rand) error {
	k := h.transactional(fmt.Sprint("abandoned-", rng.Uint64()), 1+rng.IntN(2))
	defer k.close()
	k.txnTimeout = abandonedTimeout
	started, err := time.Now(), k.init()
	for i := 0; i < 2 && err == nil; i++ {
		elapse(time.Duration(i) * upTo(rng, 2*abandonedTimeout))
		err = k.write(anyPlace(rng, h.lasting), 1)
	}
	if time.Since(started) >= abandonedTimeout && (errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch)) {
		return nil
	}
	return err
}

// recreate audits, deletes and creates a topic. deleted holds its earlier ids.
func (h *volumeHistory) recreate(k *ledgerClient, deleted map[[16]byte]bool) error {
	t := h.recreated
	h.audit(t, false)
	var id [16]byte
	err := k.retry(func() error {
		resp, err := k.try(toAnyBroker(), metadataRequest(t.name))
		if err != nil {
			return err
		}
		if id = resp.(*kmsg.MetadataResponse).Topics[0].TopicID; deleted[id] {
			return errors.New("the broker still has the deleted topic")
		}
		deleted[id] = true
		return nil
	})
	if err == nil {
		h.c.note("recreate the topic")
		err = errors.Join(k.remove(t, id), k.create(t))
		h.c.note("the topic is recreated")
		h.tally.add("recreated topics", 1)
	}
	return err
}
