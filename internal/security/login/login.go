// Package login authenticates clients. It implements the server side of SASL, and manages users and their credentials,
// which it persists in a Store. It is independent of connections and requests.
//
// Neither a response nor its timing reveals whether a user exists. An unknown user gets a stable fake salt, and a wrong
// password costs the same work for every name.
package login

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"runtime"
	"slices"
	"time"
)

// The names of the supported SASL mechanisms.
const (
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	Plain       = "PLAIN"
	OAuthBearer = "OAUTHBEARER"
)

// Store is a durable key-value store for users. Its values are secret.
type Store interface {
	Entries() map[string]string
	Set(key, value string) error // the entry is durable when Set returns
	Remove(key string) error
}

// OAuth configures the validation of OAUTHBEARER tokens.
type OAuth struct {
	JWKS      string        // URL of the issuer's key set: https://... or file:///...
	Refresh   time.Duration // interval between reloads of the key set
	Audiences []string      // a token needs one of these audiences; if empty, it must have none
	Issuer    string        // required issuer; empty accepts any
	Skew      time.Duration // allowed clock skew between the issuer and the broker
	UserClaim string        // claim that holds the user name; empty means "sub"

	AnyAudience bool // if Audiences is empty, a token may have any audience
}

// Listener configures authentication for one listener.
type Listener struct {
	Mechanisms []string          // enabled SASL mechanisms, in configured order
	Passwords  map[string]string // static PLAIN users, in addition to those in the Store
	OAuth      OAuth
	LoginMax   map[string]time.Duration // session lifetime by mechanism; 0 means unlimited
}

// Options configure a Service.
type Options struct {
	// Copied is set if other services authenticate clients with copies of Store. They need a common secret in it.
	Copied bool
	// Store holds the users. If it is nil, the service starts without users, and only Update can change them.
	Store       Store
	Listeners   map[string]Listener // the SASL listeners by name; if empty, the service only manages users
	FailedDelay time.Duration       // delay of the response to a failed authentication
	Logger      *slog.Logger
}

// Service authenticates clients and manages users. It is safe for concurrent use.
type Service struct {
	options Options
	users   *users
	tokens  map[string]*tokenValidator // by listener
	keySets map[keySource]*keySet
	// checks limits concurrent password checks to half of the CPUs, which leaves the rest for authenticated clients.
	// Each check costs milliseconds of CPU time, and any client that reaches a listener can trigger one.
	checks *fairSemaphore
	// derive is saltPassword, unless a test replaces it.
	derive func(mechanism, password string, salt []byte, iterations int) ([]byte, error)
}

// Identity describes an authenticated client.
type Identity struct {
	Principal string        // TYPE:NAME
	Expires   time.Time     // when the session expires; zero means never
	Lifetime  time.Duration // time until Expires; 0 if there is no expiry, or if the token has just expired
	// TokenExpires is set only by LogInWithToken. The session may expire earlier, and can then be renewed.
	TokenExpires time.Time
}

// Refusal describes why authentication failed. It contains no secrets.
type Refusal struct {
	User          string // user name that the client sent, if any; untrusted text
	Reason        string // explanation for the broker's log
	ClientMessage string // explanation for the client; if empty, a generic message is sent
	// Temporary is set if the credentials could not be checked. The client must not receive an authentication error
	// then, because most clients never retry after one.
	Temporary bool
}

// New returns a service with the users in o.Store. If OAUTHBEARER is enabled, it loads the issuer's keys and keeps
// refreshing them in the background.
func New(o Options) (*Service, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	u, err := loadUsers(o.Store, len(o.Listeners) > 0 || o.Copied)
	if err != nil {
		return nil, err
	}
	s := &Service{
		options: o,
		users:   u,
		tokens:  map[string]*tokenValidator{},
		keySets: map[keySource]*keySet{},
		checks:  newFairSemaphore(max(runtime.GOMAXPROCS(0)/2, 1)),
		derive:  saltPassword,
	}
	for name, l := range o.Listeners {
		if err := s.add(name, l); err != nil {
			// Earlier listeners may have started to refresh their keys.
			s.Close()
			return nil, fmt.Errorf("login: listener %s: %w", name, err)
		}
	}
	return s, nil
}

func (s *Service) add(name string, l Listener) error {
	if len(l.Mechanisms) == 0 {
		return errors.New("no SASL mechanism is enabled; set sasl.enabled.mechanisms")
	}
	for _, m := range l.Mechanisms {
		if !slices.Contains([]string{ScramSHA256, ScramSHA512, Plain, OAuthBearer}, m) {
			return fmt.Errorf("unknown mechanism %q", m)
		}
	}
	if !slices.Contains(l.Mechanisms, OAuthBearer) {
		return nil
	}
	from := keySource{l.OAuth.JWKS, l.OAuth.Refresh}
	// Listeners with the same source share one key set, and its reloads.
	if s.keySets[from] == nil {
		k, err := newKeySet(from, keyClient(), s.options.Logger)
		if err != nil {
			return err
		}
		s.keySets[from] = k
	}
	s.tokens[name] = &tokenValidator{options: l.OAuth, keys: s.keySets[from]}
	return nil
}

// Close stops the background goroutines.
func (s *Service) Close() {
	for _, k := range s.keySets {
		k.close()
	}
}

// FailedDelay returns how long the response to a failed authentication is delayed.
func (s *Service) FailedDelay() time.Duration { return s.options.FailedDelay }

// Mechanisms returns the SASL mechanisms of a listener, or nil if it does not use SASL.
func (s *Service) Mechanisms(listener string) []string {
	return s.options.Listeners[listener].Mechanisms
}

// Exchange is a SASL exchange in progress. It is not safe for concurrent use.
type Exchange struct {
	machine  machine
	tokenMax int // maximum size of one client message, in bytes
	loginMax time.Duration
}

// machine is the server side of a SASL mechanism. step takes a client message and returns the response, plus the user
// once authentication succeeds. It is not called again after a failure.
type machine interface {
	step(ctx context.Context, token string) (response string, who *subject, refused *Refusal)
}

// subject is an authenticated user. until is the expiry time of the credential, or zero if it does not expire.
type subject struct {
	name  string
	until time.Time
}

// Begin starts a SASL exchange with the client at the given address. It returns nil if the mechanism is not enabled on
// the listener.
func (s *Service) Begin(listener, mechanism string, from netip.Addr) *Exchange {
	l := s.options.Listeners[listener]
	if !slices.Contains(l.Mechanisms, mechanism) {
		return nil
	}
	x := &Exchange{loginMax: l.LoginMax[mechanism], tokenMax: passwordTokenBytesMax}
	switch mechanism {
	case Plain:
		x.machine = &plain{service: s, listener: listener, from: from}
	case OAuthBearer:
		x.machine = &bearer{tokens: s.tokens[listener]}
		x.tokenMax = tokenBytesMax
	default:
		x.machine = &scram{users: s.users, mechanism: mechanism}
	}
	return x
}

const (
	// tokenBytesMax limits the size of an OAUTHBEARER message. A token with many claims takes a few KiB.
	tokenBytesMax = 64 << 10
	// passwordTokenBytesMax limits the size of a PLAIN or SCRAM message. SCRAM keeps the first message in memory until
	// the client continues, which it may never do.
	passwordTokenBytesMax = 4 << 10
)

// Step processes one client message and returns the response. The Identity is nil until authentication succeeds. A
// Refusal terminates the exchange. If a response accompanies the Refusal, it must be sent, and the client sends one
// more message before it treats the exchange as failed (RFC 7628).
func (x *Exchange) Step(ctx context.Context, token []byte) (response []byte, who *Identity, refused *Refusal) {
	if len(token) > x.tokenMax {
		return nil, nil, &Refusal{
			Reason: fmt.Sprintf("the SASL message has %d bytes; the limit is %d", len(token), x.tokenMax),
		}
	}
	text, subject, refused := x.machine.step(ctx, string(token))
	if subject != nil {
		who = x.identity(subject, time.Now())
	}
	if text != "" || refused == nil {
		response = []byte(text)
	}
	return response, who, refused
}

// identity returns the Identity for s. The session expires with the credential or after the configured lifetime,
// whichever comes first.
func (x *Exchange) identity(s *subject, now time.Time) *Identity {
	who := &Identity{Principal: "User:" + s.name}
	if x.loginMax <= 0 && s.until.IsZero() {
		return who
	}
	who.Lifetime = x.loginMax
	if left := s.until.Sub(now); !s.until.IsZero() && (x.loginMax <= 0 || left < x.loginMax) {
		who.Lifetime = max(left, 0)
	}
	who.Expires = now.Add(who.Lifetime) // unlike s.until, this uses the monotonic clock, which does not jump
	return who
}
