package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// lookInterval is the shortest time between two looks at the files, each of which a handshake starts.
const lookInterval = time.Second

// Options say what a server shows to its clients, and whom of them it trusts.
type Options struct {
	// Text is the value of one of Kafka's keys that begin with "ssl."; empty: it is not set.
	Text   func(key string) string
	Logger *slog.Logger
}

// Server is the side of a server in handshakes. It is safe for concurrent use.
type Server struct {
	o       Options
	auth    tls.ClientAuthType
	current atomic.Pointer[tls.Config]

	look struct { // of whoever looks at the files
		sync.Mutex
		last    time.Time
		seen    sources           // what was judged last
		failed  string            // why it could not be read
		expired *x509.Certificate // of which the log has said so
	}
}

// sources is the content of the files, or of the settings that stand for them.
type sources struct{ keys, trusted string }

// NewServer reads what the options name. Errors begin with the key that they are about.
func NewServer(o Options) (*Server, error) {
	s := &Server{o: o}
	switch auth := o.Text("ssl.client.auth"); strings.ToLower(auth) {
	case "required":
		s.auth = tls.RequireAndVerifyClientCert
	case "requested":
		s.auth = tls.VerifyClientCertIfGiven
	case "none", "":
	default:
		return nil, fmt.Errorf("ssl.client.auth: %q: allowed: required, requested, none", auth)
	}
	src, err := s.read()
	if err != nil {
		return nil, err
	}
	c, err := s.judge(src)
	if err != nil {
		return nil, err
	}
	s.current.Store(c)
	s.look.seen, s.look.last = src, time.Now()
	s.tellExpired(s.look.last)
	return s, nil
}

// TLS is for connections of clients. What it shows them follows the files.
func (s *Server) TLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		s.follow(time.Now())
		return s.current.Load(), nil
	}}
}

// Trusts reports whether a handshake would accept a client's certificate chain now. The caller must have proof that the
// client has the private key.
func (s *Server) Trusts(chain []*x509.Certificate) bool {
	if len(chain) == 0 || s.auth == tls.NoClientCert {
		return false
	}
	s.follow(time.Now())
	o := x509.VerifyOptions{Roots: s.current.Load().ClientCAs, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	return err == nil
}

// Validity is from when until when the certificate is valid that clients are shown; of several, the one that ends first. Changed files are taken
// over before: there may be no client.
func (s *Server) Validity(now time.Time) (from, until time.Time) {
	s.follow(now)
	first := slices.MinFunc(s.current.Load().Certificates, func(a, b tls.Certificate) int { return a.Leaf.NotAfter.Compare(b.Leaf.NotAfter) })
	return first.Leaf.NotBefore, first.Leaf.NotAfter
}

// follow takes changed files over, if it is time to look at them. What cannot be used changes nothing. While another handshake looks, this one
// goes on with what is in force, unless clients refuse that: the files may have changed long ago.
func (s *Server) follow(now time.Time) {
	if !s.look.TryLock() {
		if s.untimely(now) == nil {
			return
		}
		s.look.Lock()
	}
	defer s.look.Unlock()
	if now.Sub(s.look.last) < lookInterval {
		return
	}
	s.look.last = now
	defer s.tellExpired(now)
	src, err := s.read()
	if err != nil {
		if s.look.failed != err.Error() {
			s.look.failed = err.Error()
			s.o.Logger.Warn("certificate files cannot be read: what was in force stays so", "error", err)
		}
		return
	}
	s.look.failed = ""
	if src == s.look.seen {
		return
	}
	s.look.seen = src
	c, err := s.judge(src)
	if err != nil {
		s.o.Logger.Warn("changed certificate files cannot be used: what was in force stays so", "error", err)
		return
	}
	s.current.Store(c)
	leaf := c.Certificates[0].Leaf
	s.o.Logger.Info("changed certificate files are in force", "certificate", leaf.Subject.String(), "expires", leaf.NotAfter)
}

// tellExpired warns once of a certificate that clients refuse.
func (s *Server) tellExpired(now time.Time) {
	leaf := s.untimely(now)
	if leaf == nil || leaf == s.look.expired {
		return
	}
	s.look.expired = leaf
	s.o.Logger.Warn("the certificate is not valid at this time: clients refuse it", "key", s.keySource(), "certificate", leaf.Subject.String(),
		"from", leaf.NotBefore, "until", leaf.NotAfter)
}

// untimely returns a certificate in force that is not valid at a time; nil: there is none.
func (s *Server) untimely(now time.Time) *x509.Certificate {
	for _, c := range s.current.Load().Certificates {
		if now.After(c.Leaf.NotAfter) || now.Before(c.Leaf.NotBefore) {
			return c.Leaf
		}
	}
	return nil
}

// keySource is the key that says where the certificate of the server is.
func (s *Server) keySource() string {
	if s.o.Text("ssl.keystore.key") != "" {
		return "ssl.keystore.key"
	}
	return "ssl.keystore.location"
}

func (s *Server) read() (src sources, err error) {
	text := s.o.Text
	location, key, chain := text("ssl.keystore.location"), text("ssl.keystore.key"), text("ssl.keystore.certificate.chain")
	switch {
	case location != "" && (key != "" || chain != ""):
		return src, errors.New("ssl.keystore.location: the certificate is given twice: there is ssl.keystore.key or ssl.keystore.certificate.chain too")
	case (key == "") != (chain == ""):
		return src, errors.New("ssl.keystore.key and ssl.keystore.certificate.chain belong together")
	case location == "" && key == "":
		return src, errors.New("ssl.keystore.location is not set: whoever encrypts needs a certificate and its private key")
	case key != "":
		src.keys = key + "\n" + chain
	default:
		if src.keys, err = readAll(location); err != nil {
			return src, fmt.Errorf("ssl.keystore.location: %w", err)
		}
	}
	if s.auth == tls.NoClientCert {
		return src, nil
	}
	location, src.trusted = text("ssl.truststore.location"), text("ssl.truststore.certificates")
	switch {
	case location != "" && src.trusted != "":
		return src, errors.New("ssl.truststore.location: the authorities are given twice: there is ssl.truststore.certificates too")
	case location == "" && src.trusted == "":
		return src, errors.New("ssl.truststore.location is not set: ssl.client.auth wants to know who signs the certificates of clients")
	case location != "":
		if src.trusted, err = readAll(location); err != nil {
			return src, fmt.Errorf("ssl.truststore.location: %w", err)
		}
	}
	return src, nil
}

// readAll reads a file, or several files of PEM text, separated by commas: a certificate and its key are often kept apart.
func readAll(location string) (string, error) {
	var out strings.Builder
	paths := strings.Split(location, ",")
	for _, path := range paths {
		b, err := Read(strings.TrimSpace(path))
		if err != nil {
			return "", err
		}
		out.Write(b)
		if len(paths) > 1 {
			out.WriteByte('\n')
		}
	}
	return out.String(), nil
}

// judge makes the configuration of a handshake, if everything fits together.
func (s *Server) judge(src sources) (*tls.Config, error) {
	text := s.o.Text
	what := s.keySource()
	if location := text("ssl.keystore.location"); location != "" {
		what += ": " + location
	}
	password := text("ssl.keystore.password")
	if keyPassword := text("ssl.key.password"); keyPassword != "" && kindOf([]byte(src.keys)) == kindPEM {
		password = keyPassword
	}
	keys, err := KeyStore([]byte(src.keys), password, what)
	if err != nil {
		return nil, err
	}
	c := &tls.Config{Certificates: keys, ClientAuth: s.auth, MinVersion: tls.VersionTLS12}
	if s.auth != tls.NoClientCert {
		what, location := "ssl.truststore.certificates", text("ssl.truststore.location")
		if location != "" {
			what = "ssl.truststore.location: " + location
		}
		trusted, err := Trusted([]byte(src.trusted), text("ssl.truststore.password"), what)
		if err != nil {
			return nil, err
		}
		c.ClientCAs = x509.NewCertPool()
		for _, t := range trusted {
			c.ClientCAs.AddCert(t)
		}
	}
	if err := versions(c, text("ssl.enabled.protocols")); err != nil {
		return nil, err
	}
	return c, suites(c, text("ssl.cipher.suites"))
}

// versions follows ssl.enabled.protocols, as far as its versions are safe.
func versions(c *tls.Config, text string) error {
	list := words(text)
	older, newer := slices.Contains(list, "TLSV1.2"), slices.Contains(list, "TLSV1.3")
	switch {
	case len(list) == 0:
	case !older && !newer:
		return fmt.Errorf("ssl.enabled.protocols: %q: neither TLSv1.2 nor TLSv1.3 is among them, and no other version is safe", text)
	case !newer:
		c.MaxVersion = tls.VersionTLS12
	case !older:
		c.MinVersion = tls.VersionTLS13
	}
	return nil
}

// suites follows ssl.cipher.suites. Those of TLS 1.3 are all as good: one of them allows all.
func suites(c *tls.Config, text string) error {
	list := words(text)
	if len(list) == 0 {
		return nil
	}
	newer := false
	for _, suite := range tls.CipherSuites() {
		switch {
		case !slices.Contains(list, suite.Name):
		case slices.Contains(suite.SupportedVersions, tls.VersionTLS12):
			c.CipherSuites = append(c.CipherSuites, suite.ID)
		default:
			newer = true
		}
	}
	switch {
	case !newer && c.CipherSuites == nil, !newer && c.MinVersion == tls.VersionTLS13, c.CipherSuites == nil && c.MaxVersion == tls.VersionTLS12:
		return fmt.Errorf("ssl.cipher.suites: %q: none of them is safe, supported and of a version in ssl.enabled.protocols", text)
	case !newer:
		c.MaxVersion = tls.VersionTLS12
	case c.CipherSuites == nil:
		c.MinVersion = tls.VersionTLS13
	}
	return nil
}

func words(text string) []string {
	return strings.FieldsFunc(strings.ToUpper(text), func(r rune) bool { return r == ',' || r == ' ' })
}
