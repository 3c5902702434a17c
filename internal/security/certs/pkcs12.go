package certs

import (
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"
)

// The PKCS #12 library supports the encryption schemes of Java and OpenSSL. However, it reads only key stores that
// contain either one key with its chain, or only trusted certificates. This file repackages other key stores, and
// standalone encrypted keys, into that form.

// decrypt decrypts a PKCS #8 private key, by wrapping it in a key store together with cert.
func decrypt(key []byte, password string, cert *x509.Certificate) (crypto.PrivateKey, error) {
	inStore := part{
		Type:  oidEncryptedKey,
		Value: asn1.RawValue{Class: asn1.ClassContextSpecific, IsCompound: true, Bytes: key},
	}
	store, err := storeOf(password, nil, []any{inStore, item{oidCertificate, item{oidX509, cert.Raw}}})
	if err != nil {
		return nil, fmt.Errorf("the encrypted private key cannot be read: %w", err)
	}
	out, _, _, err := pkcs12.DecodeChain(store, password)
	switch {
	case err != nil && strings.Contains(err.Error(), "not supported"):
		// Match the text, because the library does not wrap its errors.
		return nil, fmt.Errorf("the private key uses unsupported encryption; convert it with `openssl pkcs8 -topk8 -in KEY -out NEW_KEY`: %w", err)
	case err != nil:
		return nil, fmt.Errorf("failed to decrypt the private key, probably because the password is wrong: %w", err)
	}
	return out, nil
}

// keysIn returns the private keys in a PKCS #12 store, each with its certificate chain.
func keysIn(b []byte, password string) (out []tls.Certificate, err error) {
	one := func(store []byte) error {
		key, leaf, chain, err := pkcs12.DecodeChain(store, password)
		if err != nil {
			return err
		}
		c, err := assemble(key, append(chain, leaf))
		if err == nil {
			out = append(out, *c)
		}
		return err
	}
	// The library reads most stores as they are. Repackaging cannot help with a wrong password.
	if err := one(b); err == nil || errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return out, err
	}
	s, err := open(b)
	if err != nil {
		return nil, err
	}
	var keys, others []any
	for _, p := range s.plain {
		if p.isKey() {
			keys = append(keys, p)
		} else {
			others = append(others, p)
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("no private key found")
	}
	// The library accepts only one key in a store, so each key gets a separate one, with all certificates.
	for _, key := range keys {
		store, err := storeOf(password, s.encrypted, append(slices.Clone(others), key))
		if err == nil {
			err = one(store)
		}
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// trustedIn returns the certificates that Java would trust in a PKCS #12 store: those marked as trusted, and the leaf
// certificate of each key. The rest of a key's chain is not implicitly trusted.
func trustedIn(b []byte, password string) (out []*x509.Certificate, err error) {
	out, err = pkcs12.DecodeTrustStore(b, password)
	if err == nil || errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return out, err
	}
	// The library has rejected the store, for example because it has a key, so its parts are read here.
	s, err := open(b)
	if err != nil {
		return nil, err
	}
	parts := s.plain
	for _, e := range s.encrypted {
		more, err := e.(part).decrypt(password)
		if err != nil {
			return nil, err
		}
		parts = append(parts, more...)
	}
	for _, p := range parts {
		if !p.isTrusted() {
			continue
		}
		var holder part
		var der []byte
		if err := errors.Join(p.into(&holder), holder.into(&der)); err != nil {
			return nil, err
		}
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	if slices.ContainsFunc(parts, part.isKey) {
		keys, err := keysIn(b, password)
		if err != nil {
			return nil, err
		}
		for _, k := range keys {
			out = append(out, k.Leaf)
		}
	}
	return out, nil
}

// Object identifiers for the contents of a PKCS #12 store (RFC 7292), its encryption (RFC 8018) and its MAC (RFC 9579).
var (
	oidData          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidEncryptedData = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 6}
	oidKey           = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 1}
	oidEncryptedKey  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2}
	oidCertificate   = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}
	oidX509          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 22, 1}
	// oidTrusted marks a certificate as trusted in Java.
	oidTrusted    = asn1.ObjectIdentifier{2, 16, 840, 1, 113894, 746875, 1, 1}
	oidPBMAC1     = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 14}
	oidPBKDF2     = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	oidPBES2      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13}
	oidHMACSHA256 = asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 9}
)

// part is a typed value in a PKCS #12 store (a ContentInfo or SafeBag): data, encrypted data, a key or a certificate.
type part struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue // includes the explicit ASN.1 tag around the value
	Attributes asn1.RawValue `asn1:"optional"`
}

// The into method decodes the ASN.1 value of p and stores it in out.
func (p part) into(out any) error {
	_, err := asn1.Unmarshal(p.Value.Bytes, out)
	return err
}

// parts decodes the nested parts of a value of type oidData.
func (p part) parts() (out []part, err error) {
	var data []byte
	if err := p.into(&data); err != nil {
		return nil, err
	}
	_, err = asn1.Unmarshal(data, &out)
	return out, err
}

func (p part) isKey() bool { return p.Type.Equal(oidKey) || p.Type.Equal(oidEncryptedKey) }

func (p part) isTrusted() bool {
	var attributes []struct {
		Type   asn1.ObjectIdentifier
		Values asn1.RawValue
	}
	_, err := asn1.UnmarshalWithParams(p.Attributes.FullBytes, &attributes, "set")
	for _, a := range attributes {
		if err == nil && p.Type.Equal(oidCertificate) && a.Type.Equal(oidTrusted) {
			return true
		}
	}
	return false
}

// storeContents is a PKCS #12 store, parsed as far as possible without its password.
type storeContents struct {
	encrypted []any // the encrypted parts; the dynamic type of each element is part
	plain     []part
}

func open(b []byte) (*storeContents, error) {
	var store struct {
		Version int
		Content part
		Check   asn1.RawValue `asn1:"optional"`
	}
	if _, err := asn1.Unmarshal(b, &store); err != nil {
		return nil, err
	}
	items, err := store.Content.parts()
	if err != nil {
		return nil, err
	}
	out := &storeContents{}
	for _, p := range items {
		if p.Type.Equal(oidEncryptedData) {
			out.encrypted = append(out.encrypted, p)
			continue
		}
		more, err := p.parts()
		if err != nil {
			return nil, err
		}
		out.plain = append(out.plain, more...)
	}
	return out, nil
}

// decrypt decrypts p and returns its nested parts. It supports only PBES2 with AES, which Java has used for
// certificates since 2021.
func (p part) decrypt(password string) ([]part, error) {
	var outer struct {
		Version int
		Content struct {
			Type      asn1.ObjectIdentifier
			Algorithm pkix.AlgorithmIdentifier
			Data      asn1.RawValue
		}
	}
	var how struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	var d struct {
		Salt       []byte
		Iterations int
		Length     int                      `asn1:"optional"`
		Hash       pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	if err := p.into(&outer); err != nil {
		return nil, err
	}
	if !outer.Content.Algorithm.Algorithm.Equal(oidPBES2) {
		return nil, errOldCipher
	}
	if _, err := asn1.Unmarshal(outer.Content.Algorithm.Parameters.FullBytes, &how); err != nil {
		return nil, err
	}
	if _, err := asn1.Unmarshal(how.Derivation.Parameters.FullBytes, &d); err != nil {
		return nil, err
	}
	hashes := map[string]func() hash.Hash{
		"":                    sha1.New,
		"1.2.840.113549.2.7":  sha1.New,
		"1.2.840.113549.2.9":  sha256.New,
		"1.2.840.113549.2.11": sha512.New,
	}
	// lengths maps the OIDs of AES-CBC to their key lengths.
	lengths := map[string]int{
		"2.16.840.1.101.3.4.1.2": 16, "2.16.840.1.101.3.4.1.22": 24, "2.16.840.1.101.3.4.1.42": 32,
	}
	sum := hashes[d.Hash.Algorithm.String()]
	length := lengths[how.Cipher.Algorithm.String()]
	data := slices.Clone(outer.Content.Data.Bytes)
	iv := how.Cipher.Parameters.Bytes
	if sum == nil || length == 0 {
		return nil, errOldCipher
	}
	if len(data) == 0 || len(data)%aes.BlockSize != 0 || len(iv) != aes.BlockSize {
		return nil, errors.New("the encrypted certificates are corrupt")
	}
	key, err := pbkdf2.Key(sum, password, d.Salt, d.Iterations, length)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(data, data)
	var out []part
	if _, err := asn1.Unmarshal(data, &out); err != nil { // the trailing bytes are padding
		return nil, pkcs12.ErrIncorrectPassword
	}
	return out, nil
}

// errOldCipher reports that a trust store uses legacy (pre-2021) encryption, which part.decrypt does not support. It
// occurs only for stores that the PKCS #12 library cannot read itself: those that contain keys or were not written by
// Java.
var errOldCipher = errors.New("the certificates use unsupported legacy encryption; convert the file with Java 17 or later: `keytool -importkeystore -srckeystore STORE -destkeystore NEW_STORE -deststoretype PKCS12`")

// item is like part, but is used for encoding.
type item struct {
	Type  asn1.ObjectIdentifier
	Value any `asn1:"explicit,tag:0"`
}

// algorithm is an ASN.1 AlgorithmIdentifier with arbitrary parameters.
type algorithm struct {
	Name       asn1.ObjectIdentifier
	Parameters any
}

// derivation holds the parameters of PBKDF2.
type derivation struct {
	Salt               []byte
	Iterations, Length int
	Hash               pkix.AlgorithmIdentifier
}

// storeOf builds a PKCS #12 store from already encrypted parts and unencrypted parts.
func storeOf(password string, encrypted, plain []any) ([]byte, error) {
	clear, err := asn1.Marshal(plain)
	if err != nil {
		return nil, err
	}
	content, err := asn1.Marshal(append(slices.Clone(encrypted), item{oidData, clear}))
	if err != nil {
		return nil, err
	}
	// The MAC exists only to pass the library's password check. It protects nothing, so one iteration is enough.
	hash := pkix.AlgorithmIdentifier{Algorithm: oidHMACSHA256}
	d := derivation{Salt: []byte("salt"), Iterations: 1, Length: sha256.Size, Hash: hash}
	macKey, err := pbkdf2.Key(sha256.New, password, d.Salt, d.Iterations, d.Length)
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, macKey)
	mac.Write(content)
	type sum struct {
		Algorithm algorithm
		Sum       []byte
	}
	type check struct {
		Sum  sum
		Salt []byte // not used by PBMAC1
	}
	type pbmac1 struct {
		Derivation algorithm
		Hash       pkix.AlgorithmIdentifier
	}
	type keyStore struct {
		Version int
		Content item
		Check   check
	}
	macAlgorithm := algorithm{oidPBMAC1, pbmac1{Derivation: algorithm{oidPBKDF2, d}, Hash: hash}}
	return asn1.Marshal(keyStore{
		Version: 3,
		Content: item{oidData, content},
		Check:   check{Sum: sum{macAlgorithm, mac.Sum(nil)}, Salt: d.Salt},
	})
}
