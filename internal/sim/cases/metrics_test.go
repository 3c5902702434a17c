package cases

import (
	"testing"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

func TestSeriesOfQueue(t *testing.T) {
	o := world.Options{Brokers: 2, Settings: append([]string{world.MetricsSetting, "store.volumes=2"}, ledger.QueueSettings...)}
	world.Simulate(t, o, func(t *testing.T, c *world.Cluster) {
		x := newVolumePair(c)
		q := x.QueueClient("workers", x.far.Topic)
		letters := q.DeadLetters("dlq.jobs", 1)
		q.Run(q.FromEarliest, letters.Create, letters.Use, q.Join, q.Fill)
		k := q.Consumer(x.far.Index)
		k.Mixed = true
		q.Run(k.Hold)
		if got, _ := c.Scrape().Sum("ottla_topic_records_out_total", "topic=t"); got != float64(len(k.Held)) {
			t.Errorf("%v records out, and %d were delivered", got, len(k.Held))
		}
		q.Run(k.Acknowledge, letters.CheckConfirmed)
		world.Elapse(time.Second)
		all := c.Scrape()
		written, _ := all.Sum("ottla_topic_records_in_total", "topic=dlq.jobs")
		if got, _ := all.Sum("ottla_group_dead_letters_total", "group=workers"); got != written || got == 0 {
			t.Errorf("%v dead letters, and their topic has %v records", got, written)
		}
	})
}
