package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
)

// spreadTopic creates a topic with a partition in each volume, and returns their leaders once these are balanced.
func (l *ledger) spreadTopic(name string, volumes int32) (t *ledgerTopic, leaders []int32) {
	t, k := &ledgerTopic{name: name, partitions: volumes}, l.client()
	defer k.close()
	l.c.within(5*time.Minute, "growth", func() error { return grownTo(l.c.store, uint32(volumes)) })
	l.report("create a topic", k.create(t))
	l.c.within(5*time.Minute, "balance", func() error {
		resp, err := k.at(1, metadataRequest(name))
		if leaders = nil; err != nil {
			return err
		}
		for _, p := range resp.(*kmsg.MetadataResponse).Topics[0].Partitions {
			leaders = append(leaders, p.Leader)
		}
		return checkBalance(l.c.ids(), leaders)
	})
	return t, leaders
}

// TestTrafficGrowsLinearly compares 48 volumes on 12 brokers with 12 on 3, idle and with the same load on each volume.
func TestTrafficGrowsLinearly(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("needs LONG_TESTS=1")
	}
	few, many := measureTraffic(t, 3), measureTraffic(t, 12)
	for i, state := range []string{"idle", "under load"} {
		requests := float64(sumOf(many[i].requests)) / float64(sumOf(few[i].requests))
		calls := float64(sumOf(many[i].calls)) / float64(sumOf(few[i].calls))
		t.Logf("%s, in a minute: %.2f times the requests and %.2f times the calls\n 3 brokers: %v\n12 brokers: %v", state, requests, calls, few[i], many[i])
		// The controller's calls to itself are not counted, so its callers grow from 2 to 11. 5 % are for chance.
		if linear := requests <= 1.05*48/12 && calls <= 1.05*11/2; !linear {
			t.Errorf("%s: the traffic grows faster than the cluster", state)
		}
	}
}

// measureTraffic returns the counts of an idle and of a busy minute, with four volumes on each broker.
func measureTraffic(t *testing.T, brokers int32) (counts [2]simCounts) {
	volumes := 4 * brokers
	o := simOptions{brokers: brokers, latency: likeS3}
	for _, key := range []string{"store.volumes", "offsets.topic.num.partitions", "transaction.state.log.num.partitions"} {
		o.settings = append(o.settings, fmt.Sprint(key, "=", volumes))
	}
	simulate(t, o, func(_ *testing.T, c *simCluster) {
		l := &ledger{c: c}
		topic, leaders := l.spreadTopic("t", volumes)
		var steps []func() error
		for i := range volumes {
			steps = append(steps, loadOfVolume(l, ledgerPlace{topic, i}, leaders))
		}
		elapse(30 * time.Second)
		c.takeCounts()
		elapse(time.Minute)
		counts[0] = c.takeCounts()
		var clients sync.WaitGroup
		for i, do := range steps {
			clients.Go(func() {
				const interval = 5 * time.Second
				elapse(interval * time.Duration(i*5%len(steps)) / time.Duration(len(steps)))
				for range time.Minute/interval - 1 {
					next := time.After(interval)
					l.report("load", do())
					<-next
				}
			})
		}
		elapse(time.Minute)
		clients.Wait()
		counts[1] = c.takeCounts()
		l.audit(topic, true)
	})
	return counts
}

// loadOfVolume returns a step with a single-use producer, and a transaction with an offset that spans three brokers.
func loadOfVolume(l *ledger, own ledgerPlace, leaders []int32) func() error {
	volumes := own.topic.partitions
	writer, app := l.client(), l.transactional(nameInShard("app-", own.index, volumes), 1+int(own.index%2))
	writer.lookups = int(own.index)
	l.report("producer id", app.init())
	used, places := []int32{app.locate(toTransaction(*app.id))}, []ledgerPlace(nil)
	for i := own.index; len(places) < 2; i = (i + 1) % volumes {
		if !slices.Contains(used, leaders[i]) {
			used, places = append(used, leaders[i]), append(places, ledgerPlace{own.topic, i})
		}
	}
	if app.group = nameInShard(*app.id+"-", places[0].index, volumes); app.locate(toGroup(app.group)) != used[1] {
		l.report("load", errors.New("the group is not in the volume of the partition with the same index"))
	}
	return func() error {
		return cmp.Or(writer.init(), writer.write(own, 3),
			app.write(places[0], 1), app.write(places[1], 1), app.commitInTxn(own.topic, 1), app.end(fateCommitted))
	}
}
