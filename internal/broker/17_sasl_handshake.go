package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/login"
)

// SaslHandshake, versions 0 and 1 (KIP-43, KIP-152).
//
// The client says how he wants to log in, and is told how he could. After version 0 he sends his tokens as frames without a header. A mechanism that
// is not enabled ends the connection.
//
// A client who has logged in may do so again if his login ends (KIP-368), once a second at most, and with the same mechanism. Whoever
// need not log in gets ILLEGAL_SASL_STATE and no mechanisms, as Kafka answers on a plaintext listener. A client that was told to authenticate
// says so then, and does not wait for a broker that it never finds.

func (b *Broker) handleSaslHandshake(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.SASLHandshakeRequest)
	resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
	if !b.mayLogIn(r) {
		resp.ErrorCode = codeIllegalSASLState
		return wire.Ready(resp)
	}
	resp.SupportedMechanisms = b.o.Logins.Mechanisms(r.Session.Listener)
	exchange := b.o.Logins.Begin(r.Session.Listener, req.Mechanism, r.Session.RemoteAddr.Addr())
	if exchange == nil {
		b.loginRefused(r, req.Mechanism, &login.Refusal{Reason: "this SASL mechanism is not enabled on the listener"})
		resp.ErrorCode = codeUnsupportedSASLMechanism
		return b.failLogin(r, resp)
	}
	l := loginOf(r.Session)
	if l.mechanism != "" && l.mechanism != req.Mechanism {
		l.refused = &login.Refusal{Reason: "reauthentication must use the original mechanism, " + l.mechanism, ClientMessage: "SASL mechanism '" + req.Mechanism +
			"' requested by client is not supported for re-authentication of mechanism '" + l.mechanism + "'"}
		b.loginRefused(r, req.Mechanism, l.refused)
	}
	l.mechanism, l.exchange = req.Mechanism, exchange
	r.Session.BareTokens = r.Version == 0
	return wire.Ready(resp)
}
