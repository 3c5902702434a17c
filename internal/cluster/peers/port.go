package peers

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// helloMax is how long another broker may take to say whom it brings.
	helloMax = 10 * time.Second
	// hellosMax is how many of them may be at that.
	hellosMax = 1000
	// acceptPause is the time after a failed accept, as without a free handle.
	acceptPause = 100 * time.Millisecond
)

// Client is who is at the far end of a connection that is passed on.
type Client struct {
	Listener  string `json:"listener"`            // where it connected, by name
	Address   string `json:"address"`             // its own
	Principal string `json:"principal,omitempty"` // by its certificate
	Dir       string `json:"dir,omitempty"`       // the data directory of the broker that it connected to
}

// writeHello says whom a connection brings.
func writeHello(w io.Writer, c *Client) error {
	text, err := json.Marshal(c)
	if err == nil {
		_, err = w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...))
	}
	return err
}

func readHello(r io.Reader) (c Client, err error) {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return c, err
	}
	text := make([]byte, binary.BigEndian.Uint16(size[:]))
	if _, err := io.ReadFull(r, text); err != nil {
		return c, err
	}
	return c, json.Unmarshal(text, &c)
}

// Port is where the other brokers connect. It is open for as long as the process runs.
type Port struct {
	listener net.Listener
	tls      *tls.Config
	logger   *slog.Logger
	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup
	hellos   chan struct{}
	mu       struct {
		sync.Mutex
		lines map[string]*line // of the broker that serves here, by the name of its listener
	}
}

// Listen opens the port.
func Listen(address string, secret []byte, logger *slog.Logger) (*Port, error) {
	config, err := secured(secret)
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	p := &Port{listener: l, tls: config, logger: logger, hellos: make(chan struct{}, hellosMax)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.running.Go(p.accept)
	return p, nil
}

// Addr is where it listens.
func (p *Port) Addr() *net.TCPAddr { return p.listener.Addr().(*net.TCPAddr) }

// Close ends the port, but not the connections that came through it.
func (p *Port) Close() {
	p.cancel()
	_ = p.listener.Close()
	p.Lines(nil)
	p.running.Wait()
}

func (p *Port) accept() {
	for {
		nc, err := p.listener.Accept()
		switch {
		case err == nil:
			select {
			case p.hellos <- struct{}{}:
				p.running.Go(func() {
					p.receive(nc)
					<-p.hellos
				})
			default:
				_ = nc.Close()
			}
		case p.ctx.Err() != nil:
			return
		default:
			select {
			case <-time.After(acceptPause):
			case <-p.ctx.Done():
			}
		}
	}
}

// receive hands a connection to the broker that serves here. If none does the other one tries again.
func (p *Port) receive(nc net.Conn) {
	ctx, cancel := context.WithTimeout(p.ctx, helloMax)
	defer cancel()
	ended := context.AfterFunc(ctx, func() { _ = nc.Close() })
	secure := tls.Server(nc, p.tls)
	client, err := Client{}, secure.HandshakeContext(ctx)
	if err == nil {
		client, err = readHello(secure)
	}
	var from netip.AddrPort
	if err == nil {
		from, err = netip.ParseAddrPort(client.Address)
	}
	if !ended() || err != nil {
		_ = nc.Close()
		if err != nil && !errors.Is(err, io.EOF) && p.ctx.Err() == nil { // some look whether the process lives, and say nothing
			p.logger.Debug("a connection of another broker was refused", "from", nc.RemoteAddr(), "error", err)
		}
		return
	}
	p.mu.Lock()
	l, hasServed := p.mu.lines[client.Listener], len(p.mu.lines) > 0
	p.mu.Unlock()
	if l == nil && hasServed {
		p.logger.Warn("connection closed: a standby broker forwards a client of a listener that this broker does not have",
			"listener", client.Listener, "from", client.Address, "standby", nc.RemoteAddr())
	}
	if l == nil || !l.take(&Conn{secure, client, net.TCPAddrFromAddrPort(from)}) {
		_ = nc.Close()
	}
}

// Lines returns a listener for each name, with the connections that were accepted there by others. Those before end.
func (p *Port) Lines(names []string) map[string]net.Listener {
	out, lines := map[string]net.Listener{}, map[string]*line{}
	for _, name := range names {
		l := &line{address: p.listener.Addr(), accepted: make(chan net.Conn), closed: make(chan struct{})}
		out[name], lines[name] = l, l
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.mu.lines {
		_ = l.Close() // what waits there, if nobody has ever accepted, is ended
	}
	p.mu.lines = lines
	return out
}

// line is a net.Listener.
type line struct {
	address  net.Addr
	accepted chan net.Conn
	once     sync.Once
	closed   chan struct{}
}

func (l *line) take(c net.Conn) bool {
	select {
	case l.accepted <- c:
		return true
	case <-l.closed:
		return false
	}
}

// Accept implements net.Listener.
func (l *line) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *line) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *line) Addr() net.Addr { return l.address }

// Conn is a connection that another broker passes on.
type Conn struct {
	*tls.Conn
	client Client
	from   *net.TCPAddr
}

// RemoteAddr is the address of the client.
func (c *Conn) RemoteAddr() net.Addr { return c.from }

// CertifiedPrincipal is who the client is by its certificate; empty: it has shown none.
func (c *Conn) CertifiedPrincipal() string { return c.client.Principal }

// StandbyDir returns the data directory of the broker that passes the connection on. Earlier versions send none.
func (c *Conn) StandbyDir() string { return c.client.Dir }
