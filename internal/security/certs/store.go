// Package certs loads certificates and private keys from files and settings in the common formats. It reloads a
// server's certificates when their files change, and maps client certificates to principals. It does not handle Kafka
// requests.
package certs

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"

	"ottla/internal/base/userfile"
)

// fileBytesMax is the maximum size of a certificate or key file. The CA bundle of an operating system takes about 300
// KiB.
const fileBytesMax = 4 << 20

// Read returns the contents of a certificate or key file in any format.
func Read(path string) ([]byte, error) {
	if path == "-" {
		path = "./-" // treat "-" as a file name, because standard input could not be read again for a reload
	}
	b, err := userfile.Bytes(path, fileBytesMax)
	if err == nil && kindOf(b) == kindPEM {
		if b, err = userfile.Text(b); err != nil {
			err = fmt.Errorf("%s: %w", path, err)
		}
	}
	return b, err
}

// KeyStore parses the private keys and their certificate chains from a PEM, PKCS #12 or JKS file. keyPassword is the
// password of the keys in a JKS file, if it differs from the file's. Errors are prefixed with label.
func KeyStore(b []byte, password, keyPassword, label string) ([]tls.Certificate, error) {
	switch kindOf(b) {
	case kindPEM:
		return Pair(b, b, password, label)
	case kindJKS:
		out, err := keysInJKS(b, password, keyPassword)
		return out, jksError(err, label)
	case kindJCEKS:
		return nil, errJCEKS(label)
	}
	out, err := keysIn(b, password)
	if err != nil {
		return nil, storeError(err, password, label)
	}
	return out, nil
}

// storeError turns an error of the PKCS #12 library into a message for the user.
func storeError(err error, password, label string) error {
	// Match ErrDecryption by its text, because the library does not always wrap it.
	wrong := errors.Is(err, pkcs12.ErrIncorrectPassword) || strings.Contains(err.Error(), pkcs12.ErrDecryption.Error())
	switch {
	case wrong && password == "":
		return fmt.Errorf("%s (PKCS #12): the file requires a password; set ssl.keystore.password or ssl.truststore.password", label)
	case wrong:
		return fmt.Errorf("%s (PKCS #12): the password is wrong: %w", label, err)
	}
	return fmt.Errorf("%s (PKCS #12): %w", label, err)
}

// Pair parses a certificate chain and a private key from PEM text. The password is used if the key is encrypted. Errors
// are prefixed with label.
func Pair(chain, key []byte, password, label string) ([]tls.Certificate, error) {
	encrypted := bytes.Contains(key, []byte("ENCRYPTED PRIVATE KEY")) ||
		bytes.Contains(key, []byte("Proc-Type: 4,ENCRYPTED"))
	if encrypted && password == "" {
		return nil, fmt.Errorf("%s: the private key is encrypted; set ssl.key.password, or decrypt the key with `openssl pkey -in KEY -out PLAIN_KEY`", label)
	}
	certs, err := certificates(chain)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", label, err)
	}
	private, err := privateKey(key, password, certs[0])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", label, err)
	}
	pair, err := assemble(private, certs)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", label, err)
	}
	return []tls.Certificate{*pair}, nil
}

// Trusted parses CA certificates from PEM text, a PKCS #12 or JKS store, or a DER file. Errors are prefixed with
// label.
func Trusted(b []byte, password, label string) ([]*x509.Certificate, error) {
	switch kindOf(b) {
	case kindJKS:
		certs, err := trustedInJKS(b, password)
		return certs, jksError(err, label)
	case kindJCEKS:
		return nil, errJCEKS(label)
	case kindPEM:
		certs, err := certificates(b)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", label, err)
		}
		return certs, nil
	}
	if certs, err := x509.ParseCertificates(b); err == nil { // a .cer or .der file, as Windows and Java export it
		return certs, nil
	}
	certs, err := trustedIn(b, password)
	if err == nil && len(certs) == 0 {
		err = errors.New("no certificate is marked as trusted; use a PEM file, or a trust store created with `keytool -importcert`")
	}
	if err != nil {
		return nil, storeError(err, password, label)
	}
	return certs, nil
}

// assemble builds the chain for key: its certificate first, then each issuer in turn. certs may be in any order and may
// contain unrelated certificates. Key stores created according to Kafka's documentation have the CA first.
func assemble(key crypto.PrivateKey, certs []*x509.Certificate) (*tls.Certificate, error) {
	type public interface{ Equal(crypto.PublicKey) bool }
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a private key of type %T cannot be used for signing", key)
	}
	at := slices.IndexFunc(certs, func(c *x509.Certificate) bool {
		p, ok := c.PublicKey.(public)
		return ok && p.Equal(signer.Public())
	})
	if at < 0 {
		return nil, errors.New("the private key matches none of the certificates")
	}
	out := &tls.Certificate{PrivateKey: key, Leaf: certs[at]}
	for left := slices.Clone(certs); at >= 0; {
		c := left[at]
		out.Certificate = append(out.Certificate, c.Raw)
		// Each certificate is used once, so even a cycle of issuers ends.
		left = slices.Delete(left, at, at+1)
		if bytes.Equal(c.RawSubject, c.RawIssuer) {
			break // c is a root.
		}
		isIssuer := func(other *x509.Certificate) bool { return bytes.Equal(other.RawSubject, c.RawIssuer) }
		at = slices.IndexFunc(left, isIssuer)
	}
	return out, nil
}

type kind int

const (
	kindPEM kind = iota
	kindPKCS12
	kindJKS
	kindJCEKS
)

// kindOf detects the file format from the first bytes. ssl.truststore.type is unreliable, because since Java 9 keytool
// writes PKCS #12 even to files named .jks.
func kindOf(b []byte) kind {
	switch {
	case bytes.HasPrefix(b, []byte{0xfe, 0xed, 0xfe, 0xed}):
		return kindJKS
	case bytes.HasPrefix(b, []byte{0xce, 0xce, 0xce, 0xce}):
		return kindJCEKS
	case len(b) > 1 && b[0] == 0x30 && b[1] >= 0x80:
		// Check the ASN.1 length byte too, because the SEQUENCE tag 0x30 is also the character "0" in a text file.
		return kindPKCS12
	}
	return kindPEM
}
