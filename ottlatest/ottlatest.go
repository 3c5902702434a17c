// Package ottlatest runs Ottla, a Kafka-protocol broker, inside a Go program. Use it to test code that produces or
// consumes records.
//
//	func TestOrders(t *testing.T) {
//		broker := ottlatest.Run(t, ottlatest.Topic("orders", 3))
//		client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
//		// ...
//	}
//
// This is the same broker that `ottla serve` runs, not a fake. It starts within milliseconds, on a free loopback port
// and in a new temporary directory, so parallel tests can each run their own. Any Kafka client can connect, even from
// another process. Closing the broker stops its goroutines and removes its files.
//
// [Broker.Kill] simulates kill -9, and [Broker.Restart] recovers the broker on the same address. Use them to test how a
// program handles a broker crash: which records survive, and where its consumer groups resume.
//
// [Broker.AssertNoLeak] fails a test whose code creates a producer for each record, or with [MaxProducers], for each
// batch.
//
// # Defaults
//
// The broker uses the defaults of `ottla serve`, with the following exceptions. [Config] overrides them.
//
//   - listeners=127.0.0.1:0, http.listener=off: the broker uses a free port and serves no metrics.
//   - group.initial.rebalance.delay.ms=0: a new consumer group does not wait for more members.
//   - producer.state.memory.bytes=2097152, log.free.disk.min.bytes=0: the broker uses little memory and requires no
//     minimum of free disk space.
//   - log.dirs is a new directory under [os.TempDir], in which the broker skips fsync. Data survives Kill, but not a
//     machine crash. If you set log.dirs, the broker uses fsync, and Close keeps the directory.
//
// The broker reads no configuration from the environment, handles no signals, and changes neither GOMAXPROCS nor the
// default logger.
//
// # Limits
//
//   - There is one broker and no replication, so you cannot test leader changes.
//   - Features that Ottla lacks, such as tiered storage and delegation tokens, are unavailable. See
//     docs/migrate/differences.md.
//   - The broker uses the system clock, so timeouts and retention take real time. It does not work in a
//     testing/synctest bubble.
//   - The broker shares memory and CPU with the program, and exits with it. If a test calls os.Exit or go test times
//     out, the ottlatest-* directory is not removed.
//   - http.pprof.enable works only if the program imports net/http/pprof.
//   - The Prometheus client library, which the broker imports, registers /debug/vars in [net/http.DefaultServeMux].
package ottlatest

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/investigate/gate"
	"ottla/internal/node"
	"ottla/internal/node/config"
	"ottla/internal/protocol/sources"
)

// Broker is an in-process broker created by Run or Start. Its methods are safe for concurrent use.
type Broker struct {
	config  *config.Config
	fs      disk.FS
	dir     string // temporary directory that Close removes; empty if log.dirs was set
	logger  *slog.Logger
	addr    string
	schemas string // the URL of the schema registry

	mu        sync.Mutex
	addresses addresses
	node      *node.Node         // nil while the broker is stopped
	earlier   []sources.Activity // of the nodes that have stopped
	closed    bool
}

// Run starts a broker for a test, and closes it when the test finishes. It calls t.Fatalf if the broker fails to start.
// If the test fails, Run adds the tail of the broker's log to the test output, unless the [Log] option is used.
func Run(t testing.TB, options ...Option) *Broker {
	t.Helper()
	log := &tail{}
	b, err := Start(t.Context(), append([]Option{Log(log)}, options...)...)
	if err != nil {
		t.Fatalf("%v\n%s", err, log)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Errorf("failed to close the broker: %v", err)
		}
		if t.Failed() && log.String() != "" {
			t.Logf("log of the broker at %s:\n%s", b.Addr(), log)
		}
	})
	return b
}

// Start starts a broker that runs until Close, for use outside tests. The context applies only to startup. Start
// returns an error if an option is invalid.
func Start(ctx context.Context, options ...Option) (*Broker, error) {
	s := settings{log: io.Discard}
	for _, o := range options {
		if o.apply != nil {
			o.apply(&s)
		}
	}
	b := &Broker{dir: filepath.Join(os.TempDir(), "ottlatest-"+rand.Text()), fs: disk.NewUnsynced(disk.OS())}
	var err error
	b.config, err = config.Load(config.Input{SetBy: "ottlatest", Set: s.config, Preset: config.TemporaryPreset(b.dir)})
	if err != nil {
		return nil, err
	}
	if dirs, _ := b.config.Lookup("log.dirs"); dirs.Origin != config.FromPreset {
		b.dir = ""
		b.fs = disk.OS()
	}
	b.logger = node.NewLogger(s.log, b.config)
	if err := b.start(ctx, s.topics); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	for _, g := range s.groups {
		if err := b.node.SetGroupConfig(g.group, g.key, g.value); err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	b.addr = b.node.Addr()
	b.schemas = b.node.RegistryURL()
	return b, nil
}

func (b *Broker) start(ctx context.Context, topics []topic) (err error) {
	b.node, err = node.Start(ctx, node.Options{
		Config:    b.config,
		FS:        b.fs,
		Logger:    b.logger,
		Listen:    b.addresses.listen(),
		Killable:  true,
		EventsMax: gate.EventsMax,
	})
	if err != nil {
		return err
	}
	for _, t := range topics {
		if err := b.node.EnsureTopic(t.name, t.partitions); err != nil {
			return err
		}
	}
	return nil
}

// stop shuts down the broker if it is running.
func (b *Broker) stop() error {
	if b.node == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), b.config.Millis("shutdown.deadline.ms"))
	defer cancel()
	err := b.node.Stop(ctx)
	b.forgetNode()
	if errors.Is(err, context.DeadlineExceeded) {
		return nil // slow clients were disconnected, but the shutdown completed
	}
	return err
}

// Addr returns the address of the first listener, as HOST:PORT. The address does not change on restart.
func (b *Broker) Addr() string { return b.addr }

// SchemaRegistryURL returns the URL of the schema registry, or "" without the option [SchemaRegistry]. The URL does not
// change on restart.
func (b *Broker) SchemaRegistryURL() string { return b.schemas }

// Kill stops the broker as kill -9 would. Connections are dropped, requests in flight may or may not have taken effect,
// and nothing more is written. The port refuses connections until Restart.
func (b *Broker) Kill() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.node != nil {
		b.node.Kill()
		b.forgetNode()
	}
}

// Restart restarts the broker with the same data and address, so that clients reconnect automatically. After Kill, it
// recovers all acknowledged writes. A running broker is first shut down cleanly. The context applies only to startup.
func (b *Broker) Restart(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return errors.New("ottlatest: Restart after Close")
	}
	if err := b.stop(); err != nil {
		return err
	}
	return b.start(ctx, nil)
}

// Close stops the broker, and removes its data unless log.dirs was set. Requests in flight have up to
// shutdown.deadline.ms to finish. Later calls do nothing.
func (b *Broker) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return nil
	}
	b.closed = true
	err := b.stop()
	b.addresses.release()
	if b.dir != "" {
		err = errors.Join(err, b.fs.RemoveAll(b.dir))
	}
	return err
}
