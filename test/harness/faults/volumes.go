package faults

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"

	"ottla/internal/base/timing"
)

const (
	// balanceMax allows for the minute in which a broker that has failed twice receives no volume, and for the moves.
	balanceMax = 100 * time.Second
	// pauseInterval is how often awaitPause polls. A split of a small volume takes only tens of milliseconds.
	pauseInterval = 10 * time.Millisecond
)

var errUnbalanced = errors.New("the volumes are not spread evenly")

// growUnderFaults injects faults for c.Duration, and grows the cluster in the first half of that time. It ends with the
// volumes spread evenly over all brokers.
func (c *cluster) growUnderFaults(ctx context.Context) error {
	started := time.Now()
	period := c.Duration / time.Duration(6*len(c.Grow))
	// Unless it was requested, half of the runs keep the last growth for another fault.
	forbids := c.selects(forbiddenFault().name) && (len(c.Only) > 0 || c.random.IntN(2) == 0)
	if forbids {
		if err := c.writeArchive(ctx); err != nil {
			return err
		}
	}
	for grown := 0; grown < len(c.Grow) || time.Since(started) < c.Duration || c.owesFaults(); {
		if !timing.Sleep(ctx, c.KillEvery/2+c.upTo(c.KillEvery)) {
			return errInterrupted
		}
		if err := c.awaitAgreement(ctx, c.Settle, false); err != nil {
			return err
		}
		c.victim = c.random.IntN(len(c.Brokers))
		if c.random.IntN(4) == 0 {
			c.victim = c.view.controller
		}
		var err error
		grows := grown < len(c.Grow) && time.Since(started) >= time.Duration(3*grown+1)*period
		switch f := c.nextFault(grows); {
		case grows && forbids && grown == len(c.Grow)-1:
			c.left = append(c.left, f)
			err = c.injectAtRest(ctx, forbiddenFault())
			grown++
		case grows:
			err = c.injectIntoSplit(ctx, f, c.Grow[grown])
			grown++
		case f.lasts:
			err = c.injectAtRest(ctx, f)
		case f.name != drainFault && c.random.IntN(3) == 0:
			err = c.injectIntoHandover(ctx, f)
		default:
			err = c.inject(f)
		}
		if err == nil {
			err = c.AwaitProgress(ctx)
		}
		if err != nil {
			return err
		}
	}
	if err := c.awaitBalance(ctx); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "after %.0f s, all brokers report the leaders %s\n",
		time.Since(started).Seconds(), digits(c.view.leaders))
	return nil
}

// awaitAgreement waits until all brokers report the same complete metadata, and stores it in c.view. If balanced is
// set, their numbers of volumes must also differ by at most one.
func (c *cluster) awaitAgreement(ctx context.Context, limit time.Duration, balanced bool) error {
	return Retry(ctx, limit, func(ctx context.Context) error {
		for b, seed := range c.direct.SeedBrokers() {
			v, err := c.viewOf(ctx, seed)
			switch {
			case err != nil:
				return fmt.Errorf("%s: %w", brokerName(b), err)
			case len(v.ids) != len(c.Brokers) || v.controller == noBroker || slices.Contains(v.leaders, noBroker):
				return fmt.Errorf("the metadata of %s is incomplete: %+v", brokerName(b), v)
			case b > 0 && !reflect.DeepEqual(v, c.view):
				return fmt.Errorf("the brokers disagree: %+v and %+v", c.view, v)
			}
			c.view = v
		}
		if counts := c.volumeCounts(); balanced && slices.Max(counts) > slices.Min(counts)+1 {
			return fmt.Errorf("%w: the brokers have %v", errUnbalanced, counts)
		}
		return nil
	})
}

// volumeCounts returns the number of volumes of each broker in c.view.
func (c *cluster) volumeCounts() []int {
	counts := make([]int, len(c.Brokers))
	for _, b := range c.view.leaders[:c.volumes] { // consecutive partitions are in different volumes
		counts[b]++
	}
	return counts
}

// awaitBalance waits until the volumes are spread evenly. Each failure of a broker doubles the time for which it
// receives none, up to 32 minutes, and a restart ends that time. So after several faults, the brokers that still lack
// volumes are restarted.
func (c *cluster) awaitBalance(ctx context.Context) error {
	err := c.awaitAgreement(ctx, balanceMax, true)
	injected := 0
	for _, outages := range c.outages {
		injected += len(outages)
	}
	if !errors.Is(err, errUnbalanced) || injected < 2 {
		return err
	}
	counts := c.volumeCounts()
	for b, count := range counts {
		if count+1 >= slices.Max(counts) {
			continue
		}
		fmt.Fprintf(c.Out, "after %v, the brokers have %v volumes; restarting %s\n", balanceMax, counts, brokerName(b))
		if _, err := c.terminate(b); err != nil {
			return err
		}
	}
	return c.awaitAgreement(ctx, balanceMax, true)
}

// injectAtRest injects a fault once the volumes are spread, so that the victim has its share.
func (c *cluster) injectAtRest(ctx context.Context, f fault) error {
	if err := c.awaitBalance(ctx); err != nil {
		return err
	}
	return c.inject(f)
}

// injectIntoSplit grows the cluster, and injects a fault into the first split. The command must succeed nevertheless. A
// fault that needs a cluster at rest follows the growth.
func (c *cluster) injectIntoSplit(ctx context.Context, f fault, volumes int) error {
	if err := c.awaitBalance(ctx); err != nil { // a move would look like a split
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	grown := make(chan error, 1)
	go func() {
		_, err := c.command(ctx, "grow", "--volumes", strconv.Itoa(volumes), "--yes")
		grown <- err
		if err != nil {
			cancel(err)
		}
	}()
	if f.lasts {
		if err := <-grown; err != nil {
			return err
		}
		c.volumes = volumes
		return c.injectAtRest(ctx, f)
	}
	if err := c.awaitPause(ctx, fmt.Sprintf("a split to %d volumes", volumes)); err != nil {
		return err
	}
	if err := c.inject(f); err != nil {
		return err
	}
	c.volumes = volumes
	return <-grown
}

// injectIntoHandover drains a broker, and injects a fault when a volume changes owners.
func (c *cluster) injectIntoHandover(ctx context.Context, f fault) error {
	undo, err := c.startDrain(c.view.leaders[c.random.IntN(c.Partitions)])
	if err == nil {
		err = c.awaitPause(ctx, "a handover")
	}
	if err != nil {
		return err
	}
	undone := make(chan error, 1)
	go func() { undone <- undo() }() // The fault may leave no other broker.
	return errors.Join(c.inject(f), <-undone)
}

// awaitPause waits until a broker closes a volume. It usually makes that broker the victim.
func (c *cluster) awaitPause(ctx context.Context, event string) error {
	ctx, cancel := context.WithTimeout(ctx, c.Settle)
	defer cancel()
	for ; ctx.Err() == nil; timing.Sleep(ctx, pauseInterval) {
		for b, seed := range c.direct.SeedBrokers() {
			v, err := c.viewOf(ctx, seed)
			for p, leader := range c.view.leaders {
				if err != nil || leader != b || (v.leaders[p] == b && v.epochs[p] == c.view.epochs[p]) {
					continue
				}
				when := "just after"
				if v.leaders[p] == noBroker {
					when = "during"
				}
				c.note("%s %s on %s", when, event, brokerName(b))
				if c.random.IntN(3) > 0 {
					c.victim = b
				}
				timing.Sleep(ctx, c.upTo(5*pauseInterval))
				return nil
			}
		}
	}
	return fmt.Errorf("%s has not started: %w", event, context.Cause(ctx))
}

func (c *cluster) startDrain(broker int) (undo func() error, err error) {
	id := fmt.Sprint(c.view.ids[broker])
	_, err = c.command(context.Background(), "drain", id)
	return func() error {
		_, err := c.command(context.Background(), "drain", id, "--undo")
		return err
	}, err
}

// drain drains the victim until other brokers lead all partitions. The outage is measured from the moment at which the
// victim has closed its last volume.
func (c *cluster) drain() (outage time.Duration, err error) {
	undo, err := c.startDrain(c.victim)
	if err != nil {
		return 0, err
	}
	if err = c.awaitDrained(); err == nil {
		outage, err = c.outage(time.Now())
	}
	return outage, errors.Join(err, undo())
}

// awaitDrained waits until the victim has closed its last volume.
func (c *cluster) awaitDrained() error {
	return Retry(context.Background(), c.Settle, func(ctx context.Context) error {
		v, err := c.viewOf(ctx, c.direct.SeedBrokers()[c.victim])
		if err == nil && slices.Contains(v.leaders, c.victim) {
			err = fmt.Errorf("the drained broker still reports the leaders %s", digits(v.leaders))
		}
		return err
	})
}
