package broker

import (
	"math/rand/v2"
	"time"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/quota"
)

// This file enforces the consumer_byte_rate quota. As in Kafka, a Fetch response is limited to the bytes that the quota
// allows in one quota.Window, and a client that is over its quota gets no records on any connection. Ottla differs from
// Kafka in two ways:
//
//   - Kafka withholds a response that would exceed the quota, so it never sends a batch above that size limit. Ottla
//     withholds records only while the client is still over its quota from earlier responses.
//   - Kafka lists no partitions in a throttled response. Ottla lists them without records, so neither the broker nor
//     clients need a special case for fetch sessions, errors and watermarks.

// fetchJitterMax is the maximum jitter that is added to the throttle time of a fetch. Without jitter, all consumers
// that share a quota would fetch again at the same moment, and the quickest would always get the records. The jitter
// does not lower throughput, because a client can save up a second of unused quota.
const fetchJitterMax = 500 * time.Millisecond

// fetchQuota identifies the client whose quota a fetch is charged to.
type fetchQuota struct {
	quotas  *quota.Manager
	request *wire.Request
	client  quota.Client
}

// fetchQuota returns the client's consumer_byte_rate quota, or nil if it has none. It lowers bytesMax to the size that
// the quota allows for one response.
func (b *Broker) fetchQuota(r *wire.Request, bytesMax int64) (*fetchQuota, int64) {
	if b.o.Quotas.Empty() {
		return nil, bytesMax
	}
	client := quotaClient(r)
	rate, found := b.o.Quotas.Limit(client, quota.ConsumerBytes)
	if !found {
		return nil, bytesMax
	}
	bytesPerWindow := max(rate*quota.Window.Seconds(), 1)
	q := &fetchQuota{quotas: b.o.Quotas, request: r, client: client}
	return q, int64(min(float64(bytesMax), bytesPerWindow))
}

// admit is like count, but charges nothing and returns false if the client is already over its quota.
func (q *fetchQuota) admit(bytes int64) bool {
	wait, admitted := q.quotas.Admit(q.client, quota.ConsumerBytes, float64(bytes), time.Now())
	q.throttle(wait)
	return admitted
}

// count charges bytes to the quota, and sets the request's throttle time.
func (q *fetchQuota) count(bytes int64) {
	q.throttle(q.quotas.Count(q.client, quota.ConsumerBytes, float64(bytes), time.Now()))
}

func (q *fetchQuota) throttle(wait time.Duration) {
	q.request.Throttle = wait + rand.N(min(wait/2, fetchJitterMax)+1)
}

// charge counts the record bytes of the response against the client's quota. If the client is already over its quota,
// it drops the records instead. fetch.Wait calls charge before reading, to avoid a useless read, and again afterwards,
// because another connection may have used up the quota in between.
func (f *fetch) charge() {
	if f.quota == nil || f.withheld {
		return
	}
	bytes := int64(0)
	for i := range f.parts {
		bytes += f.parts[i].size()
	}
	if f.quota.admit(bytes) {
		return
	}
	f.withheld = true
	f.releaseRecords()
	for i := range f.parts {
		f.parts[i].aborted = nil
	}
}
