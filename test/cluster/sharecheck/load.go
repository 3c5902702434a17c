package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/cluster/sharecheck/history"
	"ottla/test/harness/faults"
)

const (
	topic, probeTopic = "jobs", "probes"
	// settleMax is the timeout of any step that waits for the brokers.
	settleMax = 90 * time.Second
	// watchInterval is the time between two requests for a group's offsets.
	watchInterval = 500 * time.Millisecond
	transactors   = 2
)

var groups = []history.Group{
	{Name: "uncommitted", DeliveriesMax: 5, LocksMax: 2000, Lock: 2 * time.Second, LetterPartitions: letterPartitions},
	{Name: "committed", DeliveriesMax: 3, LocksMax: 100, Lock: 2 * time.Second, ReadCommitted: true},
}

// shortTimeouts are settings of the brokers that let locks and vanished members expire many times in a run.
var shortTimeouts = []string{
	"group.share.min.record.lock.duration.ms=1000",
	"group.share.min.session.timeout.ms=4000", "group.share.session.timeout.ms=4000",
	"group.share.min.heartbeat.interval.ms=1000", "group.share.heartbeat.interval.ms=1000",
}

// load is the state that the clients of one run share.
type load struct {
	*faults.Servers
	pause    time.Duration
	started  time.Time
	admin    *kgo.Client
	abort    context.CancelCauseFunc
	ids      atomic.Int64 // the last number of a value or session
	draining atomic.Bool  // the producers stop, and the consumers no longer stall or vanish

	holdLetters bool        // see options
	needLetters atomic.Bool // the dead-letter topic must be open, so that the start offsets advance

	mu      sync.Mutex
	history history.History
	closed  bool // the history is final; a closed client may still run callbacks
}

func newClient(brokers []string, options ...kgo.Opt) *kgo.Client {
	const backoff = 250 * time.Millisecond
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(brokers...), kgo.Dialer(faults.Dial), kgo.DisableClientMetrics(), kgo.AlwaysRetryEOF(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(backoff),
		kgo.RetryBackoffFn(func(int) time.Duration { return backoff }),
	}, options...)...)
	if err != nil {
		panic(fmt.Sprintf("BUG: options of the client: %v", err))
	}
	return client
}

func (l *load) now() time.Duration { return time.Since(l.started) }

func (l *load) update(change func(*history.History)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		change(&l.history)
	}
}

// record runs the clients under faults, and returns the history. After an error, that is incomplete.
func record(ctx context.Context, s *faults.Servers, o options, out io.Writer) (*history.History, error) {
	l := &load{
		Servers:     s,
		pause:       o.pause,
		started:     time.Now(),
		admin:       newClient(s.Brokers),
		holdLetters: o.holdLetters,
		history:     history.History{Groups: groups, Writes: map[string]history.Write{}},
	}
	defer l.admin.Close()
	fmt.Fprintf(out, "%s start, seed %d\n", l.started.Format("15:04:05.000"), s.Seed)
	if err := l.prepare(ctx); err != nil {
		return &l.history, err
	}
	var producers, consumers sync.WaitGroup
	defer l.update(func(*history.History) { l.closed = true })
	defer consumers.Wait()
	ctx, l.abort = context.WithCancelCause(ctx)
	defer l.abort(nil)
	seeds := rand.New(rand.NewPCG(s.Seed, 0))
	start := func(wg *sync.WaitGroup, client func(*rand.Rand)) {
		random := rand.New(rand.NewPCG(s.Seed, seeds.Uint64()))
		wg.Go(func() { client(random) })
	}
	start(&producers, func(r *rand.Rand) { l.produce(ctx, r) })
	start(&producers, func(r *rand.Rand) { l.interruptLetters(ctx, r) })
	for i := range transactors {
		start(&producers, func(r *rand.Rand) { l.transact(ctx, fmt.Sprint("transactor-", i), r) })
	}
	for _, g := range groups {
		consumers.Go(func() { l.watch(ctx, g.Name) })
		for range o.consumers {
			start(&consumers, func(r *rand.Rand) { l.consume(ctx, g, r) })
		}
	}
	err := s.Inject(ctx, seeds, faults.Load{
		Admin:         l.admin,
		Probes:        probeTopic,
		Settle:        settleMax,
		Out:           out,
		AwaitProgress: l.awaitProgress,
	})
	if err != nil {
		l.abort(err)
	}
	for _, k := range s.Kills {
		l.update(func(h *history.History) {
			h.Kills = append(h.Kills, history.Kill{Broker: k.Broker, At: k.At.Sub(l.started)})
		})
	}
	l.drain(ctx, &producers)
	return &l.history, context.Cause(ctx)
}

// prepare creates the topics, and configures the groups.
func (l *load) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleMax)
	defer cancel()
	if err := faults.AwaitBroker(ctx, l.admin); err != nil {
		return err
	}
	created, err := kadm.NewClient(l.admin).CreateTopics(ctx, int32(l.Partitions), 1, nil, topic, probeTopic)
	if err := errors.Join(err, created.Error()); err != nil {
		return err
	}
	if _, err := kadm.NewClient(l.admin).CreateTopic(ctx, letterPartitions, 1, nil, letterTopic); err != nil {
		return err
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for _, g := range groups {
		resource := kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig,
			ResourceName: g.Name,
		}
		settings := map[string]any{
			"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": g.Lock.Milliseconds(),
			"share.delivery.count.limit": g.DeliveriesMax, "share.partition.max.record.locks": g.LocksMax,
		}
		if g.ReadCommitted {
			settings["share.isolation.level"] = "read_committed"
		}
		if g.LetterPartitions > 0 {
			settings["errors.deadletterqueue.topic.name"] = letterTopic
			settings["errors.deadletterqueue.copy.record.enable"] = true
		}
		for key, value := range settings {
			resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{
				Name:  key,
				Value: new(fmt.Sprint(value)),
			})
		}
		req.Resources = append(req.Resources, resource)
	}
	resp, err := req.RequestWith(ctx, l.admin)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return fmt.Errorf("failed to configure the group %s: %w", r.ResourceName, err)
		}
	}
	return nil
}
