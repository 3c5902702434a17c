package statelog

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/seglog"
)

// blocks is a stub allocator of producer ids, which these tests do not use.
type blocks struct{}

func (blocks) ReserveProducerIDs(atLeast, count int64, _ uint32) (start, end int64, err error) {
	return max(atLeast, 1000), max(atLeast, 1000) + count, nil
}

func (blocks) IssueMarks() []pidstore.IssueMark { return nil }

func (blocks) SetIssueMarks([]pidstore.IssueMark) error { return nil }

// topic is an internal topic and its cold store, on an in-memory disk.
type topic struct {
	fs    *disk.Mem
	m     *metrics.Metrics
	logs  *seglog.Store
	cold  *coldstate.Store // producer state
	pids  *pidstore.Store
	store *coldstate.Store // the compacted view of the topic
	num   uint64           // the last partition number assigned
	mu    struct {
		sync.Mutex
		parts []*partition.Partition
	}
}

func openTopic(t *testing.T, partitions int) *topic {
	t.Helper()
	fs, m := disk.NewMem(), metrics.New()
	w := &topic{fs: fs, m: m}
	cold := func(dir string, m *metrics.Cold) *coldstate.Store {
		return must(coldstate.Open(coldstate.Options{FS: fs, Dir: dir, Metrics: m}))
	}
	w.logs = must(seglog.OpenStore(seglog.Options{FS: fs, Dir: "/d", FreeBytesMin: -1, JournalBytes: 16 << 10, Metrics: m.Log}))
	w.cold, w.store = cold("/d/producers", m.Cold), cold("/d/view", m.Groups.Cold)
	w.pids = must(pidstore.Open(pidstore.Options{
		Cold: w.cold, MemoryBytes: 1 << 20, ExpirationMillis: 86_400_000, IDs: must(pidstore.NewIDs(blocks{}, m.Producers)), SyncLog: func(uint64) {}, Metrics: m.Producers,
	}))
	w.recreate(partitions)
	return w
}

// recreate replaces the topic with a new one, or deletes it if partitions is 0.
func (w *topic) recreate(partitions int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	config := seglog.DefaultConfig()
	w.mu.parts = nil
	for i := range partitions {
		w.num++
		w.mu.parts = append(w.mu.parts, partition.New(partition.Options{
			Topic: "__state", Index: int32(i), Num: w.num, Logs: w.logs, Producers: w.pids, Metrics: w.m.Partitions,
			Settings: &partition.Settings{Log: config, Rules: batch.Rules{
				MaxBytes: 1 << 20, TimestampBeforeMax: -1, TimestampAfterMax: -1, CompressionType: "producer", DecompressedBytesMax: 1 << 20,
			}},
		}))
	}
}

func (w *topic) partition(index int32) (*partition.Partition, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if int(index) >= len(w.mu.parts) {
		return nil, partition.ErrDeleted
	}
	return w.mu.parts[index], nil
}

func (w *topic) partitions() int32 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return int32(len(w.mu.parts))
}

// host returns a Host with the given Load and Lost callbacks.
func (w *topic) host(load func(s *Shard) error, lost func(*Shard)) *Host[*Shard] {
	return NewHost(HostOptions[*Shard]{
		Topic: Topic{Store: w.store, Partition: w.partition, Partitions: w.partitions}, What: "states", New: func() *Shard { return new(Shard) },
		Load: func(_ context.Context, s *Shard, _ *partition.Partition) (func(), error) { return func() {}, load(s) },
		Lost: lost, LoadErrors: w.m.Groups.LoadErrors, Logger: slog.New(slog.DiscardHandler),
	})
}

func (w *topic) close(t *testing.T) {
	t.Helper()
	for _, c := range []func() error{w.logs.Close, w.pids.Close, w.cold.Close, w.store.Close} {
		if err := c(); err != nil {
			t.Error(err)
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
