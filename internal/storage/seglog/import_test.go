package seglog

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// importAt imports a batch of 511 bytes at each offset, without a commit. The second batch of a segment thus has only
// the first byte of its base offset in the first sector, the third has two bytes in the second, and so on.
func importAt(t *testing.T, l *Log, offsets ...int64) error {
	t.Helper()
	var batches []batch.Batch
	for _, offset := range offsets {
		h := batch.Header{BaseOffset: offset, ProducerID: batch.NoProducerID}
		data, _ := batch.Build(nil, h, batch.CodecNone, []batch.Record{{Value: bytes.Repeat([]byte{1}, 441)}})
		b, err := batch.Parse(data)
		if err != nil || b.Size() != 511 {
			t.Fatal(b.Size(), err)
		}
		batches = append(batches, b)
	}
	return l.Import(batches, 1000, func(int) {})
}

// TestPowerLossLeavesAPrefixOfACopy checks that neither the lost end of a segment nor a torn base offset passes as a
// hole.
func TestPowerLossLeavesAPrefixOfACopy(t *testing.T) {
	for segmentBytes, offsets := range map[int64][]int64{
		1100:    {2, 4, 6, 8, 10, 12},
		1 << 20: {1, 2, 3, 4, 5, 6, 7, 0x1f0},
	} {
		synctest.Test(t, func(t *testing.T) {
			mem, cfg := disk.NewMem(), DefaultConfig()
			cfg.SegmentBytes = segmentBytes
			s := openTickingStoreWith(t, mem, -1)
			defer closeStore(t, s)
			l := openLog(t, s, OpenOptions{Config: cfg})
			for _, offset := range offsets {
				if offset > 0xff { // so that the sector has a durable version without this batch
					<-l.PendingTicket().Done()
				}
				if err := importAt(t, l, offset); err != nil {
					t.Fatal(err)
				}
			}
			for seed := range int64(200) {
				s := openTickingStoreWith(t, mem.CrashClone(0.85, seed), -1)
				_, err := s.OpenLog(OpenOptions{Name: l.name, Config: cfg, Unclean: true, Replay: wantOffsets(t, offsets)})
				if closeStore(t, s); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func wantOffsets(t *testing.T, offsets []int64) func(batch.Header) error {
	return func(h batch.Header) error {
		if h.BaseOffset != offsets[0] {
			t.Errorf("recovered a batch at %d, want %d", h.BaseOffset, offsets[0])
		}
		offsets = offsets[1:]
		return nil
	}
}

// TestBoundOfHolesIsSyncedAfterAKill kills the broker between the rename of the start file and its directory's fsync.
func TestBoundOfHolesIsSyncedAfterAKill(t *testing.T) {
	mem, faults := disk.NewMem(), disk.NewFaults()
	s := openStore(t, disk.NewFaulty(mem, faults))
	l := openLog(t, s, OpenOptions{})
	faults.Add(disk.Fault{Kind: disk.FaultCrash, Ops: disk.OpSyncDir, Path: l.name})
	wantErr(t, importAt(t, l, 5), disk.ErrCrashed)
	_ = s.Close()
	mem = mem.KillClone()
	s = openStore(t, mem)
	defer closeStore(t, s)
	l = openLog(t, s, OpenOptions{Unclean: true})
	if start, err := logfile.ReadStart(mem.CrashClone(0, 0), l.path(logfile.StartFileName)); start.Sparse != 1000 {
		t.Fatalf("after a power loss: %+v, %v", start, err)
	}
}

// TestTakeoverOfACopyStartsAtTheCheckpoint also checks that only a hole raises the version of the start file.
func TestTakeoverOfACopyStartsAtTheCheckpoint(t *testing.T) {
	fs, cfg := &volumeFS{FS: disk.NewMem()}, DefaultConfig()
	s := openStoreWith(t, fs, -1)
	l := openLog(t, s, OpenOptions{Config: cfg})
	offsets := make([]int64, 200)
	for i := range offsets {
		offsets[i] = int64(i)
	}
	if err := errors.Join(importAt(t, l, offsets...), l.sync()); err != nil || l.sparse.Load() != 0 {
		t.Fatal(l.sparse.Load(), err)
	}
	if n := fs.segmentWrites.Load(); n != 1 {
		t.Errorf("%d writes, want 1", n)
	}
	checkpoint := l.Position()
	if err := importAt(t, l, 210); err != nil {
		t.Fatal(err)
	}
	closeStore(t, s)
	s = openStoreWith(t, fs, -1)
	defer closeStore(t, s)
	l = openLog(t, s, OpenOptions{Config: cfg, Unclean: true, Checkpoint: checkpoint, HasCheckpoint: true})
	if read := fs.segmentBytesRead.Load(); l.End() != 211 || read > checkpoint.Position/2 {
		t.Errorf("the log ends at %d after reading %d bytes", l.End(), read)
	}
}

// TestRecoveredEpochSurvivesASecondCrash kills the broker when an epoch's first batch is only in its segment. The next
// run commits another batch of that epoch to the journal, which must not then pass as the first.
func TestRecoveredEpochSurvivesASecondCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		open := func(epoch int32) (*Store, *Log) {
			s := openTickingStore(t, mem)
			return s, openLog(t, s, OpenOptions{Config: DefaultConfig(), Unclean: true, LeaderEpoch: epoch})
		}
		s, l := open(1)
		fill(t, l, 1)
		closeStore(t, s)

		s, l = open(2)
		first, _, err := l.Append(mkBatch(t, 1, testEpochTime, 10, 0), AppendOptions{Now: now()})
		if err != nil {
			t.Fatal(err)
		}
		mem = mem.KillClone()
		closeStore(t, s)

		s, l = open(2)
		fill(t, l, 1)
		mem = mem.CrashClone(0, 0)
		closeStore(t, s)

		s, l = open(3)
		defer closeStore(t, s)
		if _, end := l.EpochEnd(1); end != first {
			t.Errorf("epoch 1 ends at %d, want %d", end, first)
		}
	})
}
