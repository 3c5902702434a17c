package node

import (
	"crypto/tls"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/base/disk"
)

// TestSecuredListeners checks that each listener enforces its own TLS and SASL settings.
func TestSecuredListeners(t *testing.T) {
	file, broker := certificate(t, "broker")
	known, knownPair := certificate(t, "known")
	_, unknown := certificate(t, "unknown")
	n := start(t, disk.NewMem(), "listeners=SASL_SSL://127.0.0.1:0,SSL://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0",
		"ssl.keystore.location="+file, "listener.name.ssl.ssl.client.auth=required", "ssl.truststore.location="+known,
		"listener.name.sasl_ssl.sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN", "bootstrap.user=admin:right", "connection.failed.authentication.delay.ms=0",
		`listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_app="secret";`)
	with := func(pair *tls.Certificate) *tls.Config {
		c := trusting(broker)
		if pair != nil {
			c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair, nil }
		}
		return c
	}
	admin := scram.Auth{User: "admin", Pass: "right"}
	const saslSSL, ssl, saslPlaintext, plaintext = 0, 1, 2, 3
	for name, c := range map[string]struct {
		listener int
		tls      *tls.Config
		login    sasl.Mechanism
		ok       bool
	}{
		"the first user":                    {saslSSL, with(nil), admin.AsSha512Mechanism(), true},
		"the first user with PLAIN":         {saslSSL, with(nil), plain.Auth{User: "admin", Pass: "right"}.AsMechanism(), true},
		"a JAAS user":                       {saslSSL, with(nil), plain.Auth{User: "app", Pass: "secret"}.AsMechanism(), true},
		"a wrong password":                  {saslSSL, with(nil), scram.Auth{User: "admin", Pass: "wrong"}.AsSha512Mechanism(), false},
		"a disabled mechanism":              {saslSSL, with(nil), admin.AsSha256Mechanism(), false},
		"no login":                          {saslSSL, with(nil), nil, false},
		"no encryption":                     {saslSSL, nil, admin.AsSha512Mechanism(), false},
		"a certificate":                     {ssl, with(&knownPair), nil, true},
		"an unknown certificate":            {ssl, with(&unknown), nil, false},
		"no certificate":                    {ssl, with(nil), nil, false},
		"a login in the clear":              {saslPlaintext, nil, admin.AsSha256Mechanism(), true},
		"a JAAS user of another listener":   {saslPlaintext, nil, plain.Auth{User: "app", Pass: "secret"}.AsMechanism(), false},
		"anonymous on a plaintext listener": {plaintext, nil, nil, true},
		"SASL on a plaintext listener":      {plaintext, nil, admin.AsSha256Mechanism(), false},
		"TLS on a plaintext listener":       {plaintext, with(nil), nil, false},
	} {
		opts := []kgo.Opt{kgo.SeedBrokers(n.Addrs()[c.listener]), kgo.RequestRetries(0)}
		if c.tls != nil {
			opts = append(opts, kgo.DialTLSConfig(c.tls))
		}
		if c.login != nil {
			opts = append(opts, kgo.SASL(c.login))
		}
		if err := client(t, n, opts...).Ping(t.Context()); (err == nil) != c.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, listener := range []string{"SASL_SSL", "SSL"} { // the certificate is an hour old and expires in an hour
		remaining, lifetime := series(t, n, `ottla_certificate_remaining_seconds{listener="`+listener+`"}`), series(t, n, `ottla_certificate_lifetime_seconds{listener="`+listener+`"}`)
		if remaining < 1800 || remaining > 3600 || lifetime != 7200 {
			t.Errorf("%s: certificate lifetime %v s, remaining %v s", listener, lifetime, remaining)
		}
	}
	stop(t, n)
}
