package console

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/security/audit"
	"ottla/internal/security/login"
)

// TokenLogin describes how the tokens of visitors are passed on to a cluster.
type TokenLogin struct {
	// Connect returns client options that authenticate with the token by SASL, and with nothing else.
	Connect   func(token string) []kgo.Opt
	UserClaim string // the claim with the name for pages and the audit trail
	Trail     *audit.Trail
}

// tokenTeam authenticates visitors by logging in to the cluster with their tokens.
type tokenTeam struct {
	TokenLogin
	logIn func(context.Context, []kgo.Opt) error
	// A token cannot be guessed, so a failure does not keep its slot, and the slots are not those of passwords.
	logins *slots
}

// ClusterTokenLogin returns a function for Options.User that admits a visitor only if the cluster accepts their token.
// It calls otherwise for a request without a token. If otherwise is nil, it rejects such a request.
func ClusterTokenLogin(
	l TokenLogin, otherwise func(*http.Request, Credentials) (User, error),
) func(*http.Request, Credentials) (User, error) {
	t := &tokenTeam{TokenLogin: l, logIn: pingCluster, logins: newSlots("logins", true, loginsMax, userLoginsMax)}
	return func(r *http.Request, c Credentials) (User, error) {
		switch {
		case c.Token != "":
			return t.user(r, c.Token)
		case otherwise != nil:
			return otherwise(r, c)
		}
		return User{}, ErrRejected
	}
}

func (t *tokenTeam) user(r *http.Request, token string) (User, error) {
	u, err := claimedUser(token, t.UserClaim)
	if err != nil {
		t.auditFailure(r, err.Error(), false)
		return User{}, ErrRejected
	}
	u.Connect = t.Connect(token)
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	// The key is not the name, because a forged token could then take the slots of the user whom it names.
	key := sha256.Sum256([]byte(token))
	err = t.logins.run(ctx, string(key[:]), func() error { return t.logIn(ctx, u.Connect) })
	if err == nil {
		return u, nil
	}
	rejected := errors.Is(err, kerr.SaslAuthenticationFailed)
	if r.Context().Err() == nil { // A browser that leaves a page cancels its requests.
		t.auditFailure(r, withoutToken(err.Error(), token), !rejected)
	}
	if rejected {
		return User{}, ErrRejected
	}
	return User{}, errUnchecked
}

func (t *tokenTeam) auditFailure(r *http.Request, reason string, unchecked bool) {
	t.Trail.Login(audit.LoginConsole, audit.Login{
		Actor:     actorOf(r),
		Mechanism: login.OAuthBearer,
		Listener:  auditListener,
		More:      func() []slog.Attr { return ForwardedFor(r) },
		Failed:    true,
		Unchecked: unchecked,
		Reason:    reason,
	})
}

// expiryMargin is how long before its expiry a token is no longer used. In the last second of a session, the client
// reauthenticates for each request, which a broker rejects with an error that would hide the cause.
const expiryMargin = 2 * time.Second

// signatures lists the algorithms of the tokens that are passed on. It lacks "none", because a cluster that accepts an
// unsigned token, as Kafka does by default, has authenticated no one.
var signatures = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512,
	jose.EdDSA, jose.HS256, jose.HS384, jose.HS512,
}

// renewedClaims lists the claims that differ between two tokens of one user. The last three are those of Entra ID.
var renewedClaims = strings.Fields("exp iat nbf jti nonce auth_time at_hash c_hash sid session_state uti aio rh")

// claimedUser returns the user that a token describes. It verifies nothing, so the result is true only after the
// cluster has accepted the token.
func claimedUser(token, userClaim string) (User, error) {
	var standard jwt.Claims
	var all map[string]json.RawMessage
	parsed, err := jwt.ParseSigned(token, signatures)
	if err != nil || parsed.UnsafeClaimsWithoutVerification(&standard, &all) != nil {
		return User{}, errors.New("the token is not a signed JWT") // The parser's error may quote the token.
	}
	if err := login.CheckTokenType(parsed.Headers[0]); err != nil { // The cluster may not check the type.
		return User{}, err
	}
	if standard.Expiry == nil {
		return User{}, errors.New("the token lacks an expiry time (exp)")
	}
	u := User{Expires: standard.Expiry.Time().Add(-expiryMargin)}
	if u.hasExpired() {
		return User{}, fmt.Errorf("the token is valid only until %s", standard.Expiry.Time().UTC().Format(time.RFC3339))
	}
	if err := json.Unmarshal(all[userClaim], &u.Name); err != nil || u.Name == "" {
		return User{}, fmt.Errorf("the claim %q contains no user name; choose another with --user-claim", userClaim)
	}
	// The console cannot know from which claims the cluster derives the principal, so all of them identify the owner of
	// kept results.
	for _, claim := range renewedClaims {
		delete(all, claim)
	}
	text, err := json.Marshal(all)
	u.claims = fmt.Sprintf("%x", sha256.Sum256(text))
	return u, err
}
