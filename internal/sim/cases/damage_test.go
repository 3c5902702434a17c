package cases

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/protocol/batch"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// storedCheckpoint is a volume checkpoint as stored under the prefix base/. The test decodes it independently of
// package volume.
type storedCheckpoint struct {
	Covered uint64
	Files   []storedFile
}

type storedFile struct {
	Name   string
	Pieces []storedPiece
}

// storedPiece is a piece that is not a list. The files of these tests are too small to get lists.
type storedPiece struct {
	Object                       string
	At, Bytes, Block, Skip, Rest int
}

// offset returns where byte i of the piece is in its object.
func (p storedPiece) offset(i int) int {
	if p.Block == 0 {
		return p.At + i
	}
	return p.At + i + (p.Skip+i)/p.Block*4
}

// end returns the offset after the checksum of the piece's last block.
func (p storedPiece) end() int { return p.offset(p.Bytes-1) + 1 + p.Rest + 4 }

func objectBytes(t *testing.T, store objects.Store, name string) []byte {
	t.Helper()
	b, err := store.Get(t.Context(), name, 0, -1)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return b
}

// readCheckpoint returns the volume checkpoint that the newest log/ object refers to.
func readCheckpoint(t *testing.T, store objects.Store) (c storedCheckpoint) {
	t.Helper()
	var head struct{ Base string }
	newest := string(objectBytes(t, store, world.ObjectNames(t, store, "log/")[0]))
	err := json.NewDecoder(strings.NewReader(newest[strings.Index(newest, `{"format`):])).Decode(&head)
	if err == nil && head.Base != "" {
		b := objectBytes(t, store, head.Base)
		err = json.Unmarshal(b[:len(b)-4], &c)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// inBubble runs a subtest in a synctest bubble. It first advances the fake clock past all timestamps in the store that
// filledStore returns.
func inBubble(t *testing.T, name string, test func(t *testing.T)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			<-time.After(time.Hour)
			test(t)
		})
	})
}

// emptyStore returns a store of the given level that has no files.
func emptyStore(t *testing.T, level int) *objects.Mem {
	store := objects.NewMem()
	v, err := volume.Open(t.Context(), volume.Options{Store: store, Local: disk.NewMem(), Dir: wholeNodeDir, Level: level})
	if err == nil {
		err = v.Close(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// storeKind is the history of a filled store's level. Each is filled once, and shared by all tests.
type storeKind struct {
	name        string
	first, last int // the levels of the store's two brokers
	mu          sync.Mutex
	store       *objects.Mem
	acked       *acked
}

var (
	level1   = &storeKind{name: "level 1", first: 1, last: 1}
	level2   = &storeKind{name: "level 2", first: 2, last: 2}
	upgraded = &storeKind{name: "upgraded", first: 1, last: 2}
)

// withFilledStores runs a test on a filled store of each level, and in a long run also on an upgraded one.
func withFilledStores(t *testing.T, test func(t *testing.T, filled *objects.Mem, before *acked)) {
	t.Parallel()
	for _, kind := range longtest.Or([]*storeKind{level1, level2}, []*storeKind{level1, level2, upgraded}) {
		t.Run(kind.name, func(t *testing.T) {
			filled, before := filledStore(t, kind)
			test(t, filled, before)
		})
	}
}

// filledStore returns the object store of a killed broker, with objects of every kind. It holds a checkpoint with data
// from two successive brokers, and later commits under log/. One commit is large enough to be split into part/ objects.
func filledStore(t *testing.T, kind *storeKind) (*objects.Mem, *acked) {
	kind.mu.Lock()
	defer kind.mu.Unlock()
	if kind.store == nil {
		kind.store, kind.acked = kind.fill(t)
	}
	return kind.store.Clone(), kind.acked.clone()
}

func (k *storeKind) fill(t *testing.T) (store *objects.Mem, a *acked) {
	synctest.Test(t, func(t *testing.T) {
		store = emptyStore(t, k.first)
		n := mustTakeOverStore(t, store)
		a = n.createAcked()
		n.work(a, 1)
		n.must("produce", n.add(a, largeShard, fixture.PaddedBatch(-1, -1, -1, 1, 200<<10)))
		n.awaitCheckpoint(store)
		n.work(a, 2)
		n.stop()
		if k.last > k.first {
			if err := volume.Upgrade(t.Context(), store, 2, 2); err != nil {
				t.Fatal(err)
			}
		}
		n = mustTakeOverStore(t, store)
		n.awaitCheckpoint(store)
		n.work(a, 3)
		n.awaitCheckpoint(store)
		n.work(a, 4)
		n.must("produce", n.add(a, largeShard, fixture.PaddedBatch(-1, -1, -1, 1, 4<<20)))
		n.must("produce", n.add(a, largeShard, fixture.BatchOf(-1, -1, -1, 1, 0)))
		n.kill()
	})
	for _, prefix := range []string{"log/", "part/", "base/", "data/"} {
		if len(world.ObjectNames(t, store, prefix)) == 0 {
			t.Fatalf("the store has no object in %s", prefix)
		}
	}
	return store, a
}

// corruption is one way to corrupt an object or a file. If change returns nil, the target is removed.
type corruption struct {
	name, target string
	change       func([]byte) []byte
}

func removeAndShorten(target string) []corruption {
	return []corruption{
		{"remove " + target, target, func([]byte) []byte { return nil }},
		{"shorten " + target, target, func(b []byte) []byte { return b[:len(b)/2] }},
	}
}

func flipAt(target, what string, at int) corruption {
	return corruption{fmt.Sprintf("flip %s at %d%s", target, at, what), target, func(b []byte) []byte {
		b = slices.Clone(b)
		b[at] ^= 2
		return b
	}}
}

// coveredBytes returns some positions in a file that are covered by a checksum of the file's own format.
func coveredBytes(name string, content []byte) (at []int) {
	switch base := path.Base(name); {
	case len(content) == 0:
	case base == "catalog.log", base == "log-start-offset", strings.HasPrefix(base, "MANIFEST-"):
		at = []int{len(content) / 2, len(content) - 2}
	case strings.HasSuffix(base, ".sst"):
		at = []int{1}
	case strings.HasSuffix(base, ".log"):
		const lastOffsetDeltaEnd = 26
		for start := 0; start < len(content); {
			h, _ := batch.DecodeHeader(content[start:])
			at = append(at, start+lastOffsetDeltaEnd, start+int(h.Size())-1)
			start += int(h.Size())
		}
	}
	return at
}

// blockCorruptions returns a corruption for each block of a file that was written at level 2, and for the last checksum
// of each such piece.
func blockCorruptions(f storedFile) (corruptions []corruption) {
	for _, p := range f.Pieces {
		if p.Block == 0 {
			continue
		}
		for i := -p.Skip; i < p.Bytes; i += p.Block {
			corruptions = append(corruptions, flipAt(p.Object, " in "+f.Name, p.offset(max(i, 0))))
		}
		corruptions = append(corruptions, flipAt(p.Object, " in a checksum of "+f.Name, p.end()-1))
	}
	return corruptions
}

// storeCorruptions returns the corruptions to try for each object in the store.
func storeCorruptions(t *testing.T, store *objects.Mem) (corruptions []corruption) {
	newest := world.ObjectNames(t, store, "log/")[0]
	for _, name := range world.ObjectNames(t, store, "") {
		if corruptions = append(corruptions, removeAndShorten(name)...); name == newest {
			// Skip the case that removes the newest log/ object. The result would look like a valid, older store.
			corruptions = slices.Delete(corruptions, len(corruptions)-2, len(corruptions)-1)
		}
		if !strings.HasPrefix(name, "data/") {
			corruptions = append(corruptions, flipAt(name, "", len(objectBytes(t, store, name))/2))
		}
	}
	files := readCheckpoint(t, store).Files
	for _, f := range files {
		corruptions = append(corruptions, blockCorruptions(f)...)
		marks := func(m storedFile) bool {
			return path.Dir(m.Name) == path.Dir(f.Name) && strings.HasSuffix(m.Name, "."+path.Base(f.Name))
		}
		if strings.Contains(f.Name, "MANIFEST-") && !slices.ContainsFunc(files, marks) {
			continue // an earlier manifest of Pebble, which nothing reads
		}
		var content []byte
		for _, p := range f.Pieces {
			object := objectBytes(t, store, p.Object)
			for i := range p.Bytes {
				content = append(content, object[p.offset(i)])
			}
		}
		for _, at := range coveredBytes(f.Name, content) {
			for _, p := range f.Pieces {
				if at >= 0 && at < p.Bytes {
					corruptions = append(corruptions, flipAt(p.Object, " in "+f.Name, p.offset(at)))
				}
				at -= p.Bytes
			}
		}
	}
	return corruptions
}

// sample returns all corruptions in a long test run, and about n of them otherwise.
func sample(corruptions []corruption, n int) (some []corruption) {
	for i := 0; i < len(corruptions); i += longtest.Or(len(corruptions)/n|1, 1) {
		some = append(some, corruptions[i])
	}
	return some
}

// apply corrupts an object, and returns a function that restores it.
func (h corruption) apply(t *testing.T, store objects.Store) (restore func()) {
	put := func(b []byte) {
		err := store.Delete(t.Context(), []string{h.target})
		if err == nil && b != nil {
			err = store.Put(t.Context(), h.target, b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	whole := objectBytes(t, store, h.target)
	put(h.change(whole))
	return func() { put(whole) }
}

// TestDamagedStore corrupts each object in turn, and starts a new owner. Each record must be served, or an error must
// identify the object. Once the object is restored, all data must be served, both without a restart and by the next
// owner.
func TestDamagedStore(t *testing.T) {
	longtest.Slow(t)
	withFilledStores(t, testDamagedStore)
}

func testDamagedStore(t *testing.T, filled *objects.Mem, before *acked) {
	outcomes := map[string]int{}
	for _, h := range sample(storeCorruptions(t, filled), 6) {
		inBubble(t, h.name, func(t *testing.T) {
			store, a := filled.Clone(), before.clone()
			restore := h.apply(t, store)
			n, err := takeOverStore(t, store)
			if err != nil {
				if outcomes["refused"]++; !strings.Contains(err.Error(), h.target) {
					t.Errorf("the error does not name the object: %v", err)
				}
				restore()
			} else {
				if failed := n.probe(a); len(failed) == 0 {
					outcomes["served"]++
				} else if outcomes["partly served"]++; !n.logged(h.target) {
					t.Errorf("no error names the object: %q\n%s", failed, n.log)
				}
				n.awaitCheckpoint(store)
				restore()
				<-time.After(10 * time.Second)
				n.wantAllServed(a, "with the object back")
			}
			n.kill()
			mustTakeOverStore(t, store).wantAllServed(a, "after the next takeover")
		})
	}
	if t.Log(outcomes); outcomes["refused"] == 0 || outcomes["partly served"] == 0 {
		t.Errorf("the damage had too few effects: %v", outcomes)
	}
}

// localFiles returns the content of the files below a directory, by path.
func localFiles(t *testing.T, fsys disk.FS, dir string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	names, err := fsys.List(dir)
	for _, name := range names {
		name = path.Join(dir, name)
		if info, _ := fsys.Stat(name); info.Dir {
			maps.Copy(files, localFiles(t, fsys, name))
		} else if err == nil {
			files[name], err = disk.ReadFile(fsys, name, 1<<30)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// TestDamagedLocalCopy corrupts, in turn, each file on the local disk of a broker whose durable data is in an object
// store. The broker must serve the right records or log the file's name, and the corruption must never reach the object
// store.
func TestDamagedLocalCopy(t *testing.T) {
	longtest.Slow(t)
	withFilledStores(t, testDamagedLocalCopy)
}

func testDamagedLocalCopy(t *testing.T, filled *objects.Mem, before *acked) {
	// serving starts a broker, and reads and writes through it. Its local files then hold both bytes fetched from the
	// object store and new bytes that are in no checkpoint yet.
	serving := func(t *testing.T) (*objects.Mem, *acked, *wholeNode) {
		store, a := filled.Clone(), before.clone()
		n := mustTakeOverStore(t, store)
		n.wantAllServed(a, "before the damage")
		return store, a, n
	}
	var corruptions []corruption
	inBubble(t, "list", func(t *testing.T) {
		_, _, n := serving(t)
		files := localFiles(t, n.local, wholeNodeDir)
		for _, name := range slices.Sorted(maps.Keys(files)) {
			corruptions = append(append(corruptions, removeAndShorten(name)...), corruption{"flip " + name, name, func(b []byte) []byte {
				if len(b) > 0 {
					b[len(b)-1] ^= 2
				}
				return b
			}})
		}
	})
	gaveUp := 0
	for _, h := range sample(corruptions, 3) {
		inBubble(t, h.name, func(t *testing.T) {
			store, a, n := serving(t)
			h.applyToFile(t, n.local)
			failed := n.probe(a)
			if n.awaitCheckpoint(store); n.v.Err() != nil {
				gaveUp++
			}
			if (len(failed) > 0 || n.v.Err() != nil) && !n.logged(strings.TrimPrefix(h.target, wholeNodeDir+"/")) {
				t.Errorf("no error names the file: %q, %v\n%s", failed, n.v.Err(), n.log)
			}
			n.kill()
			mustTakeOverStore(t, store).wantAllServed(a, "after the next takeover")
		})
	}
	if t.Logf("%d brokers gave up their copy", gaveUp); gaveUp == 0 {
		t.Error("no damage was noticed")
	}
}

// applyToFile corrupts a file in place, so that open handles see the change.
func (h corruption) applyToFile(t *testing.T, fsys disk.FS) {
	whole, err := disk.ReadFile(fsys, h.target, 1<<30)
	if err != nil {
		t.Skipf("this run has no such file: %v", err) // Pebble's file numbers vary between runs
	}
	if changed := h.change(append([]byte{}, whole...)); changed == nil {
		err = fsys.Remove(h.target)
	} else {
		err = disk.WriteFileSynced(fsys, h.target, changed)
	}
	if err != nil {
		t.Fatal(err)
	}
}
