package transactor

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/coordination/statelog"
	"ottla/internal/storage/coldstate"
)

// TestCheckpointsFollowTheLog checks that the records of a partition are applied to the cold store in log order.
// Otherwise a checkpoint could cover an unapplied record, which the next startup would skip.
func TestCheckpointsFollowTheLog(t *testing.T) {
	w, err := openWorld(disk.NewMem(), &blocks{})
	if err != nil {
		t.Fatal(err)
	}
	w.c.Close()
	w.c = New(w.c.opts)
	last := map[uint64]int64{}
	o := w.c.queueOptions()
	put := o.Put
	o.Put = func(b *coldstate.Batch, p *pending) error {
		if p.End <= last[p.P.Num()] {
			t.Errorf("partition %d: the record before %d comes after the one before %d", p.P.Num(), p.End, last[p.P.Num()])
		}
		last[p.P.Num()] = p.End
		return put(b, p)
	}
	w.c.queue = statelog.NewQueue(o)
	w.c.Start()
	var all sync.WaitGroup
	for i := range 64 {
		all.Go(func() {
			for j := range 40 {
				if _, err := w.c.Init(context.Background(), fmt.Sprintf("%d-%d", i, j), noProducer, timeoutMillis); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
	if len(last) != statePartitions {
		t.Errorf("records in %d partitions, want %d", len(last), statePartitions)
	}
}
