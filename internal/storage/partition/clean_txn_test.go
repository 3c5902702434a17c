package partition

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/logcheck"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/producer"
	"ottla/internal/storage/seglog"
)

// noCoordinator is a Txn.Begin that always succeeds.
func noCoordinator(context.Context) (func(), error) { return func() {}, nil }

// cleanedTxns is a compacted partition with transactions. Its fake clock is advanced to roll segments.
type cleanedTxns struct {
	t        *testing.T
	mem      *disk.Mem
	s        *stack
	p        *Partition
	clock    time.Time
	settings *Settings
	next     map[int64]int32 // next sequence number, by producer id
	sweeps   int64
}

func newCleanedTxns(t *testing.T, deleteRetention time.Duration) *cleanedTxns {
	log := seglog.DefaultConfig()
	log.Compact, log.MinDirtyRatio, log.DeleteRetentionMillis = true, 0, deleteRetention.Milliseconds()
	c := &cleanedTxns{t: t, mem: disk.NewMem(), clock: time.Now(), next: map[int64]int32{}, settings: &Settings{Log: log, Rules: batch.Rules{
		MaxBytes: 1 << 20, TimestampBeforeMax: -1, TimestampAfterMax: -1, CompressionType: "producer", RequireKey: true,
	}}}
	c.start()
	t.Cleanup(func() { c.s.close(t) })
	return c
}

func (c *cleanedTxns) start() {
	c.s = newStack(c.t, c.mem)
	c.p = c.s.partition(Options{Num: 1, Settings: c.settings})
}

// restart reopens the partition. If lost is set, it first deletes the cold store, so that the producer state is rebuilt
// from the log.
func (c *cleanedTxns) restart(lost bool) {
	c.t.Helper()
	c.s.close(c.t)
	if problems, err := logcheck.Check(c.mem, "/d/t-0"); err != nil || len(problems) > 0 {
		c.t.Fatal(problems, err)
	}
	if lost {
		if err := c.mem.RemoveAll("/d/cold"); err != nil {
			c.t.Fatal(err)
		}
	}
	c.start()
}

// put writes a record within a transaction.
func (c *cleanedTxns) put(pid int64, epoch int16, key, value string) {
	c.t.Helper()
	if err := c.send(pid, epoch, c.next[pid], key, value); err != nil {
		c.t.Fatal(err)
	}
	c.next[pid]++
}

func (c *cleanedTxns) send(pid int64, epoch int16, sequence int32, key, value string) error {
	c.t.Helper()
	h := batch.Header{ProducerID: pid, ProducerEpoch: epoch, BaseSequence: sequence, LeaderEpoch: -1, Attributes: batch.AttributeTransactional}
	raw, err := batch.Build(nil, h, 0, []batch.Record{{Timestamp: 1, Key: []byte(key), Value: []byte(value)}})
	if err != nil {
		c.t.Fatal(err)
	}
	b, err := batch.Parse(raw)
	if err != nil {
		c.t.Fatal(err)
	}
	a, err := c.p.Append(c.t.Context(), b, AppendOptions{AcksAll: true, Hurry: true, Now: c.clock, Txn: Txn{Begin: noCoordinator}})
	<-a.Ticket.Done()
	return err
}

// clean rolls the active segment and compacts the log up to the last stable offset.
func (c *cleanedTxns) clean() seglog.CleanStats {
	c.t.Helper()
	c.clock = c.clock.AddDate(0, 1, 0)
	if _, _, err := c.p.Cleanable(c.t.Context(), c.clock); err != nil {
		c.t.Fatal(err)
	}
	stats, err := c.p.Clean(c.t.Context(), c.clock, CleanTools{Map: compact.NewOffsetMap(0)})
	if err != nil {
		c.t.Fatal(err)
	}
	return stats
}

// dirty writes a filler record, so that there is something to compact.
func (c *cleanedTxns) dirty() {
	c.t.Helper()
	a, err := c.p.Append(c.t.Context(), keyedBatch(c.t, "dirty", []byte("v")), AppendOptions{AcksAll: true, Hurry: true, Now: c.clock})
	if err != nil {
		c.t.Fatal(err)
	}
	<-a.Ticket.Done()
}

// committed returns the last value of each key, as a read_committed consumer sees it. Like such a consumer, it skips an
// aborted producer's batches until it reads the abort marker's record.
func (c *cleanedTxns) committed() map[string]string {
	c.t.Helper()
	s, err := c.p.State(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	values := map[string]string{}
	for next := s.LogStart; next < s.Stable; {
		r, aborted, err := c.p.ReadCommitted(c.t.Context(), nil, next, 1<<20, true)
		if err != nil {
			c.t.Fatal(err)
		}
		if len(r.Data) == 0 {
			break
		}
		leaveOut := map[int64]bool{}
		for data := r.Data; len(data) > 0; {
			b, err := batch.Parse(data)
			if err != nil {
				c.t.Fatal(err)
			}
			data = data[b.Size():]
			h := b.Header()
			next = h.LastOffset() + 1
			for _, a := range aborted {
				if a.First <= h.LastOffset() && h.BaseOffset <= a.Last {
					leaveOut[a.PID] = true
				}
			}
			if h.Control() {
				if m, found, err := b.Marker(); err != nil || found && !m.Commit {
					delete(leaveOut, h.ProducerID)
				}
				continue
			}
			if h.Transactional() && leaveOut[h.ProducerID] {
				continue
			}
			if err := b.Records(func(r batch.Record) error { values[string(r.Key)] = string(r.Value); return nil }); err != nil {
				c.t.Fatal(err)
			}
		}
	}
	return values
}

func (c *cleanedTxns) expect(want map[string]string) {
	c.t.Helper()
	if got := c.committed(); !maps.Equal(got, want) {
		c.t.Fatalf("got %v, want %v", got, want)
	}
}

// TestAbortedSupersedesNothing checks that compaction removes an aborted record, and keeps the earlier committed record
// with the same key.
func TestAbortedSupersedesNothing(t *testing.T) {
	for _, lost := range []bool{false, true} {
		t.Run(fmt.Sprintf("store lost %v", lost), func(t *testing.T) {
			c := newCleanedTxns(t, time.Hour)
			c.put(5001, 0, "key", "committed")
			c.put(5001, 0, "other", "old")
			mustEnd(t, c.p, 5001, 0, true)
			c.put(5002, 0, "key", "aborted")
			c.put(5003, 0, "other", "new") // interleaved with the aborted transaction
			c.put(5002, 0, "only", "aborted")
			mustEnd(t, c.p, 5002, 0, false)
			mustEnd(t, c.p, 5003, 0, true)
			c.put(5002, 0, "later", "committed")
			mustEnd(t, c.p, 5002, 0, true)
			want := map[string]string{"key": "committed", "other": "new", "later": "committed"}
			c.expect(want)
			c.restart(lost)
			if stats := c.clean(); stats.Aborted != 2 || stats.Superseded != 1 {
				t.Fatalf("%+v, want 2 aborted records and 1 superseded", stats)
			}
			c.expect(want)
			c.dirty()
			want["dirty"] = "v"
			if stats := c.clean(); stats.Aborted != 0 || stats.Superseded != 0 {
				t.Fatalf("%+v of the second cleaning, want nothing", stats)
			}
			c.restart(lost)
			c.expect(want)
		})
	}
}

// TestCleanUpToOpenTransaction checks that compaction stops at the first batch of an open transaction, and that records
// that may still be aborted do not supersede earlier ones.
func TestCleanUpToOpenTransaction(t *testing.T) {
	c := newCleanedTxns(t, time.Hour)
	c.dirty()
	c.dirty()
	if stats := c.clean(); stats.Superseded != 1 {
		t.Fatalf("%+v, want 1 record superseded", stats)
	}
	c.put(5001, 0, "dirty", "aborted")
	c.dirty()
	if stats := c.clean(); stats.Superseded != 0 || stats.Aborted != 0 {
		t.Fatalf("%+v while the transaction is open, want nothing", stats)
	}
	mustEnd(t, c.p, 5001, 0, false)
	if stats := c.clean(); stats.Superseded != 1 || stats.Aborted != 1 {
		t.Fatalf("%+v after its end, want 1 record superseded and 1 aborted", stats)
	}
	c.expect(map[string]string{"dirty": "v"})
}

// markers counts a producer's control batches with and without a record.
func (c *cleanedTxns) markers(pid int64) (full, empty int) {
	c.t.Helper()
	s, err := c.p.State(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	_, err = c.p.Walk(c.t.Context(), s.LogStart, s.HighWatermark, func(b batch.Batch) error {
		switch h := b.Header(); {
		case !h.Control() || h.ProducerID != pid:
		case h.RecordCount == 0:
			empty++
		default:
			full++
		}
		return nil
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return full, empty
}

// TestMarkersAreRemoved checks that a marker is kept while its transaction has batches, and then for
// delete.retention.ms. The header of a producer's last marker remains, so that a rebuild of the cold store finds the
// epoch. An aborted transaction is deleted from the cold store before its marker is removed.
func TestMarkersAreRemoved(t *testing.T) {
	for _, commit := range []bool{true, false} {
		t.Run(fmt.Sprintf("commit %v", commit), func(t *testing.T) {
			// delete.retention.ms is 40 days, and the test compacts once a month. So after one compaction sets a
			// marker's delete horizon, the next keeps the marker, and the one after that may remove it.
			c := newCleanedTxns(t, 40*24*time.Hour)
			const pid = 5001
			c.put(pid, 0, "key", "old")
			mustEnd(t, c.p, pid, 1, commit) // each transaction bumps the epoch
			c.next[pid] = 0
			c.put(pid, 1, "key", "old too")
			mustEnd(t, c.p, pid, 2, commit)
			c.next[pid] = 0
			known := func(want int) {
				t.Helper()
				s, err := c.p.State(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if got, err := c.p.prod.Aborted(0, s.End); err != nil || len(got) != want {
					t.Fatalf("known of aborted transactions: %v, %v, want %d", got, err, want)
				}
			}
			for i, want := range []struct{ full, empty, aborted int }{
				{2, 0, map[bool]int{false: 2}[commit]}, // the records are removed
				{2, 0, 0},                              // the markers get their delete horizon
				{2, 0, 0},                              // the horizon has not passed yet
				{0, 1, 0},
				{0, 1, 0},
			} {
				a, err := c.p.Append(t.Context(), keyedBatch(t, "key", []byte("new")), AppendOptions{AcksAll: true, Hurry: true, Now: c.clock})
				if err != nil {
					t.Fatal(err)
				}
				<-a.Ticket.Done()
				c.clean()
				known(want.aborted)
				if full, empty := c.markers(pid); full != want.full || empty != want.empty {
					t.Fatalf("cleaning %d: %d markers and %d without a record, want %d and %d", i, full, empty, want.full, want.empty)
				}
				c.expect(map[string]string{"key": "new"})
			}
			c.restart(true)
			c.expect(map[string]string{"key": "new"})
			if err := c.send(pid, 1, 0, "key", "late"); !errors.Is(err, producer.ErrInvalidProducerEpoch) {
				t.Errorf("the epoch before the marker's: %v", err)
			}
			if err := c.send(pid, 2, 1, "key", "early"); !errors.Is(err, producer.ErrOutOfOrderSequence) {
				t.Errorf("sequence 1 in the marker's epoch: %v", err)
			}
			c.next[pid] = 0
			c.put(pid, 2, "key", "next")
		})
	}
}

// audit compares the producer entries in the cold store with the log, as ottla check does.
func (c *cleanedTxns) audit() {
	c.t.Helper()
	s, err := c.p.State(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	if err := c.p.Settle(s.HighWatermark); err != nil {
		c.t.Fatal(err)
	}
	scratch, err := coldstate.Open(coldstate.Options{FS: disk.NewMem(), Dir: "/scratch", MemoryBytes: 1 << 20, Metrics: metrics.New().Cold})
	if err != nil {
		c.t.Fatal(err)
	}
	defer scratch.Close()
	checkpoint, _, err := c.s.cold.Checkpoint(c.p.Num())
	if err != nil {
		c.t.Fatal(err)
	}
	a := pidstore.NewAudit(c.s.cold, scratch)
	defer a.Close()
	_, err = c.p.Walk(c.t.Context(), s.LogStart, s.HighWatermark, func(b batch.Batch) error {
		h := b.Header()
		in := producer.IncomingOf(h)
		if h.Control() {
			in.Marker = producer.Commit
		}
		return a.Batch(c.p.Num(), h.ProducerID, in, producer.StoredOf(h))
	})
	if err != nil {
		c.t.Fatal(err)
	}
	log := pidstore.Span{Start: s.LogStart, Compacted: c.p.log.Load().CleanedUpTo(), Checkpoint: checkpoint.Offset}
	if _, err := a.Compare(c.p.Num(), log, func(pid int64, problem string) error { return fmt.Errorf("producer %d: %s", pid, problem) }); err != nil {
		c.t.Fatal(err)
	}
}

// idle advances the time until the producers have expired.
func (c *cleanedTxns) idle() {
	for range 2 * 86_400 / 10 {
		c.sweeps++
		c.s.pids.Sweep(time.Unix(c.sweeps*10, 0))
	}
}

// TestAuditOfCleanedTransactions checks that the audit finds no problems with transactional producers in a compacted
// log, including expired producers that still have old batches in it.
func TestAuditOfCleanedTransactions(t *testing.T) {
	for _, bump := range []int16{0, 1} {
		c := newCleanedTxns(t, 0)
		for round := range int16(8) {
			for i := range int16(4) {
				pid := int64(5001 + i)
				if i >= 2 && round > 2 {
					continue // these producers have gone idle
				}
				c.put(pid, round*bump, "key", "v")
				c.put(pid, round*bump, fmt.Sprint("of ", pid, " in ", round/7), "v")
				mustEnd(t, c.p, pid, (round+1)*bump, i%2 == 0)
				if bump > 0 {
					c.next[pid] = 0
				}
			}
			c.dirty()
			c.clean()
			c.audit()
			if round == 4 {
				c.idle()
			}
		}
		before := c.committed()
		c.restart(true)
		c.expect(before)
		c.audit()
		for range 5 {
			c.dirty()
			c.clean()
			c.idle()
			c.audit()
		}
		c.expect(before)
	}
}
