package catalog

import (
	"maps"
	"slices"
	"strconv"
)

// In a cluster, the object store provides the redundancy, so the replication factor has no effect. It is stored as
// requested, so that tools read back the value that they set.

// replicasKey is the key under which the replication factor is stored among a topic's settings. Clients can neither see
// nor set it as a topic configuration.
const replicasKey = "replication.factor"

// isShared reports whether the broker is part of a cluster that shares an object store.
func (c *Catalog) isShared() bool { return c.o.Registered != nil }

func (c *Catalog) replicasOf(spec *TopicSpec) int {
	switch {
	case !c.isShared():
		return 1
	case len(spec.Assignments) > 0:
		return len(spec.Assignments[0].Brokers)
	case spec.ReplicationFactor != UseDefault:
		return int(spec.ReplicationFactor)
	}
	n, _ := strconv.Atoi(c.BrokerValue("default.replication.factor"))
	return max(n, 1)
}

// Replicas returns the replication factor that was requested for the topic.
func (t *Topic) Replicas() int { return replicas(t.overrides) }

// replicas returns the replication factor stored in a topic's settings, or 1 if there is none.
func replicas(overrides map[string]string) int {
	n, _ := strconv.Atoi(overrides[replicasKey])
	return max(n, 1)
}

// SetReplicas records a new replication factor for a topic.
func (c *Catalog) SetReplicas(topic string, n int) error {
	return c.committer.propose(func(t *tx) error {
		known := t.byName[topic]
		if known == nil {
			return ErrUnknownTopic
		}
		if replicas(known.configs) != n {
			settings := []setting{{key: replicasKey, value: strconv.Itoa(n)}}
			t.add(change{kind: kindTopicConfig, id: known.id, settings: settings})
		}
		return nil
	})
}

// withReplicas returns next with the replication factor from current, so that replacing a topic's whole configuration
// preserves it.
func withReplicas(next, current map[string]string) map[string]string {
	n, stored := current[replicasKey]
	// If the request sets replicasKey itself, leave its value in place. Validation rejects the request later.
	if _, set := next[replicasKey]; stored && !set {
		next = maps.Clone(next)
		next[replicasKey] = n
	}
	return next
}

// CheckReplicas rejects a replica list that is empty, or contains unknown or duplicate brokers.
func (c *Catalog) CheckReplicas(brokers []int32) error {
	if len(brokers) == 0 {
		return Refuse(ErrInvalidReplicaAssignment, "The manual partition assignment includes an empty replica list.")
	}
	sorted := slices.Sorted(slices.Values(brokers))
	for i, id := range sorted {
		if id != c.o.NodeID && !(c.isShared() && c.o.Registered(id)) {
			return Refuse(ErrInvalidReplicaAssignment,
				"The manual partition assignment includes broker %d, but no such broker is registered.", id)
		}
		if i > 0 && sorted[i-1] == id {
			return Refuse(ErrInvalidReplicaAssignment,
				"The manual partition assignment includes the broker %d more than once.", id)
		}
	}
	return nil
}
