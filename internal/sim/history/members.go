package history

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// The members read one topic, which grows by viewsStep partitions up to viewsMax.
const (
	viewsTopic = "views"
	viewsStep  = 24
	viewsMax   = 48
)

// membersMax limits the applications of a history, because a large one costs processor time.
const membersMax = 6

// groupMember is the only member of a consumer or streams group. It sends heartbeats only in steps, so its session is
// long.
type groupMember struct {
	group         string
	subtopologies int // 0 for a consumer
	stopped       bool

	epoch      int32
	partitions []kmsg.ConsumerGroupHeartbeatRequestTopic
	tasks      []kmsg.TaskIDs
	reported   bool // the coordinator knows that the member has these tasks
}

func init() {
	addFeature(historyFeature{
		name:  "members",
		share: 0.15,
		order: -10,
		configure: func(_ *simHistory, _ *rand.Rand, o *world.Options) {
			o.MemoryScale = smallestScale
			for _, kind := range []string{"group.consumer.", "group.streams."} {
				o.Settings = append(o.Settings,
					kind+"session.timeout.ms=86400000", kind+"max.session.timeout.ms=86400000",
					kind+"assignment.interval.ms=0")
			}
			o.Settings = append(o.Settings, "group.streams.initial.rebalance.delay.ms=500")
		},
		start: func(h *simHistory, _ *rand.Rand) {
			h.addTopic(&ledger.Topic{Name: viewsTopic, Partitions: viewsStep, Reserved: true})
		},
		steps: []historyStep{
			{name: "start an application", kind: byApplication, weight: 4, do: (*simHistory).startMember},
			{name: "stop an application", kind: byApplication, weight: 1, do: (*simHistory).stopMember},
			{name: "their topic grows", kind: byOperator, weight: 2, do: (*simHistory).growViews},
		},
		check: (*simHistory).auditMembers,
	})
}

func (m *groupMember) assigned() (n int) {
	for _, t := range m.partitions {
		n += len(t.Partitions)
	}
	for _, t := range m.tasks {
		n += len(t.Partitions)
	}
	return n
}

func (m *groupMember) request() kmsg.Request {
	if m.subtopologies == 0 {
		return &kmsg.ConsumerGroupHeartbeatRequest{
			Version:                1,
			Group:                  m.group,
			MemberID:               "member",
			MemberEpoch:            m.epoch,
			RebalanceTimeoutMillis: 60_000,
			SubscribedTopicNames:   []string{viewsTopic},
			Topics:                 append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, m.partitions...),
		}
	}
	req := &kmsg.StreamsGroupHeartbeatRequest{
		Version:                1,
		Group:                  m.group,
		MemberID:               "member",
		MemberEpoch:            m.epoch,
		ProcessID:              &m.group,
		RebalanceTimeoutMillis: 60_000,
	}
	if !m.reported {
		none := []kmsg.TaskIDs{}
		req.ActiveTasks = append(none, m.tasks...)
		req.StandbyTasks = none
		req.WarmupTasks = none
	}
	if m.epoch == 0 {
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{}
		for i := range m.subtopologies {
			req.Topology.Subtopologies = append(req.Topology.Subtopologies,
				kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
					SubtopologyID: strconv.Itoa(i),
					SourceTopics:  []string{viewsTopic},
				})
		}
	}
	return req
}

var excuseUnknownTasks = ledger.NewExcuse("a member's tasks are rejected after a loss",
	"The coordinator may have lost the topology or the partitions to which they belong. The member joins again.")

// heartbeat joins again if the coordinator no longer knows the member, or its tasks.
func (m *groupMember) heartbeat(k *ledger.Client) error {
	var resp kmsg.Response
	err := k.Retry(func() (err error) {
		resp, err = k.Try(world.ToGroup(m.group), m.request())
		m.reported = err == nil
		return err
	})
	forgotten := slices.ContainsFunc([]error{kerr.UnknownMemberID, kerr.FencedMemberEpoch, kerr.GroupIDNotFound},
		func(code error) bool { return errors.Is(err, code) })
	if m.epoch > 0 && (forgotten || (errors.Is(err, kerr.InvalidRequest) && k.L.WasDisrupted())) {
		if !forgotten {
			excuseUnknownTasks.Use()
		}
		m.epoch = 0
		m.partitions = nil
		m.tasks = nil
		return m.heartbeat(k)
	}
	if err != nil {
		return err
	}
	switch r := resp.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse:
		m.epoch = r.MemberEpoch
		if r.Assignment != nil {
			m.partitions = nil
			for _, t := range r.Assignment.Topics {
				m.partitions = append(m.partitions, kmsg.ConsumerGroupHeartbeatRequestTopic(t))
			}
		}
	case *kmsg.StreamsGroupHeartbeatResponse:
		m.epoch = r.MemberEpoch
		if r.ActiveTasks != nil {
			m.tasks = r.ActiveTasks
			m.reported = false
		}
	}
	return nil
}

// beat sends a heartbeat of each running member.
func (h *simHistory) beat() {
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	if h.faulty {
		k.Patience = appPatience
	}
	for _, m := range h.members {
		if m.stopped {
			continue
		}
		err := m.heartbeat(k)
		if h.faulty && world.MayRetry(err) {
			return
		}
		h.Report("a member of "+m.group, err)
	}
}

// startMember puts all groups into one partition of __consumer_offsets, so that they share one budget.
func (h *simHistory) startMember(rng *rand.Rand) bool {
	if len(h.members) == membersMax {
		return false
	}
	m := &groupMember{subtopologies: oneOf(rng, 0, 0, 2, 1000, 1000, 1000)}
	m.group = ledger.NameInShard(fmt.Sprintf("app-%d-", len(h.members)), 0, 3)
	if m.subtopologies == 0 {
		h.say("a consumer joins group %s", m.group)
	} else {
		h.say("a streams application with %d subtopologies joins group %s", m.subtopologies, m.group)
	}
	h.members = append(h.members, m)
	h.beat()
	return true
}

func (h *simHistory) stopMember(rng *rand.Rand) bool {
	running := slices.DeleteFunc(slices.Clone(h.members), func(m *groupMember) bool { return m.stopped })
	if len(running) == 0 {
		return false
	}
	h.leaveGroup(oneOf(rng, running...))
	return true
}

func (h *simHistory) leaveGroup(m *groupMember) {
	h.say("the member of group %s leaves", m.group)
	k := h.Client()
	defer k.Close()
	k.Patience = appPatience
	m.stopped = true
	m.epoch = -1
	m.partitions = nil
	m.tasks = nil
	_, _ = k.Request(world.ToGroup(m.group), m.request()) // Otherwise it stays until its session ends.
}

func (h *simHistory) growViews(*rand.Rand) bool {
	t := h.topicNamed(viewsTopic)
	if t.Partitions == viewsMax || !h.Exists(t) {
		return false
	}
	t.Partitions += viewsStep
	h.ottla("topic", "alter", t.Name, "--partitions", strconv.Itoa(int(t.Partitions)))
	h.beat()
	return true
}

var excuseTasksDoNotFit = ledger.NewExcuse("a member lacks partitions or tasks that may not fit",
	"Those of all groups together exceed the memory for members: docs/reference/limits.md.")

// auditMembers checks that each member gets all its partitions or tasks, unless those of all groups cannot fit.
func (h *simHistory) auditMembers() {
	if len(h.members) == 0 {
		return
	}
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	t := h.topicNamed(viewsTopic)
	count, err := k.PartitionsOf(t)
	h.Report("the topic of the members", err)
	needed := h.memberMetadataBytes()
	for _, m := range h.members { // One that has stopped may have failed to leave.
		needed += m.bytesOf(int(t.Partitions) * max(m.subtopologies, 1))
	}
	h.beat()
	world.Elapse(time.Second) // the initial delay of a streams group
	h.Report("members", k.Retry(func() error {
		h.beat()
		for _, m := range h.members {
			want := int(count) * max(m.subtopologies, 1)
			if !m.stopped && m.assigned() != want && needed <= h.memberBytesMax() {
				return fmt.Errorf("the member of group %s has %d partitions or tasks, want %d", m.group, m.assigned(), want)
			} else if !m.stopped && m.assigned() != want {
				excuseTasksDoNotFit.Use()
			}
		}
		return nil
	}))
	h.auditMemberBytes()
}
