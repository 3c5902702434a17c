package history

import (
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

const (
	// slowGroup is a classic group whose members stall.
	slowGroup = "slow-readers"
	// slowSession is the shortest session that a broker allows by default.
	slowSession = 6 * time.Second
)

// classicMember identifies a member of slowGroup in one generation.
type classicMember struct {
	id         string
	generation int32
}

// outliveSession lets a member stall until another has taken its place. It then commits the offset that it had reached,
// inside or outside a transaction, which must fail.
func (h *simHistory) outliveSession(rng *rand.Rand) bool {
	p := ledger.Place{Topic: h.topicNamed(impoliteInput)}
	if !h.Exists(p.Topic) || h.databases.failover != nil { // A loss could undo the eviction.
		return false
	}
	k := h.singleUseProducer(rng)
	defer k.Close()
	h.say("a member of group %s stalls, and another takes its place", slowGroup)
	evicted, err := joinAlone(k, p.Topic)
	var successor classicMember
	if err == nil {
		successor, err = joinAlone(k, p.Topic)
	}
	if err == nil {
		err = h.commitAs(k, successor, p, h.anyOffset(p, rng))
	}
	if err != nil {
		h.say("group %s fails: %v", slowGroup, err)
		if !h.faulty {
			h.Report("a member of "+slowGroup, err)
		}
		return true
	}
	leave := &kmsg.LeaveGroupRequest{Version: 2, Group: slowGroup, MemberID: successor.id}
	if rng.IntN(2) == 0 { // The group is then empty.
		_, _ = k.Request(world.ToGroup(slowGroup), leave)
	}
	k.Patience = 0
	if rng.IntN(2) == 0 {
		err = h.commitAs(k, evicted, p, h.anyOffset(p, rng))
	} else {
		err = h.commitInTransactionAs(k, evicted, p, h.anyOffset(p, rng))
	}
	h.say("the evicted member commits: %v", err)
	if err == nil {
		h.Report("an evicted member", ledger.RuleReturns.Broken("its commit for group %s is accepted", slowGroup))
	}
	if isFinal(err) {
		h.tally.add("impolite: commits of evicted members refused", 1)
	}
	_, _ = k.Request(world.ToGroup(slowGroup), leave) // Otherwise its session ends.
	return true
}

// joinAlone adds a member to slowGroup. The coordinator evicts all others, because they do not join again.
func joinAlone(k *ledger.Client, t *ledger.Topic) (classicMember, error) {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{t.Name}}
	resp, err := k.Request(world.ToGroup(slowGroup), &kmsg.JoinGroupRequest{
		Version:                3,
		Group:                  slowGroup,
		SessionTimeoutMillis:   int32(slowSession.Milliseconds()),
		RebalanceTimeoutMillis: int32(slowSession.Milliseconds()),
		ProtocolType:           "consumer",
		Protocols:              []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	})
	if err != nil {
		return classicMember{}, err
	}
	joined := resp.(*kmsg.JoinGroupResponse)
	assignment := kmsg.ConsumerMemberAssignment{
		Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: t.Name, Partitions: []int32{0}}},
	}
	_, err = k.Request(world.ToGroup(slowGroup), &kmsg.SyncGroupRequest{
		Version:    2,
		Group:      slowGroup,
		Generation: joined.Generation,
		MemberID:   joined.MemberID,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{
			{MemberID: joined.MemberID, MemberAssignment: assignment.AppendTo(nil)},
		},
	})
	return classicMember{joined.MemberID, joined.Generation}, err
}

// commitAs enters a final error as a refusal if the client makes only one attempt.
func (h *simHistory) commitAs(k *ledger.Client, m classicMember, p ledger.Place, offset int64) error {
	change := h.Send(world.ToGroup(slowGroup))
	h.Set(h.OffsetOf(slowGroup, p), strconv.FormatInt(offset, 10), change)
	_, err := k.Request(world.ToGroup(slowGroup), &kmsg.OffsetCommitRequest{
		Version:    8,
		Group:      slowGroup,
		Generation: m.generation,
		MemberID:   m.id,
		Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic:      p.Topic.Name,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: p.Index, Offset: offset, LeaderEpoch: -1}},
		}},
	})
	h.Conclude(change, err)
	if isFinal(err) && k.Patience == 0 {
		h.Decide(change, ledger.FateRefused)
	}
	return err
}

// commitInTransactionAs returns the result of the offset. It commits the transaction even if that was refused.
func (h *simHistory) commitInTransactionAs(k *ledger.Client, m classicMember, p ledger.Place, offset int64) error {
	k.Patience = appPatience
	defer func() { h.DecideIfOpen(k.Txn, ledger.FateAborted) }()
	if err := k.Init(); err != nil {
		return err
	}
	change := h.Send(world.ToGroup(slowGroup))
	h.Set(h.OffsetOf(slowGroup, p), strconv.FormatInt(offset, 10), change)
	req := &kmsg.TxnOffsetCommitRequest{
		Version:         5,
		TransactionalID: *k.ID,
		Group:           slowGroup,
		ProducerID:      k.Pid,
		ProducerEpoch:   k.Epoch,
		Generation:      m.generation,
		MemberID:        m.id,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic:      p.Topic.Name,
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: p.Index, Offset: offset}},
		}},
	}
	k.Bumps = true // Version 5 adds the group to the transaction by itself.
	_, err := k.Request(world.ToGroup(slowGroup), req)
	if isFinal(err) { // Each attempt came after the eviction.
		h.Decide(change, ledger.FateRefused)
	}
	_ = k.End(ledger.FateCommitted) // A transaction without partitions may not be committed.
	return err
}
