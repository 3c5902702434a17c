package console

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"
)

// A visitor with a bearer token has no session. The proxy that signs them in sends the token with each request, and the
// console holds it only while that request, or the investigation that it has started, is running.

// ErrTokenExposed is the error of BearerToken for a token that the network may have read.
var ErrTokenExposed = errors.New("the token was sent without TLS, so it is not accepted; use HTTPS, or declare the proxy that provides it with console.behind.tls.proxy on a broker, or --behind-tls-proxy of ottla console")

var errTokenExpired = &problem{http.StatusForbidden, "Your token has expired. Reload the page to continue."}

// BearerToken returns the token in the Authorization header, or "" if there is none. No other header is evidence of
// TLS, because any client can send one.
func BearerToken(r *http.Request, behindTLSProxy bool) (string, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return "", nil
	}
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // An invalid address is not a loopback address.
	if r.TLS == nil && !behindTLSProxy && !from.Addr().IsLoopback() {
		return "", ErrTokenExposed
	}
	return strings.TrimSpace(token), nil
}

// LoginToken is like BearerToken, but returns "" for a token that is meant for another service. isStray may be nil; see
// Options.IsStrayToken.
func LoginToken(r *http.Request, behindTLSProxy bool, isStray func(*http.Request, string) bool) (string, error) {
	token, err := BearerToken(r, behindTLSProxy)
	if token != "" && isStray != nil && isStray(r, token) {
		return "", nil
	}
	return token, err
}

// headerCredentials returns the credentials in the Authorization header. A console that takes no tokens ignores one,
// because a proxy may send it for another purpose.
func (r *request) headerCredentials() (c Credentials, err error) {
	c.Name, c.Password, c.Given = r.BasicAuth()
	if r.console.options.TakesTokens {
		c.Token, err = LoginToken(r.Request, r.console.options.BehindTLSProxy, r.console.options.IsStrayToken)
	}
	return c, err
}

// identify returns the user who has the credentials.
func (r *request) identify(c Credentials) (User, error) {
	user, err := r.console.options.User(r.Request, c)
	user.token = c.Token
	return user, err
}

func (u *User) hasExpired() bool { return !u.Expires.IsZero() && !time.Now().Before(u.Expires) }

// owner returns the key of the results that the console keeps for the user.
func (u *User) owner() string {
	if u.claims != "" {
		return "\x00" + u.claims // SASL does not allow this byte in the name of a user with a password.
	}
	return u.Name
}

// untilExpiry returns a context that is cancelled when the user's token expires.
func (u *User) untilExpiry(ctx context.Context) (context.Context, context.CancelFunc) {
	if u.Expires.IsZero() {
		return context.WithCancel(ctx)
	}
	return context.WithDeadlineCause(ctx, u.Expires, errTokenExpired)
}

// withoutToken removes a token from an error message, in which another cluster may have repeated it.
func withoutToken(message, token string) string {
	if token == "" {
		return message
	}
	message = strings.ReplaceAll(message, token, "[token]")
	// The signature is the secret part, and may be quoted alone.
	if signature := token[strings.LastIndexByte(token, '.')+1:]; signature != "" {
		message = strings.ReplaceAll(message, signature, "[token]")
	}
	return message
}

// tokenRequests tracks the running requests of visitors with tokens, so that signing out can cancel them. The limits of
// the HTTP server bound its size. The zero value is ready to use.
type tokenRequests struct {
	mu      sync.Mutex
	running map[*request]context.CancelCauseFunc
}

// track returns the context of a request, which ends when the token expires or its user signs out.
func (t *tokenRequests) track(ctx context.Context, r *request) (_ context.Context, done func()) {
	if r.user.token == "" {
		return ctx, func() {}
	}
	ctx, release := r.user.untilExpiry(ctx)
	ctx, cancel := context.WithCancelCause(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == nil {
		t.running = map[*request]context.CancelCauseFunc{}
	}
	t.running[r] = cancel
	return ctx, func() {
		release()
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.running, r)
	}
}

func (t *tokenRequests) cancel(owner string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for r, cancel := range t.running {
		if r.user.owner() == owner {
			cancel(errSignedOut)
		}
	}
}

// signOutAtProxy cancels the work of the token's user, and sends the browser to the proxy, which holds the session.
func (r *request) signOutAtProxy(c Credentials) {
	// If the token is no longer valid, it has no work left, and the browser must still reach the proxy.
	if user, err := r.identify(c); err == nil {
		r.user = user
		r.console.tokenRequests.cancel(user.owner())
		r.console.investigations.discard(user.owner())
		r.recordLogout(r.principal())
	}
	// The policy form-action would block a redirect as soon as it leads to the identity provider.
	r.writer.Header().Set("Refresh", "0; url="+r.console.options.SignOutURL)
	if err := r.render(http.StatusOK, "signout", r.page("signin", "Signing out", nil)); err != nil {
		http.Error(r.writer, err.Error(), http.StatusInternalServerError)
	}
}
