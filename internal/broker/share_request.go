package broker

import (
	"context"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/share"
	"ottla/internal/coordination/sharestate"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// This file holds the steps that ShareFetch and ShareAcknowledge have in common. Both act only in their second phase,
// so a request sees the complete effect of the earlier ones on its connection, as in Kafka.
//
// Permissions: READ on the group, and READ on each topic. They are checked for each request of a session.

const (
	// shareMemberIDLengthMax is Kafka's limit for a member id, in characters.
	shareMemberIDLengthMax = 36
	// shareCommitWaitMax is how long a request waits for share states to become durable. It is below the default
	// request timeout of the Java client, which would close the connection and so lose all its locks.
	shareCommitWaitMax = 20 * time.Second
)

// shareRequest is a ShareFetch or ShareAcknowledge request, its reply and its response.
type shareRequest struct {
	broker  *Broker
	request *wire.Request
	shareMember
	epoch   int32
	renews  bool
	hasAcks bool
	fetch   *kmsg.ShareFetchRequest // nil for ShareAcknowledge
	session *shareSession
	waiter  *partition.Waiter

	parts  []*sharePart // the partitions of the request and of its session
	byKey  map[shareKey]*sharePart
	wanted []*sharePart // the partitions to fetch from, in order

	code         int16
	throttle     int32 // in milliseconds
	lockDuration time.Duration
	memory       *allowance // for the records
	polled       bool       // the request has waited for records
}

// sharePart is one partition of a shareRequest.
type sharePart struct {
	shareEntry
	named  bool // the request specifies it
	wanted bool // it is in the session
	listed bool // it is in the response

	resolved   *catalog.Topic       // nil if the topic was not found
	partition  *partition.Partition // nil if lookupCode is an error
	home       *openHome            // of partition
	lookupCode int16
	leader     *leaderHint // may be nil

	acks       []share.Ack
	receipt    sharestate.Receipt
	ackCode    int16
	ackMessage *string

	queue    *sharestate.Queue // open during the fetch; nil if the partition cannot deliver
	position sharestate.Position
	backlog  pendingSize
	moved    bool // its home was removed during the fetch
	code     int16
	message  *string
	data     []byte
	acquired []share.Acquired
}

// newShareRequest checks the group and the member. It reports an error in the result's code.
func (b *Broker) newShareRequest(r *wire.Request, group, member *string, epoch int32, renews bool) *shareRequest {
	f := &shareRequest{
		broker:  b,
		request: r,
		epoch:   epoch,
		renews:  renews,
		waiter:  partition.NewWaiter(),
		byKey:   map[shareKey]*sharePart{},
		memory:  newAllowance(r.Session),
	}
	switch {
	case group == nil:
		f.code = codeInvalidRequest
	case !b.may(r, opRead, ofGroup, *group):
		f.code = codeGroupAuth
	case member == nil || !validShareMemberID(*member):
		f.code = codeInvalidRequest
	default:
		f.shareMember = shareMember{*group, *member}
	}
	return f
}

// part returns a partition of the request, and adds it if necessary.
func (f *shareRequest) part(key shareKey) *sharePart {
	p := f.byKey[key]
	if p == nil {
		p = &sharePart{shareEntry: shareEntry{shareKey: key}}
		f.byKey[key] = p
		f.parts = append(f.parts, p)
	}
	return p
}

// ackBatch is an acknowledgement in either request.
type ackBatch interface {
	kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch |
		kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch
}

// addSharePart adds a partition that the request specifies. The acknowledgements of a repeated one are joined.
func addSharePart[B ackBatch](f *shareRequest, key shareKey, batches []B) {
	p := f.part(key)
	p.named = true
	for _, batch := range batches {
		a := kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(batch)
		p.acks = append(p.acks, share.Ack{
			Range: share.Range{First: a.FirstOffset, Last: a.LastOffset},
			Types: a.AcknowledgeTypes,
		})
		f.hasAcks = true
	}
}

// Wait implements wire.Reply. Acknowledgements are applied even if the client has disconnected since it sent them.
func (f *shareRequest) Wait(ctx context.Context) (wire.Response, error) {
	if f.code == codeNone {
		f.code = f.broker.shareSessions.begin(f)
	}
	deadline := time.Now()
	if f.fetch != nil {
		deadline = deadline.Add(time.Duration(f.fetch.MaxWaitMillis) * time.Millisecond)
	}
	switch f.code {
	case codeNone:
		f.serve(ctx, deadline)
	case codeShareSessionLimitReached:
		// The response lists no partitions, so their memory is not held during the wait.
		f.parts = nil
		f.byKey = nil
		f.wanted = nil
		f.broker.log.Warn("a share consumer gets no records, because the table of share sessions is full",
			"group", f.group, "client", f.request.ClientID, "sessions_max", f.broker.shareSessions.sessionsMax,
			"partitions_max", f.broker.shareSessions.partitionsMax)
		_ = holdUntil(ctx, f.request.Session, nil, deadline) // Clients retry immediately.
	}
	if err := context.Cause(ctx); err != nil {
		f.Release()
		return nil, err
	}
	return f, nil
}

// serve executes a request that its session has accepted.
func (f *shareRequest) serve(ctx context.Context, deadline time.Time) {
	f.resolve()
	// The acknowledgements come first, because they free space in the window for the records of this request.
	if f.hasAcks || f.fetch == nil {
		f.acknowledge(ctx)
	}
	switch {
	case f.epoch == shareEpochClose:
		f.broker.releaseRecords(f.session)
	case f.fetch != nil && !f.renews:
		f.fetchRecords(ctx, deadline)
	}
	for _, p := range f.parts {
		if p.code == codeNotLeaderOrFollower || p.ackCode == codeNotLeaderOrFollower {
			p.leader = f.broker.hintElsewhere(f.request.Session, p.resolved, p.index)
		}
	}
}

// resolve finds the partitions and the group's lock duration, and checks the permissions on the topics.
func (f *shareRequest) resolve() {
	var ref topicRef
	for i, p := range f.parts {
		if i == 0 || p.topic != f.parts[i-1].topic {
			ref = f.broker.topicFor(f.request, opRead, true, "", p.topic)
		}
		p.partition, p.home, p.lookupCode = f.broker.livePartition(f.request, &ref, p.index)
		p.resolved = ref.t
		p.existed = p.existed || ref.t != nil
	}
	f.lockDuration = f.broker.o.ShareLockDuration(f.group)
}

// shareCode returns the code for an error of a share partition. The Java client and librdkafka pass REQUEST_TIMED_OUT
// to the application as an unexpected error, but recover from NOT_LEADER_OR_FOLLOWER.
func (b *Broker) shareCode(p *sharePart, err error) int16 {
	if code := b.code("serve a share group on "+p.partition.Dir(), err); code != codeRequestTimedOut {
		return code
	}
	return codeNotLeaderOrFollower
}

// requiredCheck implements checkRequirer. Unlike those of Fetch, these records need a fresh check, because a former
// owner would deliver records that the group has accepted since. A durable append replaces the check, unless a long
// poll has followed it.
func (f *shareRequest) requiredCheck(h *openHome) ownershipCheck {
	if h == nil && f.code != codeNone {
		return freshCheck
	}
	check := noCheck
	if h == nil {
		check = recentCheck // A permanent home counts as used even by a request without partitions.
	}
	for _, p := range f.parts {
		if h != nil && p.home != h {
			continue
		}
		if p.receipt.Appended && p.ackCode == codeNone && !f.polled {
			return noCheck // Only the owner can commit, so this covers the home's other partitions too.
		}
		check = stricter(check, p.checkNeeded())
	}
	return check
}

// checkNeeded returns the ownership check that the partition's part of the response needs.
func (p *sharePart) checkNeeded() ownershipCheck {
	if p.ackCode != codeNone {
		return freshCheck // The error may come from a stale state.
	}
	if len(p.acks) > 0 && !p.receipt.Appended {
		return freshCheck // No commit has confirmed the state that accepted the acknowledgements.
	}
	if p.moved {
		return noCheck // It has no records, and its error only reports that the home was removed.
	}
	if p.code != codeNone || len(p.acquired) > 0 {
		return freshCheck
	}
	return recentCheck // An empty response is harmless, but the client must leave a former owner in the end.
}

func validShareMemberID(id string) bool {
	return id != "" && utf8.RuneCountInString(id) <= shareMemberIDLengthMax
}
