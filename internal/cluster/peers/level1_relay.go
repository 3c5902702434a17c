package peers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"ottla/internal/base/timing"
)

const (
	// ownerMax is how long a connection waits for a serving broker, for example during a takeover, before it is closed.
	// dialPause is the delay between attempts to reach that broker.
	ownerMax  = 10 * time.Second
	dialPause = 200 * time.Millisecond
	// relayBytes is the size of the copy buffer for each direction of a connection.
	relayBytes = 8 << 10
)

// Endpoint is a listener on which a standby broker accepts clients.
type Endpoint struct {
	Listener  net.Listener
	Name      string
	TLS       *tls.Config // nil disables TLS
	Principal func(*x509.Certificate) (string, error)
}

// RelayOptions configure a Relay. All fields except OwnerLacks, Rejected and Dir are required.
type RelayOptions struct {
	Endpoints      []Endpoint
	Secret         []byte
	ConnectionsMax int
	// Owner returns the address of the serving broker's Port, or "" if it is unknown.
	Owner func() string
	// OwnerLacks reports whether the serving broker is known to lack the named listener.
	OwnerLacks func(listener string) bool
	// Rejected is called with the error of a failed TLS handshake.
	Rejected func(listener string, from net.Addr, err error)
	Dir      string // the data directory of this broker
	Logger   *slog.Logger
}

// Relay forwards client connections to the serving broker.
type Relay struct {
	options RelayOptions
	tls     *tls.Config
	ctx     context.Context
	cancel  context.CancelFunc
	slots   slots
	running sync.WaitGroup
	mu      struct {
		sync.Mutex
		owner       string             // the address of the last known serving broker
		ownerCtx    context.Context    // cancelled when the owner changes
		cancelOwner context.CancelFunc // cancels ownerCtx
	}
}

// StartRelay starts a Relay, which accepts clients until Stop is called.
func StartRelay(o RelayOptions) (*Relay, error) {
	config, err := tlsConfig(o.Secret)
	if err != nil {
		return nil, err
	}
	r := &Relay{options: o, tls: config, slots: make(slots, o.ConnectionsMax)}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.mu.ownerCtx, r.mu.cancelOwner = context.WithCancel(r.ctx)
	r.running.Go(r.watchOwner)
	for i := range o.Endpoints {
		r.running.Go(func() { r.accept(&o.Endpoints[i]) })
	}
	return r, nil
}

// Stop closes the listeners and all connections.
func (r *Relay) Stop() {
	r.cancel()
	for i := range r.options.Endpoints {
		_ = r.options.Endpoints[i].Listener.Close()
	}
	r.running.Wait()
}

// owner returns the address of the serving broker, or "" if it is unknown. The returned context is cancelled when the
// owner changes, because an unresponsive former owner would never close its connections.
func (r *Relay) owner() (address string, ownerCtx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	address = r.options.Owner()
	if address != "" && address != r.mu.owner {
		r.mu.cancelOwner()
		r.mu.owner = address
		r.mu.ownerCtx, r.mu.cancelOwner = context.WithCancel(r.ctx)
	}
	return address, r.mu.ownerCtx
}

// watchOwner polls for a new owner, so that connections to the former one are closed even if no new client connects.
func (r *Relay) watchOwner() {
	for r.ctx.Err() == nil {
		r.owner()
		timing.Sleep(r.ctx, dialPause)
	}
}

// accept forwards the clients of an endpoint until the relay stops or the listener is closed.
func (r *Relay) accept(e *Endpoint) {
	for {
		nc, err := e.Listener.Accept()
		switch {
		case err == nil:
			r.admit(e, nc)
		case r.ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			return
		default:
			timing.Sleep(r.ctx, acceptPause)
		}
	}
}

// admit starts to forward a connection, or closes it if there are too many.
func (r *Relay) admit(e *Endpoint, nc net.Conn) {
	if !r.slots.take() {
		r.options.Logger.Warn("connection closed: this standby broker has reached max.connections",
			"listener", e.Name, "from", nc.RemoteAddr())
		_ = nc.Close()
		return
	}
	r.running.Go(func() {
		r.proxy(e, nc)
		r.slots.free()
	})
}

// proxy copies data between a client and the serving broker until either disconnects or the owner changes.
func (r *Relay) proxy(e *Endpoint, nc net.Conn) {
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = nc.Close() })
	client, inner, err := r.identify(ctx, e, nc)
	if err != nil && !isDisconnect(err) {
		if r.options.Rejected != nil {
			r.options.Rejected(e.Name, nc.RemoteAddr(), err)
		}
		r.options.Logger.Warn("connection closed: the TLS handshake with this standby broker failed",
			"listener", e.Name, "from", nc.RemoteAddr(), "error", err)
		return
	}
	if err != nil {
		r.options.Logger.Debug("client disconnected or timed out during the TLS handshake",
			"from", nc.RemoteAddr(), "listener", e.Name, "error", err)
		return
	}
	owner, ownerCtx, err := r.dial(ctx, &client)
	if err != nil {
		r.options.Logger.Debug("failed to forward a client: no serving broker is reachable", "from", nc.RemoteAddr(), "error", err)
		return
	}
	context.AfterFunc(ctx, func() { _ = owner.NetConn().Close() })
	// Only log here. The serving broker closes the connection, and logs the reason too.
	if r.options.OwnerLacks != nil && r.options.OwnerLacks(e.Name) {
		r.options.Logger.Warn("connection closed: the serving broker does not have this listener",
			"listener", e.Name, "from", nc.RemoteAddr())
	}
	defer context.AfterFunc(ownerCtx, cancel)()
	var back sync.WaitGroup
	back.Go(func() {
		forward(inner, owner)
		cancel()
	})
	forward(owner, inner)
	cancel()
	back.Wait()
}

// isDisconnect reports whether a handshake failed only because one side disconnected or timed out, as with a port
// probe.
func isDisconnect(err error) bool {
	if network, is := errors.AsType[*net.OpError](err); is {
		return network.Op != "remote error" // crypto/tls uses this Op for an alert from the client
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, context.Canceled) ||
		errors.Is(err, context.DeadlineExceeded)
}

// forward copies data until EOF or an error. It hides the concrete types, because their ReadFrom and WriteTo methods
// would allocate larger buffers.
func forward(to io.Writer, from io.Reader) {
	// Errors are expected, because either side may disconnect at any time.
	_, _ = io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, relayBytes))
}

// identify performs the TLS handshake, if any, and collects the client's address and principal, which the serving
// broker cannot see. It also returns the decrypted connection.
func (r *Relay) identify(ctx context.Context, e *Endpoint, nc net.Conn) (Client, net.Conn, error) {
	c := Client{Listener: e.Name, Address: nc.RemoteAddr().String(), Dir: r.options.Dir}
	if e.TLS == nil {
		return c, nc, nil
	}
	secure := tls.Server(nc, e.TLS)
	limited, cancel := context.WithTimeout(ctx, helloMax)
	defer cancel()
	if err := secure.HandshakeContext(limited); err != nil {
		return c, nil, err
	}
	var err error
	if shown := secure.ConnectionState().PeerCertificates; len(shown) > 0 && e.Principal != nil {
		c.Principal, err = e.Principal(shown[0])
	}
	return c, secure, err
}

// dial connects to the serving broker, retrying for up to ownerMax. The returned context is cancelled when the owner
// changes.
func (r *Relay) dial(ctx context.Context, c *Client) (owner *tls.Conn, ownerCtx context.Context, err error) {
	ctx, cancel := context.WithTimeout(ctx, ownerMax)
	defer cancel()
	for {
		address, ownerCtx := r.owner()
		if owner, err = r.dialOwner(ctx, ownerCtx, address, c); err == nil {
			return owner, ownerCtx, nil
		}
		if !timing.Sleep(ctx, dialPause) {
			return nil, nil, err
		}
	}
}

func (r *Relay) dialOwner(ctx, ownerCtx context.Context, address string, c *Client) (*tls.Conn, error) {
	if address == "" {
		return nil, errors.New("no broker is serving")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ownerCtx, cancel)()
	nc, err := (&tls.Dialer{Config: r.tls}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if err := writeHello(nc, c); err != nil {
		return nil, errors.Join(err, nc.Close())
	}
	return nc.(*tls.Conn), nil
}
