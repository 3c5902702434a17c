package broker

import (
	"context"
	"strings"
	"time"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/audit"
	"ottla/internal/security/login"
)

const (
	keySaslHandshake    int16 = 17
	keySaslAuthenticate int16 = 36
	// reauthIntervalMin is the minimum time between two reauthentications on a connection, as in Kafka.
	reauthIntervalMin = time.Second
)

// connectionLogin is the SASL state of a connection. It is stored in Session.Login.
type connectionLogin struct {
	mechanism  string          // SASL mechanism of the current or most recent exchange
	exchange   *login.Exchange // the exchange in progress, or nil
	refused    *login.Refusal  // a failure to report when the client sends its next token
	failed     bool            // authentication failed, so no more requests are served
	lastReauth time.Time       // start time of the last reauthentication
}

// admits reports whether the connection's SASL state allows a request (see Kafka's
// SaslServerAuthenticator.authenticate). Before authentication, only ApiVersions and SaslHandshake are allowed. During
// an exchange, including a reauthentication, only SaslAuthenticate is allowed.
func (b *Broker) admits(r *wire.Request) bool {
	l, _ := r.Session.Login.(*connectionLogin)
	switch {
	case l != nil && l.failed:
		return false // the failure is already logged
	case l != nil && l.exchange != nil:
		if r.Key == keySaslAuthenticate {
			return true
		}
	case r.Session.Principal != "" || r.Key == keyAPIVersions || r.Key == keySaslHandshake:
		return true
	}
	b.log.Warn("connection closed: the client sent a request before authenticating",
		"api", b.handlers[r.Key].name, "listener", r.Session.Listener,
		"address", r.Session.RemoteAddr.String(), "client", r.ClientID)
	return false
}

// loginOf returns the SASL state of a connection, and creates it on first use.
func loginOf(s *wire.Session) *connectionLogin {
	l, _ := s.Login.(*connectionLogin)
	if l == nil {
		l = &connectionLogin{}
		s.Login = l
	}
	return l
}

// mayLogIn reports whether the client may start a SASL exchange. An authenticated client may do so only if its session
// has an expiry time, and at most once per reauthIntervalMin (KIP-368). To enforce that interval, mayLogIn records the
// time of each reauthentication that it allows.
func (b *Broker) mayLogIn(r *wire.Request) bool {
	if b.o.Logins == nil || len(b.o.Logins.Mechanisms(r.Session.Listener)) == 0 {
		return false
	}
	if r.Session.Principal == "" {
		return true
	}
	l := loginOf(r.Session)
	now := time.Now()
	tooSoon := !l.lastReauth.IsZero() && now.Sub(l.lastReauth) < reauthIntervalMin
	if r.Session.Expires.IsZero() || tooSoon {
		return false
	}
	l.lastReauth = now
	return true
}

// loginSucceeded completes the SASL exchange and counts the success.
func (b *Broker) loginSucceeded(r *wire.Request, who *login.Identity) {
	l := loginOf(r.Session)
	l.exchange = nil
	b.auditLogin(r, audit.Login{User: strings.TrimPrefix(who.Principal, "User:"), Mechanism: l.mechanism})
	// Set the principal only once, because pending replies may read it concurrently. Reauthentication cannot change it.
	if r.Session.Principal == "" {
		r.Session.Principal = who.Principal
	}
	r.Session.Expires = who.Expires
	r.Session.BareTokens = false
	b.countLogin(l.mechanism, true)
}

// loginRefused counts a failed authentication and logs its reason. The client receives less detail than the log.
func (b *Broker) loginRefused(r *wire.Request, mechanism string, why *login.Refusal) {
	b.countLogin(mechanism, false)
	b.auditLogin(r, audit.Login{
		User:      why.User,
		Mechanism: mechanism,
		Failed:    true,
		Reason:    why.Reason,
		Unchecked: why.Temporary,
	})
}

// auditLogin records a SASL exchange, before it changes the session.
func (b *Broker) auditLogin(r *wire.Request, l audit.Login) {
	action := audit.LoginSASL
	l.Actor = actorOf(r)
	l.Listener = r.Session.Listener
	if l.Principal != "" {
		action = audit.LoginRenew
	}
	b.o.Audit.Login(action, l)
}

func (b *Broker) countLogin(mechanism string, succeeded bool) {
	if b.o.Metrics != nil {
		b.o.Metrics.Logins.Count(mechanism, succeeded)
	}
}

// otherPrincipal returns the error for a client that reauthenticates as a different principal. This is not allowed,
// because the requests in flight on the connection belong to the original principal.
func otherPrincipal(before, now string) *login.Refusal {
	dotted := func(principal string) string { return strings.Replace(principal, ":", ".", 1) }
	return &login.Refusal{
		User:          strings.TrimPrefix(now, "User:"),
		Reason:        "reauthentication must use the original principal, " + before,
		ClientMessage: "Cannot change principals during re-authentication from " + dotted(before) + ": " + dotted(now),
	}
}

// loginFailure is the reply to a failed authentication. It is delayed to slow down password guessing, and then closes
// the connection.
type loginFailure struct {
	response wire.Response // nil closes the connection without a response
	delay    time.Duration
}

// failLogin returns a reply that sends response after a delay and closes the connection. Requests that arrive during
// the delay are not served.
func (b *Broker) failLogin(r *wire.Request, response wire.Response) wire.Reply {
	l := loginOf(r.Session)
	l.failed = true
	l.exchange = nil
	return loginFailure{response: response, delay: b.o.Logins.FailedDelay()}
}

// Wait implements wire.Reply. It returns the response after the delay.
func (f loginFailure) Wait(ctx context.Context) (wire.Response, error) {
	t := time.NewTimer(f.delay)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return f.response, wire.ErrCloseConnection
}
