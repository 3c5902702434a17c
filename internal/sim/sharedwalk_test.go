package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/fixture"
)

// This file runs random sequences of operations on a cluster's volume. The broker that owns the volume, its disk or its
// connection to the object store can fail at any time, and another broker then takes over. Like real clients, the test
// retries requests that got no response, and expects the same result as without the failure.

// sharedWalk runs a random sequence of operations against brokers that share an object store.
type sharedWalk struct {
	*walk
	o      *owners
	apps   *apps
	former []*formerOwner
	seen   map[string]int // number of failures, by kind
	taken  int            // number of takeovers after which the new owner served requests
}

// formerOwner is a broker that another one has replaced.
type formerOwner struct {
	*owner
	w         world // a copy of the test fixture that still sends its requests to this broker
	batches   []sent
	offsets   []int64       // offsets of the batches, according to the next owner
	responses []outcome     // this broker's responses to the batches
	errs      []error       // non-nil for each batch that got no response
	call      string        // name of the clientCall passed to send; empty if it got no response
	code      int16         // error code in the response to that clientCall
	done      chan struct{} // closed when all requests have finished
}

// formersMax limits the former owners that run at the same time.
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

// pause waits for a short random time, so that requests in flight make a varying amount of progress.
func (r *sharedWalk) pause() { <-time.After(time.Duration(r.rng.Int64N(int64(10 * time.Millisecond)))) }

// send produces the batches and sends the request e to this broker, both in the background. It closes f.done when all
// requests have finished.
func (f *formerOwner) send(batches []sent, e clientCall) {
	f.batches, f.done = batches, make(chan struct{})
	f.responses, f.errs = make([]outcome, len(batches)), make([]error, len(batches))
	// Build the request before sending it in the background. Building reads the model, which the test changes while the
	// request is in flight.
	request := e.request()
	var both sync.WaitGroup
	both.Go(func() {
		if resp, err := f.w.try(request, e.version); err == nil {
			f.call, f.code = e.name, e.code(resp)
		}
	})
	both.Go(func() {
		var flights []flight
		for _, b := range batches {
			flights = append(flights, f.w.launch("fsynced", -1, slices.Clone(b.data)))
		}
		for i, x := range flights {
			f.responses[i], f.errs[i] = x.land()
		}
	})
	go func() {
		both.Wait()
		close(f.done)
	}()
}

// replaceOwner injects a failure into the owner while requests are in flight, lets another broker take over, and
// retries the requests.
func (r *sharedWalk) replaceOwner(what string, inject func(old *formerOwner)) {
	r.t.Helper()
	r.seen[what]++
	old := &formerOwner{owner: r.o.all[r.mem], w: *r.world}
	batches, e := r.burst("fsynced"), r.apps.next()
	r.note("%s; in flight: %s", what, e.name)
	if r.rng.IntN(2) == 0 {
		inject(old)
		old.send(batches, e)
	} else {
		old.send(batches, e)
		r.pause()
		inject(old)
	}
	r.pause()
	r.former = append(r.former, old)
	r.startSuccessor()
	r.resend(old)
	r.apps.finish(e)
	if len(r.former) > formersMax {
		r.stopFormer(0)
	}
}

// startSuccessor lets another broker take over. At random, earlier candidates crash during their takeover, or a rival
// tries concurrently.
func (r *sharedWalk) startSuccessor() {
	r.t.Helper()
	r.b = nil
	for r.rng.IntN(3) == 0 {
		r.seen["died while it took over"]++
		r.takeOverAndExit(disk.Fault{At: r.rng.Int64N(400), Kind: disk.FaultCrash})
	}
	for r.b == nil {
		var rival sync.WaitGroup
		if r.rng.IntN(4) == 0 {
			r.seen["two took over at once"]++
			rival.Go(func() { r.takeOverAndExit() })
		}
		if r.rng.IntN(4) == 0 { // the same machine restarts after a power loss, with what survived on its disk
			r.mem = r.mem.CrashClone(r.rng.Float64(), r.rng.Int64())
		} else {
			r.mem = disk.NewMem()
		}
		x, b, err := r.startOwner(r.mem)
		rival.Wait()
		// The competing broker took over last, so it now owns the volume.
		if errors.Is(err, volume.ErrLost) || x != nil && x.v.ConfirmOwnership(context.Background()) != nil {
			x.kill(b)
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

func (r *sharedWalk) startOwner(local disk.FS, faults ...disk.Fault) (*owner, *testBroker, error) {
	x, err := r.o.take(local, faults...)
	if err != nil {
		return nil, nil, err
	}
	b, err := startBroker(x.fs(), r.settings)
	return x, b, err
}

// takeOverAndExit starts a broker that attempts a takeover, and then kills it.
func (r *sharedWalk) takeOverAndExit(faults ...disk.Fault) {
	x, b, _ := r.startOwner(disk.NewMem(), faults...)
	x.kill(b)
}

// kill ends a broker's process. x and b may be nil if its startup failed.
func (x *owner) kill(b *testBroker) {
	if x != nil {
		x.end()
	}
	if b != nil {
		b.node.Kill()
	}
}

// resend sends the former owner's in-flight batches to the new owner. They are all recent enough to be recognised as
// duplicates.
func (r *sharedWalk) resend(old *formerOwner) {
	r.t.Helper()
	for _, b := range old.batches {
		code, offset, err := r.raw("fsynced", slices.Clone(b.data)) // cloned because the broker modifies it
		if err != nil || code != codeNone {
			r.t.Fatalf("producer %d sequence %d was in flight, and its retry got code %d, %v", b.pid, b.base, code, err)
		}
		old.offsets = append(old.offsets, offset)
		r.models["fsynced"].acknowledge(b.pid, b.epoch, b.base, b.records, offset)
	}
}

// reconnectFormer restores a random former owner's connection to the object store, and then stops that broker.
func (r *sharedWalk) reconnectFormer() {
	r.t.Helper()
	if len(r.former) == 0 {
		return
	}
	i := r.rng.IntN(len(r.former))
	r.note("former owner %d of %d wakes up", i, len(r.former))
	r.former[i].link.Cut.Store(false)
	select {
	case <-r.former[i].done:
	case <-time.After(time.Second): // the interval at which the former owner polls the object store
	}
	r.stopFormer(i)
}

func (f *formerOwner) stop(t testing.TB) {
	f.end()
	<-f.done
	f.w.b.kill(t)
}

// stopFormer kills former owner i, and checks the responses that it sent.
func (r *sharedWalk) stopFormer(i int) {
	r.t.Helper()
	old := r.former[i]
	r.former = slices.Delete(r.former, i, i+1)
	old.stop(r.t)
	if old.code != codeNone && !fixture.IsRetriable(old.code) {
		r.t.Fatalf("%s: a former owner responds %v", old.call, kerr.ErrorForCode(old.code))
	}
	refused := false
	for i, b := range old.batches {
		got, err := old.responses[i], old.errs[i]
		switch {
		case err != nil:
		case got.code == codeNone && got.offset != old.offsets[i]:
			r.t.Fatalf("producer %d sequence %d was acknowledged at %d, and is at %d", b.pid, b.base, got.offset, old.offsets[i])
		case got.code == codeNone, got.code == codeStorage, refused && got.code == codeOutOfOrder:
		default:
			r.t.Fatalf("producer %d sequence %d: a former owner responds with code %d", b.pid, b.base, got.code)
		}
		refused = refused || err != nil || got.code != codeNone
	}
}

// failures returns the operations that this test adds to the random mix: failures of the volume's owner and of the
// object store, and the actions of the simulated transactional applications.
func (r *sharedWalk) failures() []walkOp {
	replaced := func(weight int, what string, inject func(old *formerOwner)) walkOp {
		return walkOp{weight, func() { r.replaceOwner(what, inject) }}
	}
	badDisk := func(kind disk.FaultKind) func(old *formerOwner) {
		return func(old *formerOwner) {
			old.local.Add(disk.Fault{At: r.rng.Int64N(20), Times: disk.Forever, Kind: kind})
		}
	}
	return []walkOp{
		replaced(12, "replaced by mistake", func(*formerOwner) {}),
		replaced(12, "cut off from the store", func(old *formerOwner) { old.link.Cut.Store(true) }),
		replaced(12, "died", func(old *formerOwner) { old.link.Cut.Store(true); old.local.Crash() }),
		replaced(4, "died, as did all former ones", func(old *formerOwner) {
			old.link.Cut.Store(true)
			for len(r.former) > 0 {
				r.stopFormer(0)
			}
		}),
		replaced(8, "disk failed", badDisk(disk.FaultError)),
		replaced(8, "disk was full", badDisk(disk.FaultNoSpace)),
		{16, r.reconnectFormer}, {150, r.apps.step}, {10, r.apps.check}, {5, r.apps.compact},
		{6, r.setStoreFaults},
	}
}

// setStoreFaults picks a new rate, possibly zero, at which the object store loses, delays and repeats requests.
func (r *sharedWalk) setStoreFaults() {
	every := []int{0, 12, 30, 100}[r.rng.IntN(4)]
	r.note("one request in %d has a fault of each kind", every)
	r.o.store.SetFaults(every, r.rng.Uint64(), time.Duration(r.rng.IntN(200))*time.Millisecond)
}

// TestSharedWalk runs a random mix of all operations and failures on a volume.
func TestSharedWalk(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	steps := longtest.Or(300, 1500)
	var taken, faults, noResponse atomic.Int64
	t.Cleanup(func() {
		t.Logf("%d faults and %d takeovers; %d requests to the store got no response", faults.Load(), taken.Load(), noResponse.Load())
	})
	for i, seed := range fixture.WalkSeeds(t, longtest.IfPlain(1, 2), 4) {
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
			if r.o.Fetched.Load() == 0 {
				t.Error("no old data was read from the store")
			}
			t.Logf("seed %d: %d takeovers, %v", seed, r.taken, r.seen)
			taken.Add(int64(r.taken))
			noResponse.Add(r.o.NoResponse.Load())
			for _, n := range r.seen {
				faults.Add(int64(n))
			}
		})
	}
}
