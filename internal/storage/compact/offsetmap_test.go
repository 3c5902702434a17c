package compact

import (
	"fmt"
	"testing"
)

func TestOffsetMap(t *testing.T) {
	m := NewOffsetMap(0)
	if m.full != OffsetMapBytesMin/mapSlotBytes/16*15 || m.Bytes() > OffsetMapBytesMin {
		t.Fatalf("%d slots, %d bytes", m.full, m.Bytes())
	}
	for round := range 2 {
		want := map[string]int64{}
		var key []byte
		n := int64(0)
		for ; ; n++ {
			key = fmt.Appendf(key[:0], "%d", n*7%100_000)
			if !m.put(key, n) {
				break
			}
			want[string(key)] = n
		}
		if m.used != len(want) || m.used != m.full*9/10 || m.Bytes() > OffsetMapBytesMin {
			t.Fatalf("round %d: %d used, %d keys, %d slots, %d bytes", round, m.used, len(want), m.full, m.Bytes())
		}
		if !m.put([]byte("7"), n) {
			t.Fatal("a full map rejected an existing key")
		}
		want["7"] = n
		for k, offset := range want {
			if got, found := m.get([]byte(k)); !found || got != offset {
				t.Fatalf("%s: %d, %v, want %d", k, got, found, offset)
			}
		}
		if _, found := m.get([]byte("another")); found {
			t.Fatal("found a key that was never added")
		}
		m.clear()
		if _, found := m.get([]byte("7")); found || m.used != 0 || m.Utilization() != 0 {
			t.Fatal("not empty after clear")
		}
	}
}
