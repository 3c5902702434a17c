package node

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"ottla/internal/cluster/peers"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/audit"
	"ottla/internal/security/login"
)

// processHandler marks the handler of NewLogger. Its level does not apply to the audit trail, because an operator who
// wants a quieter log must not lose the record of who changed what.
type processHandler struct{ slog.Handler }

// trailHandler passes on the events of the audit trail. They bypass the limit on repeated messages, under which a busy
// minute could displace a change.
//
// The trail is part of the log because operators already ship that, and because a trail in a topic could be deleted by
// the very mistake that it should record.
type trailHandler struct {
	slog.Handler
	limit *logLimit
}

// Handle implements slog.Handler.
func (h trailHandler) Handle(ctx context.Context, r slog.Record) error {
	if h.limit.silent.Load() {
		return nil
	}
	if _, ignoresLevel := h.Handler.(processHandler); !ignoresLevel && !h.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// webLogins has the action of each name under which an HTTP listener authenticates users.
var webLogins = map[string]*audit.Action{
	httpLogins: audit.LoginMetrics, consoleLogins: audit.LoginConsole, registryLogins: audit.LoginRegistry,
}

// auditWebLogin records the login of an HTTP request, with either the principal or the reason for its failure.
func (n *Node) auditWebLogin(c *credentials, listener, principal string, refused *login.Refusal) {
	l := audit.Login{
		Actor:     audit.Actor{Principal: principal, Client: c.agent, Address: c.from},
		User:      c.name,
		Mechanism: c.mechanism(),
		Listener:  listener,
		More:      func() []slog.Attr { return c.proxied },
	}
	if refused != nil {
		l.Failed = true
		l.Reason = refused.Reason
		l.Unchecked = refused.Temporary
	}
	n.trail.Login(webLogins[listener], l)
}

// auditCertificate implements server.Options.OnCertificate.
func (n *Node) auditCertificate(s *wire.Session, err error) {
	who := audit.Actor{Address: s.RemoteAddr}
	if err == nil {
		who.Principal = s.Principal
	}
	n.trail.Certificate(who, s.Listener, err)
}

// auditHandshake records a TLS handshake that has failed because of the client's certificate.
func (n *Node) auditHandshake(listener string, from net.Addr, err error) {
	if audit.RejectsCertificate(err) {
		address, _ := netip.ParseAddrPort(from.String()) // Only the networks of simulations have other addresses.
		n.trail.Certificate(audit.Actor{Address: address}, listener, err)
	}
}

// auditHandshakes returns the http.Server.ConnState of an HTTPS listener.
func (n *Node) auditHandshakes(listener string) func(net.Conn, http.ConnState) {
	return func(nc net.Conn, state http.ConnState) {
		if secure, is := nc.(*tls.Conn); is && state == http.StateClosed {
			n.auditHandshake(listener, nc.RemoteAddr(), secure.Handshake()) // It returns the result of the first call.
		}
	}
}

// CommandEvent is the event of a command that works on a cluster's store, and so does not pass through a broker.
type CommandEvent struct {
	Action  string       `json:"action"`
	User    string       `json:"user"` // of the operating system
	Machine string       `json:"machine"`
	Store   string       `json:"store"`
	Which   string       `json:"which"`
	Result  audit.Result `json:"result"`
	Reason  string       `json:"reason,omitempty"`
}

// Record writes the event to a trail. It fails for an action of a newer version.
func (c *CommandEvent) Record(trail *audit.Trail) error {
	all := audit.Actions()
	at := slices.IndexFunc(all, func(a *audit.Action) bool { return a.String() == c.Action })
	if at < 0 {
		return errors.New("this broker does not support the action")
	}
	trail.Record(audit.Event{
		Action:   all[at],
		Actor:    audit.Actor{Principal: "OS:" + c.User, Client: "ottla-cli", Machine: c.Machine},
		Resource: audit.Resource{Kind: "store", Name: c.Store},
		Result:   c.Result,
		Reason:   c.Reason,
		Details:  []slog.Attr{slog.String("which", c.Which)},
	})
	return nil
}

// AuditCall makes a broker add the event of a command to its audit trail.
var AuditCall = peers.Call[CommandEvent, struct{}]{
	Name:             "audit",
	RequestBytesMax:  64 << 10,
	ResponseBytesMax: 1 << 10,
	Timeout:          time.Second,
}

func (c *clusterFront) handleAuditCalls() {
	AuditCall.Handle(c.cluster.Mux(), func(_ context.Context, e *CommandEvent) (*struct{}, error) {
		return &struct{}{}, e.Record(c.trail)
	})
}
