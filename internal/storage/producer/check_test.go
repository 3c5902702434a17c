package producer

import (
	"errors"
	"testing"
)

const maxSeq = sequenceMask

// writes folds batches given as (base sequence, count), offsets ascending from 100.
func writes(epoch int16, batches ...[2]int32) *Entry {
	e := &Entry{Epoch: epoch}
	offset := int64(100)
	if last, ok := e.Last(); ok {
		offset = last.LastOffset + 1
	}
	for _, b := range batches {
		in, s := write(epoch, b[0], b[1], offset)
		e.Apply(in, s, 7)
		offset += int64(b[1])
	}
	return e
}

func write(epoch int16, base, count int32, offset int64) (Incoming, Stored) {
	last := int32((int64(base) + int64(count) - 1) & sequenceMask)
	in := Incoming{Epoch: epoch, BaseSequence: base, LastSequence: last}
	return in, Stored{BaseSequence: base, LastSequence: last, BaseOffset: offset, LastOffset: offset + int64(count) - 1, Timestamp: offset * 10}
}

type checkCase struct {
	name       string
	entry      *Entry
	epoch      int16
	base       int32
	count      int32
	recent, tx bool
	want       error
	verdict    Verdict
	offset     int64 // of the original
}

func (c checkCase) run(t *testing.T) {
	in, _ := write(c.epoch, c.base, c.count, 0)
	in.Transactional, in.FromZero, in.Begun = c.tx, c.tx, c.tx
	var before Entry
	if c.entry != nil {
		before = *c.entry
	}
	v, s, err := Check(c.entry, in, c.recent)
	if !errors.Is(err, c.want) || (c.want == nil && err != nil) {
		t.Fatalf("got error %v, want %v", err, c.want)
	}
	if err == nil && v != c.verdict {
		t.Fatalf("got verdict %d, want %d", v, c.verdict)
	}
	if v == Duplicate && s.BaseOffset != c.offset {
		t.Fatalf("got offset %d, want %d", s.BaseOffset, c.offset)
	}
	if c.entry != nil && *c.entry != before {
		t.Fatal("Check changed the entry")
	}
}

// TestCheckRules names the cases of the design by their number.
func TestCheckRules(t *testing.T) {
	five := func() *Entry {
		return writes(3, [2]int32{0, 10}, [2]int32{10, 1}, [2]int32{11, 5}, [2]int32{16, 4}, [2]int32{20, 10})
	}
	seven := writes(0, [2]int32{0, 10}, [2]int32{10, 10}, [2]int32{20, 10}, [2]int32{30, 10}, [2]int32{40, 10}, [2]int32{50, 10}, [2]int32{60, 10})
	middle := writes(0, [2]int32{500, 10}, [2]int32{510, 10}, [2]int32{520, 10}, [2]int32{530, 10}, [2]int32{540, 10}, [2]int32{550, 10})
	wrap := writes(0, [2]int32{maxSeq - 4, 10})
	cases := []checkCase{
		{name: "1 retry of the last", entry: five(), epoch: 3, base: 20, count: 10, verdict: Duplicate, offset: 120},
		{name: "2 retry of n-1", entry: five(), epoch: 3, base: 16, count: 4, verdict: Duplicate, offset: 116},
		{name: "2 retry of n-2", entry: five(), epoch: 3, base: 11, count: 5, verdict: Duplicate, offset: 111},
		{name: "2 retry of n-3", entry: five(), epoch: 3, base: 10, count: 1, verdict: Duplicate, offset: 110},
		{name: "2 retry of n-4", entry: five(), epoch: 3, base: 0, count: 10, verdict: Duplicate, offset: 100},
		{name: "3 older than the window", entry: seven, base: 10, count: 10, want: ErrDuplicateSequence},
		{name: "3 older, other boundaries", entry: seven, base: 3, count: 15, want: ErrDuplicateSequence},
		{name: "3 the whole run before the window", entry: seven, base: 0, count: 20, want: ErrDuplicateSequence},
		{name: "3 crosses into the window", entry: seven, base: 10, count: 11, want: ErrOutOfOrderSequence},
		{name: "3 run does not start at 0", entry: middle, base: 500, count: 10, want: ErrDuplicateSequence},
		{name: "3 before the run", entry: middle, base: 490, count: 10, want: ErrOutOfOrderSequence},
		{name: "3 half before the run", entry: middle, base: 495, count: 10, want: ErrOutOfOrderSequence},
		{name: "4 same base, fewer", entry: five(), epoch: 3, base: 20, count: 9, want: ErrOutOfOrderSequence},
		{name: "4 same base, more", entry: five(), epoch: 3, base: 20, count: 11, want: ErrOutOfOrderSequence},
		{name: "4 overlap at the end", entry: five(), epoch: 3, base: 25, count: 10, want: ErrOutOfOrderSequence},
		{name: "4 two remembered in one", entry: five(), epoch: 3, base: 10, count: 6, want: ErrOutOfOrderSequence},
		{name: "15 unknown, sequence 0", epoch: 5, count: 3},
		{name: "15 unknown, sequence 0, recently issued", count: 3, recent: true},
		{name: "15 unknown, sequence 0, transactional", count: 3, tx: true, verdict: Begin},
		{name: "16 unknown, other sequence", base: 77, count: 3},
		{name: "16 unknown, other sequence, recently issued", base: 77, count: 3, recent: true, want: ErrOutOfOrderSequence},
		{name: "17 unknown, other sequence, transactional", base: 77, count: 3, tx: true, want: ErrOutOfOrderSequence},
		{name: "19 next epoch, sequence 0", entry: five(), epoch: 4, count: 10},
		{name: "19 later epoch, sequence 0", entry: five(), epoch: 9, count: 10},
		{name: "20 next epoch, other sequence", entry: five(), epoch: 4, base: 30, count: 10, want: ErrOutOfOrderSequence},
		{name: "21 lower epoch, next sequence", entry: five(), epoch: 2, base: 30, count: 10, want: ErrInvalidProducerEpoch},
		{name: "21 lower epoch, sequence 0", entry: five(), epoch: 2, count: 10, want: ErrInvalidProducerEpoch},
		{name: "22 same range, next epoch, not 0", entry: five(), epoch: 4, base: 20, count: 10, want: ErrOutOfOrderSequence},
		{name: "23 after the last sequence comes 0", entry: writes(0, [2]int32{maxSeq, 1}), base: 0, count: 1},
		{name: "23 after the last sequence comes not 1", entry: writes(0, [2]int32{maxSeq, 1}), base: 1, count: 1, want: ErrOutOfOrderSequence},
		{name: "24 straddles the wrap", entry: writes(0, [2]int32{maxSeq - 9, 5}), base: maxSeq - 4, count: 10},
		{name: "24 its retry", entry: wrap, base: maxSeq - 4, count: 10, verdict: Duplicate, offset: 100},
		{name: "24 the next", entry: wrap, base: 5, count: 10},
		{name: "28 gap", entry: five(), epoch: 3, base: 31, count: 1, want: ErrOutOfOrderSequence},
		{name: "31 only the epoch, lower", entry: &Entry{Epoch: 3}, epoch: 2, want: ErrInvalidProducerEpoch, count: 1},
		{name: "31 only the epoch, sequence 0", entry: &Entry{Epoch: 3}, epoch: 3, count: 1},
		{name: "31 only the epoch, other sequence", entry: &Entry{Epoch: 3}, epoch: 3, base: 1, count: 1, want: ErrOutOfOrderSequence},
		{name: "29 plain batch during a transaction", entry: inTransaction(), epoch: 3, base: 20, count: 1, want: ErrInvalidTxnState},
		{name: "29 retry of a batch before the transaction", entry: inTransaction(), epoch: 3, base: 0, count: 10, verdict: Duplicate, offset: 100},
		{name: "the next batch of a transaction", entry: inTransaction(), epoch: 3, base: 20, count: 1, tx: true},
		{name: "the first batch of a transaction", entry: five(), epoch: 3, base: 30, count: 1, tx: true, verdict: Begin},
		{name: "negative epoch", epoch: -1, count: 1, want: ErrInvalidProducerEpoch},
		{name: "negative sequence", base: -1, count: 1, want: ErrOutOfOrderSequence},
	}
	for _, c := range cases {
		t.Run(c.name, c.run)
	}
}

// TestOldEpochRetryIsFenced: case 21, an exact retry of a batch that is stored.
func TestOldEpochRetryIsFenced(t *testing.T) {
	e := writes(1, [2]int32{0, 10})
	in, s := write(2, 0, 10, 110)
	e.Apply(in, s, 8)
	checkCase{entry: e, epoch: 1, base: 0, count: 10, want: ErrInvalidProducerEpoch}.run(t)
	checkCase{entry: e, epoch: 2, base: 0, count: 10, verdict: Duplicate, offset: 110}.run(t)
	if e.Count != 1 || e.RunLength != 0 {
		t.Fatalf("the window was not cleared by the new epoch: %+v", e)
	}
}

// TestWrappedRun: case 3 where the run is longer than the circle: what lies ahead
// is a gap, not a batch stored two billion sequences ago.
func TestWrappedRun(t *testing.T) {
	const step = 1 << 24
	e := &Entry{}
	offset, seq := int64(0), int32(0)
	for range 200 { // one and a half circles
		in, s := write(0, seq, step, offset)
		e.Apply(in, s, 0)
		seq, offset = follows(s.LastSequence), offset+step
	}
	if e.RunLength != RunLengthMax {
		t.Fatalf("run length %d, want it saturated at %d", e.RunLength, RunLengthMax)
	}
	oldest := e.Batches[0].BaseSequence
	at := func(delta int64) int32 { return int32((int64(oldest) + delta) & sequenceMask) }
	for _, c := range []checkCase{
		{base: at(-1), count: 1, want: ErrDuplicateSequence},
		{base: at(-RunLengthMax), count: 1, want: ErrDuplicateSequence},
		{base: at(-RunLengthMax), count: RunLengthMax, want: ErrDuplicateSequence},
		{base: at(-RunLengthMax - 1), count: 1, want: ErrOutOfOrderSequence},
		{base: at(5*step + 1), count: 1, want: ErrOutOfOrderSequence},
		{base: at(5*step + 1<<20), count: 1, want: ErrOutOfOrderSequence},
	} {
		c.entry = e
		c.run(t)
	}
}

// TestApplyAfterGap: only a log whose earlier part is forgotten has gaps; the run
// starts over behind them and the batches before stay recognised.
func TestApplyAfterGap(t *testing.T) {
	e := writes(0, [2]int32{0, 10}, [2]int32{10, 10}, [2]int32{50, 10}, [2]int32{60, 10}, [2]int32{70, 10}, [2]int32{80, 10})
	checkCase{entry: e, base: 10, count: 10, verdict: Duplicate, offset: 110}.run(t)
	if e.RunLength != 10 {
		t.Fatalf("run length %d, want 10", e.RunLength)
	}
	in, s := write(0, 90, 10, 160)
	e.Apply(in, s, 0)
	checkCase{entry: e, base: 10, count: 10, want: ErrOutOfOrderSequence}.run(t)
	checkCase{entry: e, base: 0, count: 10, want: ErrOutOfOrderSequence}.run(t)
}

// TestTransactionIsAskedFor: what only the coordinator can know comes first, but for batches that are old.
func TestTransactionIsAskedFor(t *testing.T) {
	for _, c := range []struct {
		name    string
		e       *Entry
		epoch   int16
		base    int32
		want    error
		verdict Verdict
	}{
		{"unknown producer, any sequence", nil, 0, 9, nil, Begin},
		{"a gap", writes(3, [2]int32{0, 10}), 3, 11, nil, Begin},
		{"a later epoch during a transaction", inTransaction(), 4, 5, nil, Begin},
		{"an old epoch", inTransaction(), 2, 0, ErrInvalidProducerEpoch, Append},
		{"stored", writes(3, [2]int32{0, 1}), 3, 0, nil, Duplicate},
	} {
		in, _ := write(c.epoch, c.base, 1, 0)
		in.Transactional, in.FromZero = true, true
		if v, _, err := Check(c.e, in, false); !errors.Is(err, c.want) || v != c.verdict {
			t.Errorf("%s: got %d, %v, want %d, %v", c.name, v, err, c.verdict, c.want)
		}
	}
}

// inTransaction is a producer that has written a plain batch and one of a transaction.
func inTransaction() *Entry {
	e := writes(3, [2]int32{0, 10})
	in, s := write(3, 10, 10, 110)
	in.Transactional = true
	e.Apply(in, s, 8)
	return e
}

// marker ends a transaction at an offset.
func marker(epoch int16, how Marker, coordinator int32, offset int64) (Incoming, Stored) {
	in := Incoming{
		Epoch: epoch, BaseSequence: NoSequence, LastSequence: NoSequence, Transactional: true, Marker: how, CoordinatorEpoch: coordinator,
	}
	return in, Stored{BaseSequence: NoSequence, LastSequence: NoSequence, BaseOffset: offset, LastOffset: offset}
}

// TestMarkers: case 30, and 31 by way of a marker that raises the epoch.
func TestMarkers(t *testing.T) {
	e := inTransaction()
	in, s := marker(4, Abort, 7, 120)
	if v, _, err := Check(e, in, false); v != Append || err != nil || !e.Txn.Ends(in, s.BaseOffset) {
		t.Fatalf("got verdict %d, error %v, want the marker to end the transaction", v, err)
	}
	e.Apply(in, s, 9)
	want := Entry{Epoch: 4, LastSeen: 9, Txn: Txn{First: 110, End: 121, CoordinatorEpoch: 7, Marked: true}}
	if *e != want {
		t.Fatalf("got %+v, want %+v", *e, want)
	}
	if e.Txn.Ends(in, s.BaseOffset) {
		t.Fatal("a marker that is folded again ends the transaction again")
	}
	checkCase{entry: e, epoch: 3, base: 20, count: 1, want: ErrInvalidProducerEpoch}.run(t)
	checkCase{entry: e, epoch: 4, base: 0, count: 1, tx: true, verdict: Begin}.run(t)
	checkCase{entry: e, epoch: 4, base: 1, count: 1, tx: true, want: ErrOutOfOrderSequence}.run(t)
	for _, c := range []struct {
		epoch       int16
		coordinator int32
		want        error
	}{{3, 7, ErrInvalidProducerEpoch}, {4, 6, ErrCoordinatorFenced}, {4, 7, nil}, {5, 8, nil}} {
		in, _ := marker(c.epoch, Commit, c.coordinator, 0)
		if _, _, err := Check(e, in, false); !errors.Is(err, c.want) {
			t.Errorf("epoch %d, coordinator %d: got %v, want %v", c.epoch, c.coordinator, err, c.want)
		}
	}
	// Where epochs rise with each transaction, the marker of an open one has the next; the same marker may come again.
	for _, c := range []struct {
		e     *Entry
		epoch int16
		want  error
	}{{inTransaction(), 3, ErrInvalidProducerEpoch}, {inTransaction(), 4, nil}, {e, 4, nil}} {
		in, _ := marker(c.epoch, Commit, 7, 0)
		in.FromZero = true
		if _, _, err := Check(c.e, in, false); !errors.Is(err, c.want) {
			t.Errorf("epoch %d after %d: got %v, want %v", c.epoch, c.e.Epoch, err, c.want)
		}
	}
}

// TestTimestamp: that of the newest batch or marker, whichever it is.
func TestTimestamp(t *testing.T) {
	e := &Entry{}
	if got := e.Timestamp(); got != -1 {
		t.Errorf("of nothing: %d", got)
	}
	steps := []struct {
		in   Incoming
		want int64
	}{
		{Incoming{Transactional: true}, 100},
		{Incoming{Epoch: 1, BaseSequence: NoSequence, LastSequence: NoSequence, Transactional: true, Marker: Commit}, 101},
		{Incoming{Epoch: 1}, 102},
	}
	for i, s := range steps {
		e.Apply(s.in, Stored{BaseOffset: int64(i), LastOffset: int64(i), Timestamp: s.want}, 0)
		if got := e.Timestamp(); got != s.want {
			t.Errorf("step %d: %d, want %d", i, got, s.want)
		}
	}
}
