package harness

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Options describe an Ottla broker.
type Options struct {
	Binary    string
	Data      string   // its data directory; if Store is set, its disk cache of the store
	Log       string   // the file to which its output is appended
	Store     string   // the location of a cluster's shared store; empty for a single broker
	Address   string   // the address of the plaintext listener; a free one by default
	Listeners []string // as PROTOCOL://HOST:PORT; they replace the listener at Address
	HTTP      string   // the address of its HTTP listener; off by default
	Config    string   // a configuration file; it replaces Data, the listeners and HTTP
	Settings  []string // as KEY=VALUE
	Env       []string // as NAME=VALUE, in addition to the environment of this process
}

// Broker is a process of ottla serve.
type Broker struct {
	Options
	*Process
}

// Start starts a broker, and returns when it serves or stands by. The caller must stop or kill it.
func Start(ctx context.Context, o Options) (*Broker, error) {
	b, err := Launch(o)
	if err != nil {
		return nil, err
	}
	if _, err := b.Await(ctx, "msg=ready", "stands by"); err != nil {
		b.Kill()
		return nil, err
	}
	return b, nil
}

// Launch is like Start, but returns immediately.
func Launch(o Options) (*Broker, error) {
	cmd := exec.Command(o.Binary, "serve", "--config", o.Config)
	if o.Config == "" {
		if o.Address == "" && len(o.Listeners) == 0 {
			if err := FreeAddresses(&o.Address); err != nil {
				return nil, err
			}
		}
		listen := cmp.Or(strings.Join(o.Listeners, ","), o.Address)
		cmd = exec.Command(o.Binary, "serve", "--listen", listen, "--data", o.Data, "--http", cmp.Or(o.HTTP, "off"))
	}
	if o.Store != "" {
		cmd.Args = append(cmd.Args, "--store", o.Store)
	}
	for _, setting := range o.Settings {
		cmd.Args = append(cmd.Args, "--set", setting)
	}
	cmd.Env = append(os.Environ(), o.Env...)
	p, err := StartProcess(cmd, o.Log)
	if err != nil {
		return nil, err
	}
	return &Broker{o, p}, nil
}

// Restart kills the broker if it still runs, and returns a new one with the same addresses and data.
func (b *Broker) Restart(ctx context.Context) (*Broker, error) {
	b.Kill()
	return Start(ctx, b.Options)
}

// AwaitMetadata waits until a Metadata response from address lists a broker. It fails if the process exits first.
func (p *Process) AwaitMetadata(ctx context.Context, address string, opts ...kgo.Opt) error {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(address)}, opts...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	return p.Poll(ctx, func() error {
		response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.SeedBrokers()[0])
		if err == nil && len(response.Brokers) == 0 {
			return errors.New("the metadata lists no broker")
		}
		return err
	})
}
