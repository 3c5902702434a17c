//go:build e2e

package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

// consumer reads the committed records of ordersTopic in a group of its name. For each record, it appends a line with
// the partition, the offset and the leader epoch to the file RESULTS. When RESULTS.stop exists, it commits and exits.
type consumer struct {
	*trial
	name      string
	program   []string // takes BROKERS TOPIC GROUP RESULTS; nil for franz-go, which runs in this process
	done      <-chan struct{}
	delivered int // as of the last call of leave
}

type delivery struct {
	partition int
	offset    int64
	epoch     int32
}

func (m *move) addConsumer(name string, program ...string) *consumer {
	c := &consumer{trial: m.trial, name: name, program: program}
	m.Must(os.WriteFile(c.results(), nil, 0o644))
	m.consumers = append(m.consumers, c)
	c.join(m.source)
	return c
}

func (c *consumer) results() string  { return c.File(c.name) }
func (c *consumer) stopFile() string { return c.results() + ".stop" }

func (c *consumer) join(s *side) {
	c.Must(os.RemoveAll(c.stopFile()))
	if c.program == nil {
		c.done = spawn(func() { c.consume(s) })
		return
	}
	p := c.startClient(c.name, slices.Concat(c.program, []string{s.bootstrap(), ordersTopic, c.name, c.results()}))
	c.done = spawn(func() {
		if err := p.Wait(); err != nil {
			c.Must(p.Failure("has failed", err))
		}
	})
}

func (t *trial) startClient(name string, args []string) *harness.Process {
	p, err := harness.StartProcess(exec.CommandContext(t.Ctx, args[0], args[1:]...), t.File(name+".log"))
	t.Must(err)
	t.Cleanup(p.Kill)
	return p
}

// leave stops the consumer, once it has read something since it joined.
func (c *consumer) leave() {
	c.Await(c.name, func() error { return e2e.Unless(len(c.deliveries()) > c.delivered, "it has read nothing") })
	c.Must(os.WriteFile(c.stopFile(), nil, 0o644))
	<-c.done
	c.delivered = len(c.deliveries())
}

func (c *consumer) consume(s *side) {
	out, err := os.OpenFile(c.results(), os.O_APPEND|os.O_WRONLY, 0)
	c.Must(err)
	defer out.Close()
	client := s.newClient(kgo.ConsumerGroup(c.name), kgo.ConsumeTopics(ordersTopic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	for {
		if _, err := os.Stat(c.stopFile()); err == nil {
			c.Await("the commit of "+c.name, func() error { return client.CommitUncommittedOffsets(c.Ctx) })
			return
		}
		ctx, cancel := context.WithTimeout(c.Ctx, pollInterval)
		fetches := client.PollFetches(ctx)
		cancel()
		c.Must()
		fetches.EachError(func(_ string, _ int32, err error) { // The client recovers from all others.
			_, truncated := errors.AsType[*kgo.ErrDataLoss](err)
			c.Require(!truncated, "%s: %v", c.name, err)
		})
		for r := range fetches.RecordsAll() {
			_, err := fmt.Fprintln(out, r.Partition, r.Offset, r.LeaderEpoch)
			c.Must(err)
		}
	}
}

func (c *consumer) deliveries() (all []delivery) {
	text, err := os.ReadFile(c.results())
	c.Must(err)
	for line := range strings.Lines(string(text)) {
		if strings.HasSuffix(line, "\n") {
			var d delivery
			_, err := fmt.Sscan(line, &d.partition, &d.offset, &d.epoch)
			c.Must(err)
			all = append(all, d)
		}
	}
	return all
}

// awaitEnd waits until the consumer has read each record that s has, exactly once over all its runs.
func (c *consumer) awaitEnd(s *side) {
	views := s.read(ordersTopic, committed)
	c.Await(c.name, func() error {
		left, err := checkDeliveries(c.deliveries(), views)
		c.Require(err == nil, "%s: %v", c.name, err)
		return e2e.Unless(left == 0, "%d records are left", left)
	})
}

// checkDeliveries fails unless the deliveries are a prefix of each partition. It returns the number of records left.
func checkDeliveries(deliveries []delivery, views []view) (left int, err error) {
	wanted := map[int][]record{}
	for p, v := range views {
		wanted[p] = v.data()
	}
	for _, d := range deliveries {
		next := wanted[d.partition]
		if len(next) == 0 || next[0].offset != d.offset {
			return 0, fmt.Errorf("a record is missed or repeated: got %+v, want %+v", d, next[:min(1, len(next))])
		}
		wanted[d.partition] = next[1:]
	}
	return sum(views).records - len(deliveries), nil
}
