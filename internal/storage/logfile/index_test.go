package logfile

import (
	"testing"

	"ottla/internal/base/disk"
)

func TestSearchIndexAgainstLinear(t *testing.T) {
	for _, n := range []int{0, 1, 2, 255, 256, 257, 511, 512, 513, 5000} {
		mem := disk.NewMem()
		entries := make([]OffsetEntry, n)
		for i := range entries {
			entries[i] = OffsetEntry{uint32(3*i + 1), uint32(7 * i)}
		}
		if err := disk.WriteFileAtomic(mem, "x", EncodeOffsets(entries)); err != nil {
			t.Fatal(err)
		}
		f, err := mem.Open("x")
		if err != nil {
			t.Fatal(err)
		}
		for rel := uint32(0); rel < uint32(3*n+5); rel++ {
			var want OffsetEntry
			found := false
			if i := (int(rel) - 1) / 3; rel >= 1 && n > 0 {
				want, found = entries[min(i, n-1)], true
			}
			b, ok, err := SearchIndex(f, n, OffsetEntryBytes, func(b []byte) bool { return DecodeOffsetEntry(b).Rel <= rel })
			if err != nil || ok != found || ok && DecodeOffsetEntry(b) != want {
				t.Fatalf("n %d, rel %d: %v %v %v, expected %v %v", n, rel, b, ok, err, want, found)
			}
		}
	}
}
