package faults

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

// The probes address each broker directly. A client that follows the metadata would wait for a frozen broker, and
// measure its own timeouts. The probe topic has a partition in each volume.

const (
	probeInterval = 50 * time.Millisecond
	probeMax      = 10 * time.Second // the timeout of one request
	noBroker      = -1
)

// probeRecords returns a batch with one empty record.
func probeRecords() []byte {
	h := batch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: batch.NoSequence, LeaderEpoch: -1}
	records, err := batch.Build(nil, h, batch.CodecNone, []batch.Record{{Timestamp: time.Now().UnixMilli()}})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return records
}

// awaitWrites waits until each partition of the probe topic has acknowledged a record, and updates c.leaders.
func (c *cluster) awaitWrites() error { return c.writeToAll(context.Background(), probeRecords()) }

// writeToAll is like awaitWrites, for the given batch. It also ends with ctx.
func (c *cluster) writeToAll(ctx context.Context, records []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.leaders = slices.Repeat([]int{noBroker}, c.Partitions)
	errs := make([]error, len(c.Brokers))
	var mu sync.Mutex
	var probes sync.WaitGroup
	for b, seed := range c.direct.SeedBrokers() {
		probes.Go(func() {
			errs[b] = Retry(ctx, c.Settle, func(ctx context.Context) error {
				mu.Lock()
				req := c.probeRequest(records)
				mu.Unlock()
				resp, err := req.RequestWith(ctx, seed)
				if err != nil {
					return err
				}
				mu.Lock()
				defer mu.Unlock()
				if err = c.recordLeader(b, resp); err == nil {
					cancel()
				}
				return err
			})
		})
	}
	probes.Wait()
	if slices.Contains(c.leaders, noBroker) {
		return fmt.Errorf("some partitions acknowledge no record; the leaders are %s: %w",
			digits(c.leaders), errors.Join(errs...))
	}
	return nil
}

// probeRequest returns a request with the records for each partition whose leader is unknown.
func (c *cluster) probeRequest(records []byte) *kmsg.ProduceRequest {
	topic := kmsg.ProduceRequestTopic{Topic: c.Probes}
	for p, leader := range c.leaders {
		if leader == noBroker {
			topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{
				Partition: int32(p),
				Records:   records,
			})
		}
	}
	return &kmsg.ProduceRequest{
		Acks:          -1,
		TimeoutMillis: int32(probeMax.Milliseconds()),
		Topics:        []kmsg.ProduceRequestTopic{topic},
	}
}

// recordLeader records the partitions that a broker has acknowledged. It returns nil if all leaders are now known.
func (c *cluster) recordLeader(broker int, resp *kmsg.ProduceResponse) error {
	codes := map[int32]int16{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes[p.Partition] = p.ErrorCode
			if p.ErrorCode == 0 {
				c.leaders[p.Partition] = broker
			}
		}
	}
	if slices.Contains(c.leaders, noBroker) {
		return fmt.Errorf("%s returns the error codes %v", brokerName(broker), codes)
	}
	return nil
}

// view is the metadata of one broker. Brokers are identified by their index, because one that loses its local data gets
// a new id.
type view struct {
	ids        map[int]int32
	controller int
	leaders    []int // of the probe topic's partitions
	epochs     []int32
}

func (c *cluster) viewOf(ctx context.Context, broker *kgo.Broker) (v view, err error) {
	m, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &c.Probes}}}).RequestWith(ctx, broker)
	if err != nil {
		return v, err
	}
	if len(m.Topics) != 1 || len(m.Topics[0].Partitions) != c.Partitions {
		return v, fmt.Errorf("the metadata lacks partitions: %+v", m.Topics)
	}
	index := func(id int32) int {
		for _, b := range m.Brokers {
			if b.NodeID == id {
				return slices.Index(c.Brokers, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
			}
		}
		return noBroker
	}
	v = view{map[int]int32{}, index(m.ControllerID), make([]int, c.Partitions), make([]int32, c.Partitions)}
	for _, b := range m.Brokers {
		v.ids[index(b.NodeID)] = b.NodeID
	}
	if len(v.ids) != len(m.Brokers) {
		return v, fmt.Errorf("the metadata lists an address twice: %+v", m.Brokers)
	}
	for _, p := range m.Topics[0].Partitions {
		v.leaders[p.Partition] = index(p.Leader)
		v.epochs[p.Partition] = p.LeaderEpoch
	}
	return v, nil
}

func brokerName(broker int) string { return fmt.Sprint("broker", broker+1) }

// digits formats brokers by the numbers in their names, and noBroker as 0.
func digits(brokers []int) (s string) {
	for _, b := range brokers {
		s += strconv.Itoa(b + 1)
	}
	return s
}
