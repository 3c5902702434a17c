package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/test/harness"
)

// The incident that walk.mjs resolves: one order has failed, and a group is stuck at it. Order n is at offset n/2 of
// partition n%2.
const (
	orderCount, failedOrder            = 100_000, 73_519
	orderTopic, retryTopic, stuckGroup = "checkout", "checkout-retry", "shipping"
	statusPaid, statusFailed           = 1, 2
	otherOffset                        = 49_000 // of the group, in the partition that is not stuck
)

var asAdmin = kgo.SASL(scram.Auth{User: "admin", Pass: "admin"}.AsSha512Mechanism())

// incident is a cluster that has the incident, and a console for a team behind nginx.
type incident struct{ name, broker, url string }

// order encodes a shop.Order without the code under test. Every note contains "failed", so that only a search by field
// finds the one order.
func order(id int, status byte, currency string) []byte {
	const note = "call if delivery failed"
	b := append(binary.AppendUvarint([]byte{1 << 3}, uint64(id)), 2<<3, status)
	b = append(append(b, 3<<3|2, byte(len(currency))), currency...)
	return append(append(b, 4<<3|2, byte(len(note))), note...)
}

func orderKey(id int) []byte { return fmt.Append(nil, "order-", id) }

// stageIncident prepares the incident on the cluster with the given SASL listener.
func (s *session) stageIncident(ctx context.Context, name, broker string) error {
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	var address string
	if err := harness.FreeAddresses(&address); err != nil {
		return err
	}
	console, err := s.start("console", "-b", broker, "--listen", address, "--behind-tls-proxy", "--hosts", proxyHost,
		"--allow-changes", "--proto-file", "test/e2e/console/order.proto",
		"--proto-type", orderTopic+"=shop.Order", "--proto-type", retryTopic+"=shop.Order")
	if err != nil {
		return err
	}
	if err := writeOrders(ctx, broker); err != nil {
		return fmt.Errorf("%s: failed to write the orders: %w", name, err)
	}
	if _, err := console.Await(ctx, "http://"); err != nil {
		return err
	}
	url, err := s.nginx(ctx, address)
	s.incidents = append(s.incidents, incident{name, broker, url})
	return err
}

func writeOrders(ctx context.Context, broker string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), asAdmin, kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for topic, partitions := range map[string]int32{orderTopic: 2, retryTopic: 1} {
		if _, err := admin.CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
			return err
		}
	}
	records := make([]*kgo.Record, orderCount)
	for id := range records {
		records[id] = &kgo.Record{
			Topic:     orderTopic,
			Partition: int32(id % 2),
			Key:       orderKey(id),
			Value:     order(id, statusPaid, "EUR"),
		}
	}
	records[failedOrder].Value = order(failedOrder, statusFailed, "EURO")
	records[failedOrder].Headers = []kgo.RecordHeader{{Key: "trace", Value: []byte("7f3a")}}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	offsets := kadm.Offsets{}
	offsets.AddOffset(orderTopic, 0, otherOffset, -1)
	offsets.AddOffset(orderTopic, 1, failedOrder/2, -1)
	return admin.CommitAllOffsets(ctx, stuckGroup, offsets)
}

// verify checks with a Kafka client that the walk has resolved the incident.
func (i incident) verify(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(i.broker), asAdmin, kgo.ConsumeTopics(retryTopic))
	if err != nil {
		return err
	}
	defer client.Close()
	fetched := client.PollFetches(ctx)
	if err := fetched.Err(); err != nil {
		return err
	}
	records := fetched.Records()
	if len(records) != 1 {
		return fmt.Errorf("%s: %s has %d records, want 1", i.name, retryTopic, len(records))
	}
	r := records[0]
	corrected := bytes.Equal(r.Key, orderKey(failedOrder)) &&
		bytes.Equal(r.Value, order(failedOrder, statusPaid, "EUR"))
	if !corrected || fmt.Sprintf("%s", r.Headers) != "[{trace 7f3a}]" {
		return fmt.Errorf("%s: the corrected order has the key %q, the value %q and the headers %q", i.name, r.Key, r.Value, r.Headers)
	}
	offsets, err := kadm.NewClient(client).FetchOffsets(ctx, stuckGroup)
	if err != nil {
		return err
	}
	if at := offsets[orderTopic]; at[0].At != otherOffset || at[1].At != failedOrder/2+1 {
		return fmt.Errorf("%s: the group is at %d and %d, want %d and %d",
			i.name, at[0].At, at[1].At, otherOffset, failedOrder/2+1)
	}
	fmt.Printf("PASS %s: a Kafka client reads the corrected order, and the group has skipped only the failed one\n", i.name)
	return nil
}
