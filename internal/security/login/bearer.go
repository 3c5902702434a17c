package login

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"
)

// bearer implements the server side of OAUTHBEARER (RFC 7628), like Kafka's OAuthBearerSaslServer. The client sends one
// SASL message that contains a signed token. If the token is rejected, the client receives a JSON error, and must
// acknowledge it before the exchange fails.
type bearer struct{ tokens *tokenValidator }

// invalidToken is the error that the client receives for a rejected token. The details go only to the log.
const invalidToken = `{"status":"invalid_token"}`

func (b *bearer) step(_ context.Context, message string) (string, *subject, *Refusal) {
	as, token, err := readBearer(message)
	if err != nil {
		return "", nil, &Refusal{Reason: err.Error()}
	}
	who, err := b.tokens.validate(token, time.Now())
	switch {
	case errors.Is(err, errNoKeys):
		return "", nil, &Refusal{Reason: err.Error(), Temporary: true}
	case err != nil:
		return invalidToken, nil, &Refusal{Reason: "invalid token: " + err.Error(), ClientMessage: invalidToken}
	case as != "" && as != who.name:
		return "", nil, otherIdentity(who.name)
	}
	return "", who, nil
}

// readBearer parses "n,[a=NAME],^Aauth=Bearer TOKEN^A[KEY=VALUE^A...]^A". Keys other than auth are extensions, which
// are ignored.
func readBearer(message string) (as, token string, err error) {
	header, rest, _ := strings.Cut(message, "\x01")
	header, found := strings.CutPrefix(header, "n,")
	as, empty, comma := strings.Cut(header, ",")
	as, good := authorizationID(as)
	pairs, ended := strings.CutSuffix(rest, "\x01\x01")
	validHeader := found && comma && empty == "" && good
	if !validHeader || !ended {
		return "", "", errors.New("malformed OAUTHBEARER message")
	}
	for _, pair := range strings.Split(pairs, "\x01") {
		key, value, found := strings.Cut(pair, "=")
		validKey := key != "" && !strings.ContainsFunc(key, notLetter)
		validValue := value != "" && !strings.ContainsFunc(value, notVisible)
		if !found || !validKey || !validValue {
			return "", "", errors.New("the OAUTHBEARER message contains an invalid extension")
		}
		if key == "auth" {
			scheme, t, _ := strings.Cut(value, " ")
			token = strings.TrimLeft(t, " ")
			if !strings.EqualFold(scheme, "bearer") {
				token = ""
			}
		}
	}
	if token == "" {
		return "", "", errors.New("the OAUTHBEARER message contains no bearer token")
	}
	return as, token, nil
}

func notLetter(r rune) bool { return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') }

func notVisible(r rune) bool { return (r < ' ' || r > '~') && !strings.ContainsRune("\t\r\n", r) }

// algorithms lists the accepted signature algorithms. All use public keys, because with a shared secret any party that
// can verify a token could also forge one.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384,
	jose.ES512, jose.EdDSA,
}

// tokenValidator validates signed tokens, like Kafka's BrokerJwtValidator.
type tokenValidator struct {
	options OAuth
	keys    *keySet
}

func (t *tokenValidator) validate(token string, now time.Time) (*subject, error) {
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil {
		return nil, err
	}
	if err := CheckTokenType(signed.Signatures[0].Header); err != nil { // The compact form has exactly one signature.
		return nil, err
	}
	payload, err := t.keys.verify(signed)
	if err != nil {
		return nil, err
	}
	// The claims are decoded twice, because the user's name can be in one that jwt.Claims lacks.
	var claims jwt.Claims
	var all map[string]any
	if err := errors.Join(json.Unmarshal(payload, &claims), json.Unmarshal(payload, &all)); err != nil {
		return nil, fmt.Errorf("failed to parse the token's claims: %w", err)
	}
	if err := t.check(&claims, now); err != nil {
		return nil, err
	}
	claim := t.options.UserClaim
	if claim == "" {
		claim = "sub"
	}
	name, _ := all[claim].(string)
	name = strings.TrimFunc(name, func(r rune) bool { return r <= ' ' })
	if name == "" {
		return nil, fmt.Errorf("the claim %q contains no user name", claim)
	}
	return &subject{name: name, until: claims.Expiry.Time()}, nil
}

// CheckTokenType rejects the token by which an OpenID provider announces a sign-out. It has the signature, issuer,
// audience and subject of an ID token, so only its type shows that it is no login.
func CheckTokenType(h jose.Header) error {
	kind, _ := h.ExtraHeaders[jose.HeaderType].(string)
	// The type is a media type, which ignores case, and whose prefix is optional (RFC 7515, section 4.1.9).
	if strings.TrimPrefix(strings.ToLower(kind), "application/") == "logout+jwt" {
		return errors.New("the token has the type logout+jwt, which is not valid for a login")
	}
	return nil
}

func (t *tokenValidator) check(c *jwt.Claims, now time.Time) error {
	switch {
	case c.Expiry == nil || c.IssuedAt == nil:
		return errors.New("the token lacks an issue time (iat) or an expiry time (exp)")
	case !now.Add(-t.options.Skew).Before(c.Expiry.Time()):
		return fmt.Errorf("the token expired at %s", text(c.Expiry))
	case c.NotBefore != nil && now.Add(t.options.Skew).Before(c.NotBefore.Time()):
		return fmt.Errorf("the token is not valid before %s", text(c.NotBefore))
	case *c.Expiry < *c.IssuedAt || (c.NotBefore != nil && *c.Expiry < *c.NotBefore):
		return errors.New("the token expires before it becomes valid")
	case t.options.Issuer != "" && c.Issuer != t.options.Issuer:
		return fmt.Errorf("the token's issuer is %q, want %q", c.Issuer, t.options.Issuer)
	case len(t.options.Audiences) == 0 && len(c.Audience) > 0 && !t.options.AnyAudience:
		return fmt.Errorf("the token's audience is %q, but sasl.oauthbearer.expected.audience is not set", []string(c.Audience))
	case len(t.options.Audiences) > 0 && !slices.ContainsFunc(t.options.Audiences, c.Audience.Contains):
		return fmt.Errorf("the token's audience is %q, want one of %q", []string(c.Audience), t.options.Audiences)
	}
	return nil
}

func text(d *jwt.NumericDate) string { return d.Time().UTC().Format(time.RFC3339) }
