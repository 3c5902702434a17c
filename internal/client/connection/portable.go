package connection

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/security/certs"
)

// The keys of the portable form, which brokers store. None of them refers to a file.
var (
	portableTLS = []string{
		ownInsecure, ownServerName, "ssl.endpoint.identification.algorithm", "ssl.enabled.protocols",
	}
	portableSettings = slices.Concat([]string{"security.protocol", "sasl.mechanism", "ssl.truststore.certificates"},
		portableTLS, portableIAMSettings)
	portableLogin   = []string{"sasl.jaas.config", ownUser, ownPass}
	portableAWS     = []string{ownAWSKey, ownAWSSecret, ownAWSToken, keyAWSExternalID}
	portableSecrets = slices.Concat(portableLogin, portableAWS, []string{ownToken})
)

// identityKey returns the key of the secret that holds the i-th client certificate and its private key, as PEM. A key
// store may have several.
func identityKey(i int) string { return "tls.identity." + strconv.Itoa(i) }

// Portable returns the settings, without the brokers, in a form that another machine can pass to FromPortable. Files
// are replaced by their contents. Key stores are decrypted here, so their passwords are not included.
func (s *Settings) Portable() (settings, secrets map[string]string, err error) {
	if _, err := s.Options(); err != nil {
		return nil, nil, err
	}
	encrypted, login, err := s.security()
	if err != nil {
		return nil, nil, err
	}
	settings = map[string]string{"security.protocol": "PLAINTEXT"}
	secrets = map[string]string{}
	if encrypted {
		settings["security.protocol"] = "SSL"
		if err := s.exportTLS(settings, secrets); err != nil {
			return nil, nil, err
		}
	}
	if login {
		settings["security.protocol"] = "SASL_" + settings["security.protocol"]
		if err := s.exportSASL(settings, secrets); err != nil {
			return nil, nil, err
		}
	}
	return settings, secrets, nil
}

// export copies those of the keys that are in effect. An empty value differs from a missing one.
func (s *Settings) export(to map[string]string, keys []string) {
	for _, key := range keys {
		if value, given := s.values[key]; given && !s.isAmbiguous(key) {
			to[key] = value
		}
	}
}

func (s *Settings) exportTLS(settings, secrets map[string]string) error {
	s.export(settings, portableTLS)
	trusted, err := s.trusted()
	if err != nil {
		return err
	}
	for _, c := range trusted {
		settings["ssl.truststore.certificates"] += pemText("CERTIFICATE", c.Raw)
	}
	identities, err := s.certificates()
	if err != nil {
		return err
	}
	for i, identity := range identities {
		key, err := x509.MarshalPKCS8PrivateKey(identity.PrivateKey)
		if err != nil {
			return fmt.Errorf("the key of the client certificate: %w", err)
		}
		for _, der := range identity.Certificate {
			secrets[identityKey(i)] += pemText("CERTIFICATE", der)
		}
		secrets[identityKey(i)] += pemText("PRIVATE KEY", key)
	}
	return nil
}

func pemText(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func (s *Settings) exportSASL(settings, secrets map[string]string) error {
	mechanism, err := s.SASL()
	if err != nil {
		return err
	}
	settings["sasl.mechanism"] = mechanism.Name()
	if m, ok := mechanism.(*iam); ok {
		return s.exportIAM(m, settings, secrets)
	}
	if b, ok := mechanism.(*bearer); ok {
		return s.exportBearer(b, settings, secrets)
	}
	s.export(secrets, portableLogin)
	return nil
}

// Expiry returns the time at which the credentials that Portable has resolved expire. It reports false if they do not
// expire, if the time is unknown, or if the receiver can renew them.
func (s *Settings) Expiry() (time.Time, bool) {
	return s.expiry, !s.expiry.IsZero()
}

// Policy lists what a broker may do on behalf of the client that supplied portable settings. It comes from the broker's
// static configuration. The zero value allows nothing.
type Policy struct {
	TokenURLs []string // the token endpoints that the broker may call
	AWSHosts  []string // the hosts to which the broker may log in with its own AWS identity
	AWSRoles  []string // the roles that the broker may assume
}

// FromPortable returns the settings that Portable has described. Its input may come from a client, so it accepts only
// the keys that Portable writes: the result never reads a file or a variable that the client has chosen.
func FromPortable(brokers []string, settings, secrets map[string]string, policy Policy) (*Settings, error) {
	s := &Settings{
		values:   map[string]string{},
		origins:  map[string]string{},
		sources:  map[string]source{},
		portable: true,
	}
	s.policy = policy
	settings = maps.Clone(settings)
	secrets = maps.Clone(secrets)
	if err := s.adoptEndpoint(settings, secrets); err != nil {
		return nil, err
	}
	for i := 0; secrets[identityKey(i)] != ""; i++ {
		text := []byte(secrets[identityKey(i)])
		pair, err := certs.Pair(text, text, "", "client certificate")
		if err != nil {
			return nil, err
		}
		s.identities = append(s.identities, pair...)
		delete(secrets, identityKey(i))
	}
	if err := s.adopt(settings, portableSettings); err != nil {
		return nil, err
	}
	if err := s.adopt(secrets, portableSecrets); err != nil {
		return nil, err
	}
	s.Bootstrap(strings.Join(brokers, ","))
	if err := s.check(); err != nil {
		return nil, err
	}
	return s, nil
}

// adopt stores values that are already merged, so unlike in set, no key replaces another.
func (s *Settings) adopt(values map[string]string, allowed []string) error {
	for key, value := range values {
		if !slices.Contains(allowed, key) {
			return fmt.Errorf("the connection setting %q is not accepted from a client", printable(key))
		}
		s.values[key] = value
		s.sources[key] = fromFile
	}
	return nil
}
