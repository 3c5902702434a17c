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

	"ottla/internal/certs"
)

const dialTimeout = 5 * time.Second

// TLS says how connections are encrypted; nil: they are in the clear.
func (s *Settings) TLS() (*certs.Client, error) {
	on, _, err := s.security()
	if err != nil || !on {
		return nil, err
	}
	out := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: s.values[ownServerName]}
	if out.RootCAs, err = s.roots(); err != nil {
		return nil, err
	}
	if out.Certificates, err = s.certificates(); err != nil {
		return nil, err
	}
	if err := s.versions(out); err != nil {
		return nil, err
	}
	if value := s.values[ownInsecure]; value != "" {
		if out.InsecureSkipVerify, err = boolean(s.origin(ownInsecure), value); err != nil {
			return nil, err
		}
	}
	algorithm, given := s.values["ssl.endpoint.identification.algorithm"]
	anyName := given && (algorithm == "" || strings.EqualFold(algorithm, "none")) // librdkafka says none
	if given && !anyName && !out.InsecureSkipVerify && !strings.EqualFold(algorithm, "https") {
		return nil, fmt.Errorf("%s: %s: allowed: https, or nothing", s.origin("ssl.endpoint.identification.algorithm"), shown(algorithm))
	}
	return &certs.Client{TLS: out, AnyName: anyName}, nil
}

// versions follows ssl.enabled.protocols, as far as its versions are safe.
func (s *Settings) versions(c *tls.Config) error {
	text := strings.ToUpper(s.values["ssl.enabled.protocols"])
	if text == "" {
		return nil
	}
	list := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
	older, newer := slices.Contains(list, "TLSV1.2"), slices.Contains(list, "TLSV1.3")
	switch {
	case !older && !newer:
		return fmt.Errorf("%s: neither TLSv1.2 nor TLSv1.3 is among them, and no other version is supported", s.origin("ssl.enabled.protocols"))
	case !newer:
		c.MaxVersion = tls.VersionTLS12
	case !older:
		c.MinVersion = tls.VersionTLS13
	}
	return nil
}

// Dialer opens connections as the settings say, without logging in: for clients that speak the protocol themselves. control, if not nil, may refuse
// an address before anything is sent to it, as net.Dialer has it.
func (s *Settings) Dialer(control func(network, address string, c syscall.RawConn) error) (func(ctx context.Context, network, address string) (net.Conn, error), error) {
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

// roots are who may sign the brokers' certificates; nil: whom the system trusts.
func (s *Settings) roots() (*x509.CertPool, error) {
	text, key := []byte(s.values["ssl.truststore.certificates"]), "ssl.truststore.certificates"
	what := "certificates"
	if s.values["ssl.truststore.location"] != "" {
		key = "ssl.truststore.location"
	}
	if ca := s.values[ownCA]; ca == "probe" { // librdkafka's word for what the system trusts
		return nil, nil
	} else if ca != "" {
		key = ownCA
	}
	if key != "ssl.truststore.certificates" {
		what = s.values[key]
		b, err := certs.Read(what)
		if err != nil {
			return nil, s.unread(key, err)
		}
		text = b
	} else if len(text) == 0 {
		return nil, nil
	}
	trusted, err := certs.Trusted(text, s.values["ssl.truststore.password"], what)
	if err != nil {
		return nil, s.unread(key, err)
	}
	pool := x509.NewCertPool()
	for _, c := range trusted {
		pool.AddCert(c)
	}
	return pool, nil
}

// swallowed is a path of Windows without the separator behind its drive.
var swallowed = regexp.MustCompile(`^[A-Za-z]:[^/\\]`)

// unread says where the path, or the text, of certificates or a key was given that cannot be read.
func (s *Settings) unread(key string, err error) error {
	hint := ""
	if swallowed.MatchString(s.values[key]) {
		hint = `; a .properties file swallows single backslashes: write / or \\`
	}
	return fmt.Errorf("%s: %w%s", s.origin(key), err, hint)
}

// certificates are who we are; none: nobody.
func (s *Settings) certificates() ([]tls.Certificate, error) {
	v := s.values
	key, password := ownKey, v["ssl.key.password"]
	var out []tls.Certificate
	var err error
	switch {
	case v[ownCert] != "" && v[ownKey] != "":
		var chain, text []byte
		if chain, err = certs.Read(v[ownCert]); err != nil {
			key = ownCert
		} else if text, err = certs.Read(v[ownKey]); err == nil {
			out, err = certs.Pair(chain, text, password, v[ownKey])
		}
	case v[ownCert] != "" || v[ownKey] != "":
		return nil, fmt.Errorf("%s and %s belong together", ownCert, ownKey)
	case v["ssl.keystore.key"] != "":
		key = "ssl.keystore.key"
		out, err = certs.Pair([]byte(v["ssl.keystore.certificate.chain"]), []byte(v[key]), password, "key")
	case v["ssl.keystore.location"] != "":
		key = "ssl.keystore.location"
		var store []byte
		if store, err = certs.Read(v[key]); err == nil {
			out, err = certs.KeyStore(store, cmp.Or(v["ssl.keystore.password"], password), v[key])
		}
	}
	if err != nil {
		return nil, s.unread(key, err)
	}
	return out, nil
}
