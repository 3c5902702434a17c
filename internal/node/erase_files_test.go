package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/disk"
)

// TestErasedBeforeNeedsEveryDirectory checks that the time does not advance while a directory may hide deleted records.
func TestErasedBeforeNeedsEveryDirectory(t *testing.T) {
	mem, faults := disk.NewMem(), disk.NewFaults()
	n := start(t, mem, "log.erase.deadline.ms=1000")
	for _, topic := range []string{"unreadable", "deleted"} {
		createTopic(t, n, topic, 1)
		produce(t, n, topic, "secret-of-"+topic)
	}
	stop(t, n)

	faults.Add(disk.Fault{Ops: disk.OpOpen, Path: "unreadable-0", Times: disk.Forever})
	n = start(t, disk.NewFaulty(mem, faults), "log.erase.deadline.ms=1000")
	logs := n.home.logs
	heldBackBy := func(text string) {
		t.Helper()
		poll(t, text, func() bool { return strings.Contains(logs.EraseProblem(), text) })
		if before := logs.ErasedBefore(); !before.IsZero() {
			t.Fatalf("erased before %v, despite %s", before, text)
		}
	}
	heldBackBy("load unreadable-0")

	const stray = "data/old-0.00000000000000000000000000000000-stray"
	err := mem.MkdirAll(stray)
	faults.Clear()
	heldBackBy("old-0")

	faults.Add(disk.Fault{Ops: disk.OpRename, Path: "deleted-0", Times: disk.Forever})
	_, deleteErr := kadm.NewClient(client(t, n)).DeleteTopic(t.Context(), "deleted")
	heldBackBy("topic deleted")
	if err := errors.Join(err, deleteErr, mem.Remove(stray)); err != nil {
		t.Fatal(err)
	}

	now := time.Now()
	faults.Clear()
	poll(t, "erasure", func() bool { return logs.ErasedBefore().After(now) })
	stop(t, n)
	if found := filesWith(t, mem, "data", "secret-of-deleted"); len(found) > 0 {
		t.Errorf("the deleted topic is in %v", found)
	}
}
