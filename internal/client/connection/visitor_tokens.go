package connection

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
)

// ErrTokenExposed is the error of a connection on which the network could read a visitor's token.
var ErrTokenExposed = errors.New("tokens are passed on only over TLS with a verified certificate, or to a loopback address")

// TokenOptions is like AnonymousOptions, for connections that will carry the tokens of other people. Without verified
// TLS, the client connects only to loopback addresses. That includes the addresses that the cluster advertises.
func (s *Settings) TokenOptions() ([]kgo.Opt, error) {
	without := *s
	without.anonymous = true
	options, err := without.Options()
	if err != nil {
		return nil, err
	}
	tls, err := without.TLS()
	if err != nil {
		return nil, err
	}
	local := &net.Dialer{Timeout: dialTimeout, Control: requireLoopback}
	switch {
	case tls == nil:
		options = append(options, kgo.Dialer(local.DialContext))
	case tls.TLS.InsecureSkipVerify:
		options = append(options, kgo.Dialer(tls.Dialer(local)))
	}
	return options, nil
}

// requireLoopback implements net.Dialer.Control, which gets the resolved address before a packet is sent to it.
func requireLoopback(_, address string, _ syscall.RawConn) error {
	if to, err := netip.ParseAddrPort(address); err != nil || !to.Addr().IsLoopback() {
		return fmt.Errorf("%w; connect to a SASL_SSL listener", ErrTokenExposed)
	}
	return nil
}

// WithToken returns the mechanism OAUTHBEARER with a visitor's token, and without the extensions of any settings.
func WithToken(text string) sasl.Mechanism {
	return &bearer{source: fixedToken(newToken(text)), from: "the visitor"}
}
