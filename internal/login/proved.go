package login

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"slices"
	"sync/atomic"
)

// provedPassword remembers the last password of a user that was right, hashed with a key that nothing but this process has. It belongs to
// his credentials: with other ones he has a new one. That of nobody, nil, remembers nothing.
type provedPassword struct {
	// hashes are in the order of scramMechanisms. A user can have a different password for each mechanism.
	hashes [2]atomic.Pointer[[sha256.Size]byte]
}

// provedKey is the key of all such hashes.
var provedKey = []byte(rand.Text())

func hashOfProved(password string) *[sha256.Size]byte {
	return (*[sha256.Size]byte)(sign(sha256.New, provedKey, password))
}

func (p *provedPassword) is(mechanisms []string, password string) bool {
	got := hashOfProved(password) // also for nobody: it costs time
	if p == nil {
		return false
	}
	return slices.ContainsFunc(mechanisms, func(mechanism string) bool {
		want := p.hashes[slices.Index(scramMechanisms, mechanism)].Load()
		return want != nil && hmac.Equal(got[:], want[:])
	})
}

func (p *provedPassword) remember(mechanism, password string) {
	if p != nil {
		p.hashes[slices.Index(scramMechanisms, mechanism)].Store(hashOfProved(password))
	}
}
