// Package memnet runs a test on a network in memory, with the simulated clock of testing/synctest. That clock stands
// still while any goroutine waits for a real socket.
package memnet

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/longtest"
)

// Simulate runs test in a synctest bubble. Under the race detector it uses the real clock, because a bubble may
// need the simulated mutexes of package iolock, which would hide races. The test must therefore pass on both clocks,
// and cannot call synctest.Wait.
func Simulate(t *testing.T, test func(*testing.T, *Network)) {
	n := &Network{listeners: map[string]*listener{}}
	if longtest.Race {
		test(t, n)
		return
	}
	synctest.Test(t, func(t *testing.T) {
		// The clock stops after the last cleanup. A goroutine that still waited for its timeout would count as a leak.
		t.Cleanup(func() { <-time.After(time.Hour) })
		test(t, n)
	})
}

// Network connects with net.Pipe, so a write blocks until the peer reads. Unlike kfake.VirtualNetwork, it has the
// addresses and errors of TCP, on which the product's messages and retries depend.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*listener
	lastPort  uint16
}

// FreeAddress returns a new loopback address without a listener.
func (n *Network) FreeAddress() netip.AddrPort {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastPort++
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), n.lastPort)
}

// Listen is like net.Listen, for an IP address. With port 0, it listens on a FreeAddress.
func (n *Network) Listen(network, address string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	if at.Port() == 0 {
		at = n.FreeAddress()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := &listener{addr: net.TCPAddrFromAddrPort(at), conns: make(chan net.Conn)}
	if old := n.listeners[at.String()]; old != nil && old.open.Err() == nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: l.addr, Err: syscall.EADDRINUSE}
	}
	l.open, l.cancel = context.WithCancel(context.Background())
	n.listeners[at.String()] = l
	return l, nil
}

// Dial is like net.Dialer.DialContext, for an IP address. It waits until the listener accepts.
func (n *Network) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	l := n.listeners[address]
	n.mu.Unlock()
	err = syscall.ECONNREFUSED
	if l != nil && l.open.Err() == nil {
		near, far := net.Pipe()
		from := net.TCPAddrFromAddrPort(n.FreeAddress())
		select {
		case l.conns <- conn{far, l.addr, from}:
			return conn{near, from, l.addr}, nil
		case <-l.open.Done():
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return nil, &net.OpError{Op: "dial", Net: network, Addr: net.TCPAddrFromAddrPort(at), Err: err}
}

type listener struct {
	addr   *net.TCPAddr
	conns  chan net.Conn
	open   context.Context
	cancel context.CancelFunc
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.cancel()
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.addr }

type conn struct {
	net.Conn
	local, remote net.Addr
}

// LocalAddr implements net.Conn.
func (c conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c conn) RemoteAddr() net.Addr { return c.remote }
