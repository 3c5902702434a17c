package history

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

const (
	week = 7 * day
	// leaked is the number of new producers in a week: one a minute, for half of each day.
	leaked = 7 * 12 * 60
)

var now = time.Date(2026, 11, 7, 23, 0, 0, 0, time.UTC)

func ago(d time.Duration) int64 { return now.Add(-d).UnixMilli() }

// fakeLog is a topic with four weeks of a healthy writer, and three weeks of a leak.
type fakeLog struct {
	parts        []*evidence.Partition
	batches      [][]Batch
	fails        func(Batch) bool
	failsAt      int64 // the time whose lookup fails
	reads, bytes int64
	perRead      int // batches; 0 means 12
}

func newLog(partitions, leaking int) *fakeLog {
	l := &fakeLog{batches: make([][]Batch, partitions), fails: func(Batch) bool { return false }}
	for i := range partitions {
		l.parts = append(l.parts, &evidence.Partition{Index: int32(i)})
	}
	add := func(partition int, records int64, b Batch) {
		p := l.parts[partition]
		b.Offset, b.Next, p.End = p.End, p.End+records, p.End+records
		l.batches[partition] = append(l.batches[partition], b)
	}
	r := rand.New(rand.NewPCG(1, 1))
	for age := 4 * week; age > 0; age -= time.Minute {
		add(r.IntN(partitions), 1+r.Int64N(20), Batch{Time: ago(age), PID: 1})
		if partition := r.IntN(leaking); age <= 3*week && now.Add(-age).Hour() < 12 {
			add(partition, 1, Batch{Time: ago(age), PID: ago(age), New: true, Early: true})
			add(partition, 1, Batch{Time: ago(age), PID: ago(age), Early: true})
		}
	}
	return l
}

func (l *fakeLog) remove(removed func(Batch) bool) {
	for i := range l.batches {
		l.batches[i] = slices.DeleteFunc(l.batches[i], removed)
	}
}

func (l *fakeLog) Offsets(_ context.Context, parts []*evidence.Partition, at int64) map[*evidence.Partition]Position {
	if at == l.failsAt {
		return nil
	}
	out := map[*evidence.Partition]Position{}
	for _, p := range parts {
		out[p] = Position{Offset: -1}
		if i := slices.IndexFunc(l.batches[p.Index], func(b Batch) bool { return b.Time >= at }); i >= 0 {
			out[p] = Position{l.batches[p.Index][i].Offset, l.batches[p.Index][i].Time}
		}
	}
	return out
}

func (l *fakeLog) Fetch(_ context.Context, reads []Request, done func(int, []Batch)) {
	for i, r := range reads {
		l.reads, l.bytes = l.reads+1, l.bytes+int64(r.Bytes)
		all := l.batches[r.Partition.Index]
		all = all[sort.Search(len(all), func(j int) bool { return all[j].Next > r.Offset }):]
		if len(all) > 0 && !l.fails(all[0]) {
			done(i, all[:min(len(all), cmp.Or(l.perRead, 12))])
		}
	}
}

func (l *fakeLog) read(t *testing.T, bytesMax int64) []evidence.History {
	topics := []Topic{{Kind: evidence.ProducerEntries, Name: "t", Partitions: l.parts}}
	return Read(t.Context(), l, topics, Options{Now: now, Life: week, BytesMax: bytesMax, ReadsMax: 10_000, Seed: uint64(now.Unix())})
}

func TestHardLogs(t *testing.T) {
	expired := func(b Batch) bool { return b.Early && b.Time < ago(week) }
	for name, c := range map[string]struct {
		leaking int
		change  func(*fakeLog)
		dated   bool
	}{
		"plain":                       {4, func(*fakeLog) {}, true},
		"one partition leaks":         {1, func(*fakeLog) {}, true},
		"first batches are compacted": {4, func(l *fakeLog) { l.remove(func(b Batch) bool { return b.New }) }, true},
		"expired ones are compacted":  {4, func(l *fakeLog) { l.remove(expired) }, false},
		"old records cannot be read":  {4, func(l *fakeLog) { l.fails = func(b Batch) bool { return b.Time < ago(2*week) } }, false},
		"a partition has no leader":   {4, func(l *fakeLog) { l.parts[0].Leader = -1 }, true},
		"a record is from the future": {4, func(l *fakeLog) {
			for _, batches := range l.batches {
				batches[100].Time = ago(-100 * week)
			}
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLog(4, c.leaking)
			c.change(l)
			got := curve.Of(&l.read(t, 64<<20)[0])
			if n := got.Sum(now.Add(-week), now); math.Abs(n/leaked-1) > 0.15 {
				t.Errorf("got %.0f new producers in the last week, want %d", n, leaked)
			}
			s := got.Shape(0)
			if age := now.Sub(s.Onset); s.Dated != c.dated || s.Dated && (age-3*week).Abs() > day {
				t.Errorf("the leak is %.1f days old; dated %v, want %v", age.Hours()/24, s.Dated, c.dated)
			}
			if growth := got.Future(&s, 0).Growth; growth != 0 || s.Rhythm.Period != day {
				t.Errorf("the leak grows by %.2f, with the rhythm %q", growth, s.Rhythm.Words)
			}
		})
	}
}

// The reads of a small log overlap, so one of them returns the first batch of a leak, wherever they are placed.
func TestFirstBatchDatesALeak(t *testing.T) {
	began := ago(5 * time.Hour)
	l := &fakeLog{batches: make([][]Batch, 1), fails: func(Batch) bool { return false }, perRead: 100}
	for at, offset := ago(15*time.Hour), int64(0); at < ago(0); offset++ {
		l.batches[0] = append(l.batches[0], Batch{Offset: offset, Next: offset + 1, Time: at, New: at >= began})
		if at += 10_000; at < began {
			at += 10_000
		}
	}
	l.parts = []*evidence.Partition{{End: int64(len(l.batches[0]))}}
	for seed := range uint64(100) {
		o := Options{Now: now.Add(time.Duration(seed) * time.Minute), Life: week, BytesMax: 64 << 20, ReadsMax: 10_000, Seed: seed}
		h := Read(t.Context(), l, []Topic{{Partitions: l.parts}}, o)[0]
		if s := curve.Of(&h).Shape(0); !s.Dated || s.Onset.UnixMilli() != began {
			t.Errorf("seed %d: the leak starts at %s (dated %t), want %s", seed, s.Onset, s.Dated, time.UnixMilli(began).UTC())
		}
	}
}

func TestBackdatedEntriesExpireAtOnce(t *testing.T) {
	l := newLog(1, 1)
	for i, b := range l.batches[0] {
		if b.Early {
			l.batches[0][i].Time -= (400 * day).Milliseconds()
		}
	}
	if c := curve.Of(&l.read(t, 64<<20)[0]); c.Sum(now.Add(-week), now) > 0 {
		t.Errorf("got %.0f live entries", c.Sum(now.Add(-week), now))
	}
}

func TestLimitsCostOnlyPrecision(t *testing.T) {
	const limit = 1 << 20
	l := newLog(2, 2)
	small := l.read(t, limit)
	if l.bytes > limit {
		t.Errorf("requested %d bytes, with a limit of %d", l.bytes, limit)
	}
	l.reads, l.fails = 0, func(Batch) bool { return l.reads > 100 }
	for _, h := range []evidence.History{small[0], l.read(t, 64<<20)[0]} {
		c := curve.Of(&h)
		if n := c.Sum(now.Add(-week), now); math.Abs(n/leaked-1) > 0.4 {
			t.Errorf("got %.0f new producers from %d samples, want %d", n, len(h.Samples), leaked)
		}
	}
}

func TestFailedReadsAreNotSilence(t *testing.T) {
	l := newLog(2, 2)
	l.fails = func(Batch) bool { return true }
	if got := l.read(t, 64<<20); len(got) > 0 {
		t.Errorf("got a history without a read: %+v", got)
	}
	l.fails = func(b Batch) bool { return b.Time < ago(8*time.Hour) }
	if got := l.read(t, 64<<20); got[0].Unread < 0.9 {
		t.Errorf("only %.2f of the records count as unread", got[0].Unread)
	}
}

func TestPeriodExcludesWhatWasNotSeen(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*fakeLog)
		from, to time.Duration // the ages of the period's ends
	}{
		"only two days can be read": {func(l *fakeLog) { l.fails = func(b Batch) bool { return b.Time < ago(2*day) } }, 2 * day, 0},
		"the last days cannot be read": {
			func(l *fakeLog) { l.fails = func(b Batch) bool { return b.Time >= ago(coarsePeriod) } }, curve.Month, coarsePeriod,
		},
		"most reads fail, whatever their age": {func(l *fakeLog) { l.fails = func(Batch) bool { return l.reads%4 > 0 } }, coarsePeriod, 0},
		"the oldest record of a short log cannot be looked up": {func(l *fakeLog) {
			l.remove(func(b Batch) bool { return b.Early || b.Time < ago(day) })
			l.parts[0].Start, l.failsAt = l.batches[0][0].Offset, 1
		}, day, 0},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLog(1, 1)
			c.change(l)
			h := l.read(t, 64<<20)[0]
			if from := evidence.Between(h.From, ago(0)); (from-c.from).Abs() > c.from/5 || h.To != ago(c.to) {
				t.Errorf("the history covers the ages from %v to %v, want %v to %v", from, evidence.Between(h.To, ago(0)), c.from, c.to)
			}
		})
	}
}

func TestSequencesDateProducers(t *testing.T) {
	l := newLog(1, 1)
	for i, b := range l.batches[0] {
		if b.PID == 1 { // It has written a record a second since six weeks ago.
			l.batches[0][i].Sequence = int32((b.Time - ago(6*week)) / 1000)
		}
	}
	if ids := l.read(t, 64<<20)[0].IDs; len(ids) != 1 || ids[0].PID != 1 || math.Abs(float64(ids[0].Time-ago(6*week))) > 60_000 {
		t.Errorf("got %+v, want producer 1 at %d", ids, ago(6*week))
	}
}

func TestFindsALeakThatWasRepairedLongAgo(t *testing.T) {
	l := &fakeLog{batches: make([][]Batch, 1), fails: func(Batch) bool { return false }}
	const hours, leaking = 700 * 24, 500 * 24
	for i := range int64(hours) {
		b := Batch{Offset: i, Next: i + 1, Time: ago(time.Duration(hours-i) * time.Hour), PID: min(i, leaking), New: i < leaking}
		l.batches[0] = append(l.batches[0], b)
	}
	l.parts = []*evidence.Partition{{End: hours}}
	o := Options{Now: now, Life: day, BytesMax: 64 << 20, ReadsMax: 10_000, NextID: leaking + 1, Matters: 500}
	h := Read(t.Context(), l, []Topic{{Partitions: l.parts}}, o)[0]
	if got := curve.Of(&h).Count(); math.Abs(got/leaking-1) > 0.1 {
		t.Errorf("got %.0f producers, want %d", got, leaking)
	}
}
