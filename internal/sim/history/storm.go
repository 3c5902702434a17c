package history

import (
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// An application leaks producers until their state no longer fits into the table in memory.

const (
	stormTopic = "storm"
	// stormProducers exceeds the 3,840 entries that the table has with the smallest budget.
	stormProducers = 4200
	// stormWave is how many producers send their requests together.
	stormWave = 100
	// crossedHotTable counts the retries that were recognised by state which had left that table.
	crossedHotTable = "limits: retries of producers that were evicted from memory"
)

func init() {
	addFeature(historyFeature{
		name:  "producer storms",
		share: 0.08,
		needs: []string{"producers"},
		start: func(h *simHistory, _ *rand.Rand) {
			h.addTopic(&ledger.Topic{Name: stormTopic, Partitions: 1, Reserved: true})
		},
		steps: []historyStep{
			{name: "leak producers", kind: byApplication, weight: 2, do: (*simHistory).leakProducers},
		},
	})
}

// leakProducers happens once in a history. The first producers then repeat their batches, which must keep their
// offsets.
func (h *simHistory) leakProducers(*rand.Rand) bool {
	p := ledger.Place{Topic: h.topicNamed(stormTopic)}
	if h.faulty || len(p.Topic.Records) > 0 || !h.Exists(p.Topic) {
		return false
	}
	h.say("an application creates %d producers, each of which writes one record to %v", stormProducers, p)
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	var all []ledger.Batch
	for len(all) < stormProducers {
		wave, err := prepareWave(k, p)
		if err == nil {
			err = k.Send(wave)
		}
		if err != nil {
			h.Report("a leaking application", err)
			return true
		}
		all = append(all, wave...)
	}
	before, _ := h.C.Scrape().Sum("ottla_producer_lookups_total", "outcome=cold_hit")
	h.Report("the retries of a leaking application", k.Send(all[:2*stormWave]))
	after, _ := h.C.Scrape().Sum("ottla_producer_lookups_total", "outcome=cold_hit")
	h.tally.add(crossedHotTable, int(after-before))
	return true
}

// prepareWave returns the first batches of new producers.
func prepareWave(k *ledger.Client, p ledger.Place) (wave []ledger.Batch, err error) {
	var req kmsg.Request = &kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1}
	var responses []kmsg.Response
	err = k.Retry(func() error {
		id, err := k.LookUp(p.Route())
		if err != nil {
			return err
		}
		responses, err = k.Pipeline(id, slices.Repeat([]kmsg.Request{req}, stormWave)...)
		for _, resp := range responses {
			if err == nil {
				err = world.ErrorIn(resp)
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, resp := range responses {
		r := resp.(*kmsg.InitProducerIDResponse)
		k.Pid = r.ProducerID
		k.Epoch = r.ProducerEpoch
		k.Sequences = map[ledger.Place]int32{}
		wave = append(wave, k.Prepare(p, 1)...)
	}
	return wave, nil
}
