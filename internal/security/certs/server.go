package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/base/iolock"
)

// reloadInterval is the minimum time between two checks for changed files. Handshakes trigger these checks.
const reloadInterval = time.Second

// Options configures a Server's certificate and the client certificates that it trusts.
type Options struct {
	// Text returns the value of one of Kafka's "ssl." keys, or "" if it is not set.
	Text   func(key string) string
	Logger *slog.Logger
}

// Server provides the TLS configuration of a listener, and reloads it when its files change. It is safe for concurrent
// use.
type Server struct {
	options Options
	auth    tls.ClientAuthType
	current atomic.Pointer[tls.Config]

	reload struct { // The goroutine that checks the files holds this lock.
		iolock.Mutex
		last    time.Time
		seen    sources           // file contents at the last check, whether usable or not
		failed  string            // the last read error, so that it is logged only once
		expired *x509.Certificate // the last certificate that was logged as not valid
	}
}

// sources holds the contents of the key store and the trust store, read from files or from inline settings.
type sources struct{ keys, trusted string }

// NewServer loads the configured certificates and keys. An error starts with the configuration key that caused it.
func NewServer(o Options) (*Server, error) {
	s := &Server{options: o}
	switch auth := o.Text("ssl.client.auth"); strings.ToLower(auth) {
	case "required":
		s.auth = tls.RequireAndVerifyClientCert
	case "requested":
		s.auth = tls.VerifyClientCertIfGiven
	case "none", "":
		s.auth = tls.NoClientCert
	default:
		return nil, fmt.Errorf("ssl.client.auth: %q: allowed: required, requested, none", auth)
	}
	src, err := s.read()
	if err != nil {
		return nil, err
	}
	c, err := s.buildConfig(src)
	if err != nil {
		return nil, err
	}
	s.current.Store(c)
	s.reload.seen = src
	s.reload.last = time.Now()
	s.warnIfInvalid(s.reload.last)
	return s, nil
}

// TLS returns the configuration for accepting connections. It picks up changes to the certificate files automatically.
func (s *Server) TLS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			s.maybeReload(time.Now())
			return s.current.Load(), nil
		},
	}
}

// Trusts reports whether a handshake would accept a client's certificate chain now. The caller must have proof that the
// client has the private key.
func (s *Server) Trusts(chain []*x509.Certificate) bool {
	if len(chain) == 0 || s.auth == tls.NoClientCert {
		return false
	}
	s.maybeReload(time.Now())
	o := x509.VerifyOptions{
		Roots:         s.current.Load().ClientCAs,
		Intermediates: x509.NewCertPool(),
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	return err == nil
}

// Validity returns the validity period of the server's certificate or, if there are several, of the one that expires
// first. It first reloads changed files, because there may have been no handshake to do so.
func (s *Server) Validity(now time.Time) (from, until time.Time) {
	s.maybeReload(now)
	first := slices.MinFunc(s.current.Load().Certificates, func(a, b tls.Certificate) int {
		return a.Leaf.NotAfter.Compare(b.Leaf.NotAfter)
	})
	return first.Leaf.NotBefore, first.Leaf.NotAfter
}

// maybeReload reloads changed files, at most once per reloadInterval. If they are unusable, it keeps the current
// configuration. If another goroutine is already reloading, maybeReload normally returns at once. However, it waits if
// the current certificate is expired or not yet valid. Otherwise the caller would use that certificate, although a
// replacement may have been on disk for a long time.
func (s *Server) maybeReload(now time.Time) {
	if !s.reload.TryLock() {
		if s.invalidAt(now) == nil {
			return
		}
		s.reload.Lock()
	}
	defer s.reload.Unlock()
	if now.Sub(s.reload.last) < reloadInterval {
		return
	}
	s.reload.last = now
	// Deferred, so that it checks the certificate that is in use afterwards, whether or not the reload succeeds.
	defer s.warnIfInvalid(now)
	src, err := s.read()
	if err != nil {
		if s.reload.failed != err.Error() {
			s.reload.failed = err.Error()
			s.options.Logger.Warn("failed to read the certificate files; keeping the current certificate", "error", err)
		}
		return
	}
	s.reload.failed = ""
	if src == s.reload.seen {
		return
	}
	if err := s.replaceLocked(src); err != nil {
		s.options.Logger.Warn("failed to reload the certificate; keeping the current one", "error", err)
	}
}

// Check returns the error that Reload would return now. It changes nothing.
func (s *Server) Check() error {
	src, err := s.read()
	if err != nil {
		return err
	}
	_, err = s.buildConfig(src)
	return err
}

// Reload reads the files immediately. If they are unusable, it keeps the current configuration and returns the reason.
func (s *Server) Reload() error {
	s.reload.Lock()
	defer s.reload.Unlock()
	src, err := s.read()
	if err != nil {
		return err
	}
	defer s.warnIfInvalid(time.Now())
	return s.replaceLocked(src)
}

// replaceLocked makes src the current configuration, unless it is unusable.
func (s *Server) replaceLocked(src sources) error {
	// Unusable files also count as seen, so that maybeReload reports them only once.
	s.reload.seen = src
	c, err := s.buildConfig(src)
	if err != nil {
		return err
	}
	s.current.Store(c)
	leaf := c.Certificates[0].Leaf
	s.options.Logger.Info("reloaded the certificate files",
		"certificate", leaf.Subject.String(), "expires", leaf.NotAfter)
	return nil
}

// warnIfInvalid logs one warning for a certificate that has expired or is not valid yet.
func (s *Server) warnIfInvalid(now time.Time) {
	leaf := s.invalidAt(now)
	if leaf == nil || leaf == s.reload.expired {
		return
	}
	s.reload.expired = leaf
	s.options.Logger.Warn("the certificate has expired or is not valid yet; clients will reject it",
		"key", s.keySource(), "certificate", leaf.Subject.String(), "from", leaf.NotBefore, "until", leaf.NotAfter)
}

// invalidAt returns a current certificate that is not valid at the given time, or nil if there is none.
func (s *Server) invalidAt(now time.Time) *x509.Certificate {
	for _, c := range s.current.Load().Certificates {
		if now.After(c.Leaf.NotAfter) || now.Before(c.Leaf.NotBefore) {
			return c.Leaf
		}
	}
	return nil
}

// keySource returns the configuration key that supplies the server's private key.
func (s *Server) keySource() string {
	if s.options.Text("ssl.keystore.key") != "" {
		return "ssl.keystore.key"
	}
	return "ssl.keystore.location"
}

func (s *Server) read() (src sources, err error) {
	text := s.options.Text
	location := text("ssl.keystore.location")
	key := text("ssl.keystore.key")
	chain := text("ssl.keystore.certificate.chain")
	switch {
	case location != "" && (key != "" || chain != ""):
		return src, errors.New("ssl.keystore.location cannot be combined with ssl.keystore.key or ssl.keystore.certificate.chain")
	case (key == "") != (chain == ""):
		return src, errors.New("ssl.keystore.key and ssl.keystore.certificate.chain must be set together")
	case location == "" && key == "":
		return src, errors.New("ssl.keystore.location is not set; TLS requires a certificate and its private key")
	case key != "":
		src.keys = key + "\n" + chain
	default:
		if src.keys, err = readAll(location); err != nil {
			return src, fmt.Errorf("ssl.keystore.location: %w", err)
		}
	}
	// Without client certificates the trust store is unused, so its settings cause no error.
	if s.auth == tls.NoClientCert {
		return src, nil
	}
	location = text("ssl.truststore.location")
	src.trusted = text("ssl.truststore.certificates")
	switch {
	case location != "" && src.trusted != "":
		return src, errors.New("ssl.truststore.location cannot be combined with ssl.truststore.certificates")
	case location == "" && src.trusted == "":
		return src, errors.New("ssl.truststore.location is not set; ssl.client.auth requires the CAs that sign client certificates")
	case location != "":
		if src.trusted, err = readAll(location); err != nil {
			return src, fmt.Errorf("ssl.truststore.location: %w", err)
		}
	}
	return src, nil
}

// readAll reads one file, or concatenates a comma-separated list of PEM files. A certificate and its key are often in
// separate files.
func readAll(location string) (string, error) {
	var out strings.Builder
	paths := strings.Split(location, ",")
	for _, path := range paths {
		b, err := Read(strings.TrimSpace(path))
		if err != nil {
			return "", err
		}
		if len(paths) > 1 && kindOf(b) == kindJKS { // The files after it would be ignored.
			return "", fmt.Errorf("%s is a JKS store; only PEM files can be listed with commas", path)
		}
		out.Write(b)
		if len(paths) > 1 {
			out.WriteByte('\n')
		}
	}
	return out.String(), nil
}

// buildConfig validates the certificates, keys and settings, and builds the TLS configuration.
func (s *Server) buildConfig(src sources) (*tls.Config, error) {
	text := s.options.Text
	label := s.keySource()
	if location := text("ssl.keystore.location"); location != "" {
		label += ": " + location
	}
	password := text("ssl.keystore.password")
	if keyPassword := text("ssl.key.password"); keyPassword != "" && kindOf([]byte(src.keys)) == kindPEM {
		password = keyPassword
	}
	keys, err := KeyStore([]byte(src.keys), password, text("ssl.key.password"), label)
	if err != nil {
		return nil, err
	}
	c := &tls.Config{Certificates: keys, ClientAuth: s.auth, MinVersion: tls.VersionTLS12}
	if s.auth != tls.NoClientCert {
		label := "ssl.truststore.certificates"
		location := text("ssl.truststore.location")
		if location != "" {
			label = "ssl.truststore.location: " + location
		}
		trusted, err := Trusted([]byte(src.trusted), text("ssl.truststore.password"), label)
		if err != nil {
			return nil, err
		}
		c.ClientCAs = x509.NewCertPool()
		for _, t := range trusted {
			c.ClientCAs.AddCert(t)
		}
	}
	// The versions come first, because setCipherSuites checks the suites against them.
	if err := setVersions(c, text("ssl.enabled.protocols")); err != nil {
		return nil, err
	}
	return c, setCipherSuites(c, text("ssl.cipher.suites"))
}

// setVersions applies ssl.enabled.protocols to c, ignoring insecure versions.
func setVersions(c *tls.Config, text string) error {
	list := words(text)
	if len(list) == 0 {
		return nil
	}
	hasTLS12 := slices.Contains(list, "TLSV1.2")
	hasTLS13 := slices.Contains(list, "TLSV1.3")
	switch {
	case !hasTLS12 && !hasTLS13:
		return fmt.Errorf("ssl.enabled.protocols: %q: must include TLSv1.2 or TLSv1.3, because older versions are insecure", text)
	case !hasTLS13:
		c.MaxVersion = tls.VersionTLS12
	case !hasTLS12:
		c.MinVersion = tls.VersionTLS13
	}
	return nil
}

// setCipherSuites applies ssl.cipher.suites to c. All TLS 1.3 suites are secure, so listing one enables them all.
func setCipherSuites(c *tls.Config, text string) error {
	list := words(text)
	if len(list) == 0 {
		return nil
	}
	newer := false
	for _, suite := range tls.CipherSuites() {
		if !slices.Contains(list, suite.Name) {
			continue
		}
		if slices.Contains(suite.SupportedVersions, tls.VersionTLS12) {
			c.CipherSuites = append(c.CipherSuites, suite.ID)
		} else {
			newer = true
		}
	}
	servesTLS12 := c.CipherSuites != nil && c.MinVersion != tls.VersionTLS13
	servesTLS13 := newer && c.MaxVersion != tls.VersionTLS12
	// crypto/tls cannot restrict the suites of TLS 1.3, and uses its defaults for a nil list. So a version without a
	// listed suite has to be disabled.
	switch {
	case !servesTLS12 && !servesTLS13:
		return fmt.Errorf("ssl.cipher.suites: %q: must include a secure, supported suite for a TLS version in ssl.enabled.protocols", text)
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
