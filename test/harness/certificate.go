package harness

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// WriteCertificates writes the certificate of a new CA to dir/ca.pem. The CA signs broker.crt for a broker on
// 127.0.0.1, and client.crt with user as its common name. For each of the two, NAME.key contains the key, and NAME.pem
// contains the key and the certificate.
func WriteCertificates(dir, user string) error {
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "Test CA"}, KeyUsage: x509.KeyUsageCertSign,
		IsCA: true, BasicConstraintsValid: true}
	broker := &x509.Certificate{Subject: pkix.Name{CommonName: "broker"}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	client := &x509.Certificate{Subject: pkix.Name{CommonName: user}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	caKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	certificate, err := sign(ca, caKey, ca, caKey)
	if err != nil {
		return err
	}
	files := map[string][]byte{"ca.pem": certificate}
	for name, template := range map[string]*x509.Certificate{"broker": broker, "client": client} {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return err
		}
		der, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			return err
		}
		if files[name+".crt"], err = sign(template, key, ca, caKey); err != nil {
			return err
		}
		files[name+".key"] = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
		files[name+".pem"] = slices.Concat(files[name+".key"], files[name+".crt"])
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			return err
		}
	}
	return nil
}

func sign(c *x509.Certificate, key *ecdsa.PrivateKey, ca *x509.Certificate, caKey *ecdsa.PrivateKey) ([]byte, error) {
	c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(0, 0, 2)
	der, err := x509.CreateCertificate(rand.Reader, c, ca, key.Public(), caKey)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), err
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
