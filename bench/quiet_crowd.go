package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
)

const (
	// gatherMax limits the time to create the topics and to connect the clients, and also the time to remove them.
	gatherMax = 3 * time.Minute
	// dialersMax is the number of connections that open concurrently. Kafka's listen backlog is 50.
	dialersMax = 32
	// groupsPerRequest keeps a FindCoordinator request below the 64 KiB that version 0.6 accepts.
	groupsPerRequest = 1000
	// joinPause is the time between two attempts of the clients to settle.
	joinPause = 250 * time.Millisecond
)

// errUnsettled reports that a client needs another call of join.
var errUnsettled = errors.New("a group has not settled")

// quietClient is the behaviour of one client.
type quietClient interface {
	// join prepares the client. It is called on all clients until none returns errUnsettled or a retriable error.
	join(ctx context.Context) error
	// request sends one request, and checks its response.
	request() error
	// leave frees the client's state in the broker.
	leave() error
}

// seat is a client's place in a crowd, with its connection.
type seat struct {
	conn
	client      quietClient
	index       int
	address     string // of its leader or its coordinator
	topic       string
	topicID     [16]byte
	partition   int32
	leaderEpoch int32
	group       string
	due         time.Duration // from the start of the next run to its first request
}

// crowd holds the connected clients of a load. They send requests only during measure, so that the crowds of several
// brokers can take turns.
type crowd struct {
	quietLoad
	topic, writeTopic string
	seats             []*seat
	groups            []string
	producer          *kgo.Client
	responses         atomic.Int64
}

// gather creates the topics of a load, connects its clients, and waits until their groups are stable.
func gather(ctx context.Context, l quietLoad, brokers []string) (*crowd, error) {
	ctx, cancel := context.WithTimeout(ctx, gatherMax)
	defer cancel()
	producer, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(retryPause),
		kgo.RequestTimeoutOverhead(gatherMax))
	if err != nil {
		return nil, err
	}
	id := time.Now().UnixNano()
	c := &crowd{quietLoad: l, producer: producer}
	c.topic = fmt.Sprint("quiet-", id)
	c.writeTopic = fmt.Sprint("writes-", id)
	for _, step := range []func(context.Context) error{c.createTopics, c.findLeaders, c.findCoordinators, c.connect} {
		if err := untilSettled(ctx, step); err != nil {
			c.close()
			return nil, fmt.Errorf("failed to connect the clients: %w", err)
		}
	}
	if err := untilSettled(ctx, c.join); err != nil {
		c.close()
		return nil, fmt.Errorf("the clients failed to join: %w", err)
	}
	return c, nil
}

func isUnsettled(err error) bool { return errors.Is(err, errUnsettled) || kerr.IsRetriable(err) }

// untilSettled repeats a step while it fails for a reason that passes.
func untilSettled(ctx context.Context, step func(context.Context) error) error {
	for {
		err := step(ctx)
		if !isUnsettled(err) {
			return err
		}
		if !timing.Sleep(ctx, joinPause) {
			return fmt.Errorf("%w; the last error was: %w", context.Cause(ctx), err)
		}
	}
}

func (c *crowd) partitionCount() int { return cmp.Or(c.partitions, c.clients) }

func (c *crowd) createTopics(ctx context.Context) error {
	admin := kadm.NewClient(c.producer)
	admin.SetTimeoutMillis(int32(gatherMax.Milliseconds()))
	for topic, partitions := range map[string]int{c.topic: c.partitionCount(), c.writeTopic: 1} {
		_, err := admin.CreateTopic(ctx, int32(partitions), 1, nil, topic)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
	}
	// The first record makes the producer connect and get its id.
	return c.producer.ProduceSync(ctx, &kgo.Record{Topic: c.writeTopic}).FirstErr()
}

// findLeaders creates the seats, each with the address of its partition's leader.
func (c *crowd) findLeaders(ctx context.Context) error {
	m, err := kadm.NewClient(c.producer).Metadata(ctx, c.topic)
	if err != nil {
		return err
	}
	addresses := map[int32]string{}
	for _, b := range m.Brokers {
		addresses[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	topic := m.Topics[c.topic]
	c.seats = nil
	// Each client gets a random moment in its own slice of the period. The rate is then the same in any window.
	for i, slice := range rand.Perm(c.clients) {
		p, found := topic.Partitions[int32(i%c.partitionCount())]
		if !found || addresses[p.Leader] == "" {
			return cmp.Or[error](topic.Err, kerr.LeaderNotAvailable)
		}
		s := &seat{
			index:       i,
			address:     addresses[p.Leader],
			topic:       c.topic,
			topicID:     topic.ID,
			partition:   p.Partition,
			leaderEpoch: p.LeaderEpoch,
		}
		s.due = (time.Duration(slice)*c.period + rand.N(c.period)) / time.Duration(c.clients)
		s.clientID = fmt.Sprint("consumer-", i)
		c.seats = append(c.seats, s)
	}
	return nil
}

// findCoordinators gives each seat its group and the address of the coordinator, if the load has groups.
func (c *crowd) findCoordinators(ctx context.Context) error {
	if c.groupSize == 0 {
		return nil
	}
	c.groups = nil
	for i := range c.clients / c.groupSize {
		c.groups = append(c.groups, fmt.Sprint(c.topic, "-", i))
	}
	coordinators := kadm.FindCoordinatorResponses{}
	for groups := range slices.Chunk(c.groups, groupsPerRequest) {
		maps.Copy(coordinators, kadm.NewClient(c.producer).FindGroupCoordinators(ctx, groups...))
	}
	for i, s := range c.seats {
		s.group = c.groups[i/c.groupSize]
		found := coordinators[s.group]
		if found.Err != nil {
			return found.Err
		}
		s.address = net.JoinHostPort(found.Host, strconv.Itoa(int(found.Port)))
	}
	return nil
}

func (c *crowd) connect(ctx context.Context) error {
	shares := slices.Collect(slices.Chunk(c.seats, len(c.seats)/dialersMax+1))
	return each(ctx, shares, func(ctx context.Context, share []*seat) (err error) {
		for _, s := range share {
			if s.Conn, err = new(net.Dialer).DialContext(ctx, "tcp", s.address); err != nil {
				return err
			}
			s.client = c.newClient(s)
			// The response shows that the broker has accepted the connection.
			err = s.until(ctx, func() error {
				_, err := call[*kmsg.ApiVersionsResponse](&s.conn, kmsg.NewPtrApiVersionsRequest())
				return err
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// until calls f, and interrupts its use of the connection when ctx is done.
func (s *seat) until(ctx context.Context, f func() error) error {
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	defer stop()
	return f()
}

// join calls join on all clients. One that has not settled does not interrupt the others.
func (c *crowd) join(ctx context.Context) error {
	unsettled := make([]error, len(c.seats))
	err := each(ctx, c.seats, func(ctx context.Context, s *seat) error {
		err := s.until(ctx, func() error { return s.client.join(ctx) })
		if isUnsettled(err) {
			unsettled[s.index] = err
			return nil
		}
		return err
	})
	return cmp.Or(err, cmp.Or(unsettled...))
}

// send lets all clients send requests until running is done, and waits for their last responses.
func (c *crowd) send(ctx, running context.Context, start time.Time) error {
	return each(ctx, c.seats, func(ctx context.Context, s *seat) error {
		return s.until(ctx, func() error {
			for timing.Sleep(running, time.Until(start.Add(s.due))) && running.Err() == nil {
				if err := s.client.request(); err != nil {
					return fmt.Errorf("client %d: %w", s.index, err)
				}
				c.responses.Add(1)
				if c.groupSize > 0 { // A consumer fetches again immediately, because the broker sets its pace.
					s.due += c.period
				}
			}
			return nil
		})
	})
}

// pause shifts the clients' schedules after a run, so that the next run continues where this one has stopped.
func (c *crowd) pause(elapsed time.Duration) {
	for _, s := range c.seats {
		s.due = ((s.due-elapsed)%c.period + c.period) % c.period
	}
}

// leave ends the clients' sessions, and deletes their groups.
func (c *crowd) leave(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, gatherMax)
	defer cancel()
	err := each(ctx, c.seats, func(ctx context.Context, s *seat) error { return s.until(ctx, s.client.leave) })
	if err != nil {
		return err
	}
	for groups := range slices.Chunk(c.groups, groupsPerRequest) {
		deleted, err := kadm.NewClient(c.producer).DeleteGroups(ctx, groups...)
		if err := errors.Join(err, deleted.Error()); err != nil {
			return fmt.Errorf("failed to delete the groups: %w", err)
		}
	}
	return nil
}

func (c *crowd) close() {
	c.producer.Close()
	for _, s := range c.seats {
		if s.Conn != nil {
			_ = s.Close()
		}
	}
}
