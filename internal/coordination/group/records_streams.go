package group

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The record types of streams groups. They are framed like those of consumer groups, and
// docs/internals/formats/groups.md has the layouts.
const (
	keyStreamsMetadata       = 17 // StreamsGroupMetadata
	keyStreamsMember         = 19 // StreamsGroupMemberMetadata
	keyStreamsTargetMetadata = 20 // StreamsGroupTargetAssignmentMetadata
	keyStreamsTargetMember   = 21 // StreamsGroupTargetAssignmentMember
	keyStreamsAssignment     = 22 // StreamsGroupCurrentMemberAssignment
	keyStreamsTopology       = 23 // StreamsGroupTopology

	// The tagged fields of StreamsGroupMetadata.
	tagValidatedEpoch    = 0
	tagAssignmentConfigs = 1
	tagShutdownBy        = 10000 // added by Ottla

	// The keys in tagAssignmentConfigs.
	configStandbys = "num.standby.replicas"
	configRackTags = "rack.aware.assignment.tags"
)

func appendList[T any](b []byte, list []T, one func([]byte, *T) []byte) []byte {
	b = kbin.AppendCompactArrayLen(b, len(list))
	for i := range list {
		b = one(b, &list[i])
	}
	return b
}

// readList reads an array of structures whose tagged fields are unused.
func readList[T any](b *valueReader, one func() T) (list []T) {
	for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
		list = append(list, one())
		b.SkipTags()
	}
	return list
}

func appendPair(b []byte, p *clientTag) []byte {
	return noTags(kbin.AppendCompactString(kbin.AppendCompactString(b, p.Key), p.Value))
}

func (b *valueReader) pair() clientTag {
	return clientTag{Key: b.CompactString(), Value: b.CompactString()}
}

func (c *streamsGroup) encodeState() []byte {
	configs := []clientTag{{Key: configStandbys, Value: strconv.Itoa(c.standbys)}}
	if len(c.tags) > 0 {
		configs = append(configs, clientTag{Key: configRackTags, Value: strings.Join(c.tags, ",")})
	}
	field := func(b []byte, tag uint32, value []byte) []byte {
		return append(kbin.AppendUvarint(kbin.AppendUvarint(b, tag), uint32(len(value))), value...)
	}
	const taggedFields = 3
	b := kbin.AppendUvarint(kbin.AppendInt64(kbin.AppendInt32(valueStart(), c.epoch), c.hash), taggedFields)
	b = field(b, tagValidatedEpoch, kbin.AppendInt32(nil, c.validatedEpoch))
	b = field(b, tagAssignmentConfigs, appendList(nil, configs, appendPair))
	return field(b, tagShutdownBy, kbin.AppendCompactString(nil, c.shutdownBy))
}

func (b *valueReader) streamsState() streamsState {
	s := streamsState{validatedEpoch: notValidated}
	start := *b
	read := func(tag uint32, field func(*valueReader)) {
		*b = start
		if b.Ok() { // tags reads only one field.
			b.tags(tag, field)
		}
		if !b.Ok() {
			start.Fail()
		}
	}
	read(tagValidatedEpoch, func(f *valueReader) { s.validatedEpoch = f.Int32() })
	read(tagShutdownBy, func(f *valueReader) { s.shutdownBy = f.CompactString() })
	read(tagAssignmentConfigs, func(f *valueReader) {
		for _, config := range readList(f, f.pair) {
			switch config.Key {
			case configStandbys:
				s.standbys, _ = strconv.Atoi(config.Value) // A wrong value only causes a new target.
			case configRackTags:
				s.tags = strings.Split(config.Value, ",")
			}
		}
	})
	return s
}

func encodeStreamsMember(m *memberData) []byte {
	b := kbin.AppendCompactNullableString(kbin.AppendCompactNullableString(valueStart(), m.instance), m.rack)
	b = kbin.AppendCompactString(kbin.AppendCompactString(b, m.clientID), m.clientHost)
	b = kbin.AppendInt32(kbin.AppendInt32(b, m.rebalanceMillis), m.streams.topologyEpoch)
	b = kbin.AppendCompactString(b, m.streams.process)
	if e := m.streams.endpoint; e == nil {
		b = kbin.AppendInt8(b, -1)
	} else {
		b = noTags(kbin.AppendUint16(kbin.AppendCompactString(kbin.AppendInt8(b, 1), e.Host), e.Port))
	}
	return noTags(appendList(b, m.streams.tags, appendPair))
}

func (b *valueReader) streamsMember() memberData {
	m := memberData{
		instance:        b.CompactNullableString(),
		rack:            b.CompactNullableString(),
		clientID:        b.CompactString(),
		clientHost:      b.CompactString(),
		rebalanceMillis: b.Int32(),
		streams:         &streamsMetadata{topologyEpoch: b.Int32(), process: b.CompactString()},
	}
	if b.Int8() >= 0 {
		m.streams.endpoint = &kmsg.Endpoint{Host: b.CompactString(), Port: b.Uint16()}
		b.SkipTags()
	}
	m.streams.tags = readList(b, b.pair)
	return m
}

// appendTasks appends a list for each role.
func (t *topology) appendTasks(b []byte, tasks assignment, withEpochs bool) []byte {
	for role, list := range t.lists(tasks) {
		b = appendList(b, list, func(b []byte, some *kmsg.TaskIDs) []byte {
			b = appendPartitions(kbin.AppendCompactString(b, some.SubtopologyID), some.Partitions)
			if !withEpochs || taskRole(role) != roleActive {
				return noTags(b)
			}
			active, _ := tasks.topic(tasksID(some.SubtopologyID))
			return appendTag(b, tagAssignmentEpochs, appendPartitions(nil, active.epochs))
		})
	}
	return b
}

// tasks is the inverse of appendTasks. It adds the names of the subtopologies to v.
func (b *valueReader) tasks(v *streamsValue, withEpochs bool) assignment {
	var all []topicParts
	for role := range rolesCount {
		for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
			name := b.CompactString()
			t := topicParts{id: withRole(tasksID(name), role), parts: b.partitions()}
			b.tags(tagAssignmentEpochs, func(f *valueReader) { t.epochs = f.partitions() })
			if !withEpochs {
				t.epochs = nil
			} else if len(t.epochs) != len(t.parts) {
				t.epochs = make([]int32, len(t.parts))
			}
			all = append(all, t)
			v.names[t.id] = name
		}
	}
	return newAssignment(all)
}

func (t *topology) encodeTarget(target assignment) []byte {
	return noTags(t.appendTasks(valueStart(), target, false))
}

// encodeAssignment stores states from 1, unlike the record of a consumer group.
func (t *topology) encodeAssignment(m *memberData) []byte {
	b := kbin.AppendInt8(kbin.AppendInt32(kbin.AppendInt32(valueStart(), m.epoch), m.previous), int8(m.state)+1)
	return noTags(t.appendTasks(t.appendTasks(b, m.owned, true), m.revoking, true))
}

func encodeTopology(t *topologySpec) []byte {
	return noTags(appendList(kbin.AppendInt32(valueStart(), t.Epoch), t.Subtopologies, appendSubtopology))
}

func appendSubtopology(b []byte, s *subtopologySpec) []byte {
	b = appendStrings(appendStrings(kbin.AppendCompactString(b, s.SubtopologyID), s.SourceTopics), s.SourceTopicRegex)
	b = appendStrings(appendList(b, s.StateChangelogTopics, appendTopicInfo), s.RepartitionSinkTopics)
	b = appendList(b, s.RepartitionSourceTopics, appendTopicInfo)
	return noTags(appendList(b, s.CopartitionGroups, func(b []byte, g *copartitionSpec) []byte {
		for _, indexes := range [...][]int16{g.SourceTopics, g.SourceTopicRegex, g.RepartitionSourceTopics} {
			b = appendList(b, indexes, func(b []byte, i *int16) []byte { return kbin.AppendInt16(b, *i) })
		}
		return noTags(b)
	}))
}

func appendTopicInfo(b []byte, t *kmsg.TopicInfo) []byte {
	b = kbin.AppendInt16(kbin.AppendInt32(kbin.AppendCompactString(b, t.Topic), t.NumPartitions), t.ReplicationFactor)
	return noTags(appendList(b, t.Configs, func(b []byte, c *kmsg.TopicInfoConfig) []byte {
		return appendPair(b, (*clientTag)(c))
	}))
}

func (b *valueReader) subtopology() subtopologySpec {
	indexes := func() (list []int16) {
		for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
			list = append(list, b.Int16())
		}
		return list
	}
	return subtopologySpec{
		SubtopologyID:           b.CompactString(),
		SourceTopics:            b.strings(),
		SourceTopicRegex:        b.strings(),
		StateChangelogTopics:    readList(b, b.topicInfo),
		RepartitionSinkTopics:   b.strings(),
		RepartitionSourceTopics: readList(b, b.topicInfo),
		CopartitionGroups: readList(b, func() copartitionSpec {
			return copartitionSpec{
				SourceTopics:            indexes(),
				SourceTopicRegex:        indexes(),
				RepartitionSourceTopics: indexes(),
			}
		}),
	}
}

func (b *valueReader) topicInfo() kmsg.TopicInfo {
	return kmsg.TopicInfo{
		Topic:             b.CompactString(),
		NumPartitions:     b.Int32(),
		ReplicationFactor: b.Int16(),
		Configs:           readList(b, func() kmsg.TopicInfoConfig { return kmsg.TopicInfoConfig(b.pair()) }),
	}
}

// streamsValue is a decoded value of any of the six types, which determines the fields that are set.
type streamsValue struct {
	memberData   // epoch and owned also hold the epochs of the group and a member's target
	hash, millis int64
	group        streamsState
	topology     topologySpec
	names        map[topicID]string // of the subtopologies in owned and revoking
}

func decodeStreamsValue(kind int16, value []byte) (*streamsValue, error) {
	b, err := openValue(kind, value)
	if err != nil {
		return nil, err
	}
	v := &streamsValue{names: map[topicID]string{}}
	switch kind {
	case keyStreamsMetadata:
		v.epoch = b.Int32()
		v.hash = b.Int64()
		v.group = b.streamsState()
		return v, b.done(kind)
	case keyStreamsMember:
		v.memberData = b.streamsMember()
	case keyStreamsTargetMetadata:
		v.epoch = b.Int32()
		b.tags(tagAssignmentMillis, func(f *valueReader) { v.millis = f.Int64() })
		return v, b.done(kind)
	case keyStreamsTargetMember:
		v.owned = b.tasks(v, false)
	case keyStreamsAssignment:
		v.epoch = b.Int32()
		v.previous = b.Int32()
		v.state = memberState(b.Int8() - 1)
		if v.state > stateUnreleased {
			b.Fail()
		}
		v.owned = b.tasks(v, true)
		v.revoking = b.tasks(v, true)
	case keyStreamsTopology:
		v.topology = topologySpec{Epoch: b.Int32(), Subtopologies: readList(b, b.subtopology)}
	}
	// The two types that have tagged fields of interest have read them, and returned.
	b.SkipTags()
	return v, b.done(kind)
}

// replayStreams applies a record of a streams group. Records of different keys may arrive in any order.
func (g *Group) replayStreams(kind int16, r Record) error {
	member, err := splitConsumerKey(kind, r.Key)
	if err != nil {
		return err
	}
	c, is := g.kind.(*streamsGroup)
	if r.Value == nil {
		if is {
			c.replayTombstone(kind, member)
		}
		return nil
	}
	v, err := decodeStreamsValue(kind, r.Value)
	if err != nil {
		return err
	}
	if !is {
		c = newStreamsGroup(g)
	}
	m := cmp.Or(c.members[member], newStreamsMember(member))
	switch kind {
	case keyStreamsMetadata:
		c.epoch = v.epoch
		c.hash = v.hash
		c.streamsState = v.group
	case keyStreamsMember:
		// These fields are in the record of the assignment, which may have been replayed first.
		v.epoch = m.epoch
		v.previous = m.previous
		v.state = m.state
		v.owned = m.owned
		v.revoking = m.revoking
		c.put(m, v.memberData)
	case keyStreamsAssignment:
		data := m.memberData
		data.epoch = v.epoch
		data.previous = v.previous
		data.state = v.state
		data.owned = v.owned
		data.revoking = v.revoking
		c.put(m, data)
	case keyStreamsTargetMetadata:
		c.assignmentEpoch = v.epoch
		c.assignmentMillis = v.millis
	case keyStreamsTargetMember:
		c.target[member] = v.owned
	case keyStreamsTopology:
		t, invalid := newTopology(&v.topology)
		if invalid != nil {
			return fmt.Errorf("%w: %s", ErrRecord, invalid.message)
		}
		c.topology = t
		c.layout = nil
	}
	// The group is installed last, so that an invalid topology leaves its kind unchanged.
	g.kind = c
	return nil
}

// replayTombstone ignores the types whose tombstones always share a batch with one of those below.
func (c *streamsGroup) replayTombstone(kind int16, member string) {
	switch m := c.members[member]; {
	case kind == keyStreamsMember && m != nil:
		c.removeKeepingTarget(m)
	case kind == keyStreamsTargetMember:
		delete(c.target, member)
	case kind == keyStreamsMetadata:
		c.g.kind = absentGroup{c.g}
	}
}

// StreamsValueText describes the value of a record of KindStreams, for tools. kind is the version of its key.
func StreamsValueText(kind int16, value []byte) (string, error) {
	v, err := decodeStreamsValue(kind, value)
	if err != nil {
		return "", err
	}
	tasks := func(a assignment) string {
		var parts []string
		for _, t := range a {
			role := [...]string{"active", "standby", "warm-up"}[roleOf(t.id)]
			parts = append(parts, fmt.Sprintf("%s %q %v", role, v.names[t.id], t.parts))
		}
		slices.Sort(parts)
		return cmp.Or(strings.Join(parts, ", "), "no tasks")
	}
	switch kind {
	case keyStreamsMember:
		return fmt.Sprintf("client %q at %s, process %q", v.clientID, v.clientHost, v.streams.process), nil
	case keyStreamsTargetMember:
		return tasks(v.owned), nil
	case keyStreamsAssignment:
		return fmt.Sprintf("epoch %d, %s; revoking %s", v.epoch, tasks(v.owned), tasks(v.revoking)), nil
	case keyStreamsTopology:
		return fmt.Sprintf("epoch %d, %d subtopologies, topics %q",
			v.topology.Epoch, len(v.topology.Subtopologies), TopologyTopics(&v.topology)), nil
	}
	if v.group.shutdownBy != "" {
		return fmt.Sprintf("epoch %d, shutdown requested by %q", v.epoch, v.group.shutdownBy), nil
	}
	return fmt.Sprintf("epoch %d", v.epoch), nil
}
