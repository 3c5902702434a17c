package seglog

import (
	"context"
	"math"
	"runtime"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/logfile"
)

// TestRetentionSkipsBlockedCompaction checks that retention does not wait for a compaction that is waiting for disk
// space. Retention visits logs one at a time, and may free that space in the next log.
func TestRetentionSkipsBlockedCompaction(t *testing.T) {
	mem, faults := disk.NewMem(), disk.NewFaults()
	s := openStoreWith(t, disk.NewFaulty(mem, faults), -1)
	l := openLog(t, s, OpenOptions{Name: "t-0", Config: cleanConfig(), Unclean: true})
	for i := range 60 {
		mustAppend(t, l, keyedBatch(t, 0, plainHeader(), []keyedRecord{{timestamp: testEpochTime, key: "k", value: string(make([]byte, 100+i))}}))
	}
	faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpRename, Path: logfile.SegmentName(0, logfile.LogSuffix), Times: disk.Forever})
	cleaned := make(chan error)
	go func() {
		_, err := l.Clean(context.Background(), CleanOptions{Rules: compact.Rules{Now: now(), Map: newTestMap(0), TombstonesBelow: math.MaxInt64}, UpTo: math.MaxInt64})
		cleaned <- err
	}()
	for faults.Fired() == 0 {
		runtime.Gosched()
	}
	retained := make(chan error, 1)
	go func() {
		_, err := l.Retain(now())
		retained <- err
	}()
	select {
	case err := <-retained:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("retention waits for the cleaning")
	}
	faults.Clear()
	if err := <-cleaned; err != nil {
		t.Error(err)
	}
	closeStore(t, s)
}
