package node

import (
	"strconv"
	"sync"
	"time"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/group"
	"ottla/internal/coordination/statelog"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// groupsDir is the directory of the cold store of groups, committed offsets, transactions and share partitions.
const groupsDir = "groups"

// openGroups starts the group coordinator.
func (h *home) openGroups() error {
	h.groups = h.newCoordinator()
	h.lag = h.newTracker() // The coordinator's sweeps use it.
	h.groups.Start()
	h.tellOffline(h.groups.SetOffline)
	return nil
}

// groupsMemory divides the budget between the cold store and the copies of groups without members that commit.
func (h *home) groupsMemory() (cold, recent int64) {
	all := h.memoryShare("group.state.memory.bytes")
	return all - all/8, all / 8
}

func (h *home) openGroupsStore() (err error) {
	memory, _ := h.groupsMemory()
	h.groupsCold, err = h.openStore(groupsDir, memory, h.metrics.Groups.Cold,
		"the consumer group state on disk is corrupt; it was moved aside and will be rebuilt from "+coordinator.Topic)
	return err
}

func (h *home) newCoordinator() *coordinator.Coordinator {
	topics := &groupTopics{catalog: h.catalog}
	_, recent := h.groupsMemory()
	return coordinator.New(coordinator.Options{
		Topic:  h.internalTopic(coordinator.Topic, h.ensureOffsetsTopic),
		Topics: topics.now,
		CopyOf: h.copyOf,
		Config: h.configOfGroups(),
		Shares: h.shareStates(), Streams: h.streamsFormat(),
		Limits: coordinator.Limits{
			MemberBytesMax:  h.scaled(coordinator.MemberBytesMaxDefault, 8<<20),
			PendingBytesMax: h.scaled(coordinator.PendingBytesMaxDefault, 2<<20),
			RecentBytesMax:  recent,
		},
		Offsets: coordinator.OffsetsConfig{
			RetentionMillis:      h.config.Int("offsets.retention.minutes") * time.Minute.Milliseconds(),
			RetentionCheckMillis: h.config.Millis("offsets.retention.check.interval.ms").Milliseconds(),
			KeepMillis:           h.keepMillis(offsetsRetention, time.Minute),
			Rewound:              h.rewind.last,
			Restored:             h.rewind.restored,
			MetadataBytesMax:     int32(h.config.Int("offset.metadata.max.bytes")),
		},
		Metrics: h.metrics.Groups, Logger: h.logger, OnOffline: h.onCoordinatorOffline(),
		NewExpiryObserver: h.newExpiryObserver,
		NewLogStarts:      func(mayLoad bool) coordinator.LogStarts { return h.newProber().LogStarts(mayLoad) },
	})
}

// onCoordinatorOffline returns nil on a single broker, which needs a restart after a coordinator has failed. In a
// cluster, the failure takes the home offline, so that the volume is reopened.
func (h *home) onCoordinatorOffline() func(error) {
	if h.mode == modeSingle {
		return nil
	}
	return func(err error) { go h.goOffline(err) } // the caller may be goOffline itself
}

// internalTopic is a topic whose records make up a view in the store of groups.
func (h *home) internalTopic(name string, ensure func() error) statelog.Topic {
	return statelog.Topic{
		Store:       h.groupsCold,
		Partition:   func(index int32) (*partition.Partition, error) { return h.catalog.Partition(name, index) },
		Partitions:  func() int32 { return h.partitionsOf(name) },
		EnsureTopic: ensure, // called only in volume 0, to which fronts forward the first use
		Local: func(index int32) bool {
			if h.share.Modulus <= 1 {
				return true
			}
			t, found := h.catalog.Topic(name)
			return found && int(index) < t.PartitionCount() && h.share.Has(t.Number(index))
		},
	}
}

// partitionsOf is how many partitions a topic has; 0: it does not exist.
func (h *home) partitionsOf(topic string) int32 {
	if t, found := h.catalog.Topic(topic); found {
		return int32(t.PartitionCount())
	}
	return 0
}

// ensureOffsetsTopic makes __consumer_offsets as Kafka does (AutoTopicCreationManager, GroupCoordinator.groupMetadataTopicConfigs).
func (h *home) ensureOffsetsTopic() error {
	policy, codec := "compact", "producer"
	segment := strconv.FormatInt(h.config.Int("offsets.topic.segment.bytes"), 10)
	return h.catalog.EnsureInternalTopic(catalog.TopicSpec{
		Name: coordinator.Topic, Partitions: int32(h.config.Int("offsets.topic.num.partitions")), ReplicationFactor: h.replicationFactor("offsets.topic.replication.factor"),
		Configs: map[string]*string{"cleanup.policy": &policy, "compression.type": &codec, "segment.bytes": &segment},
	})
}

// groupTopics shows the catalog to groups. A new list of topics in the catalog is a new revision.
type groupTopics struct {
	catalog *catalog.Catalog
	mu      struct {
		sync.Mutex
		view *topicsView
	}
}

// topicsView is the catalog under one revision number.
type topicsView struct {
	catalog  *catalog.Catalog
	topics   []*catalog.Topic
	revision uint64
}

func (t *groupTopics) now() group.Topics {
	topics := t.catalog.Topics()
	t.mu.Lock()
	defer t.mu.Unlock()
	v := t.mu.view
	// The catalog makes the list anew when a topic changes. The one that is held here keeps its address from being used again.
	if v == nil || len(v.topics) != len(topics) || len(topics) > 0 && &v.topics[0] != &topics[0] {
		next := &topicsView{catalog: t.catalog, topics: topics, revision: 1}
		if v != nil {
			next.revision = v.revision + 1
		}
		v, t.mu.view = next, next
	}
	return v
}

func infoOf(t *catalog.Topic, found bool) (group.TopicInfo, bool) {
	if !found {
		return group.TopicInfo{}, false
	}
	compacted, _ := t.Compaction()
	return group.TopicInfo{Name: t.Name, ID: t.ID, Partitions: int32(t.PartitionCount()), Compacted: compacted}, true
}

// Topic implements group.Topics.
func (v *topicsView) Topic(name string) (group.TopicInfo, bool) { return infoOf(v.catalog.Topic(name)) }

// TopicByID implements group.Topics.
func (v *topicsView) TopicByID(id [16]byte) (group.TopicInfo, bool) {
	return infoOf(v.catalog.TopicByID(id))
}

// Names implements group.Topics.
func (v *topicsView) Names(fn func(name string) bool) {
	for _, t := range v.topics {
		if !fn(t.Name) {
			return
		}
	}
}

// Revision implements group.Topics.
func (v *topicsView) Revision() uint64 { return v.revision }
