package seglog

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/logfile"
)

// quietLog is a compacted log with max.compaction.lag.ms, whose clock the test sets.
type quietLog struct {
	t     *testing.T
	mem   *disk.Mem
	s     *Store
	l     *Log
	cfg   *Config
	clock time.Time
}

const quietLag = time.Hour

func newQuietLog(t *testing.T) *quietLog {
	q := &quietLog{t: t, mem: disk.NewMem(), cfg: cleanConfig(), clock: time.Now()}
	q.cfg.MinDirtyRatio, q.cfg.DeleteRetentionMillis = 0.5, (24 * time.Hour).Milliseconds()
	q.cfg.MaxCompactionMillis, q.cfg.SegmentMillis = quietLag.Milliseconds(), quietLag.Milliseconds()
	q.restart()
	t.Cleanup(func() { closeStore(t, q.s) })
	return q
}

func (q *quietLog) restart() {
	if q.s != nil {
		closeStore(q.t, q.s)
	}
	q.s = openStore(q.t, q.mem)
	q.l = openLog(q.t, q.s, OpenOptions{Config: q.cfg})
	q.l.activeSince = q.clock.UnixMilli()
}

func (q *quietLog) put(key, value string) {
	q.putAt(key, value, q.clock.UnixMilli())
}

func (q *quietLog) putAt(key, value string, timestamp int64) {
	r := keyedRecord{timestamp: timestamp, key: key, value: value, tombstone: value == ""}
	_, tk, err := q.l.Append(keyedBatch(q.t, batch.CodecNone, plainHeader(), []keyedRecord{r}), AppendOptions{Hurry: true, Now: q.clock})
	if <-tk.Done(); err != nil {
		q.t.Fatal(err)
	}
}

// fill writes 100 keys in 10 segments, and compacts them.
func (q *quietLog) fill() CleanStats {
	for i := range 100 {
		q.put(fmt.Sprint("k", i), strings.Repeat("v", 120))
	}
	return q.after(2 * quietLag)
}

// after lets time pass, and then does what the cleaner does.
func (q *quietLog) after(d time.Duration) (stats CleanStats) {
	q.t.Helper()
	q.clock = q.clock.Add(d)
	if err := q.l.RollIfDue(q.clock); err != nil {
		q.t.Fatal(err)
	}
	for passes := 0; ; passes++ {
		c, err := q.l.Cleanable(q.clock)
		if err != nil || passes > 1 {
			q.t.Fatalf("after %d passes: %+v, %v", passes, c, err)
		}
		if !c.Due(q.cfg) {
			return stats
		}
		stats = mustClean(q.t, q.l, q.clock, 0)
	}
}

func (q *quietLog) count(key string) (n int) {
	records, _ := readKeyed(q.t, q.l)
	for _, r := range records {
		if r.key == key {
			n++
		}
	}
	return n
}

func TestTombstoneTouchesOnlyItsSegments(t *testing.T) {
	q := newQuietLog(t)
	if stats := q.fill(); stats.BytesWritten != 0 || stats.FirstDirty != 100 {
		t.Fatalf("a pass that removes nothing: %+v", stats)
	}
	q.put("k5", "")
	q.clock = q.clock.Add(quietLag - time.Minute)
	q.restart() // must not start the lag again
	stats := q.after(2 * time.Minute)
	if stats.Superseded != 1 || stats.Skipped != 9 || stats.Segments != 2 || stats.BytesWritten > q.cfg.SegmentBytes {
		t.Fatalf("the tombstone's first pass: %+v", stats)
	}
	q.restart()
	if stats := q.after(23 * time.Hour); stats != (CleanStats{}) || q.count("k5") != 1 {
		t.Fatalf("before the delete horizon: %+v", stats)
	}
	if c, err := q.l.CleanableBelow(q.clock.Add(time.Hour), math.MaxInt64, 100); err != nil || c.Due(q.cfg) {
		t.Fatalf("a tombstone that is held back is due: %+v, %v", c, err)
	}
	if stats := q.after(time.Hour); stats.Tombstones != 1 || stats.Skipped != 10 || q.count("k5") != 0 {
		t.Fatalf("after the delete horizon: %+v", stats)
	}
	if _, headers := readKeyed(t, q.l); headers[len(headers)-1].LastOffset() != 100 {
		t.Errorf("readers do not reach the end: %+v", headers[len(headers)-1])
	}
	for _, s := range q.l.listed()[:11] {
		if s.mayHold(s.summary.Load(), []uint64{logfile.KeyHash([]byte("k5"))}) {
			t.Errorf("the key file of segment %d still has the key", s.base)
		}
	}
}

func TestTombstoneWithoutUsableTimestamp(t *testing.T) {
	for _, timestamp := range []int64{batch.NoTimestamp, time.Now().AddDate(1, 0, 0).UnixMilli()} {
		q := newQuietLog(t)
		q.fill()
		q.putAt("k5", "", timestamp)
		if stats := q.after(2 * quietLag); stats.Superseded != 1 {
			t.Errorf("timestamp %d: %+v", timestamp, stats)
		}
	}
}

func TestEmptiedSegmentIsNotDue(t *testing.T) {
	q := newQuietLog(t)
	q.put("k", "v")
	if _, err := q.l.DeleteRecords(1); err != nil {
		t.Fatal(err)
	}
	if stats := q.after(2 * quietLag); stats != (CleanStats{}) {
		t.Errorf("%+v", stats)
	}
}

func TestBadKeyFilesAreReplaced(t *testing.T) {
	name := func(base int64) string { return "data/t-0/" + logfile.SegmentName(base, logfile.KeysSuffix) }
	for fault, change := range map[string]func(own, older []byte) []byte{
		"empty":       func(_, _ []byte) []byte { return nil },
		"header":      func(own, _ []byte) []byte { own[50] ^= 1; return own },
		"zero filter": func(own, _ []byte) []byte { clear(own[len(own)-516:]); return own },
		"stale":       func(_, older []byte) []byte { return older },
	} {
		t.Run(fault, func(t *testing.T) {
			q := newQuietLog(t)
			q.fill()
			older, _ := disk.ReadFile(q.mem, name(0), 1<<20)
			q.put("k4", "new")
			q.after(2 * quietLag)
			own, err := disk.ReadFile(q.mem, name(0), 1<<20)
			if err != nil || disk.WriteFileSynced(q.mem, name(0), change(own, older)) != nil || disk.WriteFileSynced(q.mem, name(7), older) != nil {
				t.Fatal(err)
			}
			q.restart()
			if _, err := q.mem.Stat(name(7)); err == nil {
				t.Error("a key file without a segment is kept")
			}
			if sum := q.l.listed()[0].loadSummary(10); sum != nil && fault != "zero filter" {
				t.Errorf("accepted %+v", sum)
			}
			q.put("k99", "new")
			q.after(2 * quietLag)
			q.restart()
			q.put("k5", "new")
			if stats := q.after(2 * quietLag); stats.Superseded != 1 || stats.Segments != 1 || q.count("k5") != 1 {
				t.Errorf("%+v", stats)
			}
		})
	}
}

// TestSkippingChangesNothing compacts two logs with the same transactions. One of them never has key files.
func TestSkippingChangesNothing(t *testing.T) {
	var skipped, markers int64
	for seed := range longtest.Or[uint64](1, 20) {
		rng, logs := rand.New(rand.NewPCG(seed, 6)), []*quietLog{newQuietLog(t), newQuietLog(t)}
		for round := range 25 {
			appendTransactions(t, rng, logs)
			var headers [2][]batch.Header
			for i, q := range logs {
				stats, err := q.l.Clean(context.Background(), CleanOptions{UpTo: math.MaxInt64, Rules: compact.Rules{
					Now: now().Add(time.Duration(round) * 9 * time.Hour), Map: newTestMap(200), TombstonesBelow: math.MaxInt64,
					Emptied: func(batch.Header) error { return nil },
				}})
				if err != nil {
					t.Fatal(err)
				}
				skipped, markers = skipped+stats.Skipped, markers+stats.Markers
				_, headers[i] = readKeyed(t, q.l)
			}
			if !slices.Equal(headers[0], headers[1]) {
				t.Fatalf("seed %d, round %d:\n%v\n%v", seed, round, headers[0], headers[1])
			}
			for _, s := range logs[1].l.listed() {
				s.summary.Store(noSummary)
			}
		}
	}
	if skipped < 20 || markers < 20 {
		t.Errorf("only %d segments were skipped, and %d markers removed", skipped, markers)
	}
}

// appendTransactions appends the same random batches and markers of three producers to all logs, in small segments.
func appendTransactions(t *testing.T, rng *rand.Rand, logs []*quietLog) {
	for range 8 {
		h := batch.Header{ProducerID: rng.Int64N(3), Attributes: batch.AttributeTransactional}
		r := keyedRecord{timestamp: testEpochTime, key: fmt.Sprint(rng.IntN(40)), value: "v", tombstone: rng.IntN(5) == 0}
		if rng.IntN(3) == 0 {
			h.Attributes |= batch.AttributeControl
			r.key, r.value, r.tombstone = "\x00\x00\x00\x01", "\x00\x00\x00\x00\x00\x00", false
		}
		for _, q := range logs {
			q.cfg.SegmentBytes = 300
			mustAppend(t, q.l, keyedBatch(t, batch.CodecNone, h, []keyedRecord{r}))
		}
	}
}
