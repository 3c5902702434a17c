package objects

import (
	"context"
	"errors"
	"time"

	"ottla/internal/security/renew"
)

// tokenTimeout is the time limit for getting a token.
const tokenTimeout = 30 * time.Second

// bearerToken is a token of Google or Azure.
type bearerToken struct {
	text    string
	expires time.Time // zero if the token does not expire
}

func (b bearerToken) isValid() bool {
	// Round selects the wall clock, because the monotonic one may stop while the machine is suspended.
	return b.text != "" && (b.expires.IsZero() || time.Now().Round(0).Before(b.expires))
}

func (b bearerToken) renewalDelay() time.Duration {
	if b.expires.IsZero() {
		return renew.Never
	}
	return time.Until(b.expires) / 2
}

// tokens holds a bearer token, and renews it after half of its lifetime.
type tokens struct{ cache renew.Cache[bearerToken] }

// newTokens returns tokens from load, which is first called by get, and never concurrently. load must return when ctx
// is done, and should wrap ErrRefused if an operator must act. A token without an expiry is kept until it is rejected.
func newTokens(load func(ctx context.Context) (token string, expires time.Time, err error)) *tokens {
	return &tokens{renew.Cache[bearerToken]{
		Valid: bearerToken.isValid,
		Delay: bearerToken.renewalDelay,
		Load: func(ctx context.Context) (bearerToken, error) {
			ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
			defer cancel()
			token, expires, err := load(ctx)
			if err == nil && token == "" {
				err = errors.New("the source of credentials returned an empty token")
			}
			// A missing file of credentials must not read as a missing object.
			return bearerToken{token, expires}, asFailure(err)
		},
	}}
}

// get returns a token. It waits only if it has no valid one.
func (t *tokens) get(ctx context.Context) (string, error) {
	v, err := t.cache.Get(ctx)
	return v.text, err
}

// rejected schedules a renewal, after the store has denied a request.
func (t *tokens) rejected() { t.cache.Rejected() }
