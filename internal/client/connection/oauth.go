package connection

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/loopback"
	"ottla/internal/base/userfile"
)

// TokenURLKey is the setting that names a token endpoint or a token file.
const TokenURLKey = "sasl.oauthbearer.token.endpoint.url"

// The other keys of OAUTHBEARER, from the Java client and librdkafka.
const (
	keyClientID       = "sasl.oauthbearer.client.credentials.client.id"
	keyClientSecret   = "sasl.oauthbearer.client.credentials.client.secret"
	keyScope          = "sasl.oauthbearer.scope"
	keyURLEncode      = "sasl.oauthbearer.header.urlencode"
	keyExtensions     = "sasl.oauthbearer.extensions"
	keyConnectTimeout = "sasl.login.connect.timeout.ms"
	keyReadTimeout    = "sasl.login.read.timeout.ms"
	keyLoginHandler   = "sasl.login.callback.handler.class"
	keyEndpointCA     = "https.ca.location"
	keyEndpointCAText = "https.ca.pem"
)

const javaOAuth = "org.apache.kafka.common.security.oauthbearer."

// grantKeys lists the keys that select how a client obtains a token, each with the values that are compatible with the
// client credentials grant and a secret.
var grantKeys = map[string][]string{
	keyLoginHandler: {
		javaOAuth + "OAuthBearerLoginCallbackHandler", javaOAuth + "secured.OAuthBearerLoginCallbackHandler",
	},

	"sasl.oauthbearer.jwt.retriever.class": {
		javaOAuth + "DefaultJwtRetriever", javaOAuth + "ClientCredentialsJwtRetriever",
	},
	"sasl.oauthbearer.method":                       {"oidc", "default"},
	"sasl.oauthbearer.grant.type":                   {"client_credentials"},
	"sasl.oauthbearer.metadata.authentication.type": {"none"},
	"sasl.oauthbearer.assertion.file":               nil,
	"sasl.oauthbearer.assertion.claim.iss":          nil,
}

var oauthKeys = slices.AppendSeq([]string{
	TokenURLKey, keyClientID, keyClientSecret, keyScope, keyURLEncode, keyExtensions, keyConnectTimeout, keyReadTimeout,
	keyEndpointCA, keyEndpointCAText,
}, maps.Keys(grantKeys))

// bearer returns the mechanism OAUTHBEARER. It makes no request: an endpoint is first called by a login.
func (s *Settings) bearer(pass string, login userfile.JAAS) (*bearer, error) {
	extensions, err := s.extensions(login)
	if err != nil {
		return nil, err
	}
	b := &bearer{extensions: extensions}
	if text, key := s.givenToken(pass); text != "" {
		b.source = fixedToken(newToken(text))
		b.from = s.origin(key)
		if s.portable {
			b.from = "the migrate command"
		}
		return b, nil
	}
	u, err := url.Parse(s.values[TokenURLKey])
	switch {
	case s.wantsUnsecured(login):
		if b.source, err = unsecuredTokens(login.Options); err != nil {
			return nil, fmt.Errorf("%s: %w", s.origin("sasl.jaas.config"), err)
		}
		b.from = "the " + unsecuredPrefix + " options"
		return b, s.checkGrant()
	case s.values[TokenURLKey] == "":
		return nil, cmp.Or(s.checkGrant(), errors.New("OAUTHBEARER requires a token; set "+TokenURLKey+
			" to a token endpoint or to the file: URL of a token, or pass -X token=TOKEN"))
	case err != nil:
		return nil, fmt.Errorf("%s is not a valid URL", s.origin(TokenURLKey))
	case u.Scheme == "file" && !s.portable:
		path := cmp.Or(u.Path, u.Opaque)
		if b.source, err = openTokenFile(path); err != nil {
			return nil, fmt.Errorf("%s: %w", s.origin(TokenURLKey), err)
		}
		b.from = "the file " + path
		return b, nil
	}
	e, err := s.endpoint(u, login)
	if err != nil {
		return nil, err
	}
	b.source = newTokenCache(e.fetch)
	b.from = "the endpoint " + shownURL(u)
	return b, nil
}

// givenToken returns a token that is in the settings themselves, and its key. rpk has it as "pass=token:...".
func (s *Settings) givenToken(pass string) (text, key string) {
	if rest, ok := strings.CutPrefix(pass, "token:"); ok && s.values[ownToken] == "" {
		return rest, ownPass
	}
	return s.values[ownToken], ownToken
}

var extensionPair = regexp.MustCompile(`^([A-Za-z]+)=([ -~]+)$`)

// extensions returns the SASL extensions, from Java's JAAS options and from librdkafka's list.
func (s *Settings) extensions(login userfile.JAAS) (map[string]string, error) {
	all := map[string]string{}
	for option, value := range login.Options {
		if name, ok := strings.CutPrefix(option, "extension_"); ok {
			all[name] = value
		} else if name, ok := strings.CutPrefix(option, unsecuredPrefix+"Extension_"); ok && s.wantsUnsecured(login) {
			all[name] = value
		}
	}
	for pair := range strings.SplitSeq(s.values[keyExtensions], ",") {
		if m := extensionPair.FindStringSubmatch(strings.TrimSpace(pair)); m != nil {
			all[m[1]] = m[2]
		} else if strings.TrimSpace(pair) != "" {
			return nil, fmt.Errorf("%s: want NAME=VALUE, separated by commas, with only letters in a name", s.origin(keyExtensions))
		}
	}
	if _, reserved := all["auth"]; reserved {
		return nil, errors.New("OAUTHBEARER: an extension cannot have the name auth")
	}
	return all, nil
}

// checkGrant rejects the settings that ask for another way to obtain a token than the one that is implemented.
func (s *Settings) checkGrant() error {
	const instead = "only the client credentials grant with a secret is; otherwise, keep a token in a file, and set " + TokenURLKey + " to its file: URL"
	for _, key := range slices.Sorted(maps.Keys(grantKeys)) {
		value := s.values[key]
		if value == "" || containsFold(grantKeys[key], value) { // It is unset, or selects the implemented way.
			continue
		}
		switch {
		case grantKeys[key] == nil:
			return fmt.Errorf("%s: client assertions are not supported, %s", s.origin(key), instead)
		case grantName.MatchString(value):
			return fmt.Errorf("%s: %s is not supported, %s", s.origin(key), value, instead)
		default:
			return fmt.Errorf("%s: this value is not supported, %s", s.origin(key), instead)
		}
	}
	return nil
}

// grantName matches the name of a class or a grant, as opposed to stray text that may hold a secret.
var grantName = regexp.MustCompile(`^[\w.:$-]{1,200}$`)

func (s *Settings) endpoint(u *url.URL, login userfile.JAAS) (*endpoint, error) {
	if err := cmp.Or(s.checkEndpointURL(u), s.checkGrant()); err != nil {
		return nil, err
	}
	e := &endpoint{url: u}
	e.id, e.secret, e.scope = s.clientCredentials(login)
	if e.id == "" || e.secret == "" {
		return nil, fmt.Errorf("a token endpoint requires the client's id and secret; set clientId and clientSecret in sasl.jaas.config, or %s and %s", keyClientID, keyClientSecret)
	}
	encode, err := boolean(s.origin(keyURLEncode), cmp.Or(s.values[keyURLEncode], "false"))
	if err != nil {
		return nil, err
	}
	if encode {
		e.id = url.QueryEscape(e.id)
		e.secret = url.QueryEscape(e.secret)
		e.scope = url.QueryEscape(e.scope)
	}
	if e.timeout, err = s.endpointTimeout(); err != nil {
		return nil, err
	}
	secured, err := s.endpointSettings(login)
	if err != nil {
		return nil, err
	}
	e.tls, err = secured.TLS()
	return e, err
}

func (s *Settings) checkEndpointURL(u *url.URL) error {
	switch {
	case (u.Scheme != "https" && u.Scheme != "http") || u.Hostname() == "":
		return fmt.Errorf("%s: want https://HOST/PATH or file:///PATH", s.origin(TokenURLKey))
	case u.User != nil:
		return fmt.Errorf("%s must not contain a user or a password; set the client's id and secret instead", s.origin(TokenURLKey))
	case u.Scheme == "http" && !loopback.IsHost(strings.ToLower(u.Hostname())):
		return fmt.Errorf("%s: %s would receive the client's secret unencrypted; use https, which only a loopback address may omit", s.origin(TokenURLKey), shownURL(u))
	}
	return nil
}

// clientCredentials prefers the keys to the JAAS options, as the Java client does.
func (s *Settings) clientCredentials(login userfile.JAAS) (id, secret, scope string) {
	value := func(key, option string) string {
		return cmp.Or(s.values[key], strings.TrimSpace(login.Options[option]))
	}
	return value(keyClientID, "clientId"), value(keyClientSecret, "clientSecret"), value(keyScope, "scope")
}

// endpointTimeout returns the time limit for getting a token: the sum of Java's two timeouts, if either is set.
func (s *Settings) endpointTimeout() (total time.Duration, err error) {
	for _, key := range []string{keyConnectTimeout, keyReadTimeout} {
		ms, err := strconv.ParseInt(cmp.Or(s.values[key], "0"), 10, 32)
		if err != nil || ms < 0 {
			return 0, fmt.Errorf("%s: want a number of milliseconds", s.origin(key))
		}
		total += min(time.Duration(ms)*time.Millisecond, endpointTimeoutMax)
		if ms == 0 && key == keyReadTimeout { // Java would wait for ever.
			total += endpointTimeout
		}
	}
	return total, nil
}

// endpointSettings returns the TLS settings for the token endpoint. As in Java and librdkafka, those for the brokers do
// not apply to it.
func (s *Settings) endpointSettings(login userfile.JAAS) (*Settings, error) {
	if s.portable {
		return s.endpointTLS, nil // The JAAS options could name files of the broker.
	}
	secured := &Settings{}
	secured.set(fromFile, "security.protocol", "SSL", "")
	for _, option := range slices.Sorted(maps.Keys(login.Options)) {
		if !strings.HasPrefix(option, "ssl.") {
			continue
		}
		origin := s.origin("sasl.jaas.config") + ": " + printable(option)
		recognized := secured.set(fromFile, option, login.Options[option], origin)
		if !recognized && !unneeded.MatchString(option) {
			return nil, fmt.Errorf("%s is unknown, and may affect the connection to the token endpoint; correct or remove it", origin)
		}
	}
	if text := s.values[keyEndpointCAText]; text != "" {
		secured.set(fromFile, "ssl.truststore.certificates", text, s.origin(keyEndpointCAText))
	}
	if path := s.values[keyEndpointCA]; path != "" {
		secured.set(fromFile, ownCA, path, s.origin(keyEndpointCA))
	}
	return secured, secured.check()
}
