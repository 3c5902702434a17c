package group

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A task is a subtopology and a partition number. To the reconciler of consumer groups, the tasks of one subtopology in
// one role look like the partitions of a topic. Its id is a hash of the subtopology's name, and ends with the role.

// taskRole is the way in which a member holds a task.
type taskRole byte

// The roles, in the order of the lists in requests and records. As in Kafka, no warm-up task is ever assigned.
const (
	roleActive taskRole = iota
	roleStandby
	roleWarmup
	rolesCount
)

// tasksID returns the id of a subtopology's active tasks.
func tasksID(subtopology string) topicID {
	sum := sha256.Sum256([]byte(subtopology))
	return withRole(topicID(sum[:]), roleActive)
}

func withRole(id topicID, role taskRole) topicID {
	id[len(id)-1] = byte(role)
	return id
}

func roleOf(id topicID) taskRole { return taskRole(id[len(id)-1]) }

// taskLists holds tasks as the protocol lists them, indexed by role.
type taskLists [rolesCount][]kmsg.TaskIDs

// owned converts the tasks that a member reports. It returns nil if the member reports none.
func (l taskLists) owned() ownedTopics {
	if l[roleActive] == nil {
		return nil
	}
	out := ownedTopics{}
	for role, list := range l {
		for _, t := range list {
			id := withRole(tasksID(t.SubtopologyID), taskRole(role))
			out = append(out, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: id, Partitions: t.Partitions})
		}
	}
	return out
}

// is reports whether a member owns exactly the partitions of a.
func (o ownedTopics) is(a assignment) bool {
	n := 0
	for _, t := range o {
		n += len(t.Partitions)
	}
	return n == a.size() && o.within(a)
}

// ownedBeforeResponse returns what a member may report if it has missed the response with its current epoch. In a
// streams group, the same response can start a revocation, or promote a standby task in place.
func (m *consumerMember) ownedBeforeResponse() assignment {
	if m.streams == nil {
		return m.owned
	}
	held := m.owned.union(m.revoking)
	all := held
	for _, tasks := range held {
		if roleOf(tasks.id) == roleActive {
			tasks.id = withRole(tasks.id, roleStandby)
			all = all.union(assignment{tasks})
		}
	}
	return all
}

// lists returns tasks sorted by subtopology. No list is nil.
func (t *topology) lists(tasks assignment) taskLists {
	out := taskLists{{}, {}, {}}
	for _, some := range tasks {
		if s := t.of(some.id); s != nil {
			role := roleOf(some.id)
			out[role] = append(out[role], kmsg.TaskIDs{SubtopologyID: s.SubtopologyID, Partitions: some.parts})
		}
	}
	for _, list := range out {
		slices.SortFunc(list, func(a, b kmsg.TaskIDs) int { return cmp.Compare(a.SubtopologyID, b.SubtopologyID) })
	}
	return out
}

// where returns the partitions that keep accepts, with their epochs.
func (a assignment) where(keep func(id topicID, partition int32) bool) (out assignment) {
	for _, t := range a {
		kept := topicParts{id: t.id}
		for i, p := range t.parts {
			if keep(t.id, p) {
				kept.parts = append(kept.parts, p)
				kept.epochs = append(kept.epochs, t.epoch(i))
			}
		}
		if len(kept.parts) > 0 {
			out = append(out, kept)
		}
	}
	return out
}

// localTask is a task in one role on one process.
type localTask struct {
	partitionKey
	process string
}

// countTasks adds the tasks of a member to the derived state (by 1), or subtracts them (by -1).
func (c *streamsGroup) countTasks(m *consumerMember, by int) {
	count := func(id topicID, partition int32) {
		key := partitionKey{id, partition}
		change(c.local, localTask{key, m.streams.process}, by)
		if roleOf(id) == roleActive {
			change(c.active, key, by)
		}
	}
	m.owned.each(count)
	m.revoking.each(count)
}

// mustWait reports whether a member cannot get a task yet. A task is active on only one member of the group. It is also
// on only one member of a process, whatever its role, because these share a state directory.
func (c *streamsGroup) mustWait(m *consumerMember, task partitionKey) bool {
	onOwnProcess := func(role taskRole) bool {
		id := withRole(task.id, role)
		own := 0
		if m.owned.has(id, task.partition) { // A member can change the role of its own task in place.
			own = 1
		}
		return c.local[localTask{partitionKey{id, task.partition}, m.streams.process}] > own
	}
	if roleOf(task.id) == roleActive {
		return c.active[task] > 0 || onOwnProcess(roleStandby)
	}
	return onOwnProcess(roleActive) || onOwnProcess(roleStandby)
}

// reconcile moves a member a step towards its target. A task whose role changes remains with the member throughout, so
// that its state is not closed.
func (c *streamsGroup) reconcile(m *consumerMember, now time.Time, owned ownedTopics, out *Output) {
	if m.reconciledTo(c.assignmentEpoch) {
		return
	}
	target := c.target[m.id]
	promoted := m.owned.where(func(id topicID, p int32) bool {
		return roleOf(id) == roleStandby && target.has(withRole(id, roleActive), p)
	})
	r := reconciler{
		subscribes:  func(topicID) bool { return true },
		held:        func(task partitionKey) bool { return c.mustWait(m, task) },
		target:      target.union(promoted),
		targetEpoch: c.assignmentEpoch,
		owned:       owned,
	}
	next, changed := r.next(m.memberData)
	if !changed {
		return
	}
	if next.state == stateUnrevoked {
		demoted := target.where(func(id topicID, p int32) bool {
			return roleOf(id) == roleStandby && m.owned.has(withRole(id, roleActive), p) &&
				!c.mustWait(m, partitionKey{id, p})
		})
		next.owned = next.owned.union(demoted)
		if m.state == stateUnrevoked {
			next.epoch++ // The member has completed one revocation, and starts another.
		}
	}
	next.owned = next.owned.where(func(id topicID, p int32) bool {
		return !promoted.has(id, p) || !next.owned.has(withRole(id, roleActive), p)
	})
	c.put(m, next)
	c.record(out, keyStreamsAssignment, m.id, c.topology.encodeAssignment(&next))
	c.timeRevocation(m, now)
}
