package conformance

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

// shareMember identifies a member of a share group, and its share session.
type shareMember struct{ group, id string }

func (a *args) shareGroup() string { return a.names.sent(a.text("group", "g")) }

func (a *args) shareMember() shareMember { return shareMember{a.shareGroup(), a.text("member", "m1")} }

// nullable returns the fields of a request for the member.
func (s *Script) nullable(m shareMember) (group, id *string) {
	if s.names.shown(m.group) != "null" {
		group = &m.group
	}
	if m.id != "null" {
		id = &m.id
	}
	return group, id
}

// topicID returns the id of a topic. It invents one if the script has not created the topic.
func (s *Script) topicID(name string) [16]byte {
	id, found := s.topics[name]
	if !found {
		copy(id[:], name)
		s.topics[name] = id
	}
	return id
}

// ackTypes lists the types of acknowledgements, in the order of their values.
var ackTypes = []string{"gap", "accept", "release", "reject", "renew", "unknown"}

type (
	ackTopic     = kmsg.ShareAcknowledgeRequestTopic
	ackPartition = kmsg.ShareAcknowledgeRequestTopicPartition
	ackBatch     = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch
)

// acknowledgements consumes all arguments such as a:0 and a:0=(0-4 accept, 5-6 release reject).
func (s *Script) acknowledgements(a *args) (topics []ackTopic) {
	for {
		c, found := a.take(func(c datadriven.CmdArg) bool { return strings.Contains(c.Key, ":") })
		if !found {
			return topics
		}
		at := a.place(c.Key)
		p := ackPartition{Partition: at.partition}
		for _, text := range c.Vals {
			p.AcknowledgementBatches = append(p.AcknowledgementBatches, a.ackBatch(text))
		}
		if id := s.topicID(at.topic); len(topics) == 0 || topics[len(topics)-1].TopicID != id {
			topics = append(topics, ackTopic{TopicID: id})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, p)
	}
}

func (a *args) ackBatch(text string) (b ackBatch) {
	offsets, types, _ := strings.Cut(text, " ")
	switch n, _ := fmt.Sscanf(offsets, "%d-%d", &b.FirstOffset, &b.LastOffset); n {
	case 0:
		a.fail("%q has no offsets", text)
	case 1:
		b.LastOffset = b.FirstOffset
	}
	for name := range strings.FieldsSeq(types) {
		if !slices.Contains(ackTypes, name) {
			a.fail("%q is not a type of acknowledgement", name)
		}
		b.AcknowledgeTypes = append(b.AcknowledgeTypes, int8(slices.Index(ackTypes, name)))
	}
	return b
}

// advanceSession moves to the session's next epoch, also in the request, which may be repeated. The epoch -1 closes a
// session, and 0 opens the next one.
func (s *Script) advanceSession(m shareMember, epoch *int32) {
	*epoch++
	s.sessionEpochs[m] = *epoch
}

func (s *Script) shareAcknowledge(a *args) exchange {
	m := a.shareMember()
	r := &kmsg.ShareAcknowledgeRequest{
		Version:           a.version(2),
		ShareSessionEpoch: int32(a.number("epoch", int64(s.sessionEpochs[m]))),
		IsRenewAck:        a.flag("renew"),
		Topics:            s.acknowledgements(a),
	}
	r.GroupID, r.MemberID = s.nullable(m)
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			got := resp.(*kmsg.ShareAcknowledgeResponse)
			if got.ErrorCode != 0 {
				return codeName(got.ErrorCode)
			}
			s.advanceSession(m, &r.ShareSessionEpoch)
			var lines []string
			for _, t := range got.Topics {
				for _, p := range t.Partitions {
					lines = append(lines, fmt.Sprintf("%s:%d %s",
						s.topicName("", t.TopicID), p.Partition, codeName(p.ErrorCode)))
				}
			}
			return sessionText(lines, got.AcquisitionLockTimeoutMillis)
		},
	}
}

// sessionText formats a successful response. It omits the lock duration if that is Kafka's default.
func sessionText(partitions []string, lockMillis int32) string {
	text := cmp.Or(sorted(partitions), "ok")
	if lockMillis != 30_000 {
		text += fmt.Sprintf("\nlock=%d", lockMillis)
	}
	return text
}

func (s *Script) shareFetch(a *args) exchange {
	m := a.shareMember()
	r := &kmsg.ShareFetchRequest{
		Version:           a.version(2),
		ShareSessionEpoch: int32(a.number("epoch", int64(s.sessionEpochs[m]))),
		IsRenewAck:        a.flag("renew"),
		ShareAcquireMode:  int8(a.number("mode", 0)),
	}
	r.GroupID, r.MemberID = s.nullable(m)
	limit := func(key string, otherwise int64) int32 {
		if r.IsRenewAck {
			otherwise = 0
		}
		return int32(a.number(key, otherwise))
	}
	r.MaxWaitMillis = limit("wait", 20_000)
	r.MinBytes = limit("min-bytes", 1)
	r.MaxBytes = limit("max-bytes", 1<<20)
	r.MaxRecords = limit("records", 500)
	r.BatchSize = limit("batch", 500)
	acknowledged := map[string]bool{}
	for _, t := range s.acknowledgements(a) {
		topic := kmsg.ShareFetchRequestTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			partition := kmsg.ShareFetchRequestTopicPartition{Partition: p.Partition}
			for _, b := range p.AcknowledgementBatches {
				acknowledged[fmt.Sprintf("%s:%d", s.topicName("", t.TopicID), p.Partition)] = true
				partition.AcknowledgementBatches = append(partition.AcknowledgementBatches,
					kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(b))
			}
			topic.Partitions = append(topic.Partitions, partition)
		}
		r.Topics = append(r.Topics, topic)
	}
	forget, _ := a.list("forget")
	for _, text := range forget {
		p := a.place(text)
		r.ForgottenTopicsData = append(r.ForgottenTopicsData,
			kmsg.ShareFetchRequestForgottenTopicsData{TopicID: s.topicID(p.topic), Partitions: []int32{p.partition}})
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			got := resp.(*kmsg.ShareFetchResponse)
			if got.ErrorCode != 0 {
				return codeName(got.ErrorCode)
			}
			s.advanceSession(m, &r.ShareSessionEpoch)
			return s.shareFetched(got, acknowledged)
		},
	}
}

// shareFetched formats a response. It omits partitions without records, errors and acknowledgements, because listing
// them is optional.
func (s *Script) shareFetched(r *kmsg.ShareFetchResponse, acknowledged map[string]bool) string {
	var lines []string
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s:%d", s.topicName("", t.TopicID), p.Partition)
			details := acquiredText(p)
			if acknowledged[name] || p.AcknowledgeErrorCode != 0 {
				details = " ack=" + codeName(p.AcknowledgeErrorCode) + details
			}
			if p.ErrorCode != 0 || details != "" {
				lines = append(lines, name+" "+codeName(p.ErrorCode)+details)
			}
		}
	}
	return sessionText(lines, r.AcquisitionLockTimeoutMillis)
}

// acquiredText lists the acquired ranges with their delivery counts, and then the acquired offsets for which the
// response has no record. A client ignores all other records.
func acquiredText(p kmsg.ShareFetchResponseTopicPartition) string {
	present, err := recordOffsets(p.Records)
	if err != nil {
		return " " + err.Error()
	}
	var ranges, gaps []string
	for _, r := range p.AcquiredRecords {
		ranges = append(ranges, fmt.Sprintf("%d-%d #%d", r.FirstOffset, r.LastOffset, r.DeliveryCount))
		for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
			if !present[offset] {
				gaps = append(gaps, strconv.FormatInt(offset, 10))
			}
		}
	}
	return listText("acquired", ranges) + listText("gaps", gaps)
}

// listText returns " key=(a, b)", or "" for an empty list.
func listText(key string, items []string) string {
	if len(items) == 0 {
		return ""
	}
	return " " + key + "=(" + strings.Join(items, ", ") + ")"
}

// recordOffsets returns the offsets of the records in complete batches, without transaction markers.
func recordOffsets(batches []byte) (map[int64]bool, error) {
	offsets := map[int64]bool{}
	for last, at := lastOffset(batches), int64(-1); at < last; {
		b, err := batch.Parse(batches)
		if err != nil {
			return nil, err
		}
		h := b.Header()
		if err := b.Records(func(r batch.Record) error { offsets[r.Offset] = !h.Control(); return nil }); err != nil {
			return nil, err
		}
		at = h.LastOffset()
		batches = batches[b.Size():]
	}
	return offsets, nil
}

// disconnect closes the connection of a member's share session.
func (s *Script) disconnect(a *args) (string, error) {
	c := s.conn.sessions[a.shareMember()]
	if c == nil {
		a.fail("the member has no connection")
	} else {
		c.close()
	}
	return "", a.done()
}
