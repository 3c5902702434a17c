package logcheck

import (
	"slices"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// TestVisitSeesEveryBatchOnce checks that Visit gets each batch at or after the log start exactly once. A wrong
// checksum does not end the scan, but an unreadable header does.
func TestVisitSeesEveryBatchOnce(t *testing.T) {
	const afterFirstSegment = 30
	offsets := func(from, to int64) (out []int64) {
		for ; from < to; from += 3 {
			out = append(out, from)
		}
		return out
	}
	damage := func(base, at int64) func(*testing.T, *disk.Mem) {
		return func(t *testing.T, mem *disk.Mem) {
			name := logfile.SegmentName(base, logfile.LogSuffix)
			b, err := disk.ReadFile(mem, "data/t-0/"+name, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			b[at] ^= 0x11
			put(t, mem, name, b)
		}
	}
	const magicAt = 16
	for name, c := range map[string]struct {
		change  func(*testing.T, *disk.Mem)
		want    []int64
		batches int64
		healthy bool
	}{
		"as written": {func(*testing.T, *disk.Mem) {}, offsets(0, 36), 12, true},
		"a log start": {func(t *testing.T, mem *disk.Mem) {
			put(t, mem, logfile.StartFileName, logfile.EncodeStart(logfile.StartFile{Start: afterFirstSegment}))
		}, offsets(afterFirstSegment, 36), 12, true},
		"a wrong checksum": {damage(0, batch.HeaderSize+1), offsets(0, 36), 12, false},
		"a wrong header":   {damage(0, magicAt), nil, 0, false},
		"a lost log start": {func(t *testing.T, mem *disk.Mem) { put(t, mem, logfile.StartFileName, []byte("x")) }, offsets(0, 36), 12, false},
	} {
		t.Run(name, func(t *testing.T) {
			mem, _ := epochLog(t)
			c.change(t, mem)
			var seen []int64
			found, err := Log{FS: mem, Dir: "data/t-0", EpochMax: 3, Visit: func(h batch.Header) error {
				seen = append(seen, h.BaseOffset)
				return nil
			}}.Check()
			if err != nil || (len(found.Problems) == 0) != c.healthy {
				t.Fatalf("%+v, %v", found.Problems, err)
			}
			if !slices.Equal(seen, c.want) || found.Batches != c.batches {
				t.Errorf("%d batches, seen %v, want %d and %v", found.Batches, seen, c.batches, c.want)
			}
		})
	}
}
