package connection

import (
	"fmt"
	"slices"
	"strings"
)

// source identifies where a setting came from. A higher value takes precedence.
type source int

const (
	fromKafkaVariable source = iota + 1
	fromRedpandaVariable
	fromRPKVariable
	fromFile
	fromFlag
)

// Keys that enable TLS or SASL if no protocol is set.
var (
	impliesTLS = []string{
		ownTLS, ownCA, ownCert, ownKey, ownInsecure, "ssl.truststore.location", "ssl.truststore.certificates",
		"ssl.keystore.location", "ssl.keystore.key",
	}
	impliesSASL = []string{"sasl.mechanism", "sasl.jaas.config", ownUser, ownPass, ownToken}
)

// protocolSetting is a security protocol, with a description of where it was set for error messages.
type protocolSetting struct {
	protocol, description string
	from                  source
}

// security reports whether the connection uses TLS and SASL. As in the Java client, an explicit security.protocol
// determines both. However, a setting of higher precedence can still enable either one, so that a stale environment
// variable cannot disable the TLS or SASL configured in a file or flag.
func (s *Settings) security() (tls, sasl bool, err error) {
	p, err := s.protocol()
	if err != nil {
		return false, false, err
	}
	tls = p.protocol == "SSL" || p.protocol == "SASL_SSL"
	sasl = strings.HasPrefix(p.protocol, "SASL_")
	overridden := (!tls && s.enabledBy(impliesTLS, p.from)) || (!sasl && s.enabledBy(impliesSASL, p.from))
	if p.protocol == "" || overridden {
		tls = tls || s.enabledBy(impliesTLS, -1)
		sasl = sasl || s.enabledBy(impliesSASL, -1)
	}
	value, given := s.values[ownTLS]
	if p.from < fromFlag {
		if key := s.emptyFlag(impliesTLS); key != "" && !tls && !given {
			return false, false, errEmpty(s.origin(key))
		}
		if key := s.emptyFlag(impliesSASL); key != "" && !sasl {
			return false, false, errEmpty(s.origin(key))
		}
	}
	if !given {
		return tls, sasl, nil
	}
	from := s.sources[ownTLS]
	outranked := p.from > from || s.enabledBy(impliesTLS, from) || s.enabledBy(impliesSASL, from)
	on, err := boolean(s.origin(ownTLS), value)
	if err != nil {
		return false, false, err
	}
	if !on && tls && outranked { // Settings of higher precedence override this tls.enabled=false.
		return tls, sasl, nil
	}
	if on != tls && p.protocol != "" {
		return false, false, fmt.Errorf("%s, but %s is %t; remove one of them", p.description, s.origin(ownTLS), on)
	}
	return on, sasl, nil
}

// enabledBy reports whether any of the given keys is set to a value that turns on TLS or SASL. It ignores a setting
// unless its source has a higher precedence than the given source.
func (s *Settings) enabledBy(keys []string, above source) bool {
	return slices.ContainsFunc(keys, func(key string) bool {
		value := s.values[key]
		from := s.sources[key]
		if value == "" || from <= above {
			return false
		}
		switch key {
		case ownTLS, ownInsecure:
			on, err := boolean(key, value)
			return on && err == nil && (key == ownTLS || from >= fromFile)
		case ownPass: // A password in the environment does not enable SASL, because it may belong to other software.
			return from >= fromFile
		case ownUser, ownToken:
			return !s.isAmbiguous(key)
		}
		return true
	})
}

// emptyFlag returns the first of keys that -X sets to an empty value, or "" if there is none. Empty values are normal
// in files generated from templates, but a mistake on the command line.
func (s *Settings) emptyFlag(keys []string) string {
	i := slices.IndexFunc(keys, func(key string) bool {
		value, given := s.values[key]
		return given && value == "" && s.sources[key] == fromFlag
	})
	if i < 0 {
		return ""
	}
	return keys[i]
}

// isAmbiguous reports whether a user or token comes from an environment variable that other software also uses. Such a
// variable alone does not enable SASL.
func (s *Settings) isAmbiguous(key string) bool {
	switch s.origins[key] {
	case "KAFKA_USER", "KAFKA_USERNAME":
		return s.values[ownPass] == ""
	case "KAFKA_TOKEN":
		return true
	}
	return false
}

func errEmpty(origin string) error {
	return fmt.Errorf("%s is empty; check for an unset shell variable", origin)
}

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
