//go:build e2e

package streams

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/internal/client/query"
	"ottla/test/harness"
)

const (
	group                          = "shop"
	orders, payments, counts, paid = "shop.orders", "shop.payments", "shop.counts", "shop.paid"

	partitions, customers = 2, 7
	// tasks counts those of the join and of the count, which all have state.
	tasks         = 2 * partitions
	orderInterval = 50 * time.Millisecond
	endKey        = "end" // of the records that follow the application's output
)

// app is the application with its input and its output, on one cluster at a time.
type app struct {
	*trial
	addresses []string
	client    *kgo.Client
	settings  []string // of the instances
	instances [2]*harness.Process
	ordered   atomic.Int64
	results   *results
}

// newApp creates the topics, and configures the group.
func (t *trial) newApp(addresses ...string) *app {
	a := &app{trial: t, settings: []string{"group.protocol=streams"}}
	a.connect(addresses...)
	admin := kadm.NewClient(a.client)
	created, err := admin.CreateTopics(t.Ctx, partitions, 1, nil, orders, payments, counts, paid)
	t.Must(errors.Join(err, created.Error()))
	a.ottla("group", "alter", group, "--set", "streams.num.standby.replicas=1")
	return a
}

// connect selects a cluster, and reads the output there from its start.
func (a *app) connect(addresses ...string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.MetadataMinAge(250*time.Millisecond),
		kgo.FetchMaxWait(time.Second),
		kgo.ConsumeTopics(counts, paid), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	a.Must(err)
	a.Cleanup(client.Close)
	a.addresses = addresses
	a.client = client
	a.results = &results{counts: map[string]int{}, paid: map[string]bool{}}
	go a.results.read(a.Ctx, client)
}

func (a *app) bootstrap() string { return strings.Join(a.addresses, ",") }

func (a *app) ottla(args ...string) string {
	return a.CombinedOutput(append(append([]string{a.Binary}, args...), "-b", a.bootstrap())...)
}

// start starts an instance with the given state directory.
func (a *app) start(i int, state string) {
	own := []string{
		"Orders", a.bootstrap(), group, orders, payments, counts, paid, a.File(state),
		fmt.Sprint("application.server=instance", i, ":80"), "commit.interval.ms=300",
	}
	args := a.java("info", append(own, a.settings...)...)
	a.instances[i] = a.StartProcess(fmt.Sprint("instance", i, ".log"), exec.CommandContext(a.Ctx, args[0], args[1:]...))
}

func (a *app) stopInstances() {
	for _, p := range a.instances {
		ctx, cancel := a.Step()
		_ = p.Stop(ctx) // A JVM's exit code reports the signal.
		cancel()
	}
}

// feed writes orders and their payments, until the returned function is called.
func (a *app) feed() (stop func()) {
	stopped, cancel := context.WithCancel(a.Ctx)
	done := make(chan error, 1)
	go func() {
		var err error
		for err == nil && timing.Sleep(stopped, orderInterval) {
			n := a.ordered.Load()
			key := strconv.AppendInt(nil, n, 10)
			partition := int32(n % partitions)
			ctx, cancel := a.Step()
			order := &kgo.Record{
				Topic:     orders,
				Partition: partition,
				Key:       key,
				Value:     fmt.Append(nil, "c", n%customers),
			}
			payment := &kgo.Record{Topic: payments, Partition: partition, Key: key, Value: []byte("1")}
			err = a.client.ProduceSync(ctx, order, payment).FirstErr()
			cancel()
			a.ordered.Add(1)
		}
		done <- err
	}()
	return func() {
		cancel()
		a.Must(<-done)
	}
}

// awaitStable waits until the given number of instances have all tasks, and returns the group.
func (a *app) awaitStable(instances int) (g *query.GroupDetail) {
	a.Await("a stable group", func() error {
		ctx, cancel := a.Step()
		defer cancel()
		all, err := query.On(a.client).DescribeGroups(ctx, group)
		if err != nil {
			return err
		}
		g = all[0]
		if g.Err != nil {
			return g.Err
		}
		active := 0
		standby := 0
		for _, m := range g.Members {
			if m.StreamsMember == nil || m.Endpoint == "" {
				return fmt.Errorf("member %s has no endpoint", m.ID)
			}
			active += strings.Count(m.Active.String(), "_")
			standby += strings.Count(m.Standby.String(), "_")
		}
		if g.State != "Stable" || len(g.Members) != instances || active != tasks || standby != tasks*(instances-1) {
			return fmt.Errorf("it is %s with %d members, %d active and %d standby tasks",
				g.State, len(g.Members), active, standby)
		}
		return nil
	})
	return g
}

// awaitProgress waits for the results of all orders so far.
func (a *app) awaitProgress() {
	want := int(a.ordered.Load())
	a.Await("the results", func() error {
		counted, joined, _, err := a.results.totals()
		a.Must(err)
		if counted < want || joined < want {
			return fmt.Errorf("%d orders were counted and %d joined, of %d", counted, joined, want)
		}
		return nil
	})
}

// verify stops the instances when they have processed the input, which must have ended, and checks the output.
func (a *app) verify() {
	a.awaitProgress()
	a.stopInstances()
	_, _, before, _ := a.results.totals()
	for p := range int32(partitions) {
		for _, topic := range []string{counts, paid} {
			a.Must(a.client.ProduceSync(a.Ctx, &kgo.Record{Topic: topic, Partition: p, Key: []byte(endKey)}).FirstErr())
		}
	}
	a.Await("the end of the output", func() error {
		counted, joined, ends, err := a.results.totals()
		a.Must(err)
		if ends < before+2*partitions {
			return fmt.Errorf("%d partitions have ended", ends-before)
		}
		if want := int(a.ordered.Load()); counted != want || joined != want {
			a.Fatalf("%d orders were counted and %d joined, of %d", counted, joined, want)
		}
		return nil
	})
	a.Logf("each of %d orders was counted once and joined once", a.ordered.Load())
}

// results is the committed output so far.
type results struct {
	mu            sync.Mutex
	counts        map[string]int  // by customer
	paid          map[string]bool // by order
	counted, ends int
	err           error // the first anomaly
}

func (r *results) read(ctx context.Context, client *kgo.Client) {
	for {
		fetches := client.PollFetches(ctx)
		if fetches.IsClientClosed() || ctx.Err() != nil {
			return
		}
		fetches.EachRecord(r.add)
	}
}

func (r *results) add(record *kgo.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch key := string(record.Key); {
	case r.err != nil:
	case key == endKey:
		r.ends++
	case record.Topic == counts:
		r.counted++
		r.counts[key]++
		if string(record.Value) != strconv.Itoa(r.counts[key]) {
			r.err = fmt.Errorf("customer %s has the count %s, want %d", key, record.Value, r.counts[key])
		}
	case r.paid[key]:
		r.err = fmt.Errorf("order %s was joined twice", key)
	default:
		r.paid[key] = true
	}
}

func (r *results) totals() (counted, joined, ends int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.counted, len(r.paid), r.ends, r.err
}
