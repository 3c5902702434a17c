package broker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// Only one of the brokers that share a store owns the data at a time, and a former owner may not have noticed the
// takeover yet. It can safely return records, because committed records never change and it cannot commit new ones. Any
// other response may be stale: a rejected batch, a log end offset, a group's committed offsets, a partition's leader.
// Such a response waits for an ownership check (Home.Confirm), which confirms that this broker was still the owner
// after the response was computed. The check plays the role of a read index in Raft.
//
// A former owner that cannot reach the store would never notice the takeover, and its clients would never leave it. So
// responses that are harmless individually, such as an empty fetch or a successful heartbeat, also need a periodic
// check.
//
// A commit confirms ownership too, because only the owner can commit. A coordinator's response therefore needs no check
// if it reports success and has waited for a record that was appended after the response was computed (see recorder). A
// retry whose work is already done appends nothing, so it needs a check like any read.
//
// A front checks exactly the homes that a request has used, so a response from its copy of the catalog needs no check.
// With a permanent home, every request counts as using it, because the catalog is that home's.

const (
	// ownershipCheckTimeout is how long a response waits for an ownership check. After that the connection is closed,
	// and the client retries with the current owner.
	ownershipCheckTimeout = 10 * time.Second
	// ownershipCheckAgeMax is how long a successful ownership check is valid for responses that need only recentCheck.
	ownershipCheckAgeMax = 3 * time.Second
)

// ownershipCheck specifies how recently the broker must have confirmed that it owns the data before it sends a
// response.
type ownershipCheck uint8

const (
	freshCheck  ownershipCheck = iota // a check that started after the response was computed
	recentCheck                       // a check that started at most ownershipCheckAgeMax ago
	noCheck
)

// stricter returns the check that satisfies both a and b. The constants are ordered from the strictest.
func stricter(a, b ownershipCheck) ownershipCheck { return min(a, b) }

// checkPolicy specifies which responses of an API need an ownership check.
type checkPolicy uint8

const (
	// checkAlways requires a fresh check, unless a commit has confirmed ownership (see recorder).
	checkAlways checkPolicy = iota
	// checkPeriodically requires only a recent check on success. That suffices for a heartbeat even if it carries a new
	// assignment, because the assignment was committed to the log first.
	checkPeriodically
	// checkErrors requires no check on success. A former owner may thus accept a password that has since changed. That
	// is harmless, because a password change does not close connections that authenticated with the old one either.
	checkErrors
	// checkByPartition leaves the decision to a response that implements checkRequirer.
	checkByPartition
	// checkNever is for responses that depend only on the binary and its configuration.
	checkNever
)

// checkRequirer is implemented by responses that determine their own ownership check, from their partitions in h. If h
// is nil, all partitions count.
type checkRequirer interface {
	requiredCheck(h *openHome) ownershipCheck
}

// required returns the ownership check that a response needs. An error that depends on the data always needs a fresh
// check, because it may be fatal to the client.
func (c checkPolicy) required(resp wire.Response, h *openHome) ownershipCheck {
	switch x, decides := resp.(checkRequirer); {
	case c == checkByPartition && decides:
		return x.requiredCheck(h)
	case c == checkNever, c == checkErrors && succeeded(resp):
		return noCheck
	case c == checkPeriodically && succeeded(resp):
		return recentCheck
	}
	return freshCheck
}

// recorder is implemented by replies that may wait for a coordinator to commit a record to its log.
type recorder interface {
	// recorded reports whether the coordinator first read the state that the response reports, and then durably
	// appended a record to its log. Only the owner of the data can do that, so the state was not stale. The method is
	// called after Wait.
	recorded() bool
}

// recordingReply is like replyFunc, but also implements recorder.
type recordingReply struct {
	wait      func(ctx context.Context) (resp wire.Response, recorded bool, err error)
	committed bool
}

// Wait implements wire.Reply.
func (r *recordingReply) Wait(ctx context.Context) (resp wire.Response, err error) {
	resp, r.committed, err = r.wait(ctx)
	return resp, err
}

func (r *recordingReply) recorded() bool { return r.committed }

// succeeded reports whether a response holds no error code. It is false for other types than those below, which is
// safe: such a response gets a fresh check.
func succeeded(resp wire.Response) bool {
	var codes int16 // bitwise OR of all error codes
	switch x := resp.(type) {
	case *kmsg.SASLAuthenticateResponse:
		codes = x.ErrorCode
	case *kmsg.HeartbeatResponse:
		codes = x.ErrorCode
	case *kmsg.JoinGroupResponse:
		codes = x.ErrorCode
	case *kmsg.SyncGroupResponse:
		codes = x.ErrorCode
	case *kmsg.ShareGroupHeartbeatResponse:
		codes = x.ErrorCode
	case *kmsg.StreamsGroupHeartbeatResponse:
		codes = x.ErrorCode
	case *kmsg.ConsumerGroupHeartbeatResponse:
		codes = x.ErrorCode
	case *kmsg.InitProducerIDResponse:
		codes = x.ErrorCode
	case *kmsg.AddOffsetsToTxnResponse:
		codes = x.ErrorCode
	case *kmsg.EndTxnResponse:
		codes = x.ErrorCode
	case *kmsg.LeaveGroupResponse:
		codes = x.ErrorCode
		for _, m := range x.Members {
			codes |= m.ErrorCode
		}
	case *kmsg.OffsetCommitResponse:
		for _, t := range x.Topics {
			for _, p := range t.Partitions {
				codes |= p.ErrorCode
			}
		}
	case *kmsg.TxnOffsetCommitResponse:
		for _, t := range x.Topics {
			for _, p := range t.Partitions {
				codes |= p.ErrorCode
			}
		}
	case *kmsg.AddPartitionsToTxnResponse:
		// The error codes in x.Transactions (version 4 and later) can be ignored. The result is used only to skip the
		// ownership check, and responses of those versions never skip it (see handleAddPartitionsToTxn).
		codes = x.ErrorCode
		for _, t := range x.Topics {
			for _, p := range t.Partitions {
				codes |= p.ErrorCode
			}
		}
	default:
		return false
	}
	return codes == codeNone
}

// withOwnershipCheck wraps a reply so that it waits for an ownership check. On a single broker it returns the reply
// unchanged.
func (b *Broker) withOwnershipCheck(r *wire.Request, policy checkPolicy, reply wire.Reply) wire.Reply {
	if b.home.Confirm == nil {
		return reply
	}
	return checkedReply{Reply: reply, broker: b, request: r, policy: policy}
}

type checkedReply struct {
	wire.Reply
	broker  *Broker
	request *wire.Request
	policy  checkPolicy
	// recentIDs lets a new producer id without a transactional id pass with a recent check. A former controller takes
	// the id from a block that it reserved durably, so no other broker issues it. The id is then indistinguishable from
	// one that was issued just before the takeover and is used late, which partitions must handle anyway.
	recentIDs bool
}

// Done implements wire.Poller, so that the server can send several responses in one write.
func (p checkedReply) Done() bool {
	if x, is := p.Reply.(*produceReply); is {
		return x.Done() && x.requiredCheck(nil) == noCheck
	}
	x, can := p.Reply.(wire.Poller)
	v := visitOf(p.request)
	usedNoHome := v != nil && len(v.homes) == 0 // Such a response needs no check.
	return can && usedNoHome && x.Done()
}

// Wait implements wire.Reply.
func (p checkedReply) Wait(ctx context.Context) (wire.Response, error) {
	resp, err := p.Reply.Wait(ctx)
	if resp == nil {
		return nil, err
	}
	// Check ownership even if err is set, because the server sends resp before it closes the connection.
	if confirmed := confirmAll(ctx, p.unconfirmed(resp)); confirmed {
		return resp, err
	}
	if x, holds := resp.(wire.Releaser); holds {
		x.Release()
	}
	if visitOf(p.request) != nil {
		p.request.Session.Abort()
	}
	return nil, wire.ErrCloseConnection
}

// unconfirmed returns the homes that need a new ownership check before resp is sent.
func (p checkedReply) unconfirmed(resp wire.Response) (homes []*openHome) {
	if h := p.broker.home; h != nil {
		if h.satisfies(p.needs(resp, nil)) {
			return nil
		}
		return []*openHome{h}
	}
	for _, h := range visitOf(p.request).homes {
		if !h.satisfies(p.needs(resp, h)) {
			homes = append(homes, h)
		}
	}
	return homes
}

// needs returns the ownership check that resp needs. It is noCheck if the request succeeded and the coordinator durably
// appended a record for it, which already proves ownership (see recorder). Such a request has used only one home.
func (p checkedReply) needs(resp wire.Response, h *openHome) ownershipCheck {
	if r, ok := p.Reply.(recorder); ok && r.recorded() && succeeded(resp) {
		return noCheck
	}
	req, is := p.request.Body.(*kmsg.InitProducerIDRequest)
	if is && p.recentIDs && req.TransactionalID == nil && succeeded(resp) {
		return recentCheck
	}
	return p.policy.required(resp, h)
}

// satisfies reports whether a requirement is met without a new check.
func (h *openHome) satisfies(c ownershipCheck) bool {
	if h.Confirm == nil || c == noCheck {
		return true
	}
	last := h.confirmedAt.Load()
	return c == recentCheck && last != nil && time.Since(*last) < ownershipCheckAgeMax
}

// confirmAll checks the homes concurrently, and reports whether this broker still owns all of them.
func confirmAll(ctx context.Context, homes []*openHome) bool {
	if len(homes) == 0 {
		return true
	}
	start := time.Now() // A check proves ownership only as of its start.
	bounded, cancel := context.WithTimeout(ctx, ownershipCheckTimeout)
	defer cancel()
	var failed atomic.Bool
	confirm := func(h *openHome) {
		if h.Confirm(bounded) != nil {
			failed.Store(true)
			cancel() // One failure decides the result, so the other checks need not finish.
			return
		}
		h.confirmedAt.Store(&start)
	}
	var others sync.WaitGroup
	for _, h := range homes[1:] {
		others.Go(func() { confirm(h) })
	}
	confirm(homes[0])
	others.Wait()
	return !failed.Load()
}

// requiredCheck implements checkRequirer. Only a rejected batch needs a check.
func (p *produceReply) requiredCheck(h *openHome) ownershipCheck {
	for i := range p.parts {
		if part := &p.parts[i]; part.code != codeNone && (h == nil || part.home == h) {
			return freshCheck
		}
	}
	return noCheck
}

// requiredCheck implements checkRequirer.
func (f *fetch) requiredCheck(h *openHome) ownershipCheck {
	used := h == nil
	hasRecords := false
	for i := range f.parts {
		part := &f.parts[i]
		if h != nil && part.home != h {
			continue
		}
		if part.code != codeNone || part.diverges {
			return freshCheck // The client may reset or truncate its position because of it.
		}
		used = true
		hasRecords = hasRecords || len(part.data) > 0
	}
	if used && !hasRecords {
		return recentCheck // A former owner would return empty responses forever.
	}
	return noCheck // Committed records never change.
}
