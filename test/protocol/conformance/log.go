package conformance

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

func (s *Script) produce(a *args) exchange {
	r := kmsg.NewPtrProduceRequest()
	r.Version = a.version(12)
	r.TransactionID = a.optional("id")
	r.Acks = int16(a.number("acks", -1))
	r.TimeoutMillis = 30_000
	records := s.batchOf(a)
	for _, t := range a.topics() {
		topic := kmsg.NewProduceRequestTopic()
		topic.Topic = t.name
		topic.TopicID = s.topics[t.name]
		for _, p := range t.places {
			partition := kmsg.NewProduceRequestTopicPartition()
			partition.Partition = p.partition
			partition.Records = records
			topic.Partitions = append(topic.Partitions, partition)
		}
		r.Topics = append(r.Topics, topic)
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			var lines []string
			for _, t := range resp.(*kmsg.ProduceResponse).Topics {
				for _, p := range t.Partitions {
					line := fmt.Sprintf("%s:%d %s", s.topicName(t.Topic, t.TopicID), p.Partition, codeName(p.ErrorCode))
					if p.ErrorCode == 0 {
						line += fmt.Sprintf(" offset=%d", p.BaseOffset)
					}
					lines = append(lines, line)
				}
			}
			return sorted(lines)
		},
	}
}

// batchOf builds the batch that a produce command describes.
func (s *Script) batchOf(a *args) []byte {
	var h batch.Header
	h.ProducerID, h.ProducerEpoch = a.producer()
	otherwise := int64(0)
	if h.ProducerID < 0 {
		otherwise = int64(batch.NoSequence)
	}
	h.BaseSequence = int32(a.number("seq", otherwise))
	if a.flag("txn") {
		h.Attributes |= batch.AttributeTransactional
	}
	values, given := a.list("values")
	if !given {
		values = slices.Repeat([]string{"v"}, int(a.number("count", 1)))
	}
	var records []batch.Record
	s.clock = max(s.clock+1, time.Now().UnixMilli()) // no two batches have the same time
	timestamp := s.clock - a.number("age", 0)
	keys, _ := a.list("keys")
	for i, v := range values {
		records = append(records, batch.Record{Timestamp: timestamp, Value: []byte(v)})
		if i < len(keys) {
			records[i].Key = []byte(keys[i])
		}
	}
	codec, known := batch.CodecByName(a.text("codec", "none"))
	if !known {
		a.fail("unknown codec")
	}
	b, err := batch.Build(nil, h, codec, records)
	if err != nil {
		a.fail("%w", err)
	}
	return b
}

// topicName returns the script's name for a topic that a response identifies by name or by id.
func (s *Script) topicName(name string, id [16]byte) string {
	if name == "" {
		for known, its := range s.topics {
			if its == id {
				name = known
			}
		}
	}
	return s.names.shown(name)
}

func (s *Script) fetch(a *args) exchange {
	r := kmsg.NewPtrFetchRequest()
	r.Version = a.version(12)
	r.ReplicaID = -1
	r.SessionEpoch = -1
	r.MaxBytes = 1 << 20
	r.MinBytes = 0
	r.IsolationLevel = isolation(a)
	for _, t := range a.topics() {
		topic := kmsg.NewFetchRequestTopic()
		topic.Topic = t.name
		topic.TopicID = s.topics[t.name]
		for _, p := range t.places {
			partition := kmsg.NewFetchRequestTopicPartition()
			partition.Partition = p.partition
			partition.FetchOffset = p.offset
			partition.PartitionMaxBytes = 1 << 20
			topic.Partitions = append(topic.Partitions, partition)
		}
		r.Topics = append(r.Topics, topic)
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			r := resp.(*kmsg.FetchResponse)
			if r.ErrorCode != 0 {
				return codeName(r.ErrorCode)
			}
			var lines []string
			for _, t := range r.Topics {
				for _, p := range t.Partitions {
					lines = append(lines, s.fetched(s.topicName(t.Topic, t.TopicID), p)...)
				}
			}
			return strings.Join(lines, "\n")
		},
	}
}

// fetched formats one partition of a Fetch response: a line of offsets, and then a line for each batch.
func (s *Script) fetched(topic string, p kmsg.FetchResponseTopicPartition) (lines []string) {
	line := fmt.Sprintf("%s:%d %s", topic, p.Partition, codeName(p.ErrorCode))
	if p.ErrorCode != 0 {
		return []string{line}
	}
	line += fmt.Sprintf(" high=%d stable=%d start=%d", p.HighWatermark, p.LastStableOffset, p.LogStartOffset)
	if p.AbortedTransactions != nil {
		var aborted []string
		for _, t := range p.AbortedTransactions {
			if t.FirstOffset > lastOffset(p.RecordBatches) {
				continue // omit transactions that start after the returned batches; listing them is optional
			}
			aborted = append(aborted, fmt.Sprintf("%s@%d", s.names.pid(t.ProducerID), t.FirstOffset))
		}
		line += " aborted=(" + strings.Join(aborted, ", ") + ")"
	}
	lines = append(lines, line)
	for rest := p.RecordBatches; len(rest) > 0; {
		b, err := batch.Parse(rest)
		if err != nil {
			return append(lines, err.Error())
		}
		lines = append(lines, s.batchText(b))
		rest = rest[b.Size():]
	}
	return lines
}

// lastOffset returns the last offset of the last complete batch, or -1 if there is none.
func lastOffset(batches []byte) int64 {
	last := int64(-1)
	for len(batches) > 0 {
		h, err := batch.DecodeHeader(batches)
		if err != nil || h.Size() > int64(len(batches)) {
			break
		}
		last = h.LastOffset()
		batches = batches[h.Size():]
	}
	return last
}

func (s *Script) batchText(b batch.Batch) string {
	h := b.Header()
	line := fmt.Sprintf("  %d", h.BaseOffset)
	if h.LastOffset() > h.BaseOffset {
		line += fmt.Sprintf("-%d", h.LastOffset())
	}
	if h.HasProducer() {
		line += fmt.Sprintf(" %s seq=%d", s.names.producer(h.ProducerID, h.ProducerEpoch), h.BaseSequence)
	}
	if h.Transactional() {
		line += " txn"
	}
	err := b.Records(func(r batch.Record) error {
		if !h.Control() {
			line += " " + string(r.Value)
			return nil
		}
		var key kmsg.ControlRecordKey
		var marker kmsg.EndTxnMarker
		if err := key.ReadFrom(r.Key); err != nil {
			return err
		}
		if err := marker.ReadFrom(r.Value); err != nil {
			return err
		}
		line += fmt.Sprintf(" control %v coordinator=%s",
			key.Type, s.conn.shownEpoch(h.ProducerID, marker.CoordinatorEpoch))
		return nil
	})
	if err != nil {
		line += " " + err.Error()
	}
	return line
}

func (s *Script) listOffsets(a *args) exchange {
	r := kmsg.NewPtrListOffsetsRequest()
	r.Version = a.version(7)
	r.ReplicaID = -1
	r.IsolationLevel = isolation(a)
	at, found := map[string]int64{"latest": -1, "earliest": -2, "max-timestamp": -3}[a.text("at", "latest")]
	if !found {
		a.fail("at= must be latest, earliest or max-timestamp")
	}
	for _, t := range a.topics() {
		r.Topics = append(r.Topics, listOffsetsTopic(t.name, t.partitions(), at))
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			var lines []string
			for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
				for _, p := range t.Partitions {
					lines = append(lines, fmt.Sprintf("%s:%d %s %d",
						s.names.shown(t.Topic), p.Partition, codeName(p.ErrorCode), p.Offset))
				}
			}
			return sorted(lines)
		},
	}
}

func listOffsetsTopic(name string, partitions []int32, at int64) kmsg.ListOffsetsRequestTopic {
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = name
	for _, p := range partitions {
		partition := kmsg.NewListOffsetsRequestTopicPartition()
		partition.Partition = p
		partition.Timestamp = at
		topic.Partitions = append(topic.Partitions, partition)
	}
	return topic
}

func (s *Script) writeTxnMarkers(a *args) exchange {
	r := kmsg.NewPtrWriteTxnMarkersRequest()
	r.Version = a.version(2)
	m := kmsg.NewWriteTxnMarkersRequestMarker()
	m.ProducerID, m.ProducerEpoch = a.producer()
	m.CoordinatorEpoch = s.conn.sentEpoch(m.ProducerID, int32(a.number("coordinator", 0)))
	m.TransactionVersion = int8(a.number("txn-version", 0))
	m.Committed = a.flag("commit")
	if !m.Committed && !a.flag("abort") {
		a.fail("specify commit or abort")
	}
	for _, t := range a.topics() {
		topic := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
		topic.Topic = t.name
		topic.Partitions = t.partitions()
		m.Topics = append(m.Topics, topic)
	}
	r.Markers = append(r.Markers, m)
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			var lines []string
			for _, m := range resp.(*kmsg.WriteTxnMarkersResponse).Markers {
				for _, t := range m.Topics {
					for _, p := range t.Partitions {
						lines = append(lines, fmt.Sprintf("%s:%d %s",
							s.names.shown(t.Topic), p.Partition, codeName(p.ErrorCode)))
					}
				}
			}
			return sorted(lines)
		},
	}
}

func (s *Script) describeProducers(a *args) exchange {
	r := kmsg.NewPtrDescribeProducersRequest()
	r.Version = a.version(0)
	for _, t := range a.topics() {
		topic := kmsg.NewDescribeProducersRequestTopic()
		topic.Topic = t.name
		topic.Partitions = t.partitions()
		r.Topics = append(r.Topics, topic)
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			var lines []string
			for _, t := range resp.(*kmsg.DescribeProducersResponse).Topics {
				for _, p := range t.Partitions {
					lines = append(lines, fmt.Sprintf("%s:%d %s",
						s.names.shown(t.Topic), p.Partition, codeName(p.ErrorCode)))
					lines = append(lines, s.producersText(p.ActiveProducers)...)
				}
			}
			return strings.Join(lines, "\n")
		},
	}
}

func (s *Script) producersText(active []kmsg.DescribeProducersResponseTopicPartitionActiveProducer) (lines []string) {
	for _, p := range active {
		line := fmt.Sprintf("  %s seq=%d coordinator=%s txn-start=%d",
			s.names.producer(p.ProducerID, int16(p.ProducerEpoch)), p.LastSequence,
			s.conn.shownEpoch(p.ProducerID, p.CoordinatorEpoch), p.CurrentTxnStartOffset)
		if p.LastTimestamp <= 0 {
			line += " without a time"
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines
}
