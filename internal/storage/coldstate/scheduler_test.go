package coldstate

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"

	"ottla/internal/base/longtest"
	"ottla/internal/base/metrics"
)

const (
	widePartitions = 200
	wideValueBytes = 240
	// wideStep is the number of entries that the test adds per step. In the scaled-down store, it is equivalent to 10
	// million entries in a real one.
	wideStep = 14_000
)

// wideStore is a miniature of a store with the default memory budget: its memtables and tables are about 32 times
// smaller. It receives entries for new producers that each write to all partitions. It must be used in a synctest
// bubble.
type wideStore struct {
	*Store
	t       *testing.T
	random  *rand.ChaCha8
	entries int
}

func openWide(t *testing.T) *wideStore {
	t.Helper()
	const budget = 16 << 20
	h := split(budget).withDeferral(budget)
	h.memtableBytes, h.baseTableBytes = 22<<10, h.baseTableBytes/32
	s, err := open(Options{FS: newTestFS(t), Dir: "data/cold", Metrics: metrics.New().Cold}, h)
	if err != nil {
		t.Fatal(err)
	}
	return &wideStore{Store: s, t: t, random: rand.NewChaCha8([32]byte{})}
}

// wideKey returns the key of the nth entry. The producer ids are slightly out of order, as they are when producers
// write over many connections at once.
func wideKey(n int) (part uint64, key int64) {
	return uint64(n * 37 % widePartitions), int64(n/widePartitions) ^ 1
}

// add commits n entries and returns the bytes compacted per byte added. Flushes and compactions finish after each
// commit, so the result does not depend on the speed of the machine.
func (w *wideStore) add(n int) float64 {
	before := pebbleDB(w.db).Metrics().Total()
	b := w.NewBatch()
	defer b.Close()
	val := make([]byte, wideValueBytes)
	for range n / 10 {
		for range 10 {
			_, _ = w.random.Read(val)
			part, key := wideKey(w.entries)
			b.Put(part, key, val)
			w.entries++
		}
		b.SetCheckpoint(0, Checkpoint{Offset: int64(w.entries)})
		if err := b.Commit(); err != nil {
			w.t.Fatal(err)
		}
		synctest.Wait()
		if w.entries%1000 == 0 && w.sublevels() > deferredSublevelsMax+1 {
			w.t.Fatalf("level 0 has %d sublevels", w.sublevels())
		}
	}
	after := pebbleDB(w.db).Metrics().Total()
	return float64(after.TableBytesCompacted-before.TableBytesCompacted) / float64(n*wideValueBytes)
}

func (w *wideStore) sublevels() int { return int(pebbleDB(w.db).Metrics().Levels[0].Sublevels) }

// checkFilters looks up old entries, and checks that filters spare them the reads of level 0. A lookup consults only
// the tables whose range includes its key. Their number does not follow from the sublevels, which give the depth of the
// deepest range, and it varies between runs, because Pebble's memtables fill at random.
func (w *wideStore) checkFilters() {
	levels, err := pebbleDB(w.db).SSTables()
	if err != nil {
		w.t.Fatal(err)
	}
	var consulted int64
	before := pebbleDB(w.db).Metrics().Filter.Hits
	for n := range 5 * widePartitions {
		part, key := wideKey(n)
		if _, found, err := w.Get(part, key, nil); !found || err != nil {
			w.t.Fatalf("Get(%d, %d): found %v, %v", part, key, found, err)
		}
		k := makeEntryKey(part, key)
		for _, table := range levels[0] {
			if bytes.Compare(table.Smallest.UserKey, k[:]) <= 0 && bytes.Compare(k[:], table.Largest.UserKey) <= 0 {
				consulted++
			}
		}
	}
	saved := pebbleDB(w.db).Metrics().Filter.Hits - before
	w.t.Logf("filters saved %d of %d reads in %d sublevels", saved, consulted, w.sublevels())
	if consulted == 0 || saved < consulted*9/10 {
		w.t.Error("filters must save at least 90 % of the reads of level 0")
	}
}

func TestCompactionCostStaysFlat(t *testing.T) {
	longtest.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		w := openWide(t)
		defer closeTest(t, w.Store)
		first := w.add(wideStep)
		// costMax limits the bytes compacted per byte added. If compactions were not deferred, the ratio would reach
		// 10.7 in the short test, and more in the long one.
		const costMax = 8
		later := w.add(longtest.Or(3, 9) * wideStep)
		t.Logf("bytes compacted per byte added: %.1f at first, %.1f later", first, later)
		if later > costMax {
			t.Errorf("the cost of compaction has grown from %.1f to %.1f, want at most %d", first, later, costMax)
		}

		for i := 0; w.sublevels() < 2*w.shares.level0Sublevels; i++ {
			if i == 100 {
				t.Fatal("compactions are not deferred")
			}
			w.add(50)
		}
		w.checkFilters()

		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if n := w.sublevels(); n >= 2*w.shares.level0Sublevels {
			t.Errorf("level 0 still has %d sublevels after Flush", n)
		}
	})
}

// lateDB is a fake Pebble database that requests permission to compact just as it reports that no compaction is
// waiting. This simulates a flush that finishes at that moment.
type lateDB struct {
	pebble.DBForCompaction
	slot               *scheduler
	waiting, scheduled bool
}

func (d *lateDB) GetWaitingCompaction() (bool, pebble.WaitingCompaction) {
	waiting := d.waiting
	if !waiting {
		d.scheduled, _ = d.slot.TrySchedule()
		d.waiting = !d.scheduled
	}
	return waiting, pebble.WaitingCompaction{}
}

func (d *lateDB) Schedule(pebble.CompactionGrantHandle) bool {
	d.waiting, d.scheduled = false, true
	return true
}

func TestRequestDuringGrantIsNotLost(t *testing.T) {
	db := &lateDB{slot: newScheduler(newGuard(Options{FS: newTestFS(t)}))}
	db.slot.Register(1, db)
	db.slot.Done()
	if !db.scheduled {
		t.Error("the compaction was never started")
	}
}
