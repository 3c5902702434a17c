package main

import (
	"context"
	"fmt"
	"time"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/internal/investigate/storm"
)

const (
	entriesPartitions = 200
	entriesSteps      = 10
)

// entriesMetrics returns the metrics of the benchmark that fills a broker with producer state. The fill is divided into
// ten steps, and each step reports its rate and its processor time.
func entriesMetrics() (metrics []results.Metric) {
	for step := 1; step <= entriesSteps; step++ {
		title := fmt.Sprintf("from %d to %d %%", (step-1)*100/entriesSteps, step*100/entriesSteps)
		metrics = append(metrics,
			results.Metric{Name: fmt.Sprint("rate-", step), Title: title, Unit: rate.Unit, Better: results.Higher},
			results.Metric{
				Name:   fmt.Sprint("cpu-", step),
				Title:  title,
				Unit:   cpuEach.Unit,
				Better: results.Lower,
				Detail: true,
			})
	}
	kept := results.Metric{Name: "kept", Title: "the last rate divided by the first", Better: results.Higher}
	return append(metrics, kept, memory)
}

// entries returns a load that creates n producer entries, and measures whether the broker slows down as they
// accumulate. An entry is the state of one producer id on one partition.
func (b *bench) entries(n int64) load {
	return func(ctx context.Context, k *bed.Broker) (results.Sample, error) {
		const topic = storm.TopicPrefix + "entries"
		s := values(map[string]float64{})
		if err := k.CreateTopic(ctx, topic, entriesPartitions); err != nil {
			return s, err
		}
		o := stormOf(k, topic, time.Hour)
		o.Mode = storm.Wide
		o.Partitions = entriesPartitions
		o.Connections = 4
		o.RecordBytes = 16
		o.MaxProducers = b.number(n) / entriesPartitions / entriesSteps
		o.Keep = true
		for step := 1; step <= entriesSteps; step++ {
			first, err := b.takeReading(k, 0)
			if err != nil {
				return s, err
			}
			done, err := storm.Run(ctx, o, nil)
			if err != nil {
				return s, err
			}
			last, err := b.takeReading(k, done.Loads[0].Entries)
			if err != nil {
				return s, err
			}
			perSecond := float64(last.records) / last.at.Sub(first.at).Seconds()
			each := float64((last.cpu - first.cpu).Microseconds()) / float64(last.records)
			s.Values[fmt.Sprint("rate-", step)] = perSecond
			s.Values[fmt.Sprint("cpu-", step)] = each
			s.Values["kept"] = perSecond / s.Values["rate-1"]
			fmt.Fprintf(b.out, "step %d of %d: %.0f entries a second, %.1f µs each\n", step, entriesSteps, perSecond, each)
		}
		usage, err := k.Usage()
		s.Values[memory.Name] = float64(usage.RSSBytes) / mib
		return s, err
	}
}
