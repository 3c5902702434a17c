package query

// Kafka builds the lists of producers and of groups on its heap, and they grow with a leak. This file keeps the
// console, which repeats its requests, from exhausting that heap.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// pageProducersMax is the most producers that a page makes Kafka list at once. They take 230 kB of its heap, or
	// 2.3 MB with the request logger at DEBUG.
	pageProducersMax = 2_000
	// overdueAfter is the default of transaction.max.timeout.ms. A transaction that is older probably hangs.
	overdueAfter = 15 * time.Minute
	// listPause is how long a broker gets no request for its groups after it has failed to list them.
	listPause = time.Hour
)

// affordable returns those of the partitions with open transactions whose producers the limits allow to list. It
// returns an error for each other partition whose oldest transaction is overdue.
func (c *Client) affordable(
	ctx context.Context, partitions []TopicPartition,
) (small []TopicPartition, errs []error, err error) {
	if c.limits.Producers == 0 || len(partitions) == 0 || c.KnowsSources(ctx) {
		return partitions, nil, nil
	}
	// Entries outlive deleted records, so only the end offset limits their number.
	ends, errs, err := c.offsets(ctx, partitions, atEnd, readUncommitted)
	if err != nil {
		return nil, errs, err
	}
	var large []TopicPartition
	for p, end := range ends {
		if end > int64(c.limits.Producers) {
			large = append(large, p)
		} else {
			small = append(small, p)
		}
	}
	stable, stableErrs, stableErr := c.offsets(ctx, large, atEnd, readCommitted)
	recent, recentErrs, recentErr := c.offsets(ctx, large, time.Now().Add(-overdueAfter).UnixMilli(), readUncommitted)
	for _, p := range large {
		firstOpen, hasStable := stable[p]
		firstRecent, hasRecent := recent[p]
		if firstRecent < 0 { // no record is that recent
			firstRecent = ends[p]
		}
		if hasStable && hasRecent && firstOpen < firstRecent {
			errs = append(errs, &PartitionError{p, errOverdue})
		}
	}
	return small, slices.Concat(errs, stableErrs, recentErrs), cmp.Or(stableErr, recentErr)
}

var errOverdue = errors.New("a transaction has been open for over 15 minutes and may hang. Its producer was not looked up, because listing the partition's producers could fill the broker's heap. If the heap has space, run `ottla txn hanging`")

// A ListGuard remembers the brokers that have failed to list their groups, possibly for lack of memory. The zero value
// is ready for use, and several clients may share it.
type ListGuard struct {
	mu     sync.Mutex
	failed map[int32]time.Time
}

// SetListGuard makes the client spare the brokers that g remembers, unless they are Ottla's.
func (c *Client) SetListGuard(g *ListGuard) { c.guard = g }

// paused returns the brokers whose pause is not over, with the times of their failures.
func (g *ListGuard) paused(now time.Time) map[int32]time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.failed, func(_ int32, at time.Time) bool { return now.Sub(at) >= listPause })
	return maps.Clone(g.failed)
}

func (g *ListGuard) pause(broker int32, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failed == nil {
		g.failed = map[int32]time.Time{}
	}
	g.failed[broker] = now
}

// requestGroups sends req to all brokers. With a guard, it skips the paused brokers of Kafka, and does not retry.
func (c *Client) requestGroups(ctx context.Context, req *kmsg.ListGroupsRequest) []kgo.ResponseShard {
	if c.guard == nil {
		return c.raw.RequestSharded(ctx, req)
	}
	paused := c.guard.paused(time.Now())
	if len(paused) > 0 && c.KnowsSources(ctx) {
		return c.raw.RequestSharded(ctx, req)
	}
	cluster, err := c.admin.BrokerMetadata(ctx)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return []kgo.ResponseShard{{Meta: kgo.BrokerMetadata{NodeID: -1}, Err: err}}
	}
	shards := make([]kgo.ResponseShard, len(cluster.Brokers))
	var requests sync.WaitGroup
	for i, broker := range cluster.Brokers {
		shards[i].Meta = broker
		if at, is := paused[broker.NodeID]; is {
			shards[i].Err = fmt.Errorf("broker %d failed to list its groups and may be short of memory; the console will retry after %s",
				broker.NodeID, at.Add(listPause).UTC().Format("15:04 UTC"))
			continue
		}
		requests.Go(func() { shards[i].Resp, shards[i].Err = c.requestGroupsOnce(ctx, broker.NodeID, *req) })
	}
	requests.Wait()
	failed := func(s kgo.ResponseShard) bool {
		return s.Err != nil || s.Resp.(*kmsg.ListGroupsResponse).ErrorCode != 0
	}
	if slices.ContainsFunc(shards, failed) && c.KnowsSources(ctx) { // a retry does not harm Ottla
		return c.raw.RequestSharded(ctx, req)
	}
	return shards
}

// requestGroupsOnce sends req to one broker, and pauses that broker if it fails as it would without free memory.
func (c *Client) requestGroupsOnce(
	ctx context.Context, broker int32, req kmsg.ListGroupsRequest,
) (kmsg.Response, error) {
	resp, err := req.RequestWith(ctx, c.raw.Broker(int(broker)))
	if err == nil {
		if resp.ErrorCode == kerr.UnknownServerError.Code {
			c.guard.pause(broker, time.Now())
		}
		return resp, nil
	}
	op, isNetwork := errors.AsType[*net.OpError](err)
	unsent := isNetwork && op.Op == "dial"
	abandoned := errors.Is(ctx.Err(), context.Canceled)
	timedOut := ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded)
	closed := kgo.IsRetryableBrokerErr(err) || errors.As(err, new(*kgo.ErrFirstReadEOF))
	if !unsent && !abandoned && (timedOut || closed) {
		c.guard.pause(broker, time.Now())
	}
	return nil, err
}
