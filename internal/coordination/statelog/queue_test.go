package statelog

import (
	"errors"
	"slices"
	"testing"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
)

// TestQueue checks that the queue applies items with their checkpoint, skips those of deleted partitions, and applies
// nothing after a failure.
func TestQueue(t *testing.T) {
	w := openTopic(t, 3)
	shards := make([]*Shard, 3)
	for i := range shards {
		shards[i] = &Shard{Index: int32(i), P: must(w.partition(int32(i)))}
	}
	kept, gone, bad := shards[0], shards[1], shards[2]
	refused, failures := errors.New("refused"), []error(nil)
	var put, done, lost []int32
	q := NewQueue(QueueOptions[*Record]{
		Store: w.store,
		Put: func(_ *coldstate.Batch, r *Record) error {
			if r.Shard == bad {
				return refused
			}
			put = append(put, r.Shard.Index)
			return nil
		},
		Done: func(r *Record, failed bool) {
			if failed {
				lost = append(lost, r.Shard.Index)
			} else {
				done = append(done, r.Shard.Index)
			}
		},
		Fail: func(err error) { failures = append(failures, err) },
	})
	add := func(shards ...*Shard) {
		for _, s := range shards {
			appendTwo(t, q, s)
		}
	}
	ready := func() {
		items := q.mu.items
		q.mu.items = nil
		for _, r := range items {
			<-r.Ticket.Done()
		}
		q.take(items)
	}
	add(kept, gone)
	was := gone.P
	gone.P = nil // simulate that the topic is deleted after the append
	if q.Bytes() == 0 {
		t.Error("no bytes are pending")
	}
	ready()
	gone.P = was
	add(kept, bad)
	ready()
	add(kept, bad)
	ready()
	if !slices.Equal(put, []int32{0, 0}) || !slices.Equal(done, []int32{0, 1}) || !slices.Equal(lost, []int32{0, 2, 0, 2}) || !slices.Equal(failures, []error{refused}) {
		t.Errorf("put %v, done %v, lost %v, failures %v", put, done, lost, failures)
	}
	if at, _, err := w.store.Checkpoint(kept.P.Num()); at.Offset != 2 || err != nil {
		t.Errorf("the view is complete up to %d, want 2; %v", at.Offset, err)
	}
	if at, known, err := w.store.Checkpoint(was.Num()); known || err != nil {
		t.Errorf("a partition that is gone has the position %+v; %v", at, err)
	}
	go q.Run()
	q.Close()
	if n := q.Bytes(); n != 0 {
		t.Errorf("%d bytes are still pending", n)
	}
	w.close(t)
}

// appendTwo appends a batch of two records.
func appendTwo(t *testing.T, q *Queue[*Record], s *Shard) {
	t.Helper()
	s.Lock()
	defer s.Unlock()
	h := batch.Header{ProducerID: batch.NoProducerID, ProducerEpoch: -1, BaseSequence: batch.NoSequence}
	records := []batch.Record{{Key: []byte("a")}, {Key: []byte("b")}}
	if err := q.AppendLocked(t.Context(), s, h, records, partition.AppendOptions{AcksAll: true, Hurry: true, Now: time.Now()}, new(Record)); err != nil {
		t.Fatal(err)
	}
}
