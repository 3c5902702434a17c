package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
)

// This file has what can happen between the start and the finish of a move.

// moveStep is one event.
type moveStep struct {
	name    string
	weight  int
	harmful bool // it may make finish refuse
	instant bool // it takes no time, so it can happen while finish waits
	do      func(*move)
}

var moveSteps = []moveStep{
	{"write", 4, false, true, (*move).write},
	{"transaction", 2, false, false, (*move).transact},
	{"delete records", 1, false, true, (*move).deleteRecords},
	{"add a partition", 1, false, true, (*move).addPartition},
	{"change a setting", 2, false, true, (*move).changeSetting},
	{"commit or rewind", 5, false, true, func(m *move) { m.commit(m.source, pickFrom(m, moveGroups), fmt.Sprint("note ", m.random.IntN(3))) }},
	{"delete a group", 2, false, true, func(m *move) { m.deleteGroup(m.source) }},
	{"set a share group", 2, false, true, func(m *move) { m.setStart(m.source) }},
	{"work", 1, false, false, func(m *move) { m.work(m.source) }},
	{"add a topic and start again", 1, false, false, func(m *move) { m.addTopic(); m.start() }},
	{"add a rule", 3, false, true, func(m *move) { m.addRule(m.source, m.randomRule(pickFrom(m, moveUsers))) }},
	{"revoke", 2, false, true, func(m *move) { m.removeRule(m.source, isGrantToUser) }},
	{"trial with a new group", 1, false, false, func(m *move) { m.commit(m.target, trialGroup, trialNote) }},
	{"delete a group on the target", 1, false, false, func(m *move) { m.deleteGroup(m.target) }},
	{"grant on the target", 1, false, false, func(m *move) { m.addRule(m.target, m.randomRule("local")) }},
	{"restart", 2, false, false, (*move).restart},
	{"wait", 4, false, false, func(m *move) { elapse(time.Duration(m.random.IntN(8000)) * time.Millisecond) }},

	{"add a topic", 1, true, true, (*move).addTopic},
	{"delete or recreate a topic", 1, true, true, (*move).deleteTopic},
	{"trial with a moving group", 3, true, false, func(m *move) { m.commit(m.target, pickFrom(m, moveGroups), trialNote) }},
	{"trial with the share group", 1, true, false, func(m *move) { m.triedShares = true; m.work(m.target) }},
	{"set the share group on the target", 1, true, false, func(m *move) { m.triedShares = true; m.setStart(m.target) }},
	{"remove any rule", 2, true, true, func(m *move) { m.removeRule(m.source, nil) }},
	{"remove any rule on the target", 2, true, false, func(m *move) { m.removeRule(m.target, nil) }},
	{"restrict the copy's account", 2, true, true, (*move).restrictAccount},
}

func pickFrom[T any](m *move, from []T) T { return from[m.random.IntN(len(from))] }

// partition picks a partition of the moving topics, and an offset in it. Without any, it returns an empty name.
func (m *move) partition(s *moveSide) (topic string, partition int32, offset int64) {
	topics := movingTopics(s)
	if len(topics) == 0 {
		return "", 0, 0
	}
	topic = pickFrom(m, slices.Sorted(maps.Keys(topics)))
	partition = m.random.Int32N(int32(len(topics[topic].Partitions)))
	starts, err := s.admin.ListStartOffsets(s.ctx, topic)
	s.must(err)
	ends, err := s.admin.ListEndOffsets(s.ctx, topic)
	s.must(err)
	start := max(starts[topic][partition].Offset, 0)
	offset = start + int64(m.random.Float64()*float64(max(ends[topic][partition].Offset-start, 0)+1))
	m.c.note("  at %s-%d, offset %d", topic, partition, offset)
	return topic, partition, offset
}

func (m *move) produce(client *kgo.Client) {
	topic, partition, _ := m.partition(m.source)
	for range 1 + m.random.IntN(4) {
		r := &kgo.Record{Topic: topic, Partition: partition, Value: fmt.Append(nil, m.random.Uint32())}
		m.source.must(client.ProduceSync(m.source.ctx, r).FirstErr())
	}
}

// write uses a new client, because an old one may not know the latest partitions.
func (m *move) write() {
	client := m.source.connect(kgo.ProducerLinger(0))
	defer client.Close()
	m.produce(client)
}

// transact may leave the transaction open, until the source aborts it.
func (m *move) transact() {
	client := m.source.connect(kgo.TransactionalID(fmt.Sprint(m.random.Uint32())), kgo.TransactionTimeout(10*time.Second))
	defer client.Close()
	m.source.must(client.BeginTransaction())
	m.produce(client)
	if m.produce(client); m.random.IntN(4) > 0 {
		m.source.must(client.EndTransaction(m.source.ctx, m.random.IntN(2) == 0))
	}
}

func (m *move) deleteRecords() {
	topic, partition, offset := m.partition(m.source)
	_, err := m.source.admin.DeleteRecords(m.source.ctx, kadm.OffsetsList{{Topic: topic, Partition: partition, At: offset}}.Offsets())
	m.source.must(err)
}

func (m *move) addPartition() {
	topic, _, _ := m.partition(m.source)
	resp, err := m.source.admin.UpdatePartitions(m.source.ctx, len(m.source.topics()[topic].Partitions)+1, topic)
	m.source.must(err, resp.Error())
}

func (m *move) changeSetting() {
	topic, _, _ := m.partition(m.source)
	change := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: pickFrom(m, []string{"retention.ms", "max.message.bytes"})}
	if m.random.IntN(4) > 0 {
		change.Op, change.Value = kadm.SetConfig, new(fmt.Sprint(5_000_000+m.random.IntN(1000)))
	}
	resp, err := m.source.admin.AlterTopicConfigs(m.source.ctx, []kadm.AlterConfig{change}, topic)
	m.source.must(err)
	m.source.must(resp[0].Err)
}

func (m *move) addTopic() {
	m.created++
	m.createTopic(fmt.Sprint(movePrefix, m.created))
}

func (m *move) createTopic(name string) {
	_, err := m.source.admin.CreateTopic(m.source.ctx, 2, -1, nil, name)
	m.source.must(err)
}

// deleteTopic keeps at least one, for the other steps.
func (m *move) deleteTopic() {
	topic, _, _ := m.partition(m.source)
	_, err := m.source.admin.DeleteTopic(m.source.ctx, topic)
	if m.source.must(err); m.random.IntN(2) == 0 || len(movingTopics(m.source)) == 0 {
		m.createTopic(topic)
	}
}

func (m *move) commit(s *moveSide, group, metadata string) {
	topic, partition, offset := m.partition(s)
	m.c.note("  group %s", group)
	offsets := kadm.OffsetsList{{Topic: topic, Partition: partition, At: offset, LeaderEpoch: -1, Metadata: metadata}}
	if err := s.admin.CommitAllOffsets(s.ctx, group, offsets.Offsets()); s == m.source {
		s.must(err)
	}
}

// deleteGroup ignores the response, because the group need not exist.
func (m *move) deleteGroup(s *moveSide) {
	group := pickFrom(m, append([]string{shareGroup}, moveGroups...))
	m.c.note("  group %s", group)
	_, err := s.admin.DeleteGroups(s.ctx, group)
	s.must(err)
}

func (m *move) setStart(s *moveSide) {
	topic, partition, offset := m.partition(s)
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: shareGroup, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: offset}}},
	}}
	if _, err := req.RequestWith(s.ctx, errorCodes{s}); s == m.source {
		s.must(err)
	}
}

// work lets a member of the share group accept the records of one poll.
func (m *move) work(s *moveSide) {
	topic, _, _ := m.partition(s)
	client := s.connect(kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(topic))
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.ctx, 7*time.Second)
	defer cancel()
	client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckAccept) })
}

type moveRule = kmsg.CreateACLsRequestCreation

func allowRule(user string, kind kmsg.ACLResourceType, name string, op kmsg.ACLOperation) moveRule {
	return moveRule{
		ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + user, Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
	}
}

func (m *move) randomRule(user string) moveRule {
	r := allowRule(user, kmsg.ACLResourceTypeTopic, pickFrom(m, []string{movePrefix + "1", movePrefix + "2", movePrefix, "*"}),
		pickFrom(m, []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationAll}))
	if m.random.IntN(3) == 0 {
		r.ResourceType, r.ResourceName, r.Operation = kmsg.ACLResourceTypeGroup, pickFrom(m, moveGroups), kmsg.ACLOperationRead
	}
	if r.ResourceName == movePrefix {
		r.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	if m.random.IntN(3) == 0 {
		r.PermissionType = kmsg.ACLPermissionTypeDeny
	}
	return r
}

func (m *move) addRule(s *moveSide, r moveRule) {
	m.c.note("  %v", r)
	_, err := (&kmsg.CreateACLsRequest{Creations: []moveRule{r}}).RequestWith(s.ctx, errorCodes{s})
	s.must(err)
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
	m.c.note("  %v", r)
	_, err := (&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: r.ResourceType, ResourceName: &r.ResourceName, ResourcePatternType: r.ResourcePatternType,
		Principal: &r.Principal, Host: &r.Host, Operation: r.Operation, PermissionType: r.PermissionType,
	}}}).RequestWith(s.ctx, errorCodes{s})
	s.must(err)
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
		r.ResourceName = movePrefix + "1"
	case one && r.ResourceType == kmsg.ACLResourceTypeGroup:
		r.ResourceName = pickFrom(m, append([]string{shareGroup}, moveGroups...))
	}
	m.addRule(m.source, r)
}

func (m *move) restart() {
	id := pickFrom(m, m.c.ids())
	ends := []func(int32){m.c.stop, m.c.kill}
	if m.c.o.single { // the simulated disks of a cluster ignore syncs
		ends = append(ends, func(id int32) { m.c.losePower(id, 0.5) })
	}
	pickFrom(m, ends)(id)
	elapse(time.Duration(1+m.random.IntN(2000)) * time.Millisecond)
	m.c.start(id)
	m.c.awaitServing(id)
	m.awaitTarget()
}

func (m *move) start() {
	from := &migrate.Connection{Brokers: []string{m.source.host + ":9094"}, Settings: m.settings, Secrets: m.secrets}
	resp := m.target.migrate(migrate.Request{Operation: migrate.Start, Topics: movePatterns, Source: from}, time.Minute)
	if m.c.note("  start: %q", resp.Error); resp.Error != "" && !m.harmed {
		m.c.t.Fatalf("start: %s", resp.Error)
	}
	m.awaitTarget()
}
