package query

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/fields"
	"ottla/internal/protocol/summary"
)

// ErrNotChecked is the error for a partition or a group that was skipped because of Limits.
var ErrNotChecked = errors.New("not checked: too many partitions for one page")

// ErrReadLimit is the error of a read that has exceeded Limits.ReadBytes.
var ErrReadLimit = errors.New("the batches are too large for this read")

// Limits bound the work of one call on a large cluster. The zero value, which the commands use, means no limits.
type Limits struct {
	// Loads is the number of partitions that a call may make Ottla load. For more partitions, it requests summaries.
	Loads int
	// Partitions is the number of partitions whose offsets a call requests if there are no summaries.
	Partitions int
	// Positions is the number of positions after which a call skips the remaining groups.
	Positions int
	// Producers is the end offset above which OpenTransactions does not list a partition's producers, except on Ottla.
	Producers int
	// BatchBytes is the decompressed size above which a read skips a batch. If it is set, a read also skips a batch
	// that does not suit the memory limit of the process, or has very many records and headers.
	BatchBytes int64
	// ReadBytes is the size of the fetched and of the decompressed batches, in total, above which a read fails.
	ReadBytes int64
}

// pageLimits are the limits of a client from Connect.
var pageLimits = Limits{
	Loads:      500,
	Partitions: 10_000,
	Positions:  100_000,
	Producers:  pageProducersMax,
	BatchBytes: batch.DecompressedBytesMax,
}

// SetLimits replaces the client's limits.
func (c *Client) SetLimits(l Limits) { c.limits = l }

// exceeds reports whether n is above a limit that is set.
func exceeds(n, limit int) bool { return limit > 0 && n > limit }

// survey sets the offsets and sizes that the brokers report in summaries. It returns the partitions that remain to be
// requested by name, as many as the limits allow, and the first error of those that it gave up. These have Err set.
func (c *Client) survey(ctx context.Context, topics []*Topic) (rest []TopicPartition, err error) {
	total := 0
	for _, t := range topics {
		total += len(t.Partitions)
		for i := range t.Partitions { // discard the results of an earlier call
			p := &t.Partitions[i]
			p.Start = Unknown
			p.End = Unknown
			p.blocked = 0
			if errors.Is(p.Err, ErrNotChecked) {
				p.Err = nil
			}
		}
	}
	if !exceeds(total, c.limits.Loads) {
		return partitionsOf(topics...), nil
	}
	limit := c.limits.Partitions
	supported, failed := c.readSummaries(ctx, topics)
	if supported {
		limit = c.limits.Loads
	}
	// Small topics come first, because a sum needs all partitions of its topic.
	bySize := func(a, b *Topic) int { return cmp.Compare(len(a.Partitions), len(b.Partitions)) }
	for _, t := range slices.SortedStableFunc(slices.Values(topics), bySize) {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if p.End != Unknown { // A summary has covered it.
				continue
			}
			if failed[p.Leader] == nil && !exceeds(len(rest)+1, limit) {
				rest = append(rest, TopicPartition{t.Name, p.Index})
			} else {
				p.Err = cmp.Or(failed[p.Leader], p.Err, ErrNotChecked)
				err = cmp.Or(err, p.Err)
			}
		}
	}
	return rest, err
}

// readSummaries requests summaries of topics from their leaders, and applies them. It reports whether any broker
// supports them, and returns the errors by broker.
func (c *Client) readSummaries(ctx context.Context, topics []*Topic) (supported bool, failed map[int32]error) {
	led := map[int32][]kmsg.ListOffsetsRequestTopic{}
	for _, t := range topics {
		for i := range t.Partitions {
			leader := t.Partitions[i].Leader
			if list := led[leader]; leader >= 0 && (len(list) == 0 || list[len(list)-1].Topic != t.Name) {
				led[leader] = append(list, kmsg.ListOffsetsRequestTopic{Topic: t.Name})
			}
		}
	}
	named := byName(topics)
	failed = map[int32]error{}
	var mu sync.Mutex // guards the results and the topics
	var requests sync.WaitGroup
	for leader := range led {
		requests.Go(func() {
			req := kmsg.NewPtrListOffsetsRequest()
			req.ReplicaID = -1
			req.Topics = led[leader]
			req.UnknownTags.Set(summary.Tag, nil)
			resp, err := req.RequestWith(ctx, c.raw.Broker(int(leader)))
			mu.Lock()
			defer mu.Unlock()
			for i := 0; err == nil && i < len(resp.Topics); i++ {
				field, found := fields.Tagged(&resp.Topics[i].UnknownTags, summary.Tag)
				if t := named[resp.Topics[i].Topic]; found && t != nil {
					supported = true
					err = summary.Each(field, t.applySummary)
				}
			}
			failed[leader] = err
		})
	}
	requests.Wait()
	return supported, failed
}

func (t *Topic) applySummary(s summary.Partition) {
	if p := t.partition(s.Index); p != nil {
		p.Start = s.Start
		p.End = s.End
		p.Bytes = s.Bytes
		p.blocked = s.End - s.Stable
	}
}

// NotChecked reports whether a partition of the topic was skipped because of Limits.
func (t *Topic) NotChecked() bool {
	return slices.ContainsFunc(t.Partitions, func(p Partition) bool { return errors.Is(p.Err, ErrNotChecked) })
}

// NotChecked reports whether the group, or one of its partitions, was skipped because of Limits.
func (d *GroupDetail) NotChecked() bool {
	skipped := func(p Position) bool { return errors.Is(p.Err, ErrNotChecked) }
	return errors.Is(d.Err, ErrNotChecked) || slices.ContainsFunc(d.Positions, skipped)
}

// offsetsAtTime is like offsets, for partitions of topics whose offsets are set. It does not request the empty ones,
// which Ottla would have to load.
func (c *Client) offsetsAtTime(
	ctx context.Context, topics map[string]*Topic, partitions []TopicPartition, millis int64,
) (map[TopicPartition]int64, []error, error) {
	out := make(map[TopicPartition]int64, len(partitions))
	var filled []TopicPartition
	for _, at := range partitions {
		if topics[at.Topic].partition(at.Partition).Records() == 0 {
			out[at] = Unknown
		} else {
			filled = append(filled, at)
		}
	}
	if exceeds(len(filled), c.limits.Partitions) {
		return nil, nil, ErrNotChecked
	}
	found, errs, err := c.offsets(ctx, filled, millis, readUncommitted)
	maps.Copy(out, found)
	return out, errs, err
}

// positionBudget applies Limits.Positions to the groups of one call. A group is examined whole or not at all.
type positionBudget struct {
	limit                  int
	groups, spent, largest int
}

func (c *Client) newBudget() *positionBudget { return &positionBudget{limit: c.limits.Positions} }

// room returns how many groups the next request may name, or 0 if the budget is spent. The size of a group is unknown
// before the response, so the requests start small, and assume that each group is as large as the largest so far.
func (b *positionBudget) room() int {
	switch {
	case b.limit == 0:
		return groupsBatch
	case b.spent >= b.limit:
		return 0
	}
	return max(min(groupsBatch, 4*b.groups, (b.limit-b.spent)/max(b.largest, 1)), 1)
}

// each calls examine, which sets Positions, for batches of groups. It sets Err on the groups that do not fit.
func (b *positionBudget) each(groups []*GroupDetail, batchMax int, examine func([]*GroupDetail)) {
	for len(groups) > 0 && b.room() > 0 {
		n := min(len(groups), b.room(), batchMax)
		examine(groups[:n])
		for _, d := range groups[:n] {
			b.spent += len(d.Positions)
			b.largest = max(b.largest, len(d.Positions))
		}
		b.groups += n
		groups = groups[n:]
	}
	for _, d := range groups {
		d.Err = cmp.Or(d.Err, ErrNotChecked)
		d.Positions = nil
		d.subscribed = nil
	}
}

// complete extends the Positions of groups to all partitions of their topics.
func (b *positionBudget) complete(groups []*GroupDetail, topics map[string]*Topic) {
	b.each(groups, 1, func(one []*GroupDetail) {
		one[0].Positions = complete(one[0].Positions, one[0].subscribed, topics)
	})
}
