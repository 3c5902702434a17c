package volume

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
)

const testDeadline, testKeep = 100 * time.Second, 10 * time.Second

// newErasingFamily returns a family whose files lose removed bytes immediately.
func newErasingFamily(t *testing.T, chain ...uint32) *family {
	f := newFamily(t, chain...)
	f.o.EraseDeadline, f.o.Keep, f.describe = testDeadline, testKeep, Content{ErasedBefore: time.Now}
	return f
}

// holding returns the objects that contain the given bytes.
func (f *family) holding(marker []byte) []string {
	store := f.store.Clone()
	return slices.DeleteFunc(storedNames(f.t, store), func(name string) bool {
		data, err := store.Get(f.t.Context(), name, 0, -1)
		must(f.t, err)
		return !bytes.Contains(data, marker)
	})
}

// wantErased waits for the time that the store may take, and checks that the marker is gone and reported as gone.
func (f *family) wantErased(marker []byte) {
	f.t.Helper()
	deleted := time.Now()
	<-time.After(testDeadline/2 + max(f.o.Keep, 0))
	if left := f.holding(marker); len(left) > 0 {
		f.t.Errorf("the deleted bytes are still in %v", left)
	}
	for number, v := range f.owners {
		if u := v.Usage(); !u.ErasedBefore.After(deleted) || u.EraseProblem != "" {
			f.t.Errorf("volume %d reports %v and %q for a deletion at %v", number, u.ErasedBefore, u.EraseProblem, deleted)
		}
	}
	f.verify()
}

// TestErasure deletes a few bytes next to many others, and then leaves the volume idle. The first owner does not erase,
// like an earlier version.
func TestErasure(t *testing.T) {
	deletions := map[string]func(f *family){
		"remove":    func(f *family) { f.remove(1) },
		"overwrite": func(f *family) { f.write(1, 5000, 16) },
		"truncate": func(f *family) { // within the last block, so that all blocks remain in use
			file, err := f.owners[0].FS().OpenReadWrite(partitionFile(1), false)
			must(f.t, err)
			must(f.t, file.Truncate(5000), file.Close())
			f.content[1] = f.content[1][:5000]
		},
	}
	atEachLevel(t, func(t *testing.T, level int) {
		for name, remove := range deletions {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newErasingFamily(t)
					f.o.Level, f.o.EraseDeadline = level, 0
					f.appendToAll(5016)
					f.checkpoint(f.owners[0])
					marker := f.content[1][5000:]
					remove(f)
					f.checkpoint(f.owners[0])
					if <-time.After(time.Hour); len(f.holding(marker)) == 0 || !f.owners[0].Usage().ErasedBefore.IsZero() {
						t.Fatal("an owner without a deadline has erased")
					}
					kill(f.owners[0])
					f.o.EraseDeadline = testDeadline
					f.open(0)
					f.wantErased(marker)
				})
			})
		}
	})
}

// TestErasureWaitsForDescendants checks that a parent reports no progress while an unserved child pins an object.
func TestErasureWaitsForDescendants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newErasingFamily(t, 1, 2)
		f.appendToAll(100)
		f.split(f.owners[0], 2)
		marker, deleted := f.content[2], time.Now()
		f.remove(2)
		<-time.After(2 * testDeadline)
		if u := f.owners[0].Usage(); u.ErasedBefore.After(deleted) || !strings.Contains(u.EraseProblem, "volume 1 ") {
			t.Errorf("got %v and %q for a deletion at %v", u.ErasedBefore, u.EraseProblem, deleted)
		}
		f.open(1)
		f.wantErased(marker)
	})
}

// TestErasureKeepsDamage checks that an object that cannot be copied is kept, is named, and holds the time back until
// it is repaired, and that other objects are erased in the meantime.
func TestErasureKeepsDamage(t *testing.T) {
	for _, damage := range []string{"corrupt", "missing", "refused"} {
		synctest.Test(t, func(t *testing.T) {
			const object = "data/1/1"
			f := newErasingFamily(t)
			store := &failingStore{Store: f.store}
			f.o.Store = store
			for p := range uint32(4) {
				if f.write(p, 0, 100); p%2 == 1 {
					f.checkpoint(f.owners[0])
				}
			}
			whole, err := f.store.Get(t.Context(), object, 0, -1)
			switch must(t, err); damage {
			case "corrupt":
				must(t, f.store.Put(t.Context(), object, slices.Concat([]byte{^whole[0]}, whole[1:])))
			case "missing":
				must(t, f.store.Delete(t.Context(), []string{object}))
			default:
				store.reads.Store(new(object))
			}
			v, held, other, deleted := f.open(0), f.content[1], f.content[3], time.Now()
			f.remove(1)
			f.remove(3)
			<-time.After(3 * testDeadline)
			if u := v.Usage(); u.ErasedBefore.After(deleted) || !strings.Contains(u.EraseProblem, object) {
				t.Errorf("%s: got %v and %q for a deletion at %v", damage, u.ErasedBefore, u.EraseProblem, deleted)
			}
			if len(f.holding(other)) > 0 || len(f.holding(held)) == 0 && damage != "missing" {
				t.Errorf("%s: the deleted bytes are in %v and %v", damage, f.holding(held), f.holding(other))
			}
			store.reads.Store(nil)
			must(t, f.store.Put(t.Context(), object, whole))
			f.wantErased(held)
		})
	}
}

// TestErasureDistrustsFutureTimes checks that a time from a clock that is ahead is not reported by the next owner, nor
// by the parent.
func TestErasureDistrustsFutureTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newErasingFamily(t, 1, 2)
		f.write(1, 0, 100) // The child uses the whole object, and so keeps sharing it.
		f.split(f.owners[0], 2)
		f.describe.ErasedBefore = func() time.Time { return time.Now().Add(time.Hour) }
		ahead, split := f.open(1), time.Now()
		<-time.After(testDeadline)
		kill(ahead)
		f.describe.ErasedBefore = func() time.Time { return time.Time{} }
		f.open(1)
		<-time.After(testDeadline)
		for number, v := range f.owners {
			if got := v.Usage().ErasedBefore; got.After(split) {
				t.Errorf("volume %d reports %v", number, got)
			}
		}
	})
}

// TestErasureDespiteTakeovers checks that owners that live shorter than the time between two rounds erase too, in steps
// of limited size, and that no step is lost if a checkpoint fails.
func TestErasureDespiteTakeovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newErasingFamily(t)
		f.o.CheckpointBytes = -1
		for range 4 {
			f.appendToAll(1000)
			f.checkpoint(f.owners[0])
		}
		var packs, packsMost atomic.Int64
		store := &failingStore{Store: gated{f.store, func(_ context.Context, kind, name string) error {
			if kind == "create" && strings.HasPrefix(name, basePrefix) {
				packsMost.Store(max(packsMost.Load(), packs.Swap(0)))
			} else if kind == "get" && strings.HasPrefix(name, dataPrefix+"1/") {
				packs.Add(1)
			}
			return nil
		}}}
		f.o.Store, f.o.CheckpointBytes = store, 1<<20
		marker, deleted := f.content[5][:1000], time.Now()
		f.remove(5)
		for i := range 8 {
			if store.creates.Store(nil); i == 2 {
				store.creates.Store(new(basePrefix))
			}
			kill(f.owners[0])
			f.open(0)
			<-time.After(testDeadline/roundsPerDeadline - time.Second)
		}
		if u := f.owners[0].Usage(); !u.ErasedBefore.After(deleted) || len(f.holding(marker)) > 0 {
			t.Errorf("got %v for a deletion at %v; the bytes are in %v", u.ErasedBefore, deleted, f.holding(marker))
		}
		// Each object has 11 pieces, which exceed the budget of a step. The failed checkpoint has read as many.
		if f.verify(); packsMost.Load() > 2*(familyPartitions-1) {
			t.Errorf("one step has copied %d pieces", packsMost.Load())
		}
	})
}

// TestRandomErasure runs the histories of TestRandomFamilies with rounds. No volume may ever report a time before which
// it still has removed bytes, all live bytes must remain, and in the end all removed bytes must be gone in time.
func TestRandomErasure(t *testing.T) {
	for seed := range longtest.Or[uint64](4, 300) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testRandomErasure(t, seed) })
		})
	}
}

// marker is a run of random bytes that is too long to occur twice.
type marker [12]byte

// isGoneFrom reports whether at least half of the marker's bytes have left their place in a file. With fewer, the live
// rest and a checksum next to it could form the marker by chance.
func (m marker) isGoneFrom(file []byte, at int) bool {
	gone := 0
	for i, b := range m {
		if at+i >= len(file) || file[at+i] != b {
			gone++
		}
	}
	return 2*gone >= len(m)
}

func testRandomErasure(t *testing.T, seed uint64) {
	chain := [][]uint32{{1, 2, 4}, {1, 3, 6}}[seed%2]
	f, random, stalls := newErasingFamily(t, chain...), rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
	f.describe.Lifetime = func(name string) Lifetime { return Lifetime(len(name)) }
	f.o.Keep = []time.Duration{-1, testKeep, testKeep}[seed%3]
	var mu sync.Mutex
	var calm atomic.Bool
	f.o.Store = gated{f.store, func(ctx context.Context, _, _ string) error {
		mu.Lock()
		d := time.Duration(stalls.IntN(50_000)) * time.Microsecond
		if stalls.IntN(50) == 0 && !calm.Load() {
			d *= 200
		}
		mu.Unlock()
		return delay(ctx, d)
	}}
	if seed%4 == 1 {
		f.o.Store = undated{f.o.Store}
	}
	for range 3 {
		f.open(0)
		f.appendToAll(40)
		f.checkpoint(f.owners[0])
	}
	removed := map[marker]time.Time{}
	for step := range 80 {
		before := maps.Clone(f.content)
		f.step(random, chain)
		for p, old := range before {
			for at := 0; at+len(marker{}) <= len(old); at += len(marker{}) {
				if m := marker(old[at:]); m.isGoneFrom(f.content[p], at) {
					removed[m] = time.Now()
				}
			}
		}
		if f.wantNoEarlyReport(removed); step%20 == 0 {
			f.verify()
		}
	}
	calm.Store(true)
	for p := range uint32(familyPartitions) {
		f.ownerOf(p)
	}
	<-time.After(10 * time.Second) // the longest stall
	f.wantErased([]byte("no such marker"))
	f.wantNoEarlyReport(removed)
}

func (f *family) wantNoEarlyReport(removed map[marker]time.Time) {
	f.t.Helper()
	reported := map[uint32]time.Time{}
	for number, v := range f.owners {
		reported[number] = v.Usage().ErasedBefore
	}
	store := f.store.Clone()
	for _, name := range storedNames(f.t, store) {
		data, err := store.Get(f.t.Context(), name, 0, -1)
		must(f.t, err)
		for at := 0; at+len(marker{}) <= len(data) && !strings.Contains(name, basePrefix); at++ {
			if when, found := removed[marker(data[at:])]; found && when.Before(reported[volumeOf(name)]) {
				f.t.Fatalf("%s has bytes that were removed at %v, but %v is reported", name, when, reported[volumeOf(name)])
			}
		}
	}
}

// TestGarbageProperties checks the decision on random evidence: nothing that is needed is deleted, everything that is
// due is deleted, and the reported time is not later than that of any checkpoint for which an object is kept.
func TestGarbageProperties(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		epoch, serial, covered := 1+random.IntN(3), 1+random.IntN(6), 1+random.Uint64N(6)
		r := retention{
			number: 1, epoch: int32(epoch + random.IntN(2)), kept: map[string]int64{}, needed: map[string]int64{},
			spared: map[string]bool{}, sharing: map[uint32]int64{},
			horizon: &base{name: fmt.Sprintf("v/1/base/%d/%d", epoch, serial), Covered: covered, Erased: random.Int64N(9)},
		}
		older := map[string]bool{} // whether each object is the volume's own, and older than the horizon
		for e := 1; e <= 4; e++ {
			for i := 1; i <= 6; i++ {
				older[fmt.Sprintf("v/1/data/%d/%d", e, i)] = e < epoch || e == epoch && i < serial
				older[fmt.Sprintf("v/1/base/%d/%d", e, i)] = e < epoch || e == epoch && i < serial
				older[fmt.Sprintf("v/1/part/%d/%d/0", e, i)] = e <= int(r.epoch) && uint64(i) <= covered
				older[logNameOf(1, uint64(i))] = uint64(i) <= covered
				older[fmt.Sprintf("data/%d/%d", e, i)], older[fmt.Sprintf("v/3/data/%d/%d", e, i)] = false, false
			}
		}
		due, limit := maps.Clone(older), r.horizon.Erased
		for _, name := range slices.Sorted(maps.Keys(older)) {
			switch n := random.Uint32N(60); {
			case n < 5:
				r.kept[name] = 1
			case n < 10:
				r.needed[name] = 1
			case n < 12:
				if _, known := r.sharing[n]; !known {
					r.sharing[n] = random.Int64N(9)
				}
				r.spared[name], limit = true, min(limit, r.sharing[n])
			default:
				continue
			}
			due[name] = false
		}
		for name, want := range due {
			if r.isGarbage(name) != want {
				t.Fatalf("%s: got %v with %+v", name, !want, r)
			}
		}
		if got, _ := r.erasedBefore(r.horizon.Erased); got != limit {
			t.Fatalf("got the time %d, want %d", got, limit)
		}
		r.listErr = disk.ErrDamaged
		if got, _ := r.erasedBefore(r.horizon.Erased); got != 0 || r.isGarbage("v/1/data/1/1") {
			t.Fatalf("without all lists, the time is %d, or data is deleted", got)
		}
	}
}

// TestIdleErasureIsCheap checks that a volume without changes writes one checkpoint in each round, and no data.
func TestIdleErasureIsCheap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newErasingFamily(t)
		f.appendToAll(100)
		f.remove(1)
		<-time.After(testDeadline + time.Second)
		before := f.store.Creates()
		<-time.After(testDeadline)
		if got := f.store.Creates() - before; got != 3*roundsPerDeadline { // two commits and the checkpoint
			t.Errorf("%d objects were created in %d rounds", got, roundsPerDeadline)
		}
	})
}
