package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/cluster/objects"
)

// hooked is a store that runs a hook ahead of each request except Delete. If the hook returns an error, the request
// fails with it.
type hooked struct {
	objects.Store
	before func(ctx context.Context, kind, name string) error
}

func (c *cluster) hook(before func(ctx context.Context, kind, name string) error) {
	c.wrap = func(s objects.Store) objects.Store { return hooked{s, before} }
}

func (h hooked) Create(ctx context.Context, name string, data []byte) error {
	if err := h.before(ctx, "create", name); err != nil {
		return err
	}
	return h.Store.Create(ctx, name, data)
}

func (h hooked) Put(ctx context.Context, name string, data []byte) error {
	if err := h.before(ctx, "put", name); err != nil {
		return err
	}
	return h.Store.Put(ctx, name, data)
}

func (h hooked) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if err := h.before(ctx, "get", name); err != nil {
		return nil, err
	}
	return h.Store.Get(ctx, name, off, n)
}

func (h hooked) List(ctx context.Context, prefix, after string, limit int) ([]objects.Object, error) {
	if err := h.before(ctx, "list", prefix); err != nil {
		return nil, err
	}
	return h.Store.List(ctx, prefix, after, limit)
}

// TestStartSurvivesErrors checks that a broker starts and gets the first id even if random requests fail or lose their
// responses.
func TestStartSurvivesErrors(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.store.SetFaults(5, seed, 0)
			b := c.start("a:1", 0, disk.NewMem())
			<-time.After(30 * time.Second)
			c.store.SetFaults(0, 0, 0)
			if id := c.assignment(c.owner(time.Second)).ID; id != firstID {
				t.Errorf("seed %d: the broker id is %d", seed, id)
			}
			b.stop()
		})
	}
}

// refuse makes the store deny the selected requests. As in production, brokers retry them only briefly during startup.
func (c *cluster) refuse(refuses func(request string) bool) {
	c.wrap = func(s objects.Store) objects.Store {
		o := objects.Observed(hooked{s, func(_ context.Context, kind, name string) error {
			if refuses(kind + " " + name) {
				return objects.ErrRefused
			}
			return nil
		}}, metrics.NewStore(), slog.New(slog.DiscardHandler))
		o.SetPatience(objects.Patience{Refusal: time.Second})
		return o
	}
}

// TestRunningBrokersOutlastRefusals checks that running brokers keep retrying while the store denies access.
func TestRunningBrokersOutlastRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		var refuses atomic.Bool
		c.refuse(func(string) bool { return refuses.Load() })
		a := c.start("a:1", 1, disk.NewMem())
		c.owner(time.Second)
		b := c.start("b:1", 2, disk.NewMem())
		<-time.After(time.Second)
		refuses.Store(true)
		<-time.After(5 * time.Minute)
		refuses.Store(false)
		<-time.After(time.Minute)
		if c.owner(time.Second); len(c.mu.past) != 1 {
			t.Errorf("the owners were: %v", c.mu.past)
		}
		b.stop()
		a.stop()
	})
}

// TestStartEndsWhenRefused checks that a starting broker exits with the cause if it is denied access to any kind of
// object.
func TestStartEndsWhenRefused(t *testing.T) {
	for _, refused := range []string{"list id/", "create id/", "get b/", "list b/", "list log/", "create log/"} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.refuse(func(request string) bool { return strings.HasPrefix(request, refused) })
			select {
			case err := <-c.start("a:1", 0, disk.NewMem()).ended:
				if !errors.Is(err, objects.ErrRefused) {
					t.Errorf("%s: %v", refused, err)
				}
			case <-time.After(time.Minute):
				t.Errorf("%s: the broker still runs", refused)
			}
		})
	}
}

// TestStalledRequestsKeepOwner checks that the owner is not replaced when list requests stall, or when all requests of
// all brokers do.
func TestStalledRequestsKeepOwner(t *testing.T) {
	for _, stalled := range []string{"list", ""} {
		synctest.Test(t, func(t *testing.T) {
			c, resume := newCluster(t), make(chan struct{})
			var stalls atomic.Bool
			c.hook(func(ctx context.Context, kind, _ string) error {
				if stalls.Load() && strings.HasPrefix(kind, stalled) {
					select {
					case <-resume:
					case <-ctx.Done():
					}
					if kind == "put" {
						<-time.After(time.Second)
					}
				}
				return ctx.Err()
			})
			a := c.start("a:1", 1, disk.NewMem())
			c.owner(time.Second)
			b := c.start("b:1", 2, disk.NewMem())
			<-time.After(10 * time.Second)
			stalls.Store(true)
			<-time.After(time.Minute)
			close(resume)
			<-time.After(time.Minute)
			if c.owner(time.Second); len(c.mu.past) != 1 {
				t.Errorf("with stalled %q, the owners were: %v", stalled, c.mu.past)
			}
			b.stop()
			a.stop()
		})
	}
}

// TestOneWriteASecond uses a store that accepts one write per second to each object. A handover must be quick and
// happen only once, regardless of its timing relative to the heartbeats.
func TestOneWriteASecond(t *testing.T) {
	testOneWriteASecond(t, 1)
	testOneWriteASecond(t, 2)
}

func testOneWriteASecond(t *testing.T, level int) {
	for after := time.Duration(0); after < heartbeatInterval; after += 250 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.level = level
			var written sync.Map
			c.hook(func(_ context.Context, kind, name string) error {
				if at, ok := written.Load(name); kind == "put" && ok && time.Since(at.(time.Time)) < time.Second {
					return errors.New("status 429")
				} else if kind == "put" {
					written.Store(name, time.Now())
				}
				return nil
			})
			a := c.start("a:1", 1, disk.NewMem())
			c.owner(100 * time.Millisecond)
			<-time.After(5 * time.Second)
			others := []*broker{c.start("b:1", 2, disk.NewMem()), c.start("c:1", 3, disk.NewMem())}
			<-time.After(10*time.Second + after)
			a.stop()
			c.owner(time.Second)
			if <-time.After(time.Minute); len(c.mu.past) != 2 {
				t.Errorf("after %s the owners were: %v", after, c.mu.past)
			}
			for _, b := range others {
				b.stop()
			}
		})
	}
}

// TestLoneBrokerReopens checks that a cluster's only broker serves again after its volume fails, unless the store has
// lost data that the broker wrote.
func TestLoneBrokerReopens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		b := c.start("a:1", 0, disk.NewMem())
		for failures := range 3 { // the pause doubles with each failure
			_ = c.assignment(c.owner(reopenPause + reopenPause<<failures/2)).Volume.Close(t.Context())
		}
		v := c.assignment(c.owner(reopenPause + 4*reopenPause)).Volume
		newest, err := c.store.List(t.Context(), "log/", "", 1)
		if err = errors.Join(err, c.store.Delete(t.Context(), []string{newest[0].Name}), v.Close(t.Context())); err != nil {
			t.Fatal(err)
		}
		if err := <-b.ended; !errors.Is(err, ErrRestored) {
			t.Errorf("Run returned %v", err)
		}
	})
}

// TestEntryAheadOfLog covers a broker's status entry whose epoch is higher than any in the volume's log. The entry must
// neither block a takeover nor cause repeated ones.
func TestEntryAheadOfLog(t *testing.T) {
	for _, state := range []State{Left, Serves} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			if err := c.store.Put(t.Context(), "b/9", fmt.Appendf(nil, `{"format":1,"id":9,"process":1,"epoch":50,"state":%q}`, state)); err != nil {
				t.Fatal(err)
			}
			a, b := c.start("a:1", 1, disk.NewMem()), c.start("b:1", 2, disk.NewMem())
			c.owner(silenceMax + 2*heartbeatInterval)
			if <-time.After(time.Minute); len(c.mu.past) != 1 {
				t.Errorf("the owners were: %v", c.mu.past)
			}
			a.stop()
			b.stop()
		})
	}
}

// TestStartOnFullDisk checks that a broker starts even if the disk is full of files that its previous process cached.
func TestStartOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, local := newCluster(t), disk.NewMem()
		b := c.start("a:1", 0, local)
		c.owner(time.Second)
		b.stop()
		if err := disk.WriteFileSynced(local, "/data/volume/segment", make([]byte, 1<<20)); err != nil {
			t.Fatal(err)
		}
		local.SetCapacity(local.UsedBytes())
		b = c.start("a:1", 0, local)
		c.owner(time.Second)
		b.stop()
	})
}

// TestForeignObjects checks that objects of other programs are ignored and not deleted.
func TestForeignObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		names := []string{
			"log/", "log/2026.txt", "log/2026010112000000", "log/ffff", "log/ffffffffffff00.txt", "log/readme",
			"id/", "id/0", "id/deadbeef", "id/ffff", "id/x", "b/", "b/007", "b/5", "b/readme", "check/list",
		}
		for i := range entriesMax {
			names = append(names, fmt.Sprintf("b/0-%d", i))
		}
		for _, name := range names {
			if err := c.store.Put(t.Context(), name, []byte(`{"format":1,"id":1002,"process":1,"epoch":7,"state":"left"}`)); err != nil {
				t.Fatal(err)
			}
		}
		for id := range int32(2) {
			b := c.start("a:1", 0, disk.NewMem())
			if got := c.assignment(c.owner(time.Second)).ID; got != firstID+id {
				t.Errorf("the broker id is %d", got)
			}
			if all, err := Entries(t.Context(), c.store); len(all) == 0 || all[len(all)-1].ID != firstID+id || err != nil {
				t.Errorf("the entries are %+v, %v", all, err)
			}
			b.stop()
		}
		for _, name := range names {
			if _, err := c.store.Get(t.Context(), name, 0, 0); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// TestTakeoverWithUnreadableObject checks that a broker that cannot read one object leaves the volume to another.
func TestTakeoverWithUnreadableObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		a := c.start("a:1", 1, disk.NewMem())
		c.owner(time.Second)
		newest, err := c.store.List(t.Context(), "log/", "", 1)
		if err != nil {
			t.Fatal(err)
		}
		var fenced atomic.Bool
		c.hook(func(_ context.Context, kind, name string) error {
			fenced.CompareAndSwap(false, kind == "create" && strings.HasPrefix(name, "log/"))
			if fenced.Load() && kind == "get" && name == newest[0].Name {
				return errors.New("status 500")
			}
			return nil
		})
		b := c.start("b:1", 2, disk.NewMem())
		<-time.After(time.Second)
		a.stop()
		<-time.After(2 * time.Second)
		c.hook(func(context.Context, string, string) error { return nil })
		other := c.start("c:1", 3, disk.NewMem())
		if got := c.owner(30 * time.Second); got != "c:1" || !fenced.Load() {
			t.Errorf("the owner is %s; the second broker has written a fence: %v", got, fenced.Load())
		}
		b.stop()
		other.stop()
	})
}
