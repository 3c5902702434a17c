package broker

import (
	"context"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/quota"
	"ottla/internal/wire"
)

// quotaClient returns the user and client id whose quotas a request is charged to.
func quotaClient(r *wire.Request) quota.Client {
	return quota.Client{User: strings.TrimPrefix(r.Session.Principal, "User:"), ClientID: r.ClientID}
}

// quotaOf returns the quota key that applies to an API, or "" if only request_percentage applies.
func quotaOf(key int16) string {
	switch key {
	case 0:
		return quota.ProducerBytes
	case 1:
		return quota.ConsumerBytes
	case 19, 20, 37: // CreateTopics, DeleteTopics, CreatePartitions
		return quota.Mutations
	}
	return ""
}

// isTimeExempt reports whether Kafka exempts a request from request_percentage.
func isTimeExempt(r *wire.Request) bool {
	switch req := r.Body.(type) {
	case *kmsg.ProduceRequest:
		return req.Acks == acksNone
	case *kmsg.WriteTxnMarkersRequest, *kmsg.SASLHandshakeRequest, *kmsg.SASLAuthenticateRequest:
		return true
	}
	return r.Session.Principal == "" // Unauthenticated clients are exempt, because they would all share one quota.
}

// throttled charges a request to the client's quotas and wraps its reply to report the throttle time. If no quota
// applies, it returns the reply unchanged. took is the handling time so far.
//
// As in Kafka, the response is sent immediately, and the server does not read the next request until the throttle time
// has passed (KIP-219).
func (b *Broker) throttled(r *wire.Request, reply wire.Reply, took time.Duration) wire.Reply {
	// The controller meters mutations, and may have a quota that has not reached this front yet.
	remote := b.o.Cluster != nil && quotaOf(r.Key) == quota.Mutations
	if !remote && b.o.Quotas.Empty() {
		return reply
	}
	client, key := quotaClient(r), quotaOf(r.Key)
	timed := !isTimeExempt(r) && b.o.Quotas.Limited(client, quota.RequestTime)
	if !remote && !timed && !b.o.Quotas.Limited(client, key) {
		return reply
	}
	// Charge produced bytes and request time now, not in Wait, because the client may disconnect while its response is
	// delayed.
	t, now := &throttledReply{Reply: reply, b: b, r: r}, time.Now()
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
	b    *Broker
	r    *wire.Request
	key  string        // key of the quota that imposes the longest throttle time
	wait time.Duration // throttle time reported to the client
}

// Done implements wire.Poller.
func (t *throttledReply) Done() bool {
	p, can := t.Reply.(wire.Poller)
	return can && p.Done()
}

// Wait implements wire.Reply.
func (t *throttledReply) Wait(ctx context.Context) (wire.Response, error) {
	resp, err := t.Reply.Wait(ctx)
	if t.throttle(quotaOf(t.r.Key), t.r.Throttle); t.wait == 0 {
		return resp, err
	}
	t.b.o.Metrics.Quota.Throttled(t.key, t.wait)
	if x, can := resp.(kmsg.SetThrottleResponse); can {
		x.SetThrottle(int32(min(t.wait.Milliseconds(), math.MaxInt32)))
	}
	return resp, err
}

// throttle mutes the connection, unless another quota has already muted it for longer.
func (t *throttledReply) throttle(key string, wait time.Duration) {
	if wait <= t.wait {
		return
	}
	if t.key, t.wait = key, wait; t.r.Session.Muter != nil {
		t.r.Session.Muter.Mute(wait)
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
