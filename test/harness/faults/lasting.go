package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/timing"
	"ottla/test/harness"
)

// This file has the faults that leave a broker half alive, or different from the others.

// The documented times of a recovery; see "Unfit brokers" in docs/reference/cluster.md, and "Assigning volumes" in
// docs/reference/limits.md.
const (
	unfitAfter        = 5 * time.Second
	heartbeatInterval = 3 * time.Second  // of package member; the other brokers then know the flaw
	smallProof        = 6 * time.Second  // that another broker can create an object below 256 KiB
	largeProof        = 14 * time.Second // the same for a larger object
	requestsWait      = 2 * time.Second  // for running requests, before a move
)

const (
	// recoveryMax is how soon after such a fault all partitions must take records, and all volumes must have moved. The
	// loads commit only short records, but a bundle or a checkpoint may need the large proof. These faults let no
	// upload hang, so its timeout is not included. The test's last request to the former owner may take probeMax.
	recoveryMax = unfitAfter + heartbeatInterval + largeProof + requestsWait + probeMax
	// nextProofMax is added for each further volume of an owner that cannot commit, because the proof starts again.
	nextProofMax = heartbeatInterval + smallProof
	// steadyTime is how long no volume may move after that.
	steadyTime = 10 * time.Second

	authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
)

// endure checks the cluster during a fault that has just started, and returns the outage. If unfit is set, the victim
// must lose its volumes.
func (c *cluster) endure(unfit bool) (time.Duration, error) {
	return c.endureWithin(recoveryMax, unfit)
}

// endureWithin is like endure, with another limit for the recovery.
func (c *cluster) endureWithin(limit time.Duration, unfit bool) (outage time.Duration, err error) {
	began := time.Now()
	if outage, err = c.outage(began); err != nil {
		return 0, err
	}
	if outage > limit {
		return 0, fmt.Errorf("clients could write only after %.1f s; the limit is %v", outage.Seconds(), limit)
	}
	timing.Sleep(context.Background(), limit-outage)
	before, err := c.witnessView()
	if err != nil {
		return 0, err
	}
	if slices.Contains(before.leaders, noBroker) || (unfit && slices.Contains(before.leaders, c.victim)) {
		return 0, fmt.Errorf("after %v, the leaders are %s", limit, digits(before.leaders))
	}
	if err := c.awaitWrites(); err != nil {
		return 0, err
	}
	timing.Sleep(context.Background(), steadyTime)
	after, err := c.witnessView()
	if err == nil && (!slices.Equal(before.leaders, after.leaders) || !slices.Equal(before.epochs, after.epochs)) {
		err = fmt.Errorf("volumes still move after %v: %+v, then %+v", limit, before, after)
	}
	return outage, err
}

// witnessView returns the metadata of a broker other than the victim.
func (c *cluster) witnessView() (v view, err error) {
	err = Retry(context.Background(), probeMax, func(ctx context.Context) (err error) {
		v, err = c.viewOf(ctx, c.direct.SeedBrokers()[(c.victim+1)%len(c.Brokers)])
		return err
	})
	return v, err
}

// closePeerPort spares the controller. No other broker could follow it, so it would take all volumes, as in isolate.
func (c *cluster) closePeerPort() (time.Duration, error) {
	if c.victim == c.view.controller {
		c.victim = (c.victim + 1) % len(c.Brokers)
	}
	repair := c.cut(&c.links[c.victim].peers, c.victim)
	outage, err := c.endure(true)
	return outage, errors.Join(err, repair())
}

// fillDisk asks for more free space than any disk has.
func (c *cluster) fillDisk() (time.Duration, error) {
	return c.endureOptions(true, func(o *harness.Options) {
		o.Settings = append(o.Settings, "log.free.disk.min.bytes=1000000000000000")
	})
}

// shortenRetention gives the victim a default that would delete all records.
func (c *cluster) shortenRetention() (time.Duration, error) {
	outage, err := c.endureOptions(false, func(o *harness.Options) {
		o.Settings = append(o.Settings, "log.retention.ms=1000", "log.retention.check.interval.ms=1000")
	})
	if err != nil {
		return 0, err
	}
	var starts kadm.ListedOffsets
	err = Retry(context.Background(), c.Settle, func(ctx context.Context) (err error) {
		starts, err = kadm.NewClient(c.Admin).ListStartOffsets(ctx, c.Probes)
		return errors.Join(err, starts.Error())
	})
	starts.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			err = errors.Join(err, fmt.Errorf("%s-%d has lost its first %d records", o.Topic, o.Partition, o.Offset))
		}
	})
	return outage, err
}

// dropListener renames the listener that clients do not use.
func (c *cluster) dropListener() (time.Duration, error) {
	return c.endureOptions(true, func(o *harness.Options) {
		for _, list := range [][]string{o.Listeners, o.Settings} {
			for i := range list {
				list[i] = strings.ReplaceAll(list[i], "PEERS:", "OTHER:")
			}
		}
	})
}

func (c *cluster) dropAuthorizer() (time.Duration, error) {
	return c.endureOptions(true, func(o *harness.Options) {
		o.Settings = slices.DeleteFunc(o.Settings, func(s string) bool { return s == authorizer })
	})
}

// endureOptions runs the victim with changed options for the time of endure.
func (c *cluster) endureOptions(unfit bool, change func(*harness.Options)) (time.Duration, error) {
	usual := c.cluster.Brokers[c.victim].Options
	changed := usual
	changed.Settings = slices.Clone(usual.Settings)
	changed.Listeners = slices.Clone(usual.Listeners)
	change(&changed)
	if err := c.replaceVictim(changed); err != nil {
		return 0, err
	}
	outage, err := c.endure(unfit)
	return outage, errors.Join(err, c.replaceVictim(usual))
}

// replaceVictim stops the victim, and returns when it has started with other options.
func (c *cluster) replaceVictim(o harness.Options) error {
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	b := c.cluster.Brokers[c.victim]
	if err := b.Stop(ctx); err != nil {
		return err
	}
	c.exited(c.victim)
	b.Options = o
	if err := c.relaunch(c.victim); err != nil {
		return err
	}
	_, err := c.cluster.Brokers[c.victim].Await(ctx, "msg=ready", "stands by")
	return err
}
