package harness

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"ottla/test/kit/testcert"
)

// WriteCertificates writes the certificate of a new CA to dir/ca.pem. The CA signs broker.crt for a broker on
// 127.0.0.1, and client.crt with user as its common name. For each of the two, NAME.key contains the key, and NAME.pem
// contains the key and the certificate.
func WriteCertificates(dir, user string) error {
	ca := testcert.Issue(nil, x509.Certificate{
		Subject:               pkix.Name{CommonName: "Test CA"},
		KeyUsage:              x509.KeyUsageCertSign,
		IsCA:                  true,
		BasicConstraintsValid: true,
	})
	broker := x509.Certificate{
		Subject:     pkix.Name{CommonName: "broker"},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	client := x509.Certificate{
		Subject:     pkix.Name{CommonName: user},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	files := map[string]string{"ca.pem": ca.CertPEM()}
	for name, template := range map[string]x509.Certificate{"broker": broker, "client": client} {
		own := testcert.Issue(ca, template)
		files[name+".crt"] = own.CertPEM()
		files[name+".key"] = own.KeyPEM()
		files[name+".pem"] = own.KeyPEM() + own.CertPEM()
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// ClientProperties returns the configuration with which Ottla's commands and Kafka's tools authenticate with SCRAM over
// TLS. They trust the authority that WriteCertificates created in dir.
func ClientProperties(dir, user, password string) string {
	return fmt.Sprintf(`security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=%s
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="%s" password="%s";
`, filepath.Join(dir, "ca.pem"), user, password)
}
