package pidstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/producer"
)

// txnModel runs random transactions on one partition, and derives the expected state from its log.
type txnModel struct {
	*world
	r     *rand.Rand
	l     *logFile
	next  map[int64]int32 // next sequence number, by producer id
	epoch map[int64]int16
	trace []string
	// producers is the number of producer ids to choose from.
	producers int
	late      int          // counts the times that Stable first returned too low an offset
	moved     atomic.Int64 // counts the calls to StableMoved
}

func (p *txnModel) String() string { return "the partition" }

func (p *txnModel) StableMoved() { p.moved.Add(1) }

func (p *txnModel) pid() int64 { return int64(1<<33 + p.r.IntN(p.producers)) }

// write appends a batch or a marker as a partition does.
func (p *txnModel) write(pid int64, in producer.Incoming) error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	pin, err := p.l.p.Lookup(ctx, pid)
	if err != nil {
		return err
	}
	defer p.l.p.Release(&pin)
	verdict, original, err := p.l.p.Check(&pin, in)
	if err != nil {
		return err
	}
	if verdict == producer.Duplicate {
		return fmt.Errorf("%+v of producer %d is taken for a duplicate of %+v", in, pid, original)
	}
	if verdict == producer.Begin {
		p.l.p.Begin(&pin, p.l.end)
		if p.r.IntN(8) == 0 {
			return nil // simulate a failed append
		}
	}
	s := producer.Stored{BaseSequence: in.BaseSequence, LastSequence: in.LastSequence, BaseOffset: p.l.end, LastOffset: p.l.end, Timestamp: 1}
	p.l.records = append(p.l.records, record{pid, in, s})
	p.l.end++
	p.l.p.Applied(&pin, in, s)
	if in.BaseSequence != producer.NoSequence {
		p.next[pid]++
	}
	return nil
}

func (p *txnModel) step() error {
	if st := p.s.Stats(); st.AppendsInFlight == st.AppendsInFlightMax {
		p.commit(p.l)
		p.settle()
	}
	pid := p.pid()
	in := producer.Incoming{Epoch: p.epoch[pid], BaseSequence: p.next[pid], LastSequence: p.next[pid], Transactional: pid%3 != 0, Begun: true}
	switch n := p.r.IntN(100); {
	case n < 45:
		return p.write(pid, in)
	case n < 70:
		in = producer.Incoming{
			Epoch: in.Epoch, BaseSequence: producer.NoSequence, LastSequence: producer.NoSequence, Transactional: true,
			Marker: producer.Marker(1 + p.r.IntN(2)), CoordinatorEpoch: 3,
		}
		if p.r.IntN(2) == 0 && in.Transactional {
			in.Epoch++
			p.epoch[pid], p.next[pid] = in.Epoch, 0
		}
		return p.write(pid, in)
	case n < 80:
		p.commit(p.l)
	case n < 85:
		p.settle()
	case n < 88:
		return p.s.keeper.flush()
	case n < 91:
		how := crash(p.r.IntN(5))
		p.trace = append(p.trace, fmt.Sprintf("restart %d", how))
		p.restart(how, p.r.Int64())
		p.l.p.SetOwner(p)
		p.resync()
	}
	return p.compare()
}

// resync recomputes sequences and epochs from the log that survived a restart.
func (p *txnModel) resync() {
	clear(p.next)
	clear(p.epoch)
	for _, r := range p.l.records {
		if r.in.Epoch != p.epoch[r.pid] {
			p.epoch[r.pid], p.next[r.pid] = r.in.Epoch, 0
		}
		if r.in.BaseSequence != producer.NoSequence {
			p.next[r.pid] = r.in.BaseSequence + 1
		}
	}
}

// compare checks the last stable offset and the aborted transactions against a scan of the whole log.
func (p *txnModel) compare() error {
	open := map[int64]int64{}
	var aborted []Aborted
	stable := p.l.durable
	for _, r := range p.l.records {
		first, isOpen := open[r.pid]
		switch at := r.stored.BaseOffset; {
		case !r.in.Transactional:
		case r.in.Marker == producer.NoMarker && !isOpen:
			open[r.pid] = at
		case r.in.Marker != producer.NoMarker && isOpen:
			delete(open, r.pid)
			if at >= p.l.durable {
				stable = min(stable, first)
			}
			if r.in.Marker == producer.Abort {
				aborted = append(aborted, Aborted{PID: r.pid, First: first, Last: at})
			}
		}
	}
	for _, first := range open {
		stable = min(stable, first)
	}
	if err := p.compareStable(stable); err != nil || stable == 0 {
		return err
	}
	from := p.r.Int64N(stable)
	to := from + 1 + p.r.Int64N(stable-from)
	got, err := p.l.p.Aborted(from, to)
	if err != nil {
		return err
	}
	for i := range got {
		got[i].Stable = 0
	}
	want := slices.DeleteFunc(slices.Clone(aborted), func(a Aborted) bool { return a.Last < from || a.First >= to })
	if !slices.Equal(got, want) {
		return fmt.Errorf("aborted in [%d, %d): got %v, want %v", from, to, got, want)
	}
	return p.compareNext(from, aborted)
}

// compareStable checks that the last stable offset equals want. Stable may first return a lower offset, until the
// evicted open transactions have been reloaded in the background. StableMoved must then be called.
func (p *txnModel) compareStable(want int64) error {
	moved := p.moved.Load()
	got := p.l.p.Stable(p.l.durable)
	if got < want {
		p.late++
		p.settle()
		if p.moved.Load() == moved {
			return errors.New("StableMoved was not called")
		}
		got = p.l.p.Stable(p.l.durable)
	}
	if got != want {
		return fmt.Errorf("stable up to %d, want %d of %d", got, want, p.l.durable)
	}
	return nil
}

// compareNext checks NextAborted for a random producer.
func (p *txnModel) compareNext(from int64, aborted []Aborted) error {
	pid := p.pid()
	var want Aborted
	i := slices.IndexFunc(aborted, func(a Aborted) bool { return a.PID == pid && a.Last >= from })
	if i >= 0 {
		want = aborted[i]
	}
	got, found, err := p.l.p.NextAborted(pid, from)
	if got.Stable = 0; err != nil || found != (i >= 0) || got != want {
		return fmt.Errorf("next of producer %d from %d: got %v, %v, %w, want %v", pid, from, got, found, err, want)
	}
	return nil
}

func TestTransactionsAgainstLog(t *testing.T) {
	longtest.Slow(t)
	late := 0
	for seed := range longtest.Or[uint64](16, 200) {
		r := rand.New(rand.NewPCG(seed, 3))
		w := newWorld(t, []int64{tinyBytes, 1 << 18}[r.IntN(2)], 1)
		w.openKept = []int{0, 1, 3}[r.IntN(3)]
		p := &txnModel{world: w, r: r, l: w.logs[0], next: map[int64]int32{}, epoch: map[int64]int16{}, producers: []int{6, 40}[r.IntN(2)]}
		w.restart(clean, 0) // w.openKept takes effect only after a restart
		p.l.p.SetOwner(p)
		for i := range 600 {
			if err := p.step(); err != nil {
				t.Fatalf("seed %d step %d: %v; %v", seed, i, err, p.trace)
			}
		}
		late += p.late
	}
	if late == 0 {
		t.Error("the last stable offset never had to be read")
	}
}

// TestManyOpen checks that only a few of a partition's many open transactions are in memory, after appends, recoveries
// and markers.
func TestManyOpen(t *testing.T) {
	const transactions = 20 * openKeptDefault
	w := newWorld(t, tinyBytes, 1)
	l := w.logs[0]
	p := &txnModel{world: w, r: rand.New(rand.NewPCG(1, 1)), l: l, next: map[int64]int32{}}
	few := func() {
		t.Helper()
		w.settle()
		l.p.mu.Lock()
		defer l.p.mu.Unlock()
		if n := cap(l.p.mu.txns.spans); n > 3*openKeptDefault {
			t.Errorf("memory for %d transactions", n)
		}
	}
	pids := make([]int64, transactions)
	firsts := make([]int64, transactions)
	for i := range pids {
		pids[i], firsts[i] = w.newPID(), l.end
		for l.end == firsts[i] { // retry, because write simulates random failures
			w.must(p.write(pids[i], producer.Incoming{Transactional: true}))
		}
		w.commit(l)
	}
	few()
	for _, how := range []crash{storeLost, kill} {
		w.restart(how, 1)
		few()
	}
	for i, pid := range pids[:transactions-1] {
		w.must(p.write(pid, producer.Incoming{BaseSequence: producer.NoSequence, LastSequence: producer.NoSequence, Transactional: true, Marker: producer.Commit}))
		w.commit(l)
		if l.p.Stable(l.durable) != firsts[i+1] {
			w.settle()
		}
		if got := l.p.Stable(l.durable); got != firsts[i+1] {
			t.Fatalf("stable up to %d, want %d", got, firsts[i+1])
		}
	}
	few()
}

// TestStableAtRest checks that once all markers have reached the cold store, the very first call to Stable returns the
// end of the log.
func TestStableAtRest(t *testing.T) {
	w := newWorld(t, 1<<20, 1)
	l := w.logs[0]
	p := &txnModel{world: w, r: rand.New(rand.NewPCG(1, 1)), l: l, next: map[int64]int32{}}
	pids := make([]int64, 3*openKeptDefault) // enough that two thirds of the open transactions are evicted
	for i := range pids {
		pids[i] = w.newPID()
		for end := l.end; l.end == end; { // retry, because write simulates random failures
			w.must(p.write(pids[i], producer.Incoming{Transactional: true}))
		}
		w.commit(l)
		w.settle()
	}
	for _, pid := range pids {
		w.must(p.write(pid, producer.Incoming{BaseSequence: producer.NoSequence, LastSequence: producer.NoSequence, Transactional: true, Marker: producer.Commit}))
	}
	w.commit(l)
	w.settle()
	if got := l.p.Stable(l.durable); got != l.durable {
		t.Errorf("stable up to %d, want %d", got, l.durable)
	}
}

// TestForgetAborted checks that once an aborted transaction's marker is below the log start, both of its cold store
// keys (by marker offset and by producer id) are deleted.
func TestForgetAborted(t *testing.T) {
	const transactions, kept = 700, 3 // too many to delete in one step
	w := newWorld(t, tinyBytes, 1)
	l, c := w.logs[0], newClock(w)
	p := &txnModel{world: w, r: rand.New(rand.NewPCG(1, 1)), l: l, next: map[int64]int32{}}
	pid := w.newPID()
	for i := range int32(transactions) {
		batch := producer.Incoming{BaseSequence: i, LastSequence: i, Transactional: true}
		marker := producer.Incoming{BaseSequence: producer.NoSequence, LastSequence: producer.NoSequence, Transactional: true, Marker: producer.Abort}
		for end := l.end; l.end == end; { // retry, because write simulates random failures
			w.must(p.write(pid, batch))
		}
		w.must(p.write(pid, marker))
		w.commit(l)
		w.settle()
	}
	count := func() (n [2]int) {
		for i, space := range []byte{spaceAborted, spaceAbortedByProducer} {
			w.must(l.p.scanTxns(space, 0, func(_, _ []byte) (bool, error) { n[i]++; return true, nil }))
		}
		return n
	}
	if got, want := count(), [2]int{transactions, transactions}; got != want {
		t.Fatalf("%v keys, want %v", got, want)
	}
	w.trim(l, l.end-2*kept) // move the log start to the first batch of a transaction
	c.pass(20 * time.Second)
	if got, want := count(), [2]int{kept, kept}; got != want {
		t.Fatalf("%v keys are left, want %v", got, want)
	}
	w.trim(l, l.end-1) // move the log start between the last batch and its marker
	c.pass(20 * time.Second)
	if got, want := count(), [2]int{1, 1}; got != want {
		t.Fatalf("%v keys remain with one marker in the log, want %v", got, want)
	}
}

// TestManyAbortsInRecovery checks that recovery splits many aborted transactions over several cold store batches.
func TestManyAbortsInRecovery(t *testing.T) {
	const transactions = 2000
	w := newWorld(t, tinyBytes, 1)
	p := w.s.AddPartition(99, 0)
	_, _, err := p.Load()
	w.must(err)
	largest := int64(0)
	for i := range int64(transactions) {
		in := producer.Incoming{BaseSequence: int32(i), LastSequence: int32(i), Transactional: true}
		w.must(p.Replay(5, in, producer.Stored{BaseSequence: int32(i), LastSequence: int32(i), BaseOffset: 2 * i, LastOffset: 2 * i}))
		in = producer.Incoming{BaseSequence: producer.NoSequence, LastSequence: producer.NoSequence, Transactional: true, Marker: producer.Abort}
		w.must(p.Replay(5, in, producer.Stored{BaseSequence: producer.NoSequence, LastSequence: producer.NoSequence, BaseOffset: 2*i + 1, LastOffset: 2*i + 1}))
		largest = max(largest, p.mu.replay.batch.Bytes())
	}
	w.must(p.ReplayDone(coldstate.Checkpoint{Offset: 2 * transactions}))
	if largest > w.cold.BatchBytesMax() {
		t.Errorf("a batch of %d bytes, at most %d fit", largest, w.cold.BatchBytesMax())
	}
	if got, err := p.Aborted(0, 2*transactions); err != nil || len(got) != transactions {
		t.Errorf("%d aborted transactions are known, %v, want %d", len(got), err, transactions)
	}
}
