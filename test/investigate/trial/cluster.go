package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/harness"
)

const (
	brokers   = 3
	heap      = "128m"
	heapBytes = 128 << 20
	// changeMax limits the wait for a change of the cluster, such as a broker's start.
	changeMax = 4 * time.Minute
)

var settings = slices.Concat(harness.KafkaSmall, []string{
	"offsets.topic.replication.factor=3", "offsets.topic.num.partitions=6",
	"transaction.state.log.replication.factor=3", "transaction.state.log.num.partitions=6",
	"transaction.state.log.min.isr=2", "min.insync.replicas=2",
	"broker.session.timeout.ms=30000",    // Keep a frozen broker in the metadata long enough to scan it.
	"auto.leader.rebalance.enable=false", // Prevent leader changes during a scan.
	// Remove a deleted topic's files quickly, because its producer entries stay on the heap until the files are gone.
	"log.segment.delete.delay.ms=1000",
	"log.index.size.max.bytes=65536",
	"offsets.load.buffer.size=1048576", "transaction.state.log.load.buffer.size=1048576",
})

// A cluster is three Kafka brokers. Broker 1 is also the controller. The test measures the heap of broker 2, and
// freezes and kills broker 3.
type cluster struct {
	brokers  []*harness.Kafka
	client   *kgo.Client
	admin    *kadm.Client
	metadata atomic.Pointer[kmsg.MetadataResponse] // the result of the last successful refresh
}

// startCluster starts the brokers and waits until all are ready. The caller must call kill, even after an error.
func startCluster(ctx context.Context, dir string) (c *cluster, err error) {
	c = new(cluster)
	controller := ""
	for id := 1; id <= brokers; id++ {
		home := filepath.Join(dir, fmt.Sprint("broker-", id))
		k, err := harness.NewKafka(ctx, harness.KafkaOptions{
			ID:         id,
			Dir:        home,
			Controller: controller,
			Settings:   settings,
			// With these limits, the OutOfMemoryError comes when the old generation is full, and not after many minutes
			// of futile collections.
			JVM: []string{"-Xms" + heap, "-Xmx" + heap, "-Xmn20m", "-XX:TieredStopAtLevel=1", "-XX:+UseParallelGC",
				"-XX:ParallelGCThreads=1", "-XX:GCTimeLimit=5", "-XX:GCHeapFreeLimit=99", "-XX:+ExitOnOutOfMemoryError",
				"-XX:+HeapDumpOnOutOfMemoryError", "-XX:HeapDumpPath=" + filepath.Join(home, dumpFile)},
		})
		if err != nil {
			return c, err
		}
		c.brokers = append(c.brokers, k)
		controller = k.Controller
		if err := k.Launch(ctx); err != nil {
			return c, err
		}
	}
	if c.client, err = kgo.NewClient(c.seeds(), kgo.ClientID("trial")); err != nil {
		return c, err
	}
	c.admin = kadm.NewClient(c.client)
	return c, c.awaitBrokers(ctx, brokers)
}

func (c *cluster) seeds() kgo.Opt { return kgo.SeedBrokers(c.brokers[0].Address, c.brokers[1].Address) }

func (c *cluster) kill() {
	for _, k := range c.brokers {
		k.Kill()
	}
	if c.client != nil {
		c.client.Close()
	}
}

// refresh fetches and caches the cluster's metadata. It avoids broker 3, which the test may have frozen.
func (c *cluster) refresh(ctx context.Context) (m *kmsg.MetadataResponse, err error) {
	for _, seed := range c.client.SeedBrokers() {
		if m, err = kmsg.NewPtrMetadataRequest().RequestWith(ctx, seed); err == nil {
			c.metadata.Store(m)
			return m, nil
		}
	}
	return nil, err
}

// partitions returns the partitions of a topic from the cached metadata.
func (c *cluster) partitions(topic string) []kmsg.MetadataResponseTopicPartition {
	for _, t := range c.metadata.Load().Topics {
		if *t.Topic == topic {
			return t.Partitions
		}
	}
	return nil
}

// awaitBrokers waits until n brokers are listed, and each partition has that many replicas in sync.
func (c *cluster) awaitBrokers(ctx context.Context, n int) error {
	return retry(ctx, changeMax, func(ctx context.Context) error {
		m, err := c.refresh(ctx)
		if err != nil {
			return err
		}
		if len(m.Brokers) != n {
			return fmt.Errorf("the cluster lists %d brokers, want %d", len(m.Brokers), n)
		}
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if len(p.ISR) != n {
					return fmt.Errorf("%s-%d has %d replicas in sync, want %d", *t.Topic, p.Partition, len(p.ISR), n)
				}
			}
		}
		return nil
	})
}

// restart stops a broker if it runs, starts it, and returns when it leads its partitions again.
func (c *cluster) restart(ctx context.Context, k *harness.Kafka) error {
	if k.Alive() {
		if err := k.Stop(ctx); err != nil {
			return err
		}
	}
	if err := k.Start(ctx); err != nil {
		return err
	}
	if err := c.awaitBrokers(ctx, brokers); err != nil {
		return err
	}
	return retry(ctx, changeMax, func(ctx context.Context) error {
		m, err := c.refresh(ctx)
		if err != nil {
			return err
		}
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if p.Leader != p.Replicas[0] {
					_, err := c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
					return errors.Join(err, fmt.Errorf("%s-%d lacks its preferred leader", *t.Topic, p.Partition))
				}
			}
		}
		return nil
	})
}

// addPartitions increases a topic's partition count to n.
func (c *cluster) addPartitions(ctx context.Context, topic string, n int) error {
	response, err := c.admin.UpdatePartitions(ctx, n, topic)
	return errors.Join(err, response.Error())
}

// expirations returns the seconds for which broker 2 keeps an idle producer, transactional id and consumer group.
func (c *cluster) expirations(ctx context.Context) (producer, id, group float64, err error) {
	resources, err := c.admin.DescribeBrokerConfigs(ctx, 2)
	if err != nil {
		return 0, 0, 0, err
	}
	read := func(key string) float64 {
		for _, config := range resources[0].Configs {
			if n, err := strconv.ParseFloat(config.MaybeValue(), 64); err == nil && config.Key == key {
				return n
			}
		}
		err = errors.Join(err, resources[0].Err, fmt.Errorf("broker 2 does not report %s", key))
		return 0
	}
	producer = read("producer.id.expiration.ms") / 1000
	id = read("transactional.id.expiration.ms") / 1000
	group = read("offsets.retention.minutes") * 60
	return producer, id, group, err
}

// histogram saves a class histogram of a broker in file, and returns its live bytes and producer entries.
func histogram(ctx context.Context, k *harness.Kafka, file string) (bytes, entries float64, err error) {
	out, err := exec.CommandContext(ctx, "jcmd", "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC",
		strconv.Itoa(k.Pid()), "GC.class_histogram").Output()
	if err != nil {
		return 0, 0, fmt.Errorf("failed to take a histogram of broker %d: %w\n%s", k.ID, err, out)
	}
	for line := range strings.Lines(string(out)) {
		switch f := strings.Fields(line); {
		case len(f) == 3 && f[0] == "Total":
			bytes, err = strconv.ParseFloat(f[2], 64)
		case len(f) >= 4 && strings.HasSuffix(f[3], ".ProducerStateEntry"):
			entries, err = strconv.ParseFloat(f[1], 64)
		}
		if err != nil {
			return 0, 0, err
		}
	}
	if bytes == 0 {
		return 0, 0, fmt.Errorf("the histogram of broker %d has no total:\n%s", k.ID, out)
	}
	dated := fmt.Appendf(nil, "%s\n%s", time.Now().UTC().Format(time.DateTime), out)
	return bytes, entries, os.WriteFile(file, dated, 0o644)
}

// awaitDeath returns the first broker that runs out of memory, once it has written its heap dump. It kills the others,
// whose garbage collectors would saturate the processors.
func (c *cluster) awaitDeath(ctx context.Context) (*harness.Kafka, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*changeMax)
	defer cancel()
	var first atomic.Pointer[harness.Kafka]
	var watchers sync.WaitGroup
	failures := make([]error, len(c.brokers))
	for i, k := range c.brokers {
		watchers.Go(func() {
			_, failures[i] = k.Await(ctx, "Dumping heap")
			if failures[i] == nil && first.CompareAndSwap(nil, k) {
				for _, other := range c.brokers {
					if other != k {
						other.Kill()
					}
				}
			}
		})
	}
	watchers.Wait()
	dead := first.Load()
	if dead == nil {
		return nil, errors.Join(failures...)
	}
	_, err := dead.Await(ctx, "Terminating due to java.lang.OutOfMemoryError")
	dead.Kill()
	return dead, err
}
