package connection

import (
	"fmt"
	"slices"
	"strings"
)

// source is where a value comes from: the higher one wins.
type source int

const (
	fromKafkaVariable source = iota + 1
	fromRedpandaVariable
	fromRPKVariable
	fromFile
	fromFlag
)

// Keys that ask for TLS or for a login where no protocol is given.
var (
	asksTLS = []string{
		ownTLS, ownCA, ownCert, ownKey, ownInsecure, "ssl.truststore.location", "ssl.truststore.certificates", "ssl.keystore.location", "ssl.keystore.key",
	}
	asksSASL = []string{"sasl.mechanism", "sasl.jaas.config", ownUser, ownPass, ownToken}
)

// said is a protocol, and how an error calls the place that says it.
type said struct {
	protocol, words string
	from            source
}

// security says what the connection needs. A protocol decides, as in Java, unless a stronger source asks for more without naming
// one: a variable that is left over from other work must not take TLS or the login away from a file or a flag.
func (s *Settings) security() (tls, sasl bool, err error) {
	p, err := s.protocol()
	if err != nil {
		return false, false, err
	}
	tls, sasl = p.protocol == "SSL" || p.protocol == "SASL_SSL", strings.HasPrefix(p.protocol, "SASL_")
	if p.protocol == "" || !tls && s.asked(asksTLS, p.from) || !sasl && s.asked(asksSASL, p.from) {
		tls, sasl = tls || s.asked(asksTLS, -1), sasl || s.asked(asksSASL, -1)
	}
	value, given := s.values[ownTLS]
	if p.from < fromFlag {
		if key := s.emptied(asksTLS); key != "" && !tls && !given {
			return false, false, errEmpty(s.origin(key))
		}
		if key := s.emptied(asksSASL); key != "" && !sasl {
			return false, false, errEmpty(s.origin(key))
		}
	}
	if !given {
		return tls, sasl, nil
	}
	from := s.sources[ownTLS]
	on, err := boolean(s.origin(ownTLS), value)
	switch {
	case err != nil:
		return false, false, err
	case !on && tls && (p.from > from || s.asked(asksTLS, from) || s.asked(asksSASL, from)): // left over, too
	case on != tls && p.protocol != "":
		return false, false, fmt.Errorf("%s, but %s says %t: leave out one of them", p.words, s.origin(ownTLS), on)
	default:
		tls = on
	}
	return tls, sasl, nil
}

// asked says whether a source above one gives any of the keys.
func (s *Settings) asked(keys []string, above source) bool {
	return slices.ContainsFunc(keys, func(key string) bool {
		value, from := s.values[key], s.sources[key]
		if value == "" || from <= above {
			return false
		}
		switch key {
		case ownTLS, ownInsecure:
			on, err := boolean(key, value)
			return on && err == nil && (key == ownTLS || from >= fromFile)
		case ownPass: // in the environment it may be of anything
			return from >= fromFile
		case ownUser, ownToken:
			return !s.vague(key)
		}
		return true
	})
}

// emptied is one of the keys that a flag gives an empty value. In a file that is what a template leaves, after -X it is a mistake.
func (s *Settings) emptied(keys []string) string {
	i := slices.IndexFunc(keys, func(key string) bool {
		value, given := s.values[key]
		return given && value == "" && s.sources[key] == fromFlag
	})
	if i < 0 {
		return ""
	}
	return keys[i]
}

// vague says whether a user or token is of a variable that other software has too: alone it asks for no login.
func (s *Settings) vague(key string) bool {
	switch s.origins[key] {
	case "KAFKA_USER", "KAFKA_USERNAME":
		return s.values[ownPass] == ""
	case "KAFKA_TOKEN":
		return true
	}
	return false
}

func errEmpty(origin string) error { return fmt.Errorf("%s is empty: is a variable not set?", origin) }

func boolean(key, value string) (bool, error) {
	switch strings.ToLower(value) {
	case "true", "1", "yes":
		return true, nil
	case "false", "0", "no":
		return false, nil
	case "":
		return false, errEmpty(key)
	}
	return false, fmt.Errorf("%s: want true or false", key)
}
