package seglog

import (
	"fmt"
	"sync"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
)

// dyingLog is a log on a failing disk. It tracks the appends that were acknowledged as durable.
type dyingLog struct {
	*Log
	durable int64 // end offset of the last acknowledged append
}

// appendUntilFailure appends batches one at a time, and stops at the first error. They are small enough to go through
// the journal.
func (l *dyingLog) appendUntilFailure(t *testing.T, mem *disk.Mem, appends int) {
	for i := range appends {
		base, ticket, err := l.Append(mkBatch(t, 1, testEpochTime, 20, int64(i)), AppendOptions{Hurry: true, AcksAll: i%2 == 0, Now: now()})
		if err == nil {
			<-ticket.Done()
			err = ticket.Err()
		}
		if err != nil {
			mem.Note("%s: append %d failed: %v", l.name, i, err)
			return
		}
		mem.Note("%s: append %d is durable at offset %d", l.name, i, base)
		l.durable = base + 1
	}
}

// TestConcurrentFsyncFailures fails all fsyncs from some point on, in both the committer and the background flusher.
// The second failure arrives while the first is taking the store offline, and must not be mistaken for a success.
func TestConcurrentFsyncFailures(t *testing.T) {
	t.Parallel()
	for at := range longtest.Or[int64](120, 2000) {
		mem, faults := disk.NewMem(), disk.NewFaults()
		s := openStore(t, disk.NewFaulty(mem, faults))
		logs := make([]*dyingLog, 4)
		for i := range logs {
			logs[i] = &dyingLog{Log: openLog(t, s, OpenOptions{Name: fmt.Sprint("t-", i)})}
		}
		faults.Add(disk.Fault{At: at % 40, Times: disk.Forever, Ops: disk.OpSync | disk.OpSyncDir | disk.OpSyncFS})
		var wg sync.WaitGroup
		for _, l := range logs {
			wg.Go(func() { l.appendUntilFailure(t, mem, 40) })
		}
		wg.Wait()
		left := mem.CrashClone(0, at)
		_ = s.Close() // Close would only return the injected error again

		s = openStore(t, left)
		for _, l := range logs {
			if end := openLog(t, s, OpenOptions{Name: l.name}).End(); end < l.durable {
				t.Fatalf("fsyncs fail from number %d on: %s ends at %d after a power loss, appends up to %d were acknowledged", at%40, l.name, end, l.durable)
			}
		}
		closeStore(t, s)
	}
}
