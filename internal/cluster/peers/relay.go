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
)

const (
	// ownerMax is how long a client waits for a broker that serves, as during a take-over; then its connection ends. dialPause is the time between two tries.
	ownerMax, dialPause = 10 * time.Second, 200 * time.Millisecond
	// relayBytes is the size of the buffer for each direction.
	relayBytes = 8 << 10
)

// Entrance is an address for clients of a broker that stands by.
type Entrance struct {
	Listener  net.Listener
	Name      string
	TLS       *tls.Config // nil: plain text
	Principal func(*x509.Certificate) (string, error)
}

// RelayOptions say where clients come from and go to. All are required, except for OwnerLacks and Dir.
type RelayOptions struct {
	Entrances      []Entrance
	Secret         []byte
	ConnectionsMax int
	// Owner is the port for other brokers of the one that serves; empty: it is not known.
	Owner func() string
	// OwnerLacks reports whether the serving broker is known not to have a listener.
	OwnerLacks func(listener string) bool
	Dir        string // the data directory of this broker
	Logger     *slog.Logger
}

// Relay passes connections on.
type Relay struct {
	o       RelayOptions
	tls     *tls.Config
	ctx     context.Context
	cancel  context.CancelFunc
	slots   chan struct{}
	running sync.WaitGroup
	mu      struct {
		sync.Mutex
		owner  string             // that serves, or did last
		serves context.Context    // until another one does
		cut    context.CancelFunc // ends that
	}
}

// StartRelay accepts clients until Stop.
func StartRelay(o RelayOptions) (*Relay, error) {
	config, err := secured(o.Secret)
	if err != nil {
		return nil, err
	}
	r := &Relay{o: o, tls: config, slots: make(chan struct{}, o.ConnectionsMax)}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.mu.serves, r.mu.cut = context.WithCancel(r.ctx)
	r.running.Go(r.follow)
	for i := range o.Entrances {
		r.running.Go(func() { r.accept(&o.Entrances[i]) })
	}
	return r, nil
}

// Stop closes the addresses and ends all connections.
func (r *Relay) Stop() {
	r.cancel()
	for i := range r.o.Entrances {
		_ = r.o.Entrances[i].Listener.Close()
	}
	r.running.Wait()
}

// owner returns the address of the broker that serves; empty: it is not known. serves ends when another one does: the one before may have become silent, and then
// ends no connection.
func (r *Relay) owner() (address string, serves context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	address = r.o.Owner()
	if address != "" && address != r.mu.owner {
		r.mu.cut()
		r.mu.owner = address
		r.mu.serves, r.mu.cut = context.WithCancel(r.ctx)
	}
	return address, r.mu.serves
}

// follow has connections end also when no client comes.
func (r *Relay) follow() {
	for r.ctx.Err() == nil {
		r.owner()
		select {
		case <-time.After(dialPause):
		case <-r.ctx.Done():
		}
	}
}

func (r *Relay) accept(e *Entrance) {
	for {
		nc, err := e.Listener.Accept()
		switch {
		case err == nil:
			select {
			case r.slots <- struct{}{}:
				r.running.Go(func() {
					r.pass(e, nc)
					<-r.slots
				})
			default:
				r.o.Logger.Warn("connection closed: this standby broker has reached max.connections", "listener", e.Name, "from", nc.RemoteAddr())
				_ = nc.Close()
			}
		case r.ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			return
		default:
			select {
			case <-time.After(acceptPause):
			case <-r.ctx.Done():
			}
		}
	}
}

// pass connects a client with the broker that serves, for as long as both want.
func (r *Relay) pass(e *Entrance, nc net.Conn) {
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = nc.Close() })
	client, inner, err := r.identify(ctx, e, nc)
	if err != nil && !isDisconnect(err) {
		r.o.Logger.Warn("connection closed: the TLS handshake with this standby broker failed", "listener", e.Name, "from", nc.RemoteAddr(), "error", err)
		return
	}
	if err != nil {
		r.o.Logger.Debug("a client was not passed on", "from", nc.RemoteAddr(), "listener", e.Name, "error", err)
		return
	}
	owner, serves, err := r.dial(ctx, &client)
	if err != nil {
		r.o.Logger.Debug("a client found no broker that serves", "from", nc.RemoteAddr(), "error", err)
		return
	}
	context.AfterFunc(ctx, func() { _ = owner.NetConn().Close() })
	if r.o.OwnerLacks != nil && r.o.OwnerLacks(e.Name) { // the serving broker decides, and logs it too
		r.o.Logger.Warn("connection closed: the serving broker does not have this listener", "listener", e.Name, "from", nc.RemoteAddr())
	}
	defer context.AfterFunc(serves, cancel)()
	var back sync.WaitGroup
	back.Go(func() {
		forward(inner, owner)
		cancel()
	})
	forward(owner, inner)
	cancel()
	back.Wait()
}

// isDisconnect reports whether a handshake failed only because one side went away, as a port probe does.
func isDisconnect(err error) bool {
	if network, is := errors.AsType[*net.OpError](err); is {
		return network.Op != "remote error" // which is how crypto/tls reports the client's alert
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// forward copies what arrives. The types are hidden, since io.Copy would take larger buffers for them.
func forward(to io.Writer, from io.Reader) {
	_, _ = io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, relayBytes)) // either end may leave at any time
}

// identify learns from a client what the broker that serves cannot.
func (r *Relay) identify(ctx context.Context, e *Entrance, nc net.Conn) (Client, net.Conn, error) {
	c := Client{Listener: e.Name, Address: nc.RemoteAddr().String(), Dir: r.o.Dir}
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

// dial connects to the broker that serves, as soon as there is one. serves ends when another one does.
func (r *Relay) dial(ctx context.Context, c *Client) (owner *tls.Conn, serves context.Context, err error) {
	ctx, cancel := context.WithTimeout(ctx, ownerMax)
	defer cancel()
	for {
		address, serves := r.owner()
		if owner, err = r.dialOwner(ctx, serves, address, c); err == nil {
			return owner, serves, nil
		}
		select {
		case <-time.After(dialPause):
		case <-ctx.Done():
			return nil, nil, err
		}
	}
}

func (r *Relay) dialOwner(ctx, serves context.Context, address string, c *Client) (*tls.Conn, error) {
	if address == "" {
		return nil, errors.New("no broker serves")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(serves, cancel)()
	nc, err := (&tls.Dialer{Config: r.tls}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if err := writeHello(nc, c); err != nil {
		return nil, errors.Join(err, nc.Close())
	}
	return nc.(*tls.Conn), nil
}
