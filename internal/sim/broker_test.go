package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/cluster/member"
	"ottla/internal/node"
	"ottla/internal/node/config"
	"ottla/internal/node/membership"
	"ottla/internal/protocol/wire"
	"ottla/internal/sim/fixture"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/logfile"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/seglog"
)

// testBroker is a node whose handlers the test calls directly, and whose background work the test does itself.
type testBroker struct {
	node    *node.Node
	steps   node.Stepped
	fs      disk.FS
	damaged error // why a cold store was moved aside at startup

	catalog *catalog.Catalog
	ids     *pidstore.IDs
	pids    *pidstore.Store
	logs    *seglog.Store
	m       *metrics.Metrics
}

func coldDir(dir string) string { return filepath.Join(dir, node.ProducersDir) }

var cleanMarker = filepath.Join(dataDir, node.CleanMarker)

// largePasses is a setting of these tests alone. Their passes have too few files to need syncfs, unless it is bySyncFS.
const largePasses, byFsync, bySyncFS = "test.large.passes", "fsync", "syncfs"

var testConfig = config.Default().With(map[string]string{
	"log.dirs": dataDir, "http.listener": "off", "log.free.disk.min.bytes": "0", "log.journal.bytes": "32768",
	"auto.create.topics.enable": "false", "group.state.memory.bytes": "4194304", "group.initial.rebalance.delay.ms": "0",
	"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2",
})

func startBroker(fsys disk.FS, settings map[string]string) (*testBroker, error) {
	b, log := &testBroker{fs: fsys}, &fixture.ErrorLog{}
	if settings[largePasses] == bySyncFS {
		b.steps.PassFilesMax = 2
	}
	settings = maps.Clone(settings)
	delete(settings, largePasses)
	o := node.Options{
		Config: testConfig.With(settings), FS: fsys, Logger: log.Logger(), Killable: true, Stepped: &b.steps,
		Listen: func(_, _ string) (net.Listener, error) { return fixture.NewPipeListener(), nil },
	}
	shared, onVolume := fsys.(sharedFS)
	if onVolume {
		passedOn := map[string]net.Listener{"PLAINTEXT": fixture.NewPipeListener()}
		o.Shared = &membership.Shared{Volume: shared.v, View: &member.View{}, Forwarded: passedOn, Requests: metrics.NewStore()}
	}
	var err error
	if b.node, err = node.Start(context.Background(), o); err != nil {
		return nil, err
	}
	home := b.steps.Home
	b.catalog, b.ids, b.pids, b.logs, b.m = home.Catalog, home.IDs, home.Producers, b.steps.Logs, b.node.Metrics()
	if lines := log.String(); strings.Contains(lines, "moved_to=") {
		b.damaged = errors.New(lines)
	}
	switch {
	case shared.unproved:
		home.Confirm, home.Overdue = nil, nil
	case shared.prove != nil:
		home.Confirm = shared.prove
	}
	return b, nil
}

// checkHealthy completes the recovery, and returns an error if the broker took a mere crash for damage.
func (b *testBroker) checkHealthy() error {
	if err := b.loadAll(); err != nil {
		return fmt.Errorf("the partitions must load after a crash: %w", err)
	}
	if b.damaged != nil {
		return fmt.Errorf("a crash must not damage a cold store: %w", b.damaged)
	}
	if b.catalog.RemovalHeld() {
		return errors.New("a crash must not hold removal")
	}
	losses, err := logfile.ReadLosses(b.fs, dataDir)
	for _, l := range losses {
		if l.Certain {
			return fmt.Errorf("a crash must not be reported as a certain loss: %s", l.Text)
		}
	}
	return err
}

func (b *testBroker) eachPartition(fn func(*partition.Partition) error) error {
	var errs []error
	for _, t := range b.catalog.Topics() {
		for _, p := range t.Partitions {
			errs = append(errs, fn(p))
		}
	}
	return errors.Join(errs...)
}

func (b *testBroker) handler() wire.Handler { return b.steps.Broker }

// loadAll runs the recovery that follows a startup. That only logs its errors, so the partitions are asked again.
func (b *testBroker) loadAll() error {
	b.steps.Recover()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return b.eachPartition(func(p *partition.Partition) error { return p.Load(ctx) })
}

// retain runs one pass of retention.
func (b *testBroker) retain() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return b.eachPartition(func(p *partition.Partition) error {
		_, err := p.Retain(ctx, time.Now())
		return err
	})
}

// settle waits until everything durable in the logs is durable in the cold store.
func (b *testBroker) settle() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return b.eachPartition(func(p *partition.Partition) error {
		s, err := p.State(ctx)
		if err != nil {
			return err
		}
		return p.Settle(s.HighWatermark)
	})
}

func (b *testBroker) hotCapacity() int { return int(b.pids.Stats().HotEntriesMax) }

func (b *testBroker) tryStop() error {
	err := b.loadAll()
	return errors.Join(err, b.node.Stop(context.Background()))
}

func (b *testBroker) stop(t testing.TB) {
	t.Helper()
	if err := b.tryStop(); err != nil {
		t.Fatalf("stop: %v", err)
	}
}

// kill ends the broker like kill -9.
func (b *testBroker) kill(testing.TB) { b.node.Kill() }
