package group

import (
	"cmp"
	"container/heap"
	"slices"
)

// AssignorSticky is the name of the only assignor of streams groups.
const AssignorSticky = "sticky"

// The sticky assignor leaves a task where its state is, as long as that member has no more than an even share of the
// tasks. The other tasks go to the processes with the fewest tasks per member. A process never gets a task twice.
// Apart from ties, which go to the lower id, the results are those of Kafka's assignor.

// taskHolder is a member while the assignor runs.
type taskHolder struct {
	process *taskProcess
	tasks   []partitionKey
}

// taskProcess is an instance of the application. It has a member for each of its threads.
type taskProcess struct {
	id      string
	members []*taskHolder
	byLoad  *loadQueue[*taskHolder] // nil if it is outdated
	tasks   map[*plannedTask]bool
}

func (p *taskProcess) isLighterThan(q *taskProcess) bool {
	return len(p.tasks)*len(q.members) < len(q.tasks)*len(p.members)
}

func (h *taskHolder) isLighterThan(other *taskHolder) bool { return len(h.tasks) < len(other.tasks) }

type plannedTask struct {
	subtopology *subtopology
	partition   int32
	active      *taskHolder // the member that runs it now, or nil
	copies      []stateCopy
	placed      int // the number of members that have it in the new target
}

// stateCopy is a member that has state of a task: in a standby task, or left on its disk.
type stateCopy struct {
	holder *taskHolder
	onDisk int // 1 without a standby task, else 0
	offset int64
}

func bySubtopology(a, b *plannedTask) int {
	return cmp.Or(cmp.Compare(a.subtopology.SubtopologyID, b.subtopology.SubtopologyID),
		cmp.Compare(a.partition, b.partition))
}

func byPartition(a, b *plannedTask) int {
	return cmp.Or(cmp.Compare(a.partition, b.partition), bySubtopology(a, b))
}

// evenShare divides tasks among the members that can take more.
type evenShare struct{ tasks, members int }

func (s *evenShare) size() int {
	if s.members <= 0 {
		return 0
	}
	return (s.tasks + s.members - 1) / s.members
}

// record must be called when a member's tasks have grown to n.
func (s *evenShare) record(n int) {
	if n == s.size() {
		s.tasks -= n
		s.members--
	}
}

type stickyAssignor struct {
	holders   []*taskHolder
	processes []*taskProcess
	tasks     []*plannedTask
	// The shares of the active tasks, and of all tasks.
	active, total evenShare
}

// assignSticky returns a target for each member. tasks has the number of tasks of each subtopology.
func assignSticky(members []*consumerMember, t *topology, tasks map[topicID]int32, standbys int) []assignment {
	a := &stickyAssignor{}
	planned := map[partitionKey]*plannedTask{}
	var stateful []*plannedTask
	for _, s := range t.subtopologies {
		for p := range tasks[s.id] {
			task := &plannedTask{subtopology: s, partition: p}
			a.tasks = append(a.tasks, task)
			planned[partitionKey{s.id, p}] = task
			if len(s.StateChangelogTopics) > 0 {
				stateful = append(stateful, task)
			}
		}
	}
	a.addMembers(members, planned)
	a.active = evenShare{tasks: len(a.tasks), members: len(members)}
	a.total = evenShare{tasks: len(a.tasks) + standbys*len(stateful), members: len(members)}
	// Active tasks are placed first, because the first member to get a task runs it.
	a.placeActive()
	a.placeStandbys(stateful, standbys)
	targets := make([]assignment, len(members))
	for i, h := range a.holders {
		targets[i] = h.target()
	}
	return targets
}

func (a *stickyAssignor) addMembers(members []*consumerMember, planned map[partitionKey]*plannedTask) {
	processes := map[string]*taskProcess{}
	for _, m := range members {
		p := processes[m.streams.process]
		if p == nil {
			p = &taskProcess{id: m.streams.process, tasks: map[*plannedTask]bool{}}
			a.processes = append(a.processes, p)
			processes[p.id] = p
		}
		h := &taskHolder{process: p}
		a.holders = append(a.holders, h)
		p.members = append(p.members, h)
		h.recordState(m, planned)
	}
	slices.SortFunc(a.processes, func(p, q *taskProcess) int { return cmp.Compare(p.id, q.id) })
	for _, task := range a.tasks {
		// Standby tasks come before state that is left on a disk, and among each the most recent comes first.
		slices.SortStableFunc(task.copies, func(x, y stateCopy) int {
			return cmp.Or(x.onDisk-y.onDisk, cmp.Compare(y.offset, x.offset))
		})
	}
}

// recordState adds a member to the tasks of which it has state.
func (h *taskHolder) recordState(m *consumerMember, planned map[partitionKey]*plannedTask) {
	copies := map[*plannedTask]stateCopy{}
	for _, o := range m.streams.offsets {
		copies[planned[partitionKey{tasksID(o.SubtopologyID), o.Partition}]] = stateCopy{
			holder: h,
			onDisk: 1,
			offset: o.Offset,
		}
	}
	m.owned.each(func(id topicID, partition int32) {
		task := planned[partitionKey{withRole(id, roleActive), partition}]
		if task == nil {
			return // Its topic has shrunk, or is missing.
		}
		if roleOf(id) == roleActive {
			task.active = h
		} else {
			copies[task] = stateCopy{holder: h, offset: copies[task].offset}
		}
	})
	for task, c := range copies {
		if task != nil {
			task.copies = append(task.copies, c)
		}
	}
}

// placeActive gives each task to the member that runs it, or else to one with its state, or else to the least loaded.
func (a *stickyAssignor) placeActive() {
	slices.SortFunc(a.tasks, byPartition)
	for _, task := range a.tasks {
		a.keep(task, task.active, &a.active)
	}
	for _, task := range a.tasks {
		if task.placed == 0 {
			a.keep(task, task.bestCopy(), &a.active)
		}
	}
	slices.SortFunc(a.tasks, bySubtopology)
	processes := newLoadQueue(a.processes)
	for _, task := range a.tasks {
		if task.placed == 0 {
			a.spread(task, processes)
		}
	}
}

func (a *stickyAssignor) placeStandbys(stateful []*plannedTask, standbys int) {
	slices.SortFunc(stateful, byPartition)
	for _, task := range slices.Backward(stateful) {
		for kept := true; kept && task.placed <= standbys; {
			kept = a.keep(task, task.active, &a.total) || a.keep(task, task.bestCopy(), &a.total)
		}
	}
	slices.SortFunc(stateful, bySubtopology)
	processes := newLoadQueue(a.processes)
	for _, task := range slices.Backward(stateful) {
		for task.placed <= standbys && task.placed < len(a.processes) {
			a.spread(task, processes)
		}
	}
}

// bestCopy returns the member with the most recent state whose process lacks the task, or a clearly less loaded one.
func (t *plannedTask) bestCopy() (best *taskHolder) {
	for _, c := range t.copies {
		h := c.holder
		if h.process.tasks[t] {
			continue
		}
		if best == nil || (h.process.isLighterThan(best.process) && h.isLighterThan(best)) {
			best = h
		}
	}
	return best
}

// keep gives a task to h, which may be nil, if that stays within the share. It reports whether it did.
func (a *stickyAssignor) keep(task *plannedTask, h *taskHolder, share *evenShare) bool {
	if h == nil || h.process.tasks[task] || len(h.tasks) >= share.size() {
		return false
	}
	a.place(task, h)
	h.process.byLoad = nil
	return true
}

// spread gives a task to the least loaded process that lacks it. There must be one.
func (a *stickyAssignor) spread(task *plannedTask, processes *loadQueue[*taskProcess]) {
	p := processes.take()
	defer heap.Push(processes, p)
	if p.tasks[task] {
		a.spread(task, processes)
		return
	}
	if p.byLoad == nil {
		p.byLoad = newLoadQueue(p.members)
	}
	h := p.byLoad.take()
	a.place(task, h)
	heap.Push(p.byLoad, h)
}

// place gives a task to a member. The first member to get it runs it.
func (a *stickyAssignor) place(task *plannedTask, h *taskHolder) {
	role := roleStandby
	if task.placed == 0 {
		role = roleActive
		a.active.record(len(h.tasks) + 1)
	}
	h.tasks = append(h.tasks, partitionKey{withRole(task.subtopology.id, role), task.partition})
	h.process.tasks[task] = true
	task.placed++
	a.total.record(len(h.tasks))
}

func (h *taskHolder) target() assignment {
	parts := map[topicID][]int32{}
	for _, t := range h.tasks {
		parts[t.id] = append(parts[t.id], t.partition)
	}
	var all []topicParts
	for id, partitions := range parts {
		all = append(all, topicParts{id: id, parts: partitions})
	}
	return newAssignment(all)
}

// loadQueue is a heap whose first element has the lowest load.
type loadQueue[T interface{ isLighterThan(T) bool }] []T

func newLoadQueue[T interface{ isLighterThan(T) bool }](all []T) *loadQueue[T] {
	q := &loadQueue[T]{}
	for _, x := range all {
		heap.Push(q, x)
	}
	return q
}

func (q *loadQueue[T]) take() T           { return heap.Pop(q).(T) }
func (q loadQueue[T]) Len() int           { return len(q) }
func (q loadQueue[T]) Less(i, j int) bool { return q[i].isLighterThan(q[j]) }
func (q loadQueue[T]) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }

// Push implements heap.Interface.
func (q *loadQueue[T]) Push(x any) { *q = append(*q, x.(T)) }

// Pop implements heap.Interface.
func (q *loadQueue[T]) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
