package sim

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/peers"
)

// withErasureFault writes to a cluster, and calls fault, during which only the reported time is checked. Afterwards the
// deadline applies again.
func withErasureFault(t *testing.T, brokers int32, volumes int, fault func(w *erasureWorld, doomed *ledgerTopic), settings ...string) {
	t.Helper()
	o := simOptions{brokers: brokers, latency: likeS3, settings: append(settings, fmt.Sprint("store.volumes=", volumes))}
	withErasure(t, o, newTally(), func(w *erasureWorld) {
		w.create(&ledgerTopic{name: "permanent", partitions: int32(volumes)})
		doomed := w.create(&ledgerTopic{name: "doomed", partitions: int32(volumes)})[0].topic
		w.watch(15 * time.Second) // the volumes spread
		w.writeAll()
		w.upSince = time.Now().Add(season)
		fault(w, doomed)
		w.c.onCall(nil)
		w.c.onStore(nil)
		w.c.heal(everyBroker)
		w.upSince, w.lastFault = time.Now(), time.Now()
		w.settle()
	})
}

// TestErasureWaitsForLaggingVolume deletes a topic while a broker hears nothing from the controller. The rounds of its
// volume find no garbage. The deadline is so short that several pass before the cluster overcomes the fault.
func TestErasureWaitsForLaggingVolume(t *testing.T) {
	withErasureFault(t, 2, 2, func(w *erasureWorld, doomed *ledgerTopic) {
		controller := w.k.locate(toController())
		w.c.onCall(func(call peerCall) peers.Fault { return peers.Fault{LoseResponse: call.to == controller} })
		w.k.routes[toAnyBroker()] = controller
		w.deleteTopic(doomed)
		w.watch(30 * time.Second)
	}, "log.erase.deadline.ms=8000", "store.delete.delay.ms=0")
}

// TestErasureWithControllerCutOff cuts the controller off when a round writes a checkpoint, and then deletes a topic.
func TestErasureWithControllerCutOff(t *testing.T) {
	for _, from := range longtest.Or([]string{"store"}, []string{"store", "writes", "peers", "everything"}) {
		for _, volumes := range longtest.Or([]int{3}, []int{1, 3}) {
			t.Run(fmt.Sprint(from, volumes), func(t *testing.T) {
				withErasureFault(t, 3, volumes, func(w *erasureWorld, doomed *ledgerTopic) { cutOffInRound(w, doomed, from) })
			})
		}
	}
}

func cutOffInRound(w *erasureWorld, doomed *ledgerTopic, from string) {
	controller := w.k.locate(toController())
	cut := map[string]func(int32){"store": w.c.cutStore, "writes": func(int32) {}, "peers": w.c.cutPeers, "everything": w.c.freeze}[from]
	w.trim(w.logs[0])
	var reached atomic.Bool
	w.c.onStore(func(r storeRequest) error {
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
	w.watchUntil("a round", reached.Load)
	// Without heartbeats, the broker looks stopped, so the reported time cannot cover its disk. The deadline does.
	if from != "peers" {
		w.unreported, w.k.routes[toAnyBroker()] = controller, controller%3+1
	} else {
		w.k.routes[toAnyBroker()] = controller
	}
	w.watch(20 * time.Second)
	w.deleteTopic(doomed)
	w.watch(eraseDeadline / 2)
	w.unreported = 0
	w.checkErased("half a deadline after the cut")
	w.watch(eraseDeadline / 2)
}

// TestErasureWithFrequentTakeovers gives each owner less time than lies between two rounds.
func TestErasureWithFrequentTakeovers(t *testing.T) {
	withErasure(t, simOptions{brokers: 1, latency: likeS3}, newTally(), func(w *erasureWorld) {
		w.work()
		for range 8 {
			w.c.kill(1)
			w.restart(1)
			w.watch(eraseDeadline / 6)
		}
		if e := w.reported(); e.Before == nil || e.Overdue || w.confirmed < len(w.removed) {
			t.Error(e.Summary())
		}
	})
}

// TestErasureAfterLongOutage checks that the cluster recovers after all brokers have abandoned their volumes.
func TestErasureAfterLongOutage(t *testing.T) {
	withErasureFault(t, 2, 2, func(w *erasureWorld, doomed *ledgerTopic) {
		w.deleteTopic(doomed)
		w.c.cutStore(1)
		w.c.cutStore(2)
		w.watch(eraseDeadline * 2 / 3)
		if n := len(w.c.logged("after a long outage of the store")); n != 2 {
			t.Errorf("%d volumes were abandoned", n)
		}
		w.c.heal(everyBroker)
		w.c.within(recoveryMax, "read after the outage", func() error { w.compareAll(); return nil })
	})
}

// TestErasureAfterFailedTakeover lets a broker replay the log into its local copy, and then fail to write.
func TestErasureAfterFailedTakeover(t *testing.T) {
	withErasureFault(t, 3, 1, func(w *erasureWorld, doomed *ledgerTopic) {
		var failing atomic.Int32
		w.c.onStore(func(r storeRequest) error {
			if r.op != "create" || !strings.HasPrefix(r.name, "log/") || r.broker == 1 {
				return nil
			}
			if len(w.c.logged(fmt.Sprintf(`[%d] level=INFO msg="this broker is taking over"`, r.broker))) > 0 {
				failing.CompareAndSwap(0, r.broker)
			}
			if failing.Load() == r.broker {
				return errors.New("connection reset")
			}
			return nil
		})
		w.write(w.k, w.logs[len(w.logs)-1], false) // no checkpoint has this batch
		w.c.kill(1)
		w.watchUntil("a takeover that copies records", func() (copied bool) {
			if id := failing.Load(); id != 0 {
				synctest.Wait()
				w.scanFiles(id, "/", func(_ string, data []byte) { copied = copied || strings.Contains(string(data), markPrefix) })
			}
			return copied
		})
		w.deleteTopic(doomed)
		w.watch(eraseLimit)
	})
}

func (w *erasureWorld) watchUntil(what string, done func() bool) {
	for start := time.Now(); !done(); w.watch(time.Second) {
		if time.Since(start) > eraseLimit {
			w.must(what, errors.New("it does not happen"))
		}
	}
}
