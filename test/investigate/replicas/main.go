// Command replicas acts on all partitions of a topic on Apache Kafka, through the broker at ADDRESS:
//
//	replicas ADDRESS TOPIC assign ID...  starts a reassignment to these brokers
//	replicas ADDRESS TOPIC elect         makes the first replicas the leaders
//	replicas ADDRESS TOPIC synced ID...  fails unless exactly these brokers are in sync
//	replicas ADDRESS TOPIC write         appends a record to each with acks=1; that broker must be the leader
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/protocol/batch"
)

type partitions = []kmsg.MetadataResponseTopicPartition

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: replicas ADDRESS TOPIC assign|elect|synced|write [ID...]")
	}
	var ids []int32
	for _, arg := range os.Args[4:] {
		id, err := strconv.ParseInt(arg, 10, 32)
		if err != nil {
			log.Fatal(err)
		}
		ids = append(ids, int32(id))
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3], ids); err != nil {
		log.Fatal(err)
	}
}

func run(address, topic, action string, ids []int32) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.MaxVersions(kversion.V2_6_0()),
		kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	if err != nil {
		return err
	}
	defer client.Close()
	broker := client.SeedBrokers()[0] // The other brokers may be frozen.
	request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	metadata, err := request.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	if len(metadata.Topics) != 1 || len(metadata.Topics[0].Partitions) == 0 {
		return fmt.Errorf("topic %s has no partitions", topic)
	}
	all := metadata.Topics[0].Partitions
	switch action {
	case "assign":
		return assign(ctx, kadm.NewClient(client), topic, all, ids)
	case "elect":
		return elect(ctx, kadm.NewClient(client), topic, all)
	case "synced":
		return checkSynced(all, ids)
	case "write":
		return write(ctx, broker, topic, all)
	}
	return fmt.Errorf("unknown action %q", action)
}

func assign(ctx context.Context, admin *kadm.Client, topic string, all partitions, ids []int32) error {
	var request kadm.AlterPartitionAssignmentsReq
	for _, p := range all {
		request.Assign(topic, p.Partition, ids)
	}
	response, err := admin.AlterPartitionAssignments(ctx, request)
	return errors.Join(err, response.Error())
}

// elect fails until the metadata shows the result, so the caller repeats it.
func elect(ctx context.Context, admin *kadm.Client, topic string, all partitions) error {
	var pending kadm.TopicsSet
	for _, p := range all {
		if p.Leader != p.Replicas[0] {
			pending.Add(topic, p.Partition)
		}
	}
	if len(pending) == 0 {
		return nil
	}
	_, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, pending)
	return errors.Join(fmt.Errorf("%d partitions have another leader", len(pending[topic])), err)
}

func checkSynced(all partitions, ids []int32) error {
	slices.Sort(ids)
	for _, p := range all {
		slices.Sort(p.ISR)
		if p.Leader < 0 || !slices.Equal(p.ISR, ids) {
			return fmt.Errorf("partition %d has leader %d, and %v in sync", p.Partition, p.Leader, p.ISR)
		}
	}
	return nil
}

func write(ctx context.Context, leader *kgo.Broker, topic string, all partitions) error {
	now := time.Now().UnixMilli()
	header := batch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, MaxTimestamp: now}
	records, err := batch.Build(nil, header, batch.CodecNone, []batch.Record{{Timestamp: now}})
	if err != nil {
		return err
	}
	data := kmsg.ProduceRequestTopic{Topic: topic}
	for _, p := range all {
		part := kmsg.ProduceRequestTopicPartition{Partition: p.Partition, Records: records}
		data.Partitions = append(data.Partitions, part)
	}
	request := kmsg.ProduceRequest{Acks: 1, Topics: []kmsg.ProduceRequestTopic{data}}
	response, err := request.RequestWith(ctx, leader)
	if err != nil {
		return err
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return err
}
