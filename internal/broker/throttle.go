package broker

import (
	"cmp"
	"context"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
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

// mutationRefusal returns THROTTLING_QUOTA_EXCEEDED if a client is above its controller_mutation_rate, and nil if not or if its version of the request does
// not know that answer (KIP-599). A new connection is not muted, so without this it could go on at any rate.
func (b *Broker) mutationRefusal(r *wire.Request, knownFrom int16, validateOnly bool) error {
	if r.Version < knownFrom || validateOnly || b.o.Quotas.Count(quotaClient(r), quota.Mutations, 0, time.Now()) < time.Millisecond {
		return nil
	}
	return kerr.ThrottlingQuotaExceeded
}

// The versions from which requests are refused for controller_mutation_rate.
const (
	createTopicsRefusedMin     = 6
	deleteTopicsRefusedMin     = 5
	createPartitionsRefusedMin = 3
)

// throttled returns the reply, or one that counts against a limit. took is how long the request was handled until now.
//
// As in Kafka the answer leaves at once, and names for how long the client should wait; the server does not read its next request before (KIP-219).
func (b *Broker) throttled(r *wire.Request, reply wire.Reply, took time.Duration) wire.Reply {
	if b.o.Quotas.Empty() {
		return reply
	}
	t := &throttledReply{Reply: reply, b: b, r: r, client: quotaClient(r), took: took}
	if key := quotaOf(r.Key); key != "" && b.o.Quotas.Limited(t.client, key) {
		t.key = key
	}
	if t.key == "" && !b.o.Quotas.Limited(t.client, quota.RequestTime) {
		return reply
	}
	if r.Key == 0 { // a produce counts at once: its answer may be held back, and its client may not wait for it
		t.count(r.Used)
	}
	return t
}

type throttledReply struct {
	wire.Reply
	b       *Broker
	r       *wire.Request
	client  quota.Client
	key     string
	took    time.Duration
	counted bool
	wait    time.Duration // that the client is told
}

// Done implements wire.Poller.
func (t *throttledReply) Done() bool {
	p, can := t.Reply.(wire.Poller)
	return can && p.Done()
}

// Wait implements wire.Reply.
func (t *throttledReply) Wait(ctx context.Context) (wire.Response, error) {
	answer, err := t.Reply.Wait(ctx)
	if err != nil {
		return answer, err
	}
	if f, is := answer.(*fetch); is {
		t.count(f.recordBytes())
	} else if !t.counted {
		t.count(t.r.Used)
	}
	if x, can := answer.(kmsg.SetThrottleResponse); can && t.wait > 0 {
		x.SetThrottle(int32(min(t.wait.Milliseconds(), math.MaxInt32)))
	}
	return answer, nil
}

// count charges the request, and mutes its connection if that is too much.
func (t *throttledReply) count(used float64) {
	now := time.Now()
	t.counted = true
	// request_percentage is in hundredths of a second that one thread has in a second.
	wait := t.b.o.Quotas.Count(t.client, quota.RequestTime, 100*t.took.Seconds(), now)
	if t.key != "" {
		wait = max(wait, t.b.o.Quotas.Count(t.client, t.key, used, now))
	}
	if wait < time.Millisecond {
		return
	}
	if t.wait = wait; t.r.Session.Muter != nil {
		t.r.Session.Muter.Mute(wait)
	}
	t.b.o.Metrics.Quota.Throttled(cmp.Or(t.key, quota.RequestTime), wait)
}

// SetThrottle implements kmsg.SetThrottleResponse.
func (p *produceReply) SetThrottle(millis int32) { p.throttle = millis }

// SetThrottle implements kmsg.SetThrottleResponse.
func (f *fetch) SetThrottle(millis int32) { f.throttle = millis }

func (f *fetch) recordBytes() (total float64) {
	for i := range f.parts {
		total += float64(f.parts[i].size())
	}
	return total
}
