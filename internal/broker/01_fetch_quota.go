package broker

import (
	"math/rand/v2"
	"time"

	"ottla/internal/quota"
	"ottla/internal/wire"
)

// As in Kafka, consumer_byte_rate limits a response to the allowance of one quota.Window, and a client that is over its
// quota gets no records, on whichever connection it asks. There are two differences:
//
//   - Kafka withholds a response that would exceed the quota, so it never sends a batch that is larger than the window.
//     Ottla sends a response if the earlier ones are paid for.
//   - Kafka lists no partitions in a throttled response. Ottla lists them without records, so sessions, errors and
//     watermarks need no special case, neither here nor in clients.

// fetchJitterMax is the longest random addition to a throttle time. Without it, all consumers that share a quota would
// return at the same moment, and the quickest would always get the records. It is less than the allowance that an idle
// client saves up, so it does not lower the rate.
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

// charge charges the records in the response to the client's quota, or drops them if the client is over it. Wait calls
// it before reading, to avoid a useless read, and again afterwards, because another connection may have used up the
// quota in between.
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
