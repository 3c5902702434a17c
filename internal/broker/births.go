package broker

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/quota"
	"ottla/internal/sources"
	"ottla/internal/wire"
)

// producer_birth_rate delays the response to a producer's first batch on a partition (countBatch). That delay is bounded,
// so it cannot slow down a client that starts many producers at once. Those get no id until the quota has room.
//
// The batch itself is never rejected: the producer may have sent the next one already, and the partition, which does
// not know the producer, could take that for its first.

// producerRetryPause is how long the rejection of a producer is delayed, because clients retry within 100 ms.
const producerRetryPause = time.Second

// birthClient returns the client to which the quota on new producers applies. Its client id is folded.
func birthClient(r *wire.Request, source *sources.Key) quota.Client {
	return quota.Client{User: quotaClient(r).User, ClientID: source.ClientID}
}

// admitProducer reports whether a client may have a new producer id now, and charges it if so.
func (b *Broker) admitProducer(c quota.Client) bool {
	_, admitted := b.o.Quotas.AdmitProducer(c, time.Now())
	if !admitted {
		b.o.Metrics.Quota.Throttled(quota.Births, producerRetryPause)
	}
	return admitted
}

// admitTransactional is like admitProducer, but always admits a known transactional id, which keeps its producer id.
func (b *Broker) admitTransactional(ctx context.Context, c quota.Client, id string) bool {
	if !b.o.Quotas.Limited(c, quota.Births) {
		return true
	}
	_, err := b.o.Transactions.Describe(ctx, id) // Init reports any other error.
	return !errors.Is(err, kerr.TransactionalIDNotFound) || b.admitProducer(c)
}

// rejectProducer responds with the error that Kafka returns while it has no ids to hand out, which clients retry.
func rejectProducer(ctx context.Context, r *wire.Request, resp *kmsg.InitProducerIDResponse) (wire.Response, error) {
	if err := holdUntil(ctx, r.Session, r.Received.Add(producerRetryPause)); err != nil {
		return nil, err
	}
	resp.ErrorCode = codeCoordinatorLoadInProgress
	return resp, nil
}
