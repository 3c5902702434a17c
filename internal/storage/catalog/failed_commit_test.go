package catalog

import (
	"errors"
	"runtime"
	"testing"

	"ottla/internal/base/disk"
)

// TestNoRejectionByUnwrittenChange batches two conflicting requests into one disk write, which fails. The second
// request must not be rejected because of the conflict, since the first never took effect.
func TestNoRejectionByUnwrittenChange(t *testing.T) {
	faults := disk.NewFaults()
	c := mustOpenTest(t, disk.NewFaulty(disk.NewMem(), faults))
	if _, err := c.CreateTopic(TopicSpec{Name: "t", Partitions: 1, ReplicationFactor: 1}, false); err != nil {
		t.Fatal(err)
	}
	got := make(chan error, 2)
	c.committer.write.Lock() // simulate a commit in progress, so that both requests queue up
	for n := 1; n <= 2; n++ {
		go func() { got <- c.CreatePartitions("t", 2, nil, false) }()
		for waiting := 0; waiting < n; runtime.Gosched() {
			c.committer.queue.Lock()
			waiting = len(c.committer.queue.pending)
			c.committer.queue.Unlock()
		}
	}
	faults.Add(disk.Fault{Ops: disk.OpWrite, Kind: disk.FaultNoSpace})
	c.committer.write.Unlock()
	for range 2 {
		err := <-got
		if topic, _ := c.Topic("t"); topic.PartitionCount() == 1 && errors.Is(err, ErrInvalidPartitions) {
			t.Errorf("the topic has 1 partition, and a request for 2 is refused with: %v", err)
		}
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
}
