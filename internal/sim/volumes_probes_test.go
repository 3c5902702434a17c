package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file checks that the cluster of a volumeHistory serves, and that its volumes are balanced.

func (h *volumeHistory) addProbe(k *ledgerClient, to simRoute, writes bool, use func() error) {
	k.timeout = 3 * time.Second
	h.probes = append(h.probes, volumeProbe{k: k, to: to, use: use, writes: writes})
}

func (h *volumeHistory) createProbes() {
	for i := range int32(historyVolumes) {
		p, writer, consumer, app := ledgerPlace{h.plain, i}, h.client(), h.client(), h.client()
		h.report("producer id of a probe", writer.init())
		h.addProbe(writer, p.route(), true, func() error { return writer.write(p, 1) })
		consumer.group, h.members = nameInShard("probe-", i, historyVolumes), append(h.members, consumer)
		h.addProbe(consumer, toGroup(consumer.group), true, func() error {
			return cmp.Or(consumer.checkOffset(h.plain), consumer.commit(h.plain))
		})
		app.id = &consumer.group
		h.addProbe(app, toTransaction(*app.id), true, app.init)
	}
	for _, t := range h.lasting[1:] {
		for i := range t.partitions {
			k, p := h.client(), ledgerPlace{t, i}
			h.addProbe(k, p.route(), false, func() error { _, err := k.request(p.route(), earliestRequest(p)); return err })
		}
	}
}

// probeAll requires that all partitions and coordinators serve within recoveryMax, and that a producer gets an id.
func (h *volumeHistory) probeAll(when string) {
	started, k := time.Now(), h.client()
	defer k.close()
	k.timeout = 3 * time.Second
	defer time.AfterFunc(time.Second, h.startAll).Stop()
	var probing sync.WaitGroup
	for _, p := range append(slices.Clone(h.probes), volumeProbe{k: k, to: toAnyBroker(), use: k.init}) {
		probing.Go(func() { h.report("probe "+when, p.within(2*recoveryMax, recoveryMax)) })
	}
	probing.Wait()
	h.c.note("all probes have returned after %v", time.Since(started))
	h.tally.raise("longest recovery in ms", int(time.Since(started).Milliseconds()))
}

// leadersAt returns a broker's metadata for the topic that has a partition in each volume. It checks that no leader
// epoch has two leaders, and returns an error if the broker lags behind an epoch that any broker has reported.
func (h *volumeHistory) leadersAt(k *ledgerClient, id int32) (leaders []int32, err error) {
	resp, err := k.at(id, metadataRequest(h.plain.name))
	if resp == nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range resp.(*kmsg.MetadataResponse).Topics[0].Partitions {
		key := [2]int32{p.Partition, p.LeaderEpoch}
		if leaders = append(leaders, p.Leader); p.Leader < 0 {
			continue
		}
		if other, known := h.leaders[key]; known && other != p.Leader {
			h.report("metadata", fmt.Errorf("partition %d has the leaders %d and %d in epoch %d", p.Partition, other, p.Leader, p.LeaderEpoch))
		}
		if h.leaders[key] = p.Leader; p.LeaderEpoch < h.epochs[p.Partition] {
			err = fmt.Errorf("broker %d has epoch %d for partition %d, after %d", id, p.LeaderEpoch, p.Partition, h.epochs[p.Partition])
		}
		h.epochs[p.Partition] = max(h.epochs[p.Partition], p.LeaderEpoch)
	}
	return leaders, err
}

// longestRest returns how long a broker may receive no volumes. That doubles each time that it is unfit or fails.
func (h *volumeHistory) longestRest() (rest time.Duration) {
	for _, id := range h.c.ids() {
		setbacks := len(h.c.logged(fmt.Sprintf(`[%d] level=WARN msg="this broker is unfit`, id))) +
			len(h.c.logged(fmt.Sprintf(`[%d] level=ERROR msg="failed to serve a volume`, id)))
		if setbacks > 1 {
			rest = max(rest, 30*time.Second<<min(setbacks-1, 6))
		}
	}
	return rest
}

// awaitBalance waits until all volumes are split and spread, and all brokers have reported the same owners, with the
// highest epochs, for several seconds. It takes that long until they have all noticed the end of a drain.
func (h *volumeHistory) awaitBalance() {
	k := h.client()
	defer k.close()
	k.patience = balanceMax + h.longestRest()
	var agreed []int32
	var since time.Time
	h.report("balance", k.retry(func() error {
		h.startAll()
		for _, id := range h.c.ids() {
			leaders, err := h.leadersAt(k, id)
			if err == nil {
				err = checkBalance(h.c.ids(), leaders[:h.volumes])
			}
			if err != nil || !slices.Equal(leaders, agreed) {
				agreed, since = leaders, time.Now()
				return cmp.Or(err, fmt.Errorf("broker %d has other leaders: %v", id, leaders))
			}
		}
		if time.Since(since) < 4*time.Second {
			return errors.New("the leaders keep changing")
		}
		return grownTo(h.c.store, h.volumes)
	}))
}
