package faults

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/base/timing"
	"ottla/test/harness"
)

// startKafka starts Apache Kafka with a separate controller, which is never killed.
//
// A single Kafka 4.3.1 that is its own controller does not pass. After a kill, it believes for a moment that it still
// leads its partitions, resumes the transactions that it finds, and calls them complete without writing their markers.
// Its log then has "Couldn't find leader endpoint for partitions".
func (s *Servers) startKafka(ctx context.Context, version string) (addresses []string, err error) {
	var broker, controller string
	if err := harness.FreeAddresses(&broker, &controller); err != nil {
		return nil, err
	}
	create := func(role, heap string, settings ...string) (*harness.Kafka, error) {
		return harness.NewKafka(ctx, harness.KafkaOptions{
			Version: version,
			Dir:     filepath.Join(s.cluster.Dir, role),
			Address: broker,
			JVM:     []string{heap},
			Settings: slices.Concat(harness.KafkaSmall, s.Settings, settings, []string{"process.roles=" + role,
				"controller.quorum.voters=2@" + controller, "broker.session.timeout.ms=6000",
				"broker.heartbeat.interval.ms=1000"}),
		})
	}
	s.controller, err = create("controller", "-Xmx192m", "node.id=2", "listeners=CONTROLLER://"+controller)
	if err != nil {
		return nil, err
	}
	if err := s.controller.Launch(ctx); err != nil {
		return nil, err
	}
	if s.kafka, err = create("broker", "-Xmx512m", "listeners=PLAINTEXT://"+broker, abortSoon); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	return []string{broker}, s.kafka.Start(ctx)
}

// restartKafka kills the broker, and starts it when its session at the controller has expired.
func (s *Servers) restartKafka(ctx context.Context) error {
	s.kafka.Kill()
	timing.Sleep(ctx, 8*time.Second)
	return s.kafka.Start(ctx)
}
