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
	// helloMax is the timeout for a TLS handshake and, between brokers, for the hello message that identifies the
	// client.
	helloMax = 10 * time.Second
	// hellosMax is the maximum number of connections from other brokers that are being set up concurrently.
	hellosMax = 1000
	// acceptPause is the delay after a failed accept, for example when the process is out of file descriptors.
	acceptPause = 100 * time.Millisecond
)

// Client describes the client of a forwarded connection.
type Client struct {
	Listener  string `json:"listener"`            // the name of the listener that the client connected to
	Address   string `json:"address"`             // the client's IP address and port
	Principal string `json:"principal,omitempty"` // derived from the client's certificate
	Dir       string `json:"dir,omitempty"`       // the data directory of the forwarding broker
}

// writeHello sends the first message of a forwarded connection, which identifies the client.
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

// Port accepts connections from other brokers. It is open for the lifetime of the process.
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
		listeners map[string]*chanListener // keyed by listener name; empty until this broker first serves
	}
}

// Listen opens a Port that accepts brokers with the same secret.
func Listen(address string, secret []byte, logger *slog.Logger) (*Port, error) {
	config, err := tlsConfig(secret)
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

// Addr returns the address on which the port listens.
func (p *Port) Addr() *net.TCPAddr { return p.listener.Addr().(*net.TCPAddr) }

// Close closes the port. Connections that the server has already accepted remain open.
func (p *Port) Close() {
	p.cancel()
	_ = p.listener.Close()
	p.Listeners(nil)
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

// receive authenticates a forwarded connection and delivers it to the matching listener. If this broker is not serving
// that listener, it closes the connection.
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
		// liveness probes disconnect without sending data
		if err != nil && !errors.Is(err, io.EOF) && p.ctx.Err() == nil {
			p.logger.Debug("rejected a connection on the port for other brokers", "from", nc.RemoteAddr(), "error", err)
		}
		return
	}
	p.mu.Lock()
	l, hasServed := p.mu.listeners[client.Listener], len(p.mu.listeners) > 0
	p.mu.Unlock()
	if l == nil && hasServed {
		p.logger.Warn("connection closed: a standby broker forwarded a client for a listener that this broker does not have",
			"listener", client.Listener, "from", client.Address, "standby", nc.RemoteAddr())
	}
	if l == nil || !l.deliver(&Conn{secure, client, net.TCPAddrFromAddrPort(from)}) {
		_ = nc.Close()
	}
}

// Listeners returns a net.Listener for each name, which accepts the connections that standbys forward from their
// listener of that name. It closes the listeners of the previous call.
func (p *Port) Listeners(names []string) map[string]net.Listener {
	out, listeners := map[string]net.Listener{}, map[string]*chanListener{}
	for _, name := range names {
		l := &chanListener{address: p.listener.Addr(), accepted: make(chan net.Conn), closed: make(chan struct{})}
		out[name], listeners[name] = l, l
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.mu.listeners {
		_ = l.Close() // also closes the connections that are waiting to be accepted
	}
	p.mu.listeners = listeners
	return out
}

// chanListener is a net.Listener that receives its connections from a channel.
type chanListener struct {
	address  net.Addr
	accepted chan net.Conn
	once     sync.Once
	closed   chan struct{}
}

func (l *chanListener) deliver(c net.Conn) bool {
	select {
	case l.accepted <- c:
		return true
	case <-l.closed:
		return false
	}
}

// Accept implements net.Listener.
func (l *chanListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *chanListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *chanListener) Addr() net.Addr { return l.address }

// Conn is a client connection that a standby broker forwards.
type Conn struct {
	*tls.Conn
	client Client
	from   *net.TCPAddr
}

// RemoteAddr returns the address of the client, not that of the standby.
func (c *Conn) RemoteAddr() net.Addr { return c.from }

// CertifiedPrincipal returns the principal derived from the client's certificate, or "" if there is none.
func (c *Conn) CertifiedPrincipal() string { return c.client.Principal }

// StandbyDir returns the data directory of the forwarding broker, or "" if that broker's version does not send it.
func (c *Conn) StandbyDir() string { return c.client.Dir }
