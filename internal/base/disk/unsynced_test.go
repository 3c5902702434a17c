package disk

import "testing"

// TestUnsynced checks that written data is readable, but does not survive a power loss.
func TestUnsynced(t *testing.T) {
	m := NewMem()
	y := NewUnsynced(m)
	check(t, WriteFileAtomic(y, "/file", []byte("content")))
	check(t, y.SyncFS("/"))
	if got := string(content(t, y, "/file")); got != "content" {
		t.Errorf("read %q", got)
	}
	if names, err := m.CrashClone(0, 1).List("/"); err != nil || len(names) > 0 {
		t.Errorf("after a power loss: %q, %v", names, err)
	}
}
