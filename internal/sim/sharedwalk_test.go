package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/cluster/volume"
	"ottla/internal/disk"
	"ottla/internal/longtest"
)

// The random walk on a volume: its owner, the owner's disk and its way to the store fail at any time, and another broker goes on. Clients behave as real
// ones do: what was not answered is sent again, and must then be answered as if nothing had happened.

// sharedWalk is a walk of brokers that share a store.
type sharedWalk struct {
	*walk
	o      *owners
	apps   *apps
	former []*formerOwner
	seen   map[string]int // what has happened how often
	taken  int            // take-overs that were not undone at once
}

// formerOwner is a broker after another one has taken over.
type formerOwner struct {
	*owner
	w       world // with its broker
	batches []sent
	offsets []int64       // of the batches, as the next owner says
	answers []outcome     // of this one
	errs    []error       // which withheld them
	errand  string        // another request that it has answered
	code    int16         // its answer
	landed  chan struct{} // closed when the answers are there
}

// formersMax is how many former owners there are at a time.
const formersMax = 3

func newSharedWalk(t *testing.T, seed uint64) *sharedWalk {
	o := newOwners(t)
	o.cache = 300 << 10
	r := &sharedWalk{walk: newWalk(newWrappedWorld(t, expiring, o.open), seed, fsynced, stamped), o: o, seen: map[string]int{}}
	r.apps = newApps(r.walk)
	t.Cleanup(func() {
		for _, old := range r.former {
			old.stop(t)
		}
	})
	return r
}

// pass lets a short time pass, in which what is under way gets more or less far.
func (r *sharedWalk) pass() { <-time.After(time.Duration(r.rng.Int64N(int64(10 * time.Millisecond)))) }

// sends has a client send its batches, and wait for the answers.
func (f *formerOwner) sends(batches []sent, e errand) {
	f.batches, f.landed = batches, make(chan struct{})
	f.answers, f.errs = make([]outcome, len(batches)), make([]error, len(batches))
	request := e.request() // it reads the model, which the walk changes while this request is in flight
	var both sync.WaitGroup
	both.Go(func() {
		if resp, err := f.w.try(request, e.version); err == nil {
			f.errand, f.code = e.what, e.code(resp)
		}
	})
	both.Go(func() {
		var flights []flight
		for _, b := range batches {
			flights = append(flights, f.w.launch("fsynced", -1, slices.Clone(b.data)))
		}
		for i, x := range flights {
			f.answers[i], f.errs[i] = x.land()
		}
	})
	go func() {
		both.Wait()
		close(f.landed)
	}()
}

// replaced has another broker take over after harm was done to the owner, while a client waits for its answers.
func (r *sharedWalk) replaced(what string, harm func(old *formerOwner)) {
	r.t.Helper()
	r.seen[what]++
	old := &formerOwner{owner: r.o.all[r.mem], w: *r.world}
	batches, e := r.burst("fsynced"), r.apps.next()
	r.note("%s; in flight: %s", what, e.what)
	if r.rng.IntN(2) == 0 {
		harm(old)
		old.sends(batches, e)
	} else {
		old.sends(batches, e)
		r.pass()
		harm(old)
	}
	r.pass()
	r.former = append(r.former, old)
	r.succeeds()
	r.repeats(old)
	r.apps.finish(e)
	if len(r.former) > formersMax {
		r.ends(0)
	}
}

// succeeds has another broker take over, maybe after some that die meanwhile, and maybe while one more tries to.
func (r *sharedWalk) succeeds() {
	r.t.Helper()
	r.b = nil
	for r.rng.IntN(3) == 0 {
		r.seen["died while it took over"]++
		r.tries(disk.Fault{At: r.rng.Int64N(400), Kind: disk.FaultCrash})
	}
	for r.b == nil {
		var rival sync.WaitGroup
		if r.rng.IntN(4) == 0 {
			r.seen["two took over at once"]++
			rival.Go(func() { r.tries() })
		}
		if r.rng.IntN(4) == 0 { // a machine that comes back, with its copy as a power loss has left it
			r.mem = r.mem.CrashClone(r.rng.Float64(), r.rng.Int64())
		} else {
			r.mem = disk.NewMem()
		}
		x, b, err := r.opens(r.mem)
		rival.Wait()
		if errors.Is(err, volume.ErrLost) || x != nil && x.v.ConfirmOwnership(context.Background()) != nil { // the other one came later
			x.ends(b)
			continue
		}
		if err != nil {
			r.t.Fatalf("take over: %v", err)
		}
		r.o.all[r.mem], r.b = x, b
	}
	r.taken++
	r.note("another broker serves")
}

func (r *sharedWalk) opens(local disk.FS, faults ...disk.Fault) (*owner, *testBroker, error) {
	x, err := r.o.take(local, faults...)
	if err != nil {
		return nil, nil, err
	}
	b, err := startBroker(x.fs(), r.settings)
	return x, b, err
}

// tries has a broker take over, and end.
func (r *sharedWalk) tries(faults ...disk.Fault) {
	x, b, _ := r.opens(disk.NewMem(), faults...)
	x.ends(b)
}

// ends ends the process of a broker that may not have got that far.
func (x *owner) ends(b *testBroker) {
	if x != nil {
		x.end()
	}
	if b != nil {
		b.abandon()
	}
}

// repeats sends batches again that the former owner may not have answered. All are among the last of their producer, which are remembered.
func (r *sharedWalk) repeats(old *formerOwner) {
	r.t.Helper()
	for _, b := range old.batches {
		code, offset, err := r.raw("fsynced", slices.Clone(b.data)) // which a broker changes
		if err != nil || code != codeNone {
			r.t.Fatalf("producer %d sequence %d was in flight, and is answered with code %d, %v", b.pid, b.base, code, err)
		}
		old.offsets = append(old.offsets, offset)
		r.models["fsynced"].acknowledge(b.pid, b.epoch, b.base, b.records, offset)
	}
}

// wakes has a former owner reach the store again.
func (r *sharedWalk) wakes() {
	r.t.Helper()
	if len(r.former) == 0 {
		return
	}
	i := r.rng.IntN(len(r.former))
	r.note("former owner %d of %d wakes up", i, len(r.former))
	r.former[i].link.cut.Store(false)
	select {
	case <-r.former[i].landed:
	case <-time.After(time.Second): // it looks at the store as rarely
	}
	r.ends(i)
}

func (f *formerOwner) stop(t testing.TB) {
	f.end()
	<-f.landed
	f.w.b.kill(t)
}

// ends ends the process of a former owner, and judges what it has answered.
func (r *sharedWalk) ends(i int) {
	r.t.Helper()
	old := r.former[i]
	r.former = slices.Delete(r.former, i, i+1)
	old.stop(r.t)
	if old.code != codeNone && !triesAgain(old.code) {
		r.t.Fatalf("%s: a former owner answers %v", old.errand, kerr.ErrorForCode(old.code))
	}
	refused := false
	for i, b := range old.batches {
		got, err := old.answers[i], old.errs[i]
		switch {
		case err != nil:
		case got.code == codeNone && got.offset != old.offsets[i]:
			r.t.Fatalf("producer %d sequence %d was acknowledged at %d, and is at %d", b.pid, b.base, got.offset, old.offsets[i])
		case got.code == codeNone, got.code == codeStorage, refused && got.code == codeOutOfOrder:
		default:
			r.t.Fatalf("producer %d sequence %d: a former owner answers with code %d", b.pid, b.base, got.code)
		}
		refused = refused || err != nil || got.code != codeNone
	}
}

// failures are the ways in which an owner is replaced.
func (r *sharedWalk) failures() []walkOp {
	replaced := func(weight int, what string, harm func(old *formerOwner)) walkOp {
		return walkOp{weight, func() { r.replaced(what, harm) }}
	}
	badDisk := func(kind disk.FaultKind) func(old *formerOwner) {
		return func(old *formerOwner) {
			old.local.Add(disk.Fault{At: r.rng.Int64N(20), Times: disk.Forever, Kind: kind})
		}
	}
	return []walkOp{
		replaced(12, "replaced by mistake", func(*formerOwner) {}),
		replaced(12, "cut off from the store", func(old *formerOwner) { old.link.cut.Store(true) }),
		replaced(12, "died", func(old *formerOwner) { old.link.cut.Store(true); old.local.Crash() }),
		replaced(4, "died, as did all former ones", func(old *formerOwner) {
			old.link.cut.Store(true)
			for len(r.former) > 0 {
				r.ends(0)
			}
		}),
		replaced(8, "disk failed", badDisk(disk.FaultError)),
		replaced(8, "disk was full", badDisk(disk.FaultNoSpace)),
		{16, r.wakes}, {150, r.apps.step}, {10, r.apps.check}, {5, r.apps.compacts},
		{6, r.storeFails},
	}
}

// storeFails lets the store lose, delay and repeat requests from now on, or no more.
func (r *sharedWalk) storeFails() {
	every := []int{0, 12, 30, 100}[r.rng.IntN(4)]
	r.note("one request in %d has a fault of each kind", every)
	r.o.store.SetFaults(every, r.rng.Uint64(), time.Duration(r.rng.IntN(200))*time.Millisecond)
}

// TestSharedWalk is everything at once on a volume.
func TestSharedWalk(t *testing.T) {
	t.Parallel()
	walks, steps := longtest.Or(2, 12), longtest.Or(300, 1500)
	var taken, faults, unanswered atomic.Int64
	t.Cleanup(func() {
		t.Logf("%d faults and %d take-overs; %d requests to the store had no answer besides", faults.Load(), taken.Load(), unanswered.Load())
	})
	for i := range walks {
		seed := uint64(i)
		if longtest.Enabled() && i >= walks/2 {
			seed = rand.Uint64()
		}
		t.Run(fmt.Sprintf("walk %d", i), func(t *testing.T) {
			t.Parallel()
			r := newSharedWalk(t, seed)
			defer func() {
				if t.Failed() {
					t.Logf("seed %d; the last steps:\n%s", seed, strings.Join(r.recent, "\n"))
				}
			}()
			r.run(steps, append(r.ops(), r.failures()...))
			r.apps.check()
			if r.o.fetched.Load() == 0 {
				t.Error("no old data was read from the store")
			}
			t.Logf("seed %d: %d take-overs, %v", seed, r.taken, r.seen)
			taken.Add(int64(r.taken))
			unanswered.Add(r.o.unanswered.Load())
			for _, n := range r.seen {
				faults.Add(int64(n))
			}
		})
	}
}
