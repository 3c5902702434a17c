//go:build e2e

package migrate

import (
	"slices"
	"strings"

	"ottla/test/harness"
)

var (
	// fewShards are settings of every Ottla.
	fewShards = []string{"offsets.topic.num.partitions=4", "transaction.state.log.num.partitions=4",
		"group.initial.rebalance.delay.ms=0", "auto.create.topics.enable=false"}
	// cleanSoon makes compaction and retention act within a run.
	cleanSoon = []string{"log.cleaner.backoff.ms=300", "log.retention.check.interval.ms=500"}
	// keepAll keeps a target from removing records between the cut-over and the comparison.
	keepAll = []string{"log.cleaner.enable=false", "log.retention.check.interval.ms=3600000"}

	smallJVM = []string{"-Xmx320m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}
)

// single is a single Ottla broker.
type single struct {
	*side
	broker *harness.Broker
}

func (t *trial) startOttla(name string, settings ...string) *single {
	b, err := harness.Start(t.Ctx, harness.Options{
		Binary:   t.Binary,
		Data:     t.File(name),
		Log:      t.File(name + ".log"),
		Settings: slices.Concat(fewShards, settings),
	})
	t.Must(err)
	s := &single{broker: b}
	t.Cleanup(func() { s.broker.Kill() })
	s.side = t.connect(b.Address)
	return s
}

func (s *single) kill() {
	if !s.broker.Alive() {
		s.Must(s.broker.Failure("has exited by itself", s.broker.Wait()))
	}
	s.broker.Kill()
}

func (s *single) start() {
	b, err := s.broker.Restart(s.Ctx)
	s.Must(err)
	s.broker = b
}

// stopAndCheck stops the broker, and checks its data directory.
func (s *single) stopAndCheck() {
	s.Must(s.broker.Stop(s.Ctx))
	s.Logf("$ ottla check\n%s", indent(s.CombinedOutput(s.Binary, "check", s.broker.Data)))
}

func indent(text string) string {
	const margin = "         | "
	return margin + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n"+margin)
}

// launchKafka starts a Kafka broker without waiting for it.
func (t *trial) launchKafka(name string, o harness.KafkaOptions) *harness.Kafka {
	o.Dir = t.File(name)
	o.JVM = smallJVM
	o.Settings = slices.Concat(harness.KafkaSmall, cleanSoon, []string{"log.initial.task.delay.ms=1000"}, o.Settings)
	k, err := harness.NewKafka(t.Ctx, o)
	t.Must(err)
	t.Cleanup(k.Kill)
	t.Must(k.Launch(t.Ctx))
	return k
}

// connectKafka waits until the brokers serve.
func (t *trial) connectKafka(brokers ...*harness.Kafka) *side {
	var addresses []string
	for _, k := range brokers {
		t.Must(k.AwaitMetadata(t.Ctx, k.Address))
		addresses = append(addresses, k.Address)
	}
	t.Logf("Kafka %s serves at %s", brokers[0].Version, strings.Join(addresses, ","))
	return t.connect(addresses...)
}
