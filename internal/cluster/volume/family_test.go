package volume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/objects"
)

// gated is a store that calls gate before each request. If gate returns an error, the request is not sent.
type gated struct {
	objects.Store
	gate func(ctx context.Context, kind, name string) error
}

func (s gated) Create(ctx context.Context, name string, data []byte) error {
	if err := s.gate(ctx, "create", name); err != nil {
		return err
	}
	return s.Store.Create(ctx, name, data)
}

func (s gated) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if err := s.gate(ctx, "get", name); err != nil {
		return nil, err
	}
	return s.Store.Get(ctx, name, off, n)
}

func (s gated) List(ctx context.Context, prefix, after string, limit int) ([]objects.Object, error) {
	if err := s.gate(ctx, "list", prefix); err != nil {
		return nil, err
	}
	return s.Store.List(ctx, prefix, after, limit)
}

func (s gated) Delete(ctx context.Context, names []string) error {
	if err := s.gate(ctx, "delete", names[0]); err != nil {
		return err
	}
	return s.Store.Delete(ctx, names)
}

func delay(ctx context.Context, d time.Duration) error {
	timing.Sleep(ctx, d)
	return ctx.Err()
}

// family is a store with several volumes, and a model of their content. A partition is one file.
type family struct {
	t        *testing.T
	store    *objects.Mem
	o        Options // for the next owner
	owners   map[uint32]*Volume
	content  map[uint32][]byte // the synced bytes of each partition
	writes   byte
	describe Content // for the next owner
}

const familyPartitions = 12

func partitionFile(p uint32) string { return fmt.Sprint(dir, "/", p) }

// newFamily returns an empty store that is to grow along the given chain.
func newFamily(t *testing.T, chain ...uint32) *family {
	f := &family{t: t, store: objects.NewMem(), owners: map[uint32]*Volume{}, content: map[uint32][]byte{}}
	f.o = Options{Store: f.store, Dir: dir, Keep: -1, CacheBytes: 1, wholeBytes: -1, listPieces: 1}
	for i := 1; i < len(chain); i++ {
		must(t, Grow(t.Context(), f.store, chain[i-1], chain[i]))
	}
	return f
}

// open takes over a volume. Its former owner keeps running.
func (f *family) open(number uint32) *Volume {
	f.t.Helper()
	o := f.o
	o.Number, o.Local = number, disk.NewMem()
	v, err := Open(f.t.Context(), o)
	if IsFailingObject(err) { // A read has stalled and then failed twice. In a cluster, another broker tries next.
		o.Local = disk.NewMem()
		v, err = Open(f.t.Context(), o)
	}
	must(f.t, err)
	f.t.Cleanup(func() { kill(v) })
	f.owners[number] = v
	f.trim(v)
	v.SetContent(f.describe)
	return v
}

// trim removes the partitions of other volumes.
func (f *family) trim(v *Volume) {
	for p := range uint32(familyPartitions) {
		if !v.Share().Has(uint64(p)) {
			must(f.t, v.FS().RemoveAll(partitionFile(p)))
		}
	}
}

// ownerOf follows the splits from volume 0 to the volume of a partition, and opens the volumes that have no owner.
func (f *family) ownerOf(p uint32) *Volume {
	chain, err := Growth(f.t.Context(), f.store, nil)
	must(f.t, err)
	for _, modulus := range chain {
		if f.owners[p%modulus] == nil {
			f.open(p % modulus)
		}
		if v := f.owners[p%modulus]; v.Share().Has(uint64(p)) {
			return v
		}
	}
	f.t.Fatalf("no volume has partition %d", p)
	return nil
}

func (f *family) write(p uint32, at, n int) {
	f.writes++
	data, old := randomBytes(f.writes, n), f.content[p]
	v := f.ownerOf(p)
	must(f.t, writeAt(v.FS(), partitionFile(p), data, int64(at)), v.sync())
	f.content[p] = slices.Concat(old[:at], data, old[min(at+n, len(old)):])
}

func (f *family) appendToAll(n int) {
	for p := range uint32(familyPartitions) {
		f.write(p, len(f.content[p]), n)
	}
}

func (f *family) remove(p uint32) {
	v := f.ownerOf(p)
	must(f.t, v.FS().RemoveAll(partitionFile(p)), v.sync())
	delete(f.content, p)
}

func (f *family) checkpoint(v *Volume) { must(f.t, v.PrepareSplit(f.t.Context())) }

func (f *family) split(v *Volume, modulus uint32) {
	must(f.t, v.Split(f.t.Context(), modulus))
	f.trim(v)
}

// verify reads a snapshot of the store, and checks that each partition is whole, and in exactly one volume.
func (f *family) verify() {
	f.t.Helper()
	store, found := f.store.Clone(), map[uint32]int{}
	for number := range uint32(familyPartitions) {
		fsys, end, err := Inspect(f.t.Context(), Options{Store: store, Number: number, Local: disk.NewMem(), Dir: dir})
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		must(f.t, err)
		for p, want := range f.content {
			if fsys.(directory).volume.Share().Has(uint64(p)) {
				found[p]++
				if got, err := disk.ReadFile(fsys, partitionFile(p), 1<<20); err != nil || !bytes.Equal(got, want) {
					f.t.Fatalf("partition %d in volume %d differs; read %d of %d bytes: %v", p, number, len(got), len(want), err)
				}
			}
		}
		must(f.t, end())
	}
	for p := range f.content {
		if found[p] != 1 {
			f.t.Fatalf("partition %d is in %d volumes", p, found[p])
		}
	}
}

// wantNoGarbage checks that the store has only the objects that the newest commits need, and that Usage adds up.
func (f *family) wantNoGarbage() {
	f.t.Helper()
	needed, storeBytes, fileBytes := map[string]int64{}, int64(0), int64(0)
	synctest.Wait()
	for number, v := range f.owners {
		needs, err := v.needs(v.mu.base)
		must(f.t, err)
		maps.Copy(needed, needs)
		for n := v.mu.base.Covered + 1; n <= v.Position(); n++ {
			needed[logNameOf(number, n)] = 0
		}
		storeBytes, fileBytes = storeBytes+v.Usage().StoreBytes, fileBytes+v.Usage().NeededBytes
	}
	all, err := list(f.t.Context(), f.store, "", "", listMax)
	must(f.t, err)
	for _, o := range all {
		if _, ok := needed[o.Name]; ok {
			storeBytes -= o.Size
		} else if o.Name[:5] != "grow/" {
			f.t.Errorf("%s was not deleted", o.Name)
		}
	}
	for _, content := range f.content {
		fileBytes -= int64(len(content))
	}
	if storeBytes != 0 || fileBytes != 0 {
		f.t.Errorf("the sum of Usage is off by %d bytes of objects and %d bytes of files", storeBytes, fileBytes)
	}
}

// TestRandomFamilies runs random histories of writes, checkpoints, splits, crashes and takeovers. Requests stall at
// random, so sweeps overlap with all of these, also the sweeps of former owners.
func TestRandomFamilies(t *testing.T) {
	for seed := range longtest.Or[uint64](8, 300) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testRandomFamily(t, seed) })
		})
	}
}

func testRandomFamily(t *testing.T, seed uint64) {
	chain := [][]uint32{{1, 2, 4, 12}, {1, 3, 6, 12}}[seed%2]
	f, random, stalls := newFamily(t, chain...), rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
	var mu sync.Mutex
	var calm atomic.Bool
	f.o.Keep = []time.Duration{-1, -1, 20 * time.Second}[seed%3]
	f.o.Store = gated{f.store, func(ctx context.Context, kind, _ string) error {
		mu.Lock()
		d := time.Duration(stalls.IntN(50_000)) * time.Microsecond
		if kind != "create" && stalls.IntN(25) == 0 {
			d *= 400
		}
		mu.Unlock()
		if calm.Load() {
			return nil
		}
		return delay(ctx, d)
	}}
	if seed%4 == 1 {
		f.o.Store = undated{f.o.Store}
	}
	if seed%5 == 0 {
		f.store.SetFaults(30, seed, 300*time.Millisecond)
	}
	for range 3 { // A new owner does not merge old pieces, so the files get lists.
		f.open(0)
		f.appendToAll(20)
		f.checkpoint(f.owners[0])
	}
	for step := range 80 {
		if f.step(random, chain); step%16 == 0 {
			f.verify()
		}
	}
	calm.Store(true)
	f.store.SetFaults(0, 0, 0)
	for p := range uint32(familyPartitions) {
		f.checkpoint(f.ownerOf(p))
	}
	<-time.After(4 * idleSweepWait)
	f.verify()
	f.wantNoGarbage()
}

func (f *family) step(random *rand.Rand, chain []uint32) {
	p := random.Uint32N(familyPartitions)
	v := f.ownerOf(p)
	switch action, next := random.IntN(16), slices.Index(chain, v.Share().Modulus)+1; {
	case action < 3:
		f.write(p, len(f.content[p]), 1+random.IntN(100))
	case action < 5:
		f.write(p, random.IntN(len(f.content[p])+1), 1+random.IntN(50))
	case action < 8:
		f.remove(p)
	case action < 12:
		f.checkpoint(v)
	case action < 14 && next < len(chain):
		done := make(chan error, 1)
		go func() { done <- v.Split(f.t.Context(), chain[next]) }()
		select {
		case err := <-done:
			must(f.t, err)
			f.trim(v)
			return
		case <-time.After(randomWait(random, 500, time.Millisecond)):
		}
		fallthrough
	case action == 14:
		if random.IntN(2) == 0 {
			kill(v)
		}
		f.open(v.options.Number)
	default:
		<-time.After(randomWait(random, 40, time.Second))
	}
}

// TestSplitDuringSweep lets a child split, and drop its references to volume 0, before each request of a sweep of
// volume 0. Only the new grandchild then needs the old data.
func TestSplitDuringSweep(t *testing.T) {
	for at, reached := int64(1), true; reached; at++ {
		synctest.Test(t, func(t *testing.T) {
			f, paused, resume := newFamily(t, 1, 2, 4), make(chan struct{}), make(chan struct{})
			f.write(3, 0, 100)
			var left atomic.Int64
			f.o.Store = gated{f.store, func(_ context.Context, kind, _ string) error {
				if kind != "create" && left.Add(-1) == 0 {
					close(paused)
					<-resume
				}
				return nil
			}}
			parent := f.open(0)
			f.split(parent, 2)
			f.o.Store = f.store
			child := f.open(1)
			synctest.Wait()
			left.Store(at)
			f.checkpoint(parent)
			select {
			case <-paused:
			case <-time.After(time.Second):
				reached = false
			}
			f.split(child, 4)
			f.checkpoint(child)
			close(resume)
			<-time.After(2 * idleSweepWait)
			f.verify()
		})
	}
}

// TestSharedObject follows an object that three volumes share. No volume copies from it, and the idle parent deletes it
// Options.Keep after the last volume has dropped it.
func TestSharedObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFamily(t, 1, 3)
		var packs atomic.Int64
		f.o.Keep, f.o.Store = 0, gated{f.store, func(_ context.Context, kind, name string) error {
			if _, rest := splitName(name); kind == "create" && parseName(rest, dataPrefix, 2) != nil {
				packs.Add(1)
			}
			return nil
		}}
		f.appendToAll(garbageBytesMin / 4)
		f.split(f.owners[0], 3)
		for range 3 { // each change causes an ordinary checkpoint, which may rewrite data
			for p := range uint32(3) {
				f.trim(f.ownerOf(p))
			}
			<-time.After(2 * KeepDefault)
		}
		if f.verify(); packs.Load() != 1 {
			t.Errorf("%d data objects were written", packs.Load())
		}
		for number := range uint32(3) {
			for p := number; p < familyPartitions; p += 3 {
				f.remove(p)
			}
			f.checkpoint(f.owners[number])
			if <-time.After(KeepDefault - time.Minute); !slices.Contains(storedNames(t, f.store), "data/1/1") {
				t.Fatalf("the object was deleted too soon after volume %d dropped it", number)
			}
			<-time.After(KeepDefault / 4)
		}
		f.wantNoGarbage()
	})
}

// TestUnreadableDescendant checks that a parent deletes nothing while a child's log or checkpoint is missing, and that
// it does not replace the lost log.
func TestUnreadableDescendant(t *testing.T) {
	for _, prefix := range []string{"v/1/log/", "v/1/base/"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFamily(t, 1, 2)
			f.write(1, 0, 100)
			f.split(f.owners[0], 2)
			f.checkpoint(f.open(1))
			kill(f.owners[1])
			lost, err := objects.Find(t.Context(), f.store, prefix, "", 100, isVolumeObject)
			must(t, err, f.store.Delete(t.Context(), lost))
			before := storedNames(t, f.store)
			f.checkpoint(f.owners[0])
			f.open(0)
			<-time.After(2 * idleSweepWait)
			after := storedNames(t, f.store)
			if slices.ContainsFunc(before, func(name string) bool { return !slices.Contains(after, name) }) || slices.Contains(after, lost[len(lost)-1]) {
				t.Errorf("without %s, the store went from %v to %v", prefix, before, after)
			}
		})
	}
}

// TestChildSweepsFirst checks that a parent frees space although a busy child always deletes its horizon sooner.
func TestChildSweepsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFamily(t, 1, 2)
		f.o.Keep = 3 * time.Minute
		f.write(1, 0, 10)
		f.split(f.owners[0], 2)
		f.checkpoint(f.owners[0])
		f.o.Keep = -1
		f.checkpoint(f.open(1))
		<-time.After(10 * time.Minute)
		for range 20 {
			f.write(1, 0, 10)
			f.checkpoint(f.owners[1])
			<-time.After(30 * time.Second)
		}
		if f.verify(); slices.Contains(storedNames(t, f.store), "data/1/1") {
			t.Error("the shared object was not deleted")
		}
	})
}

// TestSweepRequests checks that a sweep sends a constant number of requests for each descendant, and none for those
// that no longer share an object.
func TestSweepRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFamily(t, 1, familyPartitions)
		f.appendToAll(10)
		v := f.owners[0]
		oneSweep := func() int64 {
			<-time.After(idleSweepWait + time.Second)
			before := v.Traffic().Requests
			<-time.After(idleSweepWait)
			after := v.Traffic().Requests
			return after["get"] + after["list"] - before["get"] - before["list"]
		}
		f.checkpoint(v)
		alone := oneSweep()
		f.split(v, familyPartitions)
		shared := oneSweep()
		for p := uint32(1); p < familyPartitions; p++ {
			f.remove(p)
			f.checkpoint(f.owners[p])
		}
		if last := oneSweep(); shared <= alone || shared > alone+4*(familyPartitions-1) || last != alone {
			t.Errorf("a sweep sent %d requests before the split, %d after it, and %d in the end", alone, shared, last)
		}
	})
}

func TestIsGarbage(t *testing.T) {
	r := retention{
		number: 1, epoch: 3, horizon: &base{name: "v/1/base/2/9", Covered: 5},
		kept: map[string]int64{"v/1/data/2/1": 1}, needed: map[string]int64{logNameOf(1, 1): 0}, spared: map[string]bool{"v/1/data/2/2": true},
	}
	inherited := r
	inherited.horizon = &base{name: "base/2/9"}
	for name, want := range map[string]bool{
		"v/1/data/2/3": true, "v/1/base/1/20": true, logNameOf(1, 5): true, "v/1/part/3/5/0": true,
		"v/1/data/2/1": false, "v/1/data/2/2": false, "v/1/base/2/9": false, "v/1/data/2/10": false, "v/1/data/3/1": false,
		logNameOf(1, 1): false, logNameOf(1, 6): false, "v/1/part/4/5/0": false, "v/1/part/3/6/0": false,
		"data/2/3": false, "v/11/data/2/3": false, "v/01/data/2/3": false, "v/1/data/2/03": false, "v/1/" + logNameOf(1, 5): false,
	} {
		if r.isGarbage(name) != want || inherited.isGarbage(name) {
			t.Errorf("%s: got %v, and %v with an inherited horizon", name, r.isGarbage(name), inherited.isGarbage(name))
		}
	}
}
