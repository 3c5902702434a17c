package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
	"ottla/internal/protocol/migrate"
	"ottla/internal/protocol/sources"
)

// RequestError wraps the error of a failed request. It records which Kafka version introduced the request, so that the
// caller can explain the failure if the broker is too old.
type RequestError struct {
	What    string // the operation that failed
	Request string
	Since   string // the first version of Apache Kafka that supports the request
	Err     error
}

// Error implements error.
func (e *RequestError) Error() string { return e.What + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *RequestError) Unwrap() error { return e.Err }

// OpenTransaction is an open transaction on one partition, as reported by the partition's leader, which identifies it
// by producer id.
type OpenTransaction struct {
	TopicPartition
	ProducerID       int64      `json:"producer_id"`
	ProducerEpoch    int16      `json:"producer_epoch"`
	CoordinatorEpoch int32      `json:"coordinator_epoch"` // -1 if the producer has no marker on this partition yet
	StartOffset      int64      `json:"start_offset"`
	LastWrite        *time.Time `json:"last_write"` // the producer's timestamp on its last batch
	// records of the partition that read_committed consumers cannot read yet
	Waiting int64 `json:"waiting"`
	Hanging bool  `json:"hanging"`
	// ID and State are the transactional id and its state according to the coordinator. They are empty if no
	// coordinator recognises the producer id.
	ID    string `json:"id,omitempty"`
	State string `json:"state,omitempty"`
	Abort string `json:"abort,omitempty"` // the command that aborts the transaction
	// Source is the client that created the producer, or nil if the broker does not report it.
	Source *sources.Source `json:"source,omitempty"`
}

// OpenTransactions returns the open transactions on the given partitions, and marks those that are hanging. It omits a
// transaction whose producer wrote to the partition within the last idleFor. errs holds the per-partition errors,
// and the *IncompleteError of FindOwners.
//
// A coordinator registers a partition before the transaction's first record is written to it, and removes it only after
// the marker is written. A transaction is therefore hanging if the coordinator does not list the partition and a second
// query shows that the transaction is still open.
func (c *Client) OpenTransactions(
	ctx context.Context, partitions []TopicPartition, idleFor time.Duration,
) (out []OpenTransaction, errs []error, err error) {
	waiting, errs, err := c.unstablePartitions(ctx, partitions)
	if err != nil {
		return nil, errs, err
	}
	small, more, err := c.affordable(ctx, slices.Collect(maps.Keys(waiting)))
	errs = append(errs, more...)
	if err != nil {
		return nil, errs, err
	}
	open, more, err := c.DescribeOpen(ctx, small)
	errs = append(errs, more...)
	if err != nil {
		return nil, errs, err
	}
	open = slices.DeleteFunc(open, func(t OpenTransaction) bool {
		return idleFor > 0 && t.LastWrite != nil && time.Since(*t.LastWrite) <= idleFor
	})
	if err := c.FindOwners(ctx, open); IsIncomplete(err) {
		errs = append(errs, err)
	} else if err != nil {
		return nil, errs, err
	}
	if open, err = c.Confirm(ctx, open); err != nil {
		return nil, errs, err
	}
	out = []OpenTransaction{}
	for _, t := range open {
		t.Waiting = waiting[t.TopicPartition]
		out = append(out, t)
	}
	slices.SortFunc(out, func(a, b OpenTransaction) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.StartOffset, b.StartOffset))
	})
	c.addSources(ctx, out)
	return out, errs, nil
}

// unstablePartitions returns the partitions whose last stable offset is below their end offset, with the difference.
// Only these can have open transactions, so the producers of other partitions, possibly millions, need not be
// requested.
func (c *Client) unstablePartitions(
	ctx context.Context, partitions []TopicPartition,
) (map[TopicPartition]int64, []error, error) {
	// The stable offsets are read first, so a write in between can only add a partition to the result.
	stable, errs, err := c.offsets(ctx, partitions, atEnd, readCommitted)
	if err != nil {
		return nil, nil, err
	}
	ends, more, err := c.offsets(ctx, slices.Collect(maps.Keys(stable)), atEnd, readUncommitted)
	if err != nil {
		return nil, nil, err
	}
	out := map[TopicPartition]int64{}
	for p, end := range ends {
		if s := stable[p]; s < end {
			out[p] = end - s
		}
	}
	return out, append(errs, more...), nil
}

// producersBatch is the number of partitions per DescribeProducers request. It is small because the response lists
// every producer of each partition.
const producersBatch = 20

// DescribeOpen queries the partition leaders for producers with an open transaction.
func (c *Client) DescribeOpen(
	ctx context.Context, partitions []TopicPartition,
) (out []OpenTransaction, errs []error, err error) {
	size := producersBatch
	cautious := (c.limits.Producers > 0 || c.guard != nil) && len(partitions) > 0 && !c.KnowsSources(ctx)
	if cautious {
		size = 1 // the limit applies to each response
	}
	for batch := range slices.Chunk(partitions, size) {
		req := kmsg.NewPtrDescribeProducersRequest()
		for _, t := range setOf(batch).Sorted() {
			req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{
				Topic:      t.Topic,
				Partitions: t.Partitions,
			})
		}
		var shards []kgo.ResponseShard
		if cautious && c.guard != nil {
			shards = append(shards, c.requestLeader(ctx, batch[0], req))
		} else {
			shards = c.raw.RequestSharded(ctx, req)
		}
		for _, shard := range shards {
			if shard.Err != nil {
				return nil, errs, &RequestError{"looking for open transactions", "DescribeProducers", "2.8", shard.Err}
			}
			for _, t := range shard.Resp.(*kmsg.DescribeProducersResponse).Topics {
				for i := range t.Partitions {
					if err := kerr.ErrorForCode(t.Partitions[i].ErrorCode); err != nil {
						errs = append(errs, fmt.Errorf("topic %s partition %d: failed to describe producers: %w",
							t.Topic, t.Partitions[i].Partition, err))
						continue
					}
					out = append(out, openOf(t.Topic, &t.Partitions[i])...)
				}
			}
		}
	}
	return out, errs, nil
}

func openOf(topic string, p *kmsg.DescribeProducersResponseTopicPartition) (out []OpenTransaction) {
	if content, _ := fields.Tagged(&p.UnknownTags, migrate.Tag); content != nil {
		return nil // No coordinator here tracks the transactions of a running copy, but they do not hang.
	}
	for _, a := range p.ActiveProducers {
		if a.CurrentTxnStartOffset < 0 {
			continue
		}
		t := OpenTransaction{
			TopicPartition:   TopicPartition{topic, p.Partition},
			ProducerID:       a.ProducerID,
			ProducerEpoch:    int16(a.ProducerEpoch),
			CoordinatorEpoch: a.CoordinatorEpoch,
			StartOffset:      a.CurrentTxnStartOffset,
		}
		if a.LastTimestamp >= 0 {
			last := time.UnixMilli(a.LastTimestamp).UTC()
			t.LastWrite = &last
		}
		out = append(out, t)
	}
	return out
}

// ownersBatch is how many producer ids are looked up at a time.
const ownersBatch = 1000

// FindOwners sets the ID and State of open transactions from their coordinators. It provisionally marks a transaction
// as Hanging if its coordinator does not list the partition; see Confirm. While a coordinator is unavailable, it may
// own any transaction that the others do not. Those are not marked, and the result is an *IncompleteError.
func (c *Client) FindOwners(ctx context.Context, open []OpenTransaction) error {
	pids := map[int64]bool{}
	for i := range open {
		pids[open[i].ProducerID] = true
	}
	owners := map[int64]kadm.DescribedTransaction{}
	var missing error
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(pids)), ownersBatch) {
		listed, err := c.transactionalIDs(ctx, batch)
		if IsIncomplete(err) {
			missing = err
		} else if err != nil {
			return &RequestError{"listing transactions", "ListTransactions", "3.0", err}
		}
		if len(listed) == 0 {
			continue
		}
		found, err := c.admin.DescribeTransactions(ctx, listed...)
		for _, d := range found {
			if d.Err == nil {
				owners[d.ProducerID] = d
			} else if !errors.Is(d.Err, kerr.TransactionalIDNotFound) { // the id may have expired since it was listed
				err = cmp.Or(err, d.Err)
			}
		}
		if err != nil {
			return &RequestError{"describing transactions", "DescribeTransactions", "3.0", err}
		}
	}
	var unknown []*OpenTransaction
	for i := range open {
		t := &open[i]
		owner, known := owners[t.ProducerID]
		t.ID = owner.TxnID
		t.State = owner.State
		t.Hanging = (known || missing == nil) && !owner.Topics.Lookup(t.Topic, t.Partition)
		if !known {
			unknown = append(unknown, t)
		}
	}
	switch {
	case len(unknown) == 0:
		return nil
	case missing == nil:
		return c.mayDescribeAll(ctx)
	}
	t := unknown[0]
	which := fmt.Sprintf("the transaction of producer %d on topic %s partition %d", t.ProducerID, t.Topic, t.Partition)
	if len(unknown) > 1 {
		which += fmt.Sprintf(" and %d more", len(unknown)-1)
	}
	return fmt.Errorf("failed to find the coordinator of %s, which may or may not hang: %w", which, missing)
}

// transactionalIDs returns the transactional ids of producers. With an *IncompleteError, it returns a part.
func (c *Client) transactionalIDs(ctx context.Context, producers []int64) (ids []string, err error) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.ProducerIDFilters = producers
	var failures []error
	shards := c.requestAll(ctx, func() kmsg.Request { return new(*req) })
	for _, shard := range shards {
		if shard.Err != nil {
			failures = append(failures, shard.Err)
			continue
		}
		resp := shard.Resp.(*kmsg.ListTransactionsResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			failures = append(failures, err)
		}
		for _, t := range resp.TransactionStates {
			ids = append(ids, t.TransactionalID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), c.ListError(ctx, "__transaction_state", len(shards), failures)
}

// mayDescribeAll returns an error if the user may not describe all transactional ids. ListTransactions silently omits
// forbidden ids, so a healthy transaction would appear to hang. The check describes a nonexistent id, for which the
// coordinator does report the denial.
func (c *Client) mayDescribeAll(ctx context.Context) error {
	const probeID = "ottla-txn-hanging"
	found, err := c.admin.DescribeTransactions(ctx, probeID)
	if errors.Is(cmp.Or(FirstShardError(err), found[probeID].Err), kerr.TransactionalIDAuthorizationFailed) {
		return errors.New("cannot determine whether the open transactions are hanging: this user needs DESCRIBE on all transactional ids (TransactionalId *)")
	}
	if err != nil {
		return &RequestError{"describing transactions", "DescribeTransactions", "3.0", err}
	}
	return nil
}

// Confirm rechecks the transactions marked as Hanging with their partitions, and drops those that have since completed.
func (c *Client) Confirm(ctx context.Context, open []OpenTransaction) ([]OpenTransaction, error) {
	partitions := map[TopicPartition]bool{}
	for i := range open {
		if open[i].Hanging {
			partitions[open[i].TopicPartition] = true
		}
	}
	still, errs, err := c.DescribeOpen(ctx, slices.Collect(maps.Keys(partitions)))
	// Fail if a partition could not be queried, because its transactions would otherwise look completed.
	if err = cmp.Or(err, errors.Join(errs...)); err != nil {
		return nil, err
	}
	type start struct {
		TopicPartition
		producerID, offset int64
	}
	known := map[start]bool{}
	for _, t := range still {
		known[start{t.TopicPartition, t.ProducerID, t.StartOffset}] = true
	}
	return slices.DeleteFunc(open, func(t OpenTransaction) bool {
		return t.Hanging && !known[start{t.TopicPartition, t.ProducerID, t.StartOffset}]
	}), nil
}
