package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness"
)

const (
	startMax = 60 * time.Second
	stopMax  = 30 * time.Second
	logBytes = 4000 // of the broker's log, shown after failures
)

// broker is the broker under test.
type broker struct {
	name      string
	bootstrap string
	login     []kgo.Opt // how the suite's own client connects, where that takes more than an address
	data      string    // "" if unknown
	log       string
	launch    func(context.Context) (brokerProcess, error) // nil if the suite does not run the broker
	process   brokerProcess                                // of the last start
	target    *harness.Target                              // nil unless the suite runs Ottla
	crashed   error                                        // of brokers that had already exited when they were killed
}

// brokerProcess is a broker of the harness.
type brokerProcess interface {
	AwaitMetadata(ctx context.Context, address string, opts ...kgo.Opt) error
	Stop(context.Context) error
	Kill()
}

// newBroker starts a broker with its files in dir, or connects to the one that the options specify.
func newBroker(ctx context.Context, o options, dir string, settings ...string) (*broker, error) {
	b := &broker{name: "ottla", data: filepath.Join(dir, "data"), log: filepath.Join(dir, "stdout.log")}
	if err := errors.Join(os.MkdirAll(dir, 0o700), harness.FreeAddresses(&b.bootstrap)); err != nil {
		return b, err
	}
	switch {
	case o.bootstrap != "":
		b.name, b.bootstrap, b.data = o.bootstrap, o.bootstrap, o.data
		return b, b.ping(ctx)
	case o.reference:
		k, err := harness.NewKafka(ctx, harness.KafkaOptions{
			Dir: dir, Address: b.bootstrap, ClassPath: filepath.Join(o.cache, "libs", "*"), Settings: settings,
		})
		if err != nil {
			return b, err
		}
		b.name, b.launch = "Apache Kafka", func(ctx context.Context) (brokerProcess, error) { return k, k.Launch(ctx) }
	case o.ottla != "":
		if err := b.useOttla(harness.Options{Binary: o.ottla, Settings: settings}); err != nil {
			return b, err
		}
	default:
		return b, errors.New("specify a broker with -ottla, -reference or -bootstrap")
	}
	return b, b.start(ctx)
}

// useOttla makes start run Ottla with b's address and files.
func (b *broker) useOttla(o harness.Options) (err error) {
	o.Address, o.Data, o.Log = b.bootstrap, b.data, b.log
	if b.target, err = harness.NewTarget(o); err != nil {
		return err
	}
	if b.count() > 1 {
		b.name += fmt.Sprintf(", broker %d of %d", slices.Index(b.target.Brokers, b.target.Broker)+1, b.count())
	}
	b.launch = func(ctx context.Context) (brokerProcess, error) { return b.target, b.target.Start(ctx, b.login...) }
	return nil
}

// client is the suite's own.
func (b *broker) client(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(slices.Concat([]kgo.Opt{kgo.SeedBrokers(b.bootstrap)}, b.login, opts)...)
}

func (b *broker) ping(ctx context.Context) error {
	client, err := b.client()
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ping(ctx)
}

// start starts the broker, and waits until it responds.
func (b *broker) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	p, err := b.launch(ctx)
	if err != nil {
		return err
	}
	b.process = p
	return p.AwaitMetadata(ctx, b.bootstrap, b.login...)
}

// kill is kill -9, and returns when the process is gone.
func (b *broker) kill() {
	if b.target != nil {
		b.crashed = errors.Join(b.crashed, b.target.Crashed())
	}
	if b.process != nil {
		b.process.Kill()
	}
}

// terminate asks it to stop, as a service manager does.
func (b *broker) terminate() error {
	if b.process == nil {
		return fmt.Errorf("%w: not our process", errSkip)
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopMax)
	defer cancel()
	return errors.Join(b.crashed, b.process.Stop(ctx))
}

func (b *broker) printLog() {
	text, err := os.ReadFile(b.log)
	if err != nil || len(text) == 0 {
		return
	}
	text = text[max(0, len(text)-logBytes):]
	fmt.Printf("--- the broker's log ends:\n%s\n---\n", strings.TrimSpace(string(text)))
}
