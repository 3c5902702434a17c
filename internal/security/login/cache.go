package login

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"slices"
	"sync/atomic"
)

// passwordCache holds a user's last correct password, hashed with a per-process secret key. It is replaced whenever the
// user's credentials change. Unknown users have a nil cache, which stores nothing.
type passwordCache struct {
	// hashes holds one password hash for each element of scramMechanisms, because a user can have a different password
	// for each mechanism.
	hashes [2]atomic.Pointer[[sha256.Size]byte]
}

// cacheKey is the random HMAC key for all cached passwords.
var cacheKey = []byte(rand.Text())

func cacheHash(password string) *[sha256.Size]byte {
	return (*[sha256.Size]byte)(sign(sha256.New, cacheKey, password))
}

func (p *passwordCache) matches(mechanisms []string, password string) bool {
	got := cacheHash(password) // hash for unknown users too, so that the timing is the same
	if p == nil {
		return false
	}
	return slices.ContainsFunc(mechanisms, func(mechanism string) bool {
		want := p.hashes[slices.Index(scramMechanisms, mechanism)].Load()
		return want != nil && hmac.Equal(got[:], want[:])
	})
}

func (p *passwordCache) remember(mechanism, password string) {
	if p != nil {
		p.hashes[slices.Index(scramMechanisms, mechanism)].Store(cacheHash(password))
	}
}
