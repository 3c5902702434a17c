package journal

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
)

func TestEveryFlippedBitIsReported(t *testing.T) {
	b := slices.Concat(record(1, 3, 7, "a"), record(1, 3, 8, "b"), record(1, 3, 9, "c"))
	for n := range 3 {
		for bit := range 8 * (headBytes + int(EntryBytes(3, 1))) {
			b[n*block+bit/8] ^= 1 << (bit % 8)
			records, corrupt, err := decodeFile(b)
			b[n*block+bit/8] ^= 1 << (bit % 8)
			want := n
			if bit/8 == 6 || bit/8 == 7 { // unused bytes
				want = 3
			}
			if err != nil || len(records) != want || corrupt != (want < 3) {
				t.Errorf("record %d, bit %d: %d records, corrupt %v, %v", n, bit, len(records), corrupt, err)
			}
		}
	}
}

func TestTornOrErasedFirstRecord(t *testing.T) {
	for _, zeros := range [][2]int{{0, disk.SectorBytes}, {0, block}, {disk.SectorBytes, block}} {
		first := record(1, 3, 7, strings.Repeat("x", 2000))
		clear(first[zeros[0]:zeros[1]])
		followers := [][]byte{nil, record(1, 1, 2, "older generation"), record(2, 3, 8, "another run")}
		if zeros[0] == 0 {
			followers = append(followers, record(1, 3, 8, "erased"))
		}
		for i, next := range followers {
			if records, corrupt, err := decodeFile(slices.Concat(first, next)); len(records) > 0 || corrupt || err != nil {
				t.Errorf("zeros %v, follower %d: %d records, corrupt %v, %v", zeros, i, len(records), corrupt, err)
			}
		}
	}
}

func TestFlippedBitInOnlyRecord(t *testing.T) {
	data := strings.Repeat("\x00", 1100) + "end" // The zeros must not pass for an erasure.
	b := record(1, 3, 7, data)
	for bit := range 8 * (headBytes + int(EntryBytes(3, int64(len(data))))) {
		if bit/32 == 1 { // The checksum does not cover the version and the unused bytes.
			continue
		}
		b[bit/8] ^= 1 << (bit % 8)
		if _, corrupt, err := decodeFile(b); !corrupt || err != nil {
			t.Fatalf("bit %d: corrupt %v, %v", bit, corrupt, err)
		}
		if _, corrupt, err := decodeFile(append(record(1, 5, 20, "a"), b...)); corrupt || err != nil {
			t.Fatalf("bit %d of a stale record: corrupt %v, %v", bit, corrupt, err)
		}
		b[bit/8] ^= 1 << (bit % 8)
	}
}

// TestTornBlock zeroes every subset of a block's sectors, as a torn write does, or a torn erasure by an earlier
// version. The record's last sector has a single bit set.
func TestTornBlock(t *testing.T) {
	data := strings.Repeat("@", block-disk.SectorBytes+1-headBytes-int(EntryBytes(3, 0)))
	for lost := 1; lost < 1<<(block/disk.SectorBytes); lost++ {
		b := record(1, 3, 7, data)
		for i := range block / disk.SectorBytes {
			if lost>>i&1 == 1 {
				clear(b[i*disk.SectorBytes:][:disk.SectorBytes])
			}
		}
		for want, file := range [][]byte{slices.Concat(b, record(1, 3, 8, "b")), slices.Concat(record(1, 3, 6, "a"), b)} {
			if records, corrupt, err := decodeFile(file); len(records) != want || corrupt || err != nil {
				t.Fatalf("sectors %08b of record %d: %d records, corrupt %v, %v", lost, want, len(records), corrupt, err)
			}
		}
	}
}

func TestGarbledFirstRecord(t *testing.T) {
	for _, at := range []int{0, 8, 16, 28, 50} {
		b := slices.Concat(record(1, 3, 7, "a"), record(1, 3, 8, "b"))
		copy(b[at:], "junk")
		if _, corrupt, err := decodeFile(b); !corrupt || err != nil {
			t.Errorf("byte %d: corrupt %v, %v", at, corrupt, err)
		}
	}
}

func TestMissingFile(t *testing.T) {
	for want, other := range map[bool][]byte{false: make([]byte, block), true: record(1, 2, 7, "a")} {
		mem := disk.NewMem()
		if err := errors.Join(mem.MkdirAll("d"), disk.WriteFileSynced(mem, "d/"+Names[0], other)); err != nil {
			t.Fatal(err)
		}
		if _, corrupt, err := Read(mem, "d"); corrupt != want || err != nil {
			t.Errorf("corrupt %v, expected %v, %v", corrupt, want, err)
		}
	}
}

type unwritableFile struct {
	disk.File
	err error
}

func (f unwritableFile) WriteAt([]byte, int64) (int, error) { return 0, f.err }

func TestWarningAfterFullDisk(t *testing.T) {
	var out bytes.Buffer
	w := New(Options{Metrics: metrics.New().Log, Logger: slog.New(slog.NewTextHandler(&out, nil))})
	for want, cause := range []error{syscall.ENOSPC, syscall.EIO} {
		err := w.write(unwritableFile{err: cause}, new(disk.File), nil, 0)
		if !errors.Is(err, ErrRejected) || strings.Count(out.String(), "WARN") != want {
			t.Errorf("%v: got %v and the log %q", cause, err, &out)
		}
	}
}
