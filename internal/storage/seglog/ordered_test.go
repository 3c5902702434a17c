package seglog

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/logfile"
)

// volumeFS makes a file system look like a cluster's volume. It counts the operations that would cause a commit or a
// download on a real one.
type volumeFS struct {
	disk.FS
	syncs, segmentBytesRead, segmentWrites atomic.Int64
}

type volumeFile struct {
	disk.File
	fs      *volumeFS
	segment bool
}

func (*volumeFS) Ordered() bool { return true }

func (*volumeFS) LocateDamage(name string, _, _ int64) string { return "object/" + filepath.Base(name) }

func (v *volumeFS) SyncDir(string) error { v.syncs.Add(1); return nil }
func (v *volumeFS) SyncFS(string) error  { v.syncs.Add(1); return nil }

func (v *volumeFS) wrap(name string, f disk.File, err error) (disk.File, error) {
	if err != nil {
		return nil, err
	}
	return &volumeFile{f, v, strings.HasSuffix(name, logfile.LogSuffix)}, nil
}

func (v *volumeFS) Create(name string) (disk.File, error) {
	f, err := v.FS.Create(name)
	return v.wrap(name, f, err)
}

func (v *volumeFS) OpenReadWrite(name string, create bool) (disk.File, error) {
	f, err := v.FS.OpenReadWrite(name, create)
	return v.wrap(name, f, err)
}

func (f *volumeFile) Sync() error { f.fs.syncs.Add(1); return nil }

func (f *volumeFile) ReadAt(p []byte, at int64) (int, error) {
	if f.segment {
		f.fs.segmentBytesRead.Add(int64(len(p)))
	}
	return f.File.ReadAt(p, at)
}

func (f *volumeFile) WriteAt(p []byte, at int64) (int, error) {
	if f.segment {
		f.fs.segmentWrites.Add(1)
	}
	return f.File.WriteAt(p, at)
}

// killedVolume returns the disk of a killed broker, with a log of 20 batches in several segments. It also returns the
// position after the 18th batch.
func killedVolume(t *testing.T) (*disk.Mem, Position) {
	t.Helper()
	mem, left := disk.NewMem(), disk.NewMem()
	s := openStoreWith(t, &volumeFS{FS: mem}, -1)
	l := openLog(t, s, OpenOptions{TopicID: [16]byte{1}})
	fill(t, l, 18)
	checkpoint := l.Position()
	fill(t, l, 2)
	// Omit the log-start-offset file, as if the broker was killed before writing it in the background.
	noStart := func(path string) bool { return strings.Contains(path, logfile.StartFileName) }
	if err := disk.CopyTree(left, "data", mem, "data", noStart); err != nil {
		t.Fatal(err)
	}
	closeStore(t, s)
	return left, checkpoint
}

// logFiles returns the content of the files of the log.
func logFiles(t *testing.T, mem *disk.Mem) map[string]string {
	t.Helper()
	names, err := mem.List("data/t-0")
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, name := range names {
		b, err := disk.ReadFile(mem, "data/t-0/"+name, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		out[name] = string(b)
	}
	return out
}

func TestRecoveryOnAVolumeChangesNothing(t *testing.T) {
	for _, hasCheckpoint := range []bool{false, true} {
		t.Run(fmt.Sprint("checkpoint=", hasCheckpoint), func(t *testing.T) {
			mem, checkpoint := killedVolume(t)
			put(t, mem, logfile.SegmentName(0, logfile.TxnIndexSuffix), nil)
			before, v := logFiles(t, mem), &volumeFS{FS: mem}
			s := openStoreWith(t, v, -1)
			defer closeStore(t, s)
			v.syncs.Store(0)
			l := openLog(t, s, OpenOptions{Unclean: true, Checkpoint: checkpoint, HasCheckpoint: hasCheckpoint})
			if syncs, writes := v.syncs.Load(), v.segmentWrites.Load(); syncs > 0 || writes > 0 || l.End() != 60 {
				t.Errorf("%d syncs, %d writes, end offset %d", syncs, writes, l.End())
			}
			if !maps.Equal(before, logFiles(t, mem)) {
				t.Error("recovery changed the files")
			}
			limit := l.SizeBytes()
			if hasCheckpoint {
				limit = 2 * (l.SizeBytes() / 10) // two batches, plus the reads that verify the checkpoint's position
			}
			// Allow two more reads of the active segment: recovery reads its first header, and the batches that its
			// index lacks. The segment is so small that each read covers all of it.
			limit += 2 * l.Position().Position
			if read := v.segmentBytesRead.Load(); read > limit {
				t.Errorf("recovery read %d bytes, want at most %d", read, limit)
			}
		})
	}
}

// TestRecoveryOnAVolumeNamesDamage flips a bit in each byte of the last segment, except in leader epochs. Recovery must
// change no file, and fail with an error that identifies the corrupt object in the object store.
func TestRecoveryOnAVolumeNamesDamage(t *testing.T) {
	mem, _ := killedVolume(t)
	whole, name := logFiles(t, mem), ""
	for n := range whole {
		if strings.HasSuffix(n, logfile.LogSuffix) {
			name = max(name, n)
		}
	}
	batchBytes := mkBatch(t, 3, 0, 20, 0).Size()
	for at := range len(whole[name]) {
		if in := at % batchBytes; in >= 12 && in < 16 {
			continue
		}
		b := []byte(whole[name])
		b[at] ^= 1
		put(t, mem, name, b)
		before := logFiles(t, mem)
		s := openStoreWith(t, &volumeFS{FS: mem}, -1)
		_, err := s.OpenLog(OpenOptions{Name: "t-0", Config: testConfig(), Unclean: true})
		wantDamage(t, err, name)
		closeStore(t, s)
		if !maps.Equal(before, logFiles(t, mem)) {
			t.Fatalf("byte %d: recovery changed the files", at)
		}
	}
}

func TestDamagedTextOnAVolume(t *testing.T) {
	for _, name := range []string{logfile.StartFileName, logfile.EpochFileName, logfile.MetadataFileName} {
		mem, _ := killedVolume(t)
		put(t, mem, name, []byte("damaged"))
		s := openStoreWith(t, &volumeFS{FS: mem}, -1)
		_, err := s.OpenLog(OpenOptions{Name: "t-0", TopicID: [16]byte{1}, Config: testConfig()})
		wantDamage(t, err, name)
		closeStore(t, s)
	}
}

func wantDamage(t *testing.T, err error, file string) {
	t.Helper()
	wantErr(t, err, disk.ErrDamaged)
	if !strings.Contains(err.Error(), "object/"+file) {
		t.Fatalf("the error does not name the object of %s: %v", file, err)
	}
}

// flipped returns a closed log of 20 batches of 3 records, in which one byte of the second batch is flipped, and a
// function that restores the byte.
func flipped(t *testing.T, at int) (mem *disk.Mem, end Position, restore func()) {
	t.Helper()
	mem = disk.NewMem()
	s := openStoreWith(t, &volumeFS{FS: mem}, -1)
	l := openLog(t, s, OpenOptions{})
	fill(t, l, 20)
	end = l.Position()
	closeStore(t, s)
	at += mkBatch(t, 3, 0, 20, 0).Size()
	restore = func() {
		f, err := mem.OpenReadWrite("data/t-0/"+firstSegment, false)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.WriteAt([]byte{logFiles(t, mem)[firstSegment][at] ^ 2}, int64(at)); err != nil {
			t.Fatal(err)
		}
	}
	restore()
	return mem, end, restore
}

var firstSegment = logfile.SegmentName(0, logfile.LogSuffix)

// TestReadsOnAVolumeNameDamage corrupts each checksummed byte of a batch in turn. Until the byte is restored, reads
// must fail with an error that identifies the corrupt object in the object store.
func TestReadsOnAVolumeNameDamage(t *testing.T) {
	for at := 17; at < mkBatch(t, 3, 0, 20, 0).Size(); at++ {
		synctest.Test(t, func(t *testing.T) {
			mem, end, restore := flipped(t, at)
			// In half of the cases, remove the indexes, to check that they are not rebuilt from corrupt batches.
			if at%2 == 0 {
				if err := logfile.RemoveIndexes(mem, "data/t-0", 0); err != nil {
					t.Fatal(err)
				}
			}
			before, v := logFiles(t, mem), &volumeFS{FS: mem}
			s := openTickingStoreWith(t, v, -1)
			defer closeStore(t, s)
			l := openLog(t, s, OpenOptions{Checkpoint: end, HasCheckpoint: true})
			if b, err := l.Read(nil, 0, 1<<20, true); err != nil || len(b) != mkBatch(t, 3, 0, 20, 0).Size() {
				t.Fatalf("byte %d: a read before the damage returned %d bytes, %v", at, len(b), err)
			}
			for _, offset := range []int64{3, 5} {
				_, err := l.Read(nil, offset, 1<<20, true)
				wantDamage(t, err, firstSegment)
			}
			_, _, err := l.OffsetForTimestamp(t.Context(), testEpochTime+4)
			wantDamage(t, err, firstSegment)
			_, err = l.Clean(t.Context(), CleanOptions{Rules: compact.Rules{Map: compact.NewOffsetMap(1 << 16), Now: now()}, UpTo: 60})
			wantDamage(t, err, firstSegment)
			read := v.segmentBytesRead.Load()
			if _, err := l.Read(nil, 3, 1<<20, true); err == nil || v.segmentBytesRead.Load() != read {
				t.Errorf("byte %d: an immediate retry read the store again: %v", at, err)
			}
			if !maps.Equal(before, logFiles(t, mem)) {
				t.Errorf("byte %d: files have changed", at)
			}
			fill(t, l, 1)
			restore()
			advance(damageRetryWait)
			if got := readAll(t, l, 1<<20); len(got) != 21 {
				t.Errorf("byte %d: %d batches after the repair", at, len(got))
			}
		})
	}
}
