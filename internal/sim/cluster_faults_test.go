package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
)

// freeze cuts a broker off from the store, the other brokers and its clients, until heal. Unlike after SIGSTOP, its
// timers still fire.
func (c *simCluster) freeze(id int32) {
	c.note("freeze broker %d", id)
	c.update(func() { c.frozen[id] = true })
}

// cutStore holds back a broker's requests to the store and their responses, until heal or until the broker gives up.
func (c *simCluster) cutStore(id int32) {
	c.note("cut broker %d off from the store", id)
	c.update(func() { c.storeCuts[id] = true })
}

// everyBroker matches any id in cutLink and heal.
const everyBroker = int32(-1)

// cutLink makes the peer port of one broker unreachable for another. Calls in the other direction still work.
func (c *simCluster) cutLink(from, to int32) {
	c.note("cut the link from broker %d to %d", from, to)
	c.update(func() { c.linkCuts[[2]int32{from, to}] = true })
}

// cutPeers cuts all links from and to a broker.
func (c *simCluster) cutPeers(id int32) {
	c.cutLink(id, everyBroker)
	c.cutLink(everyBroker, id)
}

// fillDisk makes a broker's disk report that it has no free space, until heal. Writes still succeed.
func (c *simCluster) fillDisk(id int32) {
	c.note("fill the disk of broker %d", id)
	c.update(func() { c.fullDisks[id] = true })
}

// simDisk is the local disk of a process.
type simDisk struct {
	disk.FS
	p *simProcess
}

func (d simDisk) FreeBytes(dir string) (int64, error) {
	d.p.c.mu.Lock()
	full := d.p.c.fullDisks[d.p.id]
	d.p.c.mu.Unlock()
	if full {
		return 0, nil
	}
	return d.FS.FreeBytes(dir)
}

// heal ends the freeze, the full disk and the cuts that were made with this id. Hooks remain.
func (c *simCluster) heal(id int32) {
	c.note("heal broker %d", id)
	c.update(func() {
		if id == everyBroker {
			clear(c.frozen)
			clear(c.storeCuts)
			clear(c.databaseCuts)
			clear(c.linkCuts)
			clear(c.fullDisks)
		}
		delete(c.frozen, id)
		delete(c.storeCuts, id)
		delete(c.databaseCuts, id)
		delete(c.fullDisks, id)
		for ends := range c.linkCuts {
			if ends[0] == id || ends[1] == id {
				delete(c.linkCuts, ends)
			}
		}
	})
}

// errKilled is the result of all I/O of a killed process. It ends retries, so that the goroutines exit soon.
var errKilled = fmt.Errorf("the process was killed: %w", objects.ErrGaveUp)

// awaitPassage blocks while the process is frozen or, if toStore is set, cut off from the store.
func (p *simProcess) awaitPassage(ctx context.Context, toStore bool) error {
	for c := p.c; ; {
		c.mu.Lock()
		blocked, changed := c.frozen[p.id] || toStore && c.storeCuts[p.id], c.changed
		c.mu.Unlock()
		if p.life.Err() != nil {
			return errKilled
		}
		if !blocked || ctx.Err() != nil {
			return ctx.Err()
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// simCounts count the traffic that brokers have sent.
type simCounts struct {
	requests map[string]int // to the store, by storeRequest.op
	calls    map[string]int // by name, and probes as "probe"; a broker's calls to itself do not use the network
}

// takeCounts returns the counts since its last call.
func (c *simCluster) takeCounts() (counts simCounts) {
	c.update(func() { counts, c.counted = c.counted, simCounts{map[string]int{}, map[string]int{}} })
	return counts
}

func sumOf(counts map[string]int) (sum int) {
	for _, n := range counts {
		sum += n
	}
	return sum
}

// peerCall describes a call between brokers.
type peerCall struct {
	from, to int32
	name     string
}

// onCall installs a hook that decides whether a call is lost, delayed or repeated. It is called concurrently, before
// cuts are applied. nil removes it.
func (c *simCluster) onCall(hook func(peerCall) peers.Fault) { c.update(func() { c.callHook = hook }) }

func simIDOf(address string) int32 {
	number, _, _ := strings.Cut(strings.TrimPrefix(address, simHostPrefix), ":")
	id, _ := strconv.Atoi(number) // no broker has the id 0
	return int32(id)
}

func (c *simCluster) peerFault(fromAddress, toAddress, name string) (f peers.Fault) {
	from, to := simIDOf(fromAddress), simIDOf(toAddress)
	c.mu.Lock()
	hook := c.callHook
	c.mu.Unlock()
	if hook != nil && name != peers.Link {
		f = hook(peerCall{from, to, name})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f.Cut = f.Cut || c.frozen[from] || c.frozen[to] ||
		c.linkCuts[[2]int32{from, to}] || c.linkCuts[[2]int32{from, everyBroker}] || c.linkCuts[[2]int32{everyBroker, to}]
	return f
}

// simPort is the peer port of a process.
type simPort struct {
	peers.Network
	p *simProcess
}

// send counts a call. It reports false if the process was killed.
func (s simPort) send(name string) bool {
	if s.p.life.Err() != nil {
		return false
	}
	s.p.c.mu.Lock()
	defer s.p.c.mu.Unlock()
	s.p.c.counted.calls[name]++
	return true
}

func (s simPort) Call(ctx context.Context, address, name string, request []byte, responseBytesMax int64) ([]byte, error) {
	if !s.send(name) {
		return nil, errKilled
	}
	return s.Network.Call(ctx, address, name, request, responseBytesMax)
}

func (s simPort) Stream(ctx context.Context, address string, hello []byte) (net.Conn, error) {
	if !s.send("stream") {
		return nil, errKilled
	}
	return s.Network.Stream(ctx, address, hello)
}

func (s simPort) Probe(ctx context.Context, address string) error {
	if !s.send("probe") {
		return errKilled
	}
	return s.Network.Probe(ctx, address)
}

// storeLatency is the least time that a request to the store takes. The most is twice that.
type storeLatency struct{ read, write time.Duration }

var likeS3 = storeLatency{read: 15 * time.Millisecond, write: 50 * time.Millisecond}

// storeRequest describes a request to the store.
type storeRequest struct {
	broker int32
	op     string // create, put, get, list or delete
	name   string // the prefix for list; the names, separated by spaces, for delete
	bytes  int    // uploaded
	length int64  // requested by get; negative for a whole object
	done   bool   // the store has executed the request
}

// onStore installs a hook that is called twice for each request: before it leaves the broker, and after the store has
// executed it. An error loses the request or the response. The hook is called concurrently, and may delay the request
// by waiting. nil removes it.
func (c *simCluster) onStore(hook func(storeRequest) error) { c.update(func() { c.storeHook = hook }) }

var (
	errStoreFails = errors.New("status 500 (injected)")
	errForbidden  = fmt.Errorf("%w: status 403 (injected)", objects.ErrRefused)
)

type storeRefusal struct {
	matches func(storeRequest) bool
	err     error
}

// refuse makes the matching requests to the store fail with err, until endRefusals. matches is called concurrently.
func (c *simCluster) refuse(err error, matches func(storeRequest) bool) {
	c.update(func() { c.refusals = append(c.refusals, storeRefusal{matches, err}) })
}

func (c *simCluster) endRefusals() { c.update(func() { c.refusals = nil }) }

// observeStore adds a function that sees each request that is not refused, before it leaves its broker.
func (c *simCluster) observeStore(observe func(storeRequest)) {
	c.update(func() { c.observers = append(c.observers, observe) })
}

// admit applies the refusals to a request.
func (c *simCluster) admit(r storeRequest) error {
	c.mu.Lock()
	refusals, observers := c.refusals, c.observers
	c.mu.Unlock()
	for _, x := range refusals {
		if x.matches(r) {
			return x.err
		}
	}
	for _, observe := range observers {
		observe(r)
	}
	return nil
}

// errHangs, from a refusal or the hook of onStore, makes a request wait until the broker cancels it.
var errHangs = errors.New("the request hangs")

// simStore is a process's connection to the store.
type simStore struct{ p *simProcess }

// pass takes a request or its response through the hook and the cuts.
func (s simStore) pass(ctx context.Context, r storeRequest) (err error) {
	s.p.c.mu.Lock()
	hook := s.p.c.storeHook
	s.p.c.mu.Unlock()
	if hook != nil && s.p.life.Err() == nil {
		err = hook(r)
	}
	if err == nil && !r.done && s.p.life.Err() == nil {
		err = s.p.c.admit(r)
	}
	if errors.Is(err, errHangs) {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-s.p.life.Done():
		}
	}
	return cmp.Or(s.p.awaitPassage(ctx, true), err)
}

// do executes a request after half of its latency. Once sent, it is executed even if the caller has gone.
func (s simStore) do(ctx context.Context, r storeRequest, latency time.Duration, execute func(context.Context, *objects.Mem) error) error {
	c, always := s.p.c, context.Background()
	r.broker = s.p.id
	if err := s.pass(ctx, r); err != nil {
		return err
	}
	c.mu.Lock()
	c.counted.requests[r.op]++
	half := (latency + time.Duration(c.random.Int64N(int64(latency)+1))) / 2
	c.mu.Unlock()
	timing.Sleep(always, half)
	err := execute(always, c.store)
	timing.Sleep(ctx, half)
	r.done = true
	return cmp.Or(s.pass(ctx, r), err)
}

func (s simStore) Create(ctx context.Context, name string, data []byte) error {
	return s.do(ctx, storeRequest{op: "create", name: name, bytes: len(data)}, s.p.c.o.latency.write,
		func(ctx context.Context, m *objects.Mem) error { return m.Create(ctx, name, data) })
}

func (s simStore) Put(ctx context.Context, name string, data []byte) error {
	return s.do(ctx, storeRequest{op: "put", name: name, bytes: len(data)}, s.p.c.o.latency.write,
		func(ctx context.Context, m *objects.Mem) error { return m.Put(ctx, name, data) })
}

func (s simStore) Delete(ctx context.Context, names []string) error {
	return s.do(ctx, storeRequest{op: "delete", name: strings.Join(names, " ")}, s.p.c.o.latency.write,
		func(ctx context.Context, m *objects.Mem) error { return m.Delete(ctx, names) })
}

func (s simStore) Get(ctx context.Context, name string, off, n int64) (data []byte, err error) {
	err = s.do(ctx, storeRequest{op: "get", name: name, length: n}, s.p.c.o.latency.read, func(ctx context.Context, m *objects.Mem) (err error) {
		data, err = m.Get(ctx, name, off, n)
		return err
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

func (s simStore) List(ctx context.Context, prefix, after string, limit int) (all []objects.Object, err error) {
	err = s.do(ctx, storeRequest{op: "list", name: prefix}, s.p.c.o.latency.read, func(ctx context.Context, m *objects.Mem) (err error) {
		all, err = m.List(ctx, prefix, after, limit)
		return err
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}
