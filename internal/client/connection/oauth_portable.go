package connection

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// endpointPrefix starts the keys of the portable form that hold the TLS settings for the token endpoint.
const endpointPrefix = "token.endpoint."

// portableEndpoint lists the keys with which a broker requests tokens. All are stored as secrets.
var portableEndpoint = []string{
	TokenURLKey, keyClientID, keyClientSecret, keyScope, keyURLEncode, keyConnectTimeout, keyReadTimeout,
}

// TokenEndpoint returns the URL from which logins request their tokens, or "" if they do not.
func (s *Settings) TokenEndpoint() string {
	_, on, err := s.security()
	if err != nil || !on {
		return ""
	}
	login, _, pass, err := s.credentials()
	if err != nil || s.mechanism(login) != "OAUTHBEARER" || s.usesIAM("OAUTHBEARER") {
		return ""
	}
	u, err := url.Parse(s.values[TokenURLKey])
	if given, _ := s.givenToken(pass); given != "" || err != nil || u.Scheme == "file" {
		return ""
	}
	return s.values[TokenURLKey]
}

// AllowsEndpoint reports whether the broker may request tokens from a URL. The match is exact, because any other part
// of a URL could select another service.
func (p Policy) AllowsEndpoint(address string) bool {
	return address != "" && slices.Contains(p.TokenURLs, address)
}

// exportBearer adds either a token or the means to request one. Without DelegateTokens, it uses only keys that all
// versions of the broker accept, and omits the client's secret.
func (s *Settings) exportBearer(b *bearer, settings, secrets map[string]string) error {
	login, _, _, err := s.credentials()
	if err != nil {
		return err
	}
	if len(b.extensions) > 0 {
		secrets["sasl.jaas.config"] = extensionsAsJAAS(b.extensions)
	}
	if !s.DelegateTokens || s.TokenEndpoint() == "" {
		t, err := b.token(context.Background())
		secrets[ownToken] = t.text
		s.expiry = t.expires
		return err
	}
	s.export(secrets, portableEndpoint)
	secrets[keyClientID], secrets[keyClientSecret], secrets[keyScope] = s.clientCredentials(login)
	secured, err := s.endpointSettings(login)
	if err != nil {
		return err
	}
	public := map[string]string{}
	private := map[string]string{}
	if err := secured.exportTLS(public, private); err != nil {
		return err
	}
	for key, value := range public {
		settings[endpointPrefix+key] = value
	}
	for key, value := range private {
		secrets[endpointPrefix+key] = value
	}
	return nil
}

func extensionsAsJAAS(extensions map[string]string) string {
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	text := javaOAuth + "OAuthBearerLoginModule required"
	for _, name := range slices.Sorted(maps.Keys(extensions)) {
		text += ` "extension_` + quote.Replace(name) + `"="` + quote.Replace(extensions[name]) + `"`
	}
	return text + ";"
}

// adoptEndpoint moves the settings of a token endpoint from the maps to s, if the policy allows that endpoint.
func (s *Settings) adoptEndpoint(settings, secrets map[string]string) error {
	address, given := secrets[TokenURLKey]
	if !given {
		return nil
	}
	if !s.policy.AllowsEndpoint(address) {
		return errors.New("the token endpoint is not in this broker's migrate.token.endpoint.urls; add it there, or run ottla migrate start again")
	}
	for _, key := range portableEndpoint {
		s.values[key] = secrets[key]
		s.sources[key] = fromFile
		delete(secrets, key)
	}
	public := takePrefixed(settings)
	if _, given := public[ownServerName]; given { // It could select another service at the allowed address.
		return errors.New("the server name of a token endpoint is not accepted from a client")
	}
	public["security.protocol"] = "SSL"
	var err error
	s.endpointTLS, err = FromPortable(nil, public, takePrefixed(secrets), Policy{})
	return err
}

// takePrefixed removes the keys with endpointPrefix, and returns them without it.
func takePrefixed(values map[string]string) map[string]string {
	taken := map[string]string{}
	for key, value := range values {
		if rest, ok := strings.CutPrefix(key, endpointPrefix); ok {
			taken[rest] = value
			delete(values, key)
		}
	}
	return taken
}
