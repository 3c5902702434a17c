package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ottla/bench/bed"
	"ottla/bench/results"
)

// Kafka is warmed up for a load once the results have stopped improving and the JVM has stopped compiling. Neither
// condition suffices alone: noise can hide a slow improvement in the results, and the heap and caches can still be
// growing after compilation has stopped.
const (
	settleRuns        = 2    // the last settleRuns warm-up runs are compared with the settleRuns before them
	settleGainMax     = 1.10 // warm-up continues while the results improve by more than this factor
	settleCompilerMax = 0.05 // the share of a core that the JIT compilers may use in the latest runs
	settleMax         = 3 * time.Minute
	settleFailuresMax = 3
)

// warm repeats a load on Kafka until the results stop improving and the JIT compilers are idle. These runs are recorded
// as round 0.
//
// For Kafka with fsync, it waits only for the compilers, because the same JVM has just been warmed up without fsync.
func (b *bench) warm(ctx context.Context, s section, r row, k *bed.Broker) error {
	var runs []results.Sample // the successful runs
	failures := 0
	for began := time.Now(); ctx.Err() == nil; {
		before, err := k.CompilerCPU()
		if err != nil {
			return err
		}
		b.record(ctx, s.Name, r, k, 0)
		last := &b.run.Samples[len(b.run.Samples)-1]
		if last.Note != "" { // Retry a failed run, because a cold broker may be too slow to yield a result.
			failures++
			if failures == settleFailuresMax || !k.Alive() {
				break
			}
			continue
		}
		after, err := k.CompilerCPU()
		if err != nil {
			return err
		}
		last.CompilerSeconds = (after - before).Seconds()
		runs = append(runs, *last)
		if compiled(runs) && (k.Kind == results.KafkaFsync || steady(runs, s.Metrics)) {
			break
		}
		if time.Since(began) > settleMax {
			last.Note = fmt.Sprintf("the load had not settled after %v", settleMax)
			break
		}
	}
	return ctx.Err()
}

// compiled reports whether the JVM's compilers were almost idle during the last runs.
func compiled(runs []results.Sample) bool {
	var compiler, elapsed float64
	for _, s := range runs[max(len(runs)-settleRuns, 0):] {
		compiler += s.CompilerSeconds
		elapsed += s.Seconds
	}
	return compiler <= settleCompilerMax*elapsed
}

// steady reports whether the last runs were no better than those before them. It ignores the 99th percentiles, because
// a single pause can dominate them.
func steady(runs []results.Sample, metrics []results.Metric) bool {
	n := len(runs)
	if n < 2*settleRuns {
		return false
	}
	for _, m := range metrics {
		if slices.Contains([]results.Metric{ackP99, readP99, writeP99, p99}, m) {
			continue
		}
		var earlier, later float64
		for i := range settleRuns {
			earlier += runs[n-1-settleRuns-i].Values[m.Name]
			later += runs[n-1-i].Values[m.Name]
		}
		rose := m.Better == results.Higher && later > settleGainMax*earlier
		fell := m.Better == results.Lower && earlier > settleGainMax*later
		if rose || fell {
			return false
		}
	}
	return true
}
