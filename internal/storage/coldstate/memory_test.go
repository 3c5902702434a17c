package coldstate

import (
	"runtime"
	"testing"
)

// With one processor, Pebble's goroutine cannot close the evicted tables while the look-ups run.
func TestEvictedTablesDoNotCountAsMemoryInUse(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const tables = 12
	s := openTest(t, newTestFS(t), MemoryBytesMin)
	defer closeTest(t, s)
	for part := range uint64(tables) {
		b := s.NewBatch()
		b.Put(part+1, 0, value(part, 0, 46))
		if err := b.Commit(); err != nil {
			t.Fatal(err)
		}
		b.Close()
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	for i := range uint64(10 * tables) {
		part := i % tables
		wantGet(t, s, part+1, 0, value(part, 0, 46))
		if m := s.MemoryInUse(); m.Total() > MemoryBytesMin {
			t.Fatalf("after %d look-ups, the store reports %+v of %d bytes", i+1, m, MemoryBytesMin)
		}
	}
}
