package catalog

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/storage/layout"
	"ottla/internal/storage/partition"
)

// A state topic holds the progress of share groups in one topic. The change log records only that the topic has one.
// Its name, id, partitions and numbers are derived from the topic's, so the two always grow, move and disappear
// together. It counts towards no limit. No lookup by name or id finds it, so no request of a client can reach it.

const stateTopicPrefix = "__share_state_"

func stateTopicName(topic [16]byte) string { return stateTopicPrefix + hex.EncodeToString(topic[:]) }

// parseStateTopic is the inverse of stateTopicName.
func parseStateTopic(name string) (topic [16]byte, ok bool) {
	digits, ok := strings.CutPrefix(name, stateTopicPrefix)
	if !ok || len(digits) != hex.EncodedLen(len(topic)) {
		return topic, false
	}
	_, err := hex.Decode(topic[:], []byte(digits))
	return topic, err == nil && name == stateTopicName(topic)
}

// IsStateTopic reports whether a name has the form of a state topic's. No topic can be created with such a name, but
// one that an earlier version has created remains an ordinary topic.
func IsStateTopic(name string) bool {
	_, ok := parseStateTopic(name)
	return ok
}

// stateTopicSettings are the settings of all state topics. The broker's defaults do not apply, because they could make
// the log reject or lose an acknowledgement.
var stateTopicSettings = func() *partition.Settings {
	v := values{}
	for _, k := range topicKeys {
		v[k.Name] = k.Default
	}
	v["cleanup.policy"] = "compact"
	v[flushMessages] = "1"
	v["message.timestamp.after.max.ms"] = maxLong
	// The active segment is never compacted, and nearly all of it is obsolete. It ends after about 75,000
	// acknowledgements, or after a day.
	v["segment.bytes"] = "8388608"
	v["segment.ms"] = "86400000"
	return v.settings()
}()

// ShareGroupsEnabled reports whether this catalog has the result of EnableShareGroups. If so, versions without share
// groups refuse its directory.
func (c *Catalog) ShareGroupsEnabled() bool { return c.shareGroups.Load() }

// StateTopic returns the state topic of the topic with the given id. The two have the same ID.
func (c *Catalog) StateTopic(topic [16]byte) (*Topic, bool) {
	if t, found := c.TopicByID(topic); found && t.state != nil {
		return t.state, true
	}
	return nil, false
}

// EnableShareGroups raises the format of the catalog, and gives each of the topics a state topic, in one durable step.
// It skips unknown ids, and writes nothing if nothing is missing. It fails on a copy.
func (c *Catalog) EnableShareGroups(topics [][16]byte) error {
	return c.committer.propose(func(t *tx) error {
		for _, id := range topics {
			if name := stateTopicName(id); t.topics[id] != nil && t.usesName(name) {
				return Refuse(ErrPolicyViolation, "Share groups cannot read topic '%s' until topic '%s' is deleted.", t.topics[id].name, name)
			}
		}
		t.enableShareGroups(topics)
		return nil
	})
}

func (t *tx) enableShareGroups(topics [][16]byte) {
	if !t.shareGroups {
		t.add(change{kind: kindShareGroups})
	}
	for _, id := range topics {
		if t.lacksStateTopic(id) {
			t.add(change{kind: kindStateTopic, id: id})
		}
	}
}

func (s *state) usesName(name string) bool { return s.byName[name] != nil || s.deletingNames[name] > 0 }

func (s *state) lacksStateTopic(id [16]byte) bool {
	return s.topics[id] != nil && !s.topics[id].hasState
}

// addStateTopic applies kindStateTopic. The change may be repeated, because a stored copy can have made it on its own;
// see adoptStateTopics.
func (s *state) addStateTopic(c *change) error {
	t := s.topics[c.id]
	if t == nil || !s.shareGroups {
		return fmt.Errorf("%w: topic %s gets a state topic, but is unknown, or share groups are not enabled", ErrCorrupt, formatID(c.id))
	}
	t.hasState = true
	return nil
}

// stateTopicChanges returns the changes that enable share groups and create state topics as in s, without those that
// the earlier state has. They must follow the creation of the topics, and precede their deletion.
func (s *state) stateTopicChanges(earlier *state) (out []change) {
	if !s.shareGroups {
		return nil
	}
	if !earlier.shareGroups {
		out = append(out, change{kind: kindShareGroups})
	}
	for _, t := range slices.Concat(sortedByNumber(s.topics), sortedByNumber(s.deleting)) {
		if old := earlier.unpurged(t.id); t.hasState && (old == nil || !old.hasState) {
			out = append(out, change{kind: kindStateTopic, id: t.id})
		}
	}
	return out
}

// adoptStateTopics records the state topics that have a directory among names. They are missing only if the catalog was
// restored from an older copy. Setting them aside would leave their groups without a state, and would let a new state
// topic meet the cold stores' entries for the same numbers.
func (t *tx) adoptStateTopics(names []string) {
	for _, dir := range names {
		name, _, _ := parsePartitionDir(dir)
		if id, ok := parseStateTopic(name); ok && t.lacksStateTopic(id) && !t.usesName(name) {
			t.enableShareGroups([][16]byte{id})
		}
	}
}

// recoverStateTopics must precede the replay of the journal, which skips the directories that no topic owns.
func (c *Catalog) recoverStateTopics() error {
	names, err := c.o.FS.List(c.o.Dir)
	if err != nil {
		return err
	}
	return c.committer.proposeLocal(func(t *tx) error {
		t.adoptStateTopics(names)
		return nil
	})
}

// companions returns the ranges of a state topic that correspond to r.
func (r partitionRanges) companions() partitionRanges {
	out := slices.Clone(r)
	for i := range out {
		out[i].first |= layout.Companion
	}
	return out
}

// extendStateLocked creates the state topic of t, or adds the partitions that it lacks. t must not be published yet.
func (c *Catalog) extendStateLocked(t *Topic) {
	s := Topic{Name: stateTopicName(t.ID), ID: t.ID, Internal: true, settings: stateTopicSettings}
	if t.state != nil {
		s = *t.state
	}
	added := t.ranges[len(s.ranges):].companions()
	s.ranges = append(s.ranges, added...)
	c.addPartitionsLocked(&s, added)
	t.state = &s
}

// withState yields t, and then its state topic if it has one.
func (t *Topic) withState(yield func(*Topic) bool) {
	if yield(t) && t.state != nil {
		yield(t.state)
	}
}
