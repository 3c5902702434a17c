package cases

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
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// spreadTopic creates a topic with a partition in each volume, and returns their leaders once these are balanced.
func spreadTopic(l *ledger.Ledger, name string, volumes int32) (t *ledger.Topic, leaders []int32) {
	t, k := &ledger.Topic{Name: name, Partitions: volumes}, l.Client()
	defer k.Close()
	l.C.Within(5*time.Minute, "growth", func() error { return world.GrownTo(l.C.Store, uint32(volumes)) })
	l.Report("create a topic", k.Create(t))
	l.C.Within(5*time.Minute, "balance", func() error {
		resp, err := k.At(1, world.MetadataRequest(name))
		if leaders = nil; err != nil {
			return err
		}
		for _, p := range resp.(*kmsg.MetadataResponse).Topics[0].Partitions {
			leaders = append(leaders, p.Leader)
		}
		return world.CheckBalance(l.C.IDs(), leaders)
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
		requests := float64(world.SumOf(many[i].Requests)) / float64(world.SumOf(few[i].Requests))
		calls := float64(world.SumOf(many[i].Calls)) / float64(world.SumOf(few[i].Calls))
		t.Logf("%s, in a minute: %.2f times the requests and %.2f times the calls\n 3 brokers: %v\n12 brokers: %v", state, requests, calls, few[i], many[i])
		// The controller's calls to itself are not counted, so its callers grow from 2 to 11. 5 % are for chance.
		if linear := requests <= 1.05*48/12 && calls <= 1.05*11/2; !linear {
			t.Errorf("%s: the traffic grows faster than the cluster", state)
		}
	}
}

// measureTraffic returns the counts of an idle and of a busy minute, with four volumes on each broker.
func measureTraffic(t *testing.T, brokers int32) (counts [2]world.Counts) {
	volumes := 4 * brokers
	o := world.Options{Brokers: brokers, Latency: world.LikeS3}
	for _, key := range []string{"store.volumes", "offsets.topic.num.partitions", "transaction.state.log.num.partitions"} {
		o.Settings = append(o.Settings, fmt.Sprint(key, "=", volumes))
	}
	world.Simulate(t, o, func(_ *testing.T, c *world.Cluster) {
		l := &ledger.Ledger{C: c}
		topic, leaders := spreadTopic(l, "t", volumes)
		var steps []func() error
		for i := range volumes {
			steps = append(steps, loadOfVolume(l, ledger.Place{Topic: topic, Index: i}, leaders))
		}
		world.Elapse(30 * time.Second)
		c.TakeCounts()
		world.Elapse(time.Minute)
		counts[0] = c.TakeCounts()
		var clients sync.WaitGroup
		for i, do := range steps {
			clients.Go(func() {
				const interval = 5 * time.Second
				world.Elapse(interval * time.Duration(i*5%len(steps)) / time.Duration(len(steps)))
				for range time.Minute/interval - 1 {
					next := time.After(interval)
					l.Report("load", do())
					<-next
				}
			})
		}
		world.Elapse(time.Minute)
		clients.Wait()
		counts[1] = c.TakeCounts()
		l.Audit(topic, true)
	})
	return counts
}

// loadOfVolume returns a step with a single-use producer, and a transaction with an offset that spans three brokers.
func loadOfVolume(l *ledger.Ledger, own ledger.Place, leaders []int32) func() error {
	volumes := own.Topic.Partitions
	writer, app := l.Client(), l.Transactional(ledger.NameInShard("app-", own.Index, volumes), 1+int(own.Index%2))
	writer.Lookups = int(own.Index)
	l.Report("producer id", app.Init())
	used, places := []int32{app.Locate(world.ToTransaction(*app.ID))}, []ledger.Place(nil)
	for i := own.Index; len(places) < 2; i = (i + 1) % volumes {
		if !slices.Contains(used, leaders[i]) {
			used, places = append(used, leaders[i]), append(places, ledger.Place{Topic: own.Topic, Index: i})
		}
	}
	if app.Group = ledger.NameInShard(*app.ID+"-", places[0].Index, volumes); app.Locate(world.ToGroup(app.Group)) != used[1] {
		l.Report("load", errors.New("the group is not in the volume of the partition with the same index"))
	}
	return func() error {
		return cmp.Or(writer.Init(), writer.Write(own, 3),
			app.Write(places[0], 1), app.Write(places[1], 1), app.CommitInTxn(own.Topic, 1), app.End(ledger.FateCommitted))
	}
}
