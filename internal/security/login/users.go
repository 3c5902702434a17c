package login

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"ottla/internal/base/iolock"
)

const (
	// IterationsDefault is the default SCRAM iteration count. It equals that of `ottla user add`, so that the bootstrap
	// user's password is as hard to guess as any other, and its SCRAM exchange does not stand out.
	IterationsDefault = 16384
	saltBytesDefault  = 24
	saltBytesMax      = 128 // limit for the fake salts of unknown users
)

// Keys in the Store.
const (
	keyOfUser   = "user " // followed by the user name
	keyOfSecret = "salts" // the secret from which the fake salts of unknown users are derived
)

// Credential is a stored SCRAM credential. It suffices to verify a password, but not to authenticate.
type Credential struct {
	Salt       []byte `json:"salt"`
	Iterations int    `json:"iterations"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
}

// NewCredential derives a Credential from a salted password, as admin clients send it. It retains neither slice.
func NewCredential(mechanism string, saltedPassword, salt []byte, iterations int) Credential {
	newHash := hashOf(mechanism)
	return Credential{
		Salt:       slices.Clone(salt),
		Iterations: iterations,
		StoredKey:  digest(newHash, sign(newHash, saltedPassword, "Client Key")),
		ServerKey:  sign(newHash, saltedPassword, "Server Key"),
	}
}

// user is one user's entry in the Store. It is immutable, so a change replaces it.
type user struct {
	Super       bool                  `json:"super,omitempty"`
	Credentials map[string]Credential `json:"credentials"` // by mechanism
	cache       *passwordCache        // the last password that matched Credentials
}

// users is the in-memory copy of the users in a Store.
type users struct {
	store  Store
	secret atomic.Pointer[string] // key for deriving the fake salts of unknown users
	change iolock.Mutex           // serializes updates of users; held until the update is durable
	mu     struct {
		sync.RWMutex
		by     map[string]user
		params map[string]map[scramParams]int // number of credentials by mechanism and parameters
	}
}

// scramParams holds the properties of a credential that any client can observe. Unknown users get fake credentials with
// the most common parameters, so their salts can change when other parameters become the most common.
type scramParams struct {
	iterations int
	saltBytes  int // salt length, or saltText for a base-36 salt as Kafka's tools generate it
}

const saltText = 0

func paramsOf(c Credential) scramParams {
	notBase36 := func(b byte) bool { return !strings.ContainsRune("0123456789abcdefghijklmnopqrstuvwxyz", rune(b)) }
	if len(c.Salt) > 0 && !slices.ContainsFunc(c.Salt, notBase36) {
		return scramParams{c.Iterations, saltText}
	}
	return scramParams{c.Iterations, len(c.Salt)}
}

// loadUsers reads the users from s. It stores a secret for fake salts only if SASL is enabled, so that an unused
// Store is not written to. Without a stored secret it uses a temporary one, so that fake salts are never predictable.
func loadUsers(s Store, saslEnabled bool) (*users, error) {
	u := &users{store: s}
	u.mu.by = map[string]user{}
	u.mu.params = map[string]map[scramParams]int{}
	var entries map[string]string
	if s != nil {
		entries = s.Entries()
	}
	all, err := parseUsers(entries)
	if err != nil {
		return nil, err
	}
	for name, x := range all {
		u.put(name, x)
	}
	secret := entries[keyOfSecret]
	if secret == "" {
		secret = rand.Text() + rand.Text()
		if saslEnabled && s != nil {
			if err := s.Set(keyOfSecret, secret); err != nil {
				return nil, fmt.Errorf("login: failed to save the secret for SCRAM salts: %w", err)
			}
		}
	}
	u.secret.Store(&secret)
	return u, nil
}

// put replaces a user in memory only. A user without credentials is deleted.
func (u *users) put(name string, x user) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for mechanism, c := range u.mu.by[name].Credentials {
		params := u.mu.params[mechanism]
		params[paramsOf(c)]--
		if params[paramsOf(c)] == 0 {
			delete(params, paramsOf(c))
		}
	}
	delete(u.mu.by, name)
	if len(x.Credentials) == 0 {
		return
	}
	// The cache starts empty, because the last password may not match the new credentials.
	x.cache = &passwordCache{}
	u.mu.by[name] = x
	for mechanism, c := range x.Credentials {
		if u.mu.params[mechanism] == nil {
			u.mu.params[mechanism] = map[scramParams]int{}
		}
		u.mu.params[mechanism][paramsOf(c)]++
	}
}

func (u *users) get(name string) user {
	u.mu.RLock()
	defer u.mu.RUnlock()
	return u.mu.by[name]
}

// commonParams returns the most common parameters among the credentials of a mechanism, and the highest iteration
// count.
func (u *users) commonParams(mechanism string) (f scramParams, iterationsMax int) {
	u.mu.RLock()
	defer u.mu.RUnlock()
	f = scramParams{IterationsDefault, saltBytesDefault}
	most := 0
	for x, n := range u.mu.params[mechanism] {
		iterationsMax = max(iterationsMax, x.iterations)
		// A tie goes to the cheaper parameters, so that the result does not depend on the order of the map.
		cheaper := x.iterations < f.iterations || (x.iterations == f.iterations && x.saltBytes < f.saltBytes)
		if n > most || (n == most && cheaper) {
			f = x
			most = n
		}
	}
	return f, max(iterationsMax, f.iterations)
}

// find returns a user's credential. For an unknown user it returns a deterministic fake credential that matches no
// password.
func (u *users) find(name, mechanism string) (c Credential, known bool) {
	// The fake is also derived for a known user, so that the time taken does not reveal which users exist.
	c = u.fakeCredential(name, mechanism)
	if found, known := u.get(name).Credentials[mechanism]; known {
		return found, true
	}
	return c, false
}

func (u *users) fakeCredential(name, mechanism string) Credential {
	f, _ := u.commonParams(mechanism)
	size := hashOf(mechanism)().Size()
	secret := []byte(*u.secret.Load())
	// Expand cannot fail, because the lengths are far below HKDF's limit.
	keys, _ := hkdf.Expand(sha256.New, secret, "keys of "+mechanism+" "+name, 2*size)
	saltBytes := max(min(f.saltBytes, saltBytesMax), saltBytesDefault)
	salt, _ := hkdf.Expand(sha256.New, secret, "salt of "+mechanism+" "+name, saltBytes)
	if f.saltBytes == saltText {
		// Format a 130-bit number in base 36, so that the salt looks like one from Kafka's
		// ScramFormatter.secureRandomString.
		salt = []byte(new(big.Int).Rsh(new(big.Int).SetBytes(salt[:17]), 17*8-130).Text(36))
	} else {
		salt = salt[:min(f.saltBytes, len(salt))]
	}
	return Credential{Salt: salt, Iterations: f.iterations, StoredKey: keys[:size], ServerKey: keys[size:]}
}

// edit applies a change to a user and makes it durable.
func (u *users) edit(name string, to func(*user)) error {
	u.change.Lock()
	defer u.change.Unlock()
	return u.editLocked(name, to)
}

func (u *users) editLocked(name string, to func(*user)) error {
	if u.store == nil {
		return errors.New("login: users cannot be changed without a store")
	}
	x := u.get(name)
	// Readers use the old map without a lock, so the change is made in a copy.
	x.Credentials = maps.Clone(x.Credentials)
	if x.Credentials == nil {
		x.Credentials = map[string]Credential{}
	}
	to(&x)
	if len(x.Credentials) == 0 {
		if err := u.store.Remove(keyOfUser + name); err != nil {
			return err
		}
	} else {
		value, err := json.Marshal(x)
		if err != nil {
			return err
		}
		if err := u.store.Set(keyOfUser+name, string(value)); err != nil {
			return err
		}
	}
	// Only a change that is durable takes effect.
	u.put(name, x)
	return nil
}

// SetCredential durably sets a user's credential for a SCRAM mechanism, and creates the user if necessary. As in Kafka,
// open connections are unaffected, because passwords are checked only during authentication.
func (s *Service) SetCredential(name, mechanism string, c Credential) error {
	return s.users.edit(name, func(u *user) { u.Credentials[mechanism] = c })
}

// RemoveCredential durably removes a credential. Removing the last one deletes the user, including any super user
// status. As in Kafka, open connections are not closed.
func (s *Service) RemoveCredential(name, mechanism string) error {
	return s.users.edit(name, func(u *user) { delete(u.Credentials, mechanism) })
}

// Iterations returns a user's SCRAM iteration counts by mechanism. The map is empty for an unknown user.
func (s *Service) Iterations(name string) map[string]int {
	out := map[string]int{}
	for mechanism, c := range s.users.get(name).Credentials {
		out[mechanism] = c.Iterations
	}
	return out
}

// Users returns all user names, sorted.
func (s *Service) Users() []string {
	s.users.mu.RLock()
	defer s.users.mu.RUnlock()
	return slices.Sorted(maps.Keys(s.users.mu.by))
}

// Bootstrap creates a super user if no user exists yet. The user can authenticate with every password-based mechanism.
func (s *Service) Bootstrap(name, password string) (created bool, err error) {
	if name == "" || password == "" {
		return false, errors.New("login: the first user needs a name and a password")
	}
	// The lock covers the check too, so that no user can be created between the check and the write.
	s.users.change.Lock()
	defer s.users.change.Unlock()
	if len(s.Users()) > 0 {
		return false, nil
	}
	credentials := map[string]Credential{}
	for _, mechanism := range []string{ScramSHA256, ScramSHA512} {
		salt := make([]byte, saltBytesDefault)
		_, _ = rand.Read(salt) // never fails
		key, err := s.derive(mechanism, password, salt, IterationsDefault)
		if err != nil {
			return false, err
		}
		credentials[mechanism] = NewCredential(mechanism, key, salt, IterationsDefault)
	}
	err = s.users.editLocked(name, func(u *user) {
		u.Super = true
		u.Credentials = credentials
	})
	return err == nil, err
}

// IsSuperUser reports whether the named user is a stored super user.
func (s *Service) IsSuperUser(name string) bool { return s.users.get(name).Super }

// SuperUsers returns the principals of the stored super users, which may do everything regardless of ACLs.
func (s *Service) SuperUsers() []string {
	s.users.mu.RLock()
	defer s.users.mu.RUnlock()
	var out []string
	for name, u := range s.users.mu.by {
		if u.Super {
			out = append(out, "User:"+name)
		}
	}
	slices.Sort(out)
	return out
}
