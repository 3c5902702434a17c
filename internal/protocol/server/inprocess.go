package server

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/protocol/wire"
)

// Login authenticates an in-process client. It returns the principal and the session's expiry time, which is zero if
// the session never expires.
type Login func(context.Context) (principal string, expires time.Time, err error)

// inProcessConn is the server's end of an in-process connection.
type inProcessConn struct {
	net.Conn
	principal string
	expires   time.Time
	logIn     Login
	from      *net.TCPAddr
}

// RemoteAddr implements net.Conn.
func (c inProcessConn) RemoteAddr() net.Addr { return c.from }

func isSampler(nc net.Conn) bool {
	in, is := nc.(inProcessConn)
	return is && in.principal == wire.Sampler
}

// consoleAllowance is by how many connections the consoles of all brokers may exceed the limits, so that they can
// show which client has filled them. It covers the requests that one console serves concurrently.
const consoleAllowance = 128

// allowanceOf returns by how much a connection may exceed the limits. No network client can pass for an inProcessConn.
func allowanceOf(nc net.Conn) int {
	if _, is := nc.(inProcessConn); is {
		return consoleAllowance
	}
	return 0
}

var unpublished = sync.OnceValue(metrics.UnpublishedServer)

// metricsFor returns the counters for a connection. The console's sampler must not make an idle broker look used.
func (s *Server) metricsFor(nc net.Conn) *metrics.Server {
	if isSampler(nc) {
		return unpublished()
	}
	return s.options.Metrics
}

// Connect returns a connection for an in-process client. The server treats it like a connection from the given address
// to the given listener, except for consoleAllowance. logIn replaces SASL: it is called now, and again whenever the
// session has expired.
func (s *Server) Connect(ctx context.Context, listener string, from netip.AddrPort, logIn Login) (net.Conn, error) {
	if s.drainCtx.Err() != nil {
		return nil, net.ErrClosed
	}
	principal, expires, err := logIn(ctx)
	if err != nil {
		return nil, err
	}
	client, own := net.Pipe()
	in := inProcessConn{
		Conn:      own,
		principal: principal,
		expires:   expires,
		logIn:     logIn,
		from:      net.TCPAddrFromAddrPort(from),
	}
	s.admit(in, &Listener{Name: listener})
	return client, nil
}

// Adopt is like Connect, for a connection whose client another broker has authenticated. The server closes it when the
// session has expired.
func (s *Server) Adopt(nc net.Conn, listener string, from netip.AddrPort, principal string, expires time.Time) {
	in := inProcessConn{Conn: nc, principal: principal, expires: expires, from: net.TCPAddrFromAddrPort(from)}
	s.admit(in, &Listener{Name: listener})
}

// reauthenticate renews the session of an in-process client, and reports whether it succeeded. Network clients must
// reauthenticate themselves before their session expires.
func (c *conn) reauthenticate() bool {
	in, is := c.nc.(inProcessConn)
	if !is || in.logIn == nil {
		return false
	}
	principal, expires, err := in.logIn(c.ctx)
	if err != nil || principal != c.session.Principal {
		return false
	}
	c.session.Expires = expires
	return true
}
