package server

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// Login authenticates a client within the process. It returns the principal, and when the session expires; zero means
// never.
type Login func(context.Context) (principal string, expires time.Time, err error)

// inner is the server's end of a connection from within the process.
type inner struct {
	net.Conn
	principal string
	expires   time.Time
	logIn     Login
	from      *net.TCPAddr
}

// RemoteAddr implements net.Conn.
func (c inner) RemoteAddr() net.Addr { return c.from }

// Connect returns a connection for a client within the process, as if it came from an address through a listener. All
// limits apply to it. logIn takes the place of SASL: it is called now, and again whenever the session has expired.
func (s *Server) Connect(ctx context.Context, listener string, from netip.AddrPort, logIn Login) (net.Conn, error) {
	if s.drainCtx.Err() != nil {
		return nil, net.ErrClosed
	}
	principal, expires, err := logIn(ctx)
	if err != nil {
		return nil, err
	}
	client, own := net.Pipe()
	s.admit(inner{own, principal, expires, logIn, net.TCPAddrFromAddrPort(from)}, &Listener{Name: listener})
	return client, nil
}

// logInAgain reauthenticates a client within the process, and reports whether its session continues. Clients on the
// network do that themselves, before their session expires.
func (c *conn) logInAgain() bool {
	in, is := c.nc.(inner)
	if !is {
		return false
	}
	principal, expires, err := in.logIn(c.ctx)
	if err != nil || principal != c.session.Principal {
		return false
	}
	c.session.Expires = expires
	return true
}
