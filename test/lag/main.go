// Command lag checks the series of groups with a real Prometheus, which scrapes the brokers and evaluates the shipped
// rules at 30 times their speed.
//
//	go run ./test/lag [FLAGS] single|cluster|listener ...
//
// The lag of each kind of group must equal the one that Kafka's tools print, and each series must come from one broker.
// A consumer stops while retention approaches, and its alerts must fire in their order. Healthy groups must have none.
// In between, the broker of the stopped consumer's group is killed: a single broker restarts, and in a cluster another
// one takes over. Finally, one of the two consumers of a group ends, which must raise a warning and then the alert for
// lost records. The part listener runs only that step, and needs no JDK.
//
// It needs a JDK and Maven, and must run in the root of the repository. Unless prometheus is on the PATH, it unpacks
// Debian's package.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/harness"
)

var (
	binary  = flag.String("ottla", "bin/ottla", "the `binary` to test")
	waitMax = flag.Duration("wait", 4*time.Minute, "the longest `time` for one step")
)

// brokersOf has the number of brokers of each part.
var brokersOf = map[string]int{"single": 1, "cluster": 3, "listener": 1}

var brokerSettings = []string{
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "log.retention.check.interval.ms=1000",
	"group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0",
	// The application of the streams group is killed, and must remain a member.
	"group.streams.max.session.timeout.ms=1800000", "group.streams.session.timeout.ms=1800000",
}

func main() {
	flag.Parse()
	if flag.NArg() == 0 || slices.ContainsFunc(flag.Args(), func(name string) bool { return brokersOf[name] == 0 }) {
		fmt.Fprintln(os.Stderr, "usage: lag [FLAGS] single|cluster|listener ...")
		os.Exit(2)
	}
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	for _, name := range flag.Args() {
		ctx, cancel := context.WithTimeout(interrupted, 5**waitMax)
		t := &trial{ctx: ctx, name: name, began: time.Now()}
		t.run()
		cancel()
		t.end()
		t.must(os.RemoveAll(t.dir))
		t.logf("ok")
	}
	stop()
}

// trial is one run of a part. A failure ends the program, and leaves its directory.
type trial struct {
	ctx        context.Context
	name, dir  string
	began      time.Time
	cleanups   []func()
	classPath  string
	cluster    *harness.Cluster
	client     *kgo.Client
	admin      *kadm.Client
	prometheus string // its address
}

func (t *trial) run() {
	var err error
	t.dir, err = os.MkdirTemp("", "lag-")
	t.must(err)
	t.startBrokers()
	t.startPrometheus()
	if t.name != "listener" {
		t.checkGroups()
	}
	t.checkDeadListener()
	t.must(t.cluster.Close())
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

func (t *trial) startBrokers() {
	n := brokersOf[t.name]
	t.cluster = &harness.Cluster{Binary: *binary, Dir: t.dir}
	t.cleanups = append(t.cleanups, func() { _ = t.cluster.Close() }) // run reports crashes.
	for id := 1; id <= n; id++ {
		o := harness.Options{Settings: brokerSettings}
		if n > 1 {
			t.cluster.Store = t.file("store")
			o.Settings = append(slices.Clone(o.Settings), fmt.Sprint("store.volumes=", n), fmt.Sprint("node.id=", id))
		}
		t.must(harness.FreeAddresses(&o.HTTP))
		_, err := t.cluster.AddWith(t.ctx, o)
		t.must(err)
	}
	if n > 1 {
		t.must(harness.AwaitSpread(t.ctx, t.cluster.Brokers, n))
	}
	t.client = t.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	t.admin = kadm.NewClient(t.client)
}

// killBrokerOf kills the broker that exports the series of a group, and starts it again. In a cluster, another broker
// must export them first.
func (t *trial) killBrokerOf(group string) {
	series := fmt.Sprintf("ottla_group_abandoned{group=%q}", group)
	instance := t.awaitSamples(series)[0].Labels["instance"]
	i := slices.IndexFunc(t.cluster.Brokers, func(b *harness.Broker) bool { return b.HTTP == instance })
	t.cluster.Brokers[i].Kill()
	t.logf("killed the broker of group %s at %s", group, instance)
	t.awaitSamples(fmt.Sprintf("up{instance=%q} == 0", instance))
	if len(t.cluster.Brokers) > 1 {
		moved := t.awaitSamples(fmt.Sprintf("ottla_group_abandoned{group=%q, instance!=%q}", group, instance))
		t.logf("its series now come from %s", moved[0].Labels["instance"])
	}
	t.must(t.cluster.Relaunch(i))
	t.awaitSamples(fmt.Sprintf("up{instance=%q} == 1", instance))
	t.awaitSamples(series)
	t.logf("the broker is back")
}

func (t *trial) newClient(options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.WithContext(t.ctx), kgo.SeedBrokers(t.cluster.Addresses()...),
		kgo.MetadataMinAge(250*time.Millisecond))
	client, err := kgo.NewClient(options...)
	t.must(err)
	return client
}

func (t *trial) end() {
	for _, cleanup := range slices.Backward(t.cleanups) {
		cleanup()
	}
	t.cleanups = nil
}

func (t *trial) file(name string) string { return filepath.Join(t.dir, name) }

func (t *trial) bootstrap() string { return strings.Join(t.cluster.Addresses(), ",") }

func (t *trial) logf(format string, args ...any) {
	fmt.Printf("%s %5.1fs  %s\n", t.name, time.Since(t.began).Seconds(), fmt.Sprintf(format, args...))
}

func (t *trial) must(err error) {
	if err != nil {
		t.logf("FAILED: %v\nThe logs are in %s.", err, t.dir)
		t.end()
		os.Exit(1)
	}
}

// await repeats check until it succeeds.
func (t *trial) await(what string, check func() error) {
	ctx, cancel := context.WithTimeout(t.ctx, *waitMax)
	defer cancel()
	for err := check(); err != nil; err = check() {
		if !timing.Sleep(ctx, scrapeInterval) {
			t.must(fmt.Errorf("timed out waiting for %s: %w", what, err))
		}
	}
}

// output runs a command that must succeed.
func (t *trial) output(args ...string) string {
	ctx, cancel := context.WithTimeout(t.ctx, *waitMax)
	defer cancel()
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	if err != nil {
		t.must(fmt.Errorf("%q: %w\n%s", args, err, out))
	}
	return string(out)
}

// ottla runs a command of Ottla, whose arguments are separated by spaces.
func (t *trial) ottla(args string) string {
	return t.output(slices.Concat([]string{*binary}, strings.Fields(args), []string{"-b", t.bootstrap()})...)
}

// start starts a program that runs until the end of the trial.
func (t *trial) start(log string, args ...string) *harness.Process {
	p, err := harness.StartProcess(exec.CommandContext(t.ctx, args[0], args[1:]...), t.file(log))
	t.must(err)
	t.cleanups = append(t.cleanups, p.Kill)
	return p
}
