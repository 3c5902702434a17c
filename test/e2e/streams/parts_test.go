//go:build e2e

package streams

import (
	"fmt"
	"slices"
	"strings"

	"ottla/test/harness"
)

// brokerSettings make a killed instance lose its tasks and its transaction soon.
var brokerSettings = []string{
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "auto.create.topics.enable=false",
	"group.streams.min.session.timeout.ms=6000", "group.streams.session.timeout.ms=6000",
	"group.streams.min.heartbeat.interval.ms=300", "group.streams.heartbeat.interval.ms=300",
	"group.streams.initial.rebalance.delay.ms=0", "group.initial.rebalance.delay.ms=0",
	"transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
}

const inMemory = "dsl.store.suppliers.class=org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers"

// startBrokers starts a single broker, or a cluster with a volume for each of n brokers.
func (t *trial) startBrokers(n int) *harness.Cluster {
	c := &harness.Cluster{Binary: t.Binary, Dir: t.Dir}
	t.Cleanup(func() { _ = c.Close() }) // closeBrokers reports crashes.
	for id := 1; id <= n; id++ {
		settings := brokerSettings
		if n > 1 {
			c.Store = t.File("store")
			settings = append(slices.Clone(settings), fmt.Sprint("store.volumes=", n), fmt.Sprint("node.id=", id))
		}
		_, err := c.Add(t.Ctx, settings...)
		t.Must(err)
	}
	if n > 1 {
		ctx, cancel := t.Step()
		defer cancel()
		t.Must(harness.AwaitSpread(ctx, c.Brokers, n))
	}
	return c
}

func (t *trial) closeBrokers(c *harness.Cluster) { t.Must(c.Close()) }

// startAll starts both instances, and waits until they work.
func (a *app) startAll(state string) {
	for i := range a.instances {
		a.start(i, fmt.Sprint(state, i))
	}
	a.awaitStable(2)
	a.awaitProgress()
	a.Logf("two instances run %d active and %d standby tasks", tasks, tasks)
}

// killInstance kills an instance, and waits until the other one has taken over.
func (a *app) killInstance(i int) {
	a.instances[i].Kill()
	a.awaitStable(1)
	a.awaitProgress()
	a.Logf("killed instance %d; the other one runs all tasks", i)
}

// killRounds kills an instance and the group's coordinator in each round. The coordinator dies while the instance
// returns, which in every other round has lost its state.
func (a *app) killRounds(c *harness.Cluster, n int) {
	for round := range n {
		i := round % len(a.instances)
		a.killInstance(i)
		coordinator := 0
		if len(c.Brokers) > 1 {
			coordinator = int(a.awaitStable(1).Coordinator) - 1
		}
		a.start(i, fmt.Sprint("state", i, strings.Repeat("-new", round%2*round)))
		c.Brokers[coordinator].Kill()
		if len(c.Brokers) > 1 {
			a.awaitProgress() // Another broker must take over.
		}
		a.Must(c.Relaunch(coordinator))
		a.awaitStable(2)
		a.awaitProgress()
		a.Logf("killed and restarted the coordinator at %s; the instance is back", c.Brokers[coordinator].Address)
	}
}

func short(t *trial) {
	c := t.startBrokers(1)
	a := t.newApp(c.Addresses()...)
	a.settings = append(a.settings, inMemory, "transaction.timeout.ms=6000")
	stop := a.feed()
	a.startAll("state")
	a.instances[0].Kill()
	a.Must(c.Relaunch(0))
	a.awaitStable(1)
	a.Logf("killed an instance and the broker; the other instance runs all tasks")
	stop()
	a.verify()
	t.closeBrokers(c)
}

func single(t *trial) {
	c := t.startBrokers(1)
	a := t.newApp(c.Addresses()...)
	stop := a.feed()
	a.startAll("state")
	a.killRounds(c, *rounds)
	a.expect("ottla group describe "+group, a.ottla("group", "describe", group), "type streams", "instance1:80")
	a.tool("--describe --members --group "+group, "ACTIVE:", "STANDBY:")
	stop()
	a.verify()
	a.awaitEmpty()
	a.tool("--list --state", group, "Empty")

	// An empty group changes to the classic protocol and back, and continues at its offsets.
	for _, protocol := range []string{"classic", "streams"} {
		a.settings = []string{"group.protocol=" + protocol, "session.timeout.ms=6000"}
		stop = a.feed()
		a.start(0, "state0")
		a.Await("a member", func() error { return a.hasType(protocol, "Stable") })
		stop()
		a.Logf("the group has the type %s", protocol)
		a.verify()
		a.awaitEmpty()
	}
	a.tool("--reset-offsets --all-input-topics --to-earliest --execute --group "+group, orders)
	a.tool("--delete --delete-all-internal-topics --group "+group, "was successful")
	left := a.ottla("topic", "list") + a.ottla("group", "list")
	if strings.Contains(left, "changelog") || strings.Contains(left, "streams") {
		t.Fatalf("the deletion has left:\n%s", left)
	}
	t.closeBrokers(c)
}

func (a *app) hasType(kind, state string) error {
	if list := a.ottla("group", "list", "--state", state); !strings.Contains(list, kind) {
		return fmt.Errorf("no group of type %q is %s: %s", kind, state, list)
	}
	return nil
}

// awaitEmpty waits until the last member has left, or its session has ended.
func (a *app) awaitEmpty() {
	a.Await("an empty group", func() error { return a.hasType(group, "Empty") })
}

// tool runs Kafka's kafka-streams-groups.sh.
func (a *app) tool(args string, texts ...string) {
	command := a.java("error", "org.apache.kafka.tools.streams.StreamsGroupCommand",
		"--bootstrap-server", a.bootstrap(), "--timeout", "60000")
	a.expect("kafka-streams-groups.sh "+args, a.CombinedOutput(append(command, strings.Fields(args)...)...), texts...)
}

func cluster(t *trial) {
	c := t.startBrokers(3)
	a := t.newApp(c.Addresses()...)
	stop := a.feed()
	a.startAll("state")
	a.killRounds(c, *rounds)
	stop()
	a.verify()
	t.closeBrokers(c)
}

func migrate(t *trial) {
	kafka, err := harness.StartKafka(t.Ctx, harness.KafkaOptions{
		Version:  *version,
		Dir:      t.File("kafka"),
		Settings: slices.Concat(harness.KafkaSmall, brokerSettings),
		JVM:      []string{"-Xmx320m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"},
	})
	t.Must(err)
	t.Cleanup(kafka.Kill)
	c := t.startBrokers(1)
	run := func(args ...string) string {
		flags := []string{"--topics", group + ".*", "-b", c.Addresses()[0]}
		return t.CombinedOutput(slices.Concat([]string{t.Binary, "migrate"}, args, flags)...)
	}
	a := t.newApp(kafka.Address)
	stop := a.feed()
	a.startAll("kafka-state")
	t.expect("ottla migrate start", run("start", "--from", kafka.Address), "changelog", "repartition")
	a.awaitProgress()
	for _, p := range a.instances {
		p.Kill() // This usually leaves transactions open, for which finish must wait.
	}
	stop()
	t.expect("ottla migrate finish", run("finish", "--timeout", waitMax.String()))
	kafka.Kill()
	t.Logf("%d orders were written to Kafka", a.ordered.Load())

	a.client.Close()
	a.connect(c.Addresses()...)
	stop = a.feed()
	a.startAll("state") // The standby tasks prove that the group's setting was copied.
	a.killRounds(c, 1)
	stop()
	a.verify()
	t.closeBrokers(c)
}
