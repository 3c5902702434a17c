package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/login"
)

// SaslAuthenticate, versions 0 to 2 (KIP-152, KIP-368).
//
// One token of a login that SaslHandshake has begun. From version 1 the client learns for how long his login counts. One that has failed is
// answered after connection.failed.authentication.delay.ms, with words that do not tell whether there is such a user, and ends the connection.
// Without a login under way the words are Kafka's, to which every connection of a plaintext listener is authenticated.

func (b *Broker) handleSaslAuthenticate(ctx context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.SASLAuthenticateRequest)
	resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	l, _ := r.Session.Login.(*connectionLogin)
	if l == nil || l.exchange == nil {
		why := "SaslAuthenticate request received after successful authentication"
		resp.ErrorCode, resp.ErrorMessage = codeIllegalSASLState, &why
		return wire.Ready(resp)
	}
	if l.refused != nil {
		return b.loginFailed(r, resp, l.refused)
	}
	answer, who, refused := l.exchange.Step(ctx, req.SASLAuthBytes)
	if who != nil && r.Session.Principal != "" && who.Principal != r.Session.Principal {
		who, refused = nil, otherPrincipal(r.Session.Principal, who.Principal)
		answer = nil
	}
	if refused != nil {
		b.loginRefused(r, l.mechanism, refused)
		if answer == nil {
			return b.loginFailed(r, resp, refused)
		}
		l.refused = &login.Refusal{ClientMessage: refused.ClientMessage} // the rest may be long, and the client take his time
	}
	if who != nil {
		b.loginSucceeded(r, who)
		resp.SessionLifetimeMillis = who.Lifetime.Milliseconds()
	}
	resp.SASLAuthBytes = answer
	return wire.Ready(resp)
}

// loginFailed answers the last token of a login that has failed. A client without headers could not read it, and one whose login could not
// be judged must not take it for wrong: their connections just end.
func (b *Broker) loginFailed(r *wire.Request, resp *kmsg.SASLAuthenticateResponse, why *login.Refusal) wire.Reply {
	if r.Bare || why.Temporary {
		return b.failLogin(r, nil)
	}
	words := why.ClientMessage
	if words == "" {
		doing := "authentication"
		if r.Session.Principal != "" {
			doing = "re-authentication"
		}
		words = "Authentication failed during " + doing + " due to invalid credentials with SASL mechanism " + loginOf(r.Session).mechanism
	}
	resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, &words
	return b.failLogin(r, resp)
}
