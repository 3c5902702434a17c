package faults

import (
	"cmp"
	"context"
	"net"
	"sync"

	"ottla/test/kit/relay"
)

// proxy forwards TCP connections, and can fail as a network does. It is safe for concurrent use.
type proxy struct {
	address, target string
	flow            sync.RWMutex // locked while the proxy stalls

	mu     sync.Mutex
	close  func() // closes the listener and its connections; nil while the proxy refuses connections
	detour string // if set, it replaces the target
}

// listen starts to accept connections, unless the proxy does so already.
func (p *proxy) listen() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.close != nil {
		return nil
	}
	l, err := net.Listen("tcp", p.address)
	if err != nil {
		return err
	}
	target := cmp.Or(p.detour, p.target)
	ctx, cancel := context.WithCancel(context.Background())
	p.close = func() {
		cancel()
		_ = l.Close()
	}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go p.forward(ctx, c, target)
		}
	}()
	return nil
}

// refuse closes all connections, and refuses new ones until listen is called.
func (p *proxy) refuse() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.close != nil {
		p.close()
		p.close = nil
	}
}

// divert closes all connections, and forwards new ones to an address. "" restores the target.
func (p *proxy) divert(address string) error {
	p.refuse()
	p.mu.Lock()
	p.detour = address
	p.mu.Unlock()
	return p.listen()
}

// stall holds back all bytes until resume is called. They are then delivered even if their sender has given up, so
// requests arrive late, and in addition to their retries.
func (p *proxy) stall() (resume func()) {
	p.flow.Lock()
	return p.flow.Unlock
}

func (p *proxy) forward(ctx context.Context, client net.Conn, target string) {
	defer client.Close()
	server, err := Dial(ctx, "tcp", target)
	if err != nil {
		return
	}
	relay.Join(ctx, stallingConn{client, &p.flow}, stallingConn{server, &p.flow})
}

// stallingConn is a TCP connection that returns from Read only while flow is unlocked. It embeds the interface, because
// io.Copy would bypass Read through the WriteTo of a *net.TCPConn.
type stallingConn struct {
	net.Conn
	flow *sync.RWMutex
}

func (c stallingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.flow.RLock()
	defer c.flow.RUnlock()
	return n, err
}

// CloseWrite lets a peer see the end of one direction while the other goes on.
func (c stallingConn) CloseWrite() error { return c.Conn.(*net.TCPConn).CloseWrite() }
