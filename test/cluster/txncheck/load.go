package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/cluster/txncheck/history"
	"ottla/test/harness/faults"
)

// load is the state that the clients of one run share.
type load struct {
	options
	began          time.Time
	out            io.Writer
	inputs, copies string // topics; each record of the first is copied to the second
	probes         string // the topic that is used to find the leaders
	group          string // the consumer group of the clients that copy
	keys           map[string][]string
	admin          *kgo.Client
	stopWriting    context.CancelFunc
	settle         time.Duration // the timeout of any step that waits for the broker

	version1, version2 atomic.Int64 // the commits of the writers, by version of transactions

	mu struct {
		sync.Mutex
		operations []history.Operation
		values     int
		newest     map[string]int64 // the highest acknowledged offset of each partition
		lastHang   time.Time
		failure    error // the most recent error of any client
	}
}

// record runs the load while it injects faults, and returns the history.
func record(ctx context.Context, o options, out io.Writer) ([]history.Operation, error) {
	l, err := newLoad(ctx, o, out)
	if err != nil {
		return nil, err
	}
	defer l.admin.Close()
	fmt.Fprintf(out, "topics %s and %s, seed %d\n", l.inputs, l.copies, o.Seed)
	err = l.runClients(ctx)
	if o.servers != nil {
		fmt.Fprintf(out, "the broker was killed %d times\n", len(o.servers.Kills))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.operations, err
}

func newLoad(ctx context.Context, o options, out io.Writer) (*load, error) {
	admin, err := kgo.NewClient(kgo.SeedBrokers(o.brokers...), kgo.Dialer(faults.Dial),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.AlwaysRetryEOF()) // A killed broker can cause an EOF even on the first request of a connection.
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("txncheck-%x", time.Now().UnixMilli())
	l := &load{
		options: o,
		began:   time.Now(),
		out:     out,
		inputs:  name + "-in",
		copies:  name + "-out",
		probes:  name + "-probe",
		group:   name,
		admin:   admin,
		keys:    map[string][]string{},
		settle:  o.timeout + time.Minute,
	}
	l.mu.newest = map[string]int64{}
	l.mu.lastHang = l.began
	ctx, cancel := context.WithTimeout(ctx, l.settle)
	defer cancel()
	if err := faults.AwaitBroker(ctx, admin); err != nil {
		admin.Close()
		return nil, err
	}
	for _, topic := range []string{l.inputs, l.copies, l.probes} {
		if _, err := kadm.NewClient(admin).CreateTopic(ctx, int32(o.Partitions), 1, nil, topic); err != nil {
			admin.Close()
			return nil, fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	for short, topic := range map[string]string{"in": l.inputs, "out": l.copies} {
		for p := range o.Partitions {
			l.keys[topic] = append(l.keys[topic], fmt.Sprintf("%s-%d", short, p))
		}
	}
	return l, nil
}

// runClients runs the clients for the configured time, lets them finish, and then reads all partitions again.
func (l *load) runClients(ctx context.Context) (err error) {
	writing, stop := context.WithCancel(ctx)
	defer stop()
	l.stopWriting = stop
	copying, stopCopying := context.WithCancel(ctx)
	defer stopCopying()
	var writers, copiers sync.WaitGroup
	for i := range l.clients {
		c := &client{
			load:   l,
			name:   fmt.Sprintf("c%d", i),
			old:    l.bothVersions() && i%4 >= 2,
			random: rand.New(rand.NewPCG(l.Seed, uint64(i))),
		}
		if i%3 == 1 {
			copiers.Go(func() { c.run(copying, c.copy) })
		} else {
			writers.Go(func() { c.run(writing, c.write) })
		}
	}
	copiers.Go(func() { l.watchGroup(copying) })
	switch {
	case l.steps:
		err = l.followSteps(writing, os.Stdin)
	case l.servers != nil:
		err = l.injectFaults(writing)
	default:
		timing.Sleep(writing, l.Duration)
	}
	stop()
	writers.Wait()
	if err == nil {
		err = l.anyCommitted()
	}
	if err == nil {
		err = l.awaitCopies(ctx)
	}
	stopCopying()
	copiers.Wait()
	if err != nil {
		return err
	}
	return l.readAgain(ctx)
}

func (l *load) now() time.Duration { return time.Since(l.began) }

// add appends an operation to the history.
func (l *load) add(o history.Operation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.operations = append(l.mu.operations, o)
	l.mu.values += len(o.Sent)
	if l.mu.values >= l.valuesMax {
		l.stopWriting()
	}
	for _, r := range o.Sent {
		l.mu.newest[r.Key] = max(l.mu.newest[r.Key], r.Offset)
	}
}

// anyCommitted returns an error if no transaction was committed, because such a history proves nothing.
func (l *load) anyCommitted() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if history.Count(l.mu.operations).Committed == 0 {
		return fmt.Errorf("no transaction was committed: %w", l.mu.failure)
	}
	return nil
}

// failed records a client's error as the most recent one.
func (l *load) failed(err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.failure = err
}

// mayHang reports whether a transaction may be left open until it times out. Such transactions are rate-limited,
// because they block read_committed readers. If one were always open, nothing would be read during the run.
func (l *load) mayHang() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.mu.lastHang) < 3*l.timeout {
		return false
	}
	l.mu.lastHang = time.Now()
	return true
}
