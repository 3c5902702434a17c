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

// plain is the server's side of PLAIN (RFC 4616) as Kafka speaks it (PlainSaslServer): one token with name and password.
type plain struct {
	service  *Service
	listener string
	from     netip.Addr
}

const plainFields = 3 // authorization id, name, password

func (p *plain) step(ctx context.Context, token string) (string, *subject, *Refusal) {
	fields := strings.SplitN(token, "\x00", plainFields+1)
	if len(fields) != plainFields {
		return "", nil, openly("", fmt.Sprintf("Invalid SASL/PLAIN response: expected %d tokens, got %d", plainFields, len(fields)))
	}
	as, user, password := fields[0], fields[1], fields[2]
	if refused := p.service.CheckPassword(ctx, p.listener, p.from, user, password); refused != nil {
		return "", nil, refused
	}
	if as != "" && as != user {
		return "", nil, otherIdentity(user)
	}
	return "", &subject{name: user}, nil
}

// openly refuses a user with a reason that he may read.
func openly(user, why string) *Refusal { return &Refusal{User: user, Reason: why, Told: why} }

// CheckPassword judges a name and a password as PLAIN does on a listener, of whoever connects from an address: the password is that of the
// listener's settings, or the user's of SCRAM. Nil: it is right. A check may have to wait for its turn, which it does as long as ctx lasts.
func (s *Service) CheckPassword(ctx context.Context, listener string, from netip.Addr, name, password string) *Refusal {
	return s.check(ctx, []map[string]string{s.o.Listeners[listener].Passwords}, scramMechanisms, from, name, password)
}

// check compares a password with those of the settings, and with the user's credentials for the given SCRAM mechanisms.
func (s *Service) check(ctx context.Context, settings []map[string]string, mechanisms []string, from netip.Addr, name, password string) *Refusal {
	switch {
	case name == "":
		return openly("", "Authentication failed: username not specified")
	case password == "":
		return openly(name, "Authentication failed: password not specified")
	case slices.ContainsFunc(settings, func(passwords map[string]string) bool { return configured(passwords, name, password) }):
		return nil
	}
	// Also for the users of the settings: else the time of the answer would tell who they are.
	right, err := s.stored(ctx, mechanisms, from, name, password)
	switch {
	case err != nil:
		return &Refusal{User: name, Reason: err.Error(), Later: true}
	case !right:
		return openly(name, "Authentication failed: Invalid username or password")
	}
	return nil
}

func configured(passwords map[string]string, name, password string) bool {
	want, found := passwords[name]
	a, b := sha256.Sum256([]byte(want)), sha256.Sum256([]byte(password))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1 && found
}

// stored checks a password against what the store has of it. That takes milliseconds, but for the one that was right last: so applications
// get in while somebody else tries passwords. A wrong one costs the same for every name: as much as the costliest of all users.
func (s *Service) stored(ctx context.Context, mechanisms []string, from netip.Addr, name, password string) (right bool, err error) {
	if s.users.get(name).proved.is(mechanisms, password) {
		return true, nil
	}
	if err := s.checks.take(ctx, from); err != nil {
		return false, err
	}
	defer s.checks.giveBack()
	// It is remembered for the user as he was before his credentials are read: a change that comes between leaves nothing of the old password.
	proved := s.users.get(name).proved
	if proved.is(mechanisms, password) { // another connection has proved it meanwhile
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
			proved.remember(mechanism, password)
			return true, nil
		}
		if _, most := s.users.usual(mechanism); most > c.Iterations {
			if _, err := s.derive(mechanism, password, c.Salt, most-c.Iterations); err != nil {
				return false, err
			}
		}
	}
	return false, nil
}
