package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Client dials TLS connections. Like Java and OpenSSL, and unlike the standard library, it accepts a certificate that
// has its host name only in the common name.
type Client struct {
	TLS     *tls.Config // if TLS.InsecureSkipVerify is set, the certificate is not checked at all
	AnyName bool        // skip the host name check, but still verify the chain
}

// Dialer returns a function that opens TLS connections through d. The certificate must be valid for TLS.ServerName or,
// if that is empty, for the dialed host.
func (c *Client) Dialer(d *net.Dialer) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		config := c.TLS.Clone()
		if config.ServerName == "" {
			host, _, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			config.ServerName = host
		}
		if !config.InsecureSkipVerify {
			config.InsecureSkipVerify = true // c.verify replaces the standard verification
			config.VerifyConnection = func(state tls.ConnectionState) error {
				return c.verify(state.PeerCertificates, config.ServerName)
			}
		}
		return (&tls.Dialer{NetDialer: d, Config: config}).DialContext(ctx, network, address)
	}
}

// Transport returns a copy of http.DefaultTransport that verifies certificates as a Client does. Connections through a
// proxy use the standard library's verification.
func Transport() *http.Transport {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		config := t.TLSClientConfig
		if config == nil {
			config = &tls.Config{MinVersion: tls.VersionTLS12}
		}
		return (&Client{TLS: config}).Dialer(&net.Dialer{})(ctx, network, address)
	}
	return t
}

// verify checks the chain that a server presented: its own certificate, followed by any intermediates.
func (c *Client) verify(presented []*x509.Certificate, host string) error {
	if len(presented) == 0 {
		return errors.New("the server presented no certificate")
	}
	intermediates := x509.NewCertPool()
	for _, other := range presented[1:] {
		intermediates.AddCert(other)
	}
	byCommonName := false
	var err error
	if !c.AnyName {
		byCommonName, err = verifyHost(presented[0], host)
	}
	var chains [][]*x509.Certificate
	if err == nil {
		chains, err = presented[0].Verify(x509.VerifyOptions{Roots: c.TLS.RootCAs, Intermediates: intermediates})
	}
	// crypto/x509 does not apply name constraints to the common name, so a constrained CA could vouch for any host.
	if err == nil && byCommonName && !slices.ContainsFunc(chains, isUnconstrained) {
		err = errors.New("x509: the common name is ignored, because a CA in the chain has name constraints")
	}
	if err != nil {
		// The standard verification returns the same type, so callers can classify both alike.
		return &tls.CertificateVerificationError{UnverifiedCertificates: presented, Err: err}
	}
	return nil
}

// verifyHost follows the rules of Java's HostnameChecker. An IP address must be among the subject alternative names. A
// host name must match an alternative DNS name or, if there is none, the common name.
func verifyHost(c *x509.Certificate, host string) (byCommonName bool, err error) {
	err = c.VerifyHostname(host)
	if err == nil || net.ParseIP(strings.Trim(host, "[]")) != nil {
		return false, err
	}
	if len(c.DNSNames) > 0 {
		if slices.ContainsFunc(c.DNSNames, func(name string) bool { return matches(name, host) }) {
			err = nil
		}
		return false, err
	}
	switch name := c.Subject.CommonName; {
	case name == "":
		return false, err
	case !matches(name, host):
		return false, fmt.Errorf("x509: certificate is valid for %q, not %s", name, host)
	}
	return true, nil
}

// isUnconstrained reports whether no certificate in the chain has DNS name constraints. crypto/x509 applies such
// constraints only to alternative names, not to the common name.
func isUnconstrained(chain []*x509.Certificate) bool {
	return !slices.ContainsFunc(chain, func(c *x509.Certificate) bool {
		return len(c.PermittedDNSDomains)+len(c.ExcludedDNSDomains) > 0
	})
}

// hostPattern matches a host name with optional wildcards. A * stands for any part of a label, and is not allowed in
// the last label.
var hostPattern = regexp.MustCompile(`^([a-z0-9_*-]+\.)*[a-z0-9_-]+$`)

func matches(pattern, host string) bool {
	pattern = strings.ToLower(strings.TrimSuffix(pattern, "."))
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if !hostPattern.MatchString(pattern) || strings.Contains(host, "/") {
		return false
	}
	same, err := path.Match(strings.ReplaceAll(pattern, ".", "/"), strings.ReplaceAll(host, ".", "/"))
	return same && err == nil
}
