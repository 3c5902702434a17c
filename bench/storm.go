package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/internal/base/timing"
	"ottla/internal/investigate/storm"
)

const mib = 1 << 20

// stormOf returns the options for a storm (a flood of single-use producers) on an existing topic. The storm runs for
// the given duration, with no limit on producers or bytes.
func stormOf(k *bed.Broker, topic string, duration time.Duration) storm.Options {
	o := storm.Defaults()
	o.Bootstrap = []string{k.Addr}
	o.BrokerPID = k.PID()
	o.Topic = topic
	o.ReuseTopic = true
	o.MaxProducers = math.MaxInt64
	o.MaxBytes = math.MaxInt64
	o.MaxDuration = duration
	return o
}

// storm returns a load of single-use producers, whose batches contain one record of 100 bytes.
func (b *bench) storm(partitions int, mode storm.Mode) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		err = withTopic(ctx, k, partitions, func(topic string) error {
			o := stormOf(k, topic, b.seconds(2))
			o.Mode = mode
			o.Partitions = partitions
			if mode == storm.Wide {
				o.Connections = 4
			}
			first, err := b.takeReading(k, 0)
			if err != nil {
				return err
			}
			done, err := storm.Run(ctx, o, nil)
			last, errReading := b.takeReading(k, 0)
			if err := errors.Join(err, errReading); err != nil {
				return err
			}
			l := done.Loads[0]
			s = last.withCores(first, map[string]float64{"rate": l.PushesPerSecond, "p99": l.Latency.P99})
			for _, p := range done.Processes {
				s.Values["cpu-each"] = p.CPUSeconds * 1e6 / float64(l.Pushes)
			}
			return nil
		})
		return s, err
	}
}

// bystander returns a load that measures the latency of a steady producer, which writes a record every 5 ms, while
// single-use producers arrive at the given rate.
func (b *bench) bystander(rate float64) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		err = withTopic(ctx, k, 1, func(topic string) error {
			o := stormOf(k, topic, b.seconds(4))
			o.Rate = rate
			o.Probe = 5 * time.Millisecond
			if rate == 0 {
				o.MaxProducers = 0
			}
			done, err := storm.Run(ctx, o, nil)
			if err != nil {
				return err
			}
			s = values(map[string]float64{"p99": done.Probe.P99})
			if rate > 0 {
				s.Values[stormMedian.Name] = done.Loads[0].Latency.P50
				s.Values[stormP99.Name] = done.Loads[0].Latency.P99
			}
			return nil
		})
		return s, err
	}
}

const (
	// deadlyHeap is small, so that Kafka runs out of memory within two minutes.
	deadlyHeap = "256m"
	// deadlyPartitions is the number of partitions that each producer writes to.
	deadlyPartitions = 1000
	deadlySilence    = 30 * time.Second
)

// deadly floods the broker with single-use producers, and records its memory use for the chart in the README. It stops
// after two minutes, or when the broker has not responded for 30 seconds.
func (b *bench) deadly(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
	const topic = storm.TopicPrefix + "deadly"
	if err := k.CreateTopic(ctx, topic, deadlyPartitions); err != nil {
		return s, err
	}
	o := stormOf(k, topic, b.seconds(120))
	o.Mode = storm.Wide
	o.Partitions = deadlyPartitions
	o.Connections = 4
	o.RecordBytes = 16
	o.Stall = deadlySilence
	done, err := storm.Run(ctx, o, func(p storm.Progress) {
		if p.Phase == storm.PhaseStorm && p.RSSBytes > 0 {
			s.Curve = append(s.Curve, [2]float64{float64(p.Entries), float64(p.RSSBytes) / mib})
		}
	})
	if err != nil && !errors.Is(err, storm.ErrStopped) {
		return s, err
	}
	s.Values = map[string]float64{"entries": float64(done.Loads[0].Entries)}
	s.Texts = map[string]string{"end": fmt.Sprintf("answers after %.0f s", done.Seconds)}
	if err != nil {
		lastResponse := time.Duration(done.Seconds*float64(time.Second)) - deadlySilence
		s.Texts["end"] = fmt.Sprintf(results.Silent+" after %.0f s", lastResponse.Seconds())
		// A broker can also fall silent for other reasons, so only its JVM can confirm that the heap is full.
		s.Texts["cause"] = "none"
		if k.RanOutOfMemory() {
			s.Texts["cause"] = "OutOfMemoryError"
		}
	}
	for _, p := range done.Processes {
		s.Values["rss"] = float64(p.RSSAfter) / mib
	}
	return s, nil
}

const (
	retriedProducers = 1000
	retriedBatches   = 5 * retriedProducers
)

// remembered returns a load that fills a broker with n single-use producers or transactional ids. It measures memory,
// restart times, and whether the broker detects retried batches as duplicates after a restart.
func (b *bench) remembered(n int64, mode storm.Mode) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		const topic = storm.TopicPrefix + "remembered"
		if err := k.CreateTopic(ctx, topic, 1); err != nil {
			return s, err
		}
		n := b.number(n)
		o := stormOf(k, topic, time.Hour)
		o.Mode = mode
		o.MaxProducers = n
		o.RecordBytes = 0
		if _, err := storm.Run(ctx, o, nil); err != nil {
			return s, err
		}
		s = values(map[string]float64{})
		usage, err := k.Usage()
		if err != nil {
			return s, err
		}
		s.Values["rss"] = float64(usage.RSSBytes) / mib
		samples := map[string]time.Duration{"known": 0, "known-old": -48 * time.Hour}
		for name, ahead := range samples {
			o := stormOf(k, topic, time.Minute)
			o.MaxProducers = retriedProducers
			o.RetrySample = retriedProducers
			o.Batches = 5
			o.Ahead = ahead
			o.SampleOut = k.Data + "." + name
			o.Keep = true
			if _, err := storm.Run(ctx, o, nil); err != nil {
				return s, err
			}
		}
		if err := k.Stop(ctx); err != nil {
			return s, err
		}
		if s.Values["restart"], err = timeRestart(ctx, k, topic); err != nil {
			return s, err
		}
		for name := range samples {
			o := storm.Defaults()
			o.Bootstrap = []string{k.Addr}
			o.Retry = k.Data + "." + name
			done, err := storm.Run(ctx, o, nil)
			if err != nil {
				return s, err
			}
			s.Values[name] = float64(done.Retry.Exact) * 100 / retriedBatches
			s.Values[name+"-twice"] = float64(done.Retry.Duplicated) * 100 / retriedBatches
		}
		k.Kill()
		s.Values["killed"], err = timeRestart(ctx, k, topic)
		return s, err
	}
}

// timeRestart starts a stopped broker, and returns the seconds until a partition accepts a record.
func timeRestart(ctx context.Context, k *bed.Broker, topic string) (seconds float64, err error) {
	if err := k.Start(ctx); err != nil {
		return 0, err
	}
	began := time.Now()
	c, err := kgo.NewClient(kgo.SeedBrokers(k.Addr), kgo.DefaultProduceTopic(topic),
		kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))
	if err != nil {
		return 0, err
	}
	defer c.Close()
	err = c.ProduceSync(ctx, &kgo.Record{}).FirstErr()
	return (k.Ready + time.Since(began)).Seconds(), err
}

// partitions returns a load that creates a topic with n partitions, measures the idle broker, and times a restart.
func (b *bench) partitions(n int64) load {
	return func(ctx context.Context, k *bed.Broker) (results.Sample, error) {
		const topic = "many"
		n := int(b.number(n))
		s := values(map[string]float64{"start": k.Ready.Seconds()})
		began := time.Now()
		if err := k.CreateTopic(ctx, topic, n); err != nil {
			return s, err
		}
		s.Values["create"] = time.Since(began).Seconds()
		timing.Sleep(ctx, b.seconds(5))
		before, err := k.Usage()
		if err != nil {
			return s, err
		}
		rest := b.seconds(5)
		timing.Sleep(ctx, rest)
		after, err := k.Usage()
		if err != nil {
			return s, err
		}
		s.Values["rss"] = float64(after.RSSBytes) / mib
		s.Values["idle"] = 100 * (after.CPU - before.CPU).Seconds() / rest.Seconds()
		if err := k.Stop(ctx); err != nil {
			return s, err
		}
		if err := k.Start(ctx); err != nil {
			return s, err
		}
		began = time.Now()
		err = awaitEnds(ctx, k, topic, n)
		s.Values["restart"] = (k.Ready + time.Since(began)).Seconds()
		return s, err
	}
}

// residentMemory reads the current resident memory of a broker.
func residentMemory(_ context.Context, k *bed.Broker) (results.Sample, error) {
	usage, err := k.Usage()
	return values(map[string]float64{"rss": float64(usage.RSSBytes) / mib}), err
}
