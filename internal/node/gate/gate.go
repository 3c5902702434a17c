// Package gate has a listener whose socket can be closed and bound again while a server accepts from it. A broker of a
// cluster uses it to refuse connections while it cannot serve them.
package gate

import (
	"net"
	"sync"

	"ottla/internal/node/config"
)

// Listener is a net.Listener that accepts connections only between Bind and Unbind, and only after Admit. It is safe
// for concurrent use.
type Listener struct {
	listen func(config.Listener) (net.Listener, error)

	mu      sync.Mutex
	changed sync.Cond
	at      config.Listener // has the actual port once it was bound
	addr    net.Addr
	socket  net.Listener // nil if the address is not bound
	admits  bool         // if false, clients wait in the socket's backlog
	closed  bool
}

// New returns a listener that is not bound yet. Bind calls listen.
func New(at config.Listener, listen func(config.Listener) (net.Listener, error)) *Listener {
	g := &Listener{listen: listen, at: at, addr: &net.TCPAddr{IP: net.ParseIP(at.Host), Port: at.Port}}
	g.changed.L = &g.mu
	return g
}

// Bind binds the address, unless it is bound already.
func (g *Listener) Bind() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.socket != nil || g.closed {
		return nil
	}
	socket, err := g.listen(g.at)
	if err != nil {
		return err
	}
	g.socket = socket
	g.addr = socket.Addr()
	if tcp, is := g.addr.(*net.TCPAddr); is {
		g.at.Port = tcp.Port
	}
	g.changed.Broadcast()
	return nil
}

// Admit lets Accept return connections whenever the address is bound.
func (g *Listener) Admit() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.admits = true
	g.changed.Broadcast()
}

// Unbind closes the socket, and undoes Admit. Connections that were accepted remain open.
func (g *Listener) Unbind() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.socket != nil {
		_ = g.socket.Close() // nothing is lost if a listener does not close cleanly
	}
	g.socket = nil
	g.admits = false
	g.changed.Broadcast()
}

// Accept implements net.Listener.
func (g *Listener) Accept() (net.Conn, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for !g.closed {
		socket := g.socket
		if socket == nil || !g.admits {
			g.changed.Wait()
			continue
		}
		g.mu.Unlock() // Unbind needs the lock to close the socket, which ends the wait.
		c, err := socket.Accept()
		g.mu.Lock()
		if err == nil || g.socket == socket {
			return c, err
		}
		// The error is the result of Unbind, so wait for the next socket.
	}
	return nil, net.ErrClosed
}

// Close implements net.Listener.
func (g *Listener) Close() error {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.Unbind()
	return nil
}

// Addr implements net.Listener.
func (g *Listener) Addr() net.Addr {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.addr
}
