package volume

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
)

var mixedDays = flag.Int("days", 2, "the days that TestPermanentUploads simulates")

// permanentRates are the average bytes that each permanent partition gets in ten minutes.
var permanentRates = [...]int{100, 1_000, 5_000, 20_000, 80_000}

// The content of permanent partition i is the byte permanentFill+i, and that of all other files is otherFill.
const permanentFill, otherFill = 0xf0, 0xef

// fillCounter is a store that counts the uploaded bytes of each permanent partition.
type fillCounter struct {
	objects.Store
	uploaded [len(permanentRates)]atomic.Int64
	mixed    atomic.Int64 // data objects that have both permanent and other bytes
}

func (s *fillCounter) Create(ctx context.Context, name string, data []byte) error {
	permanent := false
	for i := range s.uploaded {
		fill := []byte{permanentFill + byte(i)}
		if bytes.Contains(data, bytes.Repeat(fill, 8)) { // A checksum may have that byte too.
			permanent = true
			s.uploaded[i].Add(int64(bytes.Count(data, fill)))
		}
	}
	if permanent && strings.HasPrefix(name, dataPrefix) && bytes.Contains(data, bytes.Repeat([]byte{otherFill}, 8)) {
		s.mixed.Add(1)
	}
	return s.Store.Create(ctx, name, data)
}

// mixedLoad writes files as the partitions of permanent, expiring and compacted topics do.
type mixedLoad struct {
	t       *testing.T
	fs      disk.FS
	random  *rand.Rand
	written [len(permanentRates)]int64
}

func (l *mixedLoad) add(name string, fill byte, average int) int64 {
	n := average/2 + l.random.IntN(average+1)
	info, _ := l.fs.Stat(dir + "/" + name) // A new file has the size 0.
	must(l.t, writeAt(l.fs, dir+"/"+name, bytes.Repeat([]byte{fill}, n), info.Size))
	return int64(n)
}

// tick writes the records of ten minutes. Permanent segments end after a week. Those of one expiring topic end and
// expire after six hours, and those of another after a day. The compacted topic is rewritten every six hours.
func (l *mixedLoad) tick(tick int) {
	const hour, day = 6, 144
	for i, rate := range permanentRates {
		l.written[i] += l.add(fmt.Sprintf("permanent-%d-%d", i, tick/(7*day)), permanentFill+byte(i), rate)
		l.add(fmt.Sprintf("index-%d-%d", i, tick/(7*day)), otherFill, 16)
	}
	for topic, ticks := range []int{6 * hour, day} {
		l.add(fmt.Sprintf("%d-expiring-%d", topic, tick/ticks), otherFill, 5_000)
		must(l.t, l.fs.RemoveAll(fmt.Sprintf("%s/%d-expiring-%d", dir, topic, tick/ticks-2)))
	}
	if l.add("compacted", otherFill, 2_000); tick%(6*hour) == 0 {
		l.add("compacted.cleaned", otherFill, 100_000)
		must(l.t, l.fs.Rename(dir+"/compacted.cleaned", dir+"/compacted"))
	}
	must(l.t, disk.WriteFileAtomic(l.fs, dir+"/state", bytes.Repeat([]byte{otherFill}, 500)), l.fs.SyncFS(dir))
}

// TestPermanentUploads counts how often the bytes of permanent topics are uploaded next to other topics, in commits and
// checkpoints together, with the default settings. For a month, run
//
//	go test ./internal/cluster/volume -v -run TestPermanentUploads -days 30
func TestPermanentUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, started := &fillCounter{Store: objects.NewMem()}, time.Now()
		v, err := Open(t.Context(), Options{
			Store: store, Local: disk.NewMem(), Dir: dir, CacheBytes: 32 << 20, EraseDeadline: 7 * 24 * time.Hour,
		})
		must(t, err)
		defer kill(v)
		v.SetContent(Content{ErasedBefore: time.Now, Lifetime: func(name string) Lifetime {
			return map[byte]Lifetime{'p': Permanent, 'i': 2, '0': 3, '1': 4, 'c': 5}[name[0]]
		}})
		l := &mixedLoad{t: t, fs: v.Background(), random: rand.New(rand.NewPCG(1, 2))}
		for tick := range *mixedDays * 144 {
			l.tick(tick)
			<-time.After(CheckpointAgeDefault)
		}
		var uploaded, written int64
		for i, rate := range permanentRates {
			uploaded, written = uploaded+store.uploaded[i].Load(), written+l.written[i]
			t.Logf("%6d bytes in ten minutes: %.2f uploads", rate, float64(store.uploaded[i].Load())/float64(l.written[i]))
		}
		t.Logf("%d MB in %d days: %.3f uploads", written/1e6, *mixedDays, float64(uploaded)/float64(written))
		if uploaded > 3*written || store.mixed.Load() > 0 {
			t.Errorf("%d bytes were uploaded for %d, and %d objects mix lifetimes", uploaded, written, store.mixed.Load())
		}
		if got := v.Usage().ErasedBefore; !got.After(started) || time.Since(got) > v.options.EraseDeadline/2+KeepDefault {
			t.Errorf("at %v, records are erased before %v", time.Now(), got)
		}
	})
}
