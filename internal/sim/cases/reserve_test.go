package cases

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

const reserveBytes = 1000

// leaveFree gives each broker the free space, waits until all have reacted, and checks the metrics of the two stages.
func leaveFree(c *world.Cluster, bytes int64, recordsStop, groupsStop bool) {
	c.T.Helper()
	for _, id := range c.IDs() {
		c.LeaveFree(id, bytes)
	}
	world.Elapse(40 * time.Second)
	scraped := c.Scrape()
	stages := map[string]bool{"ottla_log_appends_refused": recordsStop, "ottla_log_state_appends_refused": groupsStop}
	for name, want := range stages {
		if sum, found := scraped.Sum(name); !found || (sum > 0) != want {
			c.T.Errorf("with %d free bytes, %s is %v", bytes, name, sum)
		}
	}
}

// wantFailure fails the test if the step succeeds within a few seconds.
func wantFailure(k *ledger.Client, what string, step func() error) {
	k.C.T.Helper()
	patience := k.Patience
	k.Patience = 3 * time.Second
	if err := step(); err == nil {
		k.C.T.Errorf("%s succeeded", what)
	}
	k.Patience = patience
}

// TestConsumersUseTheReserve lowers the free space of all brokers past each limit, and raises it again.
func TestConsumersUseTheReserve(t *testing.T) {
	t.Parallel()
	settings := slices.Concat(ledger.QueueSettings, []string{
		fmt.Sprint("log.free.disk.min.bytes=", reserveBytes), "offsets.topic.num.partitions=2",
		"transaction.state.log.num.partitions=2", world.MetricsSetting,
	})
	for _, o := range []world.Options{
		{Brokers: 1, Single: true, Settings: settings},
		{Brokers: 2, Settings: append([]string{"store.volumes=2"}, settings...)},
	} {
		world.Simulate(t, o, func(_ *testing.T, c *world.Cluster) { useReserve(c) })
	}
}

func useReserve(c *world.Cluster) {
	l := &ledger.Ledger{C: c}
	q := l.QueueClient("workers", &ledger.Topic{Name: "jobs", Partitions: 2})
	letters := q.DeadLetters("dlq.jobs", 1)
	orders := ledger.Place{Topic: &ledger.Topic{Name: "orders", Partitions: 1}}
	app := l.Transactional("app", 1)
	defer app.Close()
	commit := func() error { return app.Commit(orders.Topic) }
	q.Run(q.EnsureTopic, q.FromEarliest, letters.Create, letters.Use, q.Join, q.Fill)
	q.Run(func() error { return app.Create(orders.Topic) }, app.Init, func() error { return app.Write(orders, 1) })

	leaveFree(c, reserveBytes*9/10, true, false)
	wantFailure(q.Client, "a record in the reserve", q.Fill)
	k := q.Consumer(0)
	k.Mixed = true // It rejects a record.
	q.Run(q.Join, k.Hold, k.Acknowledge, letters.CheckConfirmed)

	leaveFree(c, reserveBytes*6/10, true, false)
	q.Run(commit, func() error { return app.CheckOffset(orders.Topic) }, q.Join, q.Drain, letters.CheckAll)
	q.Run(func() error { return app.End(ledger.FateCommitted) }, func() error {
		world.Elapse(5 * time.Second)
		x, err := app.Consume(orders)
		if err == nil && (x.Stable != x.End || len(x.Records) == 0) {
			err = fmt.Errorf("%d records are readable, up to offset %d of %d", len(x.Records), x.Stable, x.End)
		}
		return err
	})

	leaveFree(c, reserveBytes*4/10, true, true)
	wantFailure(app, "a commit in the last half of the reserve", commit)
	if len(c.Logged("groups, queues and transactions have stopped")) == 0 {
		c.T.Error("the log does not report that groups have stopped")
	}

	leaveFree(c, 1<<40, false, false)
	q.Run(commit, q.Join, q.Work, q.Drain)
}
