package disk

import (
	"strings"
	"syscall"
	"testing"
)

// TestTrace checks that a trace lists the last operations, injected faults and notes in order, and that a clone's trace
// includes those before the crash.
func TestTrace(t *testing.T) {
	m, faults := NewMem(), NewFaults(Fault{Ops: OpSync})
	f, err := NewFaulty(m, faults).Create("f")
	if err != nil {
		t.Fatal(err)
	}
	for i := range tracedMax {
		if _, err := f.WriteAt([]byte("abc"), int64(3*i)); err != nil {
			t.Fatal(err)
		}
	}
	if f.Sync() == nil {
		t.Fatal("the fault did nothing")
	}
	m.Note("response: %d", 7)
	last := "\twrite f: 3 bytes at 237\n\tfsync f: FAILED, injected: " + syscall.EIO.Error() + "\n\t-- response: 7\n"
	got := m.Trace()
	if !strings.HasSuffix(got, last) || strings.Contains(got, "create f") || strings.Count(got, "\n\t") != tracedMax {
		t.Errorf("got %s", got)
	}
	c := m.KillClone()
	if err := c.Rename("f", "g"); err != nil {
		t.Fatal(err)
	}
	if got := c.Trace(); !strings.Contains(got, last+"and after it:\n\trename f to g\n") || !strings.Contains(got, "before kill -9") {
		t.Errorf("got %s", got)
	}
}
