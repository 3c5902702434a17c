package catalog

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// Limits of imported topics.
const (
	// ImportsMax limits the number of topics that have a Record. One call may create or change all of them.
	ImportsMax = 20_000
	// ImportRecordBytesMax limits the length of a Record.
	ImportRecordBytesMax = 8 << 10
	// EpochBaseMax leaves half of all leader epochs to the run number.
	EpochBaseMax = 1 << 30
)

// Import is the state of a topic that is, or was, copied from another cluster, the source.
type Import struct {
	// EpochBase is above the leader epochs of the copied batches. It is positive. It can only rise, and only while
	// the topic is ReadOnly.
	EpochBase int32
	// ReadOnly means that only the copy changes the topic. Once it is false, it remains so.
	ReadOnly bool
	// Record is stored for the caller, and not interpreted. It must hold no secret.
	Record string
}

// LeaderEpoch returns the topic's leader epoch in a volume with the given run number. A negative number, which means
// unknown, is returned unchanged.
func (i Import) LeaderEpoch(run int32) int32 {
	if run < 0 {
		return run
	}
	return i.EpochBase + min(run, math.MaxInt32-i.EpochBase)
}

func (i Import) check(topic string) error {
	if i.EpochBase <= 0 || i.EpochBase > EpochBaseMax {
		return Refuse(ErrPolicyViolation, "The leader epochs of topic '%s' would start at %d, which is not between 1 and %d.", topic, i.EpochBase, EpochBaseMax)
	}
	if len(i.Record) > ImportRecordBytesMax {
		return Refuse(ErrPolicyViolation, "The state of the copy of topic '%s' exceeds %d bytes.", topic, ImportRecordBytesMax)
	}
	return nil
}

// mayBecome reports whether next can be a later state of the same topic.
func (i Import) mayBecome(next Import) bool {
	if i.ReadOnly {
		return next.EpochBase >= i.EpochBase
	}
	return next.EpochBase == i.EpochBase && !next.ReadOnly
}

// raisesEpochs reports whether a change raises the EpochBase of a topic. Version 0.7 rejects such a change in a file,
// but accepts its result, so the step must be stored as a snapshot.
func (s *state) raisesEpochs(c change) bool {
	t := s.topics[c.id]
	return c.kind == kindImportState && t != nil && t.imported.EpochBase != c.imported.EpochBase
}

// ReadOnlyError returns the error for a client's attempt to change a topic that is being copied.
func ReadOnlyError(topic string) error {
	return Refuse(ErrPolicyViolation,
		"Topic '%s' is being copied from another cluster, and is read-only until `ottla migrate finish`.", topic)
}

// ImportedTopic describes a topic for BeginImport.
type ImportedTopic struct {
	Name       string
	Partitions int32
	Configs    map[string]string // from ImportableConfigs and MarkPins
	Import     Import
	ID         [16]byte // must be free, see FreeIDs; zero requests a new id
}

// CheckImport returns the reason why BeginImport would reject the topic, or nil. It changes nothing, and does not check
// the limits on several topics together.
func (c *Catalog) CheckImport(t ImportedTopic) error {
	c.awaitDeletions(t.Name)
	var rejected error
	err := c.committer.read(func(s *state) { _, rejected = c.checkImport(s, t) })
	return cmp.Or(err, rejected, c.protectionCheck()(t.Name, t.Configs[ProtectedKey]))
}

// checkImport returns the change that creates the topic.
func (c *Catalog) checkImport(s *state, t ImportedTopic) (change, error) {
	switch {
	case IsInternal(t.Name):
		return change{}, Refuse(ErrInvalidRequest, "Topic '%s' is internal, and cannot be copied.", t.Name)
	case t.Partitions <= 0:
		return change{}, Refuse(ErrInvalidPartitions, "Topic '%s' has no partitions.", t.Name)
	}
	spec := TopicSpec{
		Name:              t.Name,
		Partitions:        t.Partitions,
		ReplicationFactor: UseDefault,
		Configs:           map[string]*string{},
	}
	for key, value := range withoutMarks(followedConfigs(nil, t.Configs)) {
		spec.Configs[key] = &value
	}
	created, err := c.checkTopic(s, &spec)
	settings := applySettings(nil, created.settings)
	MarkPins(settings, pinsOf(t.Configs)...)
	created.settings = settingsOf(settings)
	created.imported = t.Import
	return created, cmp.Or(err, t.Import.check(t.Name))
}

// checkImports is like checkImport for topics that are created together. The caller must assign the internal numbers.
func (c *Catalog) checkImports(s *state, topics []ImportedTopic) ([]change, error) {
	if n := s.importCount() + len(topics); n > ImportsMax {
		return nil, Refuse(ErrPolicyViolation, "There would be %d copied topics, but the limit is %d. Copy fewer at a time, and remove ended copies with `ottla migrate forget`.", n, ImportsMax)
	}
	trial := *s // only its totals are changed
	names := make(map[string]string, len(topics))
	out := make([]change, 0, len(topics))
	for _, t := range topics {
		if other, found := names[collisionKey(t.Name)]; found {
			return nil, Refuse(ErrInvalidTopicName, "Topic '%s' collides with topic '%s'.", t.Name, other)
		}
		created, err := c.checkImport(&trial, t)
		if err != nil {
			return nil, fmt.Errorf("topic %s: %w", t.Name, err)
		}
		names[collisionKey(t.Name)] = t.Name
		trial.count += int(t.Partitions)
		trial.longValueBytes += longValueBytes(t.Configs)
		out = append(out, created)
	}
	return out, nil
}

func (s *state) importCount() (n int) {
	for _, t := range s.topics {
		if t.imported.Record != "" {
			n++
		}
	}
	return n
}

// BeginImport creates the topics and stores source in TableSources, in one durable step, or changes nothing. An earlier
// value of source is removed as by ReplaceSecrets. The first call raises the format of the catalog.
func (c *Catalog) BeginImport(topics []ImportedTopic, source Entry) error {
	names := make([]string, len(topics))
	checkProtection := c.protectionCheck()
	for i := range topics {
		names[i] = topics[i].Name
		if err := checkProtection(names[i], topics[i].Configs[ProtectedKey]); err != nil {
			return fmt.Errorf("topic %s: %w", names[i], err)
		}
	}
	c.awaitDeletions(names...)
	return c.committer.propose(func(t *tx) error {
		created, err := c.checkImports(t.state, topics)
		if err != nil {
			return err
		}
		kept, err := t.keepIDs(topics, created)
		if err != nil {
			return err
		}
		if err := t.setEntries(TableSources, []Entry{source}); err != nil {
			return err
		}
		t.addEntries(TableImportedIDs, kept)
		if !t.hasImported {
			t.add(change{kind: kindImports})
		}
		for _, x := range created {
			x.num = c.firstNumber(t.state, x.name)
			t.add(x)
		}
		t.rewrite = true // also frees the step from the size limit of a frame
		return nil
	})
}

// SetImports changes the states of imported topics, by id, in one durable step, or changes nothing. It skips deleted
// topics and unchanged states. It rejects a lower EpochBase, a higher one for a writable topic, and a return to
// ReadOnly.
func (c *Catalog) SetImports(imports map[[16]byte]Import) error {
	ids := slices.SortedFunc(maps.Keys(imports), func(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) })
	return c.committer.propose(func(t *tx) error {
		var changes []change
		for _, id := range ids {
			topic := t.topics[id]
			next := imports[id]
			if topic == nil || topic.imported == next {
				continue
			}
			if !topic.imported.mayBecome(next) {
				return Refuse(ErrInvalidRequest,
					"Topic '%s' cannot become read-only, or change its leader epochs.", topic.name)
			}
			if err := next.check(topic.name); err != nil {
				return err
			}
			changes = append(changes, change{kind: kindImportState, id: id, imported: next})
		}
		t.rewrite = t.rewrite || slices.ContainsFunc(changes, t.raisesEpochs)
		for _, x := range changes {
			t.add(x)
		}
		t.rewrite = t.rewrite || len(t.encoded) > groupBytesMax // a frame might not hold the step
		return nil
	})
}

// setImport applies kindImportState.
func (s *state) setImport(c *change) error {
	t := s.topics[c.id]
	if t == nil || !t.imported.mayBecome(c.imported) {
		return fmt.Errorf("%w: topic %s is unknown, or cannot have this import state", ErrCorrupt, formatID(c.id))
	}
	t.imported = c.imported
	return nil
}

// FollowSource gives a read-only topic the partition count of its source, and configs from ImportableConfigs, in one
// durable step. It ignores a lower count and nil configs. It writes nothing if nothing differs, or if the topic has
// been deleted or opened for writes.
func (c *Catalog) FollowSource(id [16]byte, partitions int32, configs map[string]string) error {
	if t, found := c.TopicByID(id); found {
		if err := c.protectionCheck()(t.Name, configs[ProtectedKey]); err != nil {
			return err
		}
	}
	return c.committer.propose(func(t *tx) error {
		topic := t.topics[id]
		if topic == nil || !topic.imported.ReadOnly {
			return nil
		}
		next := followedConfigs(topic.configs, configs)
		settings, err := c.topicAlteration(t.state, topic.configs, withoutMarks(next), pinsOf(next))
		if err != nil {
			return err
		}
		if have := topic.ranges.count(); partitions > have {
			if err := checkTotal(t.state, partitions-have); err != nil {
				return err
			}
			t.add(c.growth(t.state, id, partitions-have))
		}
		if len(settings) > 0 {
			t.add(change{kind: kindTopicConfig, id: id, settings: settings})
		}
		return nil
	})
}

// Follows reports whether a copy has the settings that FollowSource would give it for configs. They can differ from
// configs, because a copy has its own replication factor, and is not closed for writes like its source.
func (t *Topic) Follows(configs map[string]string) bool {
	return maps.Equal(withReplicas(followedConfigs(t.overrides, configs), t.overrides), t.overrides)
}

// Imports returns the topics that have a Record, by name. Its cost does not depend on the number of other topics.
func (c *Catalog) Imports() []*Topic {
	c.live.RLock()
	topics := slices.Collect(maps.Values(c.live.imports))
	c.live.RUnlock()
	slices.SortFunc(topics, func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
	return topics
}
