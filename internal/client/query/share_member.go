package query

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// shareRequestMax limits each request of a ShareMember, so that a frozen broker does not block it.
	shareRequestMax = 20 * time.Second
	// shareWait is how long one call of Acquire waits for records, on all leaders together.
	shareWait = 500 * time.Millisecond
	// finalEpoch leaves a share group, or closes a share session.
	finalEpoch = -1
)

// ErrUnreadable means that a ShareMember received a batch that it cannot decode. A retry would use up its deliveries.
var ErrUnreadable = errors.New("failed to decode records")

var errUnassigned = errors.New("the coordinator has not assigned a partition")

// ShareMember reads one topic as a member of a share group. It is not safe for concurrent use.
//
// Each acquisition uses up one of a record's deliveries. kgo's share consumer fetches ahead, from all leaders, and with
// a fixed limit. A ShareMember acquires records only on request, and from one leader at a time.
type ShareMember struct {
	client           *Client
	group, topic, id string
	topicID          [16]byte
	epoch            int32
	assignment       []kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition
	nextHeartbeat    time.Time
	sessions         []*shareSession // the last one was used most recently
	busy             bool            // the last call of Acquire returned records
	unreadable       error           // wraps ErrUnreadable; Acquire returns it after the records that precede the batch
}

// ShareMember returns a member that joins its group at the first call of Acquire.
func (c *Client) ShareMember(group, topic string) *ShareMember {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	return &ShareMember{client: c, group: group, topic: topic, id: base64.RawURLEncoding.EncodeToString(id[:])}
}

// Acquire locks up to limit records. Kafka may exceed the limit before 4.2, or if another member passes a gap first.
// The caller must accept or release all of them before the next call. A nil Delivery without an error means that no
// assigned partition has a record available.
func (m *ShareMember) Acquire(ctx context.Context, limit int32) (*Delivery, error) {
	if m.unreadable != nil {
		return nil, m.unreadable
	}
	if err := m.Heartbeat(ctx); err != nil {
		return nil, err
	}
	var wait time.Duration
	if !m.busy { // otherwise the idle leaders would slow down the one with a backlog
		wait = shareWait / time.Duration(len(m.sessions))
	}
	var failure error
	for range len(m.sessions) {
		s := m.sessions[0]
		m.sessions = append(m.sessions[1:], s)
		d, err := s.acquire(ctx, limit, wait)
		if err != nil {
			// the next call looks up the leaders
			failure = err
			m.nextHeartbeat = time.Time{}
		}
		m.busy = d != nil
		if m.busy {
			return d, nil // the error of another partition recurs
		} else if m.unreadable != nil {
			return nil, m.unreadable
		}
	}
	return nil, failure
}

// Heartbeat updates the assignment and the leaders if a heartbeat is due. Acquire calls it. A caller that holds records
// for long calls it too, to stay in the group.
func (m *ShareMember) Heartbeat(ctx context.Context) error {
	if time.Now().Before(m.nextHeartbeat) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, shareRequestMax)
	defer cancel()
	resp, err := m.sendHeartbeat(ctx, m.epoch)
	if m.epoch > 0 && isEvicted(err) { // The epoch 0 joins the group again.
		m.epoch = 0
		m.assignment = nil
		resp, err = m.sendHeartbeat(ctx, 0)
	}
	if err != nil {
		return err
	}
	m.epoch = resp.MemberEpoch
	if resp.Assignment != nil {
		m.assignment = resp.Assignment.TopicPartitions
	}
	if err := m.findLeaders(ctx); err != nil {
		return err
	}
	m.nextHeartbeat = time.Now().Add(time.Duration(resp.HeartbeatIntervalMillis) * time.Millisecond)
	return nil
}

func isEvicted(err error) bool {
	return errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.FencedMemberEpoch) ||
		errors.Is(err, kerr.GroupIDNotFound)
}

func (m *ShareMember) sendHeartbeat(ctx context.Context, epoch int32) (*kmsg.ShareGroupHeartbeatResponse, error) {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	// With the subscription, each response has the assignment, so a lost response does no harm.
	req.GroupID = m.group
	req.MemberID = m.id
	req.MemberEpoch = epoch
	req.SubscribedTopicNames = []string{m.topic}
	resp, err := req.RequestWith(ctx, coordinator{m.client, m.group})
	if err != nil {
		return nil, err
	}
	return resp, codeError(resp.ErrorCode, resp.ErrorMessage)
}

// ErrTopicReplaced reports that a name now belongs to a topic with another id.
var ErrTopicReplaced = fmt.Errorf("the topic has another id: %w", kerr.UnknownTopicOrPartition)

// findLeaders distributes the assigned partitions over the sessions. If it succeeds, there is at least one session.
func (m *ShareMember) findLeaders(ctx context.Context) error {
	t, err := m.client.Topic(ctx, m.topic)
	if err == nil && m.topicID != [16]byte{} && m.topicID != t.ID {
		err = ErrTopicReplaced
	}
	if err != nil {
		return &TopicError{m.topic, err}
	}
	m.topicID = t.ID
	byLeader := map[int32][]int32{}
	for _, a := range m.assignment {
		for _, index := range slices.Sorted(slices.Values(a.Partitions)) {
			if p := t.partition(index); p != nil && a.TopicID == t.ID {
				byLeader[p.Leader] = append(byLeader[p.Leader], index)
			}
		}
	}
	if len(byLeader) == 0 {
		return errUnassigned
	}
	m.sessions = slices.DeleteFunc(m.sessions, func(s *shareSession) bool {
		return !slices.Equal(s.partitions, byLeader[s.leader])
	})
	for _, s := range m.sessions {
		delete(byLeader, s.leader)
	}
	for leader, partitions := range byLeader { // a new session replaces the member's old one on that broker
		m.sessions = append(m.sessions, &shareSession{
			member:       m,
			leader:       leader,
			partitions:   partitions,
			decompressor: kgo.DefaultDecompressor(),
		})
	}
	return nil
}

// Leave closes the member's sessions, which releases the records that it still holds, and leaves the group.
func (m *ShareMember) Leave(ctx context.Context) error {
	for _, s := range m.sessions {
		if s.epoch > 0 {
			s.epoch = finalEpoch
			_ = s.acknowledge(ctx, nil) // a session also ends with its connection
		}
	}
	if m.epoch == 0 {
		return nil
	}
	if _, err := m.sendHeartbeat(ctx, finalEpoch); err != nil && !isEvicted(err) {
		return fmt.Errorf("failed to leave the group, which lists this member until its session expires: %w", err)
	}
	return nil
}
