package node

import (
	"errors"
	"net"
	"slices"
	"syscall"

	"ottla/internal/node/config"
)

// listenOn binds the address of a listener. As in Kafka, 0.0.0.0 also accepts IPv6 if the host supports it. The
// listener is limited to IPv4 only if another listener or process uses the same port on an IPv6 address.
func (n *Node) listenOn(l config.Listener) (net.Listener, error) {
	if !isAnyIPv4(l) {
		return n.listen("tcp", l.Addr())
	}
	// The configuration has been validated, so any other listener on this port must use an IPv6 address.
	sharesPort := func(other config.Listener) bool { return other != l && other.Port == l.Port }
	if l.Port != 0 && slices.ContainsFunc(listeners(n.config), sharesPort) {
		return n.listen("tcp4", l.Addr())
	}
	bound, err := n.listen("tcp", l.Addr())
	if errors.Is(err, syscall.EADDRINUSE) {
		bound, err = n.listen("tcp4", l.Addr())
		if err == nil {
			n.logger.Warn("another process uses the port for IPv6; the listener accepts only IPv4",
				"listener", l.Name, "address", l.Addr())
		}
	}
	return bound, err
}

func isAnyIPv4(l config.Listener) bool { return net.IPv4zero.Equal(net.ParseIP(l.Host)) }
