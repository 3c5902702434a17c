package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/cluster/delayed"
	"ottla/test/harness"
)

// withCluster calls measure with a new store and new brokers, each of which serves one volume. Unless bandwidth is 0,
// it limits each broker's link to the store, in bytes per second.
func (o options) withCluster(
	ctx context.Context, brokers int, bandwidth int64, measure func(context.Context, *rig) error,
) error {
	return o.withRig(ctx, func(ctx context.Context, r *rig) error {
		for range brokers {
			if bandwidth > 0 {
				endpoint, err := r.store.Delayed.AddLink(bandwidth)
				if err != nil {
					return err
				}
				r.cluster.Env = delayed.Env(endpoint)
			}
			if _, err := r.addBroker(ctx, fmt.Sprint("store.volumes=", brokers)); err != nil {
				return err
			}
		}
		if err := r.awaitSpread(ctx, brokers); err != nil {
			return err
		}
		return measure(ctx, r)
	})
}

// awaitSpread calls harness.AwaitSpread and awaitTails. A split and a handover both close a tail.
func (r *rig) awaitSpread(ctx context.Context, volumes int) error {
	if err := harness.AwaitSpread(ctx, r.cluster.Brokers, volumes); err != nil {
		return err
	}
	return r.awaitTails(ctx)
}

// leader returns the address of the broker that leads the producer's first partition, or "" if there is none.
func (p *producer) leader(c *conn) (string, error) {
	resp, err := call[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{
		Version: 8,
		Topics:  []kmsg.MetadataRequestTopic{{Topic: &p.topic}},
	})
	if err != nil {
		return "", err
	}
	for _, topic := range resp.Topics {
		for _, partition := range topic.Partitions {
			for _, b := range resp.Brokers {
				if partition.Partition == p.partitions[0] && partition.Leader == b.NodeID {
					return net.JoinHostPort(b.Host, fmt.Sprint(b.Port)), nil
				}
			}
		}
	}
	return "", nil
}

// pin makes each producer connect only to its current leader, and returns the producers by that address. It fails
// unless all brokers get the same number of producers.
func (r *rig) pin(ctx context.Context, l writers) (map[string]writers, error) {
	byLeader := map[string]writers{}
	for _, p := range l {
		var leader string
		err := withConn(ctx, p.brokers, func(c *conn) (err error) {
			leader, err = p.leader(c)
			return err
		})
		if err != nil {
			return nil, err
		}
		p.brokers, byLeader[leader] = []string{leader}, append(byLeader[leader], p)
	}
	for _, b := range r.cluster.Brokers {
		if n := len(byLeader[b.Address]); n*len(r.cluster.Brokers) != len(l) {
			return nil, fmt.Errorf("the load is uneven: the broker at %s has %d of %d producers", b.Address, n, len(l))
		}
	}
	return byLeader, nil
}

// command runs ottla, and returns its standard output.
func (r *rig) command(ctx context.Context, args ...string) ([]byte, error) {
	out, err := exec.CommandContext(ctx, r.ottla, args...).Output()
	if exit, failed := errors.AsType[*exec.ExitError](err); failed {
		err = fmt.Errorf("ottla %q: %w\n%s%s", args, err, out, exit.Stderr)
	}
	return out, err
}
