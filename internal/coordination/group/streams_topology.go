package group

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Limits of the topology of one streams group.
const (
	subtopologiesMax      = 1000
	subtopologyIDBytesMax = 64      // Kafka Streams uses numbers. The name is repeated in each member's records.
	topologyTopicsMax     = 10_000  // counts each mention of a topic, and each copartition group
	topologyBytesMax      = 4 << 20 // see topologySize
	// topologyItemBytes is the approximate memory for a subtopology, a topic or a setting, without its strings.
	topologyItemBytes = 64
)

type (
	topologySpec    = kmsg.StreamsGroupHeartbeatRequestTopology
	subtopologySpec = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartitionSpec = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// topology is the valid topology of a streams group. It is immutable.
type topology struct {
	epoch         int32
	subtopologies []*subtopology // see sortLikeKafka
	byID          map[topicID]*subtopology
	readers       map[string]*subtopology // by input topic
	// upstreamFirst has each subtopology after one that decides the partition count of one of its inputs.
	upstreamFirst []*subtopology
	required      []string // the input and changelog topics, sorted
	bytes         int
}

type subtopology struct {
	subtopologySpec
	id     topicID  // of its active tasks
	inputs []string // the source topics, followed by the repartition topics that it reads
}

// of returns the subtopology of tasks in any role. A group has no topology, and t is nil, only if that record is lost.
func (t *topology) of(tasks topicID) *subtopology {
	if t == nil {
		return nil
	}
	return t.byID[withRole(tasks, roleActive)]
}

func invalidTopology(format string, args ...any) *refusal {
	return &refusal{kerr.StreamsInvalidTopology.Code, fmt.Sprintf(format, args...)}
}

// TopologyTopics returns the names of all topics in a topology, sorted.
func TopologyTopics(spec *kmsg.StreamsGroupHeartbeatRequestTopology) (names []string) {
	for i := range spec.Subtopologies {
		s := &spec.Subtopologies[i]
		names = append(append(names, s.SourceTopics...), s.RepartitionSinkTopics...)
		for _, info := range internalTopics(s) {
			names = append(names, info.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func internalTopics(s *subtopologySpec) []kmsg.TopicInfo {
	return slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics)
}

// topologySize returns the approximate memory that a topology takes, and its count for topologyTopicsMax.
func topologySize(spec *topologySpec) (size, topics int) {
	for i := range spec.Subtopologies {
		s := &spec.Subtopologies[i]
		size += topologyItemBytes + len(s.SubtopologyID)
		for _, name := range slices.Concat(s.SourceTopics, s.RepartitionSinkTopics) {
			size += len(name)
			topics++
		}
		for _, info := range internalTopics(s) {
			size += len(info.Topic)
			topics++
			for _, c := range info.Configs {
				size += topologyItemBytes + len(c.Key) + len(c.Value)
			}
		}
		for _, g := range s.CopartitionGroups {
			topics += 1 + len(g.SourceTopics) + len(g.SourceTopicRegex) + len(g.RepartitionSourceTopics)
		}
	}
	return size + topics*topologyItemBytes, topics
}

// checkTopologyLimits applies only to requests, so that a stored topology always loads.
func checkTopologyLimits(spec *topologySpec) *refusal {
	size, topics := topologySize(spec)
	hasLongID := func(s subtopologySpec) bool { return len(s.SubtopologyID) > subtopologyIDBytesMax }
	switch {
	case len(spec.Subtopologies) > subtopologiesMax:
		return invalidTopology("The topology has %d subtopologies, which exceeds the limit of %d.",
			len(spec.Subtopologies), subtopologiesMax)
	case topics > topologyTopicsMax:
		return invalidTopology("The topology refers to topics %d times, which exceeds the limit of %d.", topics, topologyTopicsMax)
	case size > topologyBytesMax:
		return invalidTopology("The topology needs %d bytes, which exceeds the limit of %d.", size, topologyBytesMax)
	case slices.ContainsFunc(spec.Subtopologies, hasLongID):
		return invalidTopology("The id of a subtopology must not exceed %d bytes.", subtopologyIDBytesMax)
	}
	return nil
}

// newTopology validates a topology, and keeps references to it. The result does not depend on which topics exist.
func newTopology(spec *topologySpec) (*topology, *refusal) {
	t := &topology{epoch: spec.Epoch, byID: map[topicID]*subtopology{}, readers: map[string]*subtopology{}}
	t.bytes, _ = topologySize(spec)
	for _, one := range spec.Subtopologies {
		s := &subtopology{subtopologySpec: one, id: tasksID(one.SubtopologyID), inputs: slices.Clone(one.SourceTopics)}
		for _, info := range s.RepartitionSourceTopics {
			s.inputs = append(s.inputs, info.Topic)
		}
		if t.byID[s.id] != nil {
			return nil, invalidTopology("The topology has subtopology %s twice.", s.SubtopologyID)
		}
		if r := s.check(); r != nil {
			return nil, r
		}
		t.subtopologies = append(t.subtopologies, s)
		t.byID[s.id] = s
	}
	sortLikeKafka(t.subtopologies)
	for _, s := range t.subtopologies {
		for _, name := range s.inputs {
			t.readers[name] = s
		}
		for _, info := range s.StateChangelogTopics {
			t.required = append(t.required, info.Topic)
		}
	}
	t.required = slices.AppendSeq(t.required, maps.Keys(t.readers))
	slices.Sort(t.required)
	t.required = slices.Compact(t.required)
	return t, t.sortUpstreamFirst()
}

func (s *subtopology) check() *refusal {
	if len(s.inputs) == 0 {
		return invalidTopology("Subtopology %s reads no topic.", s.SubtopologyID)
	}
	seen := map[string]bool{}
	for _, info := range internalTopics(&s.subtopologySpec) {
		switch {
		case seen[info.Topic]:
			return invalidTopology("Subtopology %s has the internal topic %s twice.", s.SubtopologyID, info.Topic)
		case info.NumPartitions < 0:
			return invalidTopology("Topic %s has the partition count %d.", info.Topic, info.NumPartitions)
		}
		seen[info.Topic] = true
	}
	outside := func(indexes []int16, n int) bool {
		return slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= n })
	}
	for _, g := range s.CopartitionGroups {
		badSource := outside(g.SourceTopics, len(s.SourceTopics))
		badRepartition := outside(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics))
		if badSource || badRepartition {
			return invalidTopology("A copartition group of subtopology %s has an index that is out of range.", s.SubtopologyID)
		}
	}
	return nil
}

// sortLikeKafka puts subtopologies into the order of a Java HashMap of their names. The first one that can decide the
// partition count of a topic does so. With another order, topics that were copied from Kafka could have wrong counts.
func sortLikeKafka(all []*subtopology) {
	// The numbers are Java's: the initial capacity and load factor of HashMap, String.hashCode, and HashMap.hash.
	buckets := uint32(16)
	for len(all) > int(buckets)*3/4 {
		buckets *= 2
	}
	bucket := func(s *subtopology) (hash uint32) {
		for _, unit := range utf16.Encode([]rune(s.SubtopologyID)) {
			hash = 31*hash + uint32(unit)
		}
		return (hash ^ hash>>16) % buckets
	}
	slices.SortStableFunc(all, func(a, b *subtopology) int { return cmp.Compare(bucket(a), bucket(b)) })
}

// sortUpstreamFirst sets upstreamFirst. It fails if the partition count of a repartition topic cannot be decided.
func (t *topology) sortUpstreamFirst() *refusal {
	decided := t.fixedCounts()
	isDecided := func(name string) bool { return decided[name] > 0 }
	for waiting := slices.Clone(t.subtopologies); len(waiting) > 0; {
		later := waiting[:0]
		for _, s := range waiting {
			if len(s.SourceTopics) == 0 && !slices.ContainsFunc(s.inputs, isDecided) {
				later = append(later, s)
				continue
			}
			for _, name := range s.RepartitionSinkTopics {
				// The true count depends on the topics. Here it matters only that there is one.
				decided[name] = 1
			}
			t.upstreamFirst = append(t.upstreamFirst, s)
		}
		if len(later) == len(waiting) {
			// The remaining subtopologies read only undecided topics, which is reported below.
			break
		}
		waiting = later
	}
	for _, s := range t.subtopologies {
		for _, info := range s.RepartitionSourceTopics {
			if !isDecided(info.Topic) {
				return invalidTopology("The partition count of repartition topic %s cannot be derived: no records of a source topic reach it.", info.Topic)
			}
		}
	}
	return nil
}

// fixedCounts returns the partition counts that the application has specified for repartition topics.
func (t *topology) fixedCounts() map[string]int32 {
	fixed := map[string]int32{}
	for _, s := range t.subtopologies {
		for _, info := range s.RepartitionSourceTopics {
			if info.NumPartitions > 0 {
				fixed[info.Topic] = info.NumPartitions
			}
		}
	}
	return fixed
}

// equal ignores the order of the subtopologies.
func (t *topology) equal(u *topology) bool {
	return t.epoch == u.epoch && maps.EqualFunc(t.byID, u.byID, func(a, b *subtopology) bool {
		return bytes.Equal(appendSubtopology(nil, &a.subtopologySpec), appendSubtopology(nil, &b.subtopologySpec))
	})
}
