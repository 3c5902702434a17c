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

	"ottla/internal/base/metrics"
	"ottla/internal/protocol/wire"
)

// handshakeMax is how long a TLS handshake may take.
const handshakeMax = 10 * time.Second

// handshakeFault classifies the cause of a failed TLS handshake.
type handshakeFault uint8

const (
	faultOther handshakeFault = iota
	faultPlainText
	faultVersion
	faultSuite
	faultRefused
	faultRefusedExpired
	faultRefusedName
	faultRefusedSigner
	faultNoCertificate
	faultCertificate
	faultExpired
	faultSigner
	faultPrincipal
	faultSlow
	faultDisconnected
	handshakeFaults
)

// handshakeFaultText describes each fault for the log, with the remedy if there is a general one. The error attribute
// of the log line provides the details.
var handshakeFaultText = [handshakeFaults]string{
	"the TLS handshake failed",
	"the client sent plaintext to a TLS listener; set the client's security.protocol to SSL or SASL_SSL, or use another port",
	"the client and the listener have no TLS version in common (ssl.enabled.protocols)",
	"the client and the listener have no cipher suite in common (ssl.cipher.suites)",
	"the client rejected the broker's certificate; check that the client trusts the CA, and that the certificate covers the host name",
	"the client rejected the broker's certificate, which has expired or is not valid yet",
	"the client rejected the broker's certificate, which does not cover the requested host name",
	"the client rejected the broker's certificate because it does not trust the CA",
	"the client presented no certificate, but the listener requires one (ssl.client.auth)",
	"rejected the client's certificate",
	"rejected the client's certificate, which has expired or is not valid yet",
	"rejected the client's certificate because its CA is not in ssl.truststore.location",
	"failed to map the client's certificate to a user name",
	"the TLS handshake took too long",
	"the client disconnected during the TLS handshake; it may have rejected the broker's certificate",
}

// faultsByText recognizes untyped crypto/tls errors by a substring. If a Go release rewords one, it is classified as
// faultOther.
var faultsByText = []struct {
	text  string
	fault handshakeFault
}{
	{"didn't provide a certificate", faultNoCertificate},
	{"only unsupported versions", faultVersion},
	{"no cipher suite supported", faultSuite},
}

// identify performs the TLS handshake, if any, and sets the session's principal unless the listener uses SASL. If it
// returns an error, the caller must close the connection.
func (c *conn) identify(l *Listener) (reason metrics.CloseReason, err error) {
	if known, is := c.nc.(inProcessConn); is {
		c.session.Principal = known.principal
		c.session.Expires = known.expires
		return 0, nil
	}
	s, ok := c.nc.(*tlsConn)
	if !ok {
		if !l.Login {
			c.session.Principal = wire.Anonymous
			if p, can := c.nc.(PassedOn); can {
				if name := p.CertifiedPrincipal(); name != "" {
					c.session.Principal = name
					c.reportCertificate(nil)
				}
			}
		}
		return 0, nil
	}
	defer func() {
		if p := recover(); p != nil {
			c.server.options.Metrics.Panics.Inc()
			c.server.options.Logger.Error("panic in a TLS handshake; report it with this line",
				"panic", p, "from", c.session.RemoteAddr, "stack", string(debug.Stack()))
			reason = metrics.ClosePanic
			err = errPanic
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
			c.logHandshakeFault(faultPrincipal, err, "certificate", shown[0].Subject.String())
			return metrics.CloseHandshake, err
		}
		c.reportCertificate(nil)
	}
	return 0, nil
}

func (c *conn) handshake(s *tlsConn) error {
	c.writeDeadline = time.Now().Add(handshakeMax)
	if err := c.setReadDeadline(c.writeDeadline); err != nil {
		return err
	}
	if err := s.SetWriteDeadline(c.writeDeadline); err != nil {
		return err
	}
	s.socket.mayBlock.Store(true)
	defer s.socket.mayBlock.Store(false)
	s.socket.lastRead = make([]byte, 0, alertRecordBytes)
	defer func() { s.socket.lastRead = nil }()
	err := s.Handshake()
	if alert, ok := plaintextAlert(s.socket.lastRead); ok && err != nil {
		return &net.OpError{Op: remoteError, Err: alert}
	}
	return err
}

const (
	// alertRecordBytes is the length of an unencrypted TLS alert record.
	alertRecordBytes = 7
	// remoteError is the net.OpError.Op that crypto/tls uses for an alert from the peer.
	remoteError = "remote error"
)

// plaintextAlert parses record as an unencrypted fatal alert. OpenSSL sends one when it rejects a certificate in TLS
// 1.3. crypto/tls expects encrypted records at that point, and would report a corrupt record.
func plaintextAlert(record []byte) (alert tls.AlertError, ok bool) {
	const ( // RFC 8446, sections 5.1 and 6
		typeAlert  = 21
		alertBytes = 2 // the level and the description
		fatal      = 2
	)
	if len(record) != alertRecordBytes {
		return 0, false
	}
	kind := record[0]
	length := int(record[3])<<8 | int(record[4])
	level := record[5]
	if kind != typeAlert || length != alertBytes || level != fatal {
		return 0, false
	}
	return tls.AlertError(record[6]), true
}

// handshakeFailed logs the cause of a failed handshake and returns the close reason. Shutdowns and port probes are not
// logged.
func (c *conn) handshakeFailed(l *Listener, s *tlsConn, err error) metrics.CloseReason {
	var header tls.RecordHeaderError
	var certificate *tls.CertificateVerificationError
	var network *net.OpError
	switch {
	case c.server.drainCtx.Err() != nil:
		return metrics.CloseShutdown
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.logHandshakeFault(faultSlow, err)
	case errors.As(err, &header) && header.Conn != nil: // the first bytes were not TLS
		c.logHandshakeFault(faultPlainText, err, "first", string(header.RecordHeader[:]))
	case errors.As(err, &certificate):
		subject := certificate.UnverifiedCertificates[0].Subject.String()
		c.logHandshakeFault(faultOfClient(certificate.Err), err, "certificate", subject)
	case errors.As(err, &network) && network.Op == remoteError:
		name := s.ConnectionState().ServerName
		fault := faultOfAlert(network.Err, serverCertificate(l.TLS), name, time.Now())
		c.logHandshakeFault(fault, err, "connects_to", name)
	case network != nil || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		if s.ConnectionState().Version == 0 {
			return metrics.CloseByClient // closed before the ClientHello, as port probes do
		}
		c.logHandshakeFault(faultDisconnected, err)
	default:
		fault := faultOther
		for _, f := range faultsByText {
			if strings.Contains(err.Error(), f.text) {
				fault = f.fault
			}
		}
		c.logHandshakeFault(fault, err)
	}
	return metrics.CloseHandshake
}

// faultOfClient classifies the error from verifying a client certificate.
func faultOfClient(err error) handshakeFault {
	var invalid x509.CertificateInvalidError
	var signer x509.UnknownAuthorityError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return faultExpired
	case errors.As(err, &signer):
		return faultSigner
	}
	return faultCertificate
}

// Alerts with which a client aborts a handshake (RFC 8446, section 6).
const (
	alertBadCertificate     tls.AlertError = 42
	alertUnsupported        tls.AlertError = 43
	alertRevoked            tls.AlertError = 44
	alertExpired            tls.AlertError = 45
	alertCertificateUnknown tls.AlertError = 46
	alertUnknownCA          tls.AlertError = 48
	alertProtocolVersion    tls.AlertError = 70
)

// faultOfAlert classifies an alert from a client. Many clients send the same alert for every certificate problem, so it
// also inspects the certificate that the broker presented. name is the server name that the client requested (SNI), if
// any.
func faultOfAlert(alert error, shown *x509.Certificate, name string, now time.Time) handshakeFault {
	// Compare the texts, because crypto/tls does not export the type of a received alert.
	is := func(a tls.AlertError) bool { return alert.Error() == a.Error() }
	switch {
	case is(alertProtocolVersion):
		return faultVersion
	case is(alertExpired):
		return faultRefusedExpired
	case is(alertUnknownCA):
		return faultRefusedSigner
	case !is(alertBadCertificate) && !is(alertUnsupported) && !is(alertRevoked) && !is(alertCertificateUnknown):
		return faultOther
	case shown == nil:
		return faultRefused // Without the certificate, the cause cannot be narrowed down.
	case now.Before(shown.NotBefore) || now.After(shown.NotAfter):
		return faultRefusedExpired
	case name != "" && !coversName(shown, name):
		return faultRefusedName
	}
	return faultRefused
}

// coversName reports whether a certificate is for a host name. Without DNS names, its common name counts too.
func coversName(shown *x509.Certificate, name string) bool {
	byCommonName := len(shown.DNSNames) == 0 && strings.EqualFold(shown.Subject.CommonName, name)
	return shown.VerifyHostname(name) == nil || byCommonName
}

// serverCertificate returns the certificate that is presented to clients, or nil if it is unknown.
func serverCertificate(config *tls.Config) *x509.Certificate {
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

func (c *conn) reportCertificate(err error) {
	if report := c.server.options.OnCertificate; report != nil {
		report(&c.session, err)
	}
}

func (c *conn) logHandshakeFault(f handshakeFault, err error, args ...any) {
	switch f {
	case faultNoCertificate, faultCertificate, faultExpired, faultSigner, faultPrincipal:
		c.reportCertificate(err)
	}
	args = append(args, "from", c.session.RemoteAddr, "listener", c.session.Listener, "error", err)
	c.server.handshakeFaults[f].warn(c.server.options.Logger, "connection closed: "+handshakeFaultText[f], args...)
}
