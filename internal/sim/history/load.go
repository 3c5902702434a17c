package history

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file has the clients that run during and between the steps. They retry until a fault has ended.

const (
	// loadTime is how long the clients continue after the start or the end of a step. It bounds the cost of waits.
	loadTime = 3 * time.Minute
	// loadPlaces is the number of partitions that the clients use at a time.
	loadPlaces = 12
)

// exclusiveFeatures have steps that replace the primary or its data, for which the operator first stops all clients.
var exclusiveFeatures = []string{"restores", "migration"}

// historyLoad is the state of the feature "load".
type historyLoad struct {
	// The following fields are owned by the test's goroutine.
	run  *loadRun // nil while the clients are stopped
	held bool     // by stopLoad
	rng  *rand.Rand

	mu       sync.Mutex
	places   []ledger.Place
	failures []loadFailure
	issued   map[issuedID]bool
}

type issuedID struct {
	site *world.Cluster
	pid  int64
}

// loadFailure is judged at the next rest, because Ottla may report a loss only after a client has noticed it.
type loadFailure struct {
	client string
	err    error
	since  time.Time // an event after this time may excuse it
}

// loadRun is the time from a start of the clients to their stop.
type loadRun struct {
	site    *world.Cluster
	wide    *ledger.Topic
	working context.Context // when it is cancelled, each client finishes its operation and exits
	pause   context.CancelFunc
	idle    *time.Timer // calls pause
	aborted atomic.Bool // the clients no longer retry
	clients sync.WaitGroup
}

// loadClient is a kind of client.
type loadClient struct {
	name     string
	version  int           // of the transaction protocol, or 0 if it has no transactional id of its own
	pauseMax time.Duration // between two operations
	operate  func(h *simHistory, run *loadRun, k *ledger.Client, rng *rand.Rand) error
}

var loadClients = []loadClient{
	{name: "tracker-1", pauseMax: 4 * time.Second, operate: (*simHistory).writeSome},
	{name: "tracker-2", pauseMax: 4 * time.Second, operate: (*simHistory).writeSome},
	{name: "pipeline-1", version: 1, pauseMax: 4 * time.Second, operate: (*simHistory).transact},
	{name: "pipeline-2", version: 2, pauseMax: 4 * time.Second, operate: (*simHistory).transact},
	{name: "short jobs", pauseMax: time.Minute, operate: (*simHistory).abandon},
	{name: "monitor", pauseMax: 4 * time.Second, operate: (*simHistory).watchLeaders},
}

func init() {
	addFeature(historyFeature{
		name:  "load",
		share: 0.1,
		order: 90,
		start: func(h *simHistory, rng *rand.Rand) {
			h.load.rng = rng
			h.load.issued = map[issuedID]bool{}
			h.startLoad()
		},
		before: func(h *simHistory, feature string) {
			h.load.held = false
			if slices.Contains(exclusiveFeatures, feature) {
				h.stopLoad()
			}
			h.startLoad()
		},
		watch: func(h *simHistory) {
			h.load.held = false
			h.startLoad()
		},
		endFaults: (*simHistory).pauseLoad,
		quiet:     (*simHistory).quietLoad,
		resume:    (*simHistory).startLoad,
		leave:     (*simHistory).abortLoad,
		close:     (*simHistory).abortLoad,
	})
}

// startLoad starts the clients, or lets them continue with the topics that exist now.
func (h *simHistory) startLoad() {
	l := &h.load
	if l.held {
		return
	}
	wide := h.wideTopic()
	var places []ledger.Place
	for range loadPlaces / 2 {
		places = append(places, ledger.Place{Topic: wide, Index: l.rng.Int32N(historyVolumes)})
		if p, found := h.anyPlace(l.rng); found {
			places = append(places, p)
		}
	}
	l.mu.Lock()
	l.places = places
	l.mu.Unlock()
	if l.run != nil { // If the clients have become idle, they start again after the next rest.
		l.run.idle.Reset(loadTime)
		return
	}
	run := &loadRun{site: h.C, wide: wide}
	run.working, run.pause = context.WithCancel(h.t.Context())
	run.idle = time.AfterFunc(loadTime, run.pause)
	l.run = run
	for _, client := range loadClients {
		rng := rand.New(rand.NewPCG(l.rng.Uint64(), 0))
		run.clients.Go(func() { h.repeat(run, client, rng) })
	}
}

func (h *simHistory) pauseLoad() {
	if run := h.load.run; run != nil {
		run.idle.Stop()
		run.pause()
	}
}

// abortLoad returns when the requests in flight have ended. Their outcomes may be unknown.
func (h *simHistory) abortLoad() {
	if run := h.load.run; run != nil {
		run.aborted.Store(true)
		h.awaitLoad()
	}
}

func (h *simHistory) awaitLoad() {
	if run := h.load.run; run != nil {
		h.pauseLoad()
		run.clients.Wait()
		h.load.run = nil
	}
}

// stopLoad stops the clients until the end of the step.
func (h *simHistory) stopLoad() {
	h.load.held = true
	if h.faulty {
		h.abortLoad()
	}
	h.awaitLoad()
}

// quietLoad lets the clients finish, judges their errors, and ends the transactions that they have left.
func (h *simHistory) quietLoad() {
	late := time.AfterFunc(auditPatience, func() {
		h.Report("the clients after the last fault", context.DeadlineExceeded)
	})
	h.awaitLoad()
	late.Stop()
	for _, f := range h.load.failures {
		h.Report(f.client, h.JudgeError(h.JudgeAgain(f.err), f.since, false))
	}
	h.load.failures = nil
	h.restartPipelines()
}

// restartPipelines ends the transactions that the stopped clients have left, also in a restored backup.
func (h *simHistory) restartPipelines() {
	for _, client := range loadClients {
		if client.version > 0 {
			k := h.Transactional(client.name, client.version)
			k.Patience = auditPatience
			h.Report("restart "+client.name, k.Init())
			h.Decide(k.Txn, ledger.FateAborted)
			k.Close()
		}
	}
}

var excuseStoppedClient = ledger.NewExcuse("a client of the load stops retrying",
	"The test ends its retries when it stops the load, after a disruption, and when its topic is deleted. The last error must be retriable.")

// repeat runs a client. A quarter of its operations follow the previous one without a pause. It starts again after an
// error, and after an event that may have cost it its state.
func (h *simHistory) repeat(run *loadRun, client loadClient, rng *rand.Rand) {
	// pause waits before an operation, and reports whether the client may continue.
	pause := func() bool {
		return timing.Sleep(run.working, world.UpTo(rng, client.pauseMax*4/3)-client.pauseMax/3) && !h.t.Failed()
	}
	for pause() {
		k := h.ClientOf(run.site)
		if client.version > 0 {
			k.ID = &client.name
			k.Bumps = client.version == 2
			k.Group = "group-of-" + client.name
		}
		since := h.Now()
		k.Timeout = 5 * time.Second
		k.Patience = world.Day
		k.GivesUp = func() bool { return run.aborted.Load() || h.IsTopicDisruptedSince(k.Using, since) }
		var err error
		for {
			k.Using = nil
			err = client.operate(h, run, k, rng)
			if err != nil {
				break
			}
			if proceeds := pause(); !proceeds || k.GivesUp() {
				break
			}
		}
		stopped := k.GivesUp() && world.MayRetry(err) && !errors.As(err, new(ledger.Violation))
		if stopped {
			excuseStoppedClient.Use()
		} else if err != nil {
			h.failLoad(loadFailure{client: client.name, err: err, since: since})
		}
		if k.Txn != nil {
			h.DecideIfOpen(k.Txn, ledger.FateAborted)
		}
		k.Close()
	}
}

func (h *simHistory) failLoad(f loadFailure) {
	h.say("%s fails: %v", f.client, f.err)
	h.load.mu.Lock()
	defer h.load.mu.Unlock()
	h.load.failures = append(h.load.failures, f)
}

// loadPlace is like anyPlace for the goroutines of the clients.
func (h *simHistory) loadPlace(rng *rand.Rand) (p ledger.Place, found bool) {
	h.load.mu.Lock()
	p = oneOf(rng, h.load.places...)
	h.load.mu.Unlock()
	return p, h.Exists(p.Topic)
}

// renewProducer gets a new producer id, which must never have been issued before.
func (h *simHistory) renewProducer(k *ledger.Client) error {
	if err := k.Init(); err != nil {
		return err
	}
	id := issuedID{k.C, k.Pid}
	h.load.mu.Lock()
	used := h.load.issued[id]
	h.load.issued[id] = true
	h.load.mu.Unlock()
	if used {
		h.Report("a new producer", ledger.RuleVanishes.Broken("producer id %d was issued twice", k.Pid))
	}
	return nil
}

// writeSome pipelines up to five batches, and sometimes repeats them later as if the responses were lost.
func (h *simHistory) writeSome(_ *loadRun, k *ledger.Client, rng *rand.Rand) error {
	if k.Pid < 0 || rng.IntN(10) == 0 {
		if err := h.renewProducer(k); err != nil {
			return err
		}
	}
	p, found := h.loadPlace(rng)
	if !found {
		return nil
	}
	k.Using = p.Topic
	all := k.Prepare(p, 1+rng.IntN(5))
	if err := k.Send(all); err != nil || rng.IntN(4) > 0 {
		return err
	}
	world.Elapse(world.UpTo(rng, 5*time.Second))
	if k.GivesUp() {
		return nil
	}
	h.tally.add("repeated batches", len(all))
	return k.Send(all)
}

// transact runs one transaction with records and an offset.
func (h *simHistory) transact(run *loadRun, k *ledger.Client, rng *rand.Rand) error {
	started := time.Now()
	err := h.fillTransaction(run, k, rng)
	if err == nil {
		return nil
	}
	err = k.ExcuseTimeout(err, started)
	if err == nil {
		h.DecideIfOpen(k.Txn, ledger.FateAborted)
		k.Pid = -1
		k.Epoch = -1
	}
	return err
}

// fillTransaction writes to up to three partitions, adds an offset, and ends the transaction. Of ten transactions, five
// commit, three abort, and two end with a restart of their producer.
func (h *simHistory) fillTransaction(run *loadRun, k *ledger.Client, rng *rand.Rand) (err error) {
	input := ledger.Place{Topic: run.wide, Index: 0}
	if !h.Exists(input.Topic) {
		return nil
	}
	if k.Pid < 0 {
		if err := k.Init(); err != nil {
			return err
		}
	}
	places := []ledger.Place{input}
	for range rng.IntN(3) {
		if p, found := h.loadPlace(rng); found {
			places = append(places, p)
		}
	}
	rng.Shuffle(len(places), func(i, j int) { places[i], places[j] = places[j], places[i] })
	for _, p := range places {
		k.Using = p.Topic
		if err := k.Write(p, 1+rng.IntN(2)); err != nil {
			return err
		}
	}
	h.Mu.Lock()
	offset := k.Last[input].Offset + 1 // No other transaction has it.
	h.Mu.Unlock()
	v := h.OffsetOf(k.Group, input)
	text := strconv.FormatInt(offset, 10)
	h.Set(v, text, k.Txn)
	k.Using = input.Topic
	if err := k.CommitInTxn(input.Topic, offset); err != nil {
		return err
	}
	k.Using = nil
	switch n := rng.IntN(10); {
	case n < 2:
		err = h.restartInTransaction(k, v, text, n == 0)
	case n < 5:
		err = k.End(ledger.FateAborted)
	default:
		err = k.End(ledger.FateCommitted)
	}
	h.tally.add("transactions", 1)
	if err == nil && rng.IntN(2) == 0 {
		k.Using = input.Topic
		_, err = h.AuditValue(k, v, false)
	}
	return err
}

// restartInTransaction replaces a producer whose transaction is open, or whose commit has had no response. The group's
// offset then shows the outcome, with which the records must agree.
func (h *simHistory) restartInTransaction(k *ledger.Client, v *ledger.Value, offset string, commits bool) error {
	txn := k.Txn
	timeout := k.Timeout
	if commits {
		h.Decide(txn, ledger.FateUnknown)
		k.Timeout = 20 * time.Millisecond
		_, _ = k.Try(world.ToTransaction(*k.ID), k.EndRequest(true)) // The audit below finds the outcome.
		k.Timeout = timeout
		h.tally.add("commits without a response", 1)
	}
	h.DecideIfOpen(txn, ledger.FateAborted)
	if err := k.Init(); err != nil {
		return err
	}
	k.Using = v.Topic
	got, err := h.AuditValue(k, v, false)
	if err != nil || !commits {
		return err
	}
	switch {
	case got == offset:
		h.Decide(txn, ledger.FateCommitted)
	case !k.GivesUp() && k.C.O.Database == nil: // A failover may lose the offset alone, which Ottla reports later.
		h.Decide(txn, ledger.FateAborted)
	}
	return nil
}

// abandon leaves a transaction to its timeout, which may race with its last batch.
func (h *simHistory) abandon(run *loadRun, parent *ledger.Client, rng *rand.Rand) error {
	k := h.ClientOf(run.site)
	defer k.Close()
	k.ID = new(fmt.Sprint("abandoned-", rng.Uint64()))
	k.Bumps = rng.IntN(2) == 0
	k.Timeout = parent.Timeout
	k.Patience = parent.Patience
	k.GivesUp = parent.GivesUp
	k.TxnTimeout = world.AbandonedTimeout
	started := time.Now()
	err := k.Init()
	for i := 0; i < 2 && err == nil; i++ {
		world.Elapse(time.Duration(i) * world.UpTo(rng, 2*world.AbandonedTimeout))
		if p, found := h.loadPlace(rng); found {
			parent.Using = p.Topic
			err = k.Write(p, 1)
		}
	}
	h.Decide(k.Txn, ledger.FateAborted)
	return k.ExcuseTimeout(err, started)
}

// watchLeaders lets placementAt check the leader epochs of any broker.
func (h *simHistory) watchLeaders(run *loadRun, k *ledger.Client, rng *rand.Rand) error {
	k.Timeout = time.Second
	_, _ = h.placementAt(k, run.wide, oneOf(rng, run.site.IDs()...)) // The broker may be down, or lag.
	return nil
}
