package query

// The console repeats its requests. This file keeps it from repeating one that may exhaust the heap of a Kafka broker.

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/client/lists"
)

const (
	// listPause is how long a broker gets no request for a list after it has failed to send one.
	listPause = time.Hour
	// listedGroupsMax is the most groups that a broker of Kafka is asked to list. They take about 6 MB of its heap.
	listedGroupsMax = 20_000
	// A count of the groups is valid for countTTL, and a failed count is repeated after countRetry.
	countTTL, countRetry = time.Hour, 5 * time.Minute
)

// A ListGuard remembers the brokers that have failed to send a list, possibly for lack of memory, and those that have
// too many groups to list. The zero value is ready for use, and several clients may share it.
type ListGuard struct {
	// Count estimates the number of groups of each broker without listing them. It must return within seconds, because
	// pages wait for it. If it is nil or fails, only the length of earlier lists is known.
	Count func(context.Context, []kgo.Opt) (map[int32]int, error)

	counting  sync.Mutex
	nextCount time.Time // guarded by counting

	mu     sync.Mutex
	failed map[int32]time.Time
	groups map[int32]int
}

// SetListGuard makes the client spare the brokers that g remembers, unless they are Ottla's.
func (c *Client) SetListGuard(g *ListGuard) { c.guard = g }

// Pause records that a broker has failed to send a list at the given time.
func (g *ListGuard) Pause(broker int32, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failed == nil {
		g.failed = map[int32]time.Time{}
	}
	g.failed[broker] = at
}

// Paused returns the brokers whose pause is not over.
func (g *ListGuard) Paused() []int32 {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.failed, func(_ int32, at time.Time) bool { return time.Since(at) >= listPause })
	return slices.Sorted(maps.Keys(g.failed))
}

// obstacle returns the reason why a broker must not get req, or nil if it may.
func (g *ListGuard) obstacle(broker int32, req kmsg.Request) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if at, failed := g.failed[broker]; failed && time.Since(at) < listPause {
		return fmt.Errorf("broker %d failed to send a list and may be short of memory; the console will retry after %s",
			broker, at.Add(listPause).UTC().Format("15:04 UTC"))
	}
	if n := g.groups[broker]; n > listedGroupsMax && req.Key() == kmsg.ListGroups.Int16() {
		return fmt.Errorf("broker %d has about %s groups, and listing them could fill its heap. Run `ottla investigate` to look for a leak or, if the heap has space, `ottla group list`", broker, phrase.Count(float64(n)))
	}
	return nil
}

// record notes the outcome of a request for a list.
func (g *ListGuard) record(broker int32, resp kmsg.Response, err error) {
	if lists.Failure(resp, err) != nil {
		g.Pause(broker, time.Now())
	}
	if listed, is := resp.(*kmsg.ListGroupsResponse); is && err == nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.groups == nil {
			g.groups = map[int32]int{}
		}
		// Filters and ACLs shorten a list, so only a count lowers the number.
		g.groups[broker] = max(g.groups[broker], len(listed.Groups))
	}
}

// countGroups renews the guard's numbers of groups if they are outdated.
func (c *Client) countGroups(ctx context.Context) {
	g := c.guard
	if g == nil || g.Count == nil {
		return
	}
	g.counting.Lock()
	defer g.counting.Unlock()
	if time.Now().Before(g.nextCount) {
		return
	}
	var counts map[int32]int
	ottla, err := c.probeSources(ctx)
	if err != nil { // no broker responds, so none will be asked for a list
		return
	}
	if !ottla {
		counts, err = g.Count(ctx, c.opts)
	}
	if ctx.Err() != nil { // the count may be partial
		return
	}
	if err != nil { // the user may lack the permission; the lengths of earlier lists still apply
		g.nextCount = time.Now().Add(countRetry)
		return
	}
	g.nextCount = time.Now().Add(countTTL)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.groups = counts
}

// requestOnce sends a request for a list to one broker if the guard allows it. Unlike kgo, it does not retry.
func (c *Client) requestOnce(ctx context.Context, broker int32, req kmsg.Request) kgo.ResponseShard {
	shard := kgo.ResponseShard{Meta: kgo.BrokerMetadata{NodeID: broker}, Req: req}
	if shard.Err = cmp.Or(ctx.Err(), c.guard.obstacle(broker, req)); shard.Err == nil {
		shard.Resp, shard.Err = c.raw.Broker(int(broker)).Request(ctx, req)
		c.guard.record(broker, shard.Resp, shard.Err)
	}
	return shard
}

// requestAll sends a request for a list to all brokers. newRequest returns a copy for each, because kgo writes the
// version into it.
func (c *Client) requestAll(ctx context.Context, newRequest func() kmsg.Request) []kgo.ResponseShard {
	if c.guard == nil {
		return c.raw.RequestSharded(ctx, newRequest())
	}
	cluster, err := c.admin.BrokerMetadata(ctx)
	if err != nil {
		return []kgo.ResponseShard{{Meta: kgo.BrokerMetadata{NodeID: -1}, Err: err}}
	}
	shards := make([]kgo.ResponseShard, len(cluster.Brokers))
	var requests sync.WaitGroup
	for i, broker := range cluster.Brokers {
		requests.Go(func() { shards[i] = c.requestOnce(ctx, broker.NodeID, newRequest()) })
	}
	requests.Wait()
	if slices.ContainsFunc(shards, hasFailed) && c.KnowsSources(ctx) { // neither a long list nor a retry harms Ottla
		return c.raw.RequestSharded(ctx, newRequest())
	}
	return shards
}

func hasFailed(s kgo.ResponseShard) bool {
	if s.Err != nil {
		return true
	}
	switch r := s.Resp.(type) {
	case *kmsg.ListGroupsResponse:
		return r.ErrorCode != 0
	case *kmsg.ListTransactionsResponse:
		return r.ErrorCode != 0
	}
	return false
}

// requestLeader sends a request for a list to the leader of a partition, as requestOnce does.
func (c *Client) requestLeader(ctx context.Context, p TopicPartition, req kmsg.Request) kgo.ResponseShard {
	leader, err := c.leaderOf(ctx, p)
	if err != nil {
		return kgo.ResponseShard{Err: err}
	}
	return c.requestOnce(ctx, leader, req)
}

// leaderOf returns the leader of a partition. The metadata is cached, so a scan of all partitions requests it once.
func (c *Client) leaderOf(ctx context.Context, p TopicPartition) (int32, error) {
	cluster, err := c.admin.Metadata(ctx, p.Topic)
	if err != nil {
		return -1, err
	}
	switch found, exists := cluster.Topics[p.Topic].Partitions[p.Partition]; {
	case !exists:
		return -1, &PartitionError{p, cmp.Or(cluster.Topics[p.Topic].Err, error(kerr.UnknownTopicOrPartition))}
	case found.Leader < 0:
		return -1, &PartitionError{p, kerr.LeaderNotAvailable}
	default:
		return found.Leader, nil
	}
}
