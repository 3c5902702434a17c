package broker

import (
	"context"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/quota"
)

// quotaClient returns the user and client id whose quotas a request is charged to.
func quotaClient(r *wire.Request) quota.Client {
	return quota.Client{User: strings.TrimPrefix(r.Session.Principal, "User:"), ClientID: r.ClientID}
}

// quotaClass specifies the quotas that the requests of an API are charged to.
type quotaClass struct {
	key   string // the quota other than request_percentage, or ""
	timed bool   // whether request_percentage applies
}

// Fetched bytes and mutations are charged by the handler, which sets Request.Throttle.
var (
	noQuota       = quotaClass{}
	timeQuota     = quotaClass{timed: true}
	produceQuota  = quotaClass{key: quota.ProducerBytes, timed: true}
	consumeQuota  = quotaClass{key: quota.ConsumerBytes, timed: true}
	mutationQuota = quotaClass{key: quota.Mutations, timed: true}
)

// isTimeExempt reports whether Kafka exempts a request from request_percentage, although its API is subject to it.
func isTimeExempt(r *wire.Request) bool {
	if req, is := r.Body.(*kmsg.ProduceRequest); is {
		return req.Acks == acksNone
	}
	// Unauthenticated clients are exempt, because they would all share one quota.
	return r.Session.Principal == "" || r.Session.Principal == wire.Sampler
}

// throttled charges a request to the client's quotas and wraps its reply to report the throttle time. If no quota
// applies, it returns the reply unchanged. took is the handling time so far.
//
// As in Kafka, the response is sent immediately, and the server does not read the next request until the throttle time
// has passed (KIP-219).
func (b *Broker) throttled(r *wire.Request, class quotaClass, reply wire.Reply, took time.Duration) wire.Reply {
	// The controller meters mutations, and may have a quota that has not reached this front yet.
	remote := b.o.Cluster != nil && class.key == quota.Mutations
	if !remote && b.o.Quotas.Empty() {
		return reply
	}
	client := quotaClient(r)
	key := class.key
	timed := class.timed && !isTimeExempt(r) && b.o.Quotas.Limited(client, quota.RequestTime)
	if !remote && !timed && !b.o.Quotas.Limited(client, key) {
		return reply
	}
	// Charge produced bytes and request time now, not in Wait, because the client may disconnect while its response is
	// delayed.
	t := &throttledReply{Reply: reply, broker: b, request: r, class: class}
	now := time.Now()
	if key == quota.ProducerBytes {
		t.throttle(key, b.o.Quotas.Count(client, key, float64(r.Bytes), now))
	}
	// request_percentage is a percentage of one thread's time, so one second of handling is charged as 100 units.
	if timed {
		t.throttle(quota.RequestTime, b.o.Quotas.Count(client, quota.RequestTime, 100*took.Seconds(), now))
	}
	return t
}

type throttledReply struct {
	wire.Reply
	broker  *Broker
	request *wire.Request
	class   quotaClass
	key     string        // key of the quota that imposes the longest throttle time
	wait    time.Duration // throttle time reported to the client
}

// Done implements wire.Poller.
func (t *throttledReply) Done() bool {
	p, can := t.Reply.(wire.Poller)
	return can && p.Done()
}

// Wait implements wire.Reply.
func (t *throttledReply) Wait(ctx context.Context) (wire.Response, error) {
	resp, err := t.Reply.Wait(ctx)
	t.throttle(t.class.key, t.request.Throttle)
	if t.wait == 0 {
		return resp, err
	}
	t.broker.o.Metrics.Quota.Throttled(t.key, t.wait)
	if x, can := resp.(kmsg.SetThrottleResponse); can {
		// With 0, a client could not tell withheld records from a partition that has none.
		x.SetThrottle(int32(min(max(t.wait.Milliseconds(), 1), math.MaxInt32)))
	}
	return resp, err
}

// throttle mutes the connection, unless another quota has already muted it for longer.
func (t *throttledReply) throttle(key string, wait time.Duration) {
	if wait <= t.wait {
		return
	}
	t.key = key
	t.wait = wait
	if t.request.Session.Muter != nil {
		t.request.Session.Muter.Mute(wait)
	}
}

// holdUntil delays a response. It returns early when the server stops or a home of the request is removed, and with an
// error when ctx is cancelled.
func holdUntil(ctx context.Context, s *wire.Session, v *visit, until time.Time) error {
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.Draining:
	case <-v.homeRemoved():
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// SetThrottle implements kmsg.SetThrottleResponse.
func (p *produceReply) SetThrottle(millis int32) { p.throttle = millis }

// SetThrottle implements kmsg.SetThrottleResponse.
func (f *fetch) SetThrottle(millis int32) { f.throttle = millis }
