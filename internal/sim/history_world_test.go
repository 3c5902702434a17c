package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// baseFeature is on in every history.
const baseFeature = "time"

const day = 24 * time.Hour

// historyStart is a time at which brokers trust their clock. Before 2026, a restore would not take its epochs from it.
var historyStart = time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)

// worldSettings make the brokers' background work take seconds instead of minutes.
var worldSettings = []string{
	"store.delete.delay.ms=10000", "log.retention.check.interval.ms=10000", "log.segment.delete.delay.ms=1000",
	"log.cleaner.backoff.ms=5000", "log.cleaner.dedupe.buffer.size=1048576", "log.free.disk.min.bytes=1",
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
	"offsets.retention.minutes=5256000", // The ledger does not let offsets expire.
	simMetricsSetting,
}

func init() {
	addFeature(historyFeature{
		name: baseFeature, order: -100,
		configure: func(_ *simHistory, _ *rand.Rand, o *simOptions) {
			o.brokers, o.single, o.settings = 1, true, slices.Clone(worldSettings)
			o.start = historyStart
		},
		start: func(h *simHistory, _ *rand.Rand) { h.addTopic(&ledgerTopic{name: "orders", partitions: 3}) },
		steps: []historyStep{
			{"wait", byOperator, 3, (*simHistory).wait},
			{"rest", byOperator, 3, func(h *simHistory, _ *rand.Rand) bool { h.rest(); return true }},
		},
		endFaults: (*simHistory).healBrokers,
		recover:   (*simHistory).awaitBrokers,
	})
	addFeature(historyFeature{
		name: "cluster", order: -90, share: 0.2,
		configure: func(_ *simHistory, rng *rand.Rand, o *simOptions) {
			o.brokers, o.single, o.latency = oneOf[int32](rng, 2, 2, 3), false, likeS3
			o.settings = append(o.settings, fmt.Sprint("store.volumes=", oneOf(rng, 1, 2, 3, 3)))
		},
	})
	addFeature(historyFeature{name: "days", steps: []historyStep{{"days pass", byOperator, 1, (*simHistory).passDays}}})
	addFeature(historyFeature{name: "crashes", steps: []historyStep{
		{"crash", byFault, 2, (*simHistory).crash},
		{"restart", byOperator, 2, (*simHistory).restartBrokers},
	}})
}

// addTopic creates a topic on the primary. There must be no fault.
func (h *simHistory) addTopic(t *ledgerTopic) *ledgerTopic {
	k := h.client()
	defer k.close()
	h.topics = append(h.topics, t)
	h.report("create the topic "+t.name, k.create(t))
	return t
}

func (h *simHistory) topicNamed(name string) *ledgerTopic {
	for _, t := range h.topics {
		if t.name == name {
			return t
		}
	}
	return nil
}

// anyPlace returns a partition of a topic that surely exists, and that all applications may use.
func (h *simHistory) anyPlace(rng *rand.Rand) (p ledgerPlace, found bool) {
	usable := slices.DeleteFunc(slices.Clone(h.topics), func(t *ledgerTopic) bool { return t.reserved || !h.exists(t) })
	if len(usable) == 0 {
		return ledgerPlace{}, false
	}
	return anyPlace(rng, usable), true
}

func anyPlace(rng *rand.Rand, topics []*ledgerTopic) ledgerPlace {
	t := topics[rng.IntN(len(topics))]
	return ledgerPlace{t, rng.Int32N(t.partitions)}
}

func (h *simHistory) wait(rng *rand.Rand) bool {
	d := oneOf(rng, 3*time.Second, 8*time.Second, 20*time.Second, 45*time.Second)
	h.say("%v pass", d)
	elapse(d)
	return true
}

// passDays has all brokers of all sites down meanwhile, because their heartbeats cost processor time. Records,
// segments, producers and stored times really become old, but no process does.
func (h *simHistory) passDays(rng *rand.Rand) bool {
	h.restWithoutResuming()
	days := oneOf(rng, 1, 3, 3, 10, 91)
	h.say("%d days pass", days)
	running := map[*simCluster][]int32{}
	for _, c := range h.sites {
		running[c] = slices.DeleteFunc(c.ids(), func(id int32) bool { return !c.isRunning(id) })
		for _, id := range running[c] {
			c.terminate(id)
		}
	}
	for _, c := range h.sites {
		c.awaitExits()
	}
	h.disrupt()
	h.c.skip(time.Duration(days) * day)
	h.abortOpenTransactions()
	for _, c := range h.sites {
		for _, id := range running[c] {
			c.start(id)
		}
	}
	h.rested = time.Now()
	h.rest()
	return true
}

// abortOpenTransactions enters that no client will commit a transaction that is open now.
func (l *ledger) abortOpenTransactions() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, change := range l.changes {
		if change.fate == fateOpen {
			l.decideLocked(change, fateAborted)
		}
	}
}

func (h *simHistory) crash(rng *rand.Rand) bool {
	id := oneOf(rng, h.c.ids()...)
	if !h.c.isRunning(id) {
		return false
	}
	switch kind := rng.IntN(3); {
	case kind == 0 && h.c.o.single:
		h.say("the broker loses power")
		h.c.losePower(id, rng.Float64())
	case kind == 0:
		h.say("broker %d dies, and its disk is lost", id)
		h.c.kill(id)
		h.c.loseDisk(id)
	default:
		h.say("broker %d dies", id)
		h.c.kill(id)
	}
	if h.c.o.single || rng.IntN(2) == 0 { // A service manager starts it.
		elapse(time.Second)
		h.c.start(id)
	}
	return true
}

func (h *simHistory) restartBrokers(rng *rand.Rand) bool {
	if h.faulty {
		return false
	}
	id := oneOf(rng, h.c.ids()...)
	h.say("the operator restarts broker %d", id)
	h.faulty = true // for requests that are on their way
	h.c.stop(id)
	h.c.start(id)
	return true
}

// healBrokers ends the faults that any feature may have injected into the primary.
func (h *simHistory) healBrokers() {
	h.c.onCall(nil)
	h.c.endRefusals()
	h.c.store.SetFaults(0, 0, 0)
	h.c.heal(everyBroker)
}

// awaitBrokers starts the brokers that are down, as a service manager would. A broker gives up a startup without the
// store after 30 s, and takes a moment to exit.
func (h *simHistory) awaitBrokers() {
	k := h.client()
	defer k.close()
	k.patience = auditPatience
	for _, id := range h.c.ids() {
		h.report(fmt.Sprint("broker ", id), k.retry(func() error {
			h.startBrokersThatAreDown() // A drained broker has no listener while all others are down.
			if h.c.process(id).stopping.Err() != nil {
				return errors.New("it does not exit")
			}
			_, err := k.at(id, metadataRequest())
			return err
		}))
	}
}

func (h *simHistory) startBrokersThatAreDown() {
	for _, id := range h.c.ids() {
		h.c.start(id)
	}
}
