package node

import (
	"strconv"
	"time"

	"ottla/internal/broker"
	"ottla/internal/coordination/transactor"
	"ottla/internal/coordination/txn"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// openTransactions starts the transaction coordinator. It can share a cold store with the group coordinator, because
// the store is keyed by partition and each coordinator uses the partitions of its own internal topic.
func (h *home) openTransactions() error {
	var interval func() time.Duration
	if h.mode != modeSingle {
		interval = h.volume.Interval
	}
	h.transactions = transactor.New(transactor.Options{
		Topic:           h.internalTopic(transactor.Topic, h.ensureTransactionsTopic),
		Target:          h.transactionTarget,
		EndOffsets:      h.groups.EndTransaction,
		Peers:           h.txnPeers(),
		InOrder:         h.logs.InOrder(),
		CommitInterval:  interval,
		PossibleLoss:    h.rewind.failedOver,
		RestoredIDs:     h.rewind.restoredIDs,
		PendingBytesMax: h.scaled(transactor.PendingBytesMaxDefault, 2<<20),

		NewID:   h.newProducerID,
		Sources: h.sourceTracker(),
		Level:   h.transactionLevel,
		Config: transactor.Config{
			TimeoutMillisMax: int32(h.config.Int("transaction.max.timeout.ms")),
			Expiration:       h.config.Millis("transactional.id.expiration.ms"),
			KeepMillis:       h.keepMillis(txnExpiration, time.Millisecond),
			CheckInterval:    h.config.Millis("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
		},
		Metrics:   h.metrics.Transactions,
		Logger:    h.logger,
		OnOffline: h.onCoordinatorOffline(),
	})
	h.metrics.Transactions.TimeoutMax.Set(h.config.Millis("transaction.max.timeout.ms").Seconds())
	h.transactions.Start()
	h.tellOffline(h.transactions.SetOffline)
	return nil
}

// transactionTarget implements transactor.Options.Target.
func (h *home) transactionTarget(p txn.Partition) *partition.Partition {
	found, err := h.catalog.Partition(p.Topic, p.Index)
	if err != nil {
		return nil
	}
	return found
}

// transactionLevel returns the current level of the feature transaction.version.
func (h *home) transactionLevel() int16 {
	if level, found := h.catalog.Feature(broker.TransactionFeature); found {
		return level
	}
	return broker.TransactionLevelMax
}

// ensureTransactionsTopic creates __transaction_state if it is missing, with the same settings as Kafka
// (TransactionStateManager.transactionTopicConfigs).
func (h *home) ensureTransactionsTopic() error {
	policy := "compact"
	codec := "uncompressed"
	replicas := strconv.FormatInt(h.config.Int("transaction.state.log.min.isr"), 10)
	segment := strconv.FormatInt(h.config.Int("transaction.state.log.segment.bytes"), 10)
	return h.catalog.EnsureInternalTopic(catalog.TopicSpec{
		Name:              transactor.Topic,
		Partitions:        int32(h.config.Int("transaction.state.log.num.partitions")),
		ReplicationFactor: h.replicationFactor("transaction.state.log.replication.factor"),
		Configs: map[string]*string{
			"cleanup.policy":      &policy,
			"compression.type":    &codec,
			"segment.bytes":       &segment,
			"min.insync.replicas": &replicas,
		},
	})
}
