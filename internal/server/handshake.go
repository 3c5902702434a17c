package server

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"ottla/internal/metrics"
	"ottla/internal/wire"
)

// handshakeMax is how long a TLS handshake may take.
const handshakeMax = 10 * time.Second

// handshakeFault is what went wrong in a handshake.
type handshakeFault uint8

const (
	faultOther handshakeFault = iota
	faultPlainText
	faultVersion
	faultSuite
	faultRefused
	faultRefusedUntimely
	faultRefusedName
	faultRefusedSigner
	faultNoCertificate
	faultCertificate
	faultUntimely
	faultSigner
	faultPrincipal
	faultSlow
	faultLeft
	handshakeFaults
)

// handshakeFaultText says it, and what to do if that is always the same. The error that follows in the log has the rest.
var handshakeFaultText = [handshakeFaults]string{
	"the TLS handshake failed",
	"the client speaks plain text, and the listener TLS: the client needs security.protocol=SSL or SASL_SSL, or another port",
	"the client and the listener have no version of TLS in common (ssl.enabled.protocols)",
	"the client and the listener have no cipher suite in common (ssl.cipher.suites)",
	"the client refuses the certificate of the broker: the client must know who signed it, and the address that it connects to must be in it",
	"the client refuses the certificate of the broker: it has expired, or is not valid yet",
	"the client refuses the certificate of the broker: the name that it connects to is not in it",
	"the client refuses the certificate of the broker: it does not know who signed it",
	"the client shows no certificate, and the listener requires one (ssl.client.auth)",
	"the certificate of the client is refused",
	"the certificate of the client is refused: it has expired, or is not valid yet",
	"the certificate of the client is refused: who signed it is not in ssl.truststore.location",
	"the certificate of the client names no user",
	"the TLS handshake took too long",
	"the client left in the middle of the TLS handshake: it may refuse the certificate of the broker",
}

// faultsByText are errors of crypto/tls that have no type, by what their text has. If another Go says it otherwise they are faultOther.
var faultsByText = []struct {
	text  string
	fault handshakeFault
}{
	{"didn't provide a certificate", faultNoCertificate},
	{"only unsupported versions", faultVersion},
	{"no cipher suite supported", faultSuite},
}

// identify learns who the client is, as far as it need not log in for that. With an error the connection is to end.
func (c *conn) identify(l *Listener) (reason metrics.CloseReason, err error) {
	if known, is := c.nc.(inner); is {
		c.session.Principal, c.session.Expires = known.principal, known.expires
		return 0, nil
	}
	s, ok := c.nc.(*secure)
	if !ok {
		if !l.Login {
			c.session.Principal = wire.Anonymous
			if p, can := c.nc.(PassedOn); can {
				if name := p.CertifiedPrincipal(); name != "" {
					c.session.Principal = name
				}
			}
		}
		return 0, nil
	}
	defer func() {
		if p := recover(); p != nil {
			c.server.options.Metrics.Panics.Inc()
			c.server.options.Logger.Error("panic in a TLS handshake; report it with this line", "panic", p, "from", c.session.RemoteAddr, "stack", string(debug.Stack()))
			reason, err = metrics.ClosePanic, errPanic
		}
	}()
	if err := c.handshake(s); err != nil {
		return c.handshakeFailed(l, s, err), err
	}
	if l.Login {
		return 0, nil
	}
	c.session.Principal = wire.Anonymous
	if shown := s.ConnectionState().PeerCertificates; len(shown) > 0 && l.Principal != nil {
		if c.session.Principal, err = l.Principal(shown[0]); err != nil {
			c.complain(faultPrincipal, err, "certificate", shown[0].Subject.String())
			return metrics.CloseHandshake, err
		}
	}
	return 0, nil
}

func (c *conn) handshake(s *secure) error {
	c.writeDeadline = time.Now().Add(handshakeMax)
	if err := c.setReadDeadline(c.writeDeadline); err != nil {
		return err
	}
	if err := s.SetWriteDeadline(c.writeDeadline); err != nil {
		return err
	}
	s.socket.patient.Store(true)
	defer s.socket.patient.Store(false)
	s.socket.heard = make([]byte, 0, alertRecordBytes)
	defer func() { s.socket.heard = nil }()
	err := s.Handshake()
	if alert, ok := alertInClear(s.socket.heard); ok && err != nil {
		return &net.OpError{Op: remoteError, Err: alert}
	}
	return err
}

const (
	// alertRecordBytes is the length of a record with an alert that is not encrypted.
	alertRecordBytes = 7
	// remoteError is how crypto/tls calls an alert of the other side.
	remoteError = "remote error"
)

// alertInClear reads the alert that a client sent last. OpenSSL does not encrypt it yet when it refuses a certificate in TLS 1.3, where
// crypto/tls expects nothing else, and takes it for a damaged record.
func alertInClear(record []byte) (alert tls.AlertError, ok bool) {
	const typeAlert, fatal = 21, 2
	if len(record) != alertRecordBytes || record[0] != typeAlert || record[3] != 0 || record[4] != 2 || record[5] != fatal {
		return 0, false
	}
	return tls.AlertError(record[6]), true
}

// handshakeFailed tells the log why, unless nobody has to know.
func (c *conn) handshakeFailed(l *Listener, s *secure, err error) metrics.CloseReason {
	var header tls.RecordHeaderError
	var certificate *tls.CertificateVerificationError
	var network *net.OpError
	switch {
	case c.server.drainCtx.Err() != nil:
		return metrics.CloseShutdown
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.complain(faultSlow, err)
	case errors.As(err, &header) && header.Conn != nil: // the first bytes were not of TLS
		c.complain(faultPlainText, err, "first", string(header.RecordHeader[:]))
	case errors.As(err, &certificate):
		c.complain(faultOfClient(certificate.Err), err, "certificate", certificate.UnverifiedCertificates[0].Subject.String())
	case errors.As(err, &network) && network.Op == remoteError:
		name := s.ConnectionState().ServerName
		c.complain(faultOfAlert(network.Err, shownBy(l.TLS), name, time.Now()), err, "connects_to", name)
	case network != nil || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		if s.ConnectionState().Version == 0 {
			return metrics.CloseByClient // before it had said hello, as those do who look whether somebody listens
		}
		c.complain(faultLeft, err)
	default:
		fault := faultOther
		for _, f := range faultsByText {
			if strings.Contains(err.Error(), f.text) {
				fault = f.fault
			}
		}
		c.complain(fault, err)
	}
	return metrics.CloseHandshake
}

// faultOfClient says what is wrong with the certificate of a client.
func faultOfClient(err error) handshakeFault {
	var invalid x509.CertificateInvalidError
	var signer x509.UnknownAuthorityError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return faultUntimely
	case errors.As(err, &signer):
		return faultSigner
	}
	return faultCertificate
}

// Alerts by which a client ends a handshake (RFC 8446, section 6).
const (
	alertBadCertificate     tls.AlertError = 42
	alertUnsupported        tls.AlertError = 43
	alertRevoked            tls.AlertError = 44
	alertExpired            tls.AlertError = 45
	alertCertificateUnknown tls.AlertError = 46
	alertUnknownCA          tls.AlertError = 48
	alertProtocolVersion    tls.AlertError = 70
)

// faultOfAlert says what a client means by an alert. Many have the same one for all that can be wrong with a certificate, so what was shown to it
// is looked at too. name is what the client connects to, if it says so.
func faultOfAlert(alert error, shown *x509.Certificate, name string, now time.Time) handshakeFault {
	is := func(a tls.AlertError) bool { return alert.Error() == a.Error() } // its type is not exported, but says the same
	switch {
	case is(alertProtocolVersion):
		return faultVersion
	case is(alertExpired):
		return faultRefusedUntimely
	case is(alertUnknownCA):
		return faultRefusedSigner
	case !is(alertBadCertificate) && !is(alertUnsupported) && !is(alertRevoked) && !is(alertCertificateUnknown):
		return faultOther
	case shown == nil:
	case now.Before(shown.NotBefore) || now.After(shown.NotAfter):
		return faultRefusedUntimely
	case name != "" && shown.VerifyHostname(name) != nil && (len(shown.DNSNames) > 0 || !strings.EqualFold(shown.Subject.CommonName, name)):
		return faultRefusedName
	}
	return faultRefused
}

// shownBy is the certificate that clients are shown; nil: it is not known.
func shownBy(config *tls.Config) *x509.Certificate {
	if config.GetConfigForClient != nil {
		if current, err := config.GetConfigForClient(&tls.ClientHelloInfo{}); err == nil && current != nil {
			config = current
		}
	}
	if len(config.Certificates) == 0 {
		return nil
	}
	return config.Certificates[0].Leaf
}

func (c *conn) complain(f handshakeFault, err error, args ...any) {
	args = append(args, "from", c.session.RemoteAddr, "listener", c.session.Listener, "error", err)
	c.server.handshakeFaults[f].warn(c.server.options.Logger, "connection closed: "+handshakeFaultText[f], args...)
}
