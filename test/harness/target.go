package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Clustered reports whether the environment makes every Target a cluster.
func Clustered() bool { return os.Getenv("THROUGH") != "" }

// Target is the Ottla that a suite tests: a single broker by default. Two environment variables change it:
//
//	THROUGH          1, 2 or 3: three brokers share a new store, and clients connect to the one with this id
//	BROKER_SETTINGS  more settings for every broker, as KEY=VALUE separated by spaces
//
// A cluster starts and ends as a whole, so broker 1 is always its controller. Its brokers share one log file.
type Target struct {
	*Broker           // the broker whose addresses clients get
	Brokers []*Broker // all brokers, in the order of their ids
}

// NewTarget prepares a target without starting it. The options describe the broker whose addresses clients get, and the
// other brokers get free addresses. If o.Listeners is set, o.Address must be one of them. If o.Config is set,
// o.Listeners and o.Data must repeat its values.
func NewTarget(o Options) (*Target, error) {
	o.Settings = slices.Concat(o.Settings, strings.Fields(os.Getenv("BROKER_SETTINGS")))
	if o.Address == "" {
		if err := FreeAddresses(&o.Address); err != nil {
			return nil, err
		}
	}
	if !Clustered() {
		b := &Broker{Options: o}
		return &Target{b, []*Broker{b}}, nil
	}
	o.Store = o.Data + "-store"
	t := &Target{}
	through := os.Getenv("THROUGH")
	for _, id := range []string{"1", "2", "3"} {
		b := &Broker{Options: o}
		b.Settings = append(slices.Clone(o.Settings), "node.id="+id)
		if id == through {
			t.Broker = b
		} else if err := b.relocate(o.Data + "-broker" + id); err != nil {
			return nil, err
		}
		t.Brokers = append(t.Brokers, b)
	}
	if t.Broker == nil {
		return nil, fmt.Errorf("THROUGH must be 1, 2 or 3, not %q", through)
	}
	return t, nil
}

// relocate replaces the data directory and all addresses.
func (o *Options) relocate(data string) error {
	old := *o
	o.Data = data
	o.Listeners = nil
	err := FreeAddresses(&o.Address)
	if o.HTTP != "" {
		err = errors.Join(err, FreeAddresses(&o.HTTP))
	}
	for _, listener := range old.Listeners {
		protocol, address, _ := strings.Cut(listener, "://")
		if address == old.Address {
			address = o.Address
		} else {
			err = errors.Join(err, FreeAddresses(&address))
		}
		o.Listeners = append(o.Listeners, protocol+"://"+address)
	}
	if o.Config != "" {
		o.Settings = append(slices.Clone(o.Settings), "listeners="+strings.Join(o.Listeners, ","), "log.dirs="+data)
	}
	return err
}

// Start starts all brokers, after killing those that still run. In a cluster, it waits until each broker lists all
// brokers and the volumes are spread; login holds the options that a client needs for that. The caller must stop or
// kill the target.
func (t *Target) Start(ctx context.Context, login ...kgo.Opt) (err error) {
	t.Kill()
	defer func() {
		if err != nil {
			t.Kill()
		}
	}()
	for _, b := range t.Brokers {
		started, err := Start(ctx, b.Options)
		if err != nil {
			return err
		}
		b.Process = started.Process
		// Broker 1 must be the controller before another broker can compete with it.
		if _, err := t.Brokers[0].Await(ctx, "msg=ready"); err != nil {
			return err
		}
	}
	if len(t.Brokers) == 1 {
		return nil
	}
	for _, b := range t.Brokers {
		if err := t.awaitBrokers(ctx, b, login); err != nil {
			return err
		}
	}
	volumes, err := t.volumes()
	if err != nil || volumes == 1 {
		return err
	}
	return AwaitSpread(ctx, t.Brokers, volumes)
}

// awaitBrokers waits until b lists every broker with the expected id and port.
func (t *Target) awaitBrokers(ctx context.Context, b *Broker, login []kgo.Opt) error {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(b.Address)}, login...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	return b.Poll(ctx, func() error {
		response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.SeedBrokers()[0])
		if err != nil {
			return err
		}
		for i, want := range t.Brokers {
			isWanted := func(got kmsg.MetadataResponseBroker) bool {
				return int(got.NodeID) == i+1 && net.JoinHostPort(got.Host, fmt.Sprint(got.Port)) == want.Address
			}
			if !slices.ContainsFunc(response.Brokers, isWanted) {
				return fmt.Errorf("the metadata lacks broker %d at %s: %v", i+1, want.Address, response.Brokers)
			}
		}
		return nil
	})
}

// Kill kills all brokers. The controller is last, so that no other broker takes over. It may be called at any time.
func (t *Target) Kill() {
	for _, b := range slices.Backward(t.Brokers) {
		if b.Process != nil {
			b.Kill()
		}
	}
}

// Stop stops all brokers of a started target in the order of Kill. It fails unless all exit with code 0.
func (t *Target) Stop(ctx context.Context) (err error) {
	for _, b := range slices.Backward(t.Brokers) {
		err = errors.Join(err, b.Stop(ctx))
	}
	return err
}

// Crashed returns an error if a broker has exited without a call of Stop or Kill. Clients may not notice that, because
// the other brokers keep serving them.
func (t *Target) Crashed() (err error) {
	for _, b := range t.Brokers {
		if b.Process != nil && !b.Alive() && !b.Stopped() {
			err = errors.Join(err, b.Failure("has exited by itself", b.Wait()))
		}
	}
	return err
}
