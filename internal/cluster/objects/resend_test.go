package objects

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/fanout"
)

// sharedLink is a store whose bandwidth is divided evenly among concurrent uploads. It keeps no objects.
type sharedLink struct {
	Store
	bytesPerSecond int
	reports        bool                   // whether uploads report their progress
	stalls         func(name string) bool // selects the uploads that never get a response
	uploads        atomic.Int64
	carried        atomic.Int64
}

func (w *sharedLink) Create(ctx context.Context, name string, data []byte) error {
	steps := 2 // simulation steps per second
	if w.bytesPerSecond >= 1e9 {
		steps = 20
	}
	w.uploads.Add(1)
	for left := len(data); left > 0 && ctx.Err() == nil; {
		<-time.After(time.Second / time.Duration(steps))
		n := min(left, w.bytesPerSecond/steps/int(w.uploads.Load()))
		left -= n
		if w.carried.Add(int64(n)); w.reports {
			progressOf(ctx)(n)
		}
	}
	if w.uploads.Add(-1); w.stalls != nil && w.stalls(name) {
		<-ctx.Done()
	}
	return ctx.Err()
}

var zeros = make([]byte, 16<<20)

func uploadAll(t *testing.T, s Store, prefix string, count, size int) {
	create := func(i int) error { return Retrying(s).Create(t.Context(), fmt.Sprint(prefix, i), zeros[:size]) }
	for _, err := range fanout.All(count, count, create) {
		if err != nil {
			t.Error(err)
		}
	}
}

// TestSlowLink checks that uploads finish on a slow link with little extra traffic, even if buffers hide their
// progress.
func TestSlowLink(t *testing.T) {
	for _, c := range []struct {
		bytesPerSecond, parts int
		reports               bool
		overhead              float64
	}{
		{2_000_000, 32, true, 0},
		{2_000_000, 32, false, 0.05},
		{2_000_000, 1, true, 0},
		{2_000_000, 1, false, 0.2},
		{100_000, 4, true, 0},
		{100_000, 4, false, 1}, // below slowBytesPerSecond, so the first tries fail
	} {
		synctest.Test(t, func(t *testing.T) {
			const rounds, size = 10, 4 << 20
			w := &sharedLink{bytesPerSecond: c.bytesPerSecond, reports: c.reports}
			s := observe(w)
			for range rounds {
				uploadAll(t, s, "part/", c.parts, size)
			}
			if overhead := float64(w.carried.Load())/float64(rounds*c.parts*size) - 1; overhead > c.overhead {
				t.Errorf("%+v: %.0f%% extra traffic", c, 100*overhead)
			}
		})
	}
}

// TestStalledRequests checks that a set of concurrent uploads finishes within 2.5 seconds even if one of them stalls
// once or twice. It runs with and without large uploads in the background, like those of a checkpoint.
func TestStalledRequests(t *testing.T) {
	for _, c := range []struct{ parts, size, stalls, background int }{
		{1, 200, 1, 0}, {1, 200, 2, 12}, {1, 4 << 20, 2, 0}, {1, 4 << 20, 1, 12}, {32, 4 << 20, 1, 0}, {32, 4 << 20, 1, 12},
	} {
		synctest.Test(t, func(t *testing.T) {
			var left atomic.Int32
			w := &sharedLink{bytesPerSecond: 1e9, reports: true, stalls: func(name string) bool { return name == "part/0" && left.Add(-1) >= 0 }}
			s := observe(w)
			var done atomic.Bool
			var checkpoints sync.WaitGroup
			checkpoints.Go(func() {
				for c.background > 0 && !done.Load() {
					uploadAll(t, s, "data/", c.background, 16<<20)
				}
			})
			for round := range 10 {
				left.Store(int32(c.stalls))
				began := time.Now()
				if uploadAll(t, s, "part/", c.parts, c.size); time.Since(began) > 2500*time.Millisecond {
					t.Errorf("%+v: commit %d took %s", c, round, time.Since(began))
				}
			}
			done.Store(true)
			checkpoints.Wait()
		})
	}
}

// TestOutageEnds checks that uploads that got no response during an outage finish soon after it, however long it
// lasted.
func TestOutageEnds(t *testing.T) {
	for _, c := range []struct {
		parts, size  int
		outage, want time.Duration
	}{
		{32, 4 << 20, time.Minute, 20 * time.Second},
		{1, 300 << 10, 10 * time.Minute, 10 * time.Second},
		{1, 4 << 20, 2 * time.Minute, 10 * time.Second},
		{1, 4 << 20, 30 * time.Minute, 10 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			end := time.Now().Add(c.outage)
			s := observe(&sharedLink{bytesPerSecond: 1e9, reports: true, stalls: func(string) bool { return time.Now().Before(end) }})
			if uploadAll(t, s, "part/", c.parts, c.size); time.Since(end) > c.want {
				t.Errorf("%+v: finished %s after the outage", c, time.Since(end))
			}
		})
	}
}

// TestStallInBody checks that an upload that stalls halfway is soon resent, even if it is the first upload, or follows
// a slow one that was sent three times.
func TestStallInBody(t *testing.T) {
	for slow := range 2 {
		synctest.Test(t, func(t *testing.T) {
			var stalled atomic.Bool
			s := observe(stubStore{Mem: NewMem(), create: func(ctx context.Context, _ *Mem, name string, data []byte) error {
				takes := 60 * time.Millisecond
				if name == "slow0" {
					takes = 2500 * time.Millisecond
				} else if !stalled.Swap(true) {
					takes, data = time.Hour, data[:len(data)/2]
				}
				progressOf(ctx)(len(data))
				select {
				case <-time.After(takes):
				case <-ctx.Done():
				}
				return ctx.Err()
			}})
			uploadAll(t, s, "slow", slow, 4<<20)
			began := time.Now()
			if uploadAll(t, s, "log/", 1, 4<<20); time.Since(began) > 3*time.Second {
				t.Errorf("after %d slow uploads: took %s", slow, time.Since(began))
			}
		})
	}
}

// TestBursts simulates a slow link whose buffers drain in bursts, seconds apart. The first pause looks like a stall,
// but the resent request must soon be cancelled, and later pauses must not cause another.
func TestBursts(t *testing.T) {
	for _, wasFast := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const size = 4 << 20
			var carried atomic.Int64
			s := observe(stubStore{Mem: NewMem(), create: func(ctx context.Context, _ *Mem, name string, _ []byte) error {
				for sent := 0; name == "slow0" && sent < size && ctx.Err() == nil; sent += largeBytes {
					carried.Add(largeBytes)
					progressOf(ctx)(largeBytes)
					<-time.After(1650 * time.Millisecond)
				}
				return ctx.Err()
			}})
			want := int64(size + largeBytes)
			if wasFast {
				uploadAll(t, s, "fast", 1, size)
			}
			if uploadAll(t, s, "slow", 1, size); carried.Load() > want {
				t.Errorf("the link carried %d bytes, want at most %d", carried.Load(), want)
			}
		})
	}
}

// TestTrickle checks that an upload is resent if it progresses far more slowly than the others.
func TestTrickle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var first atomic.Bool
		s := observe(stubStore{Mem: NewMem(), create: func(ctx context.Context, _ *Mem, _ string, _ []byte) error {
			for trickles := !first.Swap(true); trickles && ctx.Err() == nil; <-time.After(50 * time.Millisecond) {
				progressOf(ctx)(1000)
			}
			<-time.After(300 * time.Millisecond)
			return ctx.Err()
		}})
		began := time.Now()
		if uploadAll(t, s, "part/", 4, 4<<20); time.Since(began) > 2*time.Second {
			t.Errorf("took %s", time.Since(began))
		}
	})
}
