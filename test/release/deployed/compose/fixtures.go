//go:build linux

package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	_ "embed"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/pavlo-v-chernykh/keystore-go/v4"

	"ottla/test/harness"
)

//go:embed testdata/services.yaml
var servicesYAML string

// secret is part of every password, and of other values that the broker must not log.
const secret = "not-for-the-log"

const jaasFile = `// Only the first section is the broker's.
KafkaServer {
  org.apache.kafka.common.security.plain.PlainLoginModule required
    username="alice" password="` + secret + `"
    user_alice="` + secret + `";
};
KafkaClient {
  org.apache.kafka.common.security.plain.PlainLoginModule required user_bob="` + secret + `";
};
`

// writeFixtures writes services.yaml and the files that it mounts. It returns the TLS settings of a client.
func writeFixtures(dir string) (*tls.Config, error) {
	if err := errors.Join(os.MkdirAll(dir, 0o755), harness.WriteCertificates(dir, "alice")); err != nil {
		return nil, err
	}
	read := func(name string) []byte {
		text, _ := os.ReadFile(filepath.Join(dir, name)) // It has just been written, and is decoded below.
		return text
	}
	client, err := tls.X509KeyPair(read("client.crt"), read("client.key"))
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1", Certificates: []tls.Certificate{client}}
	config.RootCAs.AppendCertsFromPEM(read("ca.pem"))
	der := func(name string) []byte {
		block, _ := pem.Decode(read(name))
		return block.Bytes
	}
	keys := keystore.New()
	trusted := keystore.New()
	var keysJKS, trustedJKS bytes.Buffer
	err = errors.Join(
		keys.SetPrivateKeyEntry("broker", keystore.PrivateKeyEntry{
			PrivateKey:       der("broker.key"),
			CertificateChain: []keystore.Certificate{{Type: "X.509", Content: der("broker.crt")}},
		},
			[]byte(secret+"-1")),
		keys.Store(&keysJKS, []byte(secret+"-2")),
		trusted.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{
			Certificate: keystore.Certificate{Type: "X.509", Content: der("ca.pem")}}),
		trusted.Store(&trustedJKS, []byte(secret+"-3")))
	for name, text := range map[string]string{
		"services.yaml":               servicesYAML,
		"secrets/jaas.conf":           jaasFile,
		"secrets/keystore.jks":        keysJKS.String(),
		"secrets/truststore.jks":      trustedJKS.String(),
		"secrets/key.password":        secret + "-1\n",
		"secrets/keystore.password":   secret + "-2\n",
		"secrets/truststore.password": secret + "-3",

		"kafka-data/meta.properties": "version=1\nnode.id=1\ncluster.id=" + clusterID + "\n",

		"kafka-data/__cluster_metadata-0/00000000000000000000.log": "",
		"kafka-data/orders-0/00000000000000000000.log":             "",
		"kafka-data/replication-offset-checkpoint":                 "0\n0\n",
	} {
		path := filepath.Join(dir, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
	}
	return config, errors.Join(err, filepath.WalkDir(filepath.Join(dir, "kafka-data"),
		func(path string, _ fs.DirEntry, err error) error { return errors.Join(err, os.Chown(path, 1000, 1000)) }))
}
