package pidstore

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/storage/coldstate"
)

const (
	firstBytes  = 256 << 10 // of the hot table and the overlay
	activeCount = 1500      // entries with five batches: more than twice what the first hot table holds
)

// fleet is a set of producers that keep writing to one partition.
type fleet struct {
	*world
	pids   []int64
	rounds int32
	log    bytes.Buffer
}

func newFleet(t *testing.T, growthBytes int64) *fleet {
	t.Helper()
	f := &fleet{world: newWorld(t, firstBytes, 1)}
	f.s.o.GrowthBytes = growthBytes
	f.s.setGrowth(growthBytes)
	f.s.logger = slog.New(slog.NewTextHandler(&f.log, nil))
	for range activeCount {
		f.pids = append(f.pids, f.newPID())
	}
	return f
}

// write lets each producer append a batch, and returns the number of reads from the cold store.
func (f *fleet) write(pause time.Duration) int {
	before, _ := f.coldReads()
	l := f.logs[0]
	for i, pid := range f.pids {
		offset := int64(f.rounds)*activeCount + int64(i)
		f.want(l, pid, 0, f.rounds, 1, formatAnswer("appended at", offset))
		if i%100 == 99 {
			f.commit(l)
			f.settle()
			<-time.After(pause)
		}
	}
	f.rounds++
	after, _ := f.coldReads()
	return after - before
}

func (f *fleet) writeRounds(rounds int, pause time.Duration) (lastReads int) {
	for range rounds {
		lastReads = f.write(pause)
	}
	return lastReads
}

func (f *fleet) warnings() int {
	return strings.Count(f.log.String(), "raise producer.state.memory.bytes")
}

func TestHotTableGrowsForActiveProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 64<<20)
		reads := f.writeRounds(14, 0)
		if st := f.s.Stats(); reads > activeCount/warnLookups || st.HotBytes > 4<<20 || f.warnings() > 0 {
			t.Errorf("%d reads in the last round, %d warnings, and %+v; want few reads from a table that fits",
				reads, f.warnings(), st)
		}
	})
}

func TestHotTableStopsAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const growth = 48 << 10
		f := newFleet(t, growth)
		first := f.s.Stats().HotBytes
		f.writeRounds(10, 0)
		if got := f.s.Stats().HotBytes; got != first+growth || f.warnings() != 1 {
			t.Errorf("the table has %d bytes after %d warnings, want %d and one", got, f.warnings(), first+growth)
		}
	})
}

func TestHotTableIgnoresRareReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 64<<20)
		first := f.s.Stats().HotBytes
		reads := f.writeRounds(7, 5*time.Second)
		if got := f.s.Stats().HotBytes; reads < activeCount/2 || got != first || f.warnings() > 0 {
			t.Errorf("%d reads, %d warnings and %d bytes; want many reads, and the first %d", reads, f.warnings(), got, first)
		}
	})
}

func TestLeakLeavesHotTable(t *testing.T) {
	f := newFleet(t, 64<<20)
	first := f.s.Stats().HotBytes
	l := f.logs[0]
	for i := range int64(4 * activeCount) {
		pid := f.newPID()
		for sequence := range int32(2) {
			f.want(l, pid, 0, sequence, 1, formatAnswer("appended at", 2*i+int64(sequence)))
		}
		if i%50 == 49 {
			f.commit(l)
			f.settle()
		}
	}
	if got := f.s.Stats().HotBytes; got != first || f.warnings() > 0 {
		t.Errorf("the table has %d bytes after %d warnings, want the first %d", got, f.warnings(), first)
	}
}

// TestNeighboursShareGrowth opens a second store beside one that has taken all the memory, as a takeover does.
func TestNeighboursShareGrowth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const growth = 96 << 10
		f := newFleet(t, growth)
		first := f.s.Stats().HotBytes
		f.writeRounds(10, 0)
		other := newWorld(t, firstBytes, 0).s
		other.o.GrowthBytes = growth
		f.s.o.Neighbours.add(other)
		if got, share := f.s.Stats().HotBytes, other.Stats().GrowthBytes; got != first+growth/2 || share != growth/2 {
			t.Errorf("the first store has %d bytes and the second may grow by %d, want %d and %d",
				got, share, first+growth/2, growth/2)
		}
		// The entries that the smaller table has evicted must not count as new producers.
		for i, pid := range f.pids {
			offset := int64(f.rounds-1)*activeCount + int64(i)
			f.want(f.logs[0], pid, 0, f.rounds-1, 1, formatAnswer("duplicate of", offset))
		}
		f.s.o.Neighbours.remove(other)
		f.writeRounds(6, 0)
		if got := f.s.Stats().HotBytes; got != first+growth {
			t.Errorf("alone again, the store has %d bytes, want %d", got, first+growth)
		}
	})
}

func TestSplitAmongVolumes(t *testing.T) {
	for _, c := range []struct{ budget, volumes, fixed int64 }{
		{384 << 20, 1, 32 << 20},
		{96 << 20, 1, 16 << 20},
		{96 << 20, 4, 4 << 20},
		{256 << 20, 16, 4 << 20},
		{96 << 20, 64, 1 << 20},
		{8 << 20, 2, 4 << 20},
	} {
		s := Split(c.budget, c.volumes)
		fixed := s.HotBytes + s.OverlayBytes + s.ColdBytes
		if fixed != c.fixed || fixed*c.volumes+s.GrowthBytes != c.budget || s.ColdBytes < coldstate.MemoryBytesMin {
			t.Errorf("%+v: got %+v", c, s)
		}
	}
}
