//go:build e2e

package lag

import (
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

var waitMax = flag.Duration("wait", 4*time.Minute, "the longest `time` for one step")

var brokerSettings = []string{
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "log.retention.check.interval.ms=1000",
	"group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0",
	// The application of the streams group is killed, and must remain a member.
	"group.streams.max.session.timeout.ms=1800000", "group.streams.session.timeout.ms=1800000",
}

func TestSingle(t *testing.T)   { run(t, 1, (*trial).checkGroups, (*trial).checkDeadListener) }
func TestCluster(t *testing.T)  { run(t, 3, (*trial).checkGroups, (*trial).checkDeadListener) }
func TestListener(t *testing.T) { run(t, 1, (*trial).checkDeadListener) }

// trial is one test.
type trial struct {
	*e2e.Test
	began      time.Time
	classPath  string
	cluster    *harness.Cluster
	client     *kgo.Client
	admin      *kadm.Client
	prometheus string // its address
}

func run(test *testing.T, brokers int, checks ...func(*trial)) {
	limits := e2e.Limits{Total: 5 * *waitMax, Wait: *waitMax, Poll: scrapeInterval}
	t := &trial{Test: e2e.New(test, limits), began: time.Now()}
	t.startBrokers(brokers)
	t.startPrometheus()
	for _, check := range checks {
		check(t)
	}
	t.Must(t.cluster.Close())
}

func (t *trial) checkGroups() {
	t.createGroups()
	t.compareLags()
	t.checkTopicSeries()

	t.startHealthyConsumer()
	t.startFailingQueue()
	t.startStoppedConsumer()
	t.awaitAlert(stalledAlert, stoppedGroup)
	t.killBrokerOf(stoppedGroup)
	t.awaitAlert(nearAlert, stoppedGroup)
	t.awaitAlert(lostAlert, stoppedGroup)
	t.awaitAlert(deadLettersAlert, failingGroup)
	t.checkLoss()
	t.checkPanels()
	t.compareLags()

	t.awaitAlertEnd(lostAlert, stoppedGroup)
	t.killBrokerOf(stoppedGroup)
	t.compareLags()
	t.checkAlertHistory()
}

func (t *trial) startBrokers(n int) {
	t.cluster = &harness.Cluster{Binary: t.Binary, Dir: t.Dir}
	t.Cleanup(func() { _ = t.cluster.Close() }) // run reports crashes.
	for id := 1; id <= n; id++ {
		o := harness.Options{Settings: brokerSettings}
		if n > 1 {
			t.cluster.Store = t.File("store")
			o.Settings = append(slices.Clone(o.Settings), fmt.Sprint("store.volumes=", n), fmt.Sprint("node.id=", id))
		}
		t.Must(harness.FreeAddresses(&o.HTTP))
		_, err := t.cluster.AddWith(t.Ctx, o)
		t.Must(err)
	}
	t.awaitSpread()
	t.client = t.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	t.admin = kadm.NewClient(t.client)
}

// awaitSpread waits until each broker of a cluster serves one volume.
func (t *trial) awaitSpread() {
	if n := len(t.cluster.Brokers); n > 1 {
		t.Must(harness.AwaitSpread(t.Ctx, t.cluster.Brokers, n))
	}
}

// killBrokerOf kills the broker that exports the series of a group, and starts it again. In a cluster, another broker
// must export them first.
func (t *trial) killBrokerOf(group string) {
	series := fmt.Sprintf("ottla_group_abandoned{group=%q}", group)
	instance := t.awaitSamples(series)[0].Labels["instance"]
	i := slices.IndexFunc(t.cluster.Brokers, func(b *harness.Broker) bool { return b.HTTP == instance })
	t.cluster.Brokers[i].Kill()
	t.Logf("killed the broker of group %s at %s", group, instance)
	t.awaitSamples(fmt.Sprintf("up{instance=%q} == 0", instance))
	if len(t.cluster.Brokers) > 1 {
		moved := t.awaitSamples(fmt.Sprintf("ottla_group_abandoned{group=%q, instance!=%q}", group, instance))
		t.Logf("its series now come from %s", moved[0].Labels["instance"])
	}
	t.Must(t.cluster.Relaunch(i))
	t.awaitSamples(fmt.Sprintf("up{instance=%q} == 1", instance))
	t.awaitSamples(series)
	t.Logf("the broker is back")
}

func (t *trial) newClient(options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.WithContext(t.Ctx), kgo.SeedBrokers(t.cluster.Addresses()...),
		kgo.MetadataMinAge(250*time.Millisecond))
	client, err := kgo.NewClient(options...)
	t.Must(err)
	return client
}

func (t *trial) bootstrap() string { return strings.Join(t.cluster.Addresses(), ",") }

// ottla runs a command of Ottla, whose arguments are separated by spaces.
func (t *trial) ottla(args string) string {
	return t.CombinedOutput(slices.Concat([]string{t.Binary}, strings.Fields(args), []string{"-b", t.bootstrap()})...)
}

// start starts a program that runs until the end of the trial.
func (t *trial) start(log string, args ...string) *harness.Process {
	return t.StartProcess(log, exec.CommandContext(t.Ctx, args[0], args[1:]...))
}
