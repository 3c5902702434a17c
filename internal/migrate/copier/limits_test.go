package copier

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/protocol/migrate"
)

func TestRate(t *testing.T) {
	scenario(t, "limit", 6, func(r *rig) {
		const rate = 10_000
		r.settings.BytesPerSecond = rate
		for i, l := range r.logs {
			l.leader = int32(i % 2)
			for offset := range int64(100) {
				l.add(sized(offset, 1, 1150))
			}
		}
		r.start()
		r.pass(18 * time.Second)
		r.edit(func() {
			if r.largest > rate {
				r.t.Errorf("a fetch asked for %d bytes", r.largest)
			}
		})
		before := time.Now()
		for _, p := range r.verify() {
			if share := int64(20 * rate / 6); p.Bytes < share*8/10 || p.Bytes > share*11/10 || p.Problem != "" {
				r.t.Errorf("got %+v, want about %d bytes", p, share)
			}
		}
		if d := time.Since(before); d > burst {
			r.t.Errorf("Verify took %v", d)
		}
		r.then(func() { r.settings.BytesPerSecond = 0 })
		for _, p := range r.copier.Progress() {
			if p.End != 100 || p.Bytes != 100*int64(r.src.batches[0].Size()) {
				r.t.Errorf("without a limit: %+v", p)
			}
		}
	})
}

func TestFrozenBrokers(t *testing.T) {
	scenario(t, "all but one", fakeBrokers, func(r *rig) {
		frozen := map[int32]bool{}
		for i, l := range r.logs {
			l.leader, frozen[int32(i)] = int32(i), i > 0
		}
		r.start()
		r.edit(func() { r.frozen = frozen })
		r.pass(idleMax)
		r.edit(func() { r.src.add(plain(0, 1)) })
		r.pass(idleMax + 2*slowAfter)
		r.expect("0 [0] 1", "")
		r.then(func() {
			r.logs[1].leader, r.logs[1].epoch = 0, 4
			r.logs[1].add(plain(0, 1))
		})
		if p := r.copier.Progress()[1]; p.End != 1 {
			r.t.Errorf("after an election: %+v", p)
		}
		if r.pass(requestTimeout); r.copier.Progress()[2].Problem == "" {
			r.t.Error("a frozen leader is not reported")
		}
	})
}

func TestMemoryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		m := NewMemory()
		for i := range fetchesMax + slowFetchesMax + 1 {
			release, err := m.reserve(ctx)
			if err == nil {
				defer release()
			}
			if (err == nil) != (i < fetchesMax+slowFetchesMax) {
				t.Errorf("reservation %d: %v", i, err)
			}
		}
	})
}

func TestLargeBatch(t *testing.T) {
	scenario(t, "passes", 1, func(r *rig) {
		r.src.add(plain(0, 1), sized(1, 1, longtest.Or(responseBytesMax, 100<<20)), plain(2, 1))
		r.start()
		r.expect("0 [0 1 2] 3", "")
		if m := r.copier.opts.Memory; len(m.fast)+len(m.slow)+len(m.large) != 0 {
			r.t.Error("memory is still reserved")
		}
	})
}

// gatedFS blocks each Sync while the gate is occupied.
type gatedFS struct {
	disk.FS
	gate semaphore
}

type gatedFile struct {
	disk.File
	gate semaphore
}

func (g gatedFS) OpenReadWrite(name string, create bool) (disk.File, error) {
	f, err := g.FS.OpenReadWrite(name, create)
	return gatedFile{f, g.gate}, err
}

func (g gatedFS) Create(name string) (disk.File, error) {
	f, err := g.FS.Create(name)
	return gatedFile{f, g.gate}, err
}

func (f gatedFile) Sync() error {
	f.gate <- struct{}{}
	f.gate.release()
	return f.File.Sync()
}

func TestFetchingOverlapsCommits(t *testing.T) {
	scenario(t, "within the window", 1, func(r *rig) {
		gate := make(semaphore, 1)
		r.fs = gatedFS{r.fs, gate}
		r.src.add(sized(0, 1, 100<<10))
		r.start()
		appendOne := func(want int64) {
			r.edit(func() { r.src.add(sized(r.src.end, 1, 100<<10)) })
			r.pass(idleMax)
			if s := must(r.topic().Partitions[0].State(r.t.Context())); s.End != want || r.copier.Progress()[0].End != 1 {
				r.t.Errorf("got %+v, want %d batches, of which one is durable", s, want)
			}
		}
		gate <- struct{}{}
		appendOne(2)
		appendOne(3)
		w := &r.copier.window
		w.mu.Lock()
		for ticket := range w.pending {
			w.pending[ticket] *= pendingBytesMax / (100 << 10)
		}
		w.mu.Unlock()
		appendOne(3)
		gate.release()
		r.pass(idleMax)
		r.expect("0 [0 1 2 3] 4", "")
	})
}

func TestManyPartitions(t *testing.T) {
	scenario(t, "few requests", longtest.Or(100, 1000), func(r *rig) {
		for i, l := range r.logs {
			l.add(plain(0, 1), inTxn(1, 7))
			l.start = int64(i % 3)
		}
		r.start()
		r.then(func() { r.fetches = 0 })
		r.edit(func() {
			if r.requests = 0; r.fetches > 17 {
				r.t.Errorf("%d fetches in 15 idle seconds", r.fetches)
			}
		})
		for i, p := range r.verify() {
			if p.Start != int64(i%3) || p.End != 2 || p.Problem != "" {
				r.t.Fatalf("got %+v", p)
			}
		}
		r.edit(func() {
			if r.requests > 12 {
				r.t.Errorf("Verify sent %d requests", r.requests)
			}
		})
		r.setState(migrate.Closing)
		r.pass(time.Second)
		for _, p := range r.copier.Progress() {
			if !p.Closed {
				r.t.Fatalf("got %+v", p)
			}
		}
	})
}

// A large response makes several fetchers share the partitions of a leader.
func TestBacklogOfSeveralPartitions(t *testing.T) {
	scenario(t, "one of which fails", 4, func(r *rig) {
		const batches = 5
		failing := r.logs[1]
		for _, l := range r.logs {
			l.add(plain(0, 1))
		}
		r.start()
		r.stop()
		r.edit(func() {
			for _, l := range r.logs {
				for l != failing && l.end < batches {
					l.add(sized(l.end, 1, fetchBytesMax/8))
				}
			}
			failing.fetchErr = kerr.KafkaStorageError.Code // fails the comparison in the round that finds the backlog
			failing.add(plain(1, batches-1))
		})
		r.start()
		r.expect("0 [0 1 2 3 4] 5", "")
		for i, p := range r.copier.Progress() {
			if (p.End == batches) == (r.logs[i] == failing) {
				r.t.Errorf("during the failure: %+v", p)
			}
		}
		r.then(func() { failing.fetchErr = 0 })
		for _, p := range r.verify() {
			if p.End != batches || p.Problem != "" {
				r.t.Errorf("after the failure: %+v", p)
			}
		}
		r.stop()
		if m := r.copier.opts.Memory; len(m.fast)+len(m.slow)+len(m.large) != 0 {
			r.t.Error("memory is still reserved")
		}
	})
}
