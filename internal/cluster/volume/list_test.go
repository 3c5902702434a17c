package volume

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/objects"
)

// closedName is the file that listedStore creates. listedObject holds one of the pieces in its list, with checksums.
const closedName, listedObject = dir + "/closed", "data/4/1"

// openListing opens a volume that writes lists even for small files.
func openListing(t *testing.T, store objects.Store, level int) *Volume {
	t.Helper()
	return openWith(t, Options{Store: store, Local: disk.NewMem(), Level: level, wholeBytes: -1, listPieces: 2, CacheBytes: 1})
}

// forceCheckpoint causes a checkpoint and a garbage collection, and returns the lists of the latest checkpoint.
func forceCheckpoint(t *testing.T, v *Volume) []piece {
	t.Helper()
	before := v.Position()
	must(t, writeAt(v.FS(), dir+"/other", make([]byte, 600), 0))
	<-time.After(time.Second)
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.base.Covered <= before {
		t.Fatal("no checkpoint was written")
	}
	return v.mu.base.lists()
}

// listedStore returns a store with a file of five pieces, of which the middle three are in a list. The first two were
// written at level 1. If padding is set, listedObject also holds the file "padding" of that size.
func listedStore(t *testing.T, padding int) (store *objects.Mem, content []byte, list piece) {
	const step = 2*storedBlockBytes + 100
	store, content = objects.NewMem(), randomBytes(7, 5*step)
	for i, level := range []int{1, 1, 2, 2, 2} {
		if i == 2 {
			mustUpgrade(t, store)
		}
		v, err := Open(t.Context(), Options{Store: store, Local: disk.NewMem(), Dir: dir, Level: level, CheckpointAge: time.Second})
		must(t, err)
		if i == 2 {
			must(t, writeAt(v.FS(), dir+"/padding", make([]byte, padding), 0))
		}
		<-time.After(time.Second)
		must(t, writeAt(v.FS(), closedName, content[i*step:][:step], int64(i*step)))
		<-time.After(time.Second)
		kill(v)
	}
	v := openListing(t, store, 2)
	defer kill(v)
	lists := forceCheckpoint(t, v)
	if len(lists) != 1 || lists[0].Bytes != 3*step {
		t.Fatalf("the lists are %+v", lists)
	}
	return store, content, lists[0]
}

// onGet is a store that reports each read.
type onGet struct {
	objects.Store
	report func(name string)
}

func (s onGet) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	s.report(name)
	return s.Store.Get(ctx, name, off, n)
}

// TestListIsReadOnDemand checks that a takeover, a read of either end of a file and a checkpoint neither read nor
// rewrite the file's list.
func TestListIsReadOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, content, list := listedStore(t, 0)
		reads := make(chan struct{}, 100)
		v, err := Open(t.Context(), Options{Local: disk.NewMem(), Dir: dir, CheckpointBytes: 500, Store: onGet{store, func(name string) {
			if name == list.Object {
				reads <- struct{}{}
			}
		}}})
		must(t, err)
		defer kill(v)
		f, err := v.FS().Open(closedName)
		must(t, err)
		for _, at := range []int{0, len(content) - 10} {
			_, err := f.ReadAt(make([]byte, 10), int64(at))
			must(t, err)
		}
		if len(reads) > 0 {
			t.Error("the list was read before it was needed")
		}
		mustHave(t, v, closedName, content)
		if lists := forceCheckpoint(t, v); !slices.Equal(lists, []piece{list}) || len(reads) != 1 {
			t.Errorf("the list %+v was read %d times, and has become %+v", list, len(reads), lists)
		}
	})
}

func storedNames(t *testing.T, store objects.Store) []string {
	names, err := objects.Find(t.Context(), store, "", "", 10_000, func(string) bool { return true })
	must(t, err)
	return names
}

// TestUnreadableList checks that a list that is missing or refused stops the deletion of data and checkpoints, but
// neither that of the log, nor changes to its file, nor new checkpoints.
func TestUnreadableList(t *testing.T) {
	for _, missing := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			store, content, list := listedStore(t, 0)
			whole, err := store.Get(t.Context(), list.Object, 0, -1)
			must(t, err)
			var seen objects.Store = archived{store, list.Object}
			if missing {
				seen = store
				must(t, store.Delete(t.Context(), []string{list.Object}))
			}
			before, v := storedNames(t, store), openListing(t, seen, 2)
			copy(content[len(content)/2:], "new")
			must(t, writeAt(v.FS(), closedName, []byte("new"), int64(len(content)/2)))
			forceCheckpoint(t, v)
			kill(v)
			wantOnlyLogSwept(t, store, before, v)
			must(t, store.Put(t.Context(), list.Object, whole))
			before, v = storedNames(t, store), openListing(t, store, 2)
			defer kill(v)
			if <-time.After(time.Second); len(storedNames(t, store)) >= len(before) {
				t.Error("deletions have not resumed")
			}
			mustHave(t, v, closedName, content)
		})
	}
}

// wantOnlyLogSwept checks that of the given objects, v has deleted exactly the commits that its checkpoint covers.
func wantOnlyLogSwept(t *testing.T, store objects.Store, before []string, v *Volume) {
	t.Helper()
	now, deleted := storedNames(t, store), 0
	for _, name := range before {
		n := logPosition(name)
		want := strings.HasPrefix(name, logPrefix) && n <= v.mu.base.Covered && !slices.Contains(v.mu.base.Fences, n)
		if slices.Contains(now, name) == want {
			t.Errorf("%s: deleted: %v, want %v", name, !want, want)
		} else if want {
			deleted++
		}
	}
	if deleted == 0 {
		t.Error("no commit was deleted")
	}
}

// TestUnreadableListOfChild checks the same for a list that only a child still needs.
func TestUnreadableListOfChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, _, list := listedStore(t, 0)
		before, v := storedNames(t, store), openListing(t, archived{store, list.Object}, 2)
		must(t, v.Split(t.Context(), 2))
		must(t, v.FS().Remove(closedName))
		forceCheckpoint(t, v)
		before = append(before, logName(v.Position()))
		forceCheckpoint(t, v)
		kill(v)
		wantOnlyLogSwept(t, store, before, v)
	})
}

// TestListOfHorizon checks that the listed objects of a removed file are kept for Options.Keep, whether or not the list
// can be read, and are then deleted.
func TestListOfHorizon(t *testing.T) {
	for _, refused := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store, _, list := listedStore(t, 0)
			<-time.After(2 * KeepDefault)
			o := Options{Store: store, Local: disk.NewMem(), Dir: dir, CheckpointBytes: 500}
			if refused {
				o.Store = archived{store, list.Object}
			}
			v, err := Open(t.Context(), o)
			must(t, err)
			defer kill(v)
			must(t, v.FS().Remove(closedName))
			forceCheckpoint(t, v)
			for _, want := range []bool{true, false} {
				<-time.After(KeepDefault - time.Minute)
				if names := storedNames(t, store); slices.Contains(names, listedObject) != want || slices.Contains(names, list.Object) != want {
					t.Errorf("refused: %v; want the file's objects kept: %v; the store has %v", refused, want, names)
				}
			}
			for key := range v.lists.Range {
				t.Errorf("%+v is still in memory", key)
			}
		})
	}
}

// TestListedPiecesMove checks that a list does not keep an object alive that is mostly garbage, and that a corrupt
// block is not copied out of it.
func TestListedPiecesMove(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store, content, list := listedStore(t, 2*garbageBytesMin)
			whole, err := store.Get(t.Context(), listedObject, 0, -1)
			must(t, err)
			if damaged {
				must(t, store.Put(t.Context(), listedObject, append([]byte{^whole[0]}, whole[1:]...)))
			}
			v := openListing(t, store, 2)
			must(t, v.FS().Remove(dir+"/padding"))
			forceCheckpoint(t, v)
			lists, names := forceCheckpoint(t, v), storedNames(t, store)
			if len(lists) != 1 || slices.Contains(names, listedObject) != damaged || slices.Contains(names, list.Object) != damaged {
				t.Errorf("damaged: %v; the lists are %+v, and the store has %v", damaged, lists, names)
			}
			if kill(v); damaged {
				must(t, store.Put(t.Context(), listedObject, whole))
			}
			v = openListing(t, store, 2)
			defer kill(v)
			mustHave(t, v, closedName, content)
		})
	}
}

// TestListsAgainstModel changes files at random, through takeovers and an upgrade, while garbage is deleted at once.
func TestListsAgainstModel(t *testing.T) {
	sliced := false
	for seed := range longtest.Or[uint64](2, 60) {
		synctest.Test(t, func(t *testing.T) {
			store, random, model := objects.NewMem(), rand.New(rand.NewPCG(seed, 2)), map[string][]byte{}
			for owner := range 10 {
				if owner == 2 {
					mustUpgrade(t, store)
				}
				v := openListing(t, distant{store}, min(1+owner/2, 2))
				for name, content := range model {
					mustHave(t, v, name, content)
				}
				for range 12 {
					name := fmt.Sprint(dir, "/", random.IntN(3))
					content, data := model[name], randomBytes(byte(random.Int()), 1+random.IntN(5*storedBlockBytes))
					f, err := v.FS().OpenReadWrite(name, true)
					must(t, err)
					at := len(content)
					if random.IntN(4) == 0 {
						if at = random.IntN(at + 1); random.IntN(3) == 0 {
							content = content[:at]
							must(t, f.Truncate(int64(at)))
						}
					}
					model[name] = append(content, data[copy(content[at:], data):]...)
					must(t, f.Close(), writeAt(v.FS(), name, data, int64(at)))
					if random.IntN(3) == 0 {
						sliced = slices.ContainsFunc(forceCheckpoint(t, v), func(p piece) bool { return p.From > 0 }) || sliced
					}
				}
				kill(v)
			}
		})
	}
	if !sliced {
		t.Error("no write has divided a list")
	}
}

// checkpointPerTB plans the checkpoints of a few out of the given number of busy partitions, without uploading data. It
// returns how many bytes a TB of their closed segments, with indexes, takes in each checkpoint.
func checkpointPerTB(t *testing.T, level int, partitions int64) float64 {
	const sampled, segment, batch = 4, 1 << 30, 16 << 10
	o := Options{Store: objects.NewMem()}
	o.setDefaults()
	v := newVolume(t.Context(), o, &objectLog{head: head{Format: level, Epoch: 12}, next: 1})
	v.objects = 100_000
	perBatch := map[*file]int64{}
	for i := range sampled {
		for suffix, bytes := range map[string]int64{"log": batch, "index": 8, "timeindex": 12} {
			f := newFile(v.mu.table.next, fmt.Sprintf("orders-%d/%020d.%s", i, 0, suffix), time.Time{})
			v.mu.table.add(f)
			perBatch[f] = bytes
		}
	}
	for size, step := int64(0), CheckpointBytesDefault/partitions; size < segment+2*step; size += step {
		for f, bytes := range perBatch {
			f.size = min(size, segment) / batch * bytes
			f.local.list = []extent{{bytes: int32(f.size)}}
		}
		v.mu.logBytes = CheckpointBytesDefault
		b := v.cutLocked()
		for i := range b.Files {
			b.Files[i].planChanges()
		}
		v.planRewrites(b, 0)
		v.layOut(b)
		must(t, v.writeLists(b))
		v.adoptLocked(b)
	}
	text, err := json.Marshal(v.mu.base.Files)
	must(t, err)
	return float64(len(text)) / (sampled * segment) * 1e12
}

// TestCheckpointSize checks that lists keep the checkpoints of a large volume small.
func TestCheckpointSize(t *testing.T) {
	for _, partitions := range longtest.Or([]int64{40}, []int64{4, 40, 1000}) {
		before, after := checkpointPerTB(t, 1, partitions), checkpointPerTB(t, 2, partitions)
		t.Logf("%d partitions: %.1f MB for each TB at level 1, %.1f MB at level 2", partitions, before/1e6, after/1e6)
		if after > 2e6 || after > before/2 {
			t.Error("want at most 2 MB, and half of level 1")
		}
	}
}
