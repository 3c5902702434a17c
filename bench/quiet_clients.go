package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
)

// The versions of the requests that the Java client 4.4 sends.
const (
	javaFetchVersion             = 18
	javaClassicCommitVersion     = 9
	javaConsumerCommitVersion    = 10
	javaJoinVersion              = 9
	javaSyncVersion              = 5
	javaHeartbeatVersion         = 4
	javaLeaveVersion             = 5
	javaConsumerHeartbeatVersion = 1
)

// fetchWait is the default of fetch.max.wait.ms.
const fetchWait = 500 * time.Millisecond

// fetcher reads one partition. Like the Java client, it requests a fetch session, and sends full fetches if it gets
// none. Both brokers keep 1,000 sessions.
type fetcher struct {
	*seat
	sessionID, sessionEpoch int32
	offset, sentOffset      int64
}

func newFetcher(s *seat) quietClient { return &fetcher{seat: s} }

func (f *fetcher) join(context.Context) error { return f.fetch(0) }

func (f *fetcher) request() error { return f.fetch(fetchWait) }

func (f *fetcher) leave() error {
	f.sessionEpoch = -1
	return f.fetch(0)
}

func (f *fetcher) fetch(wait time.Duration) error {
	req := kmsg.NewPtrFetchRequest()
	req.Version = javaFetchVersion
	req.MaxWaitMillis = int32(wait.Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = javaFetchBytes
	req.SessionID = f.sessionID
	req.SessionEpoch = f.sessionEpoch
	if f.sessionEpoch == 0 || f.offset != f.sentOffset { // An incremental fetch lists only what has changed.
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = f.partition
		p.CurrentLeaderEpoch = f.leaderEpoch
		p.FetchOffset = f.offset
		p.PartitionMaxBytes = mib
		req.Topics = []kmsg.FetchRequestTopic{{TopicID: f.topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		f.sentOffset = f.offset
	}
	resp, err := call[*kmsg.FetchResponse](&f.conn, req)
	if err != nil {
		return err
	}
	f.sessionID = resp.SessionID
	f.sessionEpoch++
	if f.sessionID == 0 {
		f.sessionEpoch = 0
	}
	if resp.ErrorCode == kerr.FetchSessionIDNotFound.Code { // The broker may give a session to another client.
		return nil
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return err
			}
			if len(p.RecordBatches) > 0 { // The records are few and small, so a response has them all.
				f.offset = p.HighWatermark
			}
		}
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// committer commits a growing offset of one partition. Unless a member embeds it, its group has no members.
type committer struct {
	*seat
	version    int16
	memberID   string
	generation int32 // or the member's epoch
	offset     int64
}

func newCommitter(s *seat) quietClient {
	return &committer{seat: s, version: javaClassicCommitVersion, generation: -1}
}

func (c *committer) join(context.Context) error { return c.commit() }

func (c *committer) request() error { return c.commit() }

func (c *committer) leave() error { return nil }

func (c *committer) commit() error {
	c.offset++
	p := kmsg.OffsetCommitRequestTopicPartition{
		Partition:   c.partition,
		Offset:      c.offset,
		LeaderEpoch: c.leaderEpoch,
		Metadata:    new(""),
	}
	resp, err := call[*kmsg.OffsetCommitResponse](&c.conn, &kmsg.OffsetCommitRequest{
		Version:    c.version,
		Group:      c.group,
		Generation: c.generation,
		MemberID:   c.memberID,
		Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: c.topic, TopicID: c.topicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}},
		},
	})
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errors.New("the response to a commit lacks its partition")
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// member alternates between a heartbeat and a commit.
type member struct {
	committer
	requests int
}

// alternate sends the next request. Half of the members start with a commit, so that any window has both kinds.
func (m *member) alternate(heartbeat func() error) error {
	m.requests++
	if (m.requests+m.index)%2 == 0 {
		return m.commit()
	}
	return heartbeat()
}

// classicMember is a member under the classic protocol.
type classicMember struct {
	member
	assigned bool
}

func newClassicMember(s *seat) quietClient {
	return &classicMember{member: member{committer: committer{seat: s, version: javaClassicCommitVersion}}}
}

// join returns when the member has its partition. It retries by itself, because the other members wait for it.
func (m *classicMember) join(ctx context.Context) error {
	for !m.assigned {
		err := m.rebalance()
		m.assigned = err == nil
		again := isUnsettled(err) || errors.Is(err, kerr.MemberIDRequired) ||
			errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.IllegalGeneration)
		if !again || !timing.Sleep(ctx, joinPause) {
			return err
		}
	}
	return nil
}

// rebalance joins and syncs once. The leader assigns partitions only to a complete group, so a success is final.
func (m *classicMember) rebalance() error {
	subscription := kmsg.ConsumerMemberMetadata{Version: 3, Topics: []string{m.topic}, Generation: -1}
	timeout := int32(sessionTimeout.Milliseconds())
	joined, err := call[*kmsg.JoinGroupResponse](&m.conn, &kmsg.JoinGroupRequest{
		Version:                javaJoinVersion,
		Group:                  m.group,
		MemberID:               m.memberID,
		ProtocolType:           "consumer",
		SessionTimeoutMillis:   timeout,
		RebalanceTimeoutMillis: timeout,
		Protocols:              []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	})
	if err != nil {
		return err
	}
	m.memberID = cmp.Or(joined.MemberID, m.memberID)
	m.generation = joined.Generation
	if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
		return err
	}
	if joined.LeaderID == m.memberID && len(joined.Members) < groupMembers {
		return errUnsettled
	}
	req := &kmsg.SyncGroupRequest{
		Version:      javaSyncVersion,
		Group:        m.group,
		Generation:   m.generation,
		MemberID:     m.memberID,
		ProtocolType: joined.ProtocolType,
		Protocol:     joined.Protocol,
	}
	for i, other := range joined.Members {
		assignment := kmsg.ConsumerMemberAssignment{
			Version: 3,
			Topics:  []kmsg.ConsumerMemberAssignmentTopic{{Topic: m.topic, Partitions: []int32{int32(i)}}},
		}
		req.GroupAssignment = append(req.GroupAssignment,
			kmsg.SyncGroupRequestGroupAssignment{MemberID: other.MemberID, MemberAssignment: assignment.AppendTo(nil)})
	}
	synced, err := call[*kmsg.SyncGroupResponse](&m.conn, req)
	if err := cmp.Or(err, kerr.ErrorForCode(synced.ErrorCode)); err != nil {
		return err
	}
	var own kmsg.ConsumerMemberAssignment
	if err := own.ReadFrom(synced.MemberAssignment); err != nil {
		return fmt.Errorf("failed to decode an assignment: %w", err)
	}
	if len(own.Topics) != 1 || len(own.Topics[0].Partitions) != 1 {
		return fmt.Errorf("a member got the assignment %v instead of one partition", own.Topics)
	}
	m.partition = own.Topics[0].Partitions[0]
	return nil
}

func (m *classicMember) request() error { return m.alternate(m.heartbeat) }

func (m *classicMember) heartbeat() error {
	resp, err := call[*kmsg.HeartbeatResponse](&m.conn, &kmsg.HeartbeatRequest{
		Version:    javaHeartbeatVersion,
		Group:      m.group,
		Generation: m.generation,
		MemberID:   m.memberID,
	})
	return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
}

func (m *classicMember) leave() error {
	resp, err := call[*kmsg.LeaveGroupResponse](&m.conn, &kmsg.LeaveGroupRequest{
		Version: javaLeaveVersion,
		Group:   m.group,
		Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.memberID}},
	})
	return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
}

// consumerMember is a member under the consumer protocol. Like the Java client, it sends only the fields that have
// changed.
type consumerMember struct {
	member
	owned    []int32
	reported bool // the coordinator has received owned
}

func newConsumerMember(s *seat) quietClient {
	c := committer{seat: s, version: javaConsumerCommitVersion, memberID: rand.Text()[:22]}
	return &consumerMember{member: member{committer: c}}
}

// join sends one heartbeat. The member has settled if it owns one partition, and the response changes nothing.
func (m *consumerMember) join(context.Context) error {
	epoch := m.generation
	if err := m.heartbeat(); err != nil {
		return err
	}
	if m.generation != epoch || !m.reported || len(m.owned) != 1 {
		return errUnsettled
	}
	m.partition = m.owned[0]
	return nil
}

func (m *consumerMember) request() error { return m.alternate(m.heartbeat) }

func (m *consumerMember) leave() error {
	m.generation = -1
	return m.heartbeat()
}

func (m *consumerMember) heartbeat() error {
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Version:                javaConsumerHeartbeatVersion,
		Group:                  m.group,
		MemberID:               m.memberID,
		MemberEpoch:            m.generation,
		RebalanceTimeoutMillis: -1,
	}
	if m.generation == 0 {
		req.RebalanceTimeoutMillis = int32(sessionTimeout.Milliseconds())
		req.SubscribedTopicNames = []string{m.topic}
	}
	if !m.reported {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if len(m.owned) > 0 {
			req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: m.topicID, Partitions: m.owned}}
		}
	}
	resp, err := call[*kmsg.ConsumerGroupHeartbeatResponse](&m.conn, req)
	if err := cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err != nil {
		return err
	}
	m.generation = resp.MemberEpoch
	m.reported = resp.Assignment == nil
	if resp.Assignment != nil {
		m.owned = nil
		for _, t := range resp.Assignment.Topics {
			m.owned = append(m.owned, t.Partitions...)
		}
	}
	return nil
}
