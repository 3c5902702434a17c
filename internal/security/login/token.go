package login

import (
	"errors"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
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
			x := Exchange{loginMax: s.options.Listeners[listener].LoginMax[OAuthBearer]}
			identity := x.identity(who, now)
			identity.TokenExpires = who.until
			return identity, nil
		}
		reasons = append(reasons, listener+": "+err.Error())
		// A listener without keys might have accepted the token, so the refusal is then temporary.
		unchecked = unchecked || errors.Is(err, errNoKeys)
	}
	if len(listeners) == 0 {
		reasons = []string{"the listeners that take tokens also require a trusted client certificate"}
	}
	return nil, &Refusal{Reason: "invalid token: " + strings.Join(reasons, "; "), Temporary: unchecked}
}

// IsForeign reports whether a token is evidently meant for another service: it is not a JWT with a public-key
// signature, or each listener expects another issuer. It verifies nothing.
func (s *Service) IsForeign(token string) bool {
	parsed, err := jwt.ParseSigned(token, algorithms)
	if err != nil {
		return true
	}
	var claims jwt.Claims
	if err := parsed.UnsafeClaimsWithoutVerification(&claims); err != nil {
		return true
	}
	for _, v := range s.tokens {
		if v.options.Issuer == "" || v.options.Issuer == claims.Issuer {
			return false
		}
	}
	return true
}
