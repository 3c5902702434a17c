package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/base/timing"
	"ottla/internal/protocol/wire"
)

// Defaults of the limits in Options.
const (
	ConnectionsMaxDefault      = 10_000
	IdleMaxDefault             = 10 * time.Minute
	InFlightBytesMaxDefault    = 128 << 20
	InFlightRequestsMaxDefault = 256
	ResponseBytesMaxDefault    = 256 << 20
	DecodedBytesMaxDefault     = 64 << 20
	FrameBytesMaxDefault       = 100 << 20
	LoginFrameBytesMaxDefault  = 64 << 10
)

// Listener is an address to listen on.
type Listener struct {
	Name string
	Addr string // HOST:PORT
	// Bound is a listener that is bound already; Addr is ignored then.
	Bound net.Listener
	// TLS encrypts the connections; nil: plain text.
	TLS *tls.Config
	// Principal names whoever has shown a certificate. Nil, or without a certificate: wire.Anonymous. An error ends the connection.
	Principal func(*x509.Certificate) (string, error)
	// Login says that clients have to log in: no principal is known before.
	Login bool
}

// PassedOn is a connection that another broker has accepted and passes on. Its remote address is that of the client.
type PassedOn interface {
	// CertifiedPrincipal is who the client is by its certificate; empty: it has shown none.
	CertifiedPrincipal() string
	// StandbyDir returns the data directory of the broker that has accepted the connection, or "" if it is unknown.
	StandbyDir() string
}

// Options configure a Server. A limit that is zero takes its default.
type Options struct {
	Listeners []Listener
	Handler   wire.Handler

	ConnectionsMax      int
	ConnectionsPerIPMax int           // default: no limit of its own
	IdleMax             time.Duration // connections.max.idle.ms
	// ConnectionsMaxName is the name of ConnectionsMax in messages. The default is max.connections.
	ConnectionsMaxName string
	// FoldClientID returns the part of a client id that all instances of an application share. Nil keeps the id.
	FoldClientID func(string) string
	// DelayedMax limits the connections that stay open for a moment after ConnectionWait has rejected them.
	DelayedMax int
	// ConnectionWait returns 0 to admit a new connection. Otherwise it returns how long the address has to wait before
	// it may connect again. Nil admits all connections.
	ConnectionWait      func(netip.Addr) time.Duration
	InFlightBytesMax    int64 // frames being read or handled, on all connections together
	SmallFramesBytesMax int64 // the part of that for frames of up to 4 MiB; by default all of it
	InFlightRequestsMax int   // requests of one connection that wait for their answer
	ResponseBytesMax    int64 // answers being built or sent, see wire.Session.Responses
	DecodedBytesMax     int64 // the decoded form of large requests that wait for their response
	FrameBytesMax       int32 // socket.request.max.bytes
	LoginFrameBytesMax  int32 // before a login: sasl.server.max.receive.size

	// Mapped, if set, is called with the size of a large frame before it is read into memory outside of Go's heap, and
	// with the negated size afterwards. The first call may block for a few seconds.
	Mapped func(delta int64)

	// OnCertificate, if set, is called when a client certificate has given a session its principal, and with an error
	// when a client is rejected for its certificate or for the lack of one.
	OnCertificate func(*wire.Session, error)

	Metrics *metrics.Server
	Logger  *slog.Logger
}

func (o *Options) setDefaults() {
	if o.ConnectionsMax <= 0 {
		o.ConnectionsMax = ConnectionsMaxDefault
	}
	if o.ConnectionsPerIPMax <= 0 {
		o.ConnectionsPerIPMax = math.MaxInt
	}
	if o.ConnectionsMaxName == "" {
		o.ConnectionsMaxName = overTotal
	}
	if o.FoldClientID == nil {
		o.FoldClientID = func(id string) string { return id }
	}
	if o.DelayedMax <= 0 {
		o.DelayedMax = delayedMaxDefault
	}
	if o.IdleMax <= 0 {
		o.IdleMax = IdleMaxDefault
	}
	if o.InFlightBytesMax <= 0 {
		o.InFlightBytesMax = InFlightBytesMaxDefault
	}
	if o.SmallFramesBytesMax <= 0 {
		o.SmallFramesBytesMax = o.InFlightBytesMax
	}
	if o.InFlightRequestsMax <= 0 {
		o.InFlightRequestsMax = InFlightRequestsMaxDefault
	}
	if o.ResponseBytesMax <= 0 {
		o.ResponseBytesMax = ResponseBytesMaxDefault
	}
	if o.DecodedBytesMax <= 0 {
		o.DecodedBytesMax = DecodedBytesMaxDefault
	}
	if o.FrameBytesMax <= 0 {
		o.FrameBytesMax = FrameBytesMaxDefault
	}
	if o.LoginFrameBytesMax <= 0 {
		o.LoginFrameBytesMax = LoginFrameBytesMaxDefault
	}
	o.FrameBytesMax = int32(min(int64(o.FrameBytesMax), o.InFlightBytesMax)) // a larger one could never be read
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
}

// Server is a running set of listeners and connections.
//
// What bounds its memory, whatever clients do: the number of connections; for each connection one read
// buffer, one frame, one response, two records of TLS, and connectionDecodedBytesMax of requests that wait for
// their response; on all connections together InFlightBytesMax of frames that do not fit a read buffer,
// DecodedBytesMax of large decoded requests, and ResponseBytesMax of responses, as far as handlers account for
// them. Before a login there is less of everything, see beforeLogin.
type Server struct {
	options   Options
	decoder   *wire.Decoder
	listeners []net.Listener
	buffers   buffers
	writers   sync.Pool // *writer that have ended

	frames      *frameMemory
	loginFrames *frameMemory // of connections before their login
	decoded     *wire.Budget
	responses   *wire.Budget

	delayed atomic.Int32 // connections that were refused, and are closed later

	apart atomic.Int32  // readers that wait for something else than their client
	waits chan struct{} // wakes the watchdog

	rejections timing.Limiter // of warnOfLimit

	acceptFailures, badConnections, failedRequests, slowReaders, stuckClients, expiredLogins quietLog

	oldClients      [oldClientLogs]quietLog // by a hash of the client id
	handshakeFaults [handshakeFaults]quietLog

	// ctx ends when whatever still runs is cut off, drainCtx already when the server begins to stop.
	ctx      context.Context
	cancel   context.CancelFunc
	drainCtx context.Context
	drain    context.CancelFunc

	started  time.Time // what connections count their time from
	sessions atomic.Uint64
	running  sync.WaitGroup // accept loops, connections and the watchdog
	mu       struct {
		sync.Mutex
		draining    bool
		connections map[*conn]struct{}
		perIP       map[netip.Addr]int
	}
}

// Start binds all listeners and serves them. Either all listeners are bound or none is.
func Start(o Options) (*Server, error) {
	o.setDefaults()
	decoder, err := wire.NewDecoder(o.Handler.APIs(), o.FrameBytesMax)
	if err != nil {
		return nil, err
	}
	s := &Server{
		options:     o,
		decoder:     decoder,
		started:     time.Now(),
		frames:      newFrameMemory(o.InFlightBytesMax, int64(o.FrameBytesMax)),
		loginFrames: newFrameMemory(loginFramesBytesMax, int64(o.LoginFrameBytesMax)),
		decoded:     wire.NewBudget(o.DecodedBytesMax),
		responses:   wire.NewBudget(o.ResponseBytesMax),
		waits:       make(chan struct{}, 1),
	}
	s.frames.smallMax = max(o.SmallFramesBytesMax, wholeFrameBytes)
	s.responses.OnWait(s.wakeWatchdog)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.drainCtx, s.drain = context.WithCancel(s.ctx)
	s.mu.connections = map[*conn]struct{}{}
	s.mu.perIP = map[netip.Addr]int{}
	for _, l := range o.Listeners {
		bound, err := bind(l)
		if err != nil {
			s.closeListeners()
			s.cancel()
			return nil, err
		}
		s.listeners = append(s.listeners, bound)
	}
	o.Metrics.ConnectionsLimit.Set(float64(o.ConnectionsMax))
	o.Metrics.ConnectionsPerIPLimit.Set(float64(o.ConnectionsPerIPMax))
	s.running.Go(s.watchdog)
	for i, l := range s.listeners {
		s.running.Go(func() { s.accept(l, &s.options.Listeners[i]) })
	}
	return s, nil
}

func bind(l Listener) (net.Listener, error) {
	if l.Bound != nil {
		return l.Bound, nil
	}
	// A peer that vanished without a word is noticed within two minutes, long before connections.max.idle.ms.
	config := net.ListenConfig{KeepAliveConfig: net.KeepAliveConfig{
		Enable: true, Idle: time.Minute, Interval: 15 * time.Second, Count: 4,
	}}
	bound, err := config.Listen(context.Background(), "tcp", l.Addr)
	if err != nil {
		return nil, fmt.Errorf("listener %s: %w", l.Name, err)
	}
	return bound, nil
}

// Addrs are the bound addresses in the order of Options.Listeners.
func (s *Server) Addrs() []net.Addr {
	addrs := make([]net.Addr, len(s.listeners))
	for i, l := range s.listeners {
		addrs[i] = l.Addr()
	}
	return addrs
}

// Shutdown stops accepting and reading, lets the requests in flight be answered, and closes everything.
// When ctx ends first the rest is cut off, and the error says so. Nothing of the server runs when it returns,
// unless a handler ignores the end of its context for longer than cutOffGrace.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.mu.draining = true // no connection is added from here on
	open := s.connectionsLocked()
	s.mu.Unlock()
	s.closeListeners()
	s.drain()
	for _, c := range open {
		c.stopReading()
	}

	done := make(chan struct{})
	go func() { s.running.Wait(); close(done) }()
	select {
	case <-done:
		s.cancel()
		return nil
	case <-ctx.Done():
	}
	cut := 0
	for _, c := range open {
		if c.end(metrics.CloseShutdown) {
			cut++
		}
	}
	s.cancel()
	grace := time.NewTimer(cutOffGrace)
	defer grace.Stop()
	select {
	case <-done:
		return fmt.Errorf("server: %d connections with requests in flight were forcibly closed: %w", cut, context.Cause(ctx))
	case <-grace.C:
		return fmt.Errorf("server: requests were still running %s after their connections were forcibly closed: %w", cutOffGrace, context.Cause(ctx))
	}
}

func (s *Server) connectionsLocked() []*conn {
	return slices.AppendSeq(make([]*conn, 0, len(s.mu.connections)), maps.Keys(s.mu.connections))
}

// cutOffGrace is how long Shutdown waits for handlers whose context has ended.
const cutOffGrace = 5 * time.Second

func (s *Server) closeListeners() {
	for _, l := range s.listeners {
		_ = l.Close() // nothing is lost when a listener does not close cleanly
	}
}

// The pause after a failed accept doubles from the first to the second. Accepts fail when files run out, and
// go on failing until connections close.
const (
	acceptPauseMin = 5 * time.Millisecond
	acceptPauseMax = time.Second
)

func (s *Server) accept(l net.Listener, of *Listener) {
	pause := acceptPauseMin
	for {
		nc, err := l.Accept()
		switch {
		case err == nil:
			pause = acceptPauseMin
			s.admit(nc, of)
		case errors.Is(err, net.ErrClosed) || s.drainCtx.Err() != nil:
			return
		default:
			s.options.Metrics.AcceptErrors.Inc()
			s.acceptFailures.warn(s.options.Logger, "cannot accept connections", "listener", of.Name, "error", err)
			timer := time.NewTimer(pause)
			select {
			case <-timer.C:
			case <-s.drainCtx.Done():
				timer.Stop()
				return
			}
			pause = min(2*pause, acceptPauseMax)
		}
	}
}

// admit starts a connection or, beyond a limit, closes it at once: that costs nothing lasting, not even a
// socket in TIME_WAIT.
func (s *Server) admit(nc net.Conn, l *Listener) {
	if s.options.ConnectionWait != nil && !isSampler(nc) {
		if wait := s.options.ConnectionWait(remoteAddr(nc).Addr()); wait > 0 {
			s.refuseLater(nc, wait)
			return
		}
	}
	m := s.options.Metrics
	c := newConn(s, nc, l)
	over := s.register(c, l)
	switch over {
	case "":
		return
	case overTotal:
		m.ConnectionsRejectedTotal.Inc()
	case overPerIP:
		m.ConnectionsRejectedPerIP.Inc()
	}
	c.cancel()
	reset(nc)
	if over != overDraining {
		s.warnOfLimit(over, c.session.RemoteAddr.Addr())
	}
}

const (
	// delayMax is how long a refused connection stays open, so that its client does not come back at once.
	delayMax          = time.Second
	delayedMaxDefault = 1000
)

// refuseLater closes a connection whose address makes too many, unread.
func (s *Server) refuseLater(nc net.Conn, wait time.Duration) {
	if int(s.delayed.Add(1)) > s.options.DelayedMax || s.drainCtx.Err() != nil {
		s.delayed.Add(-1)
		reset(nc)
		return
	}
	time.AfterFunc(min(wait, delayMax), func() {
		reset(nc)
		s.delayed.Add(-1)
	})
}

// Why a connection is not admitted.
const (
	overTotal    = "max.connections"
	overPerIP    = "max.connections.per.ip"
	overDraining = "draining"
)

// register counts a connection and starts it, or says which limit is in the way. Both under one lock, so
// that Shutdown knows every connection that runs.
func (s *Server) register(c *conn, l *Listener) (over string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ip, allowance := c.session.RemoteAddr.Addr(), allowanceOf(c.nc)
	switch {
	case s.mu.draining:
		return overDraining
	case isSampler(c.nc): // each broker has one, which connects only for a moment
	case len(s.mu.connections)-allowance >= s.options.ConnectionsMax:
		return overTotal
	case s.mu.perIP[ip]-allowance >= s.options.ConnectionsPerIPMax:
		return overPerIP
	}
	s.mu.connections[c] = struct{}{}
	s.mu.perIP[ip]++
	s.running.Add(1)
	go c.serve(l)
	return ""
}

func (s *Server) unregister(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.connections, c)
	ip := c.session.RemoteAddr.Addr()
	if s.mu.perIP[ip]--; s.mu.perIP[ip] == 0 {
		delete(s.mu.perIP, ip)
	}
}
