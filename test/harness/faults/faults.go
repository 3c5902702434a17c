package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/base/timing"
)

// startMax is the timeout for a broker to start. It allows for a busy machine.
const startMax = 5 * time.Minute

var errInterrupted = errors.New("the load was interrupted, or reached its limit, before the last fault")

// Load describes the clients that run during the faults.
type Load struct {
	Admin  *kgo.Client
	Probes string        // a topic with Options.Partitions partitions, which is used to find the leaders
	Settle time.Duration // the timeout of any step that waits for the brokers
	Out    io.Writer     // receives a line for each fault of a cluster
	// AwaitProgress returns when the clients have shown that they survived a fault of a growing cluster, or a
	// Failover.
	AwaitProgress func(context.Context) error
	// Straddle opens a transaction before a Failover. abort ends it while the standby lags. resume commits the same
	// producer's next transaction afterwards, which must not include the aborted records. nil skips all that.
	Straddle func() (abort, resume func())
}

// Inject injects faults at random intervals, until ctx is done or the load has run for s.Duration. The time that the
// faults take counts only if the cluster grows. It continues until each fault of s.Only has been injected. If Inject
// returns nil, a broker is serving.
func (s *Servers) Inject(ctx context.Context, random *rand.Rand, load Load) (err error) {
	left, next := s.Duration, func() error { return s.killAndStart(load.Admin) }
	owes := func() bool { return false }
	if len(s.Brokers) > 1 {
		c := &cluster{Servers: s, Load: load, random: random, volumes: 1, outages: map[string][]time.Duration{}}
		c.actions = map[string]map[string]int{}
		c.repairs = map[string]uint64{}
		if c.direct, err = s.newDirect(); err != nil {
			return err
		}
		defer c.direct.Close()
		defer c.summarize()
		if err := c.awaitTails(usualDatabase); err != nil {
			return err
		}
		if len(s.Grow) > 0 {
			return c.growUnderFaults(ctx)
		}
		next = c.injectIntoOwner
		owes = c.owesFaults
	}
	for {
		life := s.KillEvery/2 + time.Duration(random.Int64N(int64(s.KillEvery)))
		if owes() {
			left = max(left, life+1)
		}
		if !timing.Sleep(ctx, min(life, left)) && owes() {
			return errInterrupted
		}
		left -= life
		if left <= 0 || ctx.Err() != nil {
			return nil
		}
		if err := next(); err != nil {
			return err
		}
	}
}

// newDirect returns a client whose seeds are the brokers, in order. Its requests identify topics by their names.
func (s *Servers) newDirect(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(s.Brokers...), kgo.Dialer(Dial), kgo.DisableClientMetrics(),
		kgo.MaxVersions(kversion.V3_7_0()))...)
}

// killAndStart kills and restarts the broker. It is the only fault in a run with a single broker.
func (s *Servers) killAndStart(admin *kgo.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	if s.kafka != nil {
		s.Kills = append(s.Kills, Kill{s.Brokers[0], time.Now()})
		return s.restartKafka(ctx)
	}
	if err := errors.Join(s.kill(0), s.cluster.Relaunch(0)); err != nil {
		return err
	}
	return AwaitBroker(ctx, admin)
}

// signal sends a signal to a broker.
func (s *Servers) signal(broker int, sig syscall.Signal) error {
	if err := s.cluster.Brokers[broker].Signal(sig); err != nil {
		return fmt.Errorf("failed to send signal %d to the broker at %s: %w", sig, s.Brokers[broker], err)
	}
	return nil
}

// kill kills brokers together, and returns when they have exited.
func (s *Servers) kill(brokers ...int) (err error) {
	for _, b := range brokers {
		s.Kills = append(s.Kills, Kill{s.Brokers[b], time.Now()})
		err = errors.Join(err, s.signal(b, syscall.SIGKILL))
	}
	for _, b := range brokers {
		s.cluster.Brokers[b].Kill()
		s.exited(b)
	}
	return err
}

// awaitEnd waits until a broker no longer accepts connections.
func (s *Servers) awaitEnd(broker int) error {
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	for ctx.Err() == nil {
		c, err := Dial(ctx, "tcp", s.Brokers[broker])
		if err != nil {
			return nil
		}
		c.Close()
		timing.Sleep(ctx, 10*time.Millisecond)
	}
	return fmt.Errorf("the broker at %s still accepts connections after SIGTERM", s.Brokers[broker])
}
