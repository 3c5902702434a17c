package query

// Kafka builds the list of a partition's producers on its heap, and it grows with a leak. This file keeps the console
// from requesting a long one.

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

const (
	// pageProducersMax is the most producers that a page makes Kafka list at once. They take 230 kB of its heap, or
	// 2.3 MB with the request logger at DEBUG.
	pageProducersMax = 2_000
	// overdueAfter is the default of transaction.max.timeout.ms. A transaction that is older probably hangs.
	overdueAfter = 15 * time.Minute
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
