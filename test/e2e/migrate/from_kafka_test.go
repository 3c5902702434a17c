//go:build e2e

package migrate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/protocol/batch"
	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

func fromKafka(t *trial) {
	t.CombinedOutput("test/e2e/migrate/install.sh")
	brokers := t.launchThreeKafkas()
	source := t.connectKafka(brokers...)
	target := t.startOttla("target", keepAll...)
	source.create(briefTopic, partitions, append([]string{"delete.retention.ms=1"}, compactSoon...)...)
	source.create(expiringTopic, partitions, "segment.ms=500", "retention.bytes=4000")
	source.create(countsTopic, partitions, "min.insync.replicas=2")
	m := newMove(source, target.side, briefTopic, expiringTopic)
	m.addConsumer("librdkafka", python, "test/e2e/migrate/reader.py")
	m.addConsumer("java", java("Reader")...)
	seeker := m.addConsumer("java-seek", java("-Dseek=true", "Reader")...)
	streams := source.startStreams("streams-source")
	m.changeLeaders()
	m.awaitHoles(briefTopic)
	source.awaitCounting()
	m.Await("check to ask for the changelog", func() error {
		r, err := target.query("check", "--from", source.bootstrap(), "--topics", ordersTopic)
		return errors.Join(err, e2e.Unless(matches("counts-changelog", fmt.Sprint(r.Together)), "it lists %v", r.Together))
	})

	m.start()
	epoch, starts := sum(source.read(ordersTopic, uncommitted)).highestEpoch, source.starts(expiringTopic)
	m.killTarget(target, 2)
	m.changeLeaders()
	m.overtake(target)
	m.changeSource()
	m.awaitChanges()
	m.killTarget(target, 2)
	t.Must(brokers[2].Stop(t.Ctx))
	t.Logf("stopped a broker of the source")
	m.killTarget(target, 10)
	source.awaitCounting()
	streams.Kill() // This usually leaves a transaction open, for which finish must wait.
	m.cutOver()

	t.Require(sum(target.read(briefTopic, uncommitted)).holes > 0, "the copy of %s has no holes", briefTopic)
	t.Require(slices.Min(target.starts(expiringTopic)) > slices.Max(starts),
		"retention has not moved the start of the copy")
	stored := seeker.deliveries()[seeker.delivered-1]
	t.Require(epoch > 0 && stored.epoch > epoch, "the leader epoch went from %d to %d during the copy", epoch, stored.epoch)
	t.Logf("the leader epoch was %d at the start; %s has stored %+v", epoch, seeker.name, stored)
	m.checkLateWrite()
	m.checkClose()
	for _, k := range brokers {
		k.Kill()
	}

	_, counted := target.counts()
	streams = target.startStreams("streams-target")
	m.resume()
	target.awaitResult()
	_ = streams.Stop(t.Ctx) // A JVM's exit code reports the signal.
	t.Logf("Kafka Streams has counted each of %d words once, %d of them on Kafka", target.awaitResult(), counted)
	m.checkCompaction(target)
}

// overtake leaves the target down until retention has passed the end of one copy, and compaction has removed the
// markers of the transactions that are open in another.
func (m *move) overtake(target *single) {
	m.awaitCopy()
	target.kill()
	m.load.awaitRounds(3) // These complete the open transactions.
	expiring := m.source.ends(expiringTopic)
	brief := m.source.ends(briefTopic)
	m.source.awaitOffsets(expiringTopic, earliest, expiring)
	m.Await("the removal of markers", func() (err error) {
		for p, v := range m.source.read(briefTopic, uncommitted) {
			err = errors.Join(err,
				e2e.Unless(v.records[0].offset >= brief[p], "partition %d still has %+v", p, v.records[0]))
		}
		return err
	})
	target.start()
	m.overtaken = true
	m.awaitCopy()
	substitutes := 0
	for _, v := range target.read(briefTopic, uncommitted) {
		for _, r := range v.records {
			if r.marker && r.timestamp == batch.NoTimestamp {
				substitutes++
			}
		}
	}
	m.Require(substitutes > 0, "the copy has replaced no marker")
	m.Logf("retention and compaction overtook the killed target, which has replaced %d lost markers", substitutes)
}

func (t *trial) launchThreeKafkas() (brokers []*harness.Kafka) {
	o := harness.KafkaOptions{Settings: []string{"default.replication.factor=3", "offsets.topic.replication.factor=3",
		"transaction.state.log.replication.factor=3", "auto.leader.rebalance.enable=false",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=1000"}}
	for o.ID = 1; o.ID <= 3; o.ID++ {
		brokers = append(brokers, t.launchKafka(fmt.Sprint("kafka", o.ID), o))
		o.Controller = brokers[0].Controller
	}
	return brokers
}

// changeLeaders gives each partition of the load another leader.
func (m *move) changeLeaders() {
	var replicas kadm.AlterPartitionAssignmentsReq
	var set kadm.TopicsSet
	for _, topic := range append([]string{leakTopic}, m.load.topics...) {
		all, err := m.source.partitions(topic)
		m.Must(err)
		for _, p := range all {
			next := slices.Index(p.Replicas, p.Leader) + 1
			replicas.Assign(topic, p.Partition, slices.Concat(p.Replicas[next:], p.Replicas[:next]))
			set.Add(topic, p.Partition)
		}
	}
	assigned, err := m.source.admin.AlterPartitionAssignments(m.Ctx, replicas)
	m.Must(err, assigned.Error())
	m.Await("new leaders", func() error {
		_, err := m.source.admin.ElectLeaders(m.Ctx, kadm.ElectPreferredReplica, set)
		for topic, want := range replicas {
			all, listErr := m.source.partitions(topic)
			err = errors.Join(err, listErr)
			for _, p := range all {
				err = errors.Join(err,
					e2e.Unless(p.Leader == want[p.Partition][0], "%s-%d has its old leader", topic, p.Partition))
			}
		}
		return err
	})
	m.load.awaitRounds(2)
	m.Logf("changed the leaders of the source")
}
