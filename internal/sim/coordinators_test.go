package sim

import (
	"context"
	"path/filepath"
	"time"

	"ottla/internal/broker"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/group"
	"ottla/internal/coordination/statelog"
	"ottla/internal/coordination/transactor"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// openCoordinators starts the group and transaction coordinators, wired as in internal/node.
func (b *testBroker) openCoordinators() (err error) {
	dir := filepath.Join(dataDir, "groups")
	if err := b.fs.MkdirAll(dir); err != nil {
		return err
	}
	b.groupsCold, err = coldstate.Open(coldstate.Options{FS: b.coldFS, Dir: dir, MemoryBytes: 4 << 20, Metrics: b.m.Groups.Cold, Logger: quiet, OnFatal: b.offline})
	if err != nil {
		return err
	}
	cfg := &group.Config{
		SessionTimeoutMin: 6 * time.Second, SessionTimeoutMax: 30 * time.Minute, MembersMax: 20, MetadataBytesMax: 1 << 20, ConsumerSessionTimeout: 45 * time.Second,
		ConsumerHeartbeatInterval: 5 * time.Second, ConsumerMembersMax: 20, ConsumerAssignors: []string{"uniform", "range"}, MigrationPolicy: "bidirectional",
	}
	b.groups = coordinator.New(coordinator.Options{
		Topic: b.internalTopic(coordinator.Topic), Topics: func() group.Topics { return groupTopics{b.catalog} },
		Config:  func(string) *group.Config { return cfg },
		Offsets: coordinator.OffsetsConfig{RetentionMillis: 1 << 40, RetentionCheckMillis: 600_000, MetadataBytesMax: 4096},
		Metrics: b.m.Groups, Logger: quiet,
	})
	b.groups.Start()
	b.tellOffline(b.groups.SetOffline)
	b.transactions = transactor.New(transactor.Options{
		Topic: b.internalTopic(transactor.Topic),
		Target: func(p txn.Partition) *partition.Partition {
			found, _ := b.catalog.Partition(p.Topic, p.Index) // nil on error
			return found
		},
		EndOffsets: func(ctx context.Context, index int32, marker batch.Batch, since *partition.Point) (seglog.Ticket, error) {
			return b.groups.EndTransaction(ctx, index, marker, since)
		},
		NewID: b.ids.Next, Level: func() int16 { return broker.TransactionLevelMax },
		Config:  transactor.Config{TimeoutMillisMax: 900_000, Expiration: 7 * 24 * time.Hour, CheckInterval: 10 * time.Second},
		Metrics: b.m.Transactions, Logger: quiet,
	})
	b.transactions.Start()
	b.tellOffline(b.transactions.SetOffline)
	return nil
}

func (b *testBroker) internalTopic(name string) statelog.Topic {
	policy := "compact"
	return statelog.Topic{
		Store:     b.groupsCold,
		Partition: func(index int32) (*partition.Partition, error) { return b.catalog.Partition(name, index) },
		Partitions: func() int32 {
			if t, found := b.catalog.Topic(name); found {
				return int32(t.PartitionCount())
			}
			return 0
		},
		EnsureTopic: func() error {
			return b.catalog.EnsureInternalTopic(catalog.TopicSpec{Name: name, Partitions: 2, ReplicationFactor: 1, Configs: map[string]*string{"cleanup.policy": &policy}})
		},
	}
}

func (b *testBroker) closeCoordinators() {
	if b.transactions != nil {
		// Close the transaction coordinator first, because it calls the group coordinator to complete transactional
		// offset commits.
		b.transactions.Close()
	}
	if b.groups != nil {
		b.groups.Close()
	}
}

// groupTopics adapts the catalog to group.Topics. Its Revision is only approximate, which suffices because only groups
// with members use it.
type groupTopics struct{ catalog *catalog.Catalog }

func (g groupTopics) info(t *catalog.Topic, found bool) (group.TopicInfo, bool) {
	if !found {
		return group.TopicInfo{}, false
	}
	return group.TopicInfo{Name: t.Name, ID: t.ID, Partitions: int32(t.PartitionCount())}, true
}

func (g groupTopics) Topic(name string) (group.TopicInfo, bool) { return g.info(g.catalog.Topic(name)) }
func (g groupTopics) TopicByID(id [16]byte) (group.TopicInfo, bool) {
	return g.info(g.catalog.TopicByID(id))
}

func (g groupTopics) Names(fn func(name string) bool) {
	for _, t := range g.catalog.Topics() {
		if !fn(t.Name) {
			return
		}
	}
}

func (g groupTopics) Revision() uint64 { return uint64(len(g.catalog.Topics())) }
