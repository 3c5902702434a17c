//go:build e2e

package lag

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness"
)

const (
	partitions          = 6 // enough for each volume to have some
	recordsPerPartition = 10
)

const inMemory = "dsl.store.suppliers.class=org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers"

// tool is a script of Kafka that prints lags, and its arguments.
type tool struct{ script, class, args string }

var (
	consumerGroups = tool{"kafka-consumer-groups.sh", "consumer.group.ConsumerGroupCommand",
		"--group classic --group consumer --group memberless --group finished --group marker"}
	shareGroups   = tool{"kafka-share-groups.sh", "consumer.group.ShareGroupCommand", "--group share"}
	streamsGroups = tool{"kafka-streams-groups.sh", "streams.StreamsGroupCommand", "--group streams"}
)

type subscription struct{ group, topic string }

// lags has the lags that createGroups leaves, as Kafka counts them and as the series does. They differ only where
// nothing but a transaction marker is unread.
var lags = []struct {
	subscription
	kafka, series int
}{
	{subscription{"classic", "orders"}, 54, 54},
	{subscription{"consumer", "orders"}, 48, 48},
	{subscription{"memberless", "orders"}, 42, 42},
	{subscription{"finished", "orders"}, 0, 0},
	{subscription{"marker", "ledger"}, 1, 0},
	{subscription{"share", "orders"}, 53, 53},
	{subscription{"streams", "sales"}, 18, 18},
	{subscription{"streams", "payments"}, 0, 0},
}

func (t *trial) createGroups() {
	created, err := t.admin.CreateTopics(t.Ctx, partitions, 1, nil, "orders", "sales", "payments", "counts", "paid")
	t.Must(errors.Join(err, created.Error()))
	t.produce("orders", recordsPerPartition)
	t.commit("classic", "orders", partitions, 1)
	t.commit("consumer", "orders", partitions, 2)
	t.commit("memberless", "orders", partitions, 3)
	t.commit("partial", "orders", 1, recordsPerPartition) // It gives the dashboard uncounted offsets.
	t.commit("finished", "orders", partitions, recordsPerPartition)
	t.joinWithoutCommits("classic", "orders")
	t.joinWithoutCommits("finished", "orders")
	t.joinWithoutCommits("consumer", "orders", kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))

	t.ottla("topic create ledger")
	writer := t.newClient(kgo.TransactionalID("ledger"))
	t.Must(writer.BeginTransaction())
	t.Must(writer.ProduceSync(t.Ctx, &kgo.Record{Topic: "ledger"}).FirstErr())
	t.Must(writer.EndTransaction(t.Ctx, kgo.TryCommit))
	t.commit("marker", "ledger", 1, 1)
	t.joinWithoutCommits("marker", "ledger")

	t.ottla("group reset-offsets --share share --topic orders --to-earliest --execute")
	t.ottla("consume orders --share share -n 7")
	t.createStreamsGroup()
	for _, kind := range []string{"classic", "consumer", "streams"} {
		t.awaitValue(fmt.Sprintf("ottla_group_active_members{group=%[1]q, kind=%[1]q}", kind), 1)
	}
	t.awaitValue(`ottla_group_active_members{group="memberless"}`, 0)
}

// createStreamsGroup lets an application process its input, kills it, and writes more. Its member remains, which
// matters because Kafka's tool shows only the partitions of members.
func (t *trial) createStreamsGroup() {
	jars, err := harness.KafkaStreamsClassPath(t.Ctx, harness.KafkaVersion)
	t.Must(err)
	t.classPath = t.Dir + ":" + jars
	t.CombinedOutput("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", jars, "-d", t.Dir,
		"test/compat/ecosystem/streams/Orders.java")
	t.produce("sales", 1)
	t.produce("payments", 1)
	app := t.start("streams.log", t.java("Orders", t.bootstrap(), "streams", "sales", "payments", "counts", "paid",
		t.File("state"), "group.protocol=streams", "processing.guarantee=at_least_once", "commit.interval.ms=300",
		inMemory)...)
	t.Await("the commits of the streams group", func() error {
		offsets, err := t.admin.FetchOffsets(t.Ctx, "streams")
		if len(offsets["sales"]) < partitions || len(offsets["payments"]) < partitions {
			return errors.Join(err, fmt.Errorf("it has committed %v", offsets))
		}
		return err
	})
	app.Kill()
	t.produce("sales", 3)
}

// produce writes n records to each partition.
func (t *trial) produce(topic string, n int) {
	var records []*kgo.Record
	for i := range n * partitions {
		text := fmt.Append(nil, i)
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Key: text, Value: text})
	}
	t.Must(t.client.ProduceSync(t.Ctx, records...).FirstErr())
}

// commit commits the same offset for the first n partitions.
func (t *trial) commit(group, topic string, n int32, offset int64) {
	var offsets kadm.Offsets
	for p := range n {
		offsets.AddOffset(topic, p, offset, -1)
	}
	t.Must(t.admin.CommitAllOffsets(t.Ctx, group, offsets))
}

// joinWithoutCommits adds a member that sends heartbeats, but processes nothing.
func (t *trial) joinWithoutCommits(group, topic string, options ...kgo.Opt) {
	t.newClient(append(options, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())...)
}

func (t *trial) java(args ...string) []string {
	return append([]string{
		"java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djava.io.tmpdir=" + t.Dir,
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", t.classPath,
	}, args...)
}

// compareLags compares the series with Kafka's tools, and both with the known lags.
func (t *trial) compareLags() {
	// A broker that has returned gets a volume back. Its partitions have no leader for a moment, and Kafka's tool then
	// prints no lag for them.
	t.awaitSpread()
	for _, want := range lags {
		labels := fmt.Sprintf("{group=%q, topic=%q}", want.group, want.topic)
		t.awaitValue("ottla_group_lag_offsets"+labels, want.series)
		t.awaitValue("sgn(ottla_group_lag_seconds"+labels+")", min(want.series, 1))
	}
	printed := map[subscription]int{}
	outputs := ""
	for _, tool := range []tool{consumerGroups, shareGroups, streamsGroups} {
		command := t.java("org.apache.kafka.tools."+tool.class, "--bootstrap-server", t.bootstrap(),
			"--timeout", "60000", "--describe")
		out := t.CombinedOutput(append(command, strings.Fields(tool.args)...)...)
		outputs += out
		if err := addLags(printed, out); err != nil {
			t.Fatalf("%s: %v:\n%s", tool.script, err, out)
		}
	}
	for _, want := range lags {
		got, found := printed[want.subscription]
		if !found || got != want.kafka {
			t.Fatalf("want a lag of %d for %v in:\n%s", want.kafka, want.subscription, outputs)
		}
		t.Logf("group %-10s topic %-8s  Kafka's tool %2d  Prometheus %2d", want.group, want.topic, got, want.series)
	}
	const perGroup = `{__name__=~"ottla_group_.+", __name__!="ottla_group_dead_letters_total", group!=""}`
	t.awaitValue("max(count by (__name__, group, topic) ("+perGroup+"))", 1)
	brokers := t.query("count by (instance) (" + perGroup + ")")
	t.Logf("each series comes from one broker; brokers with such series: %d", len(brokers))
}

// addLags adds the lags in the tables of a tool's output to sums.
func addLags(sums map[subscription]int, out string) error {
	column := -1
	for line := range strings.Lines(out) {
		fields := strings.Fields(line)
		switch {
		case len(fields) == 0:
			column = -1
		case fields[0] == "GROUP":
			column = slices.IndexFunc(fields, func(name string) bool { return strings.HasSuffix(name, "LAG") })
		case column >= 0 && column < len(fields):
			lag, err := strconv.Atoi(fields[column])
			if err != nil {
				return err
			}
			sums[subscription{fields[0], fields[1]}] += lag
		}
	}
	return nil
}

// checkTopicSeries must run before a broker is killed, which resets its counters.
func (t *trial) checkTopicSeries() {
	t.awaitValue(`sum(ottla_topic_records_in_total{topic="orders"})`, partitions*recordsPerPartition)
	size := t.awaitSamples(`sum(ottla_topic_bytes_in_total{topic="orders"}) > 0`)[0].value()
	t.awaitValue(`sum(ottla_topic_size_bytes{topic="orders"})`, int(size))
	t.Logf("topic orders has received %d records, and stores their %.0f bytes", partitions*recordsPerPartition, size)
}
