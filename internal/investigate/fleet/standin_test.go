package fleet

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const (
	// leakRate is the number of producers a second in a stand-in that leaks. A healthy one has a single producer.
	leakRate = 18
	// standInAge is how long a stand-in has been written to when it starts.
	standInAge = 10 * time.Minute
	password   = "right"
)

// A standIn is a Kafka cluster of one broker and one partition. Its batches are computed when they are read.
type standIn struct {
	id     string // none if empty
	leaks  bool
	denies bool // the account may neither read nor write
	origin time.Time
	// topicID is the id of the only topic. It is zero before Kafka 2.8.
	topicID [16]byte
	// connections counts the open connections. Stand-ins may share it.
	connections *atomic.Int64

	mu      sync.Mutex
	probes  []probe
	expired bool // the password is no longer valid
}

// A probe is an InitProducerId request, and the address at which it arrived.
type probe struct {
	at      time.Time
	address string
}

func newStandIn(id string, connections *atomic.Int64) *standIn {
	return &standIn{id: id, origin: time.Now().Add(-standInAge), connections: connections}
}

// step returns the time between two batches.
func (s *standIn) step() time.Duration {
	if s.leaks {
		return time.Second / leakRate
	}
	return time.Second
}

func (s *standIn) end() int64 { return int64(time.Since(s.origin) / s.step()) }

func (s *standIn) timeOf(offset int64) time.Time {
	return s.origin.Add(time.Duration(offset) * s.step())
}

// overlapped reports whether the probes of two addresses were interleaved.
func (s *standIn) overlapped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := map[string]bool{}
	for i, p := range s.probes {
		if seen[p.address] && s.probes[i-1].address != p.address {
			return true
		}
		seen[p.address] = true
	}
	return false
}

// serve responds to the requests of one connection, and advertises the given address.
func (s *standIn) serve(conn net.Conn, address *net.TCPAddr) {
	s.connections.Add(1)
	defer s.connections.Add(-1)
	defer conn.Close()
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
		out := append(make([]byte, 4), frame[4:8]...)
		if req.IsFlexible() {
			body = body[1:]
			if req.Key() != int16(kmsg.ApiVersions) {
				out = append(out, 0)
			}
		}
		if err := req.ReadFrom(body); err != nil {
			return
		}
		out = s.respond(req, address).AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := conn.Write(out); err != nil {
			return
		}
	}
}

var standInVersions = kversion.FromString("3.9")

func (s *standIn) respond(request kmsg.Request, address *net.TCPAddr) kmsg.Response {
	s.mu.Lock()
	defer s.mu.Unlock()
	response := request.ResponseKind()
	switch resp := response.(type) {
	case *kmsg.ApiVersionsResponse:
		standInVersions.EachMaxKeyVersion(func(key, most int16) {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: most})
		})
	case *kmsg.SASLHandshakeResponse:
		resp.SupportedMechanisms = []string{"PLAIN"}
	case *kmsg.SASLAuthenticateResponse:
		login := string(request.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)
		if s.expired || !strings.HasSuffix(login, "\x00"+password) {
			resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
			resp.ErrorMessage = new("wrong user or password")
		}
	case *kmsg.MetadataResponse:
		s.metadata(request.(*kmsg.MetadataRequest), resp, address)
	case *kmsg.DescribeConfigsResponse:
		describeConfigs(request.(*kmsg.DescribeConfigsRequest), resp)
	case *kmsg.InitProducerIDResponse:
		s.probes = append(s.probes, probe{time.Now(), address.String()})
		resp.ProducerID = int64(len(s.probes))
		if s.leaks {
			resp.ProducerID += s.end()
		}
		if s.denies {
			resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		}
	case *kmsg.ListOffsetsResponse:
		s.listOffsets(request.(*kmsg.ListOffsetsRequest), resp)
	case *kmsg.FetchResponse:
		s.fetch(request.(*kmsg.FetchRequest), resp)
	case *kmsg.DescribeProducersResponse:
		resp.Topics = []kmsg.DescribeProducersResponseTopic{{
			Topic:      "orders",
			Partitions: []kmsg.DescribeProducersResponseTopicPartition{s.producers()},
		}}
	case *kmsg.DescribeACLsResponse:
		resp.ErrorCode = kerr.SecurityDisabled.Code
	}
	return response
}

func (s *standIn) metadata(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse, address *net.TCPAddr) {
	if s.id != "" {
		resp.ClusterID = new(s.id)
	}
	resp.ControllerID = 1
	resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: address.IP.String(), Port: int32(address.Port)}}
	wanted := req.Topics == nil
	for _, t := range req.Topics {
		if *t.Topic == "orders" {
			wanted = true
			continue
		}
		unknown := kmsg.MetadataResponseTopic{Topic: t.Topic, ErrorCode: kerr.UnknownTopicOrPartition.Code}
		resp.Topics = append(resp.Topics, unknown)
	}
	if wanted {
		resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{
			Topic:      new("orders"),
			TopicID:    s.topicID,
			Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}},
		})
	}
}

func describeConfigs(req *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse) {
	values := map[kmsg.ConfigResourceType]map[string]any{
		kmsg.ConfigResourceTypeTopic:        {"cleanup.policy": "delete", "retention.ms": -1},
		kmsg.ConfigResourceTypeBrokerLogger: {"kafka.request.logger": "WARN"},
		kmsg.ConfigResourceTypeBroker: {
			"producer.id.expiration.ms":      day.Milliseconds(),
			"transactional.id.expiration.ms": week.Milliseconds(),
		},
	}
	for _, r := range req.Resources {
		out := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		for key, value := range values[r.ResourceType] {
			out.Configs = append(out.Configs, kmsg.DescribeConfigsResponseResourceConfig{
				Name:   key,
				Value:  new(fmt.Sprint(value)),
				Source: kmsg.ConfigSourceStaticBrokerConfig,
			})
		}
		resp.Resources = append(resp.Resources, out)
	}
}

func (s *standIn) listOffsets(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	for _, t := range req.Topics {
		out := kmsg.ListOffsetsResponseTopicPartition{Offset: -1, Timestamp: -1}
		at := t.Partitions[0].Timestamp
		first := int64((max(time.UnixMilli(at).Sub(s.origin), 0) + s.step() - 1) / s.step())
		switch {
		case at == -1:
			out.Offset = s.end()
		case at == -2:
			out.Offset = 0
		case first < s.end():
			out.Offset = first
			out.Timestamp = s.timeOf(first).UnixMilli()
		}
		resp.Topics = append(resp.Topics, kmsg.ListOffsetsResponseTopic{
			Topic:      t.Topic,
			Partitions: []kmsg.ListOffsetsResponseTopicPartition{out},
		})
	}
}

// writer returns the producer id and the sequence of the batch at an offset.
func (s *standIn) writer(offset int64) (pid int64, sequence int32) {
	if s.leaks {
		return offset, 0
	}
	return 0, int32(offset)
}

func (s *standIn) fetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
	record := kmsg.Record{Value: make([]byte, 100)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	records := record.AppendTo(nil)
	for _, t := range req.Topics {
		asked, out := t.Partitions[0], kmsg.NewFetchResponseTopicPartition()
		out.HighWatermark = s.end()
		if s.denies {
			out.ErrorCode = kerr.TopicAuthorizationFailed.Code
			out.HighWatermark = -1
		}
		for offset := asked.FetchOffset; offset < out.HighWatermark; offset++ {
			start := len(out.RecordBatches)
			if start >= int(asked.PartitionMaxBytes) {
				break
			}
			batch := kmsg.RecordBatch{
				FirstOffset:    offset,
				Length:         int32(49 + len(records)),
				Magic:          2,
				FirstTimestamp: s.timeOf(offset).UnixMilli(),
				MaxTimestamp:   s.timeOf(offset).UnixMilli(),
				NumRecords:     1,
				Records:        records,
			}
			batch.ProducerID, batch.FirstSequence = s.writer(offset)
			out.RecordBatches = batch.AppendTo(out.RecordBatches)
			sum := crc32.Checksum(out.RecordBatches[start+21:], crc32.MakeTable(crc32.Castagnoli))
			binary.BigEndian.PutUint32(out.RecordBatches[start+17:], sum)
		}
		resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{
			Topic:      t.Topic,
			Partitions: []kmsg.FetchResponseTopicPartition{out},
		})
	}
}

func (s *standIn) producers() (out kmsg.DescribeProducersResponseTopicPartition) {
	if s.denies {
		out.ErrorCode = kerr.TopicAuthorizationFailed.Code
		return out
	}
	for offset := s.end() - 1; offset >= 0; offset-- {
		p := kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
			LastTimestamp:         s.timeOf(offset).UnixMilli(),
			CurrentTxnStartOffset: -1,
		}
		p.ProducerID, p.LastSequence = s.writer(offset)
		out.ActiveProducers = append(out.ActiveProducers, p)
		if !s.leaks {
			break
		}
	}
	return out
}
