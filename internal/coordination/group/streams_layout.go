package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The status codes of StreamsGroupHeartbeat.
const (
	statusStaleTopology int8 = iota
	statusMissingSourceTopics
	statusWrongPartitions
	// StatusMissingInternalTopics is the status of a streams group that waits for the creation of topics.
	StatusMissingInternalTopics
	statusShutdown
	statusAssignmentDelayed
	statusMissingClientTags
)

const (
	// streamsPartitionsMax limits the input partitions of a group's subtopologies together, and thereby its tasks.
	streamsPartitionsMax = 100_000
	// namedTopicsMax is the number of topics that the text of a status lists.
	namedTopicsMax = 5
)

type streamsStatus = kmsg.StreamsGroupHeartbeatResponseStatus

func newStatus(code int8, format string, args ...any) *streamsStatus {
	return &streamsStatus{StatusCode: code, StatusDetail: fmt.Sprintf(format, args...)}
}

func someOf(names []string) string {
	if more := len(names) - namedTopicsMax; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namedTopicsMax], ", "), more)
	}
	return strings.Join(names, ", ")
}

// taskLayout is the result of applying a topology to one revision of the topics. It is immutable.
type taskLayout struct {
	revision uint64
	hash     int64
	// problem is the reason why the group gets no tasks, or nil.
	problem *streamsStatus
	// missing lists the internal topics that must be created.
	missing []kmsg.CreateTopicsRequestTopic
	// tasks has the number of tasks of each subtopology. It is empty if there is a problem.
	tasks map[topicID]int32
}

// partitionPlan decides the partition counts of a topology's internal topics.
type partitionPlan struct {
	*topology
	existing map[string]int32
	fixed    map[string]int32 // see fixedCounts
	decided  map[string]int32
}

// count returns the partitions that a topic has, or else those that it will have.
func (p *partitionPlan) count(topic string) int32 { return cmp.Or(p.existing[topic], p.decided[topic]) }

func (p *partitionPlan) tasksOf(s *subtopology) (n int32) {
	for _, name := range s.inputs {
		n = max(n, p.count(name))
	}
	return n
}

// layout decides the tasks and the internal topics that the topology needs with the current topics.
func (t *topology) layout(topics Topics) *taskLayout {
	l := &taskLayout{revision: topics.Revision(), hash: hashTopics(slices.Clone(t.required), topics)}
	p := &partitionPlan{topology: t, existing: map[string]int32{}, fixed: t.fixedCounts(), decided: t.fixedCounts()}
	for _, name := range t.required {
		if info, found := topics.Topic(name); found {
			p.existing[name] = info.Partitions
		}
	}
	l.problem = p.decide()
	if l.problem == nil {
		l.missing, l.problem = p.findMissing()
	}
	if l.problem == nil {
		l.tasks = map[topicID]int32{}
		for _, s := range t.subtopologies {
			l.tasks[s.id] = p.tasksOf(s)
		}
	}
	return l
}

// decide sets the counts of repartition topics from their writers and from copartitioning, then those of changelogs.
func (p *partitionPlan) decide() *streamsStatus {
	var missing []string
	for _, s := range p.upstreamFirst {
		var n int32
		for _, name := range s.SourceTopics {
			n = max(n, p.existing[name])
			if p.existing[name] == 0 {
				missing = append(missing, name)
			}
		}
		for _, info := range s.RepartitionSourceTopics {
			n = max(n, p.decided[info.Topic])
		}
		for _, name := range s.RepartitionSinkTopics {
			p.decided[name] = cmp.Or(p.decided[name], n)
		}
	}
	slices.Sort(missing)
	if len(missing) > 0 {
		missing = slices.Compact(missing)
		return newStatus(statusMissingSourceTopics, "These source topics do not exist: %s.", someOf(missing))
	}
	if problem := p.copartitionAll(); problem != nil {
		return problem
	}
	// A changelog has one partition for each task, so it is decided after copartitioning has settled the inputs.
	var total int64
	for _, s := range p.subtopologies {
		tasks := p.tasksOf(s)
		for _, info := range s.StateChangelogTopics {
			p.decided[info.Topic] = tasks
		}
		for _, name := range s.inputs {
			total += int64(p.count(name))
		}
	}
	if total > streamsPartitionsMax {
		return newStatus(statusWrongPartitions, "The topology reads %d partitions, which exceeds the limit of %d.", total, streamsPartitionsMax)
	}
	return nil
}

// copartitionAll gives the repartition topics of each copartition group, whose topics are joined, one partition count.
func (p *partitionPlan) copartitionAll() *streamsStatus {
	repartitions := map[string]bool{}
	for _, s := range p.subtopologies {
		for _, info := range s.RepartitionSourceTopics {
			repartitions[info.Topic] = true
		}
	}
	fixed := slices.Sorted(maps.Keys(p.fixed))
	fixedCount, fixedProblem := p.commonCount(fixed)
	for _, s := range p.subtopologies {
		for _, g := range s.CopartitionGroups {
			sources, internal := s.copartitioned(g, repartitions)
			n, problem := p.commonCount(sources)
			onlyInternal := len(sources) == 0 && len(internal) > 0 // No source topic determines the count.
			switch {
			case onlyInternal && len(fixed) > 0: // As in Kafka, this includes the topics of other copartition groups.
				n = fixedCount
				problem = fixedProblem
			case onlyInternal:
				for _, name := range internal {
					n = max(n, p.count(name))
				}
			}
			mismatch := p.copartition(internal, n)
			problem = cmp.Or(problem, mismatch)
			if problem != nil {
				return problem
			}
		}
	}
	return nil
}

// copartitioned returns the topics of a copartition group, split into repartition topics and the others.
func (s *subtopology) copartitioned(g copartitionSpec, repartitions map[string]bool) (sources, internal []string) {
	for _, i := range g.SourceTopics {
		if name := s.SourceTopics[i]; repartitions[name] {
			internal = append(internal, name)
		} else {
			sources = append(sources, name)
		}
	}
	for _, i := range g.RepartitionSourceTopics {
		internal = append(internal, s.RepartitionSourceTopics[i].Topic)
	}
	return sources, internal
}

// commonCount returns the partition count that all the topics must share.
func (p *partitionPlan) commonCount(names []string) (n int32, problem *streamsStatus) {
	for _, name := range names {
		n = cmp.Or(n, p.count(name))
		if n != p.count(name) {
			return 0, newStatus(statusWrongPartitions, "Topics %s and %s must have the same number of partitions, but have %d and %d.", names[0], name, n, p.count(name))
		}
	}
	return n, nil
}

// copartition gives n partitions to repartition topics.
func (p *partitionPlan) copartition(internal []string, n int32) *streamsStatus {
	for _, name := range internal {
		if p.fixed[name] > 0 && p.count(name) != n {
			return newStatus(statusWrongPartitions, "Repartition topic %s has %d partitions, but is joined with topics that have %d.", name, p.count(name), n)
		}
		p.decided[name] = n
	}
	return nil
}

// findMissing returns the internal topics to create, unless an existing one has the wrong number of partitions.
func (p *partitionPlan) findMissing() (missing []kmsg.CreateTopicsRequestTopic, problem *streamsStatus) {
	wanted := map[string]kmsg.TopicInfo{}
	for _, s := range p.subtopologies {
		for _, info := range internalTopics(&s.subtopologySpec) {
			info.NumPartitions = cmp.Or(info.NumPartitions, p.decided[info.Topic])
			wanted[info.Topic] = info
		}
	}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		switch info, n := wanted[name], p.existing[name]; {
		case n == 0:
			topic := kmsg.CreateTopicsRequestTopic{
				Topic:             name,
				NumPartitions:     info.NumPartitions,
				ReplicationFactor: cmp.Or(info.ReplicationFactor, -1),
			}
			for _, c := range info.Configs {
				topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value})
			}
			missing = append(missing, topic)
			names = append(names, name)
		case n != info.NumPartitions:
			return nil, newStatus(statusWrongPartitions,
				"Internal topic %s has %d partitions, but the topology needs %d.", name, n, info.NumPartitions)
		}
	}
	if missing != nil {
		problem = newStatus(StatusMissingInternalTopics, "These internal topics do not exist yet: %s.", someOf(names))
	}
	return missing, problem
}
