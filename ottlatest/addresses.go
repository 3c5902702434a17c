package ottlatest

import "net"

// addresses keeps a broker's ports stable across restarts, even if the operating system chose them.
type addresses struct {
	chosen []string // in the order in which the broker opens its listeners
	held   []net.Conn
}

// listen returns a replacement for net.Listen, to be used for one broker startup.
func (a *addresses) listen() func(network, address string) (net.Listener, error) {
	again := a.chosen
	return func(network, address string) (net.Listener, error) {
		if _, port, err := net.SplitHostPort(address); err != nil || port != "0" {
			return net.Listen(network, address)
		}
		if len(again) > 0 {
			address = again[0]
			again = again[1:]
			return net.Listen(network, address)
		}
		l, err := net.Listen(network, address)
		if err != nil {
			return nil, err
		}
		if err := a.hold(l); err != nil {
			_ = l.Close()
			return nil, err
		}
		return l, nil
	}
}

// hold reserves an ephemeral port by keeping a connection to it open. The operating system then does not reassign the
// port after the listener closes, but still allows listening on it explicitly.
func (a *addresses) hold(l net.Listener) error {
	a.chosen = append(a.chosen, l.Addr().String())
	for _, open := range []func() (net.Conn, error){
		func() (net.Conn, error) { return net.Dial(l.Addr().Network(), l.Addr().String()) },
		l.Accept,
	} {
		c, err := open()
		if err != nil {
			return err
		}
		a.held = append(a.held, c)
	}
	return nil
}

func (a *addresses) release() {
	for _, c := range a.held {
		_ = c.(*net.TCPConn).SetLinger(0) // avoids a minute in TIME_WAIT
		_ = c.Close()
	}
	a.held = nil
}
