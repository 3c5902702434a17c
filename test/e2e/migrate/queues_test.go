//go:build e2e

package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

// queueBatches is the number of batches of jobs in each queue.
const queueBatches = 10

// queuesFromKafka moves share groups. Each has a topic of its own name.
func queuesFromKafka(t *trial) {
	const drained, transacted, backlog, jobs = "drained", "transacted", "backlog", queueBatches * batchRecords
	source := t.connectKafka(t.launchKafka("kafka", harness.KafkaOptions{}))
	target := t.startOttla("target", keepAll...)
	for _, queue := range []string{drained, backlog} {
		source.createQueue(queue)
		source.fill(queue, queueBatches)
		got := source.work(queue, jobs-1)
		t.Require(len(got) == jobs, "the worker of %s has received the offsets %v", queue, got)
		start := source.awaitLag(queue, 0)
		t.Logf("Kafka reports the start offset %d and no lag for %s, whose %d jobs are complete", start, queue, jobs)
	}
	source.transactJobs(transacted)
	source.fill(backlog, 1)
	start := source.awaitLag(backlog, batchRecords)
	t.Require(start < jobs, "Kafka now reports the exact start offset, so this part no longer tests an older one")
	target.migrate("start", "--from", source.bootstrap(), "--topics", drained+","+transacted+","+backlog)

	for _, queue := range []string{drained, transacted} {
		target.migrate("finish", "--topics", queue)
		target.fill(queue, 1)
		end := source.ends(queue)[0]
		target.requireJobs(queue, end, end+batchRecords)
	}

	repeats := fmt.Sprintf("may repeat up to %d completed jobs? of backlog-0", jobs-start)
	target.refuses(repeats, "finish", "--topics", backlog)
	printed := target.migrate("finish", "--topics", backlog, "--accept", "offsets")
	t.Require(matches(repeats, printed), "the output does not match %q", repeats)
	target.requireJobs(backlog, start, jobs+batchRecords)
}

// createQueue creates a topic, and lets the share group of the same name start at its first record.
func (s *side) createQueue(name string) {
	s.create(name, 1)
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
		},
	}}}
	resp, err := req.RequestWith(s.Ctx, s.client)
	s.Must(err)
	s.Must(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

// transactJobs creates a queue whose log ends with the marker of a transaction, and completes its jobs.
func (s *side) transactJobs(queue string) {
	s.createQueue(queue)
	producer := s.newClient(kgo.TransactionalID(queue))
	defer producer.Close()
	last := &kgo.Record{Topic: queue}
	s.Must(producer.BeginTransaction(), producer.ProduceSync(s.Ctx, &kgo.Record{Topic: queue}, last).FirstErr(),
		producer.EndTransaction(s.Ctx, kgo.TryCommit))
	s.awaitOffsets(queue, latest, []int64{last.Offset + 2})
	s.work(queue, last.Offset)
	s.Logf("Kafka reports the start offset %d and no lag for %s", s.awaitLag(queue, 0), queue)
}

// work accepts the jobs of a queue up to the offset last, and returns their offsets.
func (s *side) work(queue string, last int64) (offsets []int64) {
	client := s.newClient(kgo.ShareGroup(queue), kgo.ConsumeTopics(queue), kgo.ShareMaxRecords(batchRecords),
		kgo.FetchMaxWait(time.Second))
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.Ctx, waitMax)
	defer cancel()
	for !slices.Contains(offsets, last) {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			offsets = append(offsets, r.Offset)
			r.Ack(kgo.AckAccept)
		})
		s.Must(ctx.Err(), client.FlushAcks(ctx))
	}
	return offsets
}

// requireJobs fails unless a worker receives exactly the offsets in [from, to).
func (s *side) requireJobs(queue string, from, to int64) {
	got := s.work(queue, to-1)
	s.Require(slices.Min(got) == from && int64(len(got)) == to-from,
		"the worker of %s has received the offsets %v, want %d to %d", queue, got, from, to-1)
	s.Logf("the worker of %s has continued with the offsets %v", queue, got)
}

// awaitLag waits until a queue has the lag, and returns its start offset.
func (s *side) awaitLag(queue string, lag int64) (start int64) {
	s.Await("the lag of "+queue, func() error {
		req := &kmsg.DescribeShareGroupOffsetsRequest{
			Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: queue}},
		}
		resp, err := req.RequestWith(s.Ctx, s.client)
		if err != nil {
			return err
		}
		for _, t := range resp.Groups[0].Topics {
			for _, p := range t.Partitions {
				start = p.StartOffset
				return errors.Join(kerr.ErrorForCode(p.ErrorCode), e2e.Unless(p.Lag == lag, "it is %d, not %d", p.Lag, lag))
			}
		}
		return fmt.Errorf("the group has no partition: %+v", resp.Groups[0])
	})
	return start
}

// queueStart returns the start offset of a queue, or -1.
func (s *side) queueStart(queue string) (start int64) {
	s.Await("the start of "+queue, func() error {
		req := &kmsg.DescribeShareGroupOffsetsRequest{
			Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: queue}},
		}
		resp, err := req.RequestWith(s.Ctx, s.client)
		if err != nil {
			return err
		}
		start = -1
		for _, t := range resp.Groups[0].Topics {
			start = t.Partitions[0].StartOffset
			err = kerr.ErrorForCode(t.Partitions[0].ErrorCode)
		}
		return errors.Join(err, kerr.ErrorForCode(resp.Groups[0].ErrorCode))
	})
	return start
}

func (s *side) groupSetting(group, key string) (value string) {
	s.Await("the settings of "+group, func() error {
		req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, ConfigNames: []string{key}}}}
		resp, err := req.RequestWith(s.Ctx, s.client)
		if err != nil {
			return err
		}
		for _, c := range resp.Resources[0].Configs {
			value = key + "=" + *c.Value
		}
		return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	})
	return value
}
