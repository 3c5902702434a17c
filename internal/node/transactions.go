package node

import (
	"context"
	"strconv"

	"ottla/internal/batch"
	"ottla/internal/broker"
	"ottla/internal/catalog"
	"ottla/internal/partition"
	"ottla/internal/seglog"
	"ottla/internal/transactor"
	"ottla/internal/txn"
)

// openTransactions starts the transaction coordinator. It can share a cold store with the group coordinator, because
// the store is keyed by partition and each coordinator uses the partitions of its own internal topic.
func (n *Node) openTransactions() error {
	n.transactions = transactor.New(transactor.Options{
		Topic: n.internalTopic(transactor.Topic, n.ensureTransactionsTopic),
		Target: func(p txn.Partition) *partition.Partition {
			found, err := n.catalog.Partition(p.Topic, p.Index)
			if err != nil {
				return nil
			}
			return found
		},
		EndOffsets: func(ctx context.Context, index int32, marker batch.Batch) (seglog.Ticket, error) {
			return n.groups.EndTransaction(ctx, index, marker)
		},
		NewID: n.ids.Next, Sources: n.sources,
		Level: n.transactionLevel,
		Config: transactor.Config{
			TimeoutMillisMax: int32(n.config.Int("transaction.max.timeout.ms")),
			Expiration:       n.config.Millis("transactional.id.expiration.ms"),
			CheckInterval:    n.config.Millis("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
		},
		Metrics: n.metrics.Transactions, Logger: n.logger,
	})
	n.metrics.Transactions.TimeoutMax.Set(n.config.Millis("transaction.max.timeout.ms").Seconds())
	n.transactions.Start()
	n.tellOffline(n.transactions.SetOffline)
	return nil
}

// transactionLevel returns the current level of the feature transaction.version.
func (n *Node) transactionLevel() int16 {
	if level, found := n.catalog.Feature(broker.TransactionFeature); found {
		return level
	}
	return broker.TransactionLevelMax
}

// ensureTransactionsTopic creates __transaction_state if it is missing, with the same settings as Kafka
// (TransactionStateManager.transactionTopicConfigs).
func (n *Node) ensureTransactionsTopic() error {
	policy, codec, replicas := "compact", "uncompressed", strconv.FormatInt(n.config.Int("transaction.state.log.min.isr"), 10)
	segment := strconv.FormatInt(n.config.Int("transaction.state.log.segment.bytes"), 10)
	return n.catalog.EnsureInternalTopic(catalog.TopicSpec{
		Name: transactor.Topic, Partitions: int32(n.config.Int("transaction.state.log.num.partitions")),
		ReplicationFactor: n.replicationFactor("transaction.state.log.replication.factor"),
		Configs: map[string]*string{
			"cleanup.policy": &policy, "compression.type": &codec, "segment.bytes": &segment, "min.insync.replicas": &replicas,
		},
	})
}
