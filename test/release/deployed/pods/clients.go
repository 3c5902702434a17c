//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/test/kit/testcert"
	"ottla/test/release/deployed/box"
)

// job runs a command of the image in a pod of another namespace, as the given user, and returns its output. The pod has
// the file /job/input.
func (k *cluster) job(ctx context.Context, user scram.Auth, input, command string) (string, error) {
	dir, err := os.MkdirTemp(k.dir, "job-")
	if err != nil {
		return "", err
	}
	properties := fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;\n",
		k.bootstrap(), user.User, user.Pass)
	err = errors.Join(os.WriteFile(dir+"/properties", []byte(properties), 0o600),
		os.WriteFile(dir+"/input", []byte(input), 0o600))
	if err != nil {
		return "", err
	}
	c, err := k.application.Start(box.Spec{
		Root:       k.image.Root,
		Dir:        dir,
		ReadOnly:   true,
		ResolvConf: k.resolvConf(clientNamespace),
		Mounts: []box.Mount{
			{Source: dir + "/properties", Target: "/job/properties"}, {Source: dir + "/input", Target: "/job/input"},
		},
		Args: strings.Fields("/ottla " + command + " --config /job/properties"),
	})
	if err != nil {
		return "", err
	}
	defer context.AfterFunc(ctx, c.Kill)()
	err = c.Wait()
	out, readErr := os.ReadFile(filepath.Join(dir, "log"))
	if err = errors.Join(err, readErr); err != nil {
		err = fmt.Errorf("ottla %s: %w: %s", command, err, out)
	}
	return string(out), err
}

// addCertificate creates a TLS secret for all names in outsideDomain, and returns the settings of its clients.
func (k *cluster) addCertificate(secret string) *tls.Config {
	own := testcert.Issue(nil, x509.Certificate{
		DNSNames: []string{"*" + outsideDomain},
		NotAfter: time.Now().AddDate(1, 0, 0),
	})
	k.secrets[secret] = map[string]string{"tls.crt": own.CertPEM(), "tls.key": own.KeyPEM()}
	return &tls.Config{RootCAs: own.Pool()}
}

// connectFromOutside returns a client that can reach only the node's ports, by names in outsideDomain.
func (k *cluster) connectFromOutside(seed string, trust *tls.Config) (*kgo.Client, error) {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		config := trust.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address)
		if !strings.HasSuffix(config.ServerName, outsideDomain) {
			return nil, fmt.Errorf("%s cannot be reached from outside", address)
		}
		c, err := k.dialer(k.application, nil)(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return tls.Client(c, config), nil
	}
	return k.connect(kgo.SeedBrokers(seed), kgo.Dialer(dial))
}
