package world

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
)

// ClientAddress is the address of all clients.
var ClientAddress = &net.TCPAddr{IP: net.IPv4(198, 51, 100, 7), Port: 50000}

// simNetwork connects the clients and the clusters of one simulation.
type simNetwork struct {
	mu        sync.Mutex
	listeners map[string]*simListener // by address
}

// simListener is a Kafka or HTTP listener of a process.
type simListener struct {
	p      *Process
	addr   *net.TCPAddr
	conns  chan net.Conn
	open   context.Context
	cancel context.CancelFunc
}

// Listen implements node.Options.Listen.
func (p *Process) Listen(_, address string) (net.Listener, error) {
	p.C.network.mu.Lock()
	defer p.C.network.mu.Unlock()
	if old := p.C.network.listeners[address]; old != nil && old.open.Err() == nil {
		return nil, syscall.EADDRINUSE
	}
	l := &simListener{p: p, addr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address)), conns: make(chan net.Conn)}
	l.open, l.cancel = context.WithCancel(p.Life)
	p.C.network.listeners[address] = l
	return l, nil
}

func (l *simListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l *simListener) Close() error {
	l.cancel()
	return nil
}

func (l *simListener) Addr() net.Addr { return l.addr }

// Dial connects to a listener of a broker. It fits http.Transport and kgo.Dialer. The connection has no buffer.
func (c *Cluster) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	c.network.mu.Lock()
	l := c.network.listeners[address]
	c.network.mu.Unlock()
	if l == nil || l.open.Err() != nil {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	conn := &acceptedConn{Conn: far, l: l}
	conn.open, conn.cancel = context.WithCancel(l.p.Life)
	context.AfterFunc(conn.open, func() { _ = far.Close() })
	select {
	case l.conns <- conn:
		return near, nil
	case <-l.open.Done():
		conn.cancel()
		return nil, syscall.ECONNRESET
	case <-ctx.Done():
		conn.cancel()
		return nil, ctx.Err()
	}
}

// sourceLink is the way from a cluster to the sources of its copies. It is guarded by Cluster.mu.
type sourceLink struct {
	cut   bool
	conns []net.Conn
}

// CutSources ends the connections of a cluster to other clusters and refuses new ones, or allows them again.
func (c *Cluster) CutSources(cut bool) {
	var conns []net.Conn
	c.Update(func() {
		conns = c.sources.conns
		c.sources.conns = nil
		c.sources.cut = cut
	})
	for _, conn := range conns {
		_ = conn.Close()
	}
}

// dialSource implements node.Options.DialSource.
func (c *Cluster) dialSource(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := c.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sources.cut {
		_ = conn.Close()
		return nil, syscall.EHOSTUNREACH
	}
	c.sources.conns = append(c.sources.conns, conn)
	return conn, nil
}

// acceptedConn is the broker's end of a client's connection. It holds back all bytes while the broker is frozen.
type acceptedConn struct {
	net.Conn
	l      *simListener
	open   context.Context
	cancel context.CancelFunc
}

func (c *acceptedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.l.p.awaitPassage(c.open, false) != nil {
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *acceptedConn) Write(b []byte) (int, error) {
	if c.l.p.awaitPassage(c.open, false) != nil {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

func (c *acceptedConn) Close() error {
	c.cancel()
	return nil
}

func (c *acceptedConn) LocalAddr() net.Addr { return c.l.addr }

func (c *acceptedConn) RemoteAddr() net.Addr { return ClientAddress }
