package history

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
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// withErasure runs a script as the only step of a history with a generous deadline. The topics "permanent" and
// "doomed" have a partition in each volume.
func withErasure(t *testing.T, brokers, volumes int32, script func(*simHistory, *ledger.Topic), settings ...string) {
	t.Helper()
	plan := planHistory(0, historySetting{always: []string{"erasure"}, only: true})
	plan.features = append(plan.features, &historyFeature{
		name: "script",
		configure: func(h *simHistory, _ *rand.Rand, o *world.Options) {
			h.erasure.mild, h.erasure.deadline = true, ledger.GenerousDeadline
			o.Brokers, o.Single, o.Latency = brokers, false, world.LikeS3
			o.Settings = append(o.Settings, fmt.Sprint("store.volumes=", volumes),
				fmt.Sprint("log.erase.deadline.ms=", ledger.GenerousDeadline.Milliseconds()))
			o.Settings = append(o.Settings, settings...)
		},
	})
	step := historyStep{name: "script", kind: byOperator, do: func(h *simHistory, _ *rand.Rand) bool {
		h.addTopic(&ledger.Topic{Name: "permanent", Partitions: volumes})
		doomed := h.addTopic(&ledger.Topic{Name: "doomed", Partitions: volumes})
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
func withErasureFault(t *testing.T, brokers, volumes int32, fault func(*simHistory, *ledger.Topic), settings ...string) {
	t.Helper()
	withErasure(t, brokers, volumes, func(h *simHistory, doomed *ledger.Topic) {
		h.erasure.upSince = time.Now().Add(world.Day)
		fault(h, doomed)
		h.C.OnStore(nil)
		h.healBrokers()
		h.erasure.upSince, h.rested = time.Now(), time.Now()
		h.awaitErasure()
	}, settings...)
}

// writeEverywhere interleaves an idempotent producer, a committed and an aborted transaction in all partitions.
func (h *simHistory) writeEverywhere(topics ...*ledger.Topic) {
	write := func(name string, version int, p ledger.Place) {
		h.runApp(name, version, func(k *ledger.Client) error { return k.Write(p, 2) })
	}
	for _, t := range topics {
		for index := range t.Partitions {
			write("aborts", 1, ledger.Place{Topic: t, Index: index})
			write("the producer", 0, ledger.Place{Topic: t, Index: index})
			write("commits", 2, ledger.Place{Topic: t, Index: index})
		}
	}
	h.runApp("commits", 2, func(k *ledger.Client) error { return k.End(ledger.FateCommitted) })
	h.runApp("aborts", 1, func(k *ledger.Client) error { return k.End(ledger.FateAborted) })
}

// deleteAt deletes a topic through the given broker.
func (h *simHistory) deleteAt(id int32, t *ledger.Topic) {
	k := h.Client()
	defer k.Close()
	k.Routes[world.ToAnyBroker()] = id
	change := h.DeleteTopic(t)
	err := k.Retry(func() error {
		_, err := k.Try(world.ToAnyBroker(), world.DeleteTopicRequest(t.Name))
		if errors.Is(err, kerr.UnknownTopicOrPartition) { // from an earlier attempt
			return nil
		}
		return err
	})
	h.Conclude(change, err)
	h.Report("delete "+t.Name, err)
}

func (h *simHistory) watchErasureFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && !h.t.Failed(); h.checkPromise() {
		world.Elapse(min(ledger.ErasurePoll, time.Until(end)))
	}
}

func (h *simHistory) watchErasureUntil(what string, done func() bool) {
	for start := time.Now(); !done() && !h.t.Failed(); h.watchErasureFor(time.Second) {
		if time.Since(start) > h.eraseLimit() {
			h.Report(what, errors.New("it does not happen"))
		}
	}
}

func controllerID(c *world.Cluster) int32 {
	k := c.Client()
	defer k.Close()
	return k.Locate(world.ToController())
}

// TestErasureWaitsForLaggingVolume deletes a topic while a broker hears nothing from the controller. The rounds of its
// volume find no garbage. The deadline is so short that several pass before the cluster overcomes the fault.
func TestErasureWaitsForLaggingVolume(t *testing.T) {
	longtest.Slow(t)
	withErasureFault(t, 2, 2, func(h *simHistory, doomed *ledger.Topic) {
		controller := controllerID(h.C)
		h.C.OnCall(func(call world.PeerCall) peers.Fault { return peers.Fault{LoseResponse: call.To == controller} })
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
				withErasureFault(t, 3, volumes, func(h *simHistory, doomed *ledger.Topic) {
					cutOffInRound(h, doomed, from)
				})
			})
		}
	}
}

func cutOffInRound(h *simHistory, doomed *ledger.Topic, from string) {
	controller := controllerID(h.C)
	cut := map[string]func(int32){
		"store": h.C.CutStore, "writes": func(int32) {}, "peers": h.C.CutPeers, "everything": h.C.Freeze,
	}[from]
	h.deleteRecordsBelow(ledger.Place{Topic: h.topicNamed("permanent"), Index: 0}, 3)
	var reached atomic.Bool
	h.C.OnStore(func(r world.StoreRequest) error {
		if r.Broker != controller || r.Op == "get" || r.Op == "list" {
			return nil
		}
		if r.Op == "create" && strings.HasPrefix(r.Name, "base/") && !reached.Swap(true) {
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
	h.watchErasureFor(ledger.GenerousDeadline / 2)
	searched := h.erasure.searched
	h.erasure.unreported, h.erasure.searched = 0, time.Time{}
	h.confirmErased(searched, "half a deadline has passed since the cut")
	h.watchErasureFor(ledger.GenerousDeadline / 2)
}

// TestErasureWithFrequentTakeovers gives each owner less time than lies between two rounds.
func TestErasureWithFrequentTakeovers(t *testing.T) {
	longtest.Slow(t)
	withErasure(t, 1, 1, func(h *simHistory, doomed *ledger.Topic) {
		h.deleteRecordsBelow(ledger.Place{Topic: h.topicNamed("permanent"), Index: 0}, 3)
		h.deleteAt(1, doomed)
		removed := time.Now()
		for range 8 {
			h.C.Kill(1)
			h.C.Start(1)
			h.C.AwaitServing(1)
			h.rested = time.Now()
			h.watchErasureFor(ledger.GenerousDeadline / 6)
		}
		if before := h.checkPromise(); !before.After(removed) {
			t.Errorf("the time of erasure is %v, want one after %v", before, removed)
		}
	})
}

// TestErasureAfterLongOutage checks that the cluster recovers after all brokers have abandoned their volumes.
func TestErasureAfterLongOutage(t *testing.T) {
	longtest.Slow(t)
	withErasureFault(t, 2, 2, func(h *simHistory, doomed *ledger.Topic) {
		h.deleteAt(1, doomed)
		h.C.CutStore(1)
		h.C.CutStore(2)
		h.watchErasureFor(ledger.GenerousDeadline * 2 / 3)
		if n := len(h.C.Logged("after a long outage of the store")); n != 2 {
			t.Errorf("%d volumes were abandoned", n)
		}
		h.C.Heal(world.EveryBroker)
		h.C.Within(world.RecoveryMax, "read after the outage", func() error { h.auditAll(); return nil })
	})
}

// TestErasureAfterFailedTakeover lets a broker replay the log into its local copy, and then fail to write.
func TestErasureAfterFailedTakeover(t *testing.T) {
	longtest.Slow(t)
	withErasureFault(t, 3, 1, func(h *simHistory, doomed *ledger.Topic) {
		var failing atomic.Int32
		h.C.OnStore(func(r world.StoreRequest) error {
			if r.Op != "create" || !strings.HasPrefix(r.Name, "log/") || r.Broker == 1 {
				return nil
			}
			if len(h.C.Logged(fmt.Sprintf(`[%d] level=INFO msg="this broker is taking over"`, r.Broker))) > 0 {
				failing.CompareAndSwap(0, r.Broker)
			}
			if failing.Load() == r.Broker {
				return errors.New("connection reset")
			}
			return nil
		})
		// No checkpoint has this batch.
		h.runApp("the producer", 0, func(k *ledger.Client) error { return k.Write(ledger.Place{Topic: doomed, Index: 0}, 1) })
		h.C.Kill(1)
		h.watchErasureUntil("a takeover that copies records", func() bool {
			found := ledger.FoundMarks{}
			if id := failing.Load(); id != 0 {
				synctest.Wait()
				h.Report("search the files", found.SearchFiles(id, h.C.DiskOf(id), "/"))
			}
			return len(found) > 0
		})
		h.deleteAt(2, doomed)
		h.watchErasureFor(h.eraseLimit())
	})
}
