package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/measure"
	"ottla/test/cluster/sharecheck/history"
	"ottla/test/harness/faults"
)

const (
	// onceWorkers is the number of groups that are in use at a time. Their requests share fsyncs.
	onceWorkers = 100
	// onceBytesMax limits the resident memory of the broker, whatever the number of groups.
	onceBytesMax = 256 << 20
)

// useGroupsOnce measures the memory of a single broker while each of count groups accepts a record and is left.
func useGroupsOnce(ctx context.Context, s *faults.Servers, count int, out, problems io.Writer) int {
	clients := make([]*kgo.Client, onceWorkers)
	for i := range clients {
		clients[i] = newClient(s.Brokers)
		defer clients[i].Close()
	}
	created, err := kadm.NewClient(clients[0]).CreateTopic(ctx, 1, 1, nil, topic)
	if err == nil { // This creates __consumer_offsets.
		err = faults.Retry(ctx, settleMax, func(ctx context.Context) error {
			return kadm.NewClient(clients[0]).FindGroupCoordinators(ctx, "once").Error()
		})
	}
	if err != nil {
		return inconclusive(problems, err)
	}
	started := time.Now()
	peak := int64(0)
	for done := 0; done < count; {
		used := min(onceWorkers, count-done)
		if err := useGroups(ctx, clients[:used], created.ID, done); err != nil {
			return inconclusive(problems, err)
		}
		p, err := measure.ReadProcess(s.Pid(0))
		if err != nil {
			return inconclusive(problems, err)
		}
		done += used
		peak = max(peak, p.RSSBytes)
		if 10*done/count > 10*(done-used)/count {
			fmt.Fprintf(out, "%7d groups after %3.0f s: %3d MiB resident, %3d MiB at most, %.0f s of processor time\n",
				done, time.Since(started).Seconds(), p.RSSBytes>>20, peak>>20, p.CPU.Seconds())
		}
	}
	if peak > onceBytesMax {
		fmt.Fprintf(out, "the broker has used more than %d MiB\n", onceBytesMax>>20)
		return faults.CodeAnomalies
	}
	return 0
}

// useGroups uses a new group on each client. The groups start at the end of the log, so the record comes after their
// first fetch.
func useGroups(ctx context.Context, clients []*kgo.Client, id [16]byte, first int) error {
	ctx, cancel := context.WithTimeout(ctx, settleMax)
	defer cancel()
	each := func(step func(visitor, context.Context) error) error {
		errs := make([]error, len(clients))
		var steps sync.WaitGroup
		for i, client := range clients {
			steps.Go(func() { errs[i] = step(visitor{client.SeedBrokers()[0], fmt.Sprint("once-", first+i), id}, ctx) })
		}
		steps.Wait()
		return cmp.Or(errs...)
	}
	if err := each(visitor.join); err != nil {
		return fmt.Errorf("failed to join a group: %w", err)
	}
	if err := clients[0].ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); err != nil {
		return err
	}
	return each(visitor.acceptAndLeave)
}

// visitorID is the member id of each visitor. It is a UUID in Kafka's encoding.
const visitorID = "c2hhcmVjaGVjay1vbmNlIQ"

// visitor is the only member of a group.
type visitor struct {
	broker *kgo.Broker
	group  string
	topic  [16]byte
}

func (v visitor) heartbeat(ctx context.Context, epoch int32) (*kmsg.ShareGroupHeartbeatResponse, error) {
	req := kmsg.ShareGroupHeartbeatRequest{
		GroupID:              v.group,
		MemberID:             visitorID,
		MemberEpoch:          epoch,
		SubscribedTopicNames: []string{topic},
	}
	resp, err := req.RequestWith(ctx, v.broker)
	if err != nil {
		return nil, err
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

func (v visitor) fetch(
	ctx context.Context, epoch int32,
) (acquired []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord, err error) {
	req := kmsg.ShareFetchRequest{
		GroupID:           &v.group,
		MemberID:          new(visitorID),
		ShareSessionEpoch: epoch,
		MaxBytes:          1 << 20,
		MaxRecords:        1,
		BatchSize:         1,
		Topics: []kmsg.ShareFetchRequestTopic{
			{TopicID: v.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}},
		},
	}
	resp, err := req.RequestWith(ctx, v.broker)
	if err != nil {
		return nil, err
	}
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			acquired = p.AcquiredRecords
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return acquired, kerr.ErrorForCode(code)
}

// join waits for the assignment, and opens a share session.
func (v visitor) join(ctx context.Context) error {
	var epoch int32
	err := faults.Retry(ctx, settleMax, func(ctx context.Context) error {
		resp, err := v.heartbeat(ctx, epoch)
		if err != nil {
			return err
		}
		epoch = resp.MemberEpoch
		if resp.Assignment == nil || len(resp.Assignment.TopicPartitions) == 0 {
			return errors.New("no partition is assigned")
		}
		return nil
	})
	if err == nil {
		_, err = v.fetch(ctx, 0)
	}
	return err
}

func (v visitor) acceptAndLeave(ctx context.Context) error {
	acquired, err := v.fetch(ctx, 1)
	if err != nil || len(acquired) != 1 {
		return errors.Join(fmt.Errorf("the group %s has acquired %v instead of one record", v.group, acquired), err)
	}
	p := kmsg.ShareAcknowledgeRequestTopicPartition{
		AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			{
				FirstOffset:      acquired[0].FirstOffset,
				LastOffset:       acquired[0].LastOffset,
				AcknowledgeTypes: []int8{int8(history.Accept)},
			},
		},
	}
	req := kmsg.ShareAcknowledgeRequest{
		GroupID:           &v.group,
		MemberID:          new(visitorID),
		ShareSessionEpoch: -1,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{
			{TopicID: v.topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}},
		},
	}
	resp, err := req.RequestWith(ctx, v.broker)
	onePartition := err == nil && len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1
	if !onePartition || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return errors.Join(fmt.Errorf("the group %s has failed to accept its record: %+v", v.group, resp), err)
	}
	_, err = v.heartbeat(ctx, -1)
	return err
}
