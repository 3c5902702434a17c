package volume

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
)

// failingStore fails the reads and the creates of the objects whose names contain a text.
type failingStore struct {
	objects.Store
	reads, creates atomic.Pointer[string]
}

func (s *failingStore) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if text := s.reads.Load(); text != nil && strings.Contains(name, *text) {
		return nil, objects.ErrRefused
	}
	return s.Store.Get(ctx, name, off, n)
}

func (s *failingStore) Create(ctx context.Context, name string, data []byte) error {
	if text := s.creates.Load(); text != nil && strings.Contains(name, *text) {
		return objects.ErrNoResponse
	}
	return s.Store.Create(ctx, name, data)
}

// withColdFile runs test on a volume with a file whose bytes are only in the store.
func withColdFile(t *testing.T, test func(t *testing.T, s *failingStore, v *Volume, read func(context.Context) error)) {
	synctest.Test(t, func(t *testing.T) {
		s := &failingStore{Store: objects.NewMem()}
		v := openAt(t, s, disk.NewMem())
		must(t, writeAt(v.FS(), dir+"/cold", randomBytes(1, 2*wholeBytesDefault), 0), v.PrepareSplit(t.Context()), v.Close(t.Context()))
		v = openAt(t, s, disk.NewMem())
		defer kill(v)
		f, err := v.FS().Open(dir + "/cold")
		must(t, err)
		defer f.Close()
		test(t, s, v, func(ctx context.Context) error {
			_, err := disk.ReadAt(ctx, f, make([]byte, 10), 0)
			return err
		})
	})
}

func TestReadOfRefusedObjectEnds(t *testing.T) {
	withColdFile(t, func(t *testing.T, s *failingStore, _ *Volume, read func(context.Context) error) {
		s.reads.Store(new(dataPrefix))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := read(ctx); !errors.Is(err, disk.ErrUnreadable) || !errors.Is(err, disk.ErrDamaged) {
			t.Fatal(err)
		}
		s.reads.Store(nil)
		<-time.After(failedPause)
		must(t, read(t.Context()))
	})
}

func TestReadWaitsThroughOutageUntilItsCallerStops(t *testing.T) {
	withColdFile(t, func(t *testing.T, s *failingStore, v *Volume, read func(context.Context) error) {
		s.reads.Store(new(""))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := read(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a context: %v", err)
		}
		resume := v.StopReads()
		if err := read(t.Context()); !errors.Is(err, errReadsStopped) {
			t.Errorf("after StopReads: %v", err)
		}
		resume()
		time.AfterFunc(time.Minute, func() { s.reads.Store(nil) })
		must(t, read(t.Context()))
	})
}

func TestLimitKeepsPendingChanges(t *testing.T) {
	withColdFile(t, func(t *testing.T, s *failingStore, v *Volume, _ func(context.Context) error) {
		s.creates.Store(new(""))
		must(t, writeAt(v.Background(), dir+"/late", []byte("x"), 0))
		defer v.Limit("a test", time.Second)()
		<-time.After(time.Hour)
		if v.Err() != nil || v.Stuck() == nil || v.Overdue() == nil {
			t.Fatalf("during the outage: %v, %v", v.Err(), v.Stuck())
		}
		s.creates.Store(nil)
		<-v.Lost()
		next := openAt(t, s, disk.NewMem())
		defer kill(next)
		mustHave(t, next, dir+"/late", []byte("x"))
	})
}

func TestPatientReleaseKeepsPendingChanges(t *testing.T) {
	withColdFile(t, func(t *testing.T, s *failingStore, v *Volume, _ func(context.Context) error) {
		s.creates.Store(new(""))
		must(t, writeAt(v.Background(), dir+"/late", []byte("x"), 0))
		var stopping atomic.Bool
		v.ReleaseWhile(0, func() bool { return !stopping.Load() })
		if <-time.After(time.Hour); v.Err() != nil {
			t.Fatalf("during the outage: %v", v.Err())
		}
		stopping.Store(true)
		if <-time.After(2 * time.Second); !errors.Is(v.Err(), errStuck) {
			t.Errorf("after the stop: %v", v.Err())
		}
	})
}

func TestReleaseAbandonsAtItsLimits(t *testing.T) {
	const requests = 7 * time.Second
	for name, c := range map[string]struct {
		outage time.Duration // how long the store accepts no commit
		stopBy time.Duration // 0 for none
		from   time.Duration // the volume is abandoned between from and to
		to     time.Duration
		cause  string
	}{
		"committed":      {0, 0, requests + CloseMax, requests + CloseMax + time.Second, "took more than 15s"},
		"committed late": {30 * time.Second, 0, 30 * time.Second, releaseMax, "took more than 15s"},
		"not committed":  {time.Hour, 0, requests + releaseMax, requests + releaseMax, "within 1m0s"},
		"stop has begun": {time.Hour, time.Second, requests + releaseMin, requests + releaseMin, "within 5s"},
		"stop later":     {time.Hour, 27 * time.Second, 27 * time.Second, 27 * time.Second, "within 20s"},
	} {
		t.Run(name, func(t *testing.T) {
			withColdFile(t, func(t *testing.T, s *failingStore, v *Volume, _ func(context.Context) error) {
				started := time.Now()
				if c.stopBy > 0 {
					v.options.StopBy = func() time.Time { return started.Add(c.stopBy) }
				}
				if c.outage > 0 {
					s.creates.Store(new(""))
					defer time.AfterFunc(c.outage, func() { s.creates.Store(nil) }).Stop()
				}
				must(t, writeAt(v.Background(), dir+"/late", []byte("x"), 0))
				v.Release(requests)
				<-v.Lost()
				took := time.Since(started)
				if took < c.from || took > c.to || !strings.HasSuffix(v.Err().Error(), c.cause) {
					t.Errorf("after %v: %v", took, v.Err())
				}
			})
		})
	}
}

func TestOwnerThatCannotCreateNoticesFence(t *testing.T) {
	withColdFile(t, func(t *testing.T, s *failingStore, v *Volume, _ func(context.Context) error) {
		s.creates.Store(new(""))
		must(t, writeAt(v.Background(), dir+"/late", []byte("x"), 0))
		defer kill(openAt(t, s.Store, disk.NewMem()))
		ctx, cancel := context.WithTimeout(t.Context(), overdueAfter+time.Second)
		defer cancel()
		if err := v.PrepareSplit(ctx); !errors.Is(err, ErrLost) {
			t.Error(err)
		}
	})
}

func TestCheckpointGivesUpRefusedObject(t *testing.T) {
	withColdFile(t, func(t *testing.T, s *failingStore, v *Volume, _ func(context.Context) error) {
		s.creates.Store(new(basePrefix + "2/1"))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := v.PrepareSplit(ctx); !errors.Is(err, errNoCheckpoint) {
			t.Error(err)
		}
		must(t, v.PrepareSplit(ctx))
	})
}
