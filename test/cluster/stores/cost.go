package main

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/investigate/measure"
	"ottla/test/cluster/flaky"
	"ottla/test/harness"
)

const (
	// processorRatioMax limits the processor time of a commit, relative to S3.
	processorRatioMax = 1.2
	warmUpCommits     = 50
)

// costValueBytes are the sizes of a commit. The small one shows the cost of a request, and the large one that of its
// checksums and copies. The large one gets a tenth of the commits, because the emulators keep all in memory.
var costValueBytes = [2]int{1000, 500_000}

// contender is a broker whose requests to its store are counted.
type contender struct {
	kind    string
	broker  *harness.Broker
	client  *kgo.Client
	counter *flaky.Proxy
}

// cost is what a contender has used for a series of commits.
type cost struct {
	requests  []int // during each commit
	processor time.Duration
}

// median leaves out the heartbeats and checkpoints that fall into some commits.
func (c cost) median() int { return slices.Sorted(slices.Values(c.requests))[len(c.requests)/2] }

func (r *run) compareCost(ctx context.Context) (missed error) {
	var all []contender
	for _, kind := range append([]string{"s3"}, r.kinds...) {
		c, err := r.startContender(ctx, kind)
		if err != nil {
			return err
		}
		all = append(all, c)
	}
	if _, err := measureCommits(ctx, all, warmUpCommits, costValueBytes[0]); err != nil {
		return err
	}
	for size, commits := range []int{r.commits, r.commits/10 + 1} {
		costs, err := measureCommits(ctx, all, commits, costValueBytes[size])
		if err != nil {
			return err
		}
		for i, c := range costs {
			ratio := c.processor.Seconds() / costs[0].processor.Seconds()
			fmt.Printf("%-5s %d commits of %d bytes: %d requests and %d µs each, %.2f times the time on S3\n",
				all[i].kind, commits, costValueBytes[size],
				c.median(), c.processor.Microseconds()/int64(commits), ratio)
			if costs[0].processor == 0 || c.median() != costs[0].median() || ratio > processorRatioMax {
				missed = fmt.Errorf("a commit must take as many requests as on S3, and at most %v times the time", processorRatioMax)
			}
		}
	}
	return missed
}

func (r *run) startContender(ctx context.Context, kind string) (c contender, err error) {
	s, err := r.startStore(ctx, kind, nil)
	if err != nil {
		return c, err
	}
	c.kind = kind
	c.counter = flaky.New(nil, s.Address(), nil)
	server := httptest.NewServer(c.counter)
	c.broker, c.client, err = r.startBroker(ctx, s, harness.Options{
		Env:      s.EnvThrough(server.Listener.Addr().String()),
		Settings: []string{"store.commit.interval.ms=0"},
	})
	r.cleanUps = append(r.cleanUps, server.Close, c.counter.Close)
	if err != nil {
		return c, err
	}
	return c, createTopic(ctx, c.client, 1)
}

// measureCommits commits one record at a time. The contenders take turns, so other load on the machine and their own
// periodic work affect all alike.
func measureCommits(ctx context.Context, all []contender, commits, valueBytes int) ([]cost, error) {
	costs := make([]cost, len(all))
	addProcessor := func(sign time.Duration) (err error) {
		for i, c := range all {
			p, readErr := measure.ReadProcess(c.broker.Pid())
			costs[i].processor += sign * p.CPU
			err = errors.Join(err, readErr)
		}
		return err
	}
	if err := addProcessor(-1); err != nil {
		return nil, err
	}
	for range commits {
		for i, c := range all {
			before := c.counter.Requests()
			if err := c.client.ProduceSync(ctx, randomRecord(valueBytes)).FirstErr(); err != nil {
				return nil, fmt.Errorf("%s: %w", c.kind, err)
			}
			costs[i].requests = append(costs[i].requests, c.counter.Requests()-before)
		}
	}
	return costs, addProcessor(1)
}
