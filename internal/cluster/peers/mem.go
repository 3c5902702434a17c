package peers

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"

	"ottla/internal/base/timing"
)

// Mem is a network in memory, for simulations. It works under testing/synctest. The zero value is ready to use.
type Mem struct {
	mu       sync.Mutex
	ports    map[string]*memPort
	assigned int // the number of port numbers that Listen has chosen
	hook     func(from, to, name string) Fault
}

// Link is the name that the hook of a Mem receives for all traffic other than requests: a response, a probe, and the
// opening of a stream and each write to it. Only Fault.Cut applies to these.
const Link = ""

// Fault specifies what happens to a call. The zero value delivers it.
type Fault struct {
	// Cut makes the destination unreachable, whether its port is open or not. Connecting times out, so a call fails
	// with ErrNotSent. A response is lost, and a write breaks its stream.
	Cut bool
	// LoseRequest and LoseResponse make the caller wait until its context ends. With the latter, the handler runs.
	LoseRequest, LoseResponse bool
	// Delay holds back the request. If the caller has gone by then, the handler runs without noticing that.
	Delay time.Duration
	// ResponseDelay holds back the response.
	ResponseDelay time.Duration
	// Twice delivers a second copy, TwiceAfter after the first. Its response is discarded.
	Twice      bool
	TwiceAfter time.Duration
}

// SetHook installs a function that is called once with the name of each call, and with Link for other traffic. from is
// always the address of the broker that has connected. The hook is called concurrently. nil removes it.
func (m *Mem) SetHook(hook func(from, to, name string) Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hook = hook
}

func (m *Mem) fault(from, to, name string) Fault {
	m.mu.Lock()
	hook := m.hook
	m.mu.Unlock()
	if hook == nil {
		return Fault{}
	}
	return hook(from, to, name)
}

// Listen opens a port. Addresses are compared as text, and need not have the form HOST:PORT. Port 0 selects a number
// above 49152. An address can be used again after Close.
func (m *Mem) Listen(address string) Network {
	m.mu.Lock()
	defer m.mu.Unlock()
	host, port, _ := net.SplitHostPort(address)
	number, _ := strconv.Atoi(port)
	if port == "0" {
		m.assigned++
		number = 49152 + m.assigned
		address = net.JoinHostPort(host, strconv.Itoa(number))
	}
	if m.ports[address].isOpen() {
		panic("BUG: the address is in use: " + address)
	}
	p := &memPort{mem: m, address: address, addr: &net.TCPAddr{IP: net.ParseIP(host), Port: number}}
	p.mux.life, p.cancel = context.WithCancel(context.Background())
	if m.ports == nil {
		m.ports = map[string]*memPort{}
	}
	m.ports[address] = p
	return p
}

// Kill closes the port at address without waiting for its handlers, so a handler or the hook may call it.
func (m *Mem) Kill(address string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.ports[address]; p != nil {
		p.cancel()
	}
}

// memPort implements Network on a Mem.
type memPort struct {
	mem     *Mem
	address string
	addr    *net.TCPAddr
	mux     Mux
	cancel  context.CancelFunc
}

func (p *memPort) isOpen() bool { return p != nil && p.mux.life.Err() == nil }

func (p *memPort) Mux() *Mux { return &p.mux }

func (p *memPort) Addr() *net.TCPAddr { return p.addr }

func (p *memPort) Close() {
	p.cancel()
	p.mux.drain()
}

func (p *memPort) isCut(to *memPort) bool { return p.mem.fault(p.address, to.address, Link).Cut }

// connect consults the hook, and returns the open port at address.
func (p *memPort) connect(ctx context.Context, address, name string, timeout time.Duration) (*memPort, Fault, error) {
	if err := ctx.Err(); err != nil {
		return nil, Fault{}, err
	}
	f := p.mem.fault(p.address, address, name)
	if f.Cut {
		timing.Sleep(ctx, timeout)
		return nil, f, cmp.Or(ctx.Err(), os.ErrDeadlineExceeded)
	}
	p.mem.mu.Lock()
	defer p.mem.mu.Unlock()
	if to := p.mem.ports[address]; to.isOpen() {
		return to, f, nil
	}
	return nil, f, syscall.ECONNREFUSED
}

func (p *memPort) Probe(ctx context.Context, address string) error {
	_, _, err := p.connect(ctx, address, Link, probeMax)
	return err
}

func (p *memPort) Call(
	ctx context.Context, address, name string, request []byte, responseBytesMax int64,
) ([]byte, error) {
	ctx, cancel := withLifetime(ctx, p.mux.life)
	defer cancel()
	to, f, err := p.connect(ctx, address, name, dialMax)
	if err != nil {
		return nil, notSent(err)
	}
	if f.LoseRequest {
		return await(ctx, nil)
	}
	if f.Twice {
		go to.deliver(context.Background(), f.Delay+f.TwiceAfter, name, request, responseBytesMax)
	}
	finished := make(chan result, 1)
	go func() {
		r := to.deliver(ctx, f.Delay, name, request, responseBytesMax)
		if f.Twice && r.err != nil {
			r.err = errors.New(r.err.Error()) // not ErrNotSent, because the copy may reach the handler
		}
		if f.LoseResponse || !timing.Sleep(ctx, f.ResponseDelay) {
			return
		}
		if !p.isCut(to) { // The link may have been cut during the delay.
			finished <- r
		}
	}()
	return await(ctx, finished)
}

// deliver runs a call on p after a delay. As with TCP, a request never reaches a later port with the same address.
func (p *memPort) deliver(
	caller context.Context, delay time.Duration, name string, request []byte, responseBytesMax int64,
) result {
	timing.Sleep(p.mux.life, delay)
	ctx, cancel := context.WithCancel(p.mux.life) // the caller's values and deadline do not cross a network
	defer cancel()
	if delay == 0 || caller.Err() == nil {
		defer context.AfterFunc(caller, cancel)()
	}
	response, err := p.mux.Call(ctx, p.address, name, request, responseBytesMax)
	if !p.isOpen() {
		return result{err: syscall.ECONNRESET}
	}
	return result{response, err}
}

func (p *memPort) Stream(ctx context.Context, address string, hello []byte) (net.Conn, error) {
	ctx, cancel := withLifetime(ctx, p.mux.life)
	defer cancel()
	to, _, err := p.connect(ctx, address, Link, dialMax)
	if err != nil {
		return nil, notSent(err)
	}
	f := to.mux.streamHandler()
	if f == nil || len(hello) > helloBytesMax {
		return nil, errNoStream
	}
	end := func(owner *memPort, nc net.Conn) net.Conn {
		stop := context.AfterFunc(owner.mux.life, func() { _ = nc.Close() })
		return &memConn{ownedConn{nc, nc.Close, stop}, p, to}
	}
	near, far := net.Pipe()
	go f(bytes.Clone(hello), end(to, far))
	return end(p, near), nil
}

// memConn is one end of a stream. It has no buffer, so a write waits for the reader.
type memConn struct {
	ownedConn
	from, to *memPort
}

func (c *memConn) Write(b []byte) (int, error) {
	if c.from.isCut(c.to) {
		_ = c.Close()
		return 0, syscall.ETIMEDOUT
	}
	return c.Conn.Write(b)
}
