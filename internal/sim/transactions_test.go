package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/protocol/batch"
	"ottla/internal/sim/fixture"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/pidstore"
)

// txnWrite is an acknowledged record, transactional or not.
type txnWrite struct {
	offset     int64
	key, value string
}

// txnProducer is the model's state for one producer.
type txnProducer struct {
	epoch    int16
	sequence int32
	bumps    bool       // each transaction bumps the epoch
	first    int64      // offset of the first batch of the open transaction
	open     []txnWrite // records of the open transaction; empty if there is none
}

// txnWorld writes transactions to the compacted topic, and models the records that read_committed consumers must see.
type txnWorld struct {
	*world
	producers    map[int64]*txnProducer
	committed    []txnWrite
	number       int
	next         int64        // offset of the next batch
	faults       *disk.Faults // nil if no faults are injected
	applyPending func()       // applies the unacknowledged append to the model; nil if there is none
}

func newTxnWorld(t *testing.T) *txnWorld {
	w := newWorld(t, expiring)
	w.create(topic)
	w.createCompacted(map[string]string{"delete.retention.ms": "0"})
	return &txnWorld{world: w, producers: map[int64]*txnProducer{}}
}

// must fails the test if err is not nil. If the disk has crashed, it only aborts the workload.
func (w *txnWorld) must(err error) {
	w.t.Helper()
	if err == nil {
		return
	}
	if w.faults != nil && w.faults.Crashed() {
		panic(errCrashed)
	}
	w.t.Fatal(err)
}

// appendAndRecord appends a batch, waits until it is durable, and updates the model with apply. If the disk crashes
// first, the update remains in w.applyPending, because the batch may or may not have survived.
func (w *txnWorld) appendAndRecord(append func() (partition.Appended, error), apply func(offset int64)) {
	w.t.Helper()
	w.applyPending = func() { apply(w.next) }
	a, err := append()
	w.must(err)
	a.Ticket.Hurry()
	<-a.Ticket.Done()
	w.must(a.Ticket.Err())
	if w.applyPending = nil; a.Duplicate || a.BaseOffset != w.next {
		w.t.Fatalf("stored at %d, want %d; duplicate %v", a.BaseOffset, w.next, a.Duplicate)
	}
	apply(w.next)
	w.next++
}

func (w *txnWorld) partition() *partition.Partition {
	w.t.Helper()
	p, err := w.b.catalog.Partition(compacted, 0)
	if err != nil {
		w.t.Fatal(err)
	}
	return p
}

func (w *txnWorld) newProducer(bumps bool) int64 {
	w.t.Helper()
	pid, code := w.tryInit()
	if code != codeNone {
		w.must(fmt.Errorf("init producer id: code %d", code))
	}
	w.producers[pid] = &txnProducer{bumps: bumps}
	return pid
}

func (w *txnWorld) parse(raw []byte, err error) batch.Batch {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
	b, err := batch.Parse(raw)
	if err != nil {
		w.t.Fatal(err)
	}
	return b
}

// write writes a record with a new value, within the producer's transaction.
func (w *txnWorld) write(pid int64, key string) {
	w.t.Helper()
	w.number++
	p, value := w.producers[pid], fmt.Sprint("value ", w.number)
	h := batch.Header{ProducerID: pid, ProducerEpoch: p.epoch, BaseSequence: p.sequence, LeaderEpoch: -1, Attributes: batch.AttributeTransactional}
	b := w.parse(batch.Build(nil, h, batch.CodecNone, []batch.Record{{Timestamp: 1, Key: []byte(key), Value: []byte(value)}}))
	begin := func(context.Context) (func(), error) { return func() {}, nil }
	w.appendAndRecord(func() (partition.Appended, error) {
		return w.partition().Append(w.t.Context(), b, partition.AppendOptions{AcksAll: true, Hurry: true, Now: time.Now(), Txn: partition.Txn{FromZero: p.bumps, Begin: begin}})
	}, func(offset int64) {
		if len(p.open) == 0 {
			p.first = offset
		}
		p.open = append(p.open, txnWrite{offset, key, value})
		p.sequence++
	})
}

func (w *txnWorld) end(pid int64, commit bool) {
	w.t.Helper()
	p := w.producers[pid]
	epoch, records := p.epoch, p.open
	if p.bumps {
		epoch++
	}
	b := w.parse(batch.BuildMarker(nil, pid, epoch, batch.Marker{Commit: commit, CoordinatorEpoch: 1}, 1))
	w.appendAndRecord(func() (partition.Appended, error) {
		return w.partition().Append(w.t.Context(), b, partition.AppendOptions{AcksAll: true, Now: time.Now(), Coordinated: true})
	}, func(int64) {
		if p.open = nil; p.bumps {
			p.epoch, p.sequence = epoch, 0
		}
		if commit {
			w.committed = append(w.committed, records...)
		}
	})
}

// plain writes a record outside of any transaction.
func (w *txnWorld) plain(key string) {
	w.t.Helper()
	w.number++
	value := fmt.Sprint("value ", w.number)
	h := batch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LeaderEpoch: -1}
	b := w.parse(batch.Build(nil, h, batch.CodecNone, []batch.Record{{Timestamp: 1, Key: []byte(key), Value: []byte(value)}}))
	w.appendAndRecord(func() (partition.Appended, error) {
		return w.partition().Append(w.t.Context(), b, partition.AppendOptions{AcksAll: true, Hurry: true, Now: time.Now()})
	}, func(offset int64) { w.committed = append(w.committed, txnWrite{offset, key, value}) })
}

func (w *txnWorld) compact() {
	w.t.Helper()
	_, err := w.tryClean()
	w.must(err)
}

// check reads as a consumer with read_committed does, and compares the last value of each key.
func (w *txnWorld) check() {
	w.t.Helper()
	if err := w.compare(); err != nil {
		w.t.Fatal(err)
	}
}

func (w *txnWorld) compare() error {
	w.t.Helper()
	s, err := w.partition().State(w.t.Context())
	if err != nil {
		return err
	}
	stable := s.HighWatermark
	for _, p := range w.producers {
		if len(p.open) > 0 {
			stable = min(stable, p.first)
		}
	}
	if s.Stable != max(stable, s.LogStart) {
		return fmt.Errorf("the last stable offset is %d, want %d; %+v", s.Stable, stable, s)
	}
	want, at := map[string]string{}, map[string]int64{}
	for _, r := range w.committed {
		if r.offset < stable && r.offset >= at[r.key] {
			want[r.key], at[r.key] = r.value, r.offset
		}
	}
	if got := w.readCommitted(s); !maps.Equal(got, want) {
		return fmt.Errorf("read %v, want %v", got, want)
	}
	return nil
}

// readCommitted returns the last committed value of each key. Like a client, it skips a producer's batches from the
// start of an aborted transaction up to the abort marker. A control batch whose marker record was compacted away does
// not end the skipping.
func (w *txnWorld) readCommitted(s partition.State) map[string]string {
	w.t.Helper()
	values := map[string]string{}
	for next := s.LogStart; next < s.Stable; {
		r, aborted, err := w.partition().ReadCommitted(w.t.Context(), nil, next, 1<<20, true)
		if err != nil {
			w.t.Fatal(err)
		}
		if len(r.Data) == 0 {
			break // the remaining offsets were compacted away
		}
		slices.SortFunc(aborted, func(a, b pidstore.Aborted) int { return cmp.Compare(a.First, b.First) })
		out := map[int64]bool{}
		for data := r.Data; len(data) > 0; {
			b := w.parse(data, nil)
			data = data[b.Size():]
			h := b.Header()
			next = h.LastOffset() + 1
			for len(aborted) > 0 && aborted[0].First <= h.LastOffset() {
				out[aborted[0].PID] = true
				aborted = aborted[1:]
			}
			if h.Control() {
				if m, found, err := b.Marker(); err != nil || found && !m.Commit {
					delete(out, h.ProducerID)
				}
				continue
			}
			if h.Transactional() && out[h.ProducerID] {
				continue
			}
			if err := b.Records(func(r batch.Record) error { values[string(r.Key)] = string(r.Value); return nil }); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	return values
}

// TestCompactedTransactions checks the compaction of open, committed and aborted transactions, before and after each
// way in which a broker can lose its in-memory state.
func TestCompactedTransactions(t *testing.T) {
	longtest.Slow(t)
	for _, way := range ways {
		for _, bumps := range []bool{false, true} {
			if way.name == "evicted" && !bumps && longtest.Plain() {
				continue // An eviction takes thousands of requests.
			}
			t.Run(fmt.Sprintf("%s, epochs that rise %v", way.name, bumps), func(t *testing.T) {
				t.Parallel()
				w := newTxnWorld(t)
				committed, aborted, open := w.newProducer(bumps), w.newProducer(bumps), w.newProducer(bumps)
				w.write(committed, "a")
				w.write(aborted, "b")
				w.plain("b")
				w.write(aborted, "a")
				w.write(committed, "c")
				w.end(aborted, false)
				w.end(committed, true)
				w.compact()
				w.write(open, "c")
				w.plain("b")
				w.compact()
				way.disturb(w.world)
				w.check()
				w.compact()
				w.check()
				w.write(aborted, "b")
				w.end(aborted, true)
				w.end(open, false)
				w.check()
				for range 4 { // enough passes to remove the records, set the delete horizons, and remove the markers
					w.plain("d")
					w.compact()
					w.check()
				}
				way.disturb(w.world)
				w.check()
				for _, pid := range []int64{committed, aborted, open} {
					w.write(pid, "a")
					w.end(pid, true)
				}
				w.check()
			})
		}
	}
}

// TestTransactionWalk runs writes, markers, compactions and restarts in random order.
func TestTransactionWalk(t *testing.T) {
	for _, seed := range fixture.SoakSeeds(t, 0, 4, 40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			w, rng := newTxnWorld(t), rand.New(rand.NewPCG(seed, 5))
			var trace []string
			defer func() {
				if t.Failed() {
					t.Log(trace)
				}
			}()
			var pids []int64
			for i := range 5 {
				pids = append(pids, w.newProducer(i%2 == 0))
			}
			for range longtest.Or(250, 600) {
				pid, key := pids[rng.IntN(len(pids))], fmt.Sprint("k", rng.IntN(8))
				switch n := rng.IntN(100); {
				case n < 45:
					trace = append(trace, fmt.Sprintf("write %d %s", pid, key))
					w.write(pid, key)
				case n < 70:
					commit := rng.IntN(2) == 0
					trace = append(trace, fmt.Sprintf("end %d %v", pid, commit))
					if len(w.producers[pid].open) > 0 {
						w.end(pid, commit)
					}
				case n < 80:
					trace = append(trace, "plain "+key)
					w.plain(key)
				case n < 92:
					trace = append(trace, "compact")
					w.compact()
				case n < 94:
					trace = append(trace, "idle")
					w.idle(expiration / 3)
				case n < 95:
					trace = append(trace, "restart")
					w.restart()
				default:
					way := ways[2+rng.IntN(3)] // crash, or delete the cold store; ways[1], eviction, is too slow
					trace = append(trace, way.name)
					way.disturb(w.world)
				}
				w.check()
			}
		})
	}
}

// txnWorkload writes open, committed and aborted transactions, and compacts them until markers are removed.
func txnWorkload(w *txnWorld) {
	kept, bumped, open := w.newProducer(false), w.newProducer(true), w.newProducer(true)
	for i := range 6 {
		w.write(kept, "a")
		w.write(bumped, "a")
		w.write(bumped, fmt.Sprint("b", i%2))
		w.end(bumped, i%3 == 0)
		w.end(kept, i%3 == 1)
		if i == 3 {
			w.write(open, "a")
		}
		w.plain("c")
		w.compact()
	}
	w.end(open, false)
	for range 3 {
		w.plain("c")
		w.compact()
	}
}

// TestTransactionCrashes crashes at every disk operation of the workload. Consumers must see exactly the committed
// records, with or without the cold store, and also after further compactions.
func TestTransactionCrashes(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	for k, crashed := int64(0), true; crashed; k += loopStride() {
		w := newTxnWorld(t)
		crashed = w.crashAt(k, txnWorkload)
		before := w.model()
		if w.applyPending != nil {
			w.applyPending()
		}
		for kind, survivor := range map[string]*disk.Mem{"kill -9": w.mem.KillClone(), "power loss": w.mem.CrashClone(0, k), "torn": w.mem.CrashClone(0.5, k)} {
			for _, lost := range []bool{false, true} {
				if err := w.verifySurvivor(survivor.KillClone(), lost, before); err != nil {
					t.Fatalf("crash at operation %d, %s, store lost %v: %v", k, kind, lost, err)
				}
			}
		}
		if !crashed {
			t.Logf("%d operations", k)
		}
	}
}

// crashAt restarts the broker on a disk that crashes at operation k, runs the workload, and reports whether the crash
// happened.
func (w *txnWorld) crashAt(k int64, workload func(*txnWorld)) (crashed bool) {
	w.t.Helper()
	w.b.stop(w.t)
	w.b, w.faults = nil, disk.NewFaults(disk.Fault{At: k, Kind: disk.FaultCrash})
	b, err := startBroker(disk.NewFaulty(w.mem, w.faults), w.settings)
	if err != nil {
		if !w.faults.Crashed() {
			w.t.Fatalf("the startup failed without a crash: %v", err)
		}
		return true
	}
	w.b = b
	defer func() {
		w.b = nil
		b.kill(w.t)
		if r := recover(); r != nil && r != any(errCrashed) {
			panic(r)
		}
		crashed = w.faults.Crashed()
	}()
	workload(w)
	return false
}

// model returns a copy of the model, for use with another broker.
func (w *txnWorld) model() *txnWorld {
	v := &txnWorld{committed: slices.Clone(w.committed), producers: map[int64]*txnProducer{}, number: w.number}
	for pid, p := range w.producers {
		known := *p
		v.producers[pid] = &known
	}
	return v
}

// verifySurvivor starts a broker on a crashed disk and compares its records with the model, both immediately and after
// further compactions. The last argument is the model as it was before the append that the crash interrupted.
func (w *txnWorld) verifySurvivor(survivor *disk.Mem, storeLost bool, before *txnWorld) error {
	w.t.Helper()
	if storeLost {
		if err := survivor.RemoveAll(coldDir(dataDir)); err != nil {
			return err
		}
	}
	b, err := startBroker(survivor, w.settings)
	if err != nil {
		return err
	}
	defer b.kill(w.t)
	v := before.model()
	v.world = &world{t: w.t, mem: survivor, b: b, settings: w.settings, closings: w.closings}
	s, err := v.partition().State(w.t.Context())
	if err != nil {
		return err
	}
	if v.next = s.End; v.next > w.next { // the unacknowledged append survived
		v.committed, v.producers = w.model().committed, w.model().producers
	}
	if err := v.compare(); err != nil {
		return err
	}
	for range 3 {
		v.plain("c")
		v.compact()
		if err := v.compare(); err != nil {
			return fmt.Errorf("after another cleaning: %w", err)
		}
	}
	return b.checkHealthy()
}
