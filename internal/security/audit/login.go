package audit

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"strings"
)

// ByCertificate is the mechanism of a login with a client certificate.
const ByCertificate = "certificate"

// Login describes an attempt to authenticate.
type Login struct {
	// If Actor has no principal, the event has that of User, which a client that has failed has only claimed.
	Actor
	User, Mechanism, Listener string
	Failed                    bool
	// Unchecked is set if the attempt has failed because the credentials could not be checked.
	Unchecked bool
	Reason    string
	More      func() []slog.Attr // see Event.More
}

// Login records an attempt to authenticate.
func (t *Trail) Login(action *Action, l Login) {
	e := Event{
		Action:   action,
		Actor:    l.Actor,
		Resource: Resource{"listener", l.Listener},
		Result:   OK,
		Reason:   l.Reason,
		More:     l.More,
	}
	switch {
	case l.Unchecked:
		e.Result = Failed
	case l.Failed:
		e.Result = Denied
	}
	if l.User == "" {
		l.User = strings.TrimPrefix(l.Principal, "User:")
	} else if l.Principal == "" {
		e.Principal = "User:" + l.User
	}
	e.Details = []slog.Attr{
		slog.String("user", clip(l.User, nameBytesMax)), slog.String("mechanism", clip(l.Mechanism, nameBytesMax)),
		slog.String("listener", l.Listener),
	}
	t.Record(e)
}

// Certificate records that a listener has accepted a client certificate or, with an error, has rejected the client.
func (t *Trail) Certificate(who Actor, listener string, err error) {
	l := Login{Actor: who, Mechanism: ByCertificate, Listener: listener}
	if err != nil {
		l.Failed = true
		l.Reason = err.Error()
	}
	if bad, is := errors.AsType[*tls.CertificateVerificationError](err); is && len(bad.UnverifiedCertificates) > 0 {
		l.User = bad.UnverifiedCertificates[0].Subject.String()
	}
	t.Login(LoginCertificate, l)
}

// RejectsCertificate reports whether a server's TLS handshake has failed for a missing or invalid client certificate.
func RejectsCertificate(err error) bool {
	if err == nil {
		return false
	}
	isMissing := strings.Contains(err.Error(), "didn't provide a certificate") // crypto/tls has no type for this.
	return isMissing || errors.As(err, new(*tls.CertificateVerificationError))
}
