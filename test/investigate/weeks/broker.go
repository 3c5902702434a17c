package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness"
)

const heapSize = "128m"

var (
	smallJVM = []string{"-Xmx" + heapSize, "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}

	entriesRow = regexp.MustCompile(`(?m)(\d+) +\d+ +\S+\.ProducerStateEntry$`)
)

func newKafka(ctx context.Context, version, dir string) (*harness.Kafka, error) {
	settings := append(slices.Clone(harness.KafkaSmall), "log.retention.ms=-1",
		"zookeeper.session.timeout.ms=60000", "broker.session.timeout.ms=60000")
	return harness.NewKafka(ctx, harness.KafkaOptions{Version: version, Dir: dir, Settings: settings, JVM: smallJVM})
}

// backdate leaves the broker running as if it had served the schedule. That takes two starts, because a broker discards
// the directories of topics that it does not know.
func (r *run) backdate(ctx context.Context) error {
	k := r.kafka
	if err := k.Start(ctx); err != nil {
		return err
	}
	if err := r.prepare(ctx); err != nil {
		return err
	}
	if err := k.Stop(ctx); err != nil {
		return err
	}
	// Without the marker of a clean shutdown, the broker rebuilds all indexes and producer snapshots.
	err := errors.Join(os.Remove(filepath.Join(k.Data, ".kafka_cleanshutdown")),
		r.plan.write(k.Data, leakingTopic, time.Now()), r.plan.write(k.Data, healthyTopic, time.Now()))
	if err != nil {
		return err
	}
	if err := k.Start(ctx); err != nil {
		return err
	}
	return r.awaitPartitions(ctx, 1)
}

// prepare chooses the schedule, creates its topics, and advances the counter of producer ids past the ids that it uses.
func (r *run) prepare(ctx context.Context) error {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(r.kafka.Address))
	if err != nil {
		return err
	}
	defer admin.Close()
	created, err := admin.CreateTopics(ctx, partitions, 1, nil, leakingTopic, healthyTopic)
	if err := errors.Join(err, created.Error()); err != nil {
		return fmt.Errorf("failed to create the topics: %w", err)
	}
	if err := r.awaitPartitions(ctx, 0); err != nil {
		return err
	}
	log, err := os.ReadFile(filepath.Join(r.kafka.Dir, "logs", "server.log"))
	if err != nil {
		return err
	}
	r.plan = newSchedule(time.Now(), !bytes.Contains(log, []byte("producer.id.expiration.ms = ")))
	return r.kafka.SkipProducerIDs(ctx, idBlock+r.plan.created(leakDays))
}

// awaitPartitions waits until the broker serves all partitions, each with at least minRecords.
func (r *run) awaitPartitions(ctx context.Context, minRecords int64) error {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(r.kafka.Address), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer admin.Close()
	return r.kafka.Poll(ctx, func() error {
		ends, err := admin.ListEndOffsets(ctx, leakingTopic, healthyTopic)
		missing := 2 * partitions
		ends.Each(func(end kadm.ListedOffset) {
			if end.Err == nil && end.Offset >= minRecords {
				missing--
			}
		})
		if missing > 0 {
			return errors.Join(fmt.Errorf("%d partitions are not ready", missing), err)
		}
		return nil
	})
}

// leak creates producers at the schedule's rate until stop is closed. Each writes one record.
func (r *run) leak(ctx context.Context, stop <-chan struct{}) error {
	ticker := time.NewTicker(r.plan.gap())
	defer ticker.Stop()
	for {
		client, err := kgo.NewClient(kgo.SeedBrokers(r.kafka.Address), kgo.DefaultProduceTopic(leakingTopic))
		if err != nil {
			return err
		}
		record, err := client.ProduceSync(ctx, kgo.StringRecord("v")).First()
		client.Close()
		if err != nil {
			return fmt.Errorf("failed to produce: %w", err)
		}
		if record.ProducerID < idBlock+r.plan.created(leakDays) {
			return fmt.Errorf("the broker has handed out producer id %d again", record.ProducerID)
		}
		select {
		case <-stop:
			return nil
		case <-ticker.C:
		}
	}
}

// countEntries returns the number of producer entries on the broker's heap.
func (r *run) countEntries(ctx context.Context) (int64, error) {
	out, err := exec.CommandContext(ctx, "jcmd", strconv.Itoa(r.kafka.Pid()), "GC.class_histogram").CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("failed to take a class histogram: %w\n%s", err, out)
	}
	return findNumber(entriesRow, out)
}

func findNumber(pattern *regexp.Regexp, text []byte) (int64, error) {
	m := pattern.FindSubmatch(text)
	if m == nil {
		return 0, fmt.Errorf("no line matches %s", pattern)
	}
	return strconv.ParseInt(string(m[1]), 10, 64)
}
