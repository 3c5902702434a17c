package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// cluster is a set of in-process brokers that share a store.
type cluster struct {
	t        *testing.T
	store    *objects.Mem
	requests atomic.Int64 // counts the requests to the store
	// putAt is how long a Put takes to reach the store, keyed by broker address. Such a Put returns after putTime in
	// total.
	putAt map[string]time.Duration
	// wrap, if set, wraps the store of each broker.
	wrap  func(objects.Store) objects.Store
	level int // the level at which brokers start
	// listeners has the advertised addresses of brokers, keyed by broker address.
	listeners map[string]map[string]string
	portsOpen bool // ports accept connections even while their brokers do not serve
	mu        struct {
		sync.Mutex
		serving map[string]Assignment // keyed by broker address
		past    []string              // addresses of the brokers that have served, in order
	}
}

// broker is a member of a test cluster. It can be disconnected from the store, to simulate a process that is dead,
// frozen or partitioned.
type broker struct {
	c       *cluster
	address string
	local   *disk.Mem
	cancel  context.CancelFunc
	ended   chan error
	view    atomic.Pointer[View] // set by joined
	member  bool                 // between Joined and its leave function
	reach   struct {
		sync.Mutex
		cut  chan struct{} // non-nil while disconnected; closed on reconnection
		dead bool          // set by die
	}
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, store: objects.NewMem()}
	c.mu.serving = map[string]Assignment{}
	return c
}

// waitConnected counts a request and blocks while the broker is disconnected from the store.
func (b *broker) waitConnected(ctx context.Context) error {
	b.c.requests.Add(1)
	b.reach.Lock()
	cut := b.reach.cut
	b.reach.Unlock()
	if cut == nil {
		return nil
	}
	select {
	case <-cut:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (b *broker) disconnect() {
	b.reach.Lock()
	defer b.reach.Unlock()
	b.reach.cut = make(chan struct{})
}

func (b *broker) reconnect() {
	b.reach.Lock()
	defer b.reach.Unlock()
	close(b.reach.cut)
	b.reach.cut = nil
}

// die makes the process appear dead to the other brokers.
func (b *broker) die() {
	b.disconnect()
	b.reach.Lock()
	defer b.reach.Unlock()
	b.reach.dead = true
}

// remoteStore is one broker's connection to the store. Requests block while the broker is disconnected.
type remoteStore struct {
	objects.Store
	b *broker
}

func (s remoteStore) Create(ctx context.Context, name string, data []byte) error {
	if err := s.b.waitConnected(ctx); err != nil {
		return err
	}
	return s.Store.Create(ctx, name, data)
}

func (s remoteStore) Put(ctx context.Context, name string, data []byte) error {
	if err := s.b.waitConnected(ctx); err != nil {
		return err
	}
	if at, slow := s.b.c.putAt[s.b.address]; slow {
		<-time.After(at)
		defer func() { <-time.After(putTime - at) }()
	}
	return s.Store.Put(ctx, name, data)
}

const putTime = 30 * time.Millisecond

func (s remoteStore) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if err := s.b.waitConnected(ctx); err != nil {
		return nil, err
	}
	return s.Store.Get(ctx, name, off, n)
}

func (s remoteStore) List(ctx context.Context, prefix, after string, limit int) ([]objects.Object, error) {
	if err := s.b.waitConnected(ctx); err != nil {
		return nil, err
	}
	return s.Store.List(ctx, prefix, after, limit)
}

// fakeServer is a Server that only tracks which brokers are serving.
type fakeServer struct {
	c       *cluster
	address string
	offline chan struct{}
}

func (s *fakeServer) Offline() <-chan struct{} { return s.offline }

func (s *fakeServer) Stop(context.Context) error {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	delete(s.c.mu.serving, s.address)
	return nil
}

func (c *cluster) serve(address string) func(context.Context, Assignment) (Server, error) {
	return func(_ context.Context, p Assignment) (Server, error) {
		name := filepath.Join(p.Dir, fmt.Sprintf("%d", time.Now().UnixNano()))
		if err := disk.WriteFileAtomic(p.Volume.FS(), name, []byte(address)); err != nil {
			return nil, err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.mu.serving[address] = p
		c.mu.past = append(c.mu.past, address)
		return &fakeServer{c, address, make(chan struct{})}, nil
	}
}

// start starts a broker. If id is 0, an id is allocated.
func (c *cluster) start(address string, id int32, local *disk.Mem) *broker {
	b := &broker{c: c, address: address, local: local, ended: make(chan error, 1)}
	var ctx context.Context
	ctx, b.cancel = context.WithCancel(context.Background())
	o := Options{
		Store: remoteStore{c.store, b}, Local: local, Path: "/data", ID: id, HasID: id != 0, StopMax: time.Second,
		Volume: volume.Options{Interval: -1}, Logger: slog.New(slog.DiscardHandler), Level: c.level,
	}
	if c.wrap != nil {
		o.Store = c.wrap(o.Store)
	}
	o.Host = testHost{
		cluster: c, address: address, store: o.Store, broker: b,
		describe: func() Entry { return Entry{Address: address, Listeners: c.listeners[address]} },
	}
	go func() {
		err := Run(ctx, o)
		if errors.Is(err, ErrLevel) {
			o.Level = 2
			err = Run(ctx, o)
		}
		if b.member {
			c.t.Errorf("%s has not left", address)
		}
		b.ended <- err
	}()
	c.t.Cleanup(b.cancel)
	return b
}

// joined serves Host.Joined. The broker must not be serving when it joins or leaves.
func (b *broker) joined(id int32, process uint64, view *View) (leave func(), err error) {
	set := func(member bool) {
		if b.member == member || b.c.assignment(b.address).View == view || id == 0 || process == 0 {
			b.c.t.Errorf("%s joins or leaves out of order, as broker %d", b.address, id)
		}
		b.member = member
	}
	set(true)
	b.view.Store(view)
	return func() { set(false) }, nil
}

func (c *cluster) listens(_ context.Context, address string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, serves := c.mu.serving[address]; serves || c.portsOpen {
		return nil
	}
	return &syscallError{}
}

type syscallError struct{}

func (*syscallError) Error() string { return "refused" }
func (*syscallError) Unwrap() error { return syscall.ECONNREFUSED }

// owner waits until exactly one serving broker can confirm its ownership, and returns its address.
func (c *cluster) owner(within time.Duration) string {
	c.t.Helper()
	began := time.Now()
	for time.Since(began) <= within {
		synctest.Wait()
		c.mu.Lock()
		var alive []string
		for address, p := range c.mu.serving {
			if ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond); p.Volume.ConfirmOwnership(ctx) == nil {
				alive = append(alive, address)
				cancel()
			} else {
				cancel()
			}
		}
		c.mu.Unlock()
		if len(alive) == 1 {
			return alive[0]
		}
		if len(alive) > 1 {
			c.t.Fatalf("%v serve at the same time", alive)
		}
		<-time.After(50 * time.Millisecond)
	}
	c.t.Fatalf("no broker serves after %s; past owners: %v", within, c.mu.past)
	return ""
}

func (c *cluster) assignment(address string) Assignment {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.serving[address]
}

func (b *broker) stop() {
	b.c.t.Helper()
	b.cancel()
	if err := <-b.ended; err != nil {
		b.c.t.Errorf("%s: %v", b.address, err)
	}
}

// TestTakeOver checks that a standby takes over promptly when the serving broker stops, dies, is disconnected or is
// drained.
func TestTakeOver(t *testing.T) {
	for _, c := range []struct {
		name   string
		to     func(b *broker)
		within time.Duration
	}{
		{"owner stops", func(b *broker) { b.stop() }, time.Second},
		{"owner crashes", func(b *broker) {
			b.die()
			b.c.mu.Lock()
			delete(b.c.mu.serving, b.address)
			b.c.mu.Unlock()
		}, time.Second},
		{"owner is disconnected", (*broker).disconnect, silenceMax + 2*heartbeatInterval},
		{"owner is drained", func(b *broker) {
			b.c.mu.Lock()
			id := b.c.mu.serving[b.address].ID
			b.c.mu.Unlock()
			if err := Drain(b.c.t.Context(), b.c.store, id); err != nil {
				b.c.t.Fatal(err)
			}
			<-time.After(2 * heartbeatInterval)
		}, time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				all := newCluster(t)
				brokers := map[string]*broker{}
				for _, address := range []string{"a:1", "b:1", "c:1"} {
					brokers[address] = all.start(address, 0, disk.NewMem())
				}
				first := all.owner(2 * time.Second)
				<-time.After(20 * time.Second) // a healthy owner must not be replaced
				if again := all.owner(time.Second); again != first || len(all.mu.past) != 1 {
					t.Fatalf("unexpected takeover: %v", all.mu.past)
				}
				c.to(brokers[first])
				second := all.owner(c.within)
				if second == first {
					t.Fatalf("%s still serves", first)
				}
				for _, o := range all.assignment(second).View.Others() {
					if o.Address == first && !o.Offline && brokers[first].reach.cut != nil {
						t.Errorf("clients of %s are sent to %s", second, first)
					}
				}
				<-time.After(time.Minute)
				if again := all.owner(time.Second); again != second || len(all.mu.past) != 2 {
					t.Fatalf("unexpected takeover after %s: %v", second, all.mu.past)
				}
				if b := brokers[first]; b.reach.cut != nil && !b.reach.dead {
					b.reconnect() // the former owner now discovers that it was replaced
					<-time.After(2 * heartbeatInterval)
					if now := all.owner(time.Second); now != second {
						t.Errorf("%s serves after %s came back, not %s", now, first, second)
					}
				}
				for _, b := range brokers {
					if b.reach.dead {
						b.reconnect()
					}
					b.cancel()
				}
				<-time.After(time.Minute)
			})
		})
	}
}

// TestFormerOwnersAreOffline checks that owners that died before this broker started are reported as offline.
func TestFormerOwnersAreOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		for id := range int32(2) {
			text := fmt.Appendf(nil, `{"format":1,"id":%d,"process":1,"state":"serves"}`, id+1)
			if err := c.store.Put(t.Context(), entryName(id+1), text); err != nil {
				t.Fatal(err)
			}
		}
		b := c.start("a:1", 0, disk.NewMem())
		if others := c.assignment(c.owner(time.Second)).View.Others(); len(others) != 2 || !others[0].Offline || !others[1].Offline {
			t.Errorf("%+v", others)
		}
		b.stop()
	})
}

// TestIdleRequests checks that three idle brokers send at most 6 requests per second to the store.
func TestIdleRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const seconds = 300
		c := newCluster(t)
		c.level = 1 // which adds the check for a request to upgrade
		var all []*broker
		for _, address := range []string{"a:1", "b:1", "c:1"} {
			all = append(all, c.start(address, 0, disk.NewMem()))
		}
		c.owner(2 * time.Second)
		before := c.requests.Load()
		<-time.After(seconds * time.Second)
		if got := c.requests.Load() - before; got > 6*seconds || got == 0 {
			t.Errorf("%d requests in %d s", got, seconds)
		}
		for _, b := range all {
			b.stop()
		}
	})
}

// TestRestart checks that a broker that restarts after a crash keeps its id and takes over immediately. The directory
// lock proves that the old process is gone.
func TestRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, local := newCluster(t), disk.NewMem()
		b := c.start("a:1", 0, local)
		c.owner(time.Second)
		b.die()
		delete(c.mu.serving, "a:1")
		again := c.start("a:2", 0, local.CrashClone(0, 1))
		if now := c.owner(time.Second); now != "a:2" {
			t.Errorf("%s serves", now)
		}
		if id := c.mu.serving["a:2"].ID; id != firstID {
			t.Errorf("the broker id is %d", id)
		}
		again.stop()
		b.reconnect()
		b.cancel()
		<-time.After(time.Minute)
	})
}

// TestDuplicateID checks that one of two brokers with the same node.id exits with a clear error.
func TestDuplicateID(t *testing.T) {
	testDuplicateID(t, nil)
}

// TestDuplicateIDInLockstep checks that a duplicate broker id is detected even if the two brokers write their
// heartbeats at almost the same time, always in the same order. This timing can hide the conflict only if the later
// writer has the lower Entry.Process. That number is random, so the test repeats.
func TestDuplicateIDInLockstep(t *testing.T) {
	for range 20 {
		testDuplicateID(t, map[string]time.Duration{"a:1": putTime / 3, "b:1": putTime / 2})
	}
}

func testDuplicateID(t *testing.T, putAt map[string]time.Duration) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.putAt = putAt
		a, b := c.start("a:1", 7, disk.NewMem()), c.start("b:1", 7, disk.NewMem())
		var err error
		select {
		case err = <-a.ended:
			a = b
		case err = <-b.ended:
		case <-time.After(5 * heartbeatInterval):
			t.Fatal("both brokers are still running")
		}
		if err == nil || !strings.Contains(err.Error(), "broker id 7 is also used by") {
			t.Errorf("Run returned %v", err)
		}
		c.owner(silenceMax + 2*heartbeatInterval)
		a.stop()
	})
}

// TestRestored checks that a broker rejects a store that is in an older state than it last saw.
func TestRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, local := newCluster(t), disk.NewMem()
		b := c.start("a:1", 0, local)
		c.owner(time.Second)
		b.stop()
		c.store = objects.NewMem()
		if err := <-c.start("a:1", 0, local).ended; !errors.Is(err, ErrRestored) {
			t.Errorf("Run returned %v", err)
		}
	})
}

// TestPowerLoss checks that the identity file survives a power loss.
func TestPowerLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, local := newCluster(t), disk.NewMem()
		b := c.start("a:1", 0, local)
		c.owner(time.Second)
		for seed := range int64(20) {
			d, err := openDirectory(local.CrashClone(0.5, seed), "/data")
			if err != nil || d.last.ID != firstID || d.last.Epoch != 1 {
				t.Fatalf("seed %d: %+v, %v", seed, d, err)
			}
		}
		b.stop()
	})
}

// TestUnreadableEntry checks that invalid status entries, and those of a later version, do not prevent a takeover.
func TestUnreadableEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		a := c.start("a:1", 1, disk.NewMem())
		c.owner(time.Second)
		for name, text := range map[string]string{"b/8": "what?", "b/9": `{"format":2,"id":9}`} {
			if err := c.store.Put(t.Context(), name, []byte(text)); err != nil {
				t.Fatal(err)
			}
		}
		a.stop()
		b := c.start("b:1", 2, disk.NewMem())
		if now := c.owner(2 * time.Second); now != "b:1" {
			t.Errorf("%s serves", now)
		}
		b.stop()
	})
}

// TestForeignDirectory checks that a broker refuses to use a directory that holds other data as its cache of the store.
func TestForeignDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local := disk.NewMem()
		if err := disk.MakeDir(local, "/data"); err != nil {
			t.Fatal(err)
		}
		if err := disk.WriteFileAtomic(local, "/data/catalog.log", []byte("topics")); err != nil {
			t.Fatal(err)
		}
		if err := <-newCluster(t).start("a:1", 0, local).ended; !errors.Is(err, ErrForeign) {
			t.Errorf("Run returned %v", err)
		}
	})
}
