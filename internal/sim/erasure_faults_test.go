package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/peers"
)

// withErasure runs a script as the only step of a history with a generous deadline. The topics "permanent" and
// "doomed" have a partition in each volume.
func withErasure(t *testing.T, brokers, volumes int32, script func(*simHistory, *ledgerTopic), settings ...string) {
	t.Helper()
	plan := planHistory(0, historySetting{always: []string{"erasure"}, only: true})
	plan.features = append(plan.features, &historyFeature{
		name: "script",
		configure: func(h *simHistory, _ *rand.Rand, o *simOptions) {
			h.erasure.mild, h.erasure.deadline = true, generousDeadline
			o.brokers, o.single, o.latency = brokers, false, likeS3
			o.settings = append(o.settings, fmt.Sprint("store.volumes=", volumes),
				fmt.Sprint("log.erase.deadline.ms=", generousDeadline.Milliseconds()))
			o.settings = append(o.settings, settings...)
		},
	})
	step := historyStep{name: "script", kind: byOperator, do: func(h *simHistory, _ *rand.Rand) bool {
		h.addTopic(&ledgerTopic{name: "permanent", partitions: volumes})
		doomed := h.addTopic(&ledgerTopic{name: "doomed", partitions: volumes})
		h.watchErasureFor(15 * time.Second) // The volumes spread.
		h.writeEverywhere(h.topicNamed("permanent"), doomed)
		script(h, doomed)
		return true
	}}
	plan.steps = []plannedStep{{historyStep: step, feature: "script"}}
	erasure := *featureNamed("erasure")
	erasure.finish = nil // The script has made its own deletions.
	plan.features[slices.Index(plan.features, featureNamed("erasure"))] = &erasure
	runHistory(t, plan, newTally())
}

// withErasureFault calls fault, during which only the reported time is checked. Afterwards the deadline applies again.
func withErasureFault(t *testing.T, brokers, volumes int32, fault func(*simHistory, *ledgerTopic), settings ...string) {
	t.Helper()
	withErasure(t, brokers, volumes, func(h *simHistory, doomed *ledgerTopic) {
		h.erasure.upSince = time.Now().Add(day)
		fault(h, doomed)
		h.c.onStore(nil)
		h.healBrokers()
		h.erasure.upSince, h.rested = time.Now(), time.Now()
		h.awaitErasure()
	}, settings...)
}

// writeEverywhere interleaves an idempotent producer, a committed and an aborted transaction in all partitions.
func (h *simHistory) writeEverywhere(topics ...*ledgerTopic) {
	write := func(name string, version int, p ledgerPlace) {
		h.runApp(name, version, func(k *ledgerClient) error { return k.write(p, 2) })
	}
	for _, t := range topics {
		for index := range t.partitions {
			write("aborts", 1, ledgerPlace{t, index})
			write("the producer", 0, ledgerPlace{t, index})
			write("commits", 2, ledgerPlace{t, index})
		}
	}
	h.runApp("commits", 2, func(k *ledgerClient) error { return k.end(fateCommitted) })
	h.runApp("aborts", 1, func(k *ledgerClient) error { return k.end(fateAborted) })
}

// deleteAt deletes a topic through the given broker.
func (h *simHistory) deleteAt(id int32, t *ledgerTopic) {
	k := h.client()
	defer k.close()
	k.routes[toAnyBroker()] = id
	change := h.deleteTopic(t)
	err := k.retry(func() error {
		_, err := k.try(toAnyBroker(), deleteTopicRequest(t.name))
		if errors.Is(err, kerr.UnknownTopicOrPartition) { // from an earlier attempt
			return nil
		}
		return err
	})
	h.conclude(change, err)
	h.report("delete "+t.name, err)
}

func (h *simHistory) watchErasureFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && !h.t.Failed(); h.checkPromise() {
		elapse(min(erasurePoll, time.Until(end)))
	}
}

func (h *simHistory) watchErasureUntil(what string, done func() bool) {
	for start := time.Now(); !done() && !h.t.Failed(); h.watchErasureFor(time.Second) {
		if time.Since(start) > h.eraseLimit() {
			h.report(what, errors.New("it does not happen"))
		}
	}
}

func (c *simCluster) controllerID() int32 {
	k := c.client()
	defer k.close()
	return k.locate(toController())
}

// TestErasureWaitsForLaggingVolume deletes a topic while a broker hears nothing from the controller. The rounds of its
// volume find no garbage. The deadline is so short that several pass before the cluster overcomes the fault.
func TestErasureWaitsForLaggingVolume(t *testing.T) {
	longtest.Slow(t)
	withErasureFault(t, 2, 2, func(h *simHistory, doomed *ledgerTopic) {
		controller := h.c.controllerID()
		h.c.onCall(func(call peerCall) peers.Fault { return peers.Fault{LoseResponse: call.to == controller} })
		h.deleteAt(controller, doomed)
		h.watchErasureFor(30 * time.Second)
	}, "log.erase.deadline.ms=8000", "store.delete.delay.ms=0")
}

// TestErasureWithControllerCutOff cuts the controller off when a round writes a checkpoint, and then deletes a topic.
func TestErasureWithControllerCutOff(t *testing.T) {
	longtest.Slow(t)
	for _, from := range longtest.Or([]string{"store"}, []string{"store", "writes", "peers", "everything"}) {
		for _, volumes := range longtest.Or([]int32{3}, []int32{1, 3}) {
			t.Run(fmt.Sprint(from, volumes), func(t *testing.T) {
				withErasureFault(t, 3, volumes, func(h *simHistory, doomed *ledgerTopic) {
					cutOffInRound(h, doomed, from)
				})
			})
		}
	}
}

func cutOffInRound(h *simHistory, doomed *ledgerTopic, from string) {
	controller := h.c.controllerID()
	cut := map[string]func(int32){
		"store": h.c.cutStore, "writes": func(int32) {}, "peers": h.c.cutPeers, "everything": h.c.freeze,
	}[from]
	h.deleteRecordsBelow(ledgerPlace{h.topicNamed("permanent"), 0}, 3)
	var reached atomic.Bool
	h.c.onStore(func(r storeRequest) error {
		if r.broker != controller || r.op == "get" || r.op == "list" {
			return nil
		}
		if r.op == "create" && strings.HasPrefix(r.name, "base/") && !reached.Swap(true) {
			cut(controller)
		}
		if from == "writes" && reached.Load() {
			return errors.New("connection reset")
		}
		return nil
	})
	h.watchErasureUntil("a round", reached.Load)
	// Without heartbeats, the broker looks stopped, so the reported time cannot cover its disk. The deadline does.
	reachable := controller
	if from != "peers" {
		h.erasure.unreported, reachable = controller, controller%3+1
	}
	h.watchErasureFor(20 * time.Second)
	h.deleteAt(reachable, doomed)
	h.watchErasureFor(generousDeadline / 2)
	searched := h.erasure.searched
	h.erasure.unreported, h.erasure.searched = 0, time.Time{}
	h.confirmErased(searched, "half a deadline has passed since the cut")
	h.watchErasureFor(generousDeadline / 2)
}

// TestErasureWithFrequentTakeovers gives each owner less time than lies between two rounds.
func TestErasureWithFrequentTakeovers(t *testing.T) {
	longtest.Slow(t)
	withErasure(t, 1, 1, func(h *simHistory, doomed *ledgerTopic) {
		h.deleteRecordsBelow(ledgerPlace{h.topicNamed("permanent"), 0}, 3)
		h.deleteAt(1, doomed)
		removed := time.Now()
		for range 8 {
			h.c.kill(1)
			h.c.start(1)
			h.c.awaitServing(1)
			h.rested = time.Now()
			h.watchErasureFor(generousDeadline / 6)
		}
		if before := h.checkPromise(); !before.After(removed) {
			t.Errorf("the time of erasure is %v, want one after %v", before, removed)
		}
	})
}

// TestErasureAfterLongOutage checks that the cluster recovers after all brokers have abandoned their volumes.
func TestErasureAfterLongOutage(t *testing.T) {
	longtest.Slow(t)
	withErasureFault(t, 2, 2, func(h *simHistory, doomed *ledgerTopic) {
		h.deleteAt(1, doomed)
		h.c.cutStore(1)
		h.c.cutStore(2)
		h.watchErasureFor(generousDeadline * 2 / 3)
		if n := len(h.c.logged("after a long outage of the store")); n != 2 {
			t.Errorf("%d volumes were abandoned", n)
		}
		h.c.heal(everyBroker)
		h.c.within(recoveryMax, "read after the outage", func() error { h.auditAll(); return nil })
	})
}

// TestErasureAfterFailedTakeover lets a broker replay the log into its local copy, and then fail to write.
func TestErasureAfterFailedTakeover(t *testing.T) {
	longtest.Slow(t)
	withErasureFault(t, 3, 1, func(h *simHistory, doomed *ledgerTopic) {
		var failing atomic.Int32
		h.c.onStore(func(r storeRequest) error {
			if r.op != "create" || !strings.HasPrefix(r.name, "log/") || r.broker == 1 {
				return nil
			}
			if len(h.c.logged(fmt.Sprintf(`[%d] level=INFO msg="this broker is taking over"`, r.broker))) > 0 {
				failing.CompareAndSwap(0, r.broker)
			}
			if failing.Load() == r.broker {
				return errors.New("connection reset")
			}
			return nil
		})
		// No checkpoint has this batch.
		h.runApp("the producer", 0, func(k *ledgerClient) error { return k.write(ledgerPlace{doomed, 0}, 1) })
		h.c.kill(1)
		h.watchErasureUntil("a takeover that copies records", func() bool {
			found := foundMarks{}
			if id := failing.Load(); id != 0 {
				synctest.Wait()
				h.report("search the files", found.searchFiles(id, h.c.diskOf(id), "/"))
			}
			return len(found) > 0
		})
		h.deleteAt(2, doomed)
		h.watchErasureFor(h.eraseLimit())
	})
}
