package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// startAtLevel1 starts the owner a:1, the standby b:1 and the drained standby c:1 on a new store at level 1. The
// owner's requests pass through ownerStore, if that is set.
func startAtLevel1(t *testing.T, ownerStore func(objects.Store) objects.Store) (*cluster, []*broker) {
	c := newCluster(t)
	c.level, c.wrap, c.portsOpen = 1, ownerStore, true
	all := []*broker{c.start("a:1", 1, disk.NewMem())}
	c.wrap = nil
	a := c.assignment(c.owner(time.Second))
	if err := errors.Join(disk.WriteFileSynced(a.Volume.FS(), a.Dir+"/kept", []byte("kept")), Drain(t.Context(), c.store, 3)); err != nil {
		t.Fatal(err)
	}
	all = append(all, c.start("b:1", 2, disk.NewMem()), c.start("c:1", 3, disk.NewMem()))
	<-time.After(5500 * time.Millisecond)
	t.Cleanup(func() {
		for _, b := range all {
			b.cancel()
		}
		<-time.After(5 * time.Minute)
	})
	return c, all
}

func (c *cluster) storeLevel() int {
	last, err := volume.Last(c.t.Context(), c.store)
	if err != nil {
		c.t.Fatal(err)
	}
	return last.Level
}

func (c *cluster) acceptUpgrade(within time.Duration) (waitedFor []int32) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), within)
	defer cancel()
	if err := Upgrade(ctx, c.store, 2, func(e Entry) { waitedFor = append(waitedFor, e.ID) }); err != nil || c.storeLevel() != 2 {
		c.t.Fatalf("the upgrade has left level %d: %v", c.storeLevel(), err)
	}
	return waitedFor
}

// wantLevel checks that the store and the given brokers are at a level, and that the data is served.
func (c *cluster) wantLevel(level int, ids ...int32) {
	c.t.Helper()
	a := c.assignment(c.owner(0))
	if got, err := disk.ReadFile(a.Volume.FS(), a.Dir+"/kept", 10); string(got) != "kept" || c.storeLevel() != level {
		c.t.Errorf("level %d, want %d; read %q, %v", c.storeLevel(), level, got, err)
	}
	for _, id := range ids {
		if e, err := read(c.t.Context(), c.store, entryName(id)); e.Level != level || e.Formats != versions.LevelMax || e.State == Left {
			c.t.Errorf("want level %d, but broker %d has %+v, %v", level, id, e, err)
		}
	}
}

// runOldBroker writes the heartbeats of broker 9, which supports only level 1, until the result is called.
func (c *cluster) runOldBroker() (kill func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	beat := 0
	go every(ctx, func() {
		beat++
		_ = c.store.Put(ctx, "b/9", fmt.Appendf(nil, `{"format":1,"id":9,"process":1,"beat":%d,"state":"stands by"}`, beat))
	})
	synctest.Wait()
	return cancel
}

// TestUpgrade checks that the owner serves again without a pause, and that all standbys follow within seconds.
func TestUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, all := startAtLevel1(t, nil)
		c.acceptUpgrade(heartbeatInterval + upgradeInterval)
		c.wantLevel(2, 1)
		<-time.After(2 * heartbeatInterval)
		c.wantLevel(2, 1, 2, 3)
		c.acceptUpgrade(time.Millisecond)
		if <-time.After(time.Minute); c.assignment(c.owner(0)).Epoch != 3 {
			t.Errorf("the owners were %v", c.mu.past)
		}
		for _, b := range all {
			b.stop()
		}
	})
}

// TestUpgradeWithoutOwner covers a cluster in which only a drained broker runs, or none.
func TestUpgradeWithoutOwner(t *testing.T) {
	for _, running := range [][]int32{{3}, nil} {
		synctest.Test(t, func(t *testing.T) {
			c, all := startAtLevel1(t, nil)
			for _, b := range slices.Backward(all[:3-len(running)]) {
				b.stop()
			}
			c.acceptUpgrade(time.Millisecond)
			<-time.After(2 * heartbeatInterval)
			if e, _ := read(t.Context(), c.store, entryName(3)); running != nil && e.Level != 2 {
				t.Errorf("the drained broker has %+v", e)
			}
			b := c.start("d:1", 0, disk.NewMem())
			c.wantLevel(2, firstID)
			b.stop()
		})
	}
}

// TestUpgradeWaitsForOldBroker checks that an old broker blocks the upgrade only while it runs, and that a command that
// gives up leaves no request behind.
func TestUpgradeWaitsForOldBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startAtLevel1(t, nil)
		kill := c.runOldBroker()
		ctx, cancel := context.WithTimeout(t.Context(), 2*upgradeWaitMax)
		defer cancel()
		if err := Upgrade(ctx, c.store, 2, func(Entry) {}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Upgrade returned %v", err)
		}
		kill()
		<-time.After(time.Minute)
		c.wantLevel(1, 1, 2, 3)
		if ids := c.acceptUpgrade(silenceMax + 2*heartbeatInterval); !slices.Equal(ids, []int32{9}) {
			t.Errorf("the upgrade waited for %v", ids)
		}
	})
}

// TestAbandonedRequest checks that a request has no later effect if an old broker or a takeover intervenes.
func TestAbandonedRequest(t *testing.T) {
	for _, oldBroker := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c, all := startAtLevel1(t, nil)
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			err := Upgrade(ctx, c.store, 2, func(Entry) {})
			if requested, _ := isRequested(t.Context(), c.store, 1, 2); !requested {
				t.Fatalf("no request was left: %v", err)
			}
			if oldBroker {
				c.runOldBroker()()
			} else {
				all[0].stop()
			}
			<-time.After(2 * heartbeatInterval)
			if err := c.store.Delete(t.Context(), []string{"b/9"}); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Minute)
			c.wantLevel(1, 2, 3)
		})
	}
}

// freezing is a store that blocks all requests after a number of them, until thaw is closed.
type freezing struct {
	hooked
	left atomic.Int64
	thaw chan struct{}
}

func newFreezing(requests int64) *freezing {
	f := &freezing{thaw: make(chan struct{})}
	f.left.Store(requests)
	f.before = func(ctx context.Context, _, _ string) error {
		if f.left.Add(-1) < 0 {
			select {
			case <-f.thaw:
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	}
	return f
}

func (f *freezing) wrap(s objects.Store) objects.Store {
	f.Store = s
	return f
}

func (f *freezing) Delete(ctx context.Context, names []string) error {
	if err := f.before(ctx, "delete", ""); err != nil {
		return err
	}
	return f.Store.Delete(ctx, names)
}

// TestUpgradeCommandInterrupted ends the command at each of its requests: with an owner and a dead old broker, and
// without an owner. The cluster must settle on one level, and a second command must finish the upgrade.
func TestUpgradeCommandInterrupted(t *testing.T) {
	longtest.Slow(t)
	for _, owned := range []bool{true, false} {
		for requests, done := int64(0), false; !done && !t.Failed(); requests++ {
			synctest.Test(t, func(t *testing.T) {
				c, all := startAtLevel1(t, nil)
				if all[1].stop(); owned {
					c.runOldBroker()()
				} else {
					all[0].stop()
				}
				ctx, cancel := context.WithTimeout(t.Context(), 2*silenceMax)
				defer cancel()
				f := newFreezing(requests)
				if done = Upgrade(ctx, f.wrap(c.store), 2, func(Entry) {}) == nil; !done && f.left.Load() >= 0 {
					t.Fatal("the upgrade failed without an interruption")
				}
				level := c.storeLevel()
				all[1] = c.start("b:1", 2, disk.NewMem())
				<-time.After(2 * heartbeatInterval)
				c.wantLevel(level, 2, 3)
				c.acceptUpgrade(2 * silenceMax)
				<-time.After(2 * heartbeatInterval)
				c.wantLevel(2, 2, 3)
			})
		}
	}
}

// TestUpgradeOwnerInterrupted freezes the owner at each of its requests during an upgrade. The others must finish
// without it, and it must follow them when it wakes up.
func TestUpgradeOwnerInterrupted(t *testing.T) {
	longtest.Slow(t)
	for requests, done := int64(0), false; !done && !t.Failed(); requests++ {
		synctest.Test(t, func(t *testing.T) {
			f := newFreezing(1 << 40)
			c, _ := startAtLevel1(t, f.wrap)
			f.left.Store(requests)
			c.acceptUpgrade(2 * silenceMax)
			done = f.left.Load() >= 0
			<-time.After(2 * silenceMax)
			c.wantLevel(2, 2, 3)
			close(f.thaw)
			<-time.After(silenceMax)
			c.wantLevel(2, 1, 2, 3)
		})
	}
}

// The heartbeat of a dead owner may be the only evidence of rows that a failover has lost.
func TestUpgradeKeepsRowsOfDeadBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startAtLevel1(t, nil)
		entry := `{"format":1,"id":9,"process":1,"state":"stands by","rows":{"log":{"0":{"number":7,"epoch":1}}}}`
		if err := c.store.Put(t.Context(), "b/9", []byte(entry)); err != nil {
			t.Fatal(err)
		}
		c.acceptUpgrade(silenceMax + 2*heartbeatInterval)
		if e, err := read(t.Context(), c.store, "b/9"); e.Rows["log"][0].Number != 7 {
			t.Errorf("the entry is %+v, %v; want its row 7", e, err)
		}
	})
}
