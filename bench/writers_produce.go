package main

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/batch"
)

const (
	// inFlightMax is the number of requests in flight that an idempotent producer may have.
	inFlightMax    = 5
	batchBytesMax  = 1000 << 10 // below the default of message.max.bytes
	smallBytes     = 100        // the value size of a small record
	produceVersion = 8
)

// Positions in a record batch.
const (
	lengthAt       = 8
	crcAt          = 17
	attributesAt   = 21
	timestampAt    = 27
	maxTimestampAt = 35
	producerAt     = 43
	sequenceAt     = 53
	countAt        = 57
	headerBytes    = 61
	// markFromEnd locates the partition number that is stamped into each batch, as a distance from the end of the
	// batch. The number occupies the last four bytes of the last value.
	markFromEnd = 5
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// producer is an idempotent producer that sends one batch to each of its partitions in every request. No other producer
// writes to these partitions, so a record's offset must equal its sequence number. Its methods must not be called
// concurrently.
type producer struct {
	brokers    []string
	topic      string
	partitions []int32
	id         int64
	inFlight   int
	// bulk and small are the batches that the producer sends. Each is built once, to save processor time.
	bulk, small []byte

	sent, acked int32         // the numbers of records sent and acknowledged, per partition
	window      []request     // sent and not acknowledged, oldest first
	bytes       atomic.Int64  // total size of the acknowledged batches
	longestWait time.Duration // from the first sending of a request to its acknowledgement
	lastErr     error         // the last error code in a response
	scratch     []byte
}

type request struct {
	batch    []byte
	sequence int32
	sent     time.Time
}

func recordCount(batch []byte) int32 { return int32(binary.BigEndian.Uint32(batch[countAt:])) }

func randomBytes(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.Read(data) // never fails
	return data
}

// buildBatch returns a batch of records with random values.
func buildBatch(producerID int64, records, valueBytes int) ([]byte, error) {
	recs := make([]batch.Record, records)
	for i := range recs {
		recs[i].Value = randomBytes(valueBytes)
	}
	return batch.Build(nil, batch.Header{ProducerID: producerID, LeaderEpoch: -1}, batch.CodecNone, recs)
}

// init gets a producer id, and builds the batches for requests of about the given size.
func (p *producer) init(ctx context.Context, requestBytes int) error {
	err := withConn(ctx, p.brokers, func(c *conn) error {
		resp, err := call[*kmsg.InitProducerIDResponse](c, &kmsg.InitProducerIDRequest{Version: 1})
		if err != nil {
			return err
		}
		p.id = resp.ProducerID
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	if err != nil {
		return fmt.Errorf("failed to get a producer id: %w", err)
	}
	if p.small, err = buildBatch(p.id, 1, smallBytes); err != nil {
		return err
	}
	p.bulk, err = buildBatch(p.id, max(min(requestBytes/len(p.partitions), batchBytesMax)/recordBytes, 1), recordBytes)
	return err
}

// produce sends the batches that next returns, until it returns nil, and waits for their acknowledgements. After a
// retriable error it sends all unacknowledged requests again.
func (p *producer) produce(ctx context.Context, next func() []byte) error {
	return withConn(ctx, p.brokers, func(c *conn) error {
		// A real client, too, needs the metadata before it uses a connection.
		if leader, err := p.leader(c); err != nil {
			return err
		} else if leader != c.RemoteAddr().String() {
			backOffIfDead(ctx, leader)
			return kerr.NotLeaderForPartition
		}
		for written := 0; ; written-- { // written counts the window's requests that were sent on this connection
			for ; written < len(p.window) || p.extendWindow(next); written++ {
				if err := c.send(p.encode(p.window[written])); err != nil {
					return err
				}
			}
			if written == 0 {
				return nil
			}
			if err := p.receiveAck(c); err != nil {
				return err
			}
		}
	})
}

// deadLeaderPause is the delay before a producer requests metadata again while its leader is dead. The Java client
// waits between 100 ms and 1 s. Without it, the producers would take the processors from the new owner.
const deadLeaderPause = 400 * time.Millisecond

func backOffIfDead(ctx context.Context, leader string) {
	if c, err := new(net.Dialer).DialContext(ctx, "tcp", leader); err == nil {
		_ = c.Close()
		return
	}
	timing.Sleep(ctx, deadLeaderPause)
}

// extendWindow appends a request for the next batch to p.window, the queue of unacknowledged requests. It returns false
// if the queue is full or next returns nil.
func (p *producer) extendWindow(next func() []byte) bool {
	if len(p.window) == p.inFlight {
		return false
	}
	b := next()
	if b == nil {
		return false
	}
	p.window = append(p.window, request{b, p.sent, time.Now()})
	p.sent += recordCount(b)
	return true
}

func (p *producer) encode(r request) *kmsg.ProduceRequest {
	topic := kmsg.ProduceRequestTopic{Topic: p.topic}
	p.scratch = p.scratch[:0]
	for _, partition := range p.partitions {
		p.scratch = append(p.scratch, r.batch...)
		b := p.scratch[len(p.scratch)-len(r.batch):]
		binary.BigEndian.PutUint64(b[timestampAt:], uint64(r.sent.UnixMilli()))
		binary.BigEndian.PutUint64(b[maxTimestampAt:], uint64(r.sent.UnixMilli()))
		binary.BigEndian.PutUint32(b[sequenceAt:], uint32(r.sequence))
		binary.BigEndian.PutUint32(b[len(b)-markFromEnd:], uint32(partition))
		binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[attributesAt:], castagnoli))
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: partition, Records: b})
	}
	return &kmsg.ProduceRequest{
		Version:       produceVersion,
		Acks:          -1,
		TimeoutMillis: 30_000,
		Topics:        []kmsg.ProduceRequestTopic{topic},
	}
}

// receiveAck reads the response to the oldest unacknowledged request.
func (p *producer) receiveAck(c *conn) error {
	r := p.window[0]
	resp := &kmsg.ProduceResponse{Version: produceVersion}
	if err := c.receive(resp); err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != len(p.partitions) {
		return fmt.Errorf("a produce response for %s does not have the partitions of the request", p.topic)
	}
	for _, got := range resp.Topics[0].Partitions {
		if err := kerr.ErrorForCode(got.ErrorCode); err != nil {
			p.lastErr = fmt.Errorf("failed to produce to %s-%d: %w", p.topic, got.Partition, err)
			return p.lastErr
		}
		if got.BaseOffset != int64(r.sequence) {
			return fmt.Errorf("%s-%d acknowledged record %d with offset %d",
				p.topic, got.Partition, r.sequence, got.BaseOffset)
		}
	}
	p.window = p.window[1:]
	p.acked += recordCount(r.batch)
	p.bytes.Add(int64(len(r.batch) * len(p.partitions)))
	p.longestWait = max(p.longestWait, time.Since(r.sent))
	return nil
}

// produceBytes produces at least the given number of bytes to each partition.
func (p *producer) produceBytes(ctx context.Context, bytes int64) error {
	return p.produce(ctx, func() []byte {
		if bytes <= 0 {
			return nil
		}
		bytes -= int64(len(p.bulk))
		return p.bulk
	})
}
