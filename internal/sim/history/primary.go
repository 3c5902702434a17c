package history

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// baseFeature is on in every history.
const baseFeature = "time"

// worldSettings make the brokers' background work take seconds instead of minutes.
var worldSettings = []string{
	"store.delete.delay.ms=10000", "log.retention.check.interval.ms=10000", "log.segment.delete.delay.ms=1000",
	"log.cleaner.backoff.ms=5000", "log.cleaner.dedupe.buffer.size=1048576", reserveSetting,
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
	"offsets.retention.check.interval.ms=10000",
	world.MetricsSetting,
}

func init() {
	addFeature(historyFeature{
		name:  baseFeature,
		order: -100,
		configure: func(h *simHistory, rng *rand.Rand, o *world.Options) {
			o.Brokers = 1
			o.Single = true
			o.Settings = slices.Clone(worldSettings)
			o.Start = world.HistoryStart
			h.drawOffsetRetention(rng, o)
		},
		start: func(h *simHistory, _ *rand.Rand) {
			h.startResuming()
			h.addTopic(&ledger.Topic{Name: "orders", Partitions: 3})
		},
		steps: []historyStep{
			{name: "wait", kind: byOperator, weight: 3, do: (*simHistory).wait},
			{
				name:   "rest",
				kind:   byOperator,
				weight: 3,
				do: func(h *simHistory, _ *rand.Rand) bool {
					h.rest()
					return true
				},
			},
		},
		endFaults: (*simHistory).healBrokers,
		recover:   (*simHistory).awaitBrokers,
		check:     (*simHistory).resumeApplications,
	})
	addFeature(historyFeature{
		name:  "cluster",
		order: -90,
		share: 0.2,
		configure: func(_ *simHistory, rng *rand.Rand, o *world.Options) {
			o.Brokers = oneOf[int32](rng, 2, 2, 3)
			o.Single = false
			o.Latency = world.LikeS3
			o.Settings = append(o.Settings, fmt.Sprint("store.volumes=", oneOf(rng, 1, 2, 3, 3)))
		},
	})
	addFeature(historyFeature{
		name:  "days",
		steps: []historyStep{{name: "days pass", kind: byOperator, weight: 1, do: (*simHistory).passDays}},
	})
	addFeature(historyFeature{
		name: "crashes",
		steps: []historyStep{
			{name: "crash", kind: byFault, weight: 2, do: (*simHistory).crash},
			{name: "restart", kind: byOperator, weight: 2, do: (*simHistory).restartBrokers},
		},
	})
}

// addTopic creates a topic on the primary. There must be no fault.
func (h *simHistory) addTopic(t *ledger.Topic) *ledger.Topic {
	k := h.Client()
	defer k.Close()
	h.topics = append(h.topics, t)
	h.Report("create the topic "+t.Name, k.Create(t))
	return t
}

func (h *simHistory) topicNamed(name string) *ledger.Topic {
	for _, t := range h.topics {
		if t.Name == name {
			return t
		}
	}
	return nil
}

// anyPlace returns a partition of a topic that surely exists, and that all applications may use.
func (h *simHistory) anyPlace(rng *rand.Rand) (p ledger.Place, found bool) {
	usable := slices.DeleteFunc(slices.Clone(h.topics), func(t *ledger.Topic) bool {
		return t.Reserved || !h.Exists(t)
	})
	if len(usable) == 0 {
		return ledger.Place{}, false
	}
	return ledger.AnyPlace(rng, usable), true
}

func (h *simHistory) wait(rng *rand.Rand) bool {
	d := oneOf(rng, 3*time.Second, 8*time.Second, 20*time.Second, 45*time.Second)
	h.say("%v pass", d)
	world.Elapse(d)
	return true
}

// shortestPause is the least time that passDays skips. No other step takes half as long.
const shortestPause = 2 * time.Hour

// passDays has all brokers of all sites down meanwhile, because their heartbeats cost processor time. Records,
// segments, producers and stored times really become old, but no process does.
func (h *simHistory) passDays(rng *rand.Rand) bool {
	h.restWithoutResuming()
	pause := oneOf(rng, shortestPause, world.Day, 3*world.Day, 3*world.Day, 10*world.Day, 10*world.Day, 91*world.Day)
	h.say("%.2g days pass", pause.Hours()/24)
	running := map[*world.Cluster][]int32{}
	for _, c := range h.sites {
		running[c] = slices.DeleteFunc(c.IDs(), func(id int32) bool { return !c.IsRunning(id) })
		for _, id := range running[c] {
			c.Terminate(id)
		}
	}
	for _, c := range h.sites {
		c.AwaitExits()
	}
	h.Disrupt()
	h.C.Skip(pause)
	h.AbortOpenTransactions()
	for _, c := range h.sites {
		for _, id := range running[c] {
			c.Start(id)
		}
	}
	h.rested = time.Now()
	h.rest()
	return true
}

func (h *simHistory) crash(rng *rand.Rand) bool { return h.crashBroker(rng, oneOf(rng, h.C.IDs()...)) }

// crashBroker reports false if the broker is already down.
func (h *simHistory) crashBroker(rng *rand.Rand, id int32) bool {
	if !h.C.IsRunning(id) {
		return false
	}
	switch kind := rng.IntN(3); {
	case kind == 0 && h.C.O.Single:
		h.say("the broker loses power")
		h.C.LosePower(id, rng.Float64())
	case kind == 0:
		h.say("broker %d dies, and its disk is lost", id)
		h.C.Kill(id)
		h.C.LoseDisk(id)
	default:
		h.say("broker %d dies", id)
		h.C.Kill(id)
	}
	if h.C.O.Single || rng.IntN(2) == 0 { // A service manager starts it.
		world.Elapse(time.Second)
		h.C.Start(id)
	}
	return true
}

func (h *simHistory) restartBrokers(rng *rand.Rand) bool {
	if h.faulty {
		return false
	}
	id := oneOf(rng, h.C.IDs()...)
	h.say("the operator restarts broker %d", id)
	h.faulty = true // for requests that are on their way
	h.C.Stop(id)
	h.C.Start(id)
	return true
}

// healBrokers ends the faults that any feature may have injected into the primary.
func (h *simHistory) healBrokers() {
	h.C.OnCall(nil)
	h.C.EndRefusals()
	h.C.Store.SetFaults(0, 0, 0)
	h.C.Heal(world.EveryBroker)
}

// awaitBrokers starts the brokers that are down, as a service manager would. A broker gives up a startup without the
// store after 30 s, and takes a moment to exit.
func (h *simHistory) awaitBrokers() {
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	for _, id := range h.C.IDs() {
		h.Report(fmt.Sprint("broker ", id), k.Retry(func() error {
			h.startBrokersThatAreDown() // A drained broker has no listener while all others are down.
			if h.C.Process(id).Stopping.Err() != nil {
				return errors.New("the broker does not exit")
			}
			_, err := k.At(id, world.MetadataRequest())
			return err
		}))
	}
}

func (h *simHistory) startBrokersThatAreDown() {
	for _, id := range h.C.IDs() {
		h.C.Start(id)
	}
}
