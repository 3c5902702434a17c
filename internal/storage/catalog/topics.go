package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/protocol/topicid"
	"ottla/internal/storage/partition"
)

// UseDefault stands for num.partitions and default.replication.factor in a TopicSpec.
const UseDefault = -1

// TopicSpec describes a topic to create.
type TopicSpec struct {
	Name              string
	Partitions        int32 // UseDefault: num.partitions, or given by Assignments
	ReplicationFactor int16 // UseDefault: default.replication.factor, or given by Assignments
	Assignments       []Assignment
	Configs           map[string]*string
}

// Assignment names the brokers of one partition.
type Assignment struct {
	Partition int32
	Brokers   []int32
}

// Created is the outcome for one TopicSpec. When it was only validated there is no topic, but all else.
type Created struct {
	Topic      *Topic
	ID         [16]byte
	Partitions int32
	Replicas   int
	Config     []ConfigEntry // topics without a configuration of their own share one
	Err        error
}

// CreateTopic creates one topic.
func (c *Catalog) CreateTopic(spec TopicSpec, validateOnly bool) (*Topic, error) {
	out := c.CreateTopics([]TopicSpec{spec}, validateOnly)[0]
	return out.Topic, out.Err
}

// CreateTopics creates topics in one atomic step; those that are refused do not hinder the others.
func (c *Catalog) CreateTopics(specs []TopicSpec, validateOnly bool) []Created {
	out := make([]Created, len(specs))
	if err := c.checkRequestTotal(specs); err != nil {
		return failAll(out, err)
	}
	names, checkProtection := make([]string, len(specs)), c.protectionCheck()
	for i := range specs {
		names[i] = specs[i].Name
		out[i].Err = checkProtection(names[i], overridesOf(&specs[i])[ProtectedKey])
	}
	c.awaitDeletions(names...)
	err := c.committer.propose(func(t *tx) error {
		for i := range specs {
			made, err := c.checkTopic(t.state, &specs[i])
			if out[i].Err = cmp.Or(err, out[i].Err); out[i].Err != nil {
				continue
			}
			out[i].ID, out[i].Partitions, out[i].Replicas = made.id, made.count, c.replicasOf(&specs[i])
			if !validateOnly {
				t.add(made)
			}
		}
		return nil
	})
	if err != nil {
		return failAll(out, err)
	}
	plain := c.entries(nil)
	for i := range out {
		if out[i].Err != nil {
			continue
		}
		out[i].Topic, _ = c.TopicByID(out[i].ID)
		out[i].Config = plain
		if overrides := c.initialConfig(overridesOf(&specs[i])); len(overrides) > 0 {
			out[i].Config = c.entries(overrides)
		}
	}
	return out
}

func failAll(out []Created, err error) []Created {
	for i := range out {
		out[i] = Created{Err: err}
	}
	return out
}

// checkRequestTotal is ReplicationControlManager.validateTotalNumberOfPartitions.
func (c *Catalog) checkRequestTotal(specs []TopicSpec) error {
	total := int64(0)
	for i := range specs {
		n := int64(specs[i].Partitions)
		switch {
		case len(specs[i].Assignments) > 0:
			n = int64(len(specs[i].Assignments))
		case n == UseDefault:
			n = int64(c.defaultPartitions())
		}
		total += max(n, 0)
	}
	if total > PartitionsPerRequestMax {
		return Refuse(ErrPolicyViolation, "Excessively large number of partitions per request.")
	}
	return nil
}

// checkTopic applies Kafka's rules in Kafka's order and returns the change that makes the topic.
func (c *Catalog) checkTopic(s *state, spec *TopicSpec) (change, error) {
	if spec.Name == ClusterMetadataTopic {
		return change{}, Refuse(ErrInvalidRequest, "Creation of internal topic %s is prohibited.", ClusterMetadataTopic)
	}
	if err := ValidateTopicName(spec.Name); err != nil {
		return change{}, err
	}
	if s.byName[spec.Name] != nil {
		return change{}, Refuse(ErrTopicExists, "Topic '%s' already exists.", spec.Name)
	}
	if IsStateTopic(spec.Name) {
		return change{}, Refuse(ErrInvalidTopicName, "Topic name '%s' is reserved for the state of share groups.", spec.Name)
	}
	if other, found := s.collision[collisionKey(spec.Name)]; found {
		return change{}, Refuse(ErrInvalidTopicName, "Topic '%s' collides with existing topic: %s", spec.Name, other)
	}
	if s.deletingNames[spec.Name] > 0 && s.share.Modulus > 1 {
		return change{}, Refuse(ErrDeletionsPending, "Not all volumes have removed the earlier topic '%s' yet. Try again later. "+
			"If this lasts, no broker serves one of the volumes; see `ottla cluster status`.", spec.Name)
	}
	if s.deletingNames[spec.Name] > 0 {
		return change{}, fmt.Errorf("an earlier topic named %s is still being deleted", spec.Name)
	}
	if err := checkNullConfigs(spec.Configs); err != nil {
		return change{}, err
	}
	overrides := overridesOf(spec)
	if err := checkTopicConfig(overrides, c.isShared()); err != nil {
		return change{}, err
	}
	if err := checkLongValues(s, nil, overrides); err != nil {
		return change{}, err
	}
	if err := c.checkTopicTogether(overrides, overrides); err != nil {
		return change{}, err
	}
	count, err := c.checkLayout(spec)
	if err != nil {
		return change{}, err
	}
	if err := checkTotal(s, count); err != nil {
		return change{}, err
	}
	settings := c.initialConfig(overrides)
	if n := c.replicasOf(spec); n > 1 {
		settings[replicasKey] = strconv.Itoa(n)
	}
	return change{
		kind: kindTopicCreated, name: spec.Name, id: topicid.New(time.Now()),
		num: c.firstNumber(s, spec.Name), count: count, pid: c.createdPID(s), settings: settingsOf(settings),
	}, nil
}

func checkTotal(s *state, more int32) error {
	if s.dying > DeletedPartitionsMax {
		return Refuse(ErrDeletionsPending, "%d partitions of deleted topics are still being removed, which exceeds the limit of %d. Try again later.",
			s.dying, DeletedPartitionsMax)
	}
	if s.count+int(more) > PartitionsMax {
		return Refuse(ErrPolicyViolation, "The broker has %d partitions and allows at most %d, so it cannot add %d more.",
			s.count, PartitionsMax, more)
	}
	return nil
}

// checkLayout is the part of ReplicationControlManager.createTopic that concerns partitions and replicas.
func (c *Catalog) checkLayout(spec *TopicSpec) (count int32, err error) {
	if len(spec.Assignments) > 0 {
		return c.checkAssignments(spec)
	}
	switch {
	case spec.ReplicationFactor < UseDefault || spec.ReplicationFactor == 0:
		return 0, Refuse(ErrInvalidReplicationFactor, "Replication factor must be larger than 0, or -1 to use the default value.")
	case spec.Partitions < UseDefault || spec.Partitions == 0:
		return 0, Refuse(ErrInvalidPartitions, "Number of partitions was set to an invalid non-positive value.")
	case spec.ReplicationFactor > 1 && !c.isShared():
		return 0, Refuse(ErrInvalidReplicationFactor, "Unable to replicate the partition %d time(s): The target replication"+
			" factor of %d cannot be reached because only 1 broker(s) are registered.", spec.ReplicationFactor, spec.ReplicationFactor)
	case spec.Partitions == UseDefault:
		return c.defaultPartitions(), nil
	}
	return spec.Partitions, nil
}

func (c *Catalog) checkAssignments(spec *TopicSpec) (count int32, err error) {
	switch {
	case spec.ReplicationFactor != UseDefault:
		return 0, Refuse(ErrInvalidRequest,
			"A manual partition assignment was specified, but replication factor was not set to -1.")
	case spec.Partitions != UseDefault:
		return 0, Refuse(ErrInvalidRequest,
			"A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	seen := make(map[int32]bool, len(spec.Assignments))
	for _, a := range spec.Assignments {
		if seen[a.Partition] {
			return 0, Refuse(ErrInvalidReplicaAssignment,
				"Found multiple manual partition assignments for partition %d", a.Partition)
		}
		if err := c.CheckReplicas(a.Brokers); err != nil {
			return 0, err
		}
		seen[a.Partition] = true
	}
	for i := range int32(len(spec.Assignments)) {
		if !seen[i] {
			return 0, Refuse(ErrInvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence")
		}
	}
	return int32(len(spec.Assignments)), nil
}

// CreatePartitions grows a topic to count partitions. A nil assignments leaves the placement to the broker.
func (c *Catalog) CreatePartitions(name string, count int32, assignments []Assignment, validateOnly bool) error {
	c.awaitDeletions()
	return c.committer.propose(func(t *tx) error {
		topic := t.byName[name]
		if topic == nil {
			return ErrUnknownTopic
		}
		if topic.imported.ReadOnly {
			return ReadOnlyError(name)
		}
		have := topic.ranges.count()
		switch {
		case count == have:
			return Refuse(ErrInvalidPartitions, "Topic already has %d partition(s).", have)
		case count < have:
			return Refuse(ErrInvalidPartitions, "The topic %s currently has %d partition(s); %d would not be an increase.",
				name, have, count)
		}
		more := count - have
		if assignments != nil {
			if len(assignments) != int(more) {
				return Refuse(ErrInvalidReplicaAssignment, "Attempted to add %d additional partition(s), but only %d"+
					" assignment(s) were specified.", more, len(assignments))
			}
			for _, a := range assignments {
				if err := c.CheckReplicas(a.Brokers); err != nil {
					return err
				}
			}
		}
		if more > PartitionsPerRequestMax {
			return Refuse(ErrPolicyViolation, "Excessively large number of partitions per request.")
		}
		if err := checkTotal(t.state, more); err != nil || validateOnly {
			return err
		}
		t.add(c.growth(t.state, topic.id, more))
		return nil
	})
}

// growth returns the change that adds partitions to a topic.
func (c *Catalog) growth(s *state, id [16]byte, more int32) change {
	return change{kind: kindPartitionsAdded, id: id, num: max(s.nextNum, c.numFloor), count: more, pid: c.createdPID(s)}
}

// firstNumber returns the internal number for partition 0 of the next topic.
func (c *Catalog) firstNumber(s *state, name string) uint64 {
	return c.former.firstNumber(name, max(s.nextNum, c.numFloor), s.share.Modulus)
}

func overridesOf(spec *TopicSpec) map[string]string {
	m := make(map[string]string, len(spec.Configs))
	for k, v := range spec.Configs {
		if v != nil {
			m[k] = *v
		}
	}
	return m
}

func checkNullConfigs(configs map[string]*string) error {
	var null []string
	for _, k := range slices.Sorted(maps.Keys(configs)) {
		if configs[k] == nil {
			null = append(null, k)
		}
	}
	if null != nil {
		return Refuse(ErrInvalidConfig, "Null value not supported for topic configs: %s", strings.Join(null, ","))
	}
	return nil
}

// publish makes durable changes visible. It runs under the committer's lock, in the order of the change log.
// The revision advances under the same lock as the topics, so it is never older than a topic that a reader has seen.
// See history.advance for steps.
func (c *Catalog) publish(changes []change, revision uint64, steps ...[]byte) {
	c.live.Lock()
	defer c.live.Unlock()
	for i := range changes {
		c.publishLocked(&changes[i])
	}
	if len(c.live.changed) > len(c.live.byName)+changedNamesSlack {
		c.sortLocked()
	}
	c.history.advance(revision, steps)
}

func (c *Catalog) publishLocked(x *change) {
	switch x.kind {
	case kindIdentity:
		c.storeClusterID(x.id)
	case kindRun:
		c.run.Store(x.count)
	case kindTopicCreated:
		t := c.newTopicLocked(x.name, x.id, partitionRanges(nil).with(x), applySettings(nil, x.settings), x.imported)
		c.addPartitionsLocked(t, t.ranges)
		c.putLocked(t)
	case kindPartitionsAdded:
		t := *c.live.byID[x.id]
		t.ranges = t.ranges.with(x)
		c.addPartitionsLocked(&t, t.ranges[len(t.ranges)-1:])
		if t.state != nil {
			c.extendStateLocked(&t)
		}
		c.putLocked(&t)
	case kindShareGroups:
		c.shareGroups.Store(true)
	case kindTable:
		if Table(x.count) == TableSources {
			c.live.sources = applySettings(c.live.sources, x.settings)
		}
	case kindImports:
		c.hasImported.Store(true)
	case kindImportState:
		t := *c.live.byID[x.id]
		opened := t.Import.ReadOnly != x.imported.ReadOnly
		if t.Import.EpochBase != x.imported.EpochBase {
			for p := range t.Local {
				p.RaiseEpochs(x.imported.LeaderEpoch(c.Run()), x.imported.EpochBase)
			}
		}
		t.Import = x.imported
		c.putLocked(&t)
		if opened {
			c.applyLocked(&t)
		}
	case kindStateTopic:
		t := *c.live.byID[x.id]
		c.extendStateLocked(&t)
		c.putLocked(&t)
	case kindTopicConfig:
		t := *c.live.byID[x.id]
		t.overrides = applySettings(t.overrides, x.settings)
		c.putLocked(&t)
		c.applyLocked(&t)
	case kindBrokerConfig:
		c.publishBrokerConfigLocked(x)
	case kindGroupConfig:
		c.publishGroupConfig(x)
	case kindTopicDeleted:
		c.former.add(c.live.byID[x.id])
		c.startDeletionLocked(c.live.byID[x.id])
	case kindTopicPurged:
		c.live.deletions.remove(x.id)
	case kindProducerBlock, kindIssueMarks:
		c.storeIDs(c.committer.write.staged)
	}
}

// attachLocked creates the live partitions of a topic that existed before Attach, and those of its state topic.
func (c *Catalog) attachLocked(topic *Topic) {
	for t := range topic.withState {
		c.addPartitionsLocked(t, t.ranges)
	}
}

// addPartitionsLocked makes the live partitions of ranges, the last ones of a topic. As with ranges, readers of the shorter list share its
// memory.
func (c *Catalog) addPartitionsLocked(t *Topic, ranges partitionRanges) {
	if c.live.logs == nil {
		return
	}
	for _, r := range ranges {
		for i := range r.count {
			t.Partitions = append(t.Partitions, c.newPartitionLocked(t, r.from+i, r.first+uint64(i), r.createdPID))
		}
	}
}

func (c *Catalog) newPartitionLocked(t *Topic, index int32, num uint64, createdPID int64) *partition.Partition {
	if !c.o.Share.Has(num) {
		return nil
	}
	return partition.New(partition.Options{
		Topic: t.Name, Index: index, TopicID: t.ID, Num: num, CreatedPID: createdPID,
		Logs: c.live.logs, Producers: c.live.producers, Settings: t.settings, LeaderEpoch: t.Import.LeaderEpoch(c.Run()),
		Unclean: c.live.unclean, Metrics: c.o.Metrics, LoadSlots: c.loads,
		HoldTombstones: t.Internal, Fresh: c.live.attached, EpochBase: t.Import.EpochBase,
	})
}

// applyToAllLocked recomputes the settings of all topics, after a change to the defaults.
func (c *Catalog) applyToAllLocked() {
	clear(c.live.shared)
	for _, t := range c.live.byName {
		u := *t
		c.applyLocked(&u)
		c.putLocked(&u)
	}
}

// applyLocked puts a topic's configuration in force.
func (c *Catalog) applyLocked(t *Topic) {
	t.settings = c.settingsLocked(c.effective(t.Name, t.overrides), t.Import.ReadOnly)
	for p := range t.Local {
		p.SetSettings(t.settings)
	}
}
