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
	for n := range 2 {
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
	for _, zeros := range [][2]int{{0, sectorBytes}, {0, block}, {sectorBytes, block}} {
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
