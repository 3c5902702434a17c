package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/fanout"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
)

// The deletion of __consumer_offsets removes the offsets of all groups. The broker that executes it logs them first,
// one page at a time. As for one group, offsets that cannot be read do not stop the deletion, which is also the remedy
// for a corrupt topic.

const (
	// allFormerWaitMax limits the time for which they are logged. It is below the request timeouts of clients.
	allFormerWaitMax = 20 * time.Second
	// allFormerReadersMax limits the partitions that are read concurrently, and so the pages in memory.
	allFormerReadersMax = 4
)

// logAllFormer logs the offsets of all groups in t, which is __consumer_offsets.
func (b *Broker) logAllFormer(ctx context.Context, r *wire.Request, t *catalog.Topic) {
	ctx, cancel := context.WithTimeout(ctx, allFormerWaitMax)
	defer cancel()
	errs := fanout.All(t.PartitionCount(), allFormerReadersMax, func(index int) error {
		return b.logFormerOfPartition(ctx, r, t, int32(index))
	})
	for index, err := range errs {
		if err != nil {
			missing := fmt.Errorf("failed to read all groups of %s-%d: %w", t.Name, index, err)
			b.logFormerOf(r, topicResource(t.Name), &formerOffsets{missing: missing}, nil)
		}
	}
}

func (b *Broker) logFormerOfPartition(ctx context.Context, r *wire.Request, t *catalog.Topic, index int32) error {
	for from := []byte(nil); ctx.Err() == nil; {
		page, err := b.offsetsPage(ctx, t, index, from)
		if err != nil {
			return err
		}
		for _, g := range page.Groups {
			former := &formerOffsets{group: string(g.ID)}
			if g.Incomplete != "" {
				former.missing = errors.New(g.Incomplete)
			}
			for _, o := range g.Offsets {
				offset := formerOffset{topic: o.Topic, partition: o.Partition, offset: max(o.Offset, noOffset)}
				former.offsets = append(former.offsets, offset)
			}
			b.logFormer(r, former, nil)
		}
		from = page.Next
		if len(from) == 0 {
			return nil
		}
	}
	return ctx.Err()
}

func (b *Broker) offsetsPage(
	ctx context.Context, t *catalog.Topic, index int32, from []byte,
) (*coordinator.OffsetsPage, error) {
	if b.home.OffsetsPage != nil {
		return b.home.OffsetsPage(ctx, t.Number(index), index, from)
	}
	return b.home.Groups.OffsetsPage(ctx, index, from)
}
