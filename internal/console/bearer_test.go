package console_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/client/connection"
	"ottla/internal/console"
	"ottla/internal/security/audit"
)

var issuerKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

// tokenOf returns a valid token of the user, in which the given pairs replace claims.
func tokenOf(user string, pairs ...any) string { return typedToken("JWT", user, pairs...) }

func typedToken(kind, user string, pairs ...any) string {
	now := time.Now().Unix()
	claims := map[string]any{"iss": "provider", "aud": "kafka", "sub": user, "email": user, "iat": now - 60, "exp": now + 3600}
	for i := 0; i < len(pairs); i += 2 {
		claims[pairs[i].(string)] = pairs[i+1]
	}
	payload, _ := json.Marshal(claims)
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"EdDSA","kid":"1","typ":"`+kind+`"}`)) + "." + encode(payload)
	return text + "." + encode(ed25519.Sign(issuerKey, []byte(text)))
}

// tokenSite starts a broker whose second listener takes tokens, and names their users by the claim email. The user olga
// may do everything, and ann may read the topic orders.
func tokenSite(t *testing.T, set ...string) *site {
	keys := filepath.Join(t.TempDir(), "keys")
	public := base64.RawURLEncoding.EncodeToString(issuerKey.Public().(ed25519.PublicKey))
	if err := os.WriteFile(keys, fmt.Appendf(nil, `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"1","x":%q}]}`, public), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newSite(t, append([]string{
		"listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url=file://" + keys,
		"sasl.oauthbearer.expected.issuer=provider", "sasl.oauthbearer.expected.audience=kafka", "sasl.oauthbearer.sub.claim.name=email",
		"authorizer.class.name=kafka.security.authorizer.AclAuthorizer", "super.users=User:olga;User:ANONYMOUS", "console.sign.out.url=/out",
	}, set...)...)
	s.topic("orders", 1)
	s.topic("salaries", 1, &kgo.Record{Value: []byte("much")})
	_, err := s.admin.CreateACLs(t.Context(), kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:ann").Topics("orders").Operations(kadm.OpRead))
	s.must(err)
	return s
}

// passingOn starts a console that passes tokens on to the listener at address.
func passingOn(t *testing.T, address string, trail *audit.Trail, mechanism func(string) sasl.Mechanism) *site {
	login := console.TokenLogin{UserClaim: "sub", Trail: trail, Connect: func(token string) []kgo.Opt {
		return []kgo.Opt{kgo.SeedBrokers(address), kgo.SASL(mechanism(token))}
	}}
	c := console.New(console.Options{
		Bootstrap: []string{address}, Writable: true, TakesTokens: true, OnlyTokens: true, SignOutURL: "/out", Audit: trail,
		User: console.ClusterTokenLogin(login, nil),
	})
	server := httptest.NewServer(c)
	t.Cleanup(c.Close)
	t.Cleanup(server.Close)
	return &site{t: t, url: server.URL, console: c}
}

// bearing returns the site for a visitor with a token, and with pairs of other headers.
func (s *site) bearing(token string, pairs ...string) *site {
	visit := *s
	visit.headers = map[string]string{"Authorization": "Bearer " + token}
	for i := 0; i < len(pairs); i += 2 {
		visit.headers[pairs[i]] = pairs[i+1]
	}
	return &visit
}

func bothConsoles(t *testing.T, check func(*site)) {
	t.Parallel()
	own := tokenSite(t)
	for name, s := range map[string]*site{"broker": own, "shared": passingOn(t, own.node.Addrs()[1], nil, connection.WithToken)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			visit := *s
			visit.t = t
			check(&visit)
		})
	}
}

func TestTokensAreVerifiedAsByTheListener(t *testing.T) {
	bothConsoles(t, func(s *site) {
		ann, olga := tokenOf("ann"), tokenOf("olga")
		s.bearing(olga).get("/topics", "olga", "salaries", "Sign out")
		s.bearing(ann, "X-Forwarded-User", "olga", "X-Forwarded-Email", "olga").get("/topics", "orders", "not salaries", "not olga")
		s.bearing(tokenOf("olga", "email", "ann")).get("/topics", "orders", "not salaries")
		s.bearing("", "X-Forwarded-User", "olga").want(http.StatusUnauthorized, "/topics", nil, "takes no passwords", "not Password")
		for _, wrong := range []string{
			tokenOf("olga", "iss", "other"), tokenOf("olga", "aud", "console"), tokenOf("olga", "exp", nil), "opaque",
			tokenOf("olga", "exp", time.Now().Unix()-1), // within the listener's clock skew
			olga[:strings.LastIndex(olga, ".")] + ann[strings.LastIndex(ann, "."):],
			"eyJhbGciOiJub25lIn0." + strings.Split(olga, ".")[1] + ".", // unsigned
		} {
			s.bearing(wrong).want(http.StatusUnauthorized, "/topics", nil, "Sign in again", "not "+wrong)
		}
		s.bearing(olga, "Sec-Fetch-Site", "same-site").want(http.StatusForbidden, "/topics", form("name", "forged"), "Cross-site")
		// A token must not become a session, which would outlive it.
		s.bearing(olga).want(http.StatusUnauthorized, "/signin", form("name", "olga", "password", olga))
	})
}

func TestLogoutTokenIsNoLogin(t *testing.T) {
	t.Parallel()
	own := tokenSite(t)
	// This console logs in with a good token, so it stands for one whose cluster does not check the type.
	lenient := passingOn(t, own.node.Addrs()[1], nil, func(string) sasl.Mechanism {
		return connection.WithToken(tokenOf("olga"))
	})
	for _, s := range []*site{own, lenient} {
		s.bearing(typedToken("at+jwt", "olga")).get("/topics", "salaries")
		for _, kind := range []string{"logout+jwt", "Logout+JWT", "Application/logout+jwt"} {
			s.bearing(typedToken(kind, "olga")).want(http.StatusUnauthorized, "/topics", nil, "not salaries")
		}
	}
}

// The sizes are those of a person with several hundred groups, which the proxy sends in three headers.
func TestHeadersOfAPersonWithManyGroups(t *testing.T) {
	t.Parallel()
	s := tokenSite(t)
	groups := strings.Repeat("g", 20<<10)
	visit := func(cookieBytes int) *site {
		cookie := "_oauth2_proxy=" + strings.Repeat("c", cookieBytes)
		return s.bearing(tokenOf("ann", "groups", groups), "X-Forwarded-Groups", groups, "Cookie", cookie)
	}
	visit(75<<10).get("/topics", "orders", "not salaries")
	visit(85<<10).want(http.StatusRequestHeaderFieldsTooLarge, "/topics", nil, "limit is 128 KiB", "fewer groups")
}

func TestWorkEndsWithTheToken(t *testing.T) {
	bothConsoles(t, func(s *site) {
		const live = "/messages/stream?topic=orders&from=live"
		ends := func(view *http.Response, reason string) {
			if text, _ := io.ReadAll(view.Body); !strings.Contains(string(text), reason) {
				s.t.Errorf("the live view ends with %s", text)
			}
		}
		s.bearing(tokenOf("olga")).want(http.StatusOK, "/investigate", form())
		expiring := s.bearing(tokenOf("olga", "exp", time.Now().Unix()+6)).open(s.t.Context(), live, nil)
		defer expiring.Body.Close()
		leaving := s.bearing(tokenOf("ann", "jti", "older")).open(s.t.Context(), live, nil)
		defer leaving.Body.Close()
		s.bearing(tokenOf("ann")).want(http.StatusOK, "/signout", form(), "continue to sign out")
		ends(leaving, "You are signed out.")
		ends(expiring, "Your token has expired.")
		s.bearing(tokenOf("olga", "jti", "renewed")).await("/producers", "How certain this is")
		// The cluster takes this token for another user, although it has the same subject.
		s.bearing(tokenOf("olga", "email", "ann")).get("/producers", "not How certain this is")
	})
}

func TestTokensNeedAProtectedConnection(t *testing.T) {
	for _, c := range []struct {
		from, url     string
		proxy, passes bool
	}{
		{"192.0.2.1:1", "http://localhost/", false, false}, {"192.0.2.1:1", "http://localhost/", true, true},
		{"192.0.2.1:1", "https://localhost/", false, true}, {"[::1]:1", "http://localhost/", false, true},
	} {
		passed := false
		pages := console.New(console.Options{Bootstrap: []string{"b"}, TakesTokens: true, BehindTLSProxy: c.proxy,
			User: func(_ *http.Request, given console.Credentials) (console.User, error) {
				passed = given.Token == "secret"
				return console.User{}, console.ErrRejected
			}})
		r, w := httptest.NewRequest(http.MethodGet, c.url, nil), httptest.NewRecorder()
		r.RemoteAddr = c.from
		r.Header = http.Header{"Authorization": {"bearer secret"}, "X-Forwarded-Proto": {"https"}, "X-Forwarded-For": {"127.0.0.1"}}
		pages.ServeHTTP(w, r)
		pages.Close()
		if passed != c.passes || strings.Contains(w.Body.String(), "without TLS") == c.passes {
			t.Errorf("%+v: passed on: %t, status %d", c, passed, w.Code)
		}
	}
}

// quoting is a login whose error repeats the token, as that of another cluster may.
type quoting string

func (quoting) Name() string { return "OAUTHBEARER" }

func (q quoting) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	return nil, nil, fmt.Errorf("bad token %s", string(q))
}

func TestOnlyAnAcceptedTokenAdmits(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	trail := audit.New(slog.NewTextHandler(&log, nil))
	at, token := tokenSite(t).node.Addrs(), tokenOf("olga")
	passingOn(t, at[0], nil, connection.WithToken).bearing(token).want(http.StatusServiceUnavailable, "/topics", nil, "not salaries")
	quoted := passingOn(t, at[1], trail, func(token string) sasl.Mechanism { return quoting(token) })
	quoted.bearing(token).want(http.StatusServiceUnavailable, "/topics", nil, "not "+token)
	trail.Close()
	if text := log.String(); !strings.Contains(text, "bad token [token]") || strings.Contains(text, token) {
		t.Errorf("log: %s", text)
	}
}

func TestNamesInMetricsNeedDescribeOnTheCluster(t *testing.T) {
	t.Parallel()
	const name, withheld = `topic="salaries"`, "ottla_metrics_names_withheld 1"
	tokenSite(t).get("/metrics", name, "not "+withheld)

	s := tokenSite(t, "metrics.names.authorize=true")
	s.get("/metrics", withheld, "not "+name, "ottla_log_offline") // although User:ANONYMOUS is a super user
	s.bearing(tokenOf("ann")).get("/metrics", withheld, "not "+name)
	s.bearing(tokenOf("olga", "aud", "other")).want(http.StatusUnauthorized, "/metrics", nil)
	_, err := s.admin.CreateACLs(t.Context(), kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:ann").Clusters().Operations(kadm.OpDescribe))
	s.must(err)
	s.bearing(tokenOf("ann")).get("/metrics", name, "not "+withheld)
}
