//go:build e2e

package migrate

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
	"ottla/test/harness"
)

func fromOldKafka(t *trial) {
	k := t.launchKafka("kafka", harness.KafkaOptions{Version: "2.8.2"})
	source := t.connectKafka(k)
	target := t.startOttla("target", keepAll...)
	m := newMove(source, target.side)
	m.start()
	m.killTarget(target, 2)
	b := badSource{t, k, source, target}
	b.existingTopic()
	b.oldFormat()
	b.corruptBatch()
	b.recreatedTopic()
	m.cutOver() // The other topics' failures must not have affected these.
	m.resume()
	m.checkLateWrite()
	m.checkClose()
	b.death()
	target.stopAndCheck()
}

// badSource has the cases in which a copy cannot start or continue. Each uses its own topics, whose names do not match
// the expected message.
type badSource struct {
	*trial
	kafka  *harness.Kafka
	source *side
	target *single
}

const copiedBatches = 10

func (b badSource) startArgs(topic string) []string {
	return []string{"start", "--from", b.source.bootstrap(), "--topics", topic}
}

// copyNew creates a topic with copiedBatches batches, and returns the content of its copy.
func (b badSource) copyNew(topic string) view {
	b.source.create(topic, 1)
	b.source.fill(topic, copiedBatches)
	b.target.migrate(b.startArgs(topic)...)
	awaitCopy(b.source, b.target.side, topic)
	return b.target.read(topic, uncommitted)[0]
}

// abortBroken requires that a copy reports the cause, cannot be finished, and has exactly the wanted records. After an
// abort, it must be an ordinary topic.
func (b badSource) abortBroken(topic, cause string, want view) {
	b.target.awaitProblem(topic, cause)
	b.target.refuses(cause, "finish", "--topics", topic, "--timeout", "5s")
	b.Must(b.target.rejectsWrites(topic))
	b.target.migrate("abort", "--topics", topic)
	b.Must(compareViews(want, b.target.read(topic, uncommitted)[0], uncommitted, false))
	b.target.fill(topic, 1)
}

func (b badSource) firstSegment(topic string) string {
	return filepath.Join(b.kafka.Data, topic+"-0", "00000000000000000000.log")
}

func (b badSource) existingTopic() {
	const topic = "twin"
	b.source.create(topic, 1)
	b.target.create(topic, 1)
	b.target.refuses("exists", b.startArgs(topic)...)
	b.target.fill(topic, 1)
}

func (b badSource) oldFormat() {
	const topic = "ancient"
	b.source.create(topic, 1, "message.format.version=0.10.2")
	b.source.fill(topic, copiedBatches)
	b.target.refuses(`0\.11`, b.startArgs(topic)...)
	b.target.create(topic, 1) // The refusal has left nothing behind.
}

// corruptBatch overwrites a byte of a record on Kafka's disk. Kafka serves it without checking.
func (b badSource) corruptBatch() {
	const topic = "flipped"
	b.copyNew(topic)
	b.target.kill()
	b.source.fill(topic, 1)
	intact := b.source.read(topic, uncommitted)[0]
	file, err := os.OpenFile(b.firstSegment(topic), os.O_WRONLY, 0)
	b.Must(err)
	defer file.Close()
	info, err := file.Stat()
	b.Must(err)
	b.source.fill(topic, 2)
	_, err = file.WriteAt([]byte{'#'}, info.Size()+batch.HeaderSize+10)
	b.Must(err)
	b.target.start()
	b.abortBroken(topic, "corrupt", intact)
}

// recreatedTopic replaces a topic by a longer one while the target is down, so that the offsets reveal nothing.
func (b badSource) recreatedTopic() {
	const topic = "phoenix"
	copied := b.copyNew(topic)
	b.target.kill()
	_, err := b.source.admin.DeleteTopic(b.Ctx, topic)
	b.Must(err)
	b.source.create(topic, 1)
	b.source.fill(topic, 2*copiedBatches)
	b.target.start()
	b.abortBroken(topic, "recreated|created again", copied)
}

// truncatedLogs removes the second half of two logs, as a power loss can. One of them grows past the end of its copy
// before the target sees it again.
func (b badSource) truncatedLogs() {
	const shorter, longer = "halved", "regrown"
	copies := map[string]view{shorter: b.copyNew(shorter), longer: b.copyNew(longer)}
	b.target.kill()
	b.Must(b.kafka.Stop(b.Ctx))
	for topic := range copies {
		info, err := os.Stat(b.firstSegment(topic))
		b.Must(err)
		b.Must(os.Truncate(b.firstSegment(topic), info.Size()/2))
	}
	b.Must(os.Remove(filepath.Join(b.kafka.Data, ".kafka_cleanshutdown")), b.kafka.Start(b.Ctx))
	b.source.fill(longer, copiedBatches)
	b.target.start()
	for _, topic := range []string{shorter, longer} {
		b.abortBroken(topic, "truncated", copies[topic])
	}
}

// death kills the source while the copy has a transaction's records, but not its marker.
func (b badSource) death() {
	const topic = "orphan"
	b.source.create(topic, partitions)
	first := b.source.newTransactor("first", kgo.NoCompression())
	second := b.source.newTransactor("second", kgo.NoCompression())
	defer first.producer.Close()
	defer second.producer.Close()
	first.begin(true, topic)
	first.end()
	first.begin(false, topic)
	stable := b.source.ends(topic)
	second.begin(false, topic)
	first.end()
	const lag = partitions * (batchRecords + 1) // the second producer's records, and the first one's marker
	b.target.migrate(b.startArgs(topic)...)
	b.target.awaitOffsets(topic, latest, stable)
	b.target.awaitStatus(topic, func(t migrate.Topic) bool { return t.Lag != nil && *t.Lag == lag })
	b.target.refuses("open transaction", "finish", "--topics", topic, "--timeout", "5s")
	want := b.source.read(topic, committed)

	b.kafka.Kill()
	b.target.refuses("--force", "finish", "--topics", topic)
	b.target.migrate("finish", "--topics", topic, "--force")
	b.target.kill()
	b.target.start()
	b.target.awaitStatus(topic, func(t migrate.Topic) bool {
		forced := t.State == migrate.Finished && t.Forced
		return forced && t.AbortedTransactions == partitions && t.Lag != nil && *t.Lag == lag
	})
	for p, v := range b.target.read(topic, committed) {
		b.Require(v.stable == v.end && len(v.data()) == batchRecords && slices.Equal(v.data(), want[p].data()),
			"after finish --force, partition %d is %+v", p, v)
	}
	b.target.fill(topic, 1)
	b.Logf("finish --force has aborted the open transaction, and kept the committed one")
}
