package login

import (
	"crypto"
	"crypto/ed25519"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
)

// publishedKey returns the members of a key's public half, with the given ones added or replaced.
func publishedKey(t *testing.T, key crypto.Signer, changes claims) claims {
	t.Helper()
	b, err := json.Marshal(jose.JSONWebKey{Key: key.Public(), KeyID: "k"})
	if err != nil {
		t.Fatal(err)
	}
	var members claims
	if err := json.Unmarshal(b, &members); err != nil {
		t.Fatal(err)
	}
	maps.Copy(members, changes)
	return members
}

func withPadding(members claims) claims {
	for _, name := range []string{"n", "e", "x", "y"} {
		if text, ok := members[name].(string); ok {
			members[name] = text + strings.Repeat("=", -len(text)&3)
		}
	}
	return members
}

func parseEntries(t *testing.T, entries ...claims) ([]jose.JSONWebKey, error) {
	t.Helper()
	b, err := json.Marshal(claims{"keys": entries})
	if err != nil {
		t.Fatal(err)
	}
	return parseKeys(b)
}

func TestIrregularKeysVerifyTokens(t *testing.T) {
	k, ed := testKeys(), ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	for name, c := range map[string]struct {
		algorithm jose.SignatureAlgorithm
		key       crypto.Signer
		entry     claims
	}{
		"unparsable x5c": {jose.RS256, k.rsa, publishedKey(t, k.rsa, claims{"x5c": []string{"MIIB"}})},
		"x5c as text":    {jose.RS256, k.rsa, publishedKey(t, k.rsa, claims{"x5c": "MIIB"})},
		"short x5t":      {jose.RS256, k.rsa, publishedKey(t, k.rsa, claims{"x5t": "AA=="})},
		"padded n":       {jose.RS256, k.rsa, withPadding(publishedKey(t, k.rsa, nil))},
		"padded e":       {jose.RS256, k.rsa, publishedKey(t, k.rsa, claims{"e": "AAEAAQ=="})},
		"padded x and y": {jose.ES256, k.ec, withPadding(publishedKey(t, k.ec, nil))},
		"padded Ed25519": {jose.EdDSA, ed, withPadding(publishedKey(t, ed, nil))},
	} {
		t.Run(name, func(t *testing.T) {
			keys, err := parseEntries(t, c.entry)
			if err != nil {
				t.Fatal(err)
			}
			token, err := jose.ParseSignedCompact(signed(t, c.algorithm, c.key, "k", "payload"), []jose.SignatureAlgorithm{c.algorithm})
			if err != nil {
				t.Fatal(err)
			}
			var set keySet
			set.keys.Store(&keys)
			if payload, err := set.verify(token); string(payload) != `"payload"` {
				t.Errorf("got the payload %q and the error %v", payload, err)
			}
		})
	}
}

func TestRejectedKeySetNamesTheCause(t *testing.T) {
	k := testKeys()
	for want, entry := range map[string]claims{
		"the RSA key has 1024 bits, want at least 2048": withPadding(publishedKey(t, k.weak, claims{"x5c": []string{"MIIB"}})),
		"invalid RSA key: illegal base64":               publishedKey(t, k.rsa, claims{"n": "a=b!"}),
		"invalid RSA key":                               {"kty": "RSA", "x5c": []string{"MIIB"}},
		"invalid JSON Web Key":                          publishedKey(t, k.rsa, claims{"e": 65537}),
		`its use is "enc"`:                              publishedKey(t, k.rsa, claims{"use": "enc"}),
		`its kty is "oct"`:                              {"kty": "oct", "k": "c2VjcmV0"},
		`its crv is "secp256k1"`:                        publishedKey(t, k.ec, claims{"crv": "secp256k1"}),
		`its crv is "Ed448"`:                            {"kty": "OKP", "crv": "Ed448", "x": "AAAA"},
	} {
		if _, err := parseEntries(t, entry); err == nil || !strings.Contains(err.Error(), "key 1: "+want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
	_, err := parseEntries(t, slices.Repeat([]claims{{"kty": strings.Repeat("x", 5000)}}, 100)...)
	if err == nil || len(err.Error()) > 1500 {
		t.Errorf("want a short error for many long entries, got %v", err)
	}
}

func TestKeySetSavedOnWindows(t *testing.T) {
	text := keySetOf(t, map[string]crypto.Signer{"ec": testKeys().ec})
	wide := []byte{0xff, 0xfe}
	for _, c := range text {
		wide = append(wide, c, 0)
	}
	for name, file := range map[string][]byte{"UTF-8": append([]byte("\ufeff"), text...), "UTF-16": wide} {
		if keys, err := parseKeys(file); err != nil || len(keys) != 1 || !testKeys().ec.PublicKey.Equal(keys[0].Key) {
			t.Errorf("%s: %v, %v", name, keys, err)
		}
	}
}
