package transactor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/coordination/statelog"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/seglog"
)

// blocks allocates producer ids. Its reservations survive simulated crashes.
type blocks struct{ end int64 }

func (b *blocks) ReserveProducerIDs(atLeast, count int64, _ uint32) (start, end int64, err error) {
	start = max(b.end, atLeast, 1000)
	b.end = start + count
	return start, b.end, nil
}

func (b *blocks) IssueMarks() []pidstore.IssueMark { return nil }

func (b *blocks) SetIssueMarks([]pidstore.IssueMark) error { return nil }

// world is a coordinator on real stores, with a topic "a" of three partitions.
type world struct {
	fs, coldFS  disk.FS
	peers       Peers
	hostsNone   bool // the transactional ids are in another volume
	epoch       int32
	ids         *pidstore.IDs
	logs        *seglog.Store
	cold, store *coldstate.Store // producer state and transaction state, respectively
	pids        *pidstore.Store
	swapping    sync.RWMutex // swapping guards parts once the coordinator is running.
	parts       map[txn.Partition]*partition.Partition
	m           *metrics.Metrics
	c           *Coordinator
}

const (
	statePartitions = 2
	dataPartitions  = 3
	storeDir        = "/d/groups"
	expiration      = time.Hour
	checkInterval   = 10 * time.Second
	timeoutMillis   = 60_000
)

func openCold(fs disk.FS, dir string, memory int64, m *metrics.Cold) (*coldstate.Store, error) {
	if err := fs.MkdirAll(dir); err != nil {
		return nil, err
	}
	return coldstate.Open(coldstate.Options{FS: fs, Dir: dir, MemoryBytes: memory, Metrics: m})
}

// openWorld opens the stores on fs and starts a coordinator. On failure, it closes the stores that it had opened.
func openWorld(fs disk.FS, issued *blocks) (*world, error) {
	return (&world{fs: fs, coldFS: fs}).open(issued)
}

func (w *world) open(issued *blocks) (_ *world, err error) {
	w.m, w.parts = metrics.New(), map[txn.Partition]*partition.Partition{}
	journalBytes := int64(16 << 10)
	if disk.IsOrdered(w.fs) {
		journalBytes = -1
	}
	defer func() {
		if err != nil {
			_ = w.closeStores()
		}
	}()
	if w.logs, err = seglog.OpenStore(seglog.Options{FS: w.fs, Dir: "/d", FreeBytesMin: -1, JournalBytes: journalBytes, Metrics: w.m.Log}); err != nil {
		return w, err
	}
	shares := pidstore.Split(1<<20, 1)
	if w.cold, err = openCold(w.coldFS, "/d/producers", shares.ColdBytes, w.m.Cold); err != nil {
		return w, err
	}
	if w.ids, err = pidstore.NewIDs(issued, w.m.Producers); err != nil {
		return w, err
	}
	if w.pids, err = pidstore.Open(pidstore.Options{
		Cold: w.cold, MemoryBytes: shares.HotBytes + shares.OverlayBytes, ExpirationMillis: 86_400_000, IDs: w.ids,
		SyncLog: func(uint64) {}, Metrics: w.m.Producers,
	}); err != nil {
		return w, err
	}
	if w.store, err = openCold(w.coldFS, storeDir, coldstate.MemoryBytesMin, w.m.Groups.Cold); err != nil {
		return w, err
	}
	for i := range statePartitions {
		w.add(Topic, int32(i), uint64(1+i))
	}
	for i := range dataPartitions {
		w.add("a", int32(i), uint64(10+i))
	}
	w.c = New(Options{
		Topic: statelog.Topic{
			Store: w.store, Partitions: func() int32 { return statePartitions }, EnsureTopic: func() error { return nil },
			Partition: func(i int32) (*partition.Partition, error) { return w.part(txn.Partition{Topic: Topic, Index: i}), nil },
			Local:     func(int32) bool { return !w.hostsNone },
		},
		Target: w.part, Peers: w.peers, InOrder: w.logs.InOrder(),
		CommitInterval: func() time.Duration { return 100 * time.Millisecond },
		EndOffsets: func(context.Context, int32, batch.Batch, *partition.Point) (seglog.Ticket, error) {
			panic("these tests commit no offsets")
		},
		NewID: w.ids.Next, Level: func() int16 { return txn.VersionBumps },
		Config:  Config{TimeoutMillisMax: 900_000, Expiration: expiration, CheckInterval: checkInterval},
		Metrics: w.m.Transactions,
	})
	w.c.Start()
	return w, nil
}

func (w *world) part(p txn.Partition) *partition.Partition {
	w.swapping.RLock()
	defer w.swapping.RUnlock()
	return w.parts[p]
}

// swap replaces a partition with p.
func (w *world) swap(at txn.Partition, p *partition.Partition) {
	w.swapping.Lock()
	defer w.swapping.Unlock()
	w.parts[at] = p
}

// add creates a partition, or replaces it. The coordinator may be running.
func (w *world) add(topic string, index int32, num uint64) {
	p := partition.New(partition.Options{
		Topic: topic, Index: index, Num: num, Logs: w.logs, Producers: w.pids, Unclean: true, LeaderEpoch: w.epoch, Metrics: w.m.Partitions,
		Settings: &partition.Settings{Log: seglog.DefaultConfig(), Rules: batch.Rules{
			MaxBytes: 1 << 20, TimestampBeforeMax: -1, TimestampAfterMax: -1, CompressionType: "producer", DecompressedBytesMax: 1 << 20,
		}},
	})
	w.swap(txn.Partition{Topic: topic, Index: index}, p)
}

func (w *world) close() error {
	w.c.Close()
	return w.closeStores()
}

func (w *world) closeStores() error {
	var errs []error
	if w.logs != nil {
		errs = append(errs, w.logs.Close())
	}
	if w.pids != nil {
		errs = append(errs, w.pids.Close())
	}
	if w.ids != nil {
		w.ids.Close()
	}
	for _, s := range []*coldstate.Store{w.cold, w.store} {
		if s != nil {
			errs = append(errs, s.Close())
		}
	}
	return errors.Join(errs...)
}

// write appends one transactional record, like a client that uses transaction version 2.
func (w *world) write(id string, who txn.Producer, index, sequence int32) error {
	h := batch.Header{ProducerID: who.ID, ProducerEpoch: who.Epoch, BaseSequence: sequence, LeaderEpoch: -1, Attributes: batch.AttributeTransactional}
	raw, err := batch.Build(nil, h, 0, []batch.Record{{Value: []byte(fmt.Sprintf("%s/%d", id, who.Epoch))}})
	if err != nil {
		return err
	}
	b, err := batch.Parse(raw)
	if err != nil {
		return err
	}
	to := txn.Partition{Topic: "a", Index: index}
	begin := func(ctx context.Context) (func(), error) {
		return w.c.Begin(ctx, id, who, txn.VersionBumps, []txn.Partition{to})
	}
	a, err := w.parts[to].Append(context.Background(), b, partition.AppendOptions{AcksAll: true, Hurry: true, Now: time.Now(), Txn: partition.Txn{FromZero: true, Begin: begin}})
	if err != nil {
		return err
	}
	<-a.Ticket.Done()
	return a.Ticket.Err()
}

// visible returns the values that a read_committed consumer sees, and whether any transaction is open.
func (w *world) visible() (values map[string]int, open bool, err error) {
	values = map[string]int{}
	for i := range int32(dataPartitions) {
		p := w.parts[txn.Partition{Topic: "a", Index: i}]
		s, err := p.State(context.Background())
		if err != nil {
			return nil, false, err
		}
		open = open || s.Stable < s.HighWatermark
		for next := s.LogStart; next < s.Stable; {
			r, aborted, err := p.ReadCommitted(context.Background(), nil, next, 1<<20, true)
			if err != nil {
				return nil, false, err
			}
			for data := r.Data; len(data) > 0; {
				b, err := batch.Parse(data)
				if err != nil {
					return nil, false, err
				}
				data = data[b.Size():]
				h := b.Header()
				next = h.LastOffset() + 1
				out := h.Control()
				for _, a := range aborted {
					out = out || a.PID == h.ProducerID && a.First <= h.BaseOffset && h.BaseOffset < a.Last
				}
				if out {
					continue
				}
				if err := b.Records(func(r batch.Record) error { values[string(r.Value)]++; return nil }); err != nil {
					return nil, false, err
				}
			}
		}
	}
	return values, open, nil
}

// describe lists the batches and aborted transactions of all partitions, for failure messages.
func (w *world) describe() string {
	var out strings.Builder
	for at, p := range w.parts {
		s, err := p.State(context.Background())
		fmt.Fprintf(&out, "%s-%d: start %d, stable %d, committed %d, %v\n", at.Topic, at.Index, s.LogStart, s.Stable, s.HighWatermark, err)
		_, err = p.Walk(context.Background(), s.LogStart, s.HighWatermark, func(b batch.Batch) error {
			h := b.Header()
			fmt.Fprintf(&out, "  %d: producer %d, epoch %d, sequence %d, control %v", h.BaseOffset, h.ProducerID, h.ProducerEpoch, h.BaseSequence, h.Control())
			if m, ends, err := b.Marker(); ends && err == nil {
				fmt.Fprintf(&out, ", commit %v", m.Commit)
			}
			return b.Records(func(r batch.Record) error {
				_, err := fmt.Fprintf(&out, ", %q", r.Value)
				return err
			})
		})
		if _, aborted, readErr := p.ReadCommitted(context.Background(), nil, s.LogStart, 1<<20, true); err != nil || readErr != nil || len(aborted) > 0 {
			fmt.Fprintf(&out, "\n  aborted %+v, %v, %v", aborted, err, readErr)
		}
		out.WriteByte('\n')
	}
	return out.String()
}

// inWorld runs fn with a new world in a synctest bubble.
func inWorld(t *testing.T, fn func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w, err := openWorld(disk.NewMem(), &blocks{})
		if err != nil {
			t.Fatal(err)
		}
		fn(t, w)
		if err := w.close(); err != nil {
			t.Fatal(err)
		}
	})
}

// pass advances the fake clock of the synctest bubble by d.
func pass(d time.Duration) { <-time.After(d) }
