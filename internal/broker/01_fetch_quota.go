package broker

import (
	"math/rand/v2"
	"time"

	"ottla/internal/quota"
	"ottla/internal/wire"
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
	r      *wire.Request
	client quota.Client
}

// limit caps the size of the response if the client has a consumer_byte_rate quota.
func (f *fetch) limit(r *wire.Request) {
	if f.b.o.Quotas.Empty() {
		return
	}
	client := quotaClient(r)
	if rate, found := f.b.o.Quotas.Limit(client, quota.ConsumerBytes); found {
		f.quota = &fetchQuota{r: r, client: client}
		f.bytesMax = int64(min(float64(f.bytesMax), max(rate*quota.Window.Seconds(), 1)))
		f.bytesMin = min(f.bytesMin, f.bytesMax)
	}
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
	wait, admitted := f.b.o.Quotas.Admit(f.quota.client, quota.ConsumerBytes, float64(bytes), time.Now())
	if f.quota.r.Throttle = wait + rand.N(min(wait/2, fetchJitterMax)+1); admitted {
		return
	}
	f.withheld = true
	f.Release()
	for i := range f.parts {
		f.parts[i].aborted = nil
	}
}
