package broker

import (
	"context"
	"math"

	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// A topic is read-only while it is copied from another cluster, the source. Its log is then a prefix of the source's. A
// consumer may come from there with a position that the copy has not reached. It must wait for the records: if it
// were told that the position does not exist, it would reset it, and skip or repeat records.

// checkWritable returns POLICY_VIOLATION if t is read-only in h. Clients do not retry after that code, so h decides
// only when it has caught up with the front.
func (b *Broker) checkWritable(r *wire.Request, h *openHome, t *catalog.Topic) int16 {
	if t.Import.EpochBase == 0 {
		return codeNone // The topic is not a copy.
	}
	stored, found := h.Catalog.TopicByID(t.ID)
	if !found || !stored.Import.ReadOnly {
		return codeNone
	}
	if t.Import.ReadOnly {
		return codePolicyViolation
	}
	// The front has seen the end of the copy, and the home has yet to store it.
	if caughtUp := b.awaitCatalog(r, h); !caughtUp {
		return uncertain(r)
	}
	return codeNone
}

// epochEnd is like Partition.EpochEnd, for clients. In a running copy, an epoch that no later one follows may end at
// any offset of the source. Clients only check that the end is not below their position.
func epochEnd(ctx context.Context, p *partition.Partition, asked int32) (epoch int32, end int64, err error) {
	if !p.Settings().ReadOnly {
		return p.EpochEnd(ctx, asked)
	}
	last, err := p.EpochAt(ctx, math.MaxInt64)
	if err != nil {
		return noEpoch, -1, err
	}
	epoch, end, err = p.EpochEnd(ctx, asked)
	if epoch >= max(last, 0) {
		end = math.MaxInt64
	}
	return epoch, end, err
}
