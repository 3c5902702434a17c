// Package ottlatest runs Ottla, a broker that speaks Kafka's protocol, inside a Go program: for tests of code that produces and consumes.
//
//	func TestOrders(t *testing.T) {
//		broker := ottlatest.Run(t, ottlatest.Topic("orders", 3))
//		client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
//		// ...
//	}
//
// It is the broker that `ottla serve` runs, not an imitation. It starts within milliseconds, on a free port of the loopback interface and in a
// new temporary directory, so that any number can run side by side, in parallel tests too. Any Kafka client can connect, also one of
// another process. When the broker is closed, its goroutines have ended and its files are removed.
//
// [Broker.Kill] ends a broker as kill -9 does, and [Broker.Restart] has it recover on the same address. So a test can show what a program makes
// of a broker that crashes: which records are there afterwards, and where its consumer groups go on.
//
// # Defaults
//
// Without [Config] a broker has the defaults of `ottla serve`, but for these:
//
//   - listeners=127.0.0.1:0, http.listener=off: a free port, and no page of metrics.
//   - group.initial.rebalance.delay.ms=0: a new consumer group does not wait for more members.
//   - producer.state.memory.bytes=2097152, log.free.disk.min.bytes=0: it takes little memory, and any disk will do.
//   - log.dirs is a new directory below [os.TempDir]. There the broker does not wait for the disk (fsync): what is written survives Kill, but not
//     a crash of the machine. If log.dirs is set, the broker does wait, and Close leaves the directory to the next broker.
//
// No environment variable configures the broker. It catches no signals, and changes neither GOMAXPROCS nor the default logger.
//
// # Limits
//
//   - There is one broker, without replicas: no change of a partition's leader can be tested.
//   - What Ottla does not have is missing here, too: share groups, delegation tokens. See docs/differences.md.
//   - Time is that of the system: timeouts and retention take as long as they say. The broker does not work in a bubble of testing/synctest.
//   - The broker shares memory and CPU with the program, and ends with it. If a test ends by os.Exit, or by the timeout of go test, the directory
//     ottlatest-* stays behind.
//   - http.pprof.enable needs a program that imports net/http/pprof.
//   - Prometheus' client library, which the broker imports, registers /debug/vars in [net/http.DefaultServeMux].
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

	"ottla/internal/config"
	"ottla/internal/disk"
	"ottla/internal/node"
)

// Broker is a broker that Run or Start has started. Its methods are safe for concurrent use.
type Broker struct {
	config *config.Config
	fs     disk.FS
	dir    string // made for this broker, and removed by Close; empty: log.dirs was set
	logger *slog.Logger
	addr   string

	mu        sync.Mutex
	addresses addresses
	node      *node.Node // nil while nothing runs
	closed    bool
}

// Run starts a broker for a test, and closes it when the test ends. A broker that does not start ends the test. If the test has failed, the end
// of the broker's log is in its output, unless [Log] is among the options.
func Run(t testing.TB, options ...Option) *Broker {
	t.Helper()
	log := &tail{}
	b, err := Start(t.Context(), append([]Option{Log(log)}, options...)...)
	if err != nil {
		t.Fatalf("%v\n%s", err, log)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Errorf("close the broker: %v", err)
		}
		if t.Failed() && log.String() != "" {
			t.Logf("log of the broker at %s:\n%s", b.Addr(), log)
		}
	})
	return b
}

// Start starts a broker that runs until Close, for programs other than tests. The context bounds the start alone. The error names what is wrong
// with an option.
func Start(ctx context.Context, options ...Option) (*Broker, error) {
	s := settings{log: io.Discard}
	for _, o := range options {
		if o.apply != nil {
			o.apply(&s)
		}
	}
	b := &Broker{dir: filepath.Join(os.TempDir(), "ottlatest-"+rand.Text()), fs: disk.NewUnsynced(disk.OS())}
	var err error
	b.config, err = config.Load(config.Input{SetBy: "ottlatest", Set: s.config, Preset: []string{
		"log.dirs=" + b.dir,
		"listeners=127.0.0.1:0",
		"http.listener=off",
		"group.initial.rebalance.delay.ms=0",
		"log.free.disk.min.bytes=0",
		"producer.state.memory.bytes=2097152",
	}})
	if err != nil {
		return nil, err
	}
	if dirs, _ := b.config.Lookup("log.dirs"); dirs.Origin != config.FromPreset {
		b.dir, b.fs = "", disk.OS()
	}
	b.logger = node.NewLogger(s.log, b.config)
	if err := b.start(ctx, s.topics); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	b.addr = b.node.Addr()
	return b, nil
}

func (b *Broker) start(ctx context.Context, topics []topic) (err error) {
	b.node, err = node.Start(ctx, node.Options{Config: b.config, FS: b.fs, Logger: b.logger, Listen: b.addresses.listen(), Killable: true})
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

// stop does nothing if nothing runs.
func (b *Broker) stop() error {
	if b.node == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), b.config.Millis("shutdown.deadline.ms"))
	defer cancel()
	err := b.node.Stop(ctx)
	b.node = nil
	if errors.Is(err, context.DeadlineExceeded) {
		return nil // clients were cut off, nothing else
	}
	return err
}

// Addr is the address for clients, as HOST:PORT. With several listeners it is that of the first. A restart does not change it.
func (b *Broker) Addr() string { return b.addr }

// Kill ends the broker as kill -9 does: connections are cut, requests that were not answered may have been carried out or not, and nothing
// more is written. Until Restart its port refuses connections.
func (b *Broker) Kill() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.node != nil {
		b.node.Kill()
		b.node = nil
	}
}

// Restart starts the broker again, with its data and on its address, so that clients connect again by themselves. After Kill it recovers what was
// acknowledged; a broker that runs is stopped in good order first. The context bounds the start alone.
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

// Close stops the broker, and removes its data unless log.dirs was set. Requests that it has begun to answer get up to shutdown.deadline.ms. Later
// calls do nothing.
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
