package history

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file has what can happen between the start and the finish of a move.

// moveStep is one event.
type moveStep struct {
	story   string // empty if the step tells its own
	weight  int
	harmful bool // it may make finish refuse
	instant bool // it takes no time, so it can happen while finish waits
	acls    bool // it needs move.secured
	do      func(*move)
}

// The other features of the history change the topics on the source; see takePlannedStep.
var moveSteps = []moveStep{
	{"", 14, false, false, false, (*move).takePlannedStep},
	{"", 3, false, true, false, func(m *move) { m.produce(m.random) }},
	{"a group commits on the source", 5, false, true, false, func(m *move) {
		m.commit(m.source, pickFrom(m, moveGroups), fmt.Sprint("note ", m.random.IntN(3)))
	}},
	{"a group is deleted on the source", 2, false, true, false, func(m *move) { m.deleteGroup(m.source) }},
	{"a share group is reset on the source", 2, false, true, false, func(m *move) { m.setStart(m.source) }},
	{"a share group works on the source", 1, false, false, false, func(m *move) { m.work(m.source) }},
	{"a topic is added to the move", 1, false, false, false, func(m *move) { m.addMovingTopic(); m.start() }},
	{"an ACL is added on the source", 3, false, true, true, func(m *move) {
		m.addRule(m.source, m.randomRule(pickFrom(m, moveUsers)))
	}},
	{"a grant is revoked on the source", 2, false, true, true, func(m *move) { m.removeRule(m.source, isGrantToUser) }},
	{"a new group tries the target", 1, false, false, false, func(m *move) {
		m.commit(m.target, m.trialGroup, trialNote)
	}},
	{"a group is deleted on the target", 1, false, false, false, func(m *move) { m.deleteGroup(m.target) }},
	{"an ACL is added on the target", 1, false, false, true, func(m *move) {
		m.addRule(m.target, m.randomRule(localUser))
	}},
	{"", 3, false, false, false, (*move).loseLink},
	{"", 1, false, false, false, func(m *move) { m.migrate("finish", "--topics", m.pattern(), "--dry-run") }},
	{"a broker of the target restarts", 2, false, false, false, (*move).restart},
	{"", 4, false, false, false, func(m *move) { world.Elapse(world.UpTo(m.random, 8*time.Second)) }},

	{"a topic is created on the source", 1, true, true, false, (*move).addMovingTopic},
	{"", 1, true, true, false, func(m *move) { m.deleteAnyTopic(m.random) }},
	{"a moving group tries the target", 3, true, false, false, func(m *move) {
		m.commit(m.target, pickFrom(m, moveGroups), trialNote)
	}},
	{"the share group tries the target", 1, true, false, false, func(m *move) {
		m.triedShares = true
		m.work(m.target)
	}},
	{"the share group is reset on the target", 1, true, false, false, func(m *move) {
		m.triedShares = true
		m.setStart(m.target)
	}},
	{"any ACL is removed on the source", 2, true, true, true, func(m *move) { m.removeRule(m.source, nil) }},
	{"any ACL is removed on the target", 2, true, false, true, func(m *move) { m.removeRule(m.target, nil) }},
	{"the copy's account is restricted", 2, true, true, true, (*move).restrictAccount},
}

// replacesPrimary lists the features whose steps make no sense during a move.
var replacesPrimary = []string{"migration", "restores", "switches", "days"}

// harmlessOnSource lists the features whose operator's steps a move must follow.
var harmlessOnSource = []string{baseFeature, "backups", "partitions", "record deletions", "settings", tombstonesFeature}

// takePlannedStep takes a step of another feature on the source.
func (m *move) takePlannedStep() {
	m.takeOneOf(slices.DeleteFunc(slices.Clone(m.plan.steps), func(s plannedStep) bool {
		return slices.Contains(replacesPrimary, s.feature) || (s.kind == byMistake && m.risk != anyRisk)
	}))
}

// administerSource takes one of the operator's steps that a move must follow.
func (m *move) administerSource() {
	m.takeOneOf(slices.DeleteFunc(slices.Clone(m.plan.steps), func(s plannedStep) bool {
		return s.kind != byOperator || s.feature == baseFeature || !slices.Contains(harmlessOnSource, s.feature)
	}))
}

// takeOneOf ends the faults and the load that the step has started.
func (m *move) takeOneOf(steps []plannedStep) {
	if len(steps) == 0 {
		return
	}
	s := pickFrom(m, steps)
	s.seed = m.random.Uint64()
	harmless := s.kind == byApplication || slices.Contains(harmlessOnSource, s.feature)
	m.harmed = m.harmed || !harmless
	m.take(s)
	if m.faulty || m.load.run != nil {
		m.produce(m.random)
		m.stopLoad()
		m.restWithoutResuming()
	}
}

// loseLink separates the sites, while the applications and the operator continue to work on the source. That is
// harmful if the source may meanwhile remove records or tombstones that the copy lacks.
func (m *move) loseLink() {
	if m.risk == noRisk && m.sourceLosesRecords() {
		return
	}
	outage := oneOf(m.random, 5*time.Second, 80*time.Second)
	m.say("a producer writes to all topics, and continues while the target cannot reach the source for %v", outage)
	m.writeToAllTopics(m.random)
	world.Elapse(time.Second)
	m.target.c.CutSources(true)
	m.writeToAllTopics(m.random)
	world.Elapse(outage)
	m.administerSource()
	m.target.c.CutSources(false)
	m.harmed = m.harmed || m.sourceLosesRecords() // The operator may have shortened a retention.
}

func (m *move) sourceLosesRecords() bool {
	return slices.ContainsFunc(m.topics, func(t *ledger.Topic) bool { return losesRecords(m.Ledger, t) })
}

func pickFrom[T any](m *move, from []T) T { return from[m.random.IntN(len(from))] }

// partition picks a partition of the steady topics, and an offset in it. Without any, it returns an empty name.
func (m *move) partition(s *moveSide) (topic string, partition int32, offset int64) {
	topics := m.steadyTopics(s)
	if len(topics) == 0 {
		return "", 0, 0
	}
	topic = pickFrom(m, slices.Sorted(maps.Keys(topics)))
	partition = m.random.Int32N(int32(len(topics[topic].Partitions)))
	var starts, ends kadm.ListedOffsets
	s.persist(func() (err error) {
		if starts, err = s.admin.ListStartOffsets(s.ctx, topic); err != nil {
			return err
		}
		ends, err = s.admin.ListEndOffsets(s.ctx, topic)
		return err
	})
	start := max(starts[topic][partition].Offset, 0)
	offset = start + int64(m.random.Float64()*float64(max(ends[topic][partition].Offset-start, 0)+1))
	m.C.Note("  at %s-%d, offset %d", topic, partition, offset)
	return topic, partition, offset
}

func (m *move) addMovingTopic() {
	m.addTopic(&ledger.Topic{Name: fmt.Sprint(movePrefix, len(m.topics)), Partitions: 2})
}

func (m *move) commit(s *moveSide, group, metadata string) {
	topic, partition, offset := m.partition(s)
	if topic == "" {
		return
	}
	m.C.Note("  group %s", group)
	offsets := kadm.OffsetsList{{Topic: topic, Partition: partition, At: offset, LeaderEpoch: -1, Metadata: metadata}}
	commit := func() error { return s.admin.CommitAllOffsets(s.ctx, group, offsets.Offsets()) }
	if s == m.source {
		s.persist(commit)
	} else if commit() == nil { // The target may refuse it.
		m.trials[factKey{topic, partition, "offset", group}] = offset
	}
}

// deleteGroup ignores the response, because the group need not exist.
func (m *move) deleteGroup(s *moveSide) {
	group := pickFrom(m, append([]string{shareGroup}, moveGroups...))
	m.C.Note("  group %s", group)
	s.persist(func() error {
		_, err := s.admin.DeleteGroups(s.ctx, group)
		return err
	})
}

func (m *move) setStart(s *moveSide) {
	topic, partition, offset := m.partition(s)
	if topic == "" {
		return
	}
	req := &kmsg.AlterShareGroupOffsetsRequest{
		GroupID: shareGroup,
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{
				{Partition: partition, StartOffset: offset},
			}},
		},
	}
	if s == m.source {
		s.mustSend(req)
	} else {
		_, _ = req.RequestWith(s.ctx, s) // The target may refuse it.
	}
}

// work lets a member of the share group accept the records of one poll. On the source it continues until none is left,
// as docs/reference/migration.md demands: finish refuses a group that has finished records after an unfinished one.
func (m *move) work(s *moveSide) {
	topic, _, _ := m.partition(s)
	if topic == "" {
		return
	}
	client := s.connect(kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(topic))
	defer client.Close()
	for more := true; more; {
		ctx, cancel := context.WithTimeout(s.ctx, 7*time.Second)
		fetches := client.PollFetches(ctx)
		cancel()
		fetches.EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckAccept) })
		more = s == m.source && fetches.NumRecords() > 0
	}
}

type moveRule = kmsg.CreateACLsRequestCreation

func allowRule(user string, kind kmsg.ACLResourceType, name string, op kmsg.ACLOperation) moveRule {
	return moveRule{
		ResourceType:        kind,
		ResourceName:        name,
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal:           "User:" + user,
		Host:                "*",
		Operation:           op,
		PermissionType:      kmsg.ACLPermissionTypeAllow,
	}
}

func (m *move) randomRule(user string) moveRule {
	const prefix = "ord"
	r := allowRule(user, kmsg.ACLResourceTypeTopic, oneOf(m.random, "orders", pickFrom(m, m.topics).Name, prefix, "*"),
		pickFrom(m, []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationAll}))
	if m.random.IntN(3) == 0 {
		r.ResourceType = kmsg.ACLResourceTypeGroup
		r.Operation = kmsg.ACLOperationRead
		r.ResourceName = pickFrom(m, moveGroups)
	}
	if r.ResourceName == prefix {
		r.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	if m.random.IntN(3) == 0 {
		r.PermissionType = kmsg.ACLPermissionTypeDeny
	}
	return r
}

func (m *move) addRule(s *moveSide, r moveRule) {
	m.C.Note("  %v", r)
	s.mustSend(&kmsg.CreateACLsRequest{Creations: []moveRule{r}})
	m.rules = append(m.rules, r)
}

func isGrantToUser(r moveRule) bool {
	return r.PermissionType == kmsg.ACLPermissionTypeAllow && r.Principal != "User:"+copyUser
}

// removeRule removes one of the rules that were ever added, if the side has it. A nil filter accepts all.
func (m *move) removeRule(s *moveSide, filter func(moveRule) bool) {
	rules := slices.DeleteFunc(slices.Clone(m.rules), func(r moveRule) bool { return filter != nil && !filter(r) })
	if len(rules) == 0 {
		return
	}
	r := pickFrom(m, rules)
	m.C.Note("  %v", r)
	s.mustSend(&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: r.ResourceType, ResourceName: &r.ResourceName, ResourcePatternType: r.ResourcePatternType,
		Principal: &r.Principal, Host: &r.Host, Operation: r.Operation, PermissionType: r.PermissionType,
	}}})
}

// accountRules are the permissions that the manual lists for the source.
var accountRules = []moveRule{
	allowRule(copyUser, kmsg.ACLResourceTypeTopic, "*", kmsg.ACLOperationRead),
	allowRule(copyUser, kmsg.ACLResourceTypeTopic, "*", kmsg.ACLOperationDescribeConfigs),
	allowRule(copyUser, kmsg.ACLResourceTypeGroup, "*", kmsg.ACLOperationDescribe),
	allowRule(copyUser, kmsg.ACLResourceTypeGroup, "*", kmsg.ACLOperationDescribeConfigs),
	allowRule(copyUser, kmsg.ACLResourceTypeCluster, "kafka-cluster", kmsg.ACLOperationDescribe),
	allowRule(copyUser, kmsg.ACLResourceTypeCluster, "kafka-cluster", kmsg.ACLOperationDescribeConfigs),
}

// restrictAccount denies a permission for all resources, or for one. It hides no topic that is not copied yet: no
// request could reveal it.
func (m *move) restrictAccount() {
	r := pickFrom(m, accountRules)
	r.PermissionType = kmsg.ACLPermissionTypeDeny
	switch one := m.random.IntN(2) == 0; {
	case one && r.ResourceType == kmsg.ACLResourceTypeTopic:
		r.ResourceName = "orders"
	case one && r.ResourceType == kmsg.ACLResourceTypeGroup:
		r.ResourceName = pickFrom(m, append([]string{shareGroup}, moveGroups...))
	}
	m.addRule(m.source, r)
}

// removeAllRules leaves no ACL of this move to the next one.
func (m *move) removeAllRules(s *moveSide) {
	req := new(kmsg.DeleteACLsRequest)
	for _, user := range append([]string{copyUser, localUser}, moveUsers...) {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType:        kmsg.ACLResourceTypeAny,
			ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Principal:           new("User:" + user),
			Operation:           kmsg.ACLOperationAny,
			PermissionType:      kmsg.ACLPermissionTypeAny,
		})
	}
	s.mustSend(req)
}

func (m *move) restart() {
	c := m.target.c
	id := pickFrom(m, c.IDs())
	ends := []func(int32){c.Stop, c.Kill}
	if c.O.Single { // the simulated disks of a cluster ignore syncs
		ends = append(ends, func(id int32) { c.LosePower(id, 0.5) })
	}
	pickFrom(m, ends)(id)
	world.Elapse(time.Millisecond + world.UpTo(m.random, 2*time.Second))
	c.Start(id)
	c.AwaitServing(id)
	m.target.awaitPartitions()
}
