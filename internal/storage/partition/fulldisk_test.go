package partition

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/seglog"
)

// TestRetriesOnAFullDisk checks that duplicates are still recognised on a full disk. A new batch fails with
// ErrDiskFull, and so does its successor, which must not be reported as out of order.
func TestRetriesOnAFullDisk(t *testing.T) {
	faults := disk.NewFaults()
	s := newStack(t, disk.NewFaulty(disk.NewMem(), faults))
	p := s.partition(Options{Num: 1})
	mustAppend(t, p, 7, 0, 1)
	faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpWrite | disk.OpCreate, Times: disk.Forever})
	// The disk is full for the journal too, so this batch is accepted but cannot become durable yet.
	waits, err := p.Append(t.Context(), parsed(t, 7, 1, 1), AppendOptions{AcksAll: true, Hurry: true, Now: time.Unix(1, 0)})
	if err != nil {
		t.Fatal(err)
	}
	for s.logs.Writable() == nil {
		runtime.Gosched()
	}
	if a, err := p.Append(t.Context(), parsed(t, 7, 0, 1), AppendOptions{AcksAll: true, Hurry: true, Now: time.Unix(1, 0)}); err != nil || !a.Duplicate || a.BaseOffset != 0 {
		t.Errorf("stored: %+v, %v", a, err)
	}
	again, err := p.Append(t.Context(), parsed(t, 7, 1, 1), AppendOptions{AcksAll: true, Hurry: true, Now: time.Unix(1, 0)})
	if err != nil || !again.Duplicate || again.Ticket != waits.Ticket {
		t.Errorf("appended and not durable: %+v, %v", again, err)
	}
	for sequence := range int32(2) {
		if _, err := p.Append(t.Context(), parsed(t, 7, 2+sequence, 1), AppendOptions{AcksAll: true, Hurry: true, Now: time.Unix(1, 0)}); !errors.Is(err, seglog.ErrDiskFull) {
			t.Errorf("new batch %d: %v", sequence, err)
		}
	}
	faults.Clear()
	<-waits.Ticket.Done()
	if err := waits.Ticket.Err(); err != nil {
		t.Fatal(err)
	}
	if a := mustAppend(t, p, 7, 2, 1); a.BaseOffset != 2 {
		t.Errorf("%+v", a)
	}
	s.close(t)
}
