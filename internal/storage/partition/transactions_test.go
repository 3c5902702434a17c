package partition

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/producer"
)

// txnBatch returns a transactional batch with one record.
func txnBatch(t testing.TB, pid int64, epoch int16, sequence int32) batch.Batch {
	t.Helper()
	h := batch.Header{ProducerID: pid, ProducerEpoch: epoch, BaseSequence: sequence, LeaderEpoch: -1, Attributes: batch.AttributeTransactional}
	raw, err := batch.Build(nil, h, 0, []batch.Record{{Value: []byte("v")}})
	if err != nil {
		t.Fatal(err)
	}
	b, err := batch.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func mustAppendTxn(t *testing.T, p *Partition, pid int64, epoch int16, sequence int32) Appended {
	t.Helper()
	begin := func(context.Context) (func(), error) { return func() {}, nil }
	a, err := p.Append(t.Context(), txnBatch(t, pid, epoch, sequence), AppendOptions{AcksAll: true, Hurry: true, Now: time.Unix(1, 0), Txn: Txn{Begin: begin}})
	if err != nil {
		t.Fatal(err)
	}
	<-a.Ticket.Done()
	return a
}

func mustEnd(t *testing.T, p *Partition, pid int64, epoch int16, commit bool) Appended {
	t.Helper()
	raw, err := batch.BuildMarker(nil, pid, epoch, batch.Marker{Commit: commit, CoordinatorEpoch: 1}, 1000)
	if err != nil {
		t.Fatal(err)
	}
	b, err := batch.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	a, err := p.Append(t.Context(), b, AppendOptions{AcksAll: true, Now: time.Unix(1, 0), Coordinated: true})
	if err != nil {
		t.Fatal(err)
	}
	a.Ticket.Hurry()
	<-a.Ticket.Done()
	return a
}

// committedOffsets returns the offsets that a read_committed consumer sees, and the last stable offset.
func committedOffsets(t *testing.T, p *Partition) (offsets []int64, stable int64) {
	t.Helper()
	s, err := p.State(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for next := s.LogStart; next < s.Stable; {
		r, aborted, err := p.ReadCommitted(t.Context(), nil, next, 100, true)
		if err != nil {
			t.Fatal(err)
		}
		if len(r.Data) == 0 {
			t.Fatalf("nothing at %d, stable up to %d", next, s.Stable)
		}
		for data := r.Data; len(data) > 0; {
			b, err := batch.Parse(data)
			if err != nil {
				t.Fatal(err)
			}
			data = data[b.Size():]
			h := b.Header()
			next = h.LastOffset() + 1
			out := h.Control()
			for _, a := range aborted {
				out = out || h.Transactional() && a.PID == h.ProducerID && a.First <= h.BaseOffset && h.BaseOffset < a.Last
			}
			if !out {
				offsets = append(offsets, h.BaseOffset)
			}
		}
	}
	return offsets, s.Stable
}

// TestTransactions interleaves two transactions and a non-transactional producer, and checks the visible records before
// and after restarts.
func TestTransactions(t *testing.T) {
	mem := disk.NewMem()
	s := newStack(t, mem)
	p := s.partition(Options{Num: 1})
	pids := make([]int64, 3)
	for i := range pids {
		var err error
		if pids[i], err = s.ids.Next(); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(want []int64, wantStable int64) {
		t.Helper()
		if got, stable := committedOffsets(t, p); !slices.Equal(got, want) || stable != wantStable {
			t.Fatalf("got %v, stable up to %d, want %v, %d", got, stable, want, wantStable)
		}
	}
	mustAppend(t, p, pids[2], 0, 1)    // offset 0
	mustAppendTxn(t, p, pids[0], 0, 0) // offset 1
	mustAppendTxn(t, p, pids[1], 0, 0) // offset 2
	mustAppend(t, p, pids[2], 1, 1)    // offset 3
	expect([]int64{0}, 1)
	mustEnd(t, p, pids[1], 1, false) // offset 4
	expect([]int64{0}, 1)
	restart := func() {
		s.close(t)
		s = newStack(t, mem)
		p = s.partition(Options{Num: 1})
	}
	restart()
	expect([]int64{0}, 1)
	mustAppendTxn(t, p, pids[0], 0, 1) // offset 5
	mustEnd(t, p, pids[0], 0, true)    // offset 6
	expect([]int64{0, 1, 3, 5}, 7)
	restart()
	expect([]int64{0, 1, 3, 5}, 7)
	if _, err := p.Append(t.Context(), txnBatch(t, pids[1], 0, 1), AppendOptions{AcksAll: true, Hurry: true, Now: time.Unix(1, 0), Txn: Txn{}}); !errors.Is(err, producer.ErrInvalidProducerEpoch) {
		t.Fatalf("got %v, want the epoch before the abort to be fenced", err)
	}
	s.close(t)
}

// TestStableOfManyTransactions checks that the last stable offset equals the log end once all transactions have
// completed, even if many were open.
func TestStableOfManyTransactions(t *testing.T) {
	s := newStack(t, disk.NewMem())
	defer s.close(t)
	p := s.partition(Options{Num: 1})
	pids := make([]int64, 300)
	for i := range pids {
		var err error
		if pids[i], err = s.ids.Next(); err != nil {
			t.Fatal(err)
		}
		mustAppendTxn(t, p, pids[i], 0, 0)
	}
	if err := p.Settle(int64(len(pids))); err != nil { // evicts all but the oldest transactions from memory
		t.Fatal(err)
	}
	for _, pid := range slices.Backward(pids) {
		mustEnd(t, p, pid, 0, true)
	}
	if got, err := p.CaughtUp(t.Context()); err != nil || got.Stable != got.End {
		t.Errorf("%+v, %v", got, err)
	}
}

// TestTransactionBeginsWithItsCoordinator checks that only a transaction's first batch calls the coordinator, and that
// nothing is written if the coordinator rejects it.
func TestTransactionBeginsWithItsCoordinator(t *testing.T) {
	s := newStack(t, disk.NewMem())
	defer s.close(t)
	p := s.partition(Options{Num: 1})
	rejected, calls, ended := errors.New("refused"), 0, 0
	send := func(sequence int32, result error) error {
		begin := func(context.Context) (func(), error) {
			calls++
			return func() { ended++ }, result
		}
		_, err := p.Append(t.Context(), txnBatch(t, 5000, 0, sequence), AppendOptions{AcksAll: true, Hurry: true, Now: time.Unix(1, 0), Txn: Txn{Begin: begin}})
		return err
	}
	if err := send(0, rejected); !errors.Is(err, rejected) {
		t.Fatalf("got %v, want the coordinator's error", err)
	}
	if state, err := p.State(t.Context()); err != nil || state.End != 0 {
		t.Fatalf("got end %d, error %v after a refusal, want an empty log", state.End, err)
	}
	for i := range int32(3) {
		if err := send(i, nil); err != nil {
			t.Fatal(err)
		}
	}
	if calls != 2 || ended != 1 {
		t.Fatalf("the coordinator was called %d times and released %d times, want 2 and 1", calls, ended)
	}
}

// TestLogStartInTransaction checks that the last stable offset equals the log start if the first batch of an open
// transaction was deleted.
func TestLogStartInTransaction(t *testing.T) {
	for _, lost := range []bool{false, true} {
		mem := disk.NewMem()
		s := newStack(t, mem)
		p := s.partition(Options{Num: 1})
		for i := range int32(4) {
			mustAppendTxn(t, p, 5001, 0, i)
		}
		if low, err := p.DeleteRecords(t.Context(), 2); err != nil || low != 2 {
			t.Fatalf("the log starts at %d, %v, want 2", low, err)
		}
		s.close(t)
		if lost {
			if err := mem.RemoveAll("/d/cold"); err != nil {
				t.Fatal(err)
			}
		}
		s = newStack(t, mem)
		p = s.partition(Options{Num: 1})
		if got, stable := committedOffsets(t, p); len(got) > 0 || stable != 2 {
			t.Errorf("store lost %v: read %v, stable up to %d, want nothing and 2", lost, got, stable)
		}
		mustEnd(t, p, 5001, 0, false)
		if got, stable := committedOffsets(t, p); len(got) > 0 || stable != 5 {
			t.Errorf("store lost %v, aborted: read %v, stable up to %d, want nothing and 5", lost, got, stable)
		}
		s.close(t)
	}
}

// TestWakeAtEndOfTransaction checks that waiting fetches are woken after a transaction completes, even if the high
// watermark passed its marker before Append returned. A wakeup at that moment is too early, because the transaction
// still counts as open.
func TestWakeAtEndOfTransaction(t *testing.T) {
	s := newStack(t, disk.NewMem())
	defer s.close(t)
	p := s.partition(Options{Num: 1})
	settings := *p.Settings()
	settings.Log.FlushMessages = 1000 // the high watermark advances without waiting for an fsync
	p.SetSettings(&settings)
	pid, err := s.ids.Next()
	if err != nil {
		t.Fatal(err)
	}
	mustAppendTxn(t, p, pid, 0, 0)
	w := NewWaiter()
	p.Watch(w)
	defer p.Unwatch(w)
	mustEnd(t, p, pid, 0, true)
	select {
	case <-w.C:
	default:
		t.Error("the waiter was not woken at the end of the transaction")
	}
}

// TestTransactionOfNextEpoch checks that one marker ends both an abandoned transaction and the transaction in the
// producer's next epoch.
func TestTransactionOfNextEpoch(t *testing.T) {
	s := newStack(t, disk.NewMem())
	defer s.close(t)
	p := s.partition(Options{Num: 1})
	pid, err := s.ids.Next()
	if err != nil {
		t.Fatal(err)
	}
	mustAppendTxn(t, p, pid, 0, 0)
	mustAppendTxn(t, p, pid, 1, 0)
	if _, stable := committedOffsets(t, p); stable != 0 {
		t.Errorf("stable up to %d while both are open", stable)
	}
	mustEnd(t, p, pid, 1, true)
	if _, stable := committedOffsets(t, p); stable != 3 {
		t.Errorf("stable up to %d, want 3", stable)
	}
}

// TestCorruptMarker checks that a partition with a corrupt marker still loads, and that its transaction does not hold
// back the last stable offset.
func TestCorruptMarker(t *testing.T) {
	mem := disk.NewMem()
	s := newStack(t, mem)
	p := s.partition(Options{Num: 1})
	pid, err := s.ids.Next()
	if err != nil {
		t.Fatal(err)
	}
	mustAppendTxn(t, p, pid, 0, 0)
	mustEnd(t, p, pid, 0, true)
	s.close(t)

	if err := mem.RemoveAll("/d/cold"); err != nil { // forces a replay of the whole log
		t.Fatal(err)
	}
	f, err := mem.OpenReadWrite("/d/t-0/00000000000000000000.log", false)
	if err != nil {
		t.Fatal(err)
	}
	size, err := f.Size()
	if err == nil {
		_, err = f.WriteAt([]byte{0xff}, size-2)
	}
	if err != nil {
		t.Fatal(err)
	}
	_ = f.Close()
	s = newStack(t, mem)
	defer s.close(t)
	p = s.partition(Options{Num: 1})
	if got, err := p.State(t.Context()); err != nil || got != (State{HighWatermark: 2, Stable: 2, End: 2}) {
		t.Errorf("got %+v, %v", got, err)
	}
}
