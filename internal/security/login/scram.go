package login

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"hash"
	"strings"
)

// scram implements the server side of SCRAM (RFC 5802), like Kafka's ScramSaslServer. User names are compared without
// SASLprep, and extensions are ignored.
//
// Channel binding is not supported: the client's proof covers the channel binding field (c=), but the field's value is
// not validated. A SCRAM library cannot be used here, because libraries do validate that value, and as a result reject
// Kafka clients that request an authorization id.
type scram struct {
	users     *users
	mechanism string

	user              string
	credential        Credential
	known             bool
	clientFirst       string // the client's first message, without the GS2 header
	serverFirst       string
	clientNonce       string
	nonce             string // client nonce followed by server nonce
	waitsForLastToken bool
}

// hashOf returns the hash function of a SCRAM mechanism.
func hashOf(mechanism string) func() hash.Hash {
	if mechanism == ScramSHA512 {
		return sha512.New
	}
	return sha256.New
}

func (s *scram) step(_ context.Context, token string) (string, *subject, *Refusal) {
	if !s.waitsForLastToken {
		s.waitsForLastToken = true
		response, refused := s.first(token)
		return response, nil, refused
	}
	response, why := s.last(token)
	if why != "" {
		return "", nil, &Refusal{User: s.user, Reason: why}
	}
	return response, &subject{name: s.user}, nil
}

// first parses the client's first message, "n,[a=NAME],[m=...,]n=NAME,r=NONCE[,extensions]", and returns the response
// with the salt.
func (s *scram) first(token string) (string, *Refusal) {
	header, found := strings.CutPrefix(token, "n,")
	as, bare, more := strings.Cut(header, ",")
	fields := strings.Split(bare, ",")
	if strings.HasPrefix(fields[0], "m=") {
		fields = fields[1:]
	}
	hasNameAndNonce := len(fields) >= 2 && strings.HasPrefix(fields[0], "n=") && strings.HasPrefix(fields[1], "r=")
	if !found || !more || !hasNameAndNonce {
		return "", &Refusal{Reason: "the first SCRAM message is malformed or uses channel binding, which is not supported"}
	}
	nonce := fields[1][len("r="):]
	user, good := saslName(fields[0][len("n="):])
	if !good || nonce == "" || strings.ContainsFunc(nonce, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", &Refusal{Reason: "the first SCRAM message has an invalid user name or nonce"}
	}
	s.user = user
	for _, extension := range fields[2:] {
		if strings.EqualFold(extension, "tokenauth=true") {
			return "", &Refusal{User: user, Reason: "delegation tokens are not supported"}
		}
	}
	// An unknown user gets a fake credential, and is rejected only at the final message.
	s.credential, s.known = s.users.find(user, s.mechanism)
	if other, good := authorizationID(as); !good || (other != "" && other != user) {
		return "", otherIdentity(user)
	}
	s.clientFirst = bare
	s.clientNonce = nonce
	s.nonce = nonce + rand.Text()
	salt := base64.StdEncoding.EncodeToString(s.credential.Salt)
	s.serverFirst = fmt.Sprintf("r=%s,s=%s,i=%d", s.nonce, salt, s.credential.Iterations)
	return s.serverFirst, nil
}

// last verifies the client's final message, "c=...,r=NONCE[,extensions],p=PROOF". It returns the server's signature, or
// the reason for the failure.
func (s *scram) last(token string) (response, why string) {
	at := strings.LastIndex(token, ",p=")
	if at < 0 {
		return "", "the final SCRAM message contains no proof"
	}
	unproved := token[:at]
	fields := strings.Split(unproved, ",")
	proof, err := base64.StdEncoding.DecodeString(token[at+len(",p="):])
	if err != nil || len(fields) < 2 || !strings.HasPrefix(fields[0], "c=") || !s.isNonce(fields[1]) {
		return "", "the final SCRAM message is malformed or has the wrong nonce"
	}
	newHash := hashOf(s.mechanism)
	signed := s.clientFirst + "," + s.serverFirst + "," + unproved
	key := sign(newHash, s.credential.StoredKey, signed)
	if len(proof) != len(key) {
		return "", "the SCRAM proof has the wrong length"
	}
	// The proof is ClientKey XOR ClientSignature, so this recovers ClientKey, whose hash must be StoredKey.
	for i := range key {
		key[i] ^= proof[i]
	}
	right := hmac.Equal(digest(newHash, key), s.credential.StoredKey)
	response = "v=" + base64.StdEncoding.EncodeToString(sign(newHash, s.credential.ServerKey, signed))
	// An unknown user is rejected only now, after the same work as for a known one.
	switch {
	case !s.known:
		return "", "the user does not exist or has no password for this mechanism"
	case !right:
		return "", "wrong password"
	}
	return response, ""
}

// isNonce reports whether a field of the final message holds the nonce of this exchange. librdkafka before 2.6.1 puts
// its own nonce before it once more. The proof covers the server's fresh nonce in both forms, so a replay fails.
func (s *scram) isNonce(field string) bool {
	return field == "r="+s.nonce || field == "r="+s.clientNonce+s.nonce
}

// saslName decodes a SASL name, in which =2C is a comma and =3D an equals sign. Any other escape is invalid.
func saslName(s string) (name string, good bool) {
	withoutEscapes := strings.NewReplacer("=2C", "", "=3D", "").Replace(s)
	if s == "" || strings.Contains(withoutEscapes, "=") || strings.Contains(s, "\x00") {
		return "", false
	}
	return strings.NewReplacer("=2C", ",", "=3D", "=").Replace(s), true
}

// authorizationID parses the identity that the client wants to act as. The field is empty or a=NAME.
func authorizationID(field string) (name string, good bool) {
	if field == "" {
		return "", true
	}
	name, found := strings.CutPrefix(field, "a=")
	name, good = saslName(name)
	return name, found && good
}

// otherIdentity returns the Refusal for a client whose authorization id differs from its user name.
func otherIdentity(user string) *Refusal {
	return &Refusal{
		User:          user,
		Reason:        "the requested authorization id differs from the user name",
		ClientMessage: "Authentication failed: Client requested an authorization id that is different from username",
	}
}

func sign(newHash func() hash.Hash, key []byte, text string) []byte {
	mac := hmac.New(newHash, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

func digest(newHash func() hash.Hash, b []byte) []byte {
	h := newHash()
	h.Write(b)
	return h.Sum(nil)
}

// saltPassword derives SCRAM's SaltedPassword with PBKDF2.
func saltPassword(mechanism, password string, salt []byte, iterations int) ([]byte, error) {
	newHash := hashOf(mechanism)
	return pbkdf2.Key(newHash, password, salt, iterations, newHash().Size())
}
