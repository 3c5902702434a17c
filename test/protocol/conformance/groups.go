package conformance

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Script) txnOffsetCommit(a *args) exchange {
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version = a.version(5)
	r.TransactionalID = a.name("id")
	r.Group = a.name("group")
	r.ProducerID, r.ProducerEpoch = a.producer()
	r.Generation = int32(a.number("gen", -1))
	r.MemberID = s.names.member(a.text("member", ""))
	r.InstanceID = a.optional("instance")
	for _, t := range a.topics() {
		topic := kmsg.NewTxnOffsetCommitRequestTopic()
		topic.Topic = t.name
		topic.TopicID = s.topics[t.name]
		for _, p := range t.places {
			partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
			partition.Partition = p.partition
			partition.Offset = p.offset
			topic.Partitions = append(topic.Partitions, partition)
		}
		r.Topics = append(r.Topics, topic)
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			var lines []string
			for _, t := range resp.(*kmsg.TxnOffsetCommitResponse).Topics {
				for _, p := range t.Partitions {
					lines = append(lines, fmt.Sprintf("%s:%d %s",
						s.topicName(t.Topic, t.TopicID), p.Partition, codeName(p.ErrorCode)))
				}
			}
			return sorted(lines)
		},
	}
}

func (s *Script) offsetCommit(a *args) exchange {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version = a.version(9)
	r.Group = a.name("group")
	r.Generation = int32(a.number("gen", -1))
	r.MemberID = s.names.member(a.text("member", ""))
	for _, t := range a.topics() {
		topic := kmsg.NewOffsetCommitRequestTopic()
		topic.Topic = t.name
		topic.TopicID = s.topics[t.name]
		for _, p := range t.places {
			partition := kmsg.NewOffsetCommitRequestTopicPartition()
			partition.Partition = p.partition
			partition.Offset = p.offset
			topic.Partitions = append(topic.Partitions, partition)
		}
		r.Topics = append(r.Topics, topic)
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			var lines []string
			for _, t := range resp.(*kmsg.OffsetCommitResponse).Topics {
				for _, p := range t.Partitions {
					lines = append(lines, fmt.Sprintf("%s:%d %s",
						s.topicName(t.Topic, t.TopicID), p.Partition, codeName(p.ErrorCode)))
				}
			}
			return sorted(lines)
		},
	}
}

func (s *Script) offsetFetch(a *args) exchange {
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version = a.version(9)
	if r.Version < 8 {
		a.fail("offset-fetch supports only version 8 and later")
	}
	r.RequireStable = a.flag("stable")
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = a.name("group")
	group.MemberEpoch = -1
	for _, t := range a.topics() {
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		topic.Topic = t.name
		topic.TopicID = s.topics[t.name]
		topic.Partitions = t.partitions()
		group.Topics = append(group.Topics, topic)
	}
	r.Groups = append(r.Groups, group)
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			var lines []string
			for _, g := range resp.(*kmsg.OffsetFetchResponse).Groups {
				if g.ErrorCode != 0 {
					lines = append(lines, codeName(g.ErrorCode))
				}
				for _, t := range g.Topics {
					for _, p := range t.Partitions {
						lines = append(lines, fmt.Sprintf("%s:%d %s %d",
							s.topicName(t.Topic, t.TopicID), p.Partition, codeName(p.ErrorCode), p.Offset))
					}
				}
			}
			return sorted(lines)
		},
	}
}

// joinGroup creates a stable classic group with one member, or makes that member rejoin.
func (s *Script) joinGroup(ctx context.Context, a *args) (string, error) {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version = 9
	r.Group = a.name("group")
	r.MemberID = s.names.member(a.text("member", ""))
	r.SessionTimeoutMillis = 60_000
	r.RebalanceTimeoutMillis = 60_000
	r.ProtocolType = "consumer"
	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name = "range"
	r.Protocols = append(r.Protocols, protocol)
	if err := a.done(); err != nil {
		return "", err
	}
	var joined *kmsg.JoinGroupResponse
	join := exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			joined = resp.(*kmsg.JoinGroupResponse)
			return codeName(joined.ErrorCode)
		},
	}
	text, err := s.ready(ctx, join, "", nil)
	if err == nil && text == kerr.MemberIDRequired.Message {
		r.MemberID = joined.MemberID
		text, err = s.ready(ctx, join, "", nil)
	}
	if err != nil || text != "ok" {
		return text, err
	}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Version = 5
	sync.Group = r.Group
	sync.Generation = joined.Generation
	sync.MemberID = joined.MemberID
	sync.ProtocolType = joined.ProtocolType
	sync.Protocol = joined.Protocol
	resp, err := s.conn.request(ctx, sync)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s gen=%d %s", codeName(resp.(*kmsg.SyncGroupResponse).ErrorCode), joined.Generation,
		s.names.members.name("member", joined.MemberID)), nil
}

// joinConsumerGroup creates a KIP-848 group with one member. It shows the member's epoch as the generation.
func (s *Script) joinConsumerGroup(ctx context.Context, a *args) (string, error) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version = 0
	r.Group = a.name("group")
	r.SubscribedTopicNames = []string{a.name("topic")}
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	r.RebalanceTimeoutMillis = 60_000
	if err := a.done(); err != nil {
		return "", err
	}
	join := exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			joined := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
			if joined.ErrorCode != 0 || joined.MemberID == nil {
				return codeName(joined.ErrorCode)
			}
			return fmt.Sprintf("ok gen=%d %s", joined.MemberEpoch, s.names.members.name("member", *joined.MemberID))
		},
	}
	return s.ready(ctx, join, "", nil)
}
