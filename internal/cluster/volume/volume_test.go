package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/objects"
)

const dir = "/d"

func openAt(t *testing.T, store objects.Store, local disk.FS) *Volume {
	t.Helper()
	return openWith(t, Options{Store: store, Local: local})
}

func openWith(t *testing.T, o Options) *Volume {
	t.Helper()
	o.Dir, o.CheckpointBytes, o.Keep = dir, 500, -1
	v, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func atEachLevel(t *testing.T, test func(t *testing.T, level int)) {
	for level := 1; level <= versions.LevelMax; level++ {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { test(t, level) })
	}
}

func mustUpgrade(t *testing.T, store objects.Store) {
	t.Helper()
	last, err := Last(t.Context(), store)
	must(t, err, Upgrade(t.Context(), store, last.Epoch, 2))
}

// tree returns a recursive dump of a directory's names and file contents.
func tree(t *testing.T, y disk.FS, name string) string {
	t.Helper()
	names, err := y.List(name)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, n := range names {
		n = filepath.Join(name, n)
		info, err := y.Stat(n)
		if err != nil {
			t.Fatal(err)
		}
		if info.Dir {
			fmt.Fprintf(&b, "%s/\n%s", n, tree(t, y, n))
			continue
		}
		data, err := disk.ReadFile(y, n, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&b, "%s %x\n", n, data)
	}
	return b.String()
}

// user applies random operations to a directory. It ignores the errors of invalid ones, such as removing a missing
// file.
type user struct {
	t      *testing.T
	random *rand.Rand
	fs     disk.FS
	open   []disk.File
	states []string // a dump of the directory after each change
	syncs  []*syncCall
}

// syncCall records the index of the state that a sync covers, and whether the sync succeeded.
type syncCall struct {
	state int
	ok    atomic.Bool
}

// sync syncs the directory. If wait is false, the sync runs in the background, so that changes overlap with the commit.
func (u *user) sync(wait bool) error {
	s := &syncCall{state: len(u.states) - 1}
	u.syncs = append(u.syncs, s)
	do := func() error {
		err := u.fs.SyncFS(dir)
		s.ok.Store(err == nil)
		return err
	}
	if wait {
		return do()
	}
	go func() { _ = do() }()
	return nil
}

// validStates returns the states that the next owner may find. A sync that is in progress does not count.
func (u *user) validStates() []string {
	last := 0
	for _, s := range u.syncs {
		if s.ok.Load() {
			last = s.state
		}
	}
	return u.states[last:]
}

func (u *user) name() string {
	return filepath.Join(dir, []string{"a", "b", "x/a", "x/b", "x/y/a", "z/a"}[u.random.IntN(6)])
}

func (u *user) step() error {
	var err error
	switch u.random.IntN(12) {
	case 0:
		err = u.fs.MkdirAll(filepath.Dir(u.name()))
	case 1:
		err = u.fs.Remove(u.name())
	case 2:
		err = u.fs.RemoveAll(filepath.Join(dir, []string{"x", "x/y", "z", "a"}[u.random.IntN(4)]))
	case 3:
		err = u.fs.Rename(u.name(), u.name())
	case 4:
		err = u.fs.Rename(filepath.Join(dir, "x"), filepath.Join(dir, "z"))
	case 5, 6:
		var f disk.File
		if u.random.IntN(2) == 0 {
			f, err = u.fs.Create(u.name())
		} else {
			f, err = u.fs.OpenReadWrite(u.name(), true)
		}
		if err == nil {
			u.open = append(u.open, f)
		}
	case 7:
		if len(u.open) > 0 {
			err = u.open[u.random.IntN(len(u.open))].Truncate(u.random.Int64N(300))
		}
	case 8:
		err = u.sync(u.random.IntN(2) == 0)
	default:
		if len(u.open) > 0 {
			data := make([]byte, 1+u.random.IntN(200))
			for i := range data {
				data[i] = byte(u.random.IntN(256))
			}
			_, err = u.open[u.random.IntN(len(u.open))].WriteAt(data, u.random.Int64N(300))
		}
	}
	if errors.Is(err, ErrLost) || errors.Is(err, fs.ErrClosed) {
		return err
	}
	u.states = append(u.states, tree(u.t, u.fs, dir))
	return nil
}

func (u *user) close() {
	for _, f := range u.open {
		_ = f.Close()
	}
}

// randomWait returns less than n units.
func randomWait(random *rand.Rand, n int, unit time.Duration) time.Duration {
	return time.Duration(random.IntN(n)) * unit
}

// distant is a store that delays each Create, so that changes overlap with commits.
type distant struct{ objects.Store }

func (s distant) Create(ctx context.Context, name string, data []byte) error {
	<-time.After(10 * time.Millisecond)
	return s.Store.Create(ctx, name, data)
}

// TestSurvives checks that a new owner finds a state that the directory had at or after the last sync, even if the
// store loses, delays or repeats requests. A third of the stores are at each level, and the rest are upgraded halfway.
func TestSurvives(t *testing.T) {
	for seed := range uint64(80) {
		synctest.Test(t, func(t *testing.T) {
			store, random := objects.NewMem(), rand.New(rand.NewPCG(seed, 1))
			if seed%4 > 0 {
				store.SetFaults(20, seed, 300*time.Millisecond)
			}
			before := []string{""}
			for owner := range 6 {
				o := Options{Store: distant{store}, Local: disk.NewMem(), listPieces: 1}
				if o.Level = []int{1, 2, 1 + owner/3}[seed%3]; o.Level == 2 && owner > 0 {
					mustUpgrade(t, store)
				}
				if seed%2 > 0 { // disable prefetching, and evict as much as possible
					o.wholeBytes, o.CacheBytes = -1, 1
				}
				v := openWith(t, o)
				now := tree(t, v.FS(), dir)
				if !slices.Contains(before, now) {
					t.Fatalf("seed %d: the new owner finds a state that the directory did not have since the last sync:\n%s", seed, now)
				}
				u := &user{t: t, random: random, fs: v.FS(), states: []string{now}}
				for range random.IntN(200) {
					if err := u.step(); err != nil {
						t.Fatalf("seed %d: %v", seed, err)
					}
					if random.IntN(10) == 0 {
						v.evict()
						<-time.After(randomWait(random, 400, time.Millisecond))
					} else if random.IntN(5) == 0 {
						// Pause for less than the 10 ms that a commit to the store takes.
						<-time.After(randomWait(random, 5, time.Millisecond))
					}
				}
				closed := random.IntN(3) == 0
				if closed {
					if err := v.Close(t.Context()); err != nil {
						t.Fatal(err)
					}
				} else {
					kill(v)
				}
				synctest.Wait()
				if before = u.validStates(); closed {
					before = before[len(before)-1:]
				}
				u.close()
			}
			synctest.Wait()
		})
	}
}

// kill stops a volume without committing, as if its process had crashed.
func kill(v *Volume) {
	v.cancel()
	<-v.ended
	v.fail(fs.ErrClosed)
	v.running.Wait()
}

// TestTwoOwners checks that a former owner gets ErrLost from both writes and ConfirmOwnership.
func TestTwoOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objects.NewMem()
		old := openAt(t, store, disk.NewMem())
		if err := disk.WriteFileAtomic(old.FS(), filepath.Join(dir, "a"), []byte("old")); err != nil {
			t.Fatal(err)
		}
		if err := old.ConfirmOwnership(t.Context()); err != nil {
			t.Errorf("the owner's ConfirmOwnership failed: %v", err)
		}
		next := openAt(t, store, disk.NewMem())
		if err := old.ConfirmOwnership(t.Context()); !errors.Is(err, ErrLost) {
			t.Errorf("the former owner's ConfirmOwnership returned %v, want ErrLost", err)
		}
		<-old.Lost()
		if err := disk.WriteFileAtomic(old.FS(), filepath.Join(dir, "a"), []byte("older")); !errors.Is(err, ErrLost) {
			t.Errorf("the former owner writes: %v", err)
		}
		if got, err := disk.ReadFile(next.FS(), filepath.Join(dir, "a"), 10); string(got) != "old" {
			t.Errorf("the new owner reads %q, %v", got, err)
		}
		_ = old.Close(t.Context())
		if err := next.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// TestDeletes checks that garbage collection deletes obsolete objects, including those left by crashed owners, but
// keeps the log objects that record takeovers.
func TestDeletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objects.NewMem()
		for _, name := range []string{"part/1/1/0", "data/1/99", "base/1/99"} {
			if err := store.Create(t.Context(), name, []byte("left behind")); err != nil {
				t.Fatal(err)
			}
		}
		v := openAt(t, store, disk.NewMem())
		f, err := v.FS().Create(filepath.Join(dir, "a"))
		if err != nil {
			t.Fatal(err)
		}
		for i := range 400 {
			if _, err := f.WriteAt(make([]byte, 100), int64(i%20)*100); err != nil {
				t.Fatal(err)
			}
			if err := f.Sync(); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(time.Second)
		list, err := store.List(t.Context(), "", "", 1000)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := store.Get(t.Context(), logName(1), 0, 0); err != nil {
			t.Errorf("the first fence: %v", err)
		}
		if len(list) > 30 { // a checkpoint is written every 5 commits, and one may be in progress
			t.Errorf("%d objects are left after 400 commits", len(list))
		}
		_ = f.Close()
		if err := v.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// TestLostWhileRead checks that a broker that is replaced while it loads the volume gets ErrLost, not ErrCorrupt.
func TestLostWhileRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objects.NewMem()
		write := func(int32) {
			v := openAt(t, store, disk.NewMem())
			for i := range 100 {
				if err := disk.WriteFileAtomic(v.FS(), filepath.Join(dir, fmt.Sprint(i%3)), make([]byte, 100)); err != nil {
					t.Fatal(err)
				}
			}
			kill(v)
		}
		write(0)
		_, err := Open(t.Context(), Options{Store: store, Local: disk.NewMem(), Dir: dir, Taken: write})
		if !errors.Is(err, ErrLost) || errors.Is(err, ErrCorrupt) {
			t.Errorf("got %v, want ErrLost", err)
		}
	})
}

// TestNoCache checks that Open rejects a local directory that contains other data.
func TestNoCache(t *testing.T) {
	local := disk.NewMem()
	if err := local.MkdirAll(filepath.Join(dir, "topic-0")); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(context.Background(), Options{Store: objects.NewMem(), Local: local, Dir: dir}); !errors.Is(err, ErrNoCache) {
		t.Errorf("opened: %v", err)
	}
}
