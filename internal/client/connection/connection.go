// Package connection converts existing client configuration (a Java client.properties, an rpk profile, environment
// variables and flags) into Kafka client options. It parses these files and builds the TLS and SASL configuration.
//
// The package connects only to the services that issue credentials, and only for a login or for Portable. It never
// includes a secret in an error, a log line or other output.
package connection

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Limits on input files.
const (
	fileBytesMax = 1 << 20 // size of a properties file, profile, certificate or key store
	valuesMax    = 10_000  // keys in one file
)

// Settings specify where and how to connect. They are merged from the environment, files and flags, and later values
// override earlier ones. The zero value is empty and ready to use. Settings are not safe for concurrent use.
type Settings struct {
	Brokers []string
	// Ignored lists the keys in configuration files that have no effect, so that the caller can notify the user.
	Ignored []string
	// Unused lists the environment variables that look like settings but have no effect, each with a hint such as the
	// correct spelling.
	Unused []string
	// DelegateTokens makes Portable include the client's id and secret for a token endpoint, in place of a token.
	DelegateTokens bool
	// DelegateAWS makes Portable ask the broker to use its own AWS identity, unless a profile or keys are set.
	DelegateAWS bool

	// listeners holds the NAME of each NAME:// prefix in the broker list. If the list is overridden by one without a
	// protocol prefix such as SSL://, the earlier protocols are kept, so that the connection is not downgraded to
	// plaintext.
	listeners          []string
	listenersFrom      source
	listenersOrigin    string            // where the prefixes were set; empty for --bootstrap
	listenersInherited bool              // listeners includes a protocol from a previous broker list
	values             map[string]string // the settings, keyed by the result of canonical
	origins            map[string]string // where each value was set, for error messages
	sources            map[string]source // the precedence of each value
	misspelt           []misspelt

	anonymous  bool              // SASL and client certificates are omitted; see AnonymousOptions
	portable   bool              // the settings come from FromPortable
	identities []tls.Certificate // the client certificates of portable settings
	policy     Policy            // what portable settings may do
	expiry     time.Time         // see Expiry; set by Portable

	endpointTLS *Settings // the TLS settings for the token endpoint of portable settings
}

// set stores a value, and reports whether its key is recognised. origin describes the setting in error messages.
func (s *Settings) set(from source, key, value, origin string) bool {
	for _, m := range s.misspelt {
		m.corrected.set(from, key, value, origin)
	}
	key, ok := canonical(key)
	if !ok {
		return false
	}
	value = strings.TrimSpace(value)
	if s.values == nil {
		s.values = map[string]string{}
		s.origins = map[string]string{}
		s.sources = map[string]source{}
	}
	if key == "bootstrap.servers" {
		s.bootstrap(from, value, origin)
		return true
	}
	for _, other := range replaces[key] {
		// Clear the keys that this key replaces. As an exception, tls.enabled is cleared only by a setting of higher
		// precedence, so that a conflict between it and security.protocol can be reported later.
		if other != ownTLS || s.sources[other] < from {
			delete(s.values, other)
		}
	}
	s.values[key] = value
	s.origins[key] = origin
	s.sources[key] = from
	return true
}

// origin describes a key for error messages, including where it was set.
func (s *Settings) origin(key string) string {
	if s.origins[key] == "" {
		return key
	}
	return s.origins[key]
}

// Flag applies one KEY=VALUE argument of -X. It accepts the keys of rpk and of the Java client.
func (s *Settings) Flag(keyValue string) error {
	key, value, found := strings.Cut(keyValue, "=")
	if !found {
		return errors.New("want KEY=VALUE, for example brokers=HOST:PORT or user=NAME")
	}
	isKnown := s.set(fromFlag, key, value, "-X "+printable(key))
	if !isKnown {
		if near := suggestKey(key); near != "" {
			return fmt.Errorf("unknown key %q: did you mean %s?", printable(key), near)
		}
		return fmt.Errorf("unknown key %q; valid keys: %s", printable(key), strings.Join(Keys(), ", "))
	}
	if name, _ := canonical(key); name == "bootstrap.servers" && len(s.Brokers) == 0 {
		return fmt.Errorf("%s is empty; check for an unset shell variable", key)
	}
	return nil
}

// Keys returns the keys that Flag supports, sorted.
func Keys() []string {
	out := append([]string{"brokers"}, known...)
	return slices.Sorted(slices.Values(out))
}

// Options returns the Kafka client options for the seed brokers, TLS and SASL.
func (s *Settings) Options() ([]kgo.Opt, error) {
	if len(s.Brokers) == 0 {
		return nil, errors.New("no broker to connect to; specify one with --bootstrap HOST:PORT")
	}
	if err := s.check(); err != nil {
		return nil, err
	}
	opts := []kgo.Opt{kgo.SeedBrokers(s.Brokers...)}
	tls, err := s.TLS()
	if err != nil {
		return nil, err
	}
	if tls != nil {
		opts = append(opts, kgo.Dialer(tls.Dialer(&net.Dialer{Timeout: dialTimeout})))
	}
	mechanism, err := s.SASL()
	if err != nil {
		return nil, err
	}
	if mechanism != nil {
		opts = append(opts, kgo.SASL(mechanism))
	}
	return opts, nil
}

// check rejects invalid addresses, and misspelt or unsupported settings that would affect the connection.
func (s *Settings) check() error {
	if err := s.checkAddresses(); err != nil {
		return err
	}
	tls, sasl, err := s.security()
	if err != nil {
		return err
	}
	for _, m := range s.misspelt {
		wantsTLS, wantsSASL, err := m.corrected.security()
		weakens := (wantsTLS && !tls) || (wantsSASL && !sasl)
		if err != nil || weakens {
			return m
		}
	}
	for _, key := range slices.Sorted(maps.Keys(unsupported)) {
		value := s.values[key]
		unused := value == "" || (!tls && strings.Contains(key, "ssl"))
		if unused || containsFold(unsupported[key], value) {
			continue
		}
		instead := "remove it, or override it with -X " + key + "="
		if alternatives[key] != "" {
			instead += "; " + alternatives[key]
		}
		return fmt.Errorf("%s is not supported, and cannot be ignored because it affects the connection: %s", s.origin(key), instead)
	}
	return nil
}
