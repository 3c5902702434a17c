package login

import (
	"errors"
	"strings"
	"time"
)

// TakesTokens reports whether a listener has OAUTHBEARER enabled.
func (s *Service) TakesTokens(listener string) bool { return s.tokens[listener] != nil }

// LogInWithToken authenticates a token that has arrived outside of SASL. It returns the identity from the first of the
// listeners that accepts it.
func (s *Service) LogInWithToken(listeners []string, token string) (*Identity, *Refusal) {
	now := time.Now()
	var reasons []string
	unchecked := false
	for _, listener := range listeners {
		who, err := s.tokens[listener].validate(token, now)
		if err == nil {
			x := Exchange{loginMax: s.o.Listeners[listener].LoginMax[OAuthBearer]}
			identity := x.identity(who, now)
			identity.TokenExpires = who.until
			return identity, nil
		}
		reasons = append(reasons, listener+": "+err.Error())
		unchecked = unchecked || errors.Is(err, errNoKeys)
	}
	if len(listeners) == 0 {
		reasons = []string{"the listeners that take tokens also require a trusted client certificate"}
	}
	return nil, &Refusal{Reason: "invalid token: " + strings.Join(reasons, "; "), Temporary: unchecked}
}
