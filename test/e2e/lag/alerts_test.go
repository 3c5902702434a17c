//go:build e2e

package lag

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
)

const (
	stalledAlert      = "OttlaGroupStalled"
	nearAlert         = "OttlaGroupNearRetention"
	lostAlert         = "OttlaGroupLostRecords"
	deadLettersAlert  = "OttlaDeadLettersKeepComing"
	unsubscribedAlert = "OttlaGroupUnsubscribed"

	stoppedGroup, healthyGroup, failingGroup = "stopped", "healthy", "failing"

	// retention leaves time for a takeover between the first alert and the second.
	retention = 75 * time.Minute / speed
	// The stopped consumer has read this many records of each partition.
	readPerPartition = 4
)

// feed writes a record to some partition twice a second, until the trial ends.
func (t *trial) feed(topic string) {
	client := t.newClient(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	go func() {
		for timing.Sleep(t.Ctx, 500*time.Millisecond) {
			client.Produce(t.Ctx, &kgo.Record{Topic: topic}, nil) // The client retries without a limit.
		}
	}()
}

// consume passes records to process, until the trial ends.
func (t *trial) consume(process func(*kgo.Record), options ...kgo.Opt) {
	client := t.newClient(append(options, kgo.FetchMaxWait(500*time.Millisecond))...)
	go func() {
		for t.Ctx.Err() == nil {
			client.PollFetches(t.Ctx).EachRecord(process)
		}
	}()
}

func (t *trial) createShortLived(topic string) {
	t.ottla(fmt.Sprintf("topic create %s --partitions %d --set retention.ms=%d", topic, partitions,
		retention.Milliseconds()))
}

func (t *trial) startHealthyConsumer() {
	t.createShortLived("clicks")
	t.feed("clicks")
	t.consume(func(*kgo.Record) {}, kgo.ConsumerGroup(healthyGroup), kgo.ConsumeTopics("clicks"),
		kgo.AutoCommitInterval(time.Second))
}

func (t *trial) startFailingQueue() {
	t.ottla("topic create jobs")
	t.ottla("topic create dlq.jobs --set errors.deadletterqueue.group.enable=true")
	t.ottla("group alter " + failingGroup + " --set errors.deadletterqueue.topic.name=dlq.jobs")
	t.feed("jobs")
	t.consume(func(r *kgo.Record) { r.Ack(kgo.AckReject) }, kgo.ShareGroup(failingGroup), kgo.ConsumeTopics("jobs"))
}

func (t *trial) startStoppedConsumer() {
	t.createShortLived("events")
	t.produce("events", recordsPerPartition)
	t.commit(stoppedGroup, "events", partitions, readPerPartition)
	t.joinWithoutCommits(stoppedGroup, "events")
	t.Logf("the member of group %s stops reading a topic that keeps %s", stoppedGroup, retention)
}

// checkDeadListener runs an application with one group, and a consumer for each of two topics. One of them ends.
func (t *trial) checkDeadListener() {
	const group, dead, alive = "shop", "refunds", "purchases"
	t.ottla(fmt.Sprintf("topic create %s --partitions %d", dead, partitions))
	t.ottla("topic create " + alive)
	t.commit(group, dead, partitions, 0)
	t.feed(alive)
	t.consume(func(*kgo.Record) {}, kgo.ConsumerGroup(group), kgo.ConsumeTopics(alive),
		kgo.AutoCommitInterval(time.Second))
	listener := t.newClient(kgo.ConsumerGroup(group), kgo.ConsumeTopics(dead))
	t.awaitValue(fmt.Sprintf("ottla_group_active_members{group=%q}", group), 2)
	listener.Close()
	t.produce(dead, recordsPerPartition)
	t.awaitAlert(unsubscribedAlert, group)
	if fired := t.query(firing(".+", group)); len(fired) != 1 || fired[0].Labels["topic"] != dead {
		t.Fatalf("want only the early warning for %s, but got %v", dead, fired)
	}

	t.ottla("topic alter " + dead + " --set retention.ms=1000")
	t.awaitAlert(lostAlert, group)
	t.awaitValue(fmt.Sprintf("ottla_group_unsubscribed{group=%q, topic=%q}", group, dead), 1)
	t.awaitValue(fmt.Sprintf("sum(ottla_group_lost_records_total{group=%q})", group), partitions*recordsPerPartition)
	t.Logf("$ ottla group describe %s\n%s", group, strings.TrimSpace(t.ottla("group describe "+group)))
}

func firing(alert, group string) string {
	return fmt.Sprintf(`ALERTS{alertstate="firing", alertname=~%q, group=%q}`, alert, group)
}

func (t *trial) awaitAlert(alert, group string) {
	t.awaitSamples(firing(alert, group))
	t.Logf("%s fires for group %s", alert, group)
}

func (t *trial) awaitAlertEnd(alert, group string) {
	t.awaitValue("absent("+firing(alert, group)+")", 1)
	t.Logf("%s has cleared for group %s", alert, group)
}

func (t *trial) checkLoss() {
	const lost = partitions * (recordsPerPartition - readPerPartition)
	t.awaitValue(fmt.Sprintf("sum(ottla_group_lost_records_total{group=%q})", stoppedGroup), lost)
	t.Logf("the counter has %d lost records\n$ ottla group describe %s\n%s", lost, stoppedGroup,
		strings.TrimSpace(t.ottla("group describe "+stoppedGroup)))
}

// checkAlertHistory checks all alerts that have fired since the start.
func (t *trial) checkAlertHistory() {
	for _, group := range []string{healthyGroup, "finished", "marker", "memberless", "share"} {
		if fired := t.query("count_over_time(" + firing(".+", group) + "[1h])"); len(fired) > 0 {
			t.Fatalf("alerts have fired for a group that needs no action: %v", fired)
		}
	}
	t.awaitValue(fmt.Sprintf("count(ottla_group_lag_offsets{group=%q})", healthyGroup), 1)

	var starts []float64
	for _, alert := range []string{stalledAlert, nearAlert, lostAlert} {
		first := t.awaitSamples("min_over_time(timestamp(" + firing(alert, stoppedGroup) + ")[1h:1s])")
		starts = append(starts, first[0].value()-float64(t.began.Unix()))
	}
	if !slices.IsSorted(starts) {
		t.Fatalf("the alerts stalled, near and lost first fired after %.0f s, which is out of order", starts)
	}
	if again := t.query(firing(lostAlert, stoppedGroup)); len(again) > 0 {
		t.Fatalf("the old loss fires again after the broker was killed: %v", again)
	}
	t.Logf("the alerts stalled, near and lost first fired after %.0f s; healthy groups had none", starts)
}
