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

// Clients may know schema ids that the registry's topic lacks: after a rewind of the directory (see restore.go), or
// after a copy has ended without a comparison with the cluster that has issued the ids. The registry then skips ahead,
// so that it does not issue these ids again. This file finds such events.

const (
	// skipPause is the shortest time between two checks for such an event, each of which reads all topics.
	skipPause = 200 * time.Millisecond
	// skipRetryPause is the wait after a failure to store a skip.
	skipRetryPause = 10 * time.Second
)

// schemaRewind returns the last event after which the registry must skip ids.
func (h *home) schemaRewind() registry.Rewind {
	return lastSchemaRewind(h.rewind, h.catalog.Topics(), h.isLiveSource)
}

// isLiveSource reports whether the source with the key is known to be the original of its topics. A backup or a standby
// may lack their last records, so a comparison with it proves nothing about those.
func (h *home) isLiveSource(key string) bool {
	s, found := migrationHost{home: h}.source(key)
	return found && s.Restore == "" && !s.MaybeBackup && s.ClusterID != h.catalog.ClusterID()
}

// lastSchemaRewind implements schemaRewind. own has the rewinds of the directory.
func lastSchemaRewind(own rewind, topics []*catalog.Topic, isLive func(source string) bool) (out registry.Rewind) {
	var copies endedCopies
	for _, t := range topics {
		if isEndedCopy(t) {
			out.Inherited = true
			copies.add(t, isLive)
		}
	}
	out.Name = rewindName(own, copies)
	if out.Name == "" {
		// Only the ids in the copied records count. A skip to the present would ration the ids of a healthy move.
		out.Time = copies.endOfAll()
		return out
	}
	out.Time = rewindTime(own, copies)
	return out
}

// isEndedCopy reports whether t was copied from another cluster, and has since become writable.
func isEndedCopy(t *catalog.Topic) bool { return t.Import.EpochBase != 0 && !t.Import.ReadOnly }

// endedCopies summarizes the topics for which isEndedCopy is true.
type endedCopies struct {
	lastEnd       time.Time // the latest end that is known
	hasUnknownEnd bool

	// The remaining fields cover only the copies that have ended without a comparison with the original.

	schemasEpochBase int32     // of the registry's topic; 0 if that is not such a copy
	schemasEnd       time.Time // of the registry's topic; zero if it is unknown
	// switched is the latest end among the other topics of a standby, which may never have copied the registry's.
	switched time.Time
}

func (c *endedCopies) add(t *catalog.Topic, isLive func(source string) bool) {
	var record migrate.Record
	err := json.Unmarshal([]byte(t.Import.Record), &record) // It fails for a copy that was forgotten.
	if record.Ended.IsZero() {
		c.hasUnknownEnd = true
	}
	if record.Ended.After(c.lastEnd) {
		c.lastEnd = record.Ended
	}
	wasCompared := err == nil && record.State == migrate.Finished && !record.Forced
	if t.Name == registry.Topic && (!wasCompared || !isLive(record.Source)) {
		c.schemasEpochBase = t.Import.EpochBase
		c.schemasEnd = record.Ended
	} else if !wasCompared && record.Standby && record.Ended.After(c.switched) {
		c.switched = record.Ended
	}
}

// endOfAll returns when the last copy ended, or zero if the end of any is unknown.
func (c *endedCopies) endOfAll() time.Time {
	if c.hasUnknownEnd {
		return time.Time{}
	}
	return c.lastEnd
}

// rewindName returns registry.Rewind.Name. It has a part for each kind of event, so any new event changes it.
func rewindName(own rewind, copies endedCopies) (name string) {
	if !own.last.IsZero() {
		name = own.last.UTC().Format(time.RFC3339Nano)
	}
	if copies.schemasEpochBase != 0 {
		name += fmt.Sprint("+copy-", copies.schemasEpochBase) // Forgetting the copy does not change this name.
	}
	if copies.switched.After(copies.schemasEnd) {
		name += "+switch-" + copies.switched.UTC().Format(time.RFC3339Nano)
	}
	return name
}

// rewindTime returns the time of the latest event in rewindName, or zero if that is unknown.
func rewindTime(own rewind, copies endedCopies) time.Time {
	if copies.schemasEpochBase != 0 && copies.schemasEnd.IsZero() {
		return time.Time{}
	}
	return slices.MaxFunc([]time.Time{own.last, copies.schemasEnd, copies.switched}, time.Time.Compare)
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

// skipLostSchemaIDs stores a due skip if this home leads the registry's topic. It does not create that topic, because
// an existing one could not be copied from another cluster. A cluster that takes over from one without the topic skips
// ids by itself; see registry.Rewind.Inherited.
func (h *home) skipLostSchemaIDs(ctx context.Context) error {
	t, found := h.catalog.Topic(registry.Topic)
	if !found || t.Import.ReadOnly || h.schemaRewind().Name == "" {
		return nil
	}
	r := h.schemas.open(h)
	if r == nil {
		return nil
	}
	return r.SkipLostIDs(ctx)
}
