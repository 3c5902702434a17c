package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// cluster injects faults into brokers that share a store. One broker serves, and the others stand by.
type cluster struct {
	*load
	random  *rand.Rand
	serving int
	left    []fault  // the faults still to inject before any fault is repeated
	notes   []string // details of the current fault, for the output
	outages map[string][]time.Duration
}

// fault is a kind of failure. Its function injects the failure, and returns how long clients could not write.
type fault struct {
	name string
	do   func(*cluster) (time.Duration, error)
}

const storeFault = "store"

func faults() []fault {
	return []fault{
		{"kill", (*cluster).killServing},
		{"kill-all", (*cluster).killAll},
		{"kill-next", (*cluster).killNext},
		{"stop", (*cluster).freeze},
		{"terminate", (*cluster).terminate},
		{storeFault, (*cluster).interruptStore},
	}
}

func faultNames() (names []string) {
	for _, f := range faults() {
		names = append(names, f.name)
	}
	return names
}

// injectFault injects the next fault, and returns when clients can write again.
func (c *cluster) injectFault() (err error) {
	if len(c.left) == 0 {
		c.left = slices.DeleteFunc(faults(), func(f fault) bool {
			return len(c.only) > 0 && !slices.Contains(c.only, f.name) || f.name == storeFault && !c.hasStoreServer()
		})
		c.random.Shuffle(len(c.left), func(i, k int) { c.left[i], c.left[k] = c.left[k], c.left[i] })
	}
	f := c.left[0]
	c.left = c.left[1:]
	if c.serving, err = c.awaitWrite(); err != nil {
		return err
	}
	began, before := time.Now(), c.serving
	c.notes = nil
	outage, err := f.do(c)
	if err != nil {
		return fmt.Errorf("%s at %v: %w", f.name, began.Format(time.TimeOnly), err)
	}
	c.outages[f.name] = append(c.outages[f.name], outage)
	fmt.Fprintf(c.out, "%s %-9s %s served, then %s: clients could write after %.2f s%s\n",
		began.Format("15:04:05.000"), f.name, c.brokers[before], c.brokers[c.serving], outage.Seconds(), strings.Join(c.notes, ""))
	return nil
}

// summarize prints how long clients could not write.
func (c *cluster) summarize() {
	for _, name := range faultNames() {
		if all := c.outages[name]; len(all) > 0 {
			slices.Sort(all)
			fmt.Fprintf(c.out, "%-9s %2d times; clients could write after %.2f s in the median, %.2f s at most\n",
				name, len(all), all[len(all)/2].Seconds(), all[len(all)-1].Seconds())
		}
	}
}

// killServing kills the serving broker. In half of the cases it restarts the broker immediately, as a supervisor would.
func (c *cluster) killServing() (outage time.Duration, err error) {
	dead := c.serving
	began := time.Now()
	if err := c.kill(dead); err != nil {
		return 0, err
	}
	if c.random.IntN(2) == 0 {
		c.notes = append(c.notes, ", restarted immediately")
		if err := c.restart(dead); err != nil {
			return 0, err
		}
		return c.outage(began)
	}
	outage, err = c.outage(began)
	return outage, errors.Join(err, c.restart(dead))
}

// killAll kills all brokers together. The outage is measured from their restart.
func (c *cluster) killAll() (time.Duration, error) {
	all := c.random.Perm(len(c.brokers))
	if err := c.kill(all...); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := c.restart(all...); err != nil {
		return 0, err
	}
	return c.outage(began)
}

// killNext kills the serving broker, and a second one at about the time of the takeover. The outage is measured from
// the second kill.
func (c *cluster) killNext() (outage time.Duration, err error) {
	const takeOver = 1500 * time.Millisecond
	first := c.serving
	if err := c.kill(first); err != nil {
		return 0, err
	}
	wait(context.Background(), time.Duration(c.random.Int64N(int64(takeOver))))
	second := (first + 1 + c.random.IntN(len(c.brokers)-1)) % len(c.brokers)
	c.notes = append(c.notes, ", "+c.brokers[second]+" was killed next")
	began := time.Now()
	if err := c.kill(second); err != nil {
		return 0, err
	}
	if len(c.brokers) > 2 {
		outage, err = c.outage(began)
		return outage, errors.Join(err, c.restart(first, second))
	}
	if err := c.restart(first, second); err != nil {
		return 0, err
	}
	return c.outage(began)
}

// freeze suspends the serving broker to simulate a hung machine. It resumes the broker some time after another one has
// taken over.
func (c *cluster) freeze() (outage time.Duration, err error) {
	const longer = 3 * time.Second
	stopped := c.serving
	if err := c.signal(stopped, syscall.SIGSTOP); err != nil {
		return 0, err
	}
	outage, err = c.outage(time.Now())
	wait(context.Background(), time.Duration(c.random.Int64N(int64(longer))))
	return outage, errors.Join(err, c.signal(stopped, syscall.SIGCONT))
}

// terminate shuts the serving broker down with SIGTERM, and restarts it after the takeover.
func (c *cluster) terminate() (outage time.Duration, err error) {
	ended, began := c.serving, time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	b, stopped := c.servers.cluster.Brokers[ended], make(chan error, 1)
	go func() { stopped <- b.Stop(ctx) }()
	if err := c.awaitEnd(ended); err != nil {
		return 0, err
	}
	outage, err = c.outage(began)
	return outage, errors.Join(err, <-stopped, c.restart(ended))
}

// interruptStore kills the S3 server, and restarts it a little later. The outage is measured from the restart.
func (c *cluster) interruptStore() (time.Duration, error) {
	const down = 2 * time.Second
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	c.servers.store.Kill()
	wait(ctx, down)
	if err := c.servers.store.Restart(ctx); err != nil {
		return 0, err
	}
	return c.outage(time.Now())
}

// restart starts brokers that have exited. It first deletes the local data of some of them.
func (c *cluster) restart(brokers ...int) (err error) {
	for _, b := range brokers {
		if c.random.IntN(3) == 0 {
			c.notes = append(c.notes, ", "+c.brokers[b]+" has lost its local data")
			err = errors.Join(err, os.RemoveAll(c.servers.cluster.Brokers[b].Data))
		}
		err = errors.Join(err, c.servers.cluster.Relaunch(b))
	}
	return err
}

// outage waits until clients can write again, and updates c.serving. It returns the duration of the outage, measured
// from the given start time.
func (c *cluster) outage(began time.Time) (d time.Duration, err error) {
	c.serving, err = c.awaitWrite()
	return time.Since(began), err
}

// awaitWrite waits until a broker acknowledges a record, and returns that broker's index. It tries all addresses
// concurrently, because one broker may be frozen.
func (c *cluster) awaitWrite() (broker int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	type answer struct {
		leader string
		err    error
	}
	answers := make(chan answer, len(c.brokers))
	for _, address := range c.brokers {
		go func() {
			leader, err := c.writeFrom(ctx, address)
			answers <- answer{leader, err}
		}()
	}
	for range c.brokers {
		a := <-answers
		if a.err == nil {
			if broker = slices.Index(c.brokers, a.leader); broker < 0 {
				return 0, fmt.Errorf("%s leads a partition, and is not in -b", a.leader)
			}
			return broker, nil
		}
		err = errors.Join(err, a.err)
	}
	return 0, fmt.Errorf("no record is acknowledged: %w", err)
}

// writeFrom sends a record until it is acknowledged, and returns the address of the leader. It uses a new client with
// address as its only seed.
func (c *cluster) writeFrom(ctx context.Context, address string) (leader string, err error) {
	const pause = 50 * time.Millisecond
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.Dialer(dial), kgo.DisableClientMetrics(), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(pause), kgo.RetryBackoffFn(func(int) time.Duration { return pause }))
	if err != nil {
		return "", err
	}
	defer client.Close()
	for {
		err := client.ProduceSync(ctx, &kgo.Record{Topic: c.probes, Value: []byte(address)}).FirstErr()
		if err == nil {
			leader, err = c.leader(ctx, client)
		}
		if err == nil {
			return leader, nil
		}
		if ctx.Err() != nil {
			return "", errors.Join(err, ctx.Err())
		}
		wait(ctx, pause)
	}
}

// leader returns the address of the broker that acknowledged the client's record. It queries that broker directly,
// because another may be frozen.
func (c *cluster) leader(ctx context.Context, client *kgo.Client) (address string, err error) {
	id, _, err := client.PartitionLeader(c.probes, 0)
	if err != nil {
		return "", err
	}
	m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.Broker(int(id)))
	if err != nil {
		return "", err
	}
	for _, b := range m.Brokers {
		if b.NodeID == id {
			return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), nil
		}
	}
	return "", fmt.Errorf("the leader, broker %d, is missing from the metadata", id)
}
