package certs

import (
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"strings"
)

// block is one PEM block: -----BEGIN KIND-----, headers, base64 data, -----END KIND-----.
type block struct {
	kind, body string
	line       int  // line number of the BEGIN marker, starting at 1
	ended      bool // false if the END marker is missing, so that the data may be truncated
}

// blocks yields the blocks of a PEM text. It is more lenient than encoding/pem, because users indent the text or paste
// it into a setting. Line breaks may then be missing, or replaced by spaces or by a literal \n.
func blocks(text []byte) iter.Seq[block] {
	return func(yield func(block) bool) {
		const (
			begin  = "-----BEGIN "
			end    = "-----END "
			dashes = "-----"
		)
		// This removes the escapes and line continuations of a text that was pasted into a setting.
		all := strings.NewReplacer(`\r`, "", `\n`, "\n", `\`, "").Replace(string(text))
		for rest := all; ; {
			_, after, found := strings.Cut(rest, begin)
			kind, after, closed := strings.Cut(after, dashes)
			if !found || !closed {
				return
			}
			b := block{
				kind: strings.Join(strings.Fields(kind), " "),
				line: 1 + strings.Count(all[:len(all)-len(after)], "\n"),
			}
			// The body ends at a marker of any kind, so that a truncated block cannot swallow the next one.
			b.body, _, _ = strings.Cut(after, dashes)
			rest = after[len(b.body):]
			b.ended = strings.HasPrefix(rest, end)
			if !yield(b) {
				return
			}
		}
	}
}

// bytes decodes the block's base64 data.
func (b *block) bytes() ([]byte, error) {
	var data strings.Builder
	for line := range strings.Lines(b.body) {
		if !strings.Contains(line, ":") { // skip header lines
			data.WriteString(strings.Join(strings.Fields(line), ""))
		}
	}
	out, err := base64.StdEncoding.DecodeString(data.String())
	if err != nil || len(out) == 0 || !b.ended {
		return nil, fmt.Errorf("line %d: the %s block is corrupt or truncated", b.line, b.kind)
	}
	return out, nil
}

var errNoCertificate = errors.New("no certificate found")

// certificates parses the certificates in a PEM text. It returns an error if there are none.
func certificates(text []byte) (out []*x509.Certificate, err error) {
	for b := range blocks(text) {
		if !strings.HasSuffix(b.kind, "CERTIFICATE") {
			continue
		}
		der, err := b.bytes()
		if err != nil {
			return nil, err
		}
		var first asn1.RawValue // in a TRUSTED CERTIFICATE block, trust settings follow the certificate
		if _, err := asn1.Unmarshal(der, &first); err != nil {
			return nil, fmt.Errorf("line %d: %w", b.line, err)
		}
		c, err := x509.ParseCertificate(first.FullBytes)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", b.line, err)
		}
		out = append(out, c)
	}
	if len(out) == 0 {
		return nil, errNoCertificate
	}
	return out, nil
}

// privateKey parses the first private key in a PEM text.
func privateKey(text []byte, password string, cert *x509.Certificate) (crypto.PrivateKey, error) {
	for b := range blocks(text) {
		if !strings.HasSuffix(b.kind, "PRIVATE KEY") {
			continue
		}
		// legacy encryption from OpenSSL before 1.0, which Kafka rejects too
		if strings.Contains(b.body, "4,ENCRYPTED") {
			return nil, errors.New("the private key uses insecure legacy encryption; convert it with `openssl pkcs8 -topk8 -in KEY -out NEW_KEY`")
		}
		der, err := b.bytes()
		switch {
		case err != nil:
			return nil, err
		case b.kind == "ENCRYPTED PRIVATE KEY":
			return decrypt(der, password, cert)
		case b.kind == "RSA PRIVATE KEY":
			return x509.ParsePKCS1PrivateKey(der)
		case b.kind == "EC PRIVATE KEY":
			return x509.ParseECPrivateKey(der)
		case b.kind == "PRIVATE KEY":
			return x509.ParsePKCS8PrivateKey(der)
		}
	}
	return nil, errors.New("no private key found (-----BEGIN PRIVATE KEY-----)")
}
