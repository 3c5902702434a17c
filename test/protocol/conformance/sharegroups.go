package conformance

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// nameList consumes a list of topics. It returns nil if the argument is missing, and an empty list for "none".
func (a *args) nameList(key string) (sent []string) {
	list, _ := a.list(key)
	if slices.Equal(list, []string{"none"}) {
		return []string{}
	}
	for _, name := range list {
		sent = append(sent, a.names.sent(name))
	}
	return sent
}

// assignedText shows only the number of partitions, because Kafka's choice depends on the hash of a random topic id.
func (s *Script) assignedText(topic [16]byte, partitions []int32) string {
	return fmt.Sprintf("%d of %s", len(partitions), s.topicName("", topic))
}

func (s *Script) shareHeartbeat(a *args) exchange {
	m := a.shareMember()
	r := &kmsg.ShareGroupHeartbeatRequest{
		Version:              a.version(1),
		GroupID:              m.group,
		MemberID:             m.id,
		RackID:               a.optional("rack"),
		MemberEpoch:          int32(a.number("epoch", int64(s.memberEpochs[m]))),
		SubscribedTopicNames: a.nameList("topics"),
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			got := resp.(*kmsg.ShareGroupHeartbeatResponse)
			if got.ErrorCode != 0 {
				return codeName(got.ErrorCode)
			}
			r.MemberEpoch = max(got.MemberEpoch, 0) // The request may be repeated.
			s.memberEpochs[m] = r.MemberEpoch
			text := fmt.Sprintf("ok %s epoch=%d interval=%d",
				orNull(got.MemberID), got.MemberEpoch, got.HeartbeatIntervalMillis)
			if got.Assignment == nil {
				return text
			}
			var assigned []string
			for _, t := range got.Assignment.TopicPartitions {
				assigned = append(assigned, s.assignedText(t.TopicID, t.Partitions))
			}
			slices.Sort(assigned)
			return text + " assigned=(" + strings.Join(assigned, ", ") + ")"
		},
	}
}

func orNull(text *string) string {
	if text == nil {
		return "null"
	}
	return *text
}

func (s *Script) describeShareGroup(a *args) exchange {
	r := &kmsg.ShareGroupDescribeRequest{
		Version:                     a.version(1),
		GroupIDs:                    []string{a.shareGroup()},
		IncludeAuthorizedOperations: a.flag("operations"),
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			g := resp.(*kmsg.ShareGroupDescribeResponse).Groups[0]
			if g.ErrorCode != 0 {
				return codeName(g.ErrorCode)
			}
			text := fmt.Sprintf("ok %s epoch=%d assignment-epoch=%d assignor=%s",
				g.GroupState, g.GroupEpoch, g.AssignmentEpoch, g.Assignor)
			if g.AuthorizedOperations >= 0 {
				text += fmt.Sprintf(" operations=%b", g.AuthorizedOperations)
			}
			var lines []string
			for _, m := range g.Members {
				var topics, assigned []string
				for _, name := range m.SubscribedTopicNames {
					topics = append(topics, s.names.shown(name))
				}
				for _, t := range m.Assignment.TopicPartitions {
					assigned = append(assigned, s.assignedText(t.TopicID, t.Partitions)+s.idText(t.Topic, t.TopicID))
				}
				slices.Sort(topics)
				slices.Sort(assigned)
				lines = append(lines, fmt.Sprintf("  %s epoch=%d client=%s%s rack=%s%s%s",
					m.MemberID, m.MemberEpoch, m.ClientID, m.ClientHost, s.names.shown(orNull(m.RackID)),
					listText("topics", topics), listText("assigned", assigned)))
			}
			return text + "\n" + sorted(lines)
		},
	}
}

// idText returns "" if a response has the right id for a topic.
func (s *Script) idText(topic string, id [16]byte) string {
	switch id {
	case [16]byte{}:
		return " without id"
	case s.topics[topic]:
		return ""
	}
	return " with a wrong id"
}

func (s *Script) describeShareOffsets(a *args) exchange { return s.shareOffsets(a, true) }

// shareLag is like describeShareOffsets, without the start offsets. Kafka reports those of its last write, which are
// usually out of date.
func (s *Script) shareLag(a *args) exchange { return s.shareOffsets(a, false) }

func (s *Script) shareOffsets(a *args, starts bool) exchange {
	group := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: a.shareGroup()}
	if a.flag("none") {
		group.Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{}
	}
	for _, t := range a.topics() {
		group.Topics = append(group.Topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{
			Topic:      t.name,
			Partitions: t.partitions(),
		})
	}
	r := &kmsg.DescribeShareGroupOffsetsRequest{
		Version: a.version(1),
		Groups:  []kmsg.DescribeShareGroupOffsetsRequestGroup{group},
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			g := resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0]
			var lines []string
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					line := fmt.Sprintf("%s:%d %s", s.names.shown(t.Topic), p.Partition, codeName(p.ErrorCode))
					if starts {
						line += fmt.Sprintf(" start=%d", p.StartOffset)
					}
					lines = append(lines, fmt.Sprintf("%s lag=%d%s", line, p.Lag, s.idText(t.Topic, t.TopicID)))
				}
			}
			return resultText(g.ErrorCode, lines)
		},
	}
}

// resultText formats a response that has a code and a list. It omits the code if that is 0 and the list is not empty.
func resultText(code int16, lines []string) string {
	if code == 0 && len(lines) > 0 {
		return sorted(lines)
	}
	return strings.TrimSpace(codeName(code) + "\n" + sorted(lines))
}

func (s *Script) alterShareOffsets(a *args) exchange {
	r := &kmsg.AlterShareGroupOffsetsRequest{GroupID: a.shareGroup()}
	for _, t := range a.topics() {
		topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: t.name}
		for _, p := range t.places {
			topic.Partitions = append(topic.Partitions,
				kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p.partition, StartOffset: p.offset})
		}
		r.Topics = append(r.Topics, topic)
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			r := resp.(*kmsg.AlterShareGroupOffsetsResponse)
			var lines []string
			for _, t := range r.Topics {
				for _, p := range t.Partitions {
					lines = append(lines,
						fmt.Sprintf("%s:%d %s%s",
							s.names.shown(t.Topic), p.Partition, codeName(p.ErrorCode), s.idText(t.Topic, t.TopicID)))
				}
			}
			return resultText(r.ErrorCode, lines)
		},
	}
}

func (s *Script) deleteShareOffsets(a *args) exchange {
	r := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: a.shareGroup()}
	for _, name := range a.nameList("topics") {
		r.Topics = append(r.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: name})
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			r := resp.(*kmsg.DeleteShareGroupOffsetsResponse)
			var lines []string
			for _, t := range r.Topics {
				lines = append(lines, s.names.shown(t.Topic)+" "+codeName(t.ErrorCode)+s.idText(t.Topic, t.TopicID))
			}
			return resultText(r.ErrorCode, lines)
		},
	}
}
