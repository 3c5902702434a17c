package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/coordination/share"
)

// remoteStates holds the states of group q on the partitions of t0. They survive a crash of the coordinator.
type remoteStates struct {
	sync.Mutex
	of      [4]*share.State
	calls   int
	observe func() // called before and after each attempt
}

// apply fails every other call after its first partition.
func (r *remoteStates) apply(_ context.Context, c *share.Change) error {
	r.Lock()
	defer r.Unlock()
	r.observe()
	defer r.observe()
	r.calls++
	for _, p := range c.Partitions {
		if old := r.of[p.Partition]; old == nil || c.Stamp.After(old.Stamp) {
			if r.of[p.Partition] = share.New(c.Stamp, p.Offset); c.Delete {
				r.of[p.Partition] = nil
			}
		}
		if r.calls%2 == 1 {
			return errors.New("the volume has no owner")
		}
	}
	return nil
}

func (r *remoteStates) options() worldOptions {
	return worldOptions{partitions: 1, unclean: true, shares: &fakeStates{apply: r.apply}}
}

// shareHistory lists operations, each with its result: whether the group exists, and its start offsets.
var shareHistory = []struct {
	do    func(*world, *remoteStates) error
	after string
}{
	{func(*world, *remoteStates) error { return nil }, "false map[]"},
	{func(w *world, _ *remoteStates) error { return w.shareJoin("q", "t0") }, "true map[0:-1 1:-1 2:-1 3:-1]"},
	{func(w *world, r *remoteStates) error {
		r.of[1] = share.New(r.of[1].Stamp, 7) // The member makes progress, which no repeated change may undo.
		return nil
	}, "true map[0:-1 1:7 2:-1 3:-1]"},
	{func(w *world, _ *remoteStates) error { return w.shareLeave("q") }, "true map[0:-1 1:7 2:-1 3:-1]"},
	{func(w *world, _ *remoteStates) error { return w.shareReset("q", "t0", 5) }, "true map[0:5 1:7 2:-1 3:5]"},
	{func(w *world, _ *remoteStates) error {
		_, err := w.c.DeleteShareOffsets(context.Background(), "q", [][16]byte{topicID("t0")})
		return err
	}, "true map[]"},
	{func(w *world, _ *remoteStates) error { return w.shareReset("q", "t0", 9) }, "true map[0:9 3:9]"},
	{func(w *world, _ *remoteStates) error { return w.shareDelete("q") }, "false map[]"},
}

// checkShareRecovery starts a coordinator after a crash. Without any request, it must reach one of the allowed results.
func checkShareRecovery(t *testing.T, fs disk.FS, states [4]*share.State, allowed ...string) {
	t.Helper()
	r := &remoteStates{of: states, observe: func() {}}
	w := mustOpen(t, fs, r.options())
	<-time.After(time.Second)
	r.Lock()
	states = r.of
	r.Unlock()
	starts := map[int]int64{}
	known, _ := w.c.SharePartitions("q")
	for p, s := range states {
		if s != nil {
			starts[p] = s.Start()
		}
		if (s != nil) != slices.Contains(known[topicID("t0")], int32(p)) {
			t.Errorf("partition %d has the state %v, but the group lists %v", p, s, known)
		}
	}
	if got := fmt.Sprint(w.c.DescribeShare("q").ErrorCode == 0, starts); !slices.Contains(allowed, got) {
		t.Errorf("recovered %s, want one of %q", got, allowed)
	}
	_ = w.shareLeave("q") // There may be no member.
	if err := w.shareReset("q", "t0", 99); err != nil || r.of[0].Start() != 99 {
		t.Errorf("a reset after the recovery has no effect: %v", err)
	}
	wantError(t, w.close(), nil)
}

// TestShareCrashBetweenSteps cuts the power before, during and after each change is applied, and after each response.
func TestShareCrashBetweenSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, r, want := newMem(), &remoteStates{}, ""
		var checks []func()
		r.observe = func() {
			fs, states, want := mem.CrashClone(0, 1), r.of, want
			checks = append(checks, func() { checkShareRecovery(t, fs, states, want) })
		}
		w := mustOpen(t, mem, r.options())
		for _, step := range shareHistory {
			want = step.after
			wantError(t, step.do(w, r), nil)
			r.observe()
		}
		wantError(t, w.close(), nil)
		for _, check := range checks {
			check()
		}
	})
}

func TestShareFaultAtEveryOperation(t *testing.T) {
	longtest.Slow(t)
	for _, kind := range []disk.FaultKind{disk.FaultCrash, disk.FaultError} {
		for k, fired := int64(0), true; fired && !t.Failed(); k += longtest.Or[int64](13, 1) {
			synctest.Test(t, func(t *testing.T) {
				mem, faults, r := newMem(), disk.NewFaults(), &remoteStates{observe: func() {}}
				w := mustOpen(t, disk.NewFaulty(mem, faults), r.options())
				faults.Add(disk.Fault{At: k, Kind: kind})
				var allowed []string
				for _, step := range shareHistory {
					if allowed = append(allowed, step.after); step.do(w, r) != nil {
						break
					}
					allowed = []string{step.after}
				}
				if fired = faults.Fired() > 0; !fired && k == 0 {
					t.Error("the history has not used the disk")
				}
				faults.Crash()
				_ = w.close() // It fails on a crashed disk.
				for name, fs := range afterwards(mem, k) {
					t.Logf("fault %d at %d, %s", kind, k, name)
					checkShareRecovery(t, fs, r.of, allowed...)
				}
			})
		}
	}
}
