package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/bench/bed"
	"ottla/bench/results"
)

const (
	quietSection = "quiet"
	// quietRounds is lower than publishedRounds, because the section has ten rows that each need a warm-up.
	quietRounds = 3
	// quickScale is the percentage of the clients that --quick keeps.
	quickScale = 2
	// groupMembers is the size of a group with members. Its topic has a partition for each.
	groupMembers = 5
	// memberInterval is the time between two heartbeats of a member, and between two of its commits.
	memberInterval = 5 * time.Second
	// sessionTimeout is long, because a crowd pauses while other brokers are measured. Members leave explicitly.
	sessionTimeout = 5 * time.Minute
)

// quietSettings apply to both brokers. All clients have the same address, which Ottla limits to 5,000 connections.
var quietSettings = []string{
	"max.connections.per.ip=10000",
	fmt.Sprint("group.consumer.session.timeout.ms=", sessionTimeout.Milliseconds()),
	fmt.Sprint("group.consumer.max.session.timeout.ms=", sessionTimeout.Milliseconds()),
}

var (
	requestCPU  = results.Metric{Name: cpuEach.Name, Title: "processor time", Unit: "µs each", Better: results.Lower}
	writeMedian = results.Metric{Name: "write-p50", Title: "a write, median", Unit: "ms", Better: results.Lower}
	writeP99    = results.Metric{
		Name:   "write-p99",
		Title:  "a write, 99th percentile",
		Unit:   "ms",
		Better: results.Lower,
	}
)

// quietLoad describes many clients that each send few requests.
type quietLoad struct {
	title      string
	clients    int
	partitions int           // of the topic; 0 means one for each client
	groupSize  int           // the number of clients that share a group; 0 means that they fetch, and have no group
	period     time.Duration // between two requests of a client
	fed        bool          // the topic gets one record in each period
	newClient  func(*seat) quietClient
}

var quietLoads = []quietLoad{
	{title: "consumers of idle partitions", clients: 5000, period: fetchWait, newClient: newFetcher},
	{
		title: "consumers of one partition", clients: 2000, partitions: 1, period: time.Second / 5, fed: true,
		newClient: newFetcher,
	},
	{
		title: "groups without members", clients: 5000, partitions: 1, groupSize: 1, period: time.Second,
		newClient: newCommitter,
	},
	{
		title: "members, classic protocol", clients: 5000, partitions: groupMembers, groupSize: groupMembers,
		period: memberInterval / 2, newClient: newClassicMember,
	},
	{
		title: "members, consumer protocol", clients: 5000, partitions: groupMembers, groupSize: groupMembers,
		period: memberInterval / 2, newClient: newConsumerMember,
	},
}

// name returns the name of the load's row.
func (l quietLoad) name() string {
	if l.clients < 1000 {
		return fmt.Sprint(l.clients, " ", l.title)
	}
	return fmt.Sprintf("%d,%03d %s", l.clients/1000, l.clients%1000, l.title)
}

// scaled returns the load with a percentage of its clients, rounded up to whole groups.
func (l quietLoad) scaled(percent int) quietLoad {
	size := max(l.groupSize, 1)
	l.clients = (l.clients*percent + 100*size - 1) / (100 * size) * size
	return l
}

// sizes returns a load at the size that the flags select, and at a tenth of that.
func (o options) sizes(l quietLoad) (full, tenth quietLoad) {
	percent := cmp.Or(o.scale, 100)
	if o.quick {
		percent = quickScale
	}
	full = l.scaled(percent)
	return full, full.scaled(10)
}

// quietClientsSection returns the section on thousands of clients that wait, send heartbeats and commit.
func (b *bench) quietClientsSection() section {
	s := section{
		Section: results.Section{
			Name:    quietSection,
			Title:   "Thousands of quiet clients",
			Metrics: []results.Metric{requestCPU, memory, writeMedian, writeP99},
			About:   "The processor time is the broker's, for each request. [The method](#method-for-quiet-clients) describes the loads.",
		},
		brokers: asShipped,
		options: bed.Options{Config: quietSettings},
		endRow:  b.dismissCrowds,
	}
	for _, l := range quietLoads {
		full, _ := b.sizes(l)
		s.rows = append(s.rows, row{name: full.name(), load: b.quietRow(full)})
	}
	return s
}

// quietRows returns the names of the rows at full size.
func quietRows() (names []string) {
	for _, l := range quietLoads {
		names = append(names, l.name())
	}
	return names
}

// quietRow returns the load of a row. Its first run on a broker gathers a crowd, which the later runs reuse.
func (b *bench) quietRow(l quietLoad) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		c := b.crowds[k]
		if c == nil {
			c, err = gather(ctx, l, []string{k.Addr})
			if err != nil {
				return s, err
			}
			b.crowds[k] = c
		}
		o := observation{
			ramp:     b.seconds(1),
			counted:  b.counted(),
			writing:  b.seconds(1),
			pids:     []int{k.PID()},
			isJVM:    k.Kind.IsKafka(),
			counting: func() { b.beginCounting(k) },
		}
		s, err = c.measure(ctx, o)
		if err != nil { // Responses may be outstanding, so the connections cannot be used again.
			c.close()
			delete(b.crowds, k)
			return s, err
		}
		if b.warming || b.untimed || b.quick { // A cold Kafka may be too slow, which must not end its warm-up.
			return s, nil
		}
		return s, l.checkRate(s.Values[rate.Name])
	}
}

// dismissCrowds ends a row. Each row gets a new Ottla, so that it shows the memory of its own load. Kafka must keep
// running to stay warm, so the groups and topics of the row are deleted there.
func (b *bench) dismissCrowds(ctx context.Context) (err error) {
	for kind, k := range b.running {
		c := b.crowds[k]
		if c != nil && kind.IsKafka() {
			err = errors.Join(err, c.leave(ctx), k.DeleteTopic(ctx, c.topic), k.DeleteTopic(ctx, c.writeTopic))
		}
		if !kind.IsKafka() {
			err = errors.Join(err, k.Discard())
			delete(b.running, kind)
		}
		if c != nil {
			c.close()
		}
	}
	clear(b.crowds)
	return err
}

// measureByRow is like the loop of measure, but runs all rounds of a row before the next row. The section fails if a
// measured round does.
func (b *bench) measureByRow(ctx context.Context, s section) error {
	b.discard()
	defer b.discard()
	for _, r := range s.rows {
		for round := 1; round <= b.rounds; round++ {
			if err := b.measureRound(ctx, s, r, round); err != nil {
				return err
			}
		}
		if err := s.endRow(ctx); err != nil {
			fmt.Fprintf(b.out, "%s: failed to clean up, which may disturb the next row: %v\n", r.name, err)
		}
	}
	failed := func(m results.Sample) bool { return m.Section == s.Name && m.Round > 0 && m.Note != "" }
	if slices.ContainsFunc(b.run.Samples, failed) {
		b.failed = append(b.failed, s.Name)
	}
	return ctx.Err()
}
