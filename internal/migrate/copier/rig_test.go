package copier

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/seglog"
)

const testEpochBase = 100

// rig is a copier with real partitions and a fake source, on a fake clock.
type rig struct {
	*fake
	t        *testing.T
	src      *fakeLog // partition 0
	configs  map[string]string
	static   []catalog.StaticConfig
	record   migrate.Record // without State, Source and SourceTopicID
	faults   *disk.Faults
	fs       disk.FS
	catalog  *catalog.Catalog
	copier   *Copier
	stop     func()
	warnings lineCounter
}

type lineCounter struct{ atomic.Int32 }

func (c *lineCounter) Write(b []byte) (int, error) {
	c.Add(1)
	return len(b), nil
}

func must[T any](v T, err error) T {
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return v
}

func scenario(t *testing.T, name string, partitions int, fn func(r *rig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := &rig{t: t, faults: disk.NewFaults(), stop: func() {}}
			r.fake = &fake{clusterID: "source", id: [16]byte{1}, settings: migrate.Source{ClusterID: "source"}}
			for range partitions {
				r.logs = append(r.logs, &fakeLog{epoch: 3})
			}
			r.src, r.fs = r.logs[0], disk.NewFaulty(disk.NewMem(), r.faults)
			defer func() { r.stop() }()
			fn(r)
		})
	})
}

func (r *rig) check(errs ...error) {
	r.t.Helper()
	if err := errors.Join(errs...); err != nil {
		r.t.Fatal(err)
	}
}

// start opens the volume, or restarts it.
func (r *rig) start() {
	r.stop()
	m := metrics.New()
	c := must(catalog.Open(catalog.Options{FS: r.fs, Dir: "/d", NodeID: 1, Static: r.static, Metrics: m.Partitions}))
	r.check(c.BeginRun(false), r.fs.MkdirAll("/d/cold"))
	cold := must(coldstate.Open(coldstate.Options{FS: r.fs, Dir: "/d/cold", MemoryBytes: 4 << 20, Metrics: m.Cold}))
	logs := must(seglog.OpenStore(seglog.Options{FS: r.fs, Dir: "/d", FreeBytesMin: -1, JournalBytes: 64 << 10, TopicID: c.TopicID, Metrics: m.Log}))
	pids := must(pidstore.Open(pidstore.Options{Cold: cold, MemoryBytes: 4 << 20, ExpirationMillis: 86_400_000,
		IDs: must(pidstore.NewIDs(c, m.Producers)), SyncLog: c.RequestSync, Metrics: m.Producers}))
	r.check(c.Attach(logs, pids, true))
	r.catalog, r.copier = c, New(Options{
		Catalog: c, Connect: r.connect,
		Logger: slog.New(slog.NewTextHandler(&r.warnings, &slog.HandlerOptions{Level: slog.LevelWarn})),
		Source: func(string) (s migrate.Source, found bool) {
			r.edit(func() { s = r.settings })
			return s, true
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { r.copier.Run(ctx) })
	r.stop = sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		r.check(c.Close(), logs.Close(), pids.Close(), cold.Close())
	})
	if synctest.Wait(); len(c.Imports()) == 0 {
		topic := catalog.ImportedTopic{Name: "t", Partitions: int32(len(r.logs)), Configs: r.configs, Import: r.imported(migrate.Copying)}
		r.check(c.BeginImport([]catalog.ImportedTopic{topic}, catalog.Entry{Key: "s", Value: "{}"}))
	}
	r.pass(2 * time.Second)
}

func (r *rig) imported(s migrate.State) catalog.Import {
	record := r.record
	record.State, record.Source = s, "s"
	if r.id != [16]byte{} {
		record.SourceTopicID = hex.EncodeToString(r.id[:])
	}
	return catalog.Import{EpochBase: testEpochBase, ReadOnly: !s.Ended(), Record: string(must(json.Marshal(record)))}
}

func (r *rig) topic() *catalog.Topic { return r.catalog.Imports()[0] }

func (r *rig) setState(s migrate.State) {
	r.check(r.catalog.SetImports(map[[16]byte]catalog.Import{r.topic().ID: r.imported(s)}))
}

func (r *rig) verify() []migrate.Progress {
	return r.copier.Verify(r.t.Context(), [][16]byte{r.topic().ID})
}

func (r *rig) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (r *rig) edit(fn func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn()
}

// then changes the source, and gives the copier the time to react.
func (r *rig) then(fn func()) {
	r.edit(fn)
	r.pass(3 * retryMax)
}

// expect checks the start, batches and end of partition 0, and a part of its problem. A data batch is shown as its base
// offset. A, C and E mark aborts, commits and empty batches.
func (r *rig) expect(content, problem string) {
	r.t.Helper()
	p := r.copier.Progress()[0]
	var batches []string
	must(r.topic().Partitions[0].Walk(r.t.Context(), p.Start, p.End, func(b batch.Batch) error {
		h := b.Header()
		text := fmt.Sprint(h.BaseOffset)
		m, found, err := b.Marker()
		if found {
			text += fmt.Sprint(map[bool]string{true: "C", false: "A"}[m.Commit], h.ProducerID)
		} else if h.RecordCount == 0 {
			text += "E"
		}
		batches = append(batches, text)
		return err
	}))
	if got := fmt.Sprint(p.Start, batches, p.End); got != content {
		r.t.Errorf("the copy is %s, want %s", got, content)
	}
	problem, permanent := strings.CutPrefix(problem, "diverged: ")
	if older := migrate.CodeOf("", p.Problem); p.Code != older {
		r.t.Errorf("problem %q has the code %q, but an older broker takes it for %q", p.Problem, p.Code, older)
	}
	if !strings.Contains(p.Problem, problem) || (problem == "") != (p.Problem == "") || p.Diverged != permanent {
		r.t.Errorf("problem %q, diverged %v; want %q, %v", p.Problem, p.Diverged, problem, permanent)
	}
}

func build(h batch.Header, count, valueBytes int) batch.Batch {
	records := make([]batch.Record, count)
	for i := range records {
		records[i] = batch.Record{Timestamp: 1000, Key: []byte("k"), Value: make([]byte, valueBytes)}
	}
	return must(batch.Parse(must(batch.Build(nil, h, batch.CodecNone, records))))
}

func sized(offset int64, count, valueBytes int) batch.Batch {
	return build(batch.Header{BaseOffset: offset, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1}, count, valueBytes)
}

func plain(offset int64, count int) batch.Batch { return sized(offset, count, 1) }

func inTxn(offset, pid int64) batch.Batch {
	return build(batch.Header{BaseOffset: offset, ProducerID: pid, BaseSequence: int32(offset), Attributes: batch.AttributeTransactional}, 1, 1)
}

func commit(offset, pid int64) batch.Batch {
	b := must(batch.Parse(must(batch.BuildMarker(nil, pid, 0, batch.Marker{Commit: true}, 1000))))
	b.Patch(offset, 0)
	return b
}

func emptied(b batch.Batch) batch.Batch { return must(batch.Parse(batch.AppendEmpty(nil, b.Header()))) }
