package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/timing"
)

const (
	// helloMax is the timeout for the TLS handshake and the first message of an incoming connection.
	helloMax = 10 * time.Second
	// callConnsMax and streamsMax limit the authenticated incoming connections. The former leaves room for many kinds
	// of calls that are all at handlersMax.
	callConnsMax = 16 * handlersMax
	streamsMax   = 1024
	// dialMax is the timeout for connecting, including the TLS handshake. probeMax is that of a probe.
	dialMax  = 3 * time.Second
	probeMax = 500 * time.Millisecond
	// acceptPause is the delay after a failed accept, for example when the process is out of file descriptors.
	acceptPause = 100 * time.Millisecond
)

// The ALPN names. Brokers of different versions exchange them, so they must not change.
const (
	callProtocol   = "ottla-call/1"
	streamProtocol = "ottla-stream/1"
)

// keepAlive ends idle connections and long polls soon after the other host has vanished.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: time.Second, Count: 4}

// Port implements Network with TCP. It is open for the lifetime of the process.
type Port struct {
	listener net.Listener
	tls      *tls.Config
	logger   *slog.Logger
	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup
	mux      Mux
	calls    *chanListener // passes authenticated connections to the HTTP server
	pools    pools
	relayed  relayed

	advertised atomic.Pointer[string] // nil before Advertise

	hellos, callConns, streams slots
}

var _ Network = (*Port)(nil)

// slots is a semaphore that never waits.
type slots chan struct{}

func (s slots) take() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s slots) free() { <-s }

// Listen opens a Port that accepts brokers with the same secret. hellosMax limits the incoming connections that are
// being set up concurrently.
func Listen(address string, secret []byte, hellosMax int, logger *slog.Logger) (*Port, error) {
	config, err := tlsConfig(secret)
	if err != nil {
		return nil, err
	}
	config.NextProtos = []string{callProtocol, streamProtocol}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	p := &Port{
		listener:  l,
		tls:       config,
		logger:    logger,
		calls:     newChanListener(l.Addr()),
		hellos:    make(slots, hellosMax),
		callConns: make(slots, callConnsMax),
		streams:   make(slots, streamsMax),
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.mux.life = p.ctx
	p.mux.logger = logger
	p.running.Go(p.accept)
	p.running.Go(p.serveCalls)
	return p, nil
}

// Advertise sets the address by which the other brokers know this one. Responses include it, so that a caller notices
// if it has reached the wrong broker.
func (p *Port) Advertise(address string) { p.advertised.Store(&address) }

// Addr implements Network.
func (p *Port) Addr() *net.TCPAddr { return p.listener.Addr().(*net.TCPAddr) }

// Mux implements Network.
func (p *Port) Mux() *Mux { return &p.mux }

// Close implements Network. Forwarded client connections that were already accepted remain open.
func (p *Port) Close() {
	p.cancel()
	_ = p.listener.Close()
	_ = p.calls.Close()
	p.Listeners(nil)
	p.running.Wait()
	p.mux.drain()
}

// Probe implements Network.
func (p *Port) Probe(ctx context.Context, address string) error {
	nc, err := (&net.Dialer{Timeout: probeMax}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return nc.Close()
}

func (p *Port) accept() {
	for p.ctx.Err() == nil {
		nc, err := p.listener.Accept()
		switch {
		case err != nil:
			timing.Sleep(p.ctx, acceptPause)
		case p.hellos.take():
			p.running.Go(func() {
				defer p.hellos.free()
				if err := p.receive(nc); err != nil {
					p.reject(nc, err)
				}
			})
		default:
			p.reject(nc, errors.New("too many connections are being set up"))
		}
	}
}

func (p *Port) reject(nc net.Conn, err error) {
	_ = nc.Close()
	if !errors.Is(err, io.EOF) && p.ctx.Err() == nil { // probes disconnect without sending data
		p.logger.Debug("rejected a connection on the port for other brokers", "from", nc.RemoteAddr(), "error", err)
	}
}

// receive authenticates a connection and passes it on. After an error, the caller must close it.
func (p *Port) receive(nc net.Conn) error {
	secure := tls.Server(nc, p.tls)
	var protocol string
	var hello []byte
	err := exchange(p.ctx, nc, helloMax, func() error {
		err := secure.Handshake()
		protocol = secure.ConnectionState().NegotiatedProtocol
		if err == nil && protocol != callProtocol { // Streams and forwarded clients start with a hello.
			hello, err = readFrame(secure)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case protocol == callProtocol:
		return p.receiveCalls(secure)
	case protocol == streamProtocol:
		return p.receiveStream(secure, hello)
	}
	return p.receiveRelayed(secure, hello)
}

// exchange runs f, which uses nc. It closes nc to interrupt f after the timeout, or when ctx ends.
func exchange(ctx context.Context, nc net.Conn, timeout time.Duration, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	err := f()
	if !stop() {
		return ctx.Err()
	}
	return err
}

// dial opens an authenticated connection.
func (p *Port) dial(ctx context.Context, address, protocol string) (net.Conn, error) {
	ctx, cancel := withLifetime(ctx, p.ctx)
	defer cancel()
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialMax}, Config: p.tls.Clone()}
	d.Config.NextProtos = []string{protocol}
	nc, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	secure := nc.(*tls.Conn)
	if secure.ConnectionState().NegotiatedProtocol != protocol {
		_ = secure.NetConn().Close()
		return nil, errors.New("the broker runs an older version, which accepts no calls")
	}
	return p.own(secure, func() {}), nil
}

// ownedConn is a connection that is closed with its Port. It hides the type tls.Conn, because net/http would drop a
// connection with an ALPN name that it does not support.
type ownedConn struct {
	net.Conn
	close func() error
	stop  func() bool
}

// own ties a connection to the port. closed is called once, when the connection is closed.
func (p *Port) own(secure *tls.Conn, closed func()) net.Conn {
	tcp := secure.NetConn().(*net.TCPConn)
	_ = tcp.SetKeepAliveConfig(keepAlive) // without it, the timeouts of calls still apply
	closeOnce := sync.OnceValue(func() error {
		closed()
		return tcp.Close() // secure.Close writes an alert, which blocks if the peer does not read
	})
	return &ownedConn{secure, closeOnce, context.AfterFunc(p.ctx, func() { _ = closeOnce() })}
}

// Close implements net.Conn.
func (c *ownedConn) Close() error {
	c.stop()
	return c.close()
}
