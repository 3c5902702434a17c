package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/registry"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// homeRegistry holds the schema registry of a home that leads its topic.
type homeRegistry struct {
	mu      sync.Mutex
	topic   [16]byte // zero while there is no topic
	current *registry.Registry
}

// open returns the registry, or nil if another home is responsible for it.
func (r *homeRegistry) open(h *home) *registry.Registry {
	r.mu.Lock()
	defer r.mu.Unlock()
	t, found := h.catalog.Topic(registry.Topic)
	leads := h.share.Number == 0 // Without a topic, the home that can create it is responsible.
	var id [16]byte
	var log registry.Log = missingLog{h}
	if found {
		leads = t.Partitions[0] != nil
		id = t.ID
		log = registryLog{catalog: h.catalog, topicID: t.ID, partition: t.Partitions[0], rewind: h.schemaRewind}
	}
	if !leads {
		r.current = nil
		return nil
	}
	if r.current == nil || r.topic != id { // A topic that was created again has other schemas.
		r.topic = id
		r.current = registry.New(log, h.catalog.ClusterID(), h.logger)
	}
	return r.current
}

func (r *homeRegistry) versions() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == nil {
		return 0
	}
	return r.current.Versions()
}

// missingLog stands for a topic that does not exist. Only the first write creates it, because an existing topic could
// not be copied from another cluster.
type missingLog struct{ *home }

// State implements registry.Log.
func (missingLog) State(context.Context, bool) (registry.LogState, error) {
	return registry.LogState{}, nil
}

// Scan implements registry.Log.
func (missingLog) Scan(context.Context, int64, int64, func(batch.Record) error) error { return nil }

// Value implements registry.Log.
func (missingLog) Value(context.Context, int64) ([]byte, error) { return nil, catalog.ErrUnknownTopic }

// Append implements registry.Log. The new partition may belong to another volume, so the request starts again.
func (l missingLog) Append(context.Context, []batch.Record) error {
	_, err := l.catalog.CreateTopic(catalog.TopicSpec{
		Name:              registry.Topic,
		Partitions:        1,
		ReplicationFactor: l.replicationFactor("offsets.topic.replication.factor"),
		Configs:           map[string]*string{"cleanup.policy": new("compact")},
	}, false)
	if err == nil {
		l.logger.Info("created the topic of the schema registry", "topic", registry.Topic)
	} else if !errors.Is(err, catalog.ErrTopicExists) {
		return fmt.Errorf("failed to create the topic %s: %w", registry.Topic, err)
	}
	return registry.ErrRepeat
}

// registryLog is the partition of the registry's topic.
type registryLog struct {
	catalog   *catalog.Catalog
	topicID   [16]byte
	partition *partition.Partition
	rewind    func() registry.Rewind
}

// State implements registry.Log.
func (l registryLog) State(ctx context.Context, settle bool) (out registry.LogState, _ error) {
	switch t, found := l.catalog.TopicByID(l.topicID); {
	case !found:
		return out, partition.ErrDeleted
	case t.PartitionCount() > 1:
		return out, fmt.Errorf("the topic %s has %d partitions, but a registry uses one", t.Name, t.PartitionCount())
	case t.Import.ReadOnly:
		out.Copying = true
		out.ReadOnly = "its topic is being copied from another cluster, until `ottla migrate finish`"
	case settle && t.Overrides()["cleanup.policy"] != "compact": // A default could change.
		out.ReadOnly = "its records could expire; run `ottla topic alter " + t.Name + " --set cleanup.policy=compact`"
	case settle:
		out.Rewind = l.rewind()
	}
	state, err := l.partition.State(ctx)
	if err == nil && settle && out.ReadOnly == "" {
		state, err = l.partition.CaughtUp(ctx)
		if err == nil && state.HighWatermark < state.End {
			err = partition.ErrUncommitted
		}
	}
	out.End = state.HighWatermark
	return out, err
}

// Scan implements registry.Log.
func (l registryLog) Scan(ctx context.Context, from, end int64, use func(batch.Record) error) error {
	state, err := l.partition.State(ctx)
	if err != nil {
		return err
	}
	_, err = l.partition.Walk(ctx, max(from, state.LogStart), end, func(b batch.Batch) error {
		return b.Records(func(r batch.Record) error {
			if r.Offset < from || b.Header().Control() {
				return nil
			}
			return use(r)
		})
	})
	return err
}

// Value implements registry.Log.
func (l registryLog) Value(ctx context.Context, offset int64) (value []byte, _ error) {
	read, err := l.partition.Read(ctx, nil, offset, 1, true)
	if err != nil {
		return nil, err
	}
	b, err := batch.Parse(read.Data)
	if err != nil {
		return nil, err
	}
	err = b.Records(func(r batch.Record) error {
		if r.Offset == offset {
			value = r.Value
		}
		return nil
	})
	if err == nil && value == nil {
		err = registry.ErrGone
	}
	return value, err
}

// Append implements registry.Log.
func (l registryLog) Append(ctx context.Context, records []batch.Record) error {
	now := time.Now()
	for i := range records {
		records[i].Timestamp = now.UnixMilli()
	}
	header := batch.Header{ProducerID: batch.NoProducerID, ProducerEpoch: -1, BaseSequence: -1}
	raw, err := batch.Build(nil, header, batch.CodecNone, records)
	if err != nil {
		return err
	}
	b, err := batch.Parse(raw)
	if err != nil {
		return err
	}
	how := partition.AppendOptions{AcksAll: true, Hurry: true, AnySize: true, Now: now}
	appended, err := l.partition.Append(ctx, b, how)
	if err != nil {
		return fmt.Errorf("failed to append to %s: %w", registry.Topic, err)
	}
	select {
	case <-appended.Ticket.Done():
		err = appended.Ticket.Err()
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("the change is not durable yet, and may still take effect: %w", err)
	}
	return nil
}
