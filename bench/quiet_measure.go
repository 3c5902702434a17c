package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/internal/base/timing"
)

const (
	// writeInterval is the time between two of the writes whose latency is measured.
	writeInterval = 5 * time.Millisecond
	// rateShareMin is the share of the offered requests that a broker must serve.
	rateShareMin = 0.9
	// responseWaitMax limits the wait for the last responses of a run.
	responseWaitMax = 30 * time.Second
)

var errNoResponse = errors.New("no response arrived")

// observation describes one run of a crowd. The processor time and the writes have separate windows, because the writes
// would cost the broker more than a small crowd does.
type observation struct {
	ramp, counted, writing time.Duration // the consecutive parts of the run
	pids                   []int         // of the brokers
	isJVM                  bool
	counting               func() // called when the counted part starts
}

// measure runs the crowd once. It fails if a response has an error.
func (c *crowd) measure(ctx context.Context, o observation) (s results.Sample, err error) {
	// Disable garbage collection, which would delay the writes. The run is short, so its garbage fits in memory.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	runtime.GC()
	ctx, cancel := context.WithTimeoutCause(ctx, o.ramp+o.counted+o.writing+responseWaitMax,
		fmt.Errorf("responses are missing %s after the end of the load", responseWaitMax))
	defer cancel()
	running, stop := context.WithCancel(ctx)
	defer stop()
	start := time.Now()
	var elapsed time.Duration
	parts := []func(context.Context) error{
		func(ctx context.Context) error {
			defer stop()
			return c.send(ctx, running, start)
		},
		func(ctx context.Context) (err error) {
			defer stop()
			s, err = c.observe(ctx, o, start)
			elapsed = time.Since(start)
			return err
		},
	}
	if c.fed {
		parts = append(parts, func(ctx context.Context) error {
			_, err := c.write(ctx, c.topic, c.period, smallBytes, func(int) bool { return running.Err() == nil })
			return err
		})
	}
	err = each(ctx, parts, func(ctx context.Context, part func(context.Context) error) error { return part(ctx) })
	c.pause(elapsed)
	if err == nil && s.Values[rate.Name] == 0 {
		err = fmt.Errorf("%w in %s", errNoResponse, o.counted)
	}
	return s, err
}

// observe measures the brokers while the crowd runs.
func (c *crowd) observe(ctx context.Context, o observation, start time.Time) (s results.Sample, err error) {
	if !timing.Sleep(ctx, time.Until(start.Add(o.ramp))) {
		return s, context.Cause(ctx)
	}
	o.counting()
	before, err := o.processorTime()
	if err != nil {
		return s, err
	}
	began := time.Now()
	responses := c.responses.Load()
	if !timing.Sleep(ctx, o.counted) {
		return s, context.Cause(ctx)
	}
	took := time.Since(began)
	responses = c.responses.Load() - responses
	after, err := o.processorTime()
	if err != nil {
		return s, err
	}
	s = values(map[string]float64{rate.Name: float64(responses) / took.Seconds()})
	if responses > 0 {
		s.Values[requestCPU.Name] = (after - before).Seconds() * 1e6 / float64(responses)
	}
	for _, pid := range o.pids {
		used, err := bed.ReadMemory(pid)
		if err != nil {
			return s, err
		}
		s.Values[memory.Name] += used.Resident
	}
	writes := int(o.writing / writeInterval)
	acked, err := c.write(ctx, c.writeTopic, writeInterval, latencyRecordBytes, func(i int) bool { return i < writes })
	if err == nil {
		quantiles(s.Values, "write", acked)
	}
	return s, err
}

// processorTime returns the time that the brokers have used. It omits a JVM's compilers, because even the little that
// they do after the warm-up would be much of the cost of a small crowd.
func (o observation) processorTime() (sum time.Duration, err error) {
	for _, pid := range o.pids {
		used, err := bed.ExactCPU(pid)
		if err != nil {
			return 0, err
		}
		sum += used
		if o.isJVM {
			compilers, err := bed.CompilerCPU(pid)
			if err != nil {
				return 0, err
			}
			sum -= compilers
		}
	}
	return sum, nil
}

// write sends a record in each interval while more, which gets the record's number, reports true. It does not wait for
// a response before the next record. It returns the times from the scheduled sends to the acknowledgements.
func (c *crowd) write(
	ctx context.Context, topic string, interval time.Duration, size int, more func(int) bool,
) (latencies, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var (
		left  sync.WaitGroup
		acked latencies // The client runs one callback at a time.
	)
	start := time.Now()
	value := make([]byte, size)
	for i := 0; more(i) && ctx.Err() == nil; i++ {
		due := start.Add(time.Duration(i) * interval)
		sleepUntil(ctx, due)
		left.Add(1)
		c.producer.Produce(ctx, &kgo.Record{Topic: topic, Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				cancel(err)
			}
			acked = append(acked, time.Since(due))
			left.Done()
		})
	}
	if err := wait(ctx, &left); err != nil {
		return nil, err
	}
	return acked, context.Cause(ctx)
}

// checkRate fails if the broker has served too few of the requests that the clients offer.
func (l quietLoad) checkRate(served float64) error {
	offered := float64(l.clients) / l.period.Seconds()
	if served < rateShareMin*offered {
		return fmt.Errorf("the broker served %.0f requests a second, but the clients offer %.0f", served, offered)
	}
	return nil
}
