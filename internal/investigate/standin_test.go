package investigate_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// A standIn serves a world in Kafka's protocol, without a network. It needs the clock of testing/synctest.
type standIn struct {
	*world
	faults
	origin time.Time // time 0 of the world

	mu     sync.Mutex
	probes map[int32]int64
}

// faults are the requests that a standIn rejects. The zero value has none.
type faults struct {
	noCounter bool
	// The records of the topic broken cannot be read once they are older than readable.
	broken   string
	readable time.Duration
}

func (s *standIn) now() time.Duration { return time.Since(s.origin) }

// dial connects to the broker whose id is the port.
func (s *standIn) dial(_ context.Context, _, address string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(address)
	id, err := strconv.Atoi(port)
	client, server := net.Pipe()
	go s.serve(server, int32(id))
	return client, err
}

func (s *standIn) serve(conn net.Conn, broker int32) {
	defer conn.Close()
	var out []byte
	for {
		var size [4]byte
		if _, err := io.ReadFull(conn, size[:]); err != nil {
			return
		}
		frame := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
		req.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		body := frame[10+binary.BigEndian.Uint16(frame[8:]):]
		out = append(out[:0], frame[:8]...) // The size replaces the key and the version, before the correlation id.
		if req.IsFlexible() {
			if body = body[1:]; req.Key() != int16(kmsg.ApiVersions) {
				out = append(out, 0)
			}
		}
		if err := req.ReadFrom(body); err != nil {
			panic("BUG: " + err.Error())
		}
		out = s.respond(req, broker).AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := conn.Write(out); err != nil {
			return
		}
	}
}

func (s *standIn) respond(req kmsg.Request, broker int32) kmsg.Response {
	s.mu.Lock()
	defer s.mu.Unlock()
	response := req.ResponseKind()
	switch resp := response.(type) {
	case *kmsg.ApiVersionsResponse:
		kversion.FromString(s.version).EachMaxKeyVersion(func(key, most int16) {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: most})
		})
	case *kmsg.MetadataResponse:
		s.metadata(req.(*kmsg.MetadataRequest), resp)
	case *kmsg.DescribeConfigsResponse:
		s.configs(req.(*kmsg.DescribeConfigsRequest), resp)
	case *kmsg.InitProducerIDResponse:
		resp.ProducerID = s.idOn(int64(broker-1), s.ids(s.now())/s.brokers+1+s.probes[broker])
		if s.probes[broker]++; s.noCounter {
			resp.ProducerID, resp.ErrorCode = -1, kerr.ClusterAuthorizationFailed.Code
		}
	case *kmsg.ListOffsetsResponse:
		s.listOffsets(req.(*kmsg.ListOffsetsRequest), resp)
	case *kmsg.FetchResponse:
		s.fetch(req.(*kmsg.FetchRequest), resp)
	case *kmsg.DescribeProducersResponse:
		s.producers(req.(*kmsg.DescribeProducersRequest), resp)
	case *kmsg.DescribeACLsResponse:
		resp.ErrorCode = kerr.SecurityDisabled.Code
	}
	return response
}

func (s *standIn) metadata(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	resp.ClusterID, resp.ControllerID = new("stand-in"), 1
	for id := range int32(s.brokers) {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: id + 1, Host: "127.0.0.1", Port: id + 1})
	}
	for _, t := range req.Topics {
		if s.topic(*t.Topic) == nil {
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: t.Topic, ErrorCode: kerr.UnknownTopicOrPartition.Code})
		}
	}
	for _, t := range s.topics {
		asked := slices.ContainsFunc(req.Topics, func(x kmsg.MetadataRequestTopic) bool { return *x.Topic == t.name })
		if t.created > s.now() || req.Topics != nil && !asked {
			continue
		}
		out := kmsg.MetadataResponseTopic{Topic: &t.name}
		for p := range t.partitions {
			var replicas []int32
			for r := range s.brokers {
				replicas = append(replicas, int32((p+r)%s.brokers+1))
			}
			out.Partitions = append(out.Partitions, kmsg.MetadataResponseTopicPartition{
				Partition: int32(p), Leader: replicas[0], Replicas: replicas, ISR: replicas,
			})
		}
		resp.Topics = append(resp.Topics, out)
	}
}

func (s *standIn) configs(req *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse) {
	for _, r := range req.Resources {
		values := map[string]any{"transactional.id.expiration.ms": s.life.Milliseconds(), "log.cleaner.dedupe.buffer.size": 128 * mib}
		if s.version >= "3.4" {
			values["producer.id.expiration.ms"], values["transactional.id.expiration.ms"] = s.life.Milliseconds(), week.Milliseconds()
		}
		if t := s.topic(r.ResourceName); t != nil {
			values = map[string]any{"cleanup.policy": "delete", "retention.ms": -1}
			if t.compacted {
				values["cleanup.policy"] = "compact"
			} else if t.retention > 0 {
				values["retention.ms"] = t.retention.Milliseconds()
			}
		}
		if r.ResourceType == kmsg.ConfigResourceTypeBrokerLogger {
			values = map[string]any{"kafka.request.logger": "WARN"}
		}
		out := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		for key, value := range values {
			out.Configs = append(out.Configs, kmsg.DescribeConfigsResponseResourceConfig{
				Name: key, Value: new(fmt.Sprint(value)), Source: kmsg.ConfigSourceStaticBrokerConfig,
			})
		}
		resp.Resources = append(resp.Resources, out)
	}
}

func (s *standIn) listOffsets(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	for _, asked := range req.Topics {
		t, out := s.topic(asked.Topic), kmsg.ListOffsetsResponseTopic{Topic: asked.Topic}
		for _, x := range asked.Partitions {
			p, r := int64(x.Partition), kmsg.ListOffsetsResponseTopicPartition{Partition: x.Partition, Offset: -1, Timestamp: -1}
			switch {
			case t == nil:
				r.ErrorCode = kerr.UnknownTopicOrPartition.Code
			case x.Timestamp == -1:
				r.Offset = t.offset(p, s.now())
			case x.Timestamp == -2:
				r.Offset = t.offset(p, t.start(p, s.now()))
			default:
				if b, found := s.firstDated(t, p, t.start(p, s.now()), time.UnixMilli(x.Timestamp).Sub(s.origin)); found {
					r.Offset, r.Timestamp = b.offset, s.origin.Add(b.at-b.lag).UnixMilli()
				}
			}
			out.Partitions = append(out.Partitions, r)
		}
		resp.Topics = append(resp.Topics, out)
	}
}

// firstDated returns the first batch after start whose timestamp is not before date.
func (s *standIn) firstDated(t *topic, p int64, start, date time.Duration) (first batch, found bool) {
	for _, w := range t.writers {
		from := w.time(w.push(w.index(w.count(max(date+w.lag, start)), p), p))
		for b := range s.batches(t, p, min(from, s.now()), s.now()) {
			if !b.emptied && b.at-b.lag >= date {
				if !found || b.offset < first.offset {
					first, found = b, true
				}
				break
			}
		}
	}
	return first, found
}

func (s *standIn) fetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
	first := true
	for _, asked := range req.Topics {
		t, out := s.topic(asked.Topic), kmsg.FetchResponseTopic{Topic: asked.Topic}
		for _, x := range asked.Partitions {
			p, r := int64(x.Partition), kmsg.NewFetchResponseTopicPartition()
			r.Partition, r.HighWatermark, r.RecordBatches = x.Partition, t.offset(p, s.now()), make([]byte, 0, x.PartitionMaxBytes)
			low, high := t.start(p, s.now()), s.now()
			for high-low > time.Millisecond {
				if middle := (low + high) / 2; t.offset(p, middle) <= x.FetchOffset {
					low = middle
				} else {
					high = middle
				}
			}
			if t.name == s.broken && s.now()-low > s.readable {
				r.ErrorCode, low = kerr.KafkaStorageError.Code, s.now()
			}
			for b := range s.batches(t, p, low, s.now()) {
				if b.offset+b.records <= x.FetchOffset {
					continue
				}
				grown := s.appendBatch(r.RecordBatches, b)
				if len(grown) > int(x.PartitionMaxBytes) && !first {
					break
				}
				r.RecordBatches, first = grown, false
			}
			out.Partitions = append(out.Partitions, r)
		}
		resp.Topics = append(resp.Topics, out)
	}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (s *standIn) appendBatch(dst []byte, b batch) []byte {
	if b.payload == nil {
		for i := range int32(b.records) {
			r := kmsg.Record{OffsetDelta: i, Value: make([]byte, b.size)}
			r.Length = int32(len(r.AppendTo(nil)) - 1)
			b.payload = r.AppendTo(b.payload)
		}
	}
	pid, sequence := s.identity(b.writer, b.k)
	ms, start := s.origin.Add(b.at-b.lag).UnixMilli(), len(dst)
	out := kmsg.RecordBatch{
		FirstOffset: b.offset, Magic: 2, LastOffsetDelta: int32(b.records - 1), FirstTimestamp: ms, MaxTimestamp: ms,
		ProducerID: pid, FirstSequence: sequence,
	}
	if !b.emptied {
		out.NumRecords, out.Records = int32(b.records), b.payload
	}
	out.Length = int32(49 + len(out.Records))
	dst = out.AppendTo(dst)
	binary.BigEndian.PutUint32(dst[start+17:], crc32.Checksum(dst[start+21:], castagnoli))
	return dst
}

func (s *standIn) producers(req *kmsg.DescribeProducersRequest, resp *kmsg.DescribeProducersResponse) {
	for _, asked := range req.Topics {
		t, out := s.topic(asked.Topic), kmsg.DescribeProducersResponseTopic{Topic: asked.Topic}
		for _, p := range asked.Partitions {
			r := kmsg.DescribeProducersResponseTopicPartition{Partition: p}
			for b := range s.lastBatches(t, int64(p), s.now()) {
				pid, sequence := s.identity(b.writer, b.k)
				r.ActiveProducers = append(r.ActiveProducers, kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
					ProducerID: pid, LastSequence: sequence + int32(b.records) - 1, CurrentTxnStartOffset: -1,
					LastTimestamp: s.origin.Add(b.at - b.lag).UnixMilli(),
				})
			}
			out.Partitions = append(out.Partitions, r)
		}
		resp.Topics = append(resp.Topics, out)
	}
}
