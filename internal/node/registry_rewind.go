package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
	"ottla/internal/registry"
	"ottla/internal/storage/catalog"
)

// This file has the events after which the schema registry skips ids.

const (
	// skipPause is the shortest time between two checks for such an event, each of which reads all topics.
	skipPause = 200 * time.Millisecond
	// skipRetryPause is the wait after a failure to store a skip.
	skipRetryPause = 10 * time.Second
)

// schemaRewind combines the rewinds of a directory with the copies that have ended without a comparison: that of the
// registry's topic, and those of a standby, which may never have copied that topic.
func schemaRewind(own rewind, topics []*catalog.Topic) (out registry.Rewind) {
	if !own.last.IsZero() {
		out.Name = own.last.UTC().Format(time.RFC3339Nano)
	}
	var schemasEnded, switched, lastEnded time.Time
	timeUnknown := false
	someEndUnknown := false
	for _, t := range topics {
		if t.Import.EpochBase == 0 || t.Import.ReadOnly {
			continue
		}
		out.Inherited = true
		var record migrate.Record
		err := json.Unmarshal([]byte(t.Import.Record), &record) // It fails for a copy that was forgotten.
		someEndUnknown = someEndUnknown || record.Ended.IsZero()
		if record.Ended.After(lastEnded) {
			lastEnded = record.Ended
		}
		if err == nil && record.State == migrate.Finished && !record.Forced {
			continue
		}
		if t.Name == registry.Topic {
			out.Name += fmt.Sprint("+copy-", t.Import.EpochBase) // Forgetting the copy does not change this name.
			schemasEnded = record.Ended
			timeUnknown = record.Ended.IsZero()
		} else if record.Standby && record.Ended.After(switched) {
			switched = record.Ended
		}
	}
	if switched.After(schemasEnded) {
		out.Name += "+switch-" + switched.UTC().Format(time.RFC3339Nano)
	}
	if out.Name == "" {
		// Only the ids in the copied records count. A skip to the present would ration the ids of a healthy move.
		if !someEndUnknown {
			out.Time = lastEnded
		}
	} else if !timeUnknown {
		out.Time = slices.MaxFunc([]time.Time{own.last, schemasEnded, switched}, time.Time.Compare)
	}
	return out
}

// skipLoop has the registry store each skip as soon as it is due. Only this directory knows of its rewinds, so a
// cluster that copies the topic before the next new schema would otherwise issue the lost ids.
func (h *home) skipLoop(ctx context.Context) {
	if _, on := h.config.Registry(); !on { // An outside registry may own the topic.
		return
	}
	warned := false // of the current run of failures
	for {
		changed := h.catalog.Changed()
		err := h.skipLostSchemaIDs(ctx)
		if err != nil && ctx.Err() == nil && !warned {
			h.logger.Warn("failed to store that the schema registry skips lost ids; will retry", "error", err)
		}
		warned = err != nil
		var retry <-chan time.Time
		if err != nil {
			retry = time.After(skipRetryPause)
		}
		if !timing.Sleep(ctx, skipPause) {
			return
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// skipLostSchemaIDs creates no topic, because an existing one could not be copied from another cluster. A cluster that
// takes over from one without that topic skips ids by itself; see registry.Rewind.Inherited.
func (h *home) skipLostSchemaIDs(ctx context.Context) error {
	t, found := h.catalog.Topic(registry.Topic)
	if !found || t.Import.ReadOnly || schemaRewind(h.rewind, h.catalog.Topics()).Name == "" {
		return nil
	}
	r := h.schemas.open(h)
	if r == nil {
		return nil
	}
	return r.SkipLostIDs(ctx)
}
