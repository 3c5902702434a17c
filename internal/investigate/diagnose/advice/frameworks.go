package advice

import (
	"cmp"
	"slices"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// This file adapts the repair to a framework that creates the application's clients.

// A frameworkRepair replaces the general repair for one kind of leak.
type frameworkRepair struct{ change, risk string }

var frameworkRepairs = map[clients.Framework]map[evidence.Kind]frameworkRepair{
	clients.Flink: {
		evidence.ProducerEntries: {
			change: "Write through a KafkaSink, or create the producer in open(), not in map() or process().",
		},
		evidence.TransactionalIDs: {
			change: "Keep the KafkaSink's transactionalIdPrefix constant, and set its TransactionNamingStrategy to POOLING (connector 4.0 and later; this cannot be undone). With an older connector, take checkpoints less often.",
			risk:   "POOLING needs Kafka 3.0 and permission to read the topics. Switch from a savepoint.",
		},
	},
	clients.Spark: {
		evidence.ProducerEntries: {
			change: `Write with format("kafka"), which caches its producers, or keep one producer for each executor. ` +
				"Do not create one in foreach or foreachPartition.",
		},
		evidence.ConsumerGroups: {
			change: "Each start of a query creates a group. Keep the query running, or set its option kafka.group.id.",
			risk:   "Queries that run at the same time must not share a group.",
		},
	},
	clients.Streams: {
		evidence.ProducerEntries: {
			change: "Streams keeps one producer for each thread. Check the application's log for threads or instances that keep restarting, and its processors for a KafkaProducer of their own.",
		},
		evidence.TransactionalIDs: {
			change: "Streams derives its transactional ids from a process id, and ignores transactional.id. Find out why instances or threads restart. With persistent stores, a lasting state.dir keeps the process id.",
		},
	},
	clients.Connect: {
		evidence.ProducerEntries: {
			change: "The worker keeps one producer for each task. Check its log for tasks that keep restarting, and the connector's plugins for a KafkaProducer of their own.",
		},
		evidence.TransactionalIDs: {
			change: "The worker derives each transactional id from the connector's name. Reuse connectors instead of creating them under new names.",
			risk:   "A connector resumes from the offsets that are stored under its name.",
		},
	},
	clients.Spring: {
		evidence.ProducerEntries: {
			change: "Use one ProducerFactory bean and one KafkaTemplate. Do not create a factory, or call reset(), for each send.",
		},
		evidence.TransactionalIDs: {
			change: "Use one ProducerFactory bean, and give each instance a fixed transaction-id-prefix.",
			risk:   "Two running instances with the same prefix fence each other.",
		},
	},
}

// idempotenceOff has the setting that disables idempotence, for frameworks that have no section in explain.
var idempotenceOff = map[clients.Framework]string{
	clients.Spark:   `.option("kafka.enable.idempotence", "false")`,
	clients.Streams: "producer.enable.idempotence=false   # has no effect with exactly-once processing",
	clients.Connect: "producer.override.enable.idempotence=false   # has no effect with exactly-once source support",
}

// frameworkOf returns the framework that the evidence shows for a leak, or "". The form of a subtask's id counts last,
// because others use it too: Spring appends a counter to a prefix, which often ends with the instance's number.
func (t *treatment) frameworkOf(l *leaker) clients.Framework {
	found := t.namedFramework(l)
	if found == "" && t.hasSubtasks(l) {
		return clients.Flink
	}
	return found
}

// hasSubtasks reports whether a leak's client ids or transactional ids have the form that Flink gives to its subtasks.
func (t *treatment) hasSubtasks(l *leaker) bool {
	subtask := func(w *suspect.Writer) bool { return clients.IsSubtask(w.ID) }
	if len(l.culprits.Apps) > 0 && slices.ContainsFunc(l.culprits.Apps[0].Writers, subtask) {
		return true
	}
	if l.topic == nil || t.Scan.Transactions == nil {
		return false
	}
	return slices.ContainsFunc(t.Scan.Transactions.Known, func(known evidence.Transaction) bool {
		return known.Subtask && slices.ContainsFunc(l.topic.Who, func(w suspect.Suspect) bool {
			return w.Confidence != evidence.Possible && w.Source == evidence.SourceTransactions && w.Name == known.ID
		})
	})
}

// namedFramework returns the framework that a leak's names or headers show, or "". Direct evidence comes first.
func (t *treatment) namedFramework(l *leaker) (found clients.Framework) {
	if len(l.culprits.Apps) > 0 {
		for _, w := range l.culprits.Apps[0].Writers {
			found = cmp.Or(found, clients.FrameworkOf(w.ID))
		}
	}
	found = cmp.Or(found, clients.FrameworkOf(l.prefix))
	if l.topic == nil {
		return cmp.Or(found, clients.FrameworkOf(l.principal))
	}
	for _, w := range l.topic.Who {
		if w.Confidence != evidence.Possible {
			found = cmp.Or(found, frameworkOfSuspect(&w))
		}
	}
	if t.hasSpringHeaders(l.topic.Name) {
		found = cmp.Or(found, clients.Spring)
	}
	return found
}

func frameworkOfSuspect(w *suspect.Suspect) clients.Framework {
	switch {
	case w.What == string(evidence.SenderConnector):
		return clients.Connect
	case w.Source == evidence.SourceGroups: // See OfStreams.
		return clients.Streams
	}
	return clients.FrameworkOf(w.Name)
}

// hasSpringHeaders reports whether a topic's new producers write the headers of Spring's serializers and mappers.
func (t *treatment) hasSpringHeaders(topic string) bool {
	for i := range t.Scan.Fingerprints {
		p := &t.Scan.Fingerprints[i]
		for key := range p.HeaderKeys {
			if p.Topic == topic && (key == "__TypeId__" || strings.HasPrefix(key, "spring_json_")) {
				return true
			}
		}
	}
	return false
}
