package login

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	plainclient "github.com/twmb/franz-go/pkg/sasl/plain"
	scramclient "github.com/twmb/franz-go/pkg/sasl/scram"
)

// memory is an in-memory Store.
type memory struct {
	sync.Mutex
	entries map[string]string
	broken  error
}

func (m *memory) Entries() map[string]string {
	m.Lock()
	defer m.Unlock()
	return maps.Clone(m.entries)
}

func (m *memory) Set(key, value string) error {
	m.Lock()
	defer m.Unlock()
	if m.broken == nil {
		m.entries[key] = value
	}
	return m.broken
}

func (m *memory) Remove(key string) error {
	m.Lock()
	defer m.Unlock()
	if m.broken == nil {
		delete(m.entries, key)
	}
	return m.broken
}

func newMemory() *memory { return &memory{entries: map[string]string{}} }

var testAddress = netip.MustParseAddr("192.0.2.1")

const (
	testListener = "SASL"
	aliceSecret  = "alice's secret"
)

// newTestService returns a service with one listener that has all password-based mechanisms and the static user bob.
func newTestService(tb testing.TB, store Store) *Service {
	tb.Helper()
	s, err := New(Options{Store: store, Listeners: map[string]Listener{
		testListener: {Mechanisms: []string{ScramSHA256, ScramSHA512, Plain}, Passwords: map[string]string{"bob": "bob's secret"}},
	}})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(s.Close)
	return s
}

// addUser sets a user's password in the way that admin clients do.
func addUser(tb testing.TB, s *Service, name, mechanism, password string, salt []byte, iterations int) {
	tb.Helper()
	key, err := saltPassword(mechanism, password, salt, iterations)
	if err != nil {
		tb.Fatal(err)
	}
	if err := s.SetCredential(name, mechanism, NewCredential(mechanism, key, salt, iterations)); err != nil {
		tb.Fatal(err)
	}
}

// logIn runs a SASL exchange between client and s until it succeeds or fails.
func logIn(tb testing.TB, s *Service, client sasl.Mechanism) (who *Identity, refused *Refusal, err error) {
	tb.Helper()
	x := s.Begin(testListener, client.Name(), testAddress)
	if x == nil {
		tb.Fatalf("no %s", client.Name())
	}
	session, token, err := client.Authenticate(tb.Context(), "host")
	for done := false; !done; {
		if err != nil {
			return nil, nil, err
		}
		var response []byte
		if response, who, refused = x.Step(tb.Context(), token); refused != nil {
			return nil, refused, nil
		}
		done, token, err = session.Challenge(response)
	}
	return who, nil, err
}

func TestPasswords(t *testing.T) {
	s := newTestService(t, newMemory())
	secrets := map[string]string{"alice": aliceSecret, "a,b=c": "=2C,", "größe": "geheim ß", "two\nlines": "x"}
	for name, secret := range secrets {
		addUser(t, s, name, ScramSHA256, secret, []byte("salt"), 4096)
		addUser(t, s, name, ScramSHA512, secret, []byte("pepper"), 5000)
	}
	secrets["bob"] = "bob's secret"
	for name, secret := range secrets {
		clients := []sasl.Mechanism{plainclient.Auth{User: name, Pass: secret}.AsMechanism(), plainclient.Auth{Zid: name, User: name, Pass: secret}.AsMechanism()}
		wrong := []sasl.Mechanism{plainclient.Auth{User: name, Pass: secret + "x"}.AsMechanism(), plainclient.Auth{Zid: "other", User: name, Pass: secret}.AsMechanism()}
		if name != "bob" {
			good, bad := scramclient.Auth{User: name, Pass: secret}, scramclient.Auth{User: name, Pass: "x" + secret}
			as, other := scramclient.Auth{User: name, Pass: secret, Zid: name}, scramclient.Auth{User: name, Pass: secret, Zid: "other"}
			clients = append(clients, good.AsSha256Mechanism(), good.AsSha512Mechanism(), as.AsSha256Mechanism())
			wrong = append(wrong, bad.AsSha256Mechanism(), bad.AsSha512Mechanism(), other.AsSha256Mechanism(), scramclient.Auth{User: name, Pass: secret, IsToken: true}.AsSha256Mechanism())
		}
		for _, c := range clients {
			if who, refused, err := logIn(t, s, c); who == nil || who.Principal != "User:"+name || !who.Expires.IsZero() {
				t.Errorf("%q with %s: %+v, %+v, %v", name, c.Name(), who, refused, err)
			}
		}
		for i, c := range wrong {
			if who, refused, err := logIn(t, s, c); who != nil || refused == nil || refused.User != name || strings.Contains(fmt.Sprint(refused), secret) && len(secret) > 1 {
				t.Errorf("%q, wrong %d with %s: %+v, %+v, %v", name, i, c.Name(), who, refused, err)
			}
		}
	}
	if who, refused, _ := logIn(t, s, scramclient.Auth{User: "bob", Pass: "bob's secret"}.AsSha256Mechanism()); who != nil || refused == nil {
		t.Error("a user of PLAIN logged in with SCRAM")
	}
	for _, x := range []struct {
		name, password string
		right          bool
	}{{"alice", aliceSecret, true}, {"alice", "", false}, {"nobody", "", false}, {"bob", "bob's secret", true}} {
		if refused := s.CheckPassword(t.Context(), testListener, testAddress, x.name, x.password); (refused == nil) != x.right {
			t.Errorf("%+v: %+v", x, refused)
		}
	}
	if s.CheckPassword(t.Context(), "OTHER", testAddress, "bob", "bob's secret") == nil {
		t.Error("a static user was accepted on another listener")
	}
}

// firstOfScram returns the fields of the server's first SCRAM message for a user.
func firstOfScram(t *testing.T, s *Service, mechanism, name string) (nonce, salt, iterations string) {
	t.Helper()
	response, _, refused := s.Begin(testListener, mechanism, testAddress).Step(t.Context(), []byte("n,,n="+name+",r=abc"))
	fields := strings.Split(string(response), ",")
	if refused != nil || len(fields) != 3 {
		t.Fatalf("%s: %q, %+v", name, response, refused)
	}
	return fields[0], fields[1], fields[2]
}

// A SCRAM exchange must not reveal whether a user exists.
func TestUnknownUsersLookLikeOthers(t *testing.T) {
	store := newMemory()
	s := newTestService(t, store)
	for i := range 3 {
		addUser(t, s, fmt.Sprint("user", i), ScramSHA256, "x", []byte("1f8ufp0yh5tw1sa1p2jd0ndk5e"), 8192)
		addUser(t, s, fmt.Sprint("user", i), ScramSHA512, "x", []byte("\x01\xff34567890123456789012"), 4096)
	}
	for _, mechanism := range []string{ScramSHA256, ScramSHA512} {
		_, salt, iterations := firstOfScram(t, s, mechanism, "nobody")
		_, other, _ := firstOfScram(t, s, mechanism, "nobody2")
		_, known, want := firstOfScram(t, s, mechanism, "user1")
		again := newTestService(t, store)
		if _, same, _ := firstOfScram(t, again, mechanism, "nobody"); same != salt || other == salt || iterations != want {
			t.Errorf("%s: %s and %s after a restart, %s of another, %s; known users have %s, %s", mechanism, salt, same, other, iterations, known, want)
		}
		// Compare the longest of several salts, because their length varies. Kafka's salt is a random number without
		// leading zeros, so one salt in 60 has fewer than 25 digits, whether the user exists or not.
		longest := 0
		for i := range 10 {
			_, invented, _ := firstOfScram(t, s, mechanism, fmt.Sprint("nobody", i))
			longest = max(longest, len(invented))
		}
		if longest != len(known) {
			t.Errorf("%s: unknown users have salts of up to %d characters, known ones of %d", mechanism, longest, len(known))
		}
	}
	told := map[string]bool{}
	for _, name := range []string{"user1", "nobody"} {
		for _, c := range []sasl.Mechanism{scramclient.Auth{User: name, Pass: "wrong"}.AsSha256Mechanism(), scramclient.Auth{User: name, Pass: "wrong"}.AsSha512Mechanism()} {
			_, refused, err := logIn(t, s, c)
			if refused == nil {
				t.Fatal(err)
			}
			told[refused.ClientMessage] = true
		}
	}
	if len(told) != 1 {
		t.Errorf("clients get different messages: %v", told)
	}
}

// A wrong password costs the same number of iterations for every user name.
func TestWrongPasswordsCostTheSame(t *testing.T) {
	s := newTestService(t, newMemory())
	addUser(t, s, "few", ScramSHA256, "x", []byte("salt"), 4096)
	addUser(t, s, "many", ScramSHA256, "x", []byte("salt"), 9000)
	addUser(t, s, "other", ScramSHA512, "x", []byte("salt"), 5000)
	cost := map[string]int{}
	s.derive = func(mechanism, _ string, _ []byte, iterations int) ([]byte, error) {
		cost[mechanism] += iterations
		return nil, nil
	}
	for _, name := range []string{"few", "many", "other", "bob", "nobody"} {
		clear(cost)
		if _, refused, err := logIn(t, s, plainclient.Auth{User: name, Pass: "wrong"}.AsMechanism()); refused == nil || refused.ClientMessage != "Authentication failed: Invalid username or password" {
			t.Errorf("%s: %+v, %v", name, refused, err)
		}
		if cost[ScramSHA256] != 9000 || cost[ScramSHA512] != 5000 {
			t.Errorf("%s costs %v", name, cost)
		}
	}
}

// A cancelled password check is reported as a temporary failure, not as a wrong password.
func TestCancelledCheckIsTemporary(t *testing.T) {
	s := newTestService(t, newMemory())
	s.checks = newFairSemaphore(0)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, who, refused := s.Begin(testListener, Plain, testAddress).Step(ctx, []byte("\x00alice\x00x")); who != nil || refused == nil || !refused.Temporary {
		t.Errorf("%+v, %+v", who, refused)
	}
}

// TestKnownPasswordsDoNotWait checks that a previously verified password is accepted while all check slots are busy,
// until the password changes.
func TestKnownPasswordsDoNotWait(t *testing.T) {
	s := newTestService(t, newMemory())
	addUser(t, s, "alice", ScramSHA256, aliceSecret, []byte("salt"), 4096)
	addUser(t, s, "carol", ScramSHA256, aliceSecret, []byte("salt"), 4096)
	all := s.checks
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	now := func(name, password string) bool {
		s.checks = newFairSemaphore(0)
		defer func() { s.checks = all }()
		return s.CheckPassword(ctx, testListener, testAddress, name, password) == nil
	}
	slowly := func(name, password string) bool {
		return s.CheckPassword(t.Context(), testListener, testAddress, name, password) == nil
	}
	if now("alice", aliceSecret) || !slowly("alice", aliceSecret) || !now("alice", aliceSecret) {
		t.Error("a password that was right has to wait")
	}
	if slowly("alice", "wrong") || !now("alice", aliceSecret) || now("alice", "wrong") || now("alice", "") || now("carol", aliceSecret) || now("nobody", "") || now("nobody", aliceSecret) {
		t.Error("an unverified password was accepted")
	}
	addUser(t, s, "alice", ScramSHA256, "new", []byte("salt"), 4096)
	if now("alice", aliceSecret) || slowly("alice", aliceSecret) || !slowly("alice", "new") || !now("alice", "new") {
		t.Error("the old password was accepted, or the new one rejected")
	}
	if err := s.RemoveCredential("alice", ScramSHA256); err != nil || now("alice", "new") || slowly("alice", "new") {
		t.Errorf("a deleted user was accepted, %v", err)
	}
}

// TestOldPasswordIsForgotten changes a user's password while the old one is being verified, and checks that the old
// password is not accepted from the cache afterwards.
func TestOldPasswordIsForgotten(t *testing.T) {
	s := newTestService(t, newMemory())
	addUser(t, s, "alice", ScramSHA256, aliceSecret, []byte("salt"), 4096)
	s.derive = func(mechanism, password string, salt []byte, iterations int) ([]byte, error) {
		s.derive = saltPassword
		addUser(t, s, "alice", ScramSHA256, "new", []byte("salt"), 4096)
		return saltPassword(mechanism, password, salt, iterations)
	}
	// This check races with the password change, so either result is valid.
	s.CheckPassword(t.Context(), testListener, testAddress, "alice", aliceSecret)
	if s.CheckPassword(t.Context(), testListener, testAddress, "alice", aliceSecret) == nil {
		t.Error("the old password was accepted")
	}
}

func TestGarbage(t *testing.T) {
	s := newTestService(t, newMemory())
	addUser(t, s, "alice", ScramSHA256, aliceSecret, []byte("salt"), 4096)
	long := strings.Repeat("x", tokenBytesMax+1)
	for mechanism, tokens := range map[string][]string{
		ScramSHA256: {"", "n", "n,", "n,,", "n,,n=alice", "n,,n=alice,", "n,,n=alice,r=", "n,,r=abc,n=alice", "n,,n=,r=abc", "n,,n=al=ice,r=abc", "n,,n=a=2c,r=abc",
			"n,,n=alice,r=a\x00b", "n,,n=alice,r=größe", "y,,n=alice,r=abc", "p=tls-unique,,n=alice,r=abc", "n,alice,n=alice,r=abc", "n,,m=1", "c=biws,r=abc,p=eA==", "\x00alice\x00x", long, "n,,n=" + long,
			"n,,n=alice,r=" + long[:passwordTokenBytesMax]}, // a long nonce, which the server would have to retain

		Plain: {"", "alice", "\x00alice", "\x00alice\x00", "\x00\x00x", "\x00alice\x00" + aliceSecret + "\x00", "\x00\x00\x00\x00", "n,,n=alice,r=abc", long},
	} {
		for _, token := range tokens {
			if response, who, refused := s.Begin(testListener, mechanism, testAddress).Step(t.Context(), []byte(token)); who != nil || refused == nil || response != nil {
				t.Errorf("%s, %.50q: %q, %+v", mechanism, token, response, who)
			}
		}
	}
	for _, token := range []string{"", "p=", ",p=", "c=biws,p=eA==", "c=biws,r=NONCE", "c=biws,r=NONCE,p=", "c=biws,r=NONCE,p=eA==", "c=biws,r=NONCE,p=???", "r=NONCE,c=biws,p=eA==", "c=biws,r=abc,p=eA==", "n,,n=alice,r=abc"} {
		x := s.Begin(testListener, ScramSHA256, testAddress)
		response, _, _ := x.Step(t.Context(), []byte("n,,m=any,n=alice,r=abc,x=y"))
		nonce, _, _ := strings.Cut(strings.TrimPrefix(string(response), "r="), ",")
		if _, who, refused := x.Step(t.Context(), []byte(strings.ReplaceAll(token, "NONCE", nonce))); who != nil || refused == nil || refused.User != "alice" {
			t.Errorf("%q after a good start: %+v, %+v", token, who, refused)
		}
	}
	for _, c := range [][2]string{{testListener, "GSSAPI"}, {testListener, OAuthBearer}, {"PLAINTEXT", Plain}} {
		if s.Begin(c[0], c[1], testAddress) != nil {
			t.Errorf("%v has begun", c)
		}
	}
}

// Failed authentications must not leak memory.
func TestWrongLoginsKeepNoMemory(t *testing.T) {
	s := newTestService(t, newMemory())
	addUser(t, s, "alice", ScramSHA256, aliceSecret, []byte("salt"), 4096)
	s.derive = func(string, string, []byte, int) ([]byte, error) { return []byte("wrong"), nil }
	heap := func() int64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := heap()
	for i := range 5000 {
		name := fmt.Sprint(strings.Repeat("user", 100), i)
		x := s.Begin(testListener, ScramSHA256, testAddress)
		response, _, _ := x.Step(t.Context(), []byte("n,,n="+name+",r=abc"))
		nonce, _, _ := strings.Cut(string(response), ",")
		_, a, _ := x.Step(t.Context(), []byte("c=biws,"+nonce+",p="+strings.Repeat("A", 43)+"="))
		_, b, _ := s.Begin(testListener, Plain, testAddress).Step(t.Context(), []byte("\x00"+name+"\x00guess"))
		if a != nil || b != nil {
			t.Fatal("a guess was right")
		}
	}
	if grown := heap() - before; grown > 1<<20 {
		t.Errorf("%d bytes are left of 10,000 wrong logins", grown)
	}
}

func TestUsersAreDurable(t *testing.T) {
	store := newMemory()
	s := newTestService(t, store)
	if _, err := s.Bootstrap("", "x"); err == nil {
		t.Error("a user without a name")
	}
	for i, want := range []bool{true, false} {
		if made, err := s.Bootstrap("root", "secret"); made != want || err != nil {
			t.Errorf("%d: %v, %v", i, made, err)
		}
	}
	addUser(t, s, "alice", ScramSHA512, aliceSecret, []byte("salt"), 5000)
	for range 2 {
		if got := fmt.Sprint(s.Users(), s.SuperUsers(), s.Iterations("alice"), s.Iterations("nobody"), s.CheckPassword(t.Context(), testListener, testAddress, "root", "secret")); got != "[alice root] [User:root] map[SCRAM-SHA-512:5000] map[] <nil>" {
			t.Errorf("got %s", got)
		}
		s = newTestService(t, store)
	}
	for _, value := range store.Entries() {
		if strings.Contains(value, "secret") {
			t.Error("a password is stored")
		}
	}
	// A super user keeps that status when the password changes. Removing the last password deletes the user, and a new
	// user with the same name is not a super user.
	addUser(t, s, "root", ScramSHA256, "new", []byte("salt"), 4096)
	if err := s.RemoveCredential("root", ScramSHA256); err != nil || len(s.SuperUsers()) != 1 {
		t.Errorf("%v, %v", err, s.SuperUsers())
	}
	if err := s.RemoveCredential("root", ScramSHA512); err != nil || len(s.SuperUsers()) != 0 || len(store.Entries()) != 2 {
		t.Errorf("%v, %v, %d entries", err, s.SuperUsers(), len(store.Entries()))
	}
	addUser(t, s, "root", ScramSHA256, "new", []byte("salt"), 4096)
	if s = newTestService(t, store); len(s.SuperUsers()) != 0 {
		t.Error("a new user of an old name is a super user")
	}
	store.broken = errors.New("disk")
	if err := s.RemoveCredential("alice", ScramSHA512); !errors.Is(err, store.broken) || !slices.Contains(s.Users(), "alice") {
		t.Errorf("%v, %v", err, s.Users())
	}
	for _, asks := range []bool{false, true} { // without a SASL listener, the Store is not written to
		o := Options{Store: &memory{entries: map[string]string{}, broken: store.broken}}
		if asks {
			o.Listeners = map[string]Listener{testListener: {Mechanisms: []string{Plain}}}
		}
		if _, err := New(o); errors.Is(err, store.broken) != asks {
			t.Errorf("logins %v: got %v", asks, err)
		}
	}
	if _, err := New(Options{Store: &memory{entries: map[string]string{"user eve": "secret"}}}); err == nil || !strings.Contains(err.Error(), `"eve"`) || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %v", err)
	}
}

func TestNewRejectsInvalidOptions(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	for name, l := range map[string]Listener{
		"nothing enabled": {}, "Kerberos": {Mechanisms: []string{Plain, "GSSAPI"}}, "tokens without keys": {Mechanisms: []string{OAuthBearer}},
		"plain text": {Mechanisms: []string{OAuthBearer}, OAuth: OAuth{JWKS: server.URL}},
		"a secret":   {Mechanisms: []string{OAuthBearer}, OAuth: OAuth{JWKS: strings.Replace(server.URL, "http://", "ftp://me:hunter2@", 1)}},
		"no file":    {Mechanisms: []string{OAuthBearer}, OAuth: OAuth{JWKS: "file://" + t.TempDir() + "/keys"}},
		"no host":    {Mechanisms: []string{OAuthBearer}, OAuth: OAuth{JWKS: "https:///keys"}},
	} {
		s, err := New(Options{Store: newMemory(), Listeners: map[string]Listener{"EXTERNAL": l}})
		if err == nil || !strings.Contains(err.Error(), "EXTERNAL") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", name, err)
		}
		if s != nil {
			s.Close()
		}
	}
}

func TestSessionExpiry(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		max, token, want time.Duration // a token lifetime of 0 means that there is no token
		ends             bool
	}{
		{0, 0, 0, false}, {time.Hour, 0, time.Hour, true}, {0, time.Minute, time.Minute, true}, {time.Hour, time.Minute, time.Minute, true},
		{time.Second, time.Minute, time.Second, true}, {time.Hour, -time.Second, 0, true}, {0, -time.Second, 0, true},
	} {
		who := subject{name: "alice"}
		if c.token != 0 {
			who.until = now.Add(c.token)
		}
		got := (&Exchange{loginMax: c.max}).identity(&who, now)
		if got.Lifetime != c.want || got.Expires.IsZero() == c.ends || c.ends && !got.Expires.Equal(now.Add(c.want)) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}
