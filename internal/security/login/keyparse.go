package login

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json"

	"ottla/internal/base/userfile"
)

const (
	rsaBitsMin = 2048
	// keyCausesMax limits the number of unusable keys that an error describes, because a key set may have thousands.
	keyCausesMax = 5
)

// publicKeyFields are the members of a JSON Web Key that verifying a signature needs. The certificates and their
// thumbprints (x5c, x5t) are omitted: the key is trusted because of the URL that it came from, and some issuers publish
// certificates that Go rejects, for example with a negative serial number.
type publicKeyFields struct {
	Type      string `json:"kty"`
	ID        string `json:"kid,omitempty"`
	Use       string `json:"use,omitempty"`
	Algorithm string `json:"alg,omitempty"`
	Curve     string `json:"crv,omitempty"`
	N         string `json:"n,omitempty"`
	E         string `json:"e,omitempty"`
	X         string `json:"x,omitempty"`
	Y         string `json:"y,omitempty"`
}

// parseKeys returns the keys of a JSON Web Key Set that can verify a signature. It skips all other entries (RFC 7517,
// section 5). If no key remains, the error has the reasons.
func parseKeys(b []byte) ([]jose.JSONWebKey, error) {
	b, err := userfile.Text(b)
	if err != nil {
		return nil, fmt.Errorf("invalid JSON Web Key Set: %w", err)
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	// This parser decides, because it rejects duplicate names and respects case. userfile only words the error.
	if err := json.Unmarshal(b, &set); err != nil {
		return nil, fmt.Errorf("invalid JSON Web Key Set: %w", cmp.Or(userfile.JSON(b, &set), err))
	}
	var keys []jose.JSONWebKey
	var causes strings.Builder
	for i, raw := range set.Keys {
		key, err := parseKey(raw)
		if err == nil {
			keys = append(keys, key)
		} else if i < keyCausesMax {
			fmt.Fprintf(&causes, "; key %d: %.200s", i+1, err)
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("none of the %d keys can verify a signature%s", len(set.Keys), causes.String())
	}
	return keys, nil
}

// parseKey returns the public key of one entry, or the reason why it cannot verify a signature.
func parseKey(raw []byte) (key jose.JSONWebKey, err error) {
	var fields publicKeyFields
	if err := json.Unmarshal(raw, &fields); err != nil {
		return key, fmt.Errorf("invalid JSON Web Key: %w", err)
	}
	if fields.Use != "" && fields.Use != "sig" {
		return key, fmt.Errorf("its use is %q, want \"sig\"", fields.Use)
	}
	if fields.Type != "RSA" && fields.Type != "EC" && fields.Type != "OKP" {
		return key, fmt.Errorf("its kty is %q, want RSA, EC or OKP", fields.Type)
	}
	// RFC 7515 forbids base64 padding, but some issuers send it, and it does not change the value.
	for _, number := range []*string{&fields.N, &fields.E, &fields.X, &fields.Y} {
		*number = strings.TrimRight(*number, "=")
	}
	plain, err := json.Marshal(fields)
	if err != nil {
		return key, err
	}
	err = key.UnmarshalJSON(plain)
	if errors.Is(err, jose.ErrUnsupportedKeyType) {
		return key, fmt.Errorf("its crv is %q, want P-256, P-384 or P-521 for EC, or Ed25519 for OKP", fields.Curve)
	}
	if err != nil {
		return key, fmt.Errorf("invalid %s key: %w", fields.Type, err)
	}
	return key, checkStrength(key)
}

func checkStrength(key jose.JSONWebKey) error {
	switch public := key.Key.(type) {
	case *rsa.PublicKey:
		if bits := public.N.BitLen(); bits < rsaBitsMin {
			return fmt.Errorf("the RSA key has %d bits, want at least %d", bits, rsaBitsMin)
		}
		return nil
	case *ecdsa.PublicKey, ed25519.PublicKey:
		return nil
	}
	return fmt.Errorf("a key of the type %T is not supported", key.Key)
}
