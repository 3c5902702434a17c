package login

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// plain implements the server side of PLAIN (RFC 4616), like Kafka's PlainSaslServer. The client sends its name and
// password in one message.
type plain struct {
	service  *Service
	listener string
	from     netip.Addr
}

const plainFields = 3 // authorization id, name, password

func (p *plain) step(ctx context.Context, token string) (string, *subject, *Refusal) {
	fields := strings.SplitN(token, "\x00", plainFields+1)
	if len(fields) != plainFields {
		return "", nil, publicRefusal("",
			fmt.Sprintf("Invalid SASL/PLAIN response: expected %d tokens, got %d", plainFields, len(fields)))
	}
	as := fields[0]
	user := fields[1]
	password := fields[2]
	if refused := p.service.CheckPassword(ctx, p.listener, p.from, user, password); refused != nil {
		return "", nil, refused
	}
	if as != "" && as != user {
		return "", nil, otherIdentity(user)
	}
	return "", &subject{name: user}, nil
}

// publicRefusal returns a Refusal whose reason is also sent to the client.
func publicRefusal(user, why string) *Refusal {
	return &Refusal{User: user, Reason: why, ClientMessage: why}
}

// CheckPassword verifies a password as PLAIN does on the listener, and returns nil if it is correct. The password must
// match a static user of the listener or a stored SCRAM credential. CheckPassword may wait for other password checks,
// until ctx is cancelled.
func (s *Service) CheckPassword(ctx context.Context, listener string, from netip.Addr, name, password string) *Refusal {
	static := []map[string]string{s.options.Listeners[listener].Passwords}
	return s.check(ctx, static, scramMechanisms, from, name, password)
}

// check compares a password with the static passwords in settings, and with the user's stored credentials for the given
// SCRAM mechanisms.
func (s *Service) check(
	ctx context.Context, settings []map[string]string, mechanisms []string, from netip.Addr, name, password string,
) *Refusal {
	accepts := func(passwords map[string]string) bool { return configured(passwords, name, password) }
	switch {
	case name == "":
		return publicRefusal("", "Authentication failed: username not specified")
	case password == "":
		return publicRefusal(name, "Authentication failed: password not specified")
	case slices.ContainsFunc(settings, accepts):
		return nil
	}
	// Run the slow check of stored credentials even if the user is defined in the configuration. Otherwise a fast
	// rejection would reveal that the user exists.
	right, err := s.checkStored(ctx, mechanisms, from, name, password)
	switch {
	case err != nil:
		return &Refusal{User: name, Reason: err.Error(), Temporary: true}
	case !right:
		return publicRefusal(name, "Authentication failed: Invalid username or password")
	}
	return nil
}

// configured reports whether a static user has the password. It compares hashes, because a comparison takes constant
// time only for values of equal length.
func configured(passwords map[string]string, name, password string) bool {
	want, found := passwords[name]
	a := sha256.Sum256([]byte(want))
	b := sha256.Sum256([]byte(password))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1 && found
}

// checkStored verifies a password against the stored credentials, which takes milliseconds. Each user's last correct
// password is cached and accepted without waiting, so that applications can still authenticate while a brute-force
// attack occupies s.checks. Rejecting a password always takes as long as checking the most expensive credential of any
// user, so the timing does not reveal whether the user exists.
func (s *Service) checkStored(
	ctx context.Context, mechanisms []string, from netip.Addr, name, password string,
) (right bool, err error) {
	if s.users.get(name).cache.matches(mechanisms, password) {
		return true, nil
	}
	if err := s.checks.acquire(ctx, from); err != nil {
		return false, err
	}
	defer s.checks.release()
	// Get the cache before reading the credentials. If the password changes in between, the old password ends up in a
	// cache that is no longer used.
	cache := s.users.get(name).cache
	if cache.matches(mechanisms, password) { // another connection verified the password during the wait
		return true, nil
	}
	for _, mechanism := range mechanisms {
		c, known := s.users.find(name, mechanism)
		key, err := s.derive(mechanism, password, c.Salt, c.Iterations)
		if err != nil {
			return false, err
		}
		got := NewCredential(mechanism, key, nil, 0).StoredKey
		if subtle.ConstantTimeCompare(got, c.StoredKey) == 1 && known {
			cache.remember(mechanism, password)
			return true, nil
		}
		// The remaining iterations make each rejection take as long as one for the most expensive credential.
		if _, iterationsMax := s.users.commonParams(mechanism); iterationsMax > c.Iterations {
			if _, err := s.derive(mechanism, password, c.Salt, iterationsMax-c.Iterations); err != nil {
				return false, err
			}
		}
	}
	return false, nil
}
