package certs

import (
	"bytes"
	"cmp"
	"crypto/sha1"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

// The library parses the entries of a JKS store. This file verifies the checksum and decrypts the keys, because the
// library can express only passwords in Latin-1, always requires one, and panics on a key that is too short.

// jksChecksumText is the constant that JKS hashes between the password and the entries.
const jksChecksumText = "Mighty Aphrodite"

// jks is a parsed JKS store.
type jks struct {
	keystore.KeyStore
	content []byte // the file without its checksum
}

// openJKS parses a store. Like Java, it verifies the checksum only if there is a password. passwordKey is the setting
// that holds it.
func openJKS(b []byte, password, passwordKey string) (*jks, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	r := bytes.NewReader(b)
	switch err := store.Load(r, nil); {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return nil, errors.New("the file is truncated or corrupt: it ends before the data that it announces")
	case err != nil && err.Error() != "got invalid digest": // The library has no sentinel, and has found the end.
		return nil, fmt.Errorf("the file is corrupt: %w", err)
	}
	end := len(b) - r.Len()
	content := b[:end-sha1.Size]
	checksum := b[end-sha1.Size : end]
	matches := func(form []byte) bool { return bytes.Equal(sha1Of(form, []byte(jksChecksumText), content), checksum) }
	if password != "" && !slices.ContainsFunc(jksPasswords(password), matches) {
		return nil, fmt.Errorf("%s is wrong, or the file is corrupt", passwordKey)
	}
	// The library keeps the entries only if the checksum matches, so it gets that of an empty password.
	unprotected := slices.Concat(content, sha1Of([]byte(jksChecksumText), content))
	if err := store.Load(bytes.NewReader(unprotected), nil); err != nil {
		return nil, fmt.Errorf("the file is corrupt: %w", err)
	}
	return &jks{store, content}, nil
}

// jksPasswords returns the UTF-16 forms in which a password may have been hashed. The first has its characters. The
// second has one character for each byte of UTF-8: Kafka reads a properties file that way, and Go programs write stores
// that way.
func jksPasswords(password string) [][]byte {
	var characters, bytewise []byte
	for _, unit := range utf16.Encode([]rune(password)) {
		characters = binary.BigEndian.AppendUint16(characters, unit)
	}
	for _, b := range []byte(password) {
		bytewise = append(bytewise, 0, b)
	}
	return [][]byte{characters, bytewise}
}

func sha1Of(parts ...[]byte) []byte {
	h := sha1.New()
	for _, p := range parts {
		h.Write(p)
	}
	return h.Sum(nil)
}

// keysInJKS returns the private keys with their chains, ordered by alias. As in Java, the password must decrypt all of
// them. Keys that Go's TLS cannot use, such as DSA keys, are skipped if there are others.
func keysInJKS(b []byte, password, keyPassword string) (out []tls.Certificate, err error) {
	store, err := openJKS(b, password, "ssl.keystore.password")
	if err != nil {
		return nil, err
	}
	aliases := slices.DeleteFunc(store.Aliases(), func(alias string) bool { return !store.IsPrivateKeyEntry(alias) })
	if len(aliases) > jksKeysMax {
		return nil, fmt.Errorf("the store has %d private keys; the maximum is %d", len(aliases), jksKeysMax)
	}
	unusable := errors.New("no private key found")
	for _, alias := range aliases {
		// Without ssl.key.password, the keys have the password of the store.
		der, ok := store.decryptKey(alias, cmp.Or(keyPassword, password))
		switch {
		case !ok && keyPassword == "":
			return nil, fmt.Errorf("failed to decrypt the key %.64q; set its password in ssl.key.password", alias)
		case !ok:
			return nil, fmt.Errorf("failed to decrypt the key %.64q: ssl.key.password is wrong, or the key is corrupt", alias)
		}
		pair, err := store.pair(alias, der)
		if err != nil {
			unusable = fmt.Errorf("the key %.64q cannot be used: %w", alias, err)
			continue
		}
		out = append(out, *pair)
	}
	if len(out) == 0 {
		return nil, unusable
	}
	return out, nil
}

// jksKeysMax is the maximum number of private keys in a store. Each one costs a search through the file.
const jksKeysMax = 1000

// decryptKey returns a key in PKCS #8 form, and reports whether the password has decrypted it.
func (s *jks) decryptKey(alias, password string) ([]byte, bool) {
	// The library does not expose the encrypted key. It follows the entry's tag, alias, time and length.
	const timeAndLength = 8 + 4
	header := append(binary.BigEndian.AppendUint16([]byte{0, 0, 0, 1}, uint16(len(alias))), alias...)
	_, entry, _ := bytes.Cut(s.content, header)
	var key struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte // a salt, the encrypted key, and a hash of the password and the plain key
	}
	_, err := asn1.Unmarshal(entry[min(timeAndLength, len(entry)):], &key)
	if err != nil || len(key.Data) < 2*sha1.Size {
		return nil, false
	}
	end := len(key.Data) - sha1.Size
	for _, form := range jksPasswords(password) {
		pad := key.Data[:sha1.Size]
		plain := slices.Clone(key.Data[sha1.Size:end])
		for block := range slices.Chunk(plain, sha1.Size) {
			pad = sha1Of(form, pad)
			subtle.XORBytes(block, block, pad)
		}
		if bytes.Equal(sha1Of(form, plain), key.Data[end:]) {
			return plain, true
		}
	}
	return nil, false
}

// pair combines a decrypted key with the chain of its entry.
func (s *jks) pair(alias string, der []byte) (*tls.Certificate, error) {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("only RSA, EC and Ed25519 keys are supported: %w", err)
	}
	chain, err := s.GetPrivateKeyEntryCertificateChain(alias)
	if err != nil {
		return nil, err
	}
	certs := make([]*x509.Certificate, len(chain))
	for i, c := range chain {
		if certs[i], err = x509.ParseCertificate(c.Content); err != nil {
			return nil, err
		}
	}
	return assemble(key, certs)
}

// trustedInJKS returns the certificates that Java would trust: those of trusted entries, and the leaf certificate of
// each key. Those that Go cannot parse are skipped if there are others, because many stores are copies of Java's
// cacerts, which has had such CAs.
func trustedInJKS(b []byte, password string) (out []*x509.Certificate, err error) {
	store, err := openJKS(b, password, "ssl.truststore.password")
	if err != nil {
		return nil, err
	}
	unusable := errors.New("no certificate found")
	for _, alias := range store.Aliases() {
		var der []byte
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			der = entry.Certificate.Content
		} else if chain, err := store.GetPrivateKeyEntryCertificateChain(alias); err == nil && len(chain) > 0 {
			der = chain[0].Content
		}
		c, err := x509.ParseCertificate(der)
		if err != nil {
			unusable = fmt.Errorf("the certificate %.64q cannot be used: %w", alias, err)
			continue
		}
		out = append(out, c)
	}
	if len(out) == 0 {
		return nil, unusable
	}
	return out, nil
}

// jksError prefixes an error, if there is one, with the file and its format.
func jksError(err error, label string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s (JKS): %w", label, err)
}

// errJCEKS returns an error with the command that converts a JCEKS store. label is "PATH" or "KEY: PATH".
func errJCEKS(label string) error {
	path := strings.TrimSpace(label[strings.LastIndex(label, ": ")+1:])
	return fmt.Errorf("%s is a JCEKS store, which is not supported. Convert it: `keytool -importkeystore -srckeystore %s -srcstoretype JCEKS -destkeystore %s.p12 -deststoretype PKCS12`", label, path, path)
}
