package world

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

// Freeze cuts a broker off from the store, the other brokers and its clients, until Heal. Unlike after SIGSTOP, its
// timers still fire.
func (c *Cluster) Freeze(id int32) {
	c.Note("freeze broker %d", id)
	c.Update(func() { c.frozen[id] = true })
}

// CutStore holds back a broker's requests to the store and their responses, until Heal or until the broker gives up.
func (c *Cluster) CutStore(id int32) {
	c.Note("cut broker %d off from the store", id)
	c.Update(func() { c.storeCuts[id] = true })
}

// EveryBroker matches any id in CutLink and Heal.
const EveryBroker = int32(-1)

// CutLink makes the peer port of one broker unreachable for another. Calls in the other direction still work.
func (c *Cluster) CutLink(from, to int32) {
	c.Note("cut the link from broker %d to %d", from, to)
	c.Update(func() { c.linkCuts[[2]int32{from, to}] = true })
}

// CutPeers cuts all links from and to a broker.
func (c *Cluster) CutPeers(id int32) {
	c.CutLink(id, EveryBroker)
	c.CutLink(EveryBroker, id)
}

// FillDisk makes a broker's disk report that it has no free space, until Heal. Writes still succeed.
func (c *Cluster) FillDisk(id int32) { c.LeaveFree(id, 0) }

// LeaveFree is like FillDisk, but the disk reports the given number of free bytes.
func (c *Cluster) LeaveFree(id int32, bytes int64) {
	c.Note("fill the disk of broker %d, except for %d bytes", id, bytes)
	c.Update(func() { c.fullDisks[id] = bytes })
}

// simDisk is the local disk of a process.
type simDisk struct {
	disk.FS
	p *Process
}

func (d simDisk) FreeBytes(dir string) (int64, error) {
	d.p.C.mu.Lock()
	free, full := d.p.C.fullDisks[d.p.ID]
	d.p.C.mu.Unlock()
	if full {
		return free, nil
	}
	return d.FS.FreeBytes(dir)
}

// Heal ends the freeze, the full disk and the cuts that were made with this id. Hooks remain.
func (c *Cluster) Heal(id int32) {
	c.Note("heal broker %d", id)
	c.Update(func() {
		if id == EveryBroker {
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
func (p *Process) awaitPassage(ctx context.Context, toStore bool) error {
	for c := p.C; ; {
		c.mu.Lock()
		blocked := c.frozen[p.ID] || (toStore && c.storeCuts[p.ID])
		changed := c.changed
		c.mu.Unlock()
		if p.Life.Err() != nil {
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

// Counts count the traffic that brokers have sent.
type Counts struct {
	Requests map[string]int // to the store, by StoreRequest.Op
	Calls    map[string]int // by name, and probes as "probe"; a broker's calls to itself do not use the network
}

// TakeCounts returns the counts since its last call.
func (c *Cluster) TakeCounts() (counts Counts) {
	c.Update(func() {
		counts = c.counted
		c.counted = Counts{Requests: map[string]int{}, Calls: map[string]int{}}
	})
	return counts
}

// SumOf returns the total of some counts.
func SumOf(counts map[string]int) (sum int) {
	for _, n := range counts {
		sum += n
	}
	return sum
}

// PeerCall describes a call between brokers.
type PeerCall struct {
	From, To int32
	Name     string
}

// OnCall installs a hook that decides whether a call is lost, delayed or repeated. It is called concurrently, before
// cuts are applied. nil removes it.
func (c *Cluster) OnCall(hook func(PeerCall) peers.Fault) { c.Update(func() { c.callHook = hook }) }

// IDOf returns the id of the broker at an address, or 0.
func IDOf(address string) int32 {
	number, _, _ := strings.Cut(strings.TrimPrefix(address, simHostPrefix), ":")
	id, _ := strconv.Atoi(number) // no broker has the id 0
	return int32(id)
}

func (c *Cluster) peerFault(fromAddress, toAddress, name string) (f peers.Fault) {
	from := IDOf(fromAddress)
	to := IDOf(toAddress)
	c.mu.Lock()
	hook := c.callHook
	c.mu.Unlock()
	if hook != nil && name != peers.Link {
		f = hook(PeerCall{From: from, To: to, Name: name})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	frozen := c.frozen[from] || c.frozen[to]
	isolated := c.linkCuts[[2]int32{from, EveryBroker}] || c.linkCuts[[2]int32{EveryBroker, to}]
	f.Cut = f.Cut || frozen || isolated || c.linkCuts[[2]int32{from, to}]
	return f
}

// simPort is the peer port of a process.
type simPort struct {
	peers.Network
	p *Process
}

// send counts a call. It reports false if the process was killed.
func (s simPort) send(name string) bool {
	if s.p.Life.Err() != nil {
		return false
	}
	s.p.C.mu.Lock()
	defer s.p.C.mu.Unlock()
	s.p.C.counted.Calls[name]++
	return true
}

func (s simPort) Call(
	ctx context.Context, address, name string, request []byte, responseBytesMax int64,
) ([]byte, error) {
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

// StoreLatency is the least time that a request to the store takes. The most is twice that.
type StoreLatency struct{ Read, Write time.Duration }

// LikeS3 is the usual latency of S3.
var LikeS3 = StoreLatency{Read: 15 * time.Millisecond, Write: 50 * time.Millisecond}

// StoreRequest describes a request to the store.
type StoreRequest struct {
	Broker int32
	Op     string // create, put, get, list or delete
	Name   string // the prefix for list; the names, separated by spaces, for delete
	Bytes  int    // uploaded
	Length int64  // requested by get; negative for a whole object
	Done   bool   // the store has executed the request
}

// OnStore installs a hook that is called twice for each request: before it leaves the broker, and after the store has
// executed it. An error loses the request or the response. The hook is called concurrently, and may delay the request
// by waiting. nil removes it.
func (c *Cluster) OnStore(hook func(StoreRequest) error) { c.Update(func() { c.storeHook = hook }) }

var (
	ErrStoreFails = errors.New("status 500 (injected)")
	ErrForbidden  = fmt.Errorf("%w: status 403 (injected)", objects.ErrRefused)
)

type storeRefusal struct {
	matches func(StoreRequest) bool
	err     error
}

// Refuse makes the matching requests to the store fail with err, until EndRefusals. matches is called concurrently.
func (c *Cluster) Refuse(err error, matches func(StoreRequest) bool) {
	c.Update(func() { c.refusals = append(c.refusals, storeRefusal{matches, err}) })
}

// EndRefusals lets the store accept all requests again.
func (c *Cluster) EndRefusals() { c.Update(func() { c.refusals = nil }) }

// ObserveStore adds a function that sees each request that is not refused, before it leaves its broker.
func (c *Cluster) ObserveStore(observe func(StoreRequest)) {
	c.Update(func() { c.observers = append(c.observers, observe) })
}

// admit applies the refusals to a request.
func (c *Cluster) admit(r StoreRequest) error {
	c.mu.Lock()
	refusals := c.refusals
	observers := c.observers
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

// ErrHangs, from a refusal or the hook of OnStore, makes a request wait until the broker cancels it.
var ErrHangs = errors.New("the request hangs")

// simStore is a process's connection to the store.
type simStore struct{ p *Process }

// pass takes a request or its response through the hook and the cuts.
func (s simStore) pass(ctx context.Context, r StoreRequest) (err error) {
	s.p.C.mu.Lock()
	hook := s.p.C.storeHook
	s.p.C.mu.Unlock()
	if hook != nil && s.p.Life.Err() == nil {
		err = hook(r)
	}
	if err == nil && !r.Done && s.p.Life.Err() == nil {
		err = s.p.C.admit(r)
	}
	if errors.Is(err, ErrHangs) {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-s.p.Life.Done():
		}
	}
	passageErr := s.p.awaitPassage(ctx, true)
	return cmp.Or(passageErr, err)
}

// do executes a request after half of its latency. Once sent, it is executed even if the caller has gone.
func (s simStore) do(
	ctx context.Context, r StoreRequest, latency time.Duration, execute func(context.Context, *objects.Mem) error,
) error {
	c := s.p.C
	always := context.Background()
	r.Broker = s.p.ID
	if err := s.pass(ctx, r); err != nil {
		return err
	}
	c.mu.Lock()
	c.counted.Requests[r.Op]++
	half := (latency + time.Duration(c.random.Int64N(int64(latency)+1))) / 2
	c.mu.Unlock()
	timing.Sleep(always, half)
	err := execute(always, c.Store)
	timing.Sleep(ctx, half)
	r.Done = true
	responseErr := s.pass(ctx, r) // If the response is lost, the broker never sees the result.
	return cmp.Or(responseErr, err)
}

func (s simStore) Create(ctx context.Context, name string, data []byte) error {
	return s.do(ctx, StoreRequest{Op: "create", Name: name, Bytes: len(data)}, s.p.C.O.Latency.Write,
		func(ctx context.Context, m *objects.Mem) error { return m.Create(ctx, name, data) })
}

func (s simStore) Put(ctx context.Context, name string, data []byte) error {
	return s.do(ctx, StoreRequest{Op: "put", Name: name, Bytes: len(data)}, s.p.C.O.Latency.Write,
		func(ctx context.Context, m *objects.Mem) error { return m.Put(ctx, name, data) })
}

func (s simStore) Delete(ctx context.Context, names []string) error {
	return s.do(ctx, StoreRequest{Op: "delete", Name: strings.Join(names, " ")}, s.p.C.O.Latency.Write,
		func(ctx context.Context, m *objects.Mem) error { return m.Delete(ctx, names) })
}

func (s simStore) Get(ctx context.Context, name string, off, n int64) (data []byte, err error) {
	err = s.do(ctx, StoreRequest{Op: "get", Name: name, Length: n}, s.p.C.O.Latency.Read,
		func(ctx context.Context, m *objects.Mem) (err error) {
			data, err = m.Get(ctx, name, off, n)
			return err
		})
	if err != nil {
		return nil, err
	}
	return data, nil
}

func (s simStore) List(ctx context.Context, prefix, after string, limit int) (all []objects.Object, err error) {
	err = s.do(ctx, StoreRequest{Op: "list", Name: prefix}, s.p.C.O.Latency.Read,
		func(ctx context.Context, m *objects.Mem) (err error) {
			all, err = m.List(ctx, prefix, after, limit)
			return err
		})
	if err != nil {
		return nil, err
	}
	return all, nil
}
