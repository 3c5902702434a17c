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
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sources"
)

// RequestError is the failure of a request that older brokers do not know.
type RequestError struct {
	What    string // that was being done
	Request string
	Since   string // the version of Apache Kafka that brought it
	Err     error
}

// Error implements error.
func (e *RequestError) Error() string { return e.What + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *RequestError) Unwrap() error { return e.Err }

// OpenTransaction is a transaction as the leader of one of its partitions knows it: by its producer id.
type OpenTransaction struct {
	TopicPartition
	ProducerID       int64      `json:"producer_id"`
	ProducerEpoch    int16      `json:"producer_epoch"`
	CoordinatorEpoch int32      `json:"coordinator_epoch"` // -1: no transaction of this producer has ended here
	StartOffset      int64      `json:"start_offset"`
	LastWrite        *time.Time `json:"last_write"` // of its last batch, as the producer dated it
	Waiting          int64      `json:"waiting"`    // records of the partition that read_committed consumers cannot read yet
	Hanging          bool       `json:"hanging"`
	// ID and State are what its coordinator says of the producer id; empty: it knows none.
	ID    string `json:"id,omitempty"`
	State string `json:"state,omitempty"`
	Abort string `json:"abort,omitempty"` // the command that ends it
	// Source is who has made the producer, if the broker knows.
	Source *sources.Source `json:"source,omitempty"`
}

// OpenTransactions finds the open transactions of some partitions, that were last written more than idleFor ago, and which of them hang.
// errs says what is wrong with single partitions.
//
// A coordinator knows a transaction before its first record is written, and forgets a partition after the marker is there. So what it does
// not know, and what is still open when the partition is asked once more, hangs.
func (c *Client) OpenTransactions(ctx context.Context, partitions []TopicPartition, idleFor time.Duration) (out []OpenTransaction, errs []error, err error) {
	waiting, errs, err := c.held(ctx, partitions)
	if err != nil {
		return nil, errs, err
	}
	open, more, err := c.DescribeOpen(ctx, slices.Collect(maps.Keys(waiting)))
	errs = append(errs, more...)
	if err != nil {
		return nil, errs, err
	}
	open = slices.DeleteFunc(open, func(t OpenTransaction) bool {
		return idleFor > 0 && t.LastWrite != nil && time.Since(*t.LastWrite) <= idleFor
	})
	if err := c.FindOwners(ctx, open); err != nil {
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
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.StartOffset, b.StartOffset))
	})
	c.addSources(ctx, out)
	return out, errs, nil
}

// held finds the partitions of which read_committed consumers cannot read all: only these can have open transactions. Their producers,
// which may be millions, are then not asked for elsewhere.
func (c *Client) held(ctx context.Context, partitions []TopicPartition) (map[TopicPartition]int64, []error, error) {
	stable, _, err := c.offsets(ctx, partitions, atEnd, readCommitted)
	if err != nil {
		return nil, nil, err
	}
	ends, errs, err := c.offsets(ctx, partitions, atEnd, readUncommitted)
	if err != nil {
		return nil, nil, err
	}
	out := map[TopicPartition]int64{}
	for p, end := range ends {
		if s, ok := stable[p]; ok && s < end {
			out[p] = end - s
		}
	}
	return out, errs, nil
}

// producersBatch is of how many partitions the producers are asked for at a time. An answer names all producers of each.
const producersBatch = 20

// DescribeOpen asks the leaders for the producers whose transaction is open.
func (c *Client) DescribeOpen(ctx context.Context, partitions []TopicPartition) (out []OpenTransaction, errs []error, err error) {
	for batch := range slices.Chunk(partitions, producersBatch) {
		req := kmsg.NewPtrDescribeProducersRequest()
		for _, t := range setOf(batch).Sorted() {
			req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
		for _, shard := range c.raw.RequestSharded(ctx, req) {
			if shard.Err != nil {
				return nil, errs, &RequestError{"looking for open transactions", "DescribeProducers", "2.8", shard.Err}
			}
			for _, t := range shard.Resp.(*kmsg.DescribeProducersResponse).Topics {
				for i := range t.Partitions {
					if err := kerr.ErrorForCode(t.Partitions[i].ErrorCode); err != nil {
						errs = append(errs, fmt.Errorf("topic %s partition %d: its producers are not to be had: %w", t.Topic, t.Partitions[i].Partition, err))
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
	for _, a := range p.ActiveProducers {
		if a.CurrentTxnStartOffset < 0 {
			continue
		}
		t := OpenTransaction{TopicPartition: TopicPartition{topic, p.Partition}, ProducerID: a.ProducerID, ProducerEpoch: int16(a.ProducerEpoch),
			CoordinatorEpoch: a.CoordinatorEpoch, StartOffset: a.CurrentTxnStartOffset}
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

// FindOwners notes what the coordinators know of open transactions. Those that they do not know as running there are hanging, as far as can be
// told now.
func (c *Client) FindOwners(ctx context.Context, open []OpenTransaction) error {
	pids := map[int64]bool{}
	for i := range open {
		pids[open[i].ProducerID] = true
	}
	owners := map[int64]kadm.DescribedTransaction{}
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(pids)), ownersBatch) {
		listed, err := c.admin.ListTransactions(ctx, batch, nil)
		if err != nil {
			return &RequestError{"listing transactions", "ListTransactions", "3.0", err}
		}
		if len(listed) == 0 {
			continue
		}
		found, err := c.admin.DescribeTransactions(ctx, listed.TransactionalIDs()...)
		for _, d := range found {
			if d.Err == nil {
				owners[d.ProducerID] = d
			} else if !errors.Is(d.Err, kerr.TransactionalIDNotFound) { // it has expired meanwhile
				err = cmp.Or(err, d.Err)
			}
		}
		if err != nil {
			return &RequestError{"describing transactions", "DescribeTransactions", "3.0", err}
		}
	}
	unknown := false
	for i := range open {
		t := &open[i]
		owner, known := owners[t.ProducerID]
		t.ID, t.State = owner.TxnID, owner.State
		t.Hanging = !owner.Topics.Lookup(t.Topic, t.Partition)
		unknown = unknown || !known
	}
	if unknown {
		return c.mayDescribeAll(ctx)
	}
	return nil
}

// mayDescribeAll refuses to judge where this user may not see all transactional ids: coordinators leave those out, without a word, and a
// healthy transaction would look like one that hangs. Of an id that does not exist they say it.
func (c *Client) mayDescribeAll(ctx context.Context) error {
	const nobody = "ottla-txn-hanging"
	found, err := c.admin.DescribeTransactions(ctx, nobody)
	if errors.Is(cmp.Or(first(err), found[nobody].Err), kerr.TransactionalIDAuthorizationFailed) {
		return errors.New("there are open transactions whose coordinator is not known, and this user may not see all transactional ids: whether they hang can only be told with DESCRIBE on all of them (TransactionalId *)")
	}
	if err != nil {
		return &RequestError{"describing transactions", "DescribeTransactions", "3.0", err}
	}
	return nil
}

// Confirm asks the partitions of what seems to hang once more, and leaves out what has ended meanwhile.
func (c *Client) Confirm(ctx context.Context, open []OpenTransaction) ([]OpenTransaction, error) {
	partitions := map[TopicPartition]bool{}
	for i := range open {
		if open[i].Hanging {
			partitions[open[i].TopicPartition] = true
		}
	}
	still, _, err := c.DescribeOpen(ctx, slices.Collect(maps.Keys(partitions)))
	if err != nil {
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
