//go:build e2e

package migrate

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
	"ottla/test/harness/e2e"
)

// move has the steps that all parts share.
type move struct {
	*trial
	source, target *side
	load           *load
	consumers      []*consumer
	closeSource    []string // the commands that finish has printed
	overtaken      bool     // the copy of briefTopic has fallen behind its tombstones
}

// newMove creates the usual topics on the source, and starts the load and a consumer. The load also writes to the
// topics in more, which must exist. newMove returns when the logs have holes and start above 0.
func newMove(source, target *side, more ...string) *move {
	source.create(leakTopic, partitions)
	source.create(ordersTopic, partitions)
	source.create(stateTopic, partitions, compactSoon...)
	m := &move{trial: source.trial, source: source, target: target}
	m.load = source.startLoad(append([]string{ordersTopic, stateTopic}, more...)...)
	m.addConsumer("franz-go")
	m.load.awaitRounds(5)
	m.awaitHoles(stateTopic)
	m.moveStart()
	return m
}

func (m *move) awaitHoles(topic string) {
	m.Await("the compaction of "+topic, func() error {
		return e2e.Unless(sum(m.source.read(topic, uncommitted)).holes > 0, "the logs have no holes")
	})
}

// moveStart deletes the first records of leakTopic, so that its logs start inside a batch.
func (m *move) moveStart() {
	var offsets kadm.Offsets
	for p, start := range m.source.starts(leakTopic) {
		offsets.AddOffset(leakTopic, int32(p), start+batchRecords+1, -1)
	}
	deleted, err := m.source.admin.DeleteRecords(m.Ctx, offsets)
	m.Must(err, deleted.Error())
}

// start starts the copy. The flags replace the source's address.
func (m *move) start(from ...string) {
	if from == nil {
		from = []string{"--from", m.source.bootstrap()}
	}
	m.target.migrate(append([]string{"check", "--topics", allTopics}, from...)...)
	m.target.migrate(append([]string{"start", "--topics", allTopics}, from...)...)
	m.Must(m.target.rejectsWrites(leakTopic))
}

func (m *move) awaitCopy() {
	awaitCopy(m.source, m.target, append([]string{leakTopic}, m.load.topics...)...)
}

// killTarget kills the target while it follows the source, and leaves it down for some transactions. It kills it again
// at about the time at which it catches up. No record that was visible may be lost.
func (m *move) killTarget(target *single, rounds int64) {
	m.awaitCopy()
	before := target.ends(ordersTopic)
	target.kill()
	m.load.awaitRounds(rounds)
	target.start()
	timing.Sleep(m.Ctx, rand.N(roundInterval))
	target.kill()
	target.start()
	after := target.ends(ordersTopic)
	m.Require(reached(after, before), "the copy ended at %v before the kill, and at %v after it", before, after)
	m.Logf("killed the target twice, with %s at %v", ordersTopic, before)
}

const changedKey, changedValue = "retention.ms", "987654321"

// changeSource moves a log start, adds a partition and changes a setting.
func (m *move) changeSource() {
	m.moveStart()
	added, err := m.source.admin.CreatePartitions(m.Ctx, 1, leakTopic)
	m.Must(err, added.Error())
	m.source.produce(leakTopic, partitions, m.newBatch(m.source.newProducerID()))
	change := []kadm.AlterConfig{{Name: changedKey, Value: new(changedValue)}}
	altered, err := m.source.admin.AlterTopicConfigs(m.Ctx, change, leakTopic)
	m.Must(err)
	m.Must(altered[0].Err)
}

// awaitChanges waits until the target has followed changeSource.
func (m *move) awaitChanges() {
	m.Await("the new setting and partition", func() error {
		got := m.target.setting(leakTopic, changedKey)
		ends := m.target.ends(leakTopic)
		return e2e.Unless(got == changedValue && len(ends) == partitions+1, "%s is %s, and the ends are %v",
			changedKey, got, ends)
	})
	m.target.awaitOffsets(leakTopic, earliest, m.source.starts(leakTopic))
	m.Logf("the target has followed a log start, a new partition and a setting")
}

// cutOver stops the clients of the source, finishes the copy, and compares both sides.
func (m *move) cutOver() {
	for _, c := range m.consumers {
		c.leave()
	}
	m.load.awaitRounds(3) // The consumers must find these records on the target.
	m.target.migrate("status")
	m.load.stop()
	last := m.newBatch(m.source.newProducerID())
	offset := m.source.produce(leakTopic, 0, last)

	printed := m.finish()
	again, err := m.target.query("finish", "--topics", allTopics)
	m.Must(err)
	for _, topic := range again.Topics {
		accepted := m.overtaken && topic.Name == briefTopic
		m.Require(topic.State == migrate.Finished && topic.Forced == accepted,
			"the result of a second finish is %+v", topic)
	}
	for line := range strings.Lines(printed) {
		line = strings.TrimSpace(line)
		if strings.Contains(line, "ottla kafka-") { // It may be in a loop.
			m.closeSource = append(m.closeSource, line)
		}
	}

	retried := m.target.produce(leakTopic, 0, last)
	m.Require(retried == offset, "the batch at offset %d was retried, and got offset %d", offset, retried)
	m.Logf("a batch that is retried on the target is a duplicate of offset %d", offset)
	compare(m.source, m.target, m.topics()...)
	m.checkCoverage()
}

// finish runs the command of that name, and returns its output. A copy that was overtaken must be refused at first, and
// must then be the only difference that is accepted.
func (m *move) finish() string {
	args := []string{"finish", "--topics", allTopics, "--timeout", waitMax.String()}
	if !m.overtaken {
		return m.target.migrate(args...)
	}
	const difference = `\[records\] ` + briefTopic + ": the copy may have missed tombstones"
	m.target.refuses("ottla: "+difference, args...)
	printed := m.target.migrate(append(args, "--accept", "records")...)
	m.Require(matches(`Accepted differences:\n +`+difference+`.*\n\n`, printed),
		"finish has accepted other differences")
	return printed
}

// topics returns the topics of the source that must have moved.
func (m *move) topics() []string {
	all, err := m.source.admin.ListTopics(m.Ctx)
	m.Must(err)
	names := slices.DeleteFunc(all.Names(), func(name string) bool { return !matches("^"+allTopics, name) })
	m.Require(len(names) > len(m.load.topics), "the source lists only %v", names)
	return names
}

// checkCoverage fails if the copy lacks a case that the load is meant to produce.
func (m *move) checkCoverage() {
	m.Require(sum(m.target.read(stateTopic, uncommitted)).holes > 0, "the copy has no holes")
	m.Require(sum(m.target.read(ordersTopic, uncommitted)).aborted > 0, "the copy has no aborted records")
	from := m.source.starts(leakTopic)
	to := m.target.starts(leakTopic)
	m.Require(slices.Min(to[:partitions]) > 0 && slices.Equal(from, to), "%s starts at %v, and its copy at %v",
		leakTopic, from, to)
}

// resume continues the consumers and then the load on the target.
func (m *move) resume() {
	copied := sum(m.target.read(leakTopic, uncommitted))
	for _, c := range m.consumers {
		c.join(m.target)
	}
	for _, c := range m.consumers {
		c.awaitEnd(m.target)
	}
	l := m.target.startLoad(m.load.topics...)
	l.awaitRounds(6)
	l.stop()
	for _, c := range m.consumers {
		c.awaitEnd(m.target)
		before := c.delivered
		c.leave()
		c.awaitEnd(m.target)
		m.Logf("%s has read each record once: %d before the move, %d after it", c.name, before, c.delivered-before)
	}
	// The batch of a producer whose id collides with a copied one would be dropped as a duplicate.
	added := len(sum(m.target.read(leakTopic, uncommitted)).producers) - len(copied.producers)
	m.Require(int64(added) == l.rounds.Load()*partitions, "%d rounds have added %d producers", l.rounds.Load(), added)
	for _, topic := range l.topics {
		m.Require(sum(m.target.read(topic, committed)).aborted == 0,
			"new transactions made aborted records of %s visible", topic)
	}
}

// checkLateWrite writes to the source after the cut-over, which status must report.
func (m *move) checkLateWrite() {
	written := func(n int64) func(migrate.Topic) bool {
		return func(t migrate.Topic) bool { return t.WrittenToSource != nil && *t.WrittenToSource == n }
	}
	m.target.awaitStatus(leakTopic, written(0))
	m.source.fill(leakTopic, 1)
	status := m.target.awaitStatus(leakTopic, written(batchRecords))
	m.Require(strings.Contains(fmt.Sprint(status.Warnings), leakTopic), "the warnings are %q", status.Warnings)
	m.Logf("status warns: %s", strings.Join(status.Warnings, " "))
}

// runCloseCommands runs the commands that finish has printed, with more flags.
func (m *move) runCloseCommands(flags string) {
	m.Require(len(m.closeSource) > 0, "finish has printed no command that closes the source")
	m.CombinedOutput("bash", "-ec", `ottla() { "$0" "$@" `+flags+"; }\n"+strings.Join(m.closeSource, "\n"), m.Binary)
}

// checkClose closes the source, which must then reject writes, and still serve reads.
func (m *move) checkClose() {
	m.runCloseCommands("")
	for _, topic := range m.topics() {
		m.Await("the source to close", func() error { return m.source.rejectsWrites(topic) })
	}
	m.Require(sum(m.source.read(ordersTopic, committed)).records > 0, "the closed source has no records")
	m.Logf("the printed commands have closed the source for writes")
}

// checkCompaction restarts the target with its cleaner, which must compact the copied logs and keep their state.
func (m *move) checkCompaction(target *single) {
	before := target.read(stateTopic, committed)
	target.stopAndCheck()
	target.broker.Settings = slices.Concat(fewShards, cleanSoon)
	target.start()
	m.Await("compaction on the target", func() error {
		for p, v := range target.read(stateTopic, committed) {
			m.Require(maps.Equal(latestValues(v), latestValues(before[p])),
				"compaction has changed the state of partition %d", p)
			if len(v.records) >= len(before[p].records) {
				return fmt.Errorf("partition %d still has %d records", p, len(v.records))
			}
		}
		return nil
	})
	m.Logf("the target has compacted %s", stateTopic)
	target.stopAndCheck()
}
