package connection

import (
	"fmt"
	"slices"
	"strings"
)

// variable is an environment variable with one of the prefixes KAFKA_, REDPANDA_ and RPK_.
type variable struct {
	from             source
	prefix, name     string
	key, value, near string // if key is unknown, near is the key that was probably intended
}

// misspelt is an unknown environment variable that resembles a known one. It may belong to other software, so it is an
// error only if the corrected name would change the brokers or the security settings.
type misspelt struct {
	name, instead string
	corrected     *Settings // the settings that would result from the corrected name
}

func (m misspelt) Error() string {
	return fmt.Sprintf("unknown environment variable %s: did you mean %s? If it is not meant for this command, unset it", m.name, m.instead)
}

// Environ applies environment variables, given as NAME=VALUE. It supports names such as KAFKA_BOOTSTRAP_SERVERS and
// KAFKA_SASL_JAAS_CONFIG, rpk's RPK_BROKERS and RPK_USER, and the older REDPANDA_BROKERS and REDPANDA_SASL_USERNAME.
// Other names are ignored, because they may belong to other software. Only a misspelling of SECURITY_PROTOCOL fails
// immediately, because ignoring it could leave the connection unencrypted.
func (s *Settings) Environ(environ []string) error {
	variables := variablesOf(environ)
	for _, v := range variables { // Handle misspelt variables first, so that correct ones override them.
		instead := v.prefix + strings.ToUpper(strings.ReplaceAll(v.near, ".", "_"))
		near, _ := canonical(v.near)
		switch _, isUnsupported := unsupported[v.key]; {
		case isUnsupported:
			s.Unused = append(s.Unused, v.name+" (not supported)")
		case near == "security.protocol":
			return fmt.Errorf("unknown environment variable %s: did you mean %s?", v.name, instead)
		case near != "":
			s.Unused = append(s.Unused, v.name+" (did you mean "+instead+"?)")
			// KAFKA_SASL_USERS is not a misspelling: it lists a broker's users and their passwords.
			if near == ownUser && strings.Contains(v.value, ":") {
				continue
			}
			m := misspelt{v.name, instead, &Settings{}}
			m.corrected.set(v.from, near, v.value, instead)
			s.misspelt = append(s.misspelt, m)
		}
	}
	for _, v := range variables {
		if _, isUnsupported := unsupported[v.key]; !isUnsupported {
			s.set(v.from, v.key, v.value, v.name)
		}
	}
	for _, pair := range slices.Sorted(slices.Values(environ)) {
		switch name, value, _ := strings.Cut(pair, "="); name {
		case "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN":
			s.set(fromKafkaVariable, strings.ToLower(strings.ReplaceAll(name, "_", ".")), value, name)
		}
	}
	return nil
}

// variablesOf returns the client variables in environ, in order of increasing precedence.
func variablesOf(environ []string) (out []variable) {
	sorted := slices.Sorted(slices.Values(environ))
	for i, prefix := range []string{"KAFKA_", "REDPANDA_", "RPK_"} {
		for _, pair := range sorted {
			name, value, _ := strings.Cut(pair, "=")
			rest, found := strings.CutPrefix(name, prefix)
			// Skip KAFKA_CFG_ variables, because they configure a broker in a container, not a client.
			if !found || strings.TrimSpace(value) == "" || strings.HasPrefix(rest, "CFG_") {
				continue
			}
			key := strings.ToLower(strings.ReplaceAll(rest, "_", "."))
			v := variable{
				from:   fromKafkaVariable + source(i),
				prefix: prefix,
				name:   name,
				value:  value,
				key:    strings.ReplaceAll(key, "insecure.skip.verify", "insecure_skip_verify"),
			}
			if _, known := canonical(v.key); !known {
				v.near = suggestKey(key)
			}
			out = append(out, v)
		}
	}
	return out
}
