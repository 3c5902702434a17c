// Package connection turns what administrators already have (a Java client.properties, an rpk profile, environment
// variables, flags) into options of a Kafka client. It owns the parsing of these files and the building of TLS and SASL.
//
// It must not connect to anything, and never puts a secret into an error, a log line or a printed form.
package connection

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Limits of what is read.
const (
	fileBytesMax = 1 << 20 // of a properties file, a profile, a certificate, a key store
	valuesMax    = 10_000  // keys in one file
)

// Settings are where and how to connect, from one or several sources, later ones winning. The zero value says nothing. It is
// not for use by several goroutines.
type Settings struct {
	Brokers []string
	// Ignored are keys of the files that mean nothing here, for a note to the user.
	Ignored []string
	// Unused are variables of the environment that look like settings and are none, each with what may have been meant.
	Unused []string

	listeners     []string // what stood before :// in Brokers, or in the list before if Brokers names no protocol
	listenersFrom source
	listenersBy   string            // origin of their list; "": --bootstrap
	listenersOld  bool              // they are of the list before
	values        map[string]string // by keys of known
	origins       map[string]string // of values: where each was given
	sources       map[string]source // of values
	misspelt      []misspelt
}

// set takes one value, and says whether its key means something. origin is how errors call it.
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
		s.values, s.origins, s.sources = map[string]string{}, map[string]string{}, map[string]source{}
	}
	if key == "bootstrap.servers" {
		s.bootstrap(from, value, origin)
		return true
	}
	for _, other := range replaces[key] {
		if other != ownTLS || s.sources[other] < from { // in one source the two may contradict each other
			delete(s.values, other)
		}
	}
	s.values[key], s.origins[key], s.sources[key] = value, origin, from
	return true
}

// origin is how an error calls a key: with the place where its value was given.
func (s *Settings) origin(key string) string {
	if s.origins[key] == "" {
		return key
	}
	return s.origins[key]
}

// Flag takes one KEY=VALUE as rpk takes it after -X, or with a key of a Java client.
func (s *Settings) Flag(keyValue string) error {
	key, value, found := strings.Cut(keyValue, "=")
	name, _ := canonical(key)
	switch {
	case !found:
		return errors.New("want KEY=VALUE, for example brokers=HOST:PORT or user=NAME")
	case !s.set(fromFlag, key, value, "-X "+printable(key)):
		if near := meant(key); near != "" {
			return fmt.Errorf("unknown key %q: did you mean %s?", printable(key), near)
		}
		return fmt.Errorf("unknown key %q: there are %s", printable(key), strings.Join(Keys(), ", "))
	case len(s.Brokers) == 0 && name == "bootstrap.servers":
		return fmt.Errorf("%s is empty: is a variable not set?", key)
	}
	return nil
}

// Keys are the keys that Flag knows.
func Keys() []string {
	out := append([]string{"brokers"}, known...)
	return slices.Sorted(slices.Values(out))
}

// Options gives the options of a Kafka client: seeds, TLS, SASL.
func (s *Settings) Options() ([]kgo.Opt, error) {
	if len(s.Brokers) == 0 {
		return nil, errors.New("no broker to connect to: name one with --bootstrap HOST:PORT")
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

// check refuses addresses that are none, and keys that would change how to connect if they were followed.
func (s *Settings) check() error {
	if err := s.addresses(); err != nil {
		return err
	}
	tls, sasl, err := s.security()
	if err != nil {
		return err
	}
	for _, m := range s.misspelt {
		if wantsTLS, wantsSASL, err := m.corrected.security(); err != nil || wantsTLS && !tls || wantsSASL && !sasl {
			return m
		}
	}
	for _, key := range slices.Sorted(maps.Keys(refused)) {
		value := s.values[key]
		if value == "" || !tls && strings.Contains(key, "ssl") || slices.ContainsFunc(refused[key], func(ok string) bool { return strings.EqualFold(ok, value) }) {
			continue
		}
		instead := "remove it, or override it with -X " + key + "="
		if insteadOf[key] != "" {
			instead += "; " + insteadOf[key]
		}
		return fmt.Errorf("%s is not supported, and changes how to connect: %s", s.origin(key), instead)
	}
	return nil
}
