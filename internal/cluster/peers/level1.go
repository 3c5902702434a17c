package peers

import (
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"net/netip"
	"sync"
)

// relayed holds the listeners for the client connections that standbys forward to a Port.
type relayed struct {
	sync.Mutex
	listeners map[string]*chanListener // keyed by listener name; empty until this broker first serves
}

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
	if err != nil {
		return err
	}
	return writeFrame(w, text)
}

// receiveRelayed delivers a forwarded connection to the matching listener. If this broker is not serving that listener,
// it closes the connection.
func (p *Port) receiveRelayed(secure *tls.Conn, hello []byte) error {
	var client Client
	if err := json.Unmarshal(hello, &client); err != nil {
		return err
	}
	from, err := netip.ParseAddrPort(client.Address)
	if err != nil {
		return err
	}
	nc := secure.NetConn()
	p.relayed.Lock()
	l := p.relayed.listeners[client.Listener]
	hasServed := len(p.relayed.listeners) > 0
	p.relayed.Unlock()
	if l == nil && hasServed { // Before this broker first serves, a missing listener is no mistake in the settings.
		p.logger.Warn("connection closed: a standby broker forwarded a client for a listener that this broker does not have",
			"listener", client.Listener, "from", client.Address, "standby", nc.RemoteAddr())
	}
	if l == nil || !l.deliver(&Conn{secure, client, net.TCPAddrFromAddrPort(from)}) {
		_ = nc.Close()
	}
	return nil
}

// Listeners returns a net.Listener for each name, which accepts the connections that standbys forward from their
// listener of that name. It closes the listeners of the previous call.
func (p *Port) Listeners(names []string) map[string]net.Listener {
	out := map[string]net.Listener{}
	listeners := map[string]*chanListener{}
	for _, name := range names {
		l := newChanListener(p.Addr())
		out[name] = l
		listeners[name] = l
	}
	p.relayed.Lock()
	defer p.relayed.Unlock()
	for _, l := range p.relayed.listeners {
		_ = l.Close() // also closes the connections that are waiting to be accepted
	}
	p.relayed.listeners = listeners
	return out
}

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
