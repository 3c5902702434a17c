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

// quotaClient is for whom a request counts.
func quotaClient(r *wire.Request) quota.Client {
	return quota.Client{User: strings.TrimPrefix(r.Session.Principal, "User:"), ClientID: r.ClientID}
}

// quotaOf is the limit that counts what an API does; empty: only its time counts.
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
	return r.Session.Principal == "" // All clients that have yet to authenticate would share one meter.
}

// throttled returns the reply, or one that counts against a limit. took is how long the request was handled until now.
//
// As in Kafka the answer leaves at once, and names for how long the client should wait; the server does not read its next request before (KIP-219).
func (b *Broker) throttled(r *wire.Request, reply wire.Reply, took time.Duration) wire.Reply {
	if b.o.Quotas.Empty() {
		return reply
	}
	client, key := quotaClient(r), quotaOf(r.Key)
	timed := !isTimeExempt(r) && b.o.Quotas.Limited(client, quota.RequestTime)
	if !timed && !b.o.Quotas.Limited(client, key) {
		return reply
	}
	// These two are charged before the reply is waited for: a response may be delayed, and its client may leave.
	t, now := &throttledReply{Reply: reply, b: b, r: r}, time.Now()
	if key == quota.ProducerBytes {
		t.throttle(key, b.o.Quotas.Count(client, key, float64(r.Bytes), now))
	}
	if timed { // request_percentage is in hundredths of a second that one thread has in a second.
		t.throttle(quota.RequestTime, b.o.Quotas.Count(client, quota.RequestTime, 100*took.Seconds(), now))
	}
	return t
}

type throttledReply struct {
	wire.Reply
	b    *Broker
	r    *wire.Request
	key  string        // the quota with the longest wait
	wait time.Duration // that the client is told
}

// Done implements wire.Poller.
func (t *throttledReply) Done() bool {
	p, can := t.Reply.(wire.Poller)
	return can && p.Done()
}

// Wait implements wire.Reply.
func (t *throttledReply) Wait(ctx context.Context) (wire.Response, error) {
	answer, err := t.Reply.Wait(ctx)
	if t.throttle(quotaOf(t.r.Key), t.r.Throttle); t.wait == 0 {
		return answer, err
	}
	t.b.o.Metrics.Quota.Throttled(t.key, t.wait)
	if x, can := answer.(kmsg.SetThrottleResponse); can {
		x.SetThrottle(int32(min(t.wait.Milliseconds(), math.MaxInt32)))
	}
	return answer, err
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

// holdUntil delays a response. It returns early when the server stops, and with an error when ctx is cancelled.
func holdUntil(ctx context.Context, s *wire.Session, until time.Time) error {
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.Draining:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// SetThrottle implements kmsg.SetThrottleResponse.
func (p *produceReply) SetThrottle(millis int32) { p.throttle = millis }

// SetThrottle implements kmsg.SetThrottleResponse.
func (f *fetch) SetThrottle(millis int32) { f.throttle = millis }
