package connection

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/internal/security/certs"
)

const dialTimeout = 5 * time.Second

// TLS returns the TLS configuration, or nil if connections are not encrypted.
func (s *Settings) TLS() (*certs.Client, error) {
	on, _, err := s.security()
	if err != nil || !on {
		return nil, err
	}
	out := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: s.values[ownServerName]}
	trusted, err := s.trusted()
	if err != nil {
		return nil, err
	}
	if trusted != nil {
		out.RootCAs = x509.NewCertPool()
		for _, c := range trusted {
			out.RootCAs.AddCert(c)
		}
	}
	if out.Certificates, err = s.certificates(); err != nil {
		return nil, err
	}
	if err := s.applyVersions(out); err != nil {
		return nil, err
	}
	if value := s.values[ownInsecure]; value != "" {
		if out.InsecureSkipVerify, err = boolean(s.origin(ownInsecure), value); err != nil {
			return nil, err
		}
	}
	algorithm, given := s.values["ssl.endpoint.identification.algorithm"]
	// Host name verification is disabled by an empty value in the Java client, and by "none" in librdkafka.
	anyName := given && (algorithm == "" || strings.EqualFold(algorithm, "none"))
	valid := !given || anyName || strings.EqualFold(algorithm, "https")
	if !valid && !out.InsecureSkipVerify { // Without verification, the algorithm is not used.
		return nil, fmt.Errorf("%s: invalid value %s; allowed: https, or an empty value",
			s.origin("ssl.endpoint.identification.algorithm"), shown(algorithm))
	}
	return &certs.Client{TLS: out, AnyName: anyName}, nil
}

// applyVersions limits c to the versions in ssl.enabled.protocols, ignoring those older than TLS 1.2.
func (s *Settings) applyVersions(c *tls.Config) error {
	text := strings.ToUpper(s.values["ssl.enabled.protocols"])
	if text == "" {
		return nil
	}
	list := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
	has12 := slices.Contains(list, "TLSV1.2")
	has13 := slices.Contains(list, "TLSV1.3")
	switch {
	case !has12 && !has13:
		return fmt.Errorf("%s must include TLSv1.2 or TLSv1.3; no other version is supported", s.origin("ssl.enabled.protocols"))
	case !has13:
		c.MaxVersion = tls.VersionTLS12
	case !has12:
		c.MinVersion = tls.VersionTLS13
	}
	return nil
}

// Dialer returns a dial function that applies the TLS settings but does not perform SASL, for callers that implement
// the Kafka protocol themselves. If control is not nil, it can reject an address before anything is sent; see
// net.Dialer.Control.
func (s *Settings) Dialer(
	control func(network, address string, c syscall.RawConn) error,
) (func(ctx context.Context, network, address string) (net.Conn, error), error) {
	if err := s.check(); err != nil {
		return nil, err
	}
	encrypted, err := s.TLS()
	if err != nil {
		return nil, err
	}
	dialer := &net.Dialer{Timeout: dialTimeout, Control: control}
	if encrypted == nil {
		return dialer.DialContext, nil
	}
	return encrypted.Dialer(dialer), nil
}

// trusted returns the CAs trusted to sign broker certificates, or nil to use the system's CAs. Of the settings that
// specify them, only the first that is set applies.
func (s *Settings) trusted() ([]*x509.Certificate, error) {
	const (
		location = "ssl.truststore.location"
		inline   = "ssl.truststore.certificates"
	)
	switch {
	case s.values[ownCA] == "probe": // librdkafka's value for the system's CAs
		return nil, nil
	case s.values[ownCA] != "":
		return s.readTrusted(ownCA)
	case s.values[location] != "":
		return s.readTrusted(location)
	case s.values[inline] != "":
		return s.parseTrusted(inline, []byte(s.values[inline]), "certificates")
	}
	return nil, nil
}

// readTrusted returns the CAs at the path that the setting key specifies.
func (s *Settings) readTrusted(key string) ([]*x509.Certificate, error) {
	path := s.values[key]
	text, err := certs.Read(path)
	if err != nil {
		return nil, s.loadError(key, err)
	}
	return s.parseTrusted(key, text, path)
}

// parseTrusted returns the CAs in text, which comes from the setting key. Errors refer to the text as name.
func (s *Settings) parseTrusted(key string, text []byte, name string) ([]*x509.Certificate, error) {
	trusted, err := certs.Trusted(text, s.values["ssl.truststore.password"], name)
	if err != nil {
		return nil, s.loadError(key, err)
	}
	if len(trusted) == 0 { // An empty store must not select the system's CAs.
		return nil, s.loadError(key, fmt.Errorf("%s contains no certificate", name))
	}
	return trusted, nil
}

// lostBackslash matches a Windows path that lacks the separator after its drive letter.
var lostBackslash = regexp.MustCompile(`^[A-Za-z]:[^/\\]`)

// loadError wraps an error from loading a certificate or key with the place where it was configured.
func (s *Settings) loadError(key string, err error) error {
	hint := ""
	if lostBackslash.MatchString(s.values[key]) {
		hint = `; a backslash is an escape character in a .properties file, so write / or \\`
	}
	return fmt.Errorf("%s: %w%s", s.origin(key), err, hint)
}

// certificates returns the client certificates, or nil if none are configured. Of the settings that specify them, only
// the first that is set applies.
func (s *Settings) certificates() ([]tls.Certificate, error) {
	if s.anonymous {
		return nil, nil
	}
	v := s.values
	keyPassword := v["ssl.key.password"]
	switch {
	case v[ownCert] != "" && v[ownKey] != "":
		chain, err := certs.Read(v[ownCert])
		if err != nil {
			return nil, s.loadError(ownCert, err)
		}
		text, err := certs.Read(v[ownKey])
		if err != nil {
			return nil, s.loadError(ownKey, err)
		}
		out, err := certs.Pair(chain, text, keyPassword, v[ownKey])
		if err != nil {
			return nil, s.loadError(ownKey, err)
		}
		return out, nil
	case v[ownCert] != "" || v[ownKey] != "":
		return nil, fmt.Errorf("%s and %s must be set together", ownCert, ownKey)
	case v["ssl.keystore.key"] != "":
		const key = "ssl.keystore.key"
		out, err := certs.Pair([]byte(v["ssl.keystore.certificate.chain"]), []byte(v[key]), keyPassword, "key")
		if err != nil {
			return nil, s.loadError(key, err)
		}
		return out, nil
	case v["ssl.keystore.location"] != "":
		const key = "ssl.keystore.location"
		store, err := certs.Read(v[key])
		if err != nil {
			return nil, s.loadError(key, err)
		}
		storePassword := cmp.Or(v["ssl.keystore.password"], keyPassword)
		out, err := certs.KeyStore(store, storePassword, keyPassword, v[key])
		if err != nil {
			return nil, s.loadError(key, err)
		}
		return out, nil
	}
	return s.identities, nil // Only settings from FromPortable have these.
}
