package login

import (
	"context"
	"net/netip"
	"slices"
	"time"
)

// scramMechanisms are the mechanisms for which a user can have a credential.
var scramMechanisms = []string{ScramSHA256, ScramSHA512}

// TakesPasswords reports whether a listener has a password-based mechanism enabled.
func (s *Service) TakesPasswords(listener string) bool {
	return slices.ContainsFunc(s.Mechanisms(listener), func(m string) bool { return m != OAuthBearer })
}

// LogIn authenticates a user by name and password, without a SASL exchange. It succeeds if a mechanism on any of the
// given listeners would accept the password. The session gets the shortest lifetime that is configured for PLAIN or
// SCRAM on those listeners. LogIn may wait for other password checks, until ctx is cancelled.
func (s *Service) LogIn(
	ctx context.Context, listeners []string, from netip.Addr, name, password string,
) (*Identity, *Refusal) {
	var configured []map[string]string
	var mechanisms []string
	var x Exchange
	for _, listener := range listeners {
		l := s.options.Listeners[listener]
		for _, m := range l.Mechanisms {
			switch m {
			case OAuthBearer:
				continue
			case Plain:
				// PLAIN also accepts the password of any stored SCRAM credential.
				configured = append(configured, l.Passwords)
				mechanisms = append(mechanisms, scramMechanisms...)
			default:
				mechanisms = append(mechanisms, m)
			}
			if limit := l.LoginMax[m]; limit > 0 && (x.loginMax == 0 || limit < x.loginMax) {
				x.loginMax = limit
			}
		}
	}
	slices.Sort(mechanisms)
	if refused := s.check(ctx, configured, slices.Compact(mechanisms), from, name, password); refused != nil {
		return nil, refused
	}
	return x.identity(&subject{name: name}, time.Now()), nil
}
