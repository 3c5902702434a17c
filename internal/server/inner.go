package server

import (
	"net"
	"net/netip"
)

// inner is the server's end of a connection from within the process.
type inner struct {
	net.Conn
	principal string
	from      *net.TCPAddr
}

// RemoteAddr implements net.Conn.
func (c inner) RemoteAddr() net.Addr { return c.from }

// Connect returns a connection for a client whom the caller has identified, as if it came from an address through a listener. All limits hold for it.
func (s *Server) Connect(listener, principal string, from netip.AddrPort) (net.Conn, error) {
	if s.drainCtx.Err() != nil {
		return nil, net.ErrClosed
	}
	client, own := net.Pipe()
	s.admit(inner{own, principal, net.TCPAddrFromAddrPort(from)}, &Listener{Name: listener})
	return client, nil
}
