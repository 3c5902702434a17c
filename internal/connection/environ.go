package connection

import (
	"fmt"
	"slices"
	"strings"
)

// variable is a variable of the environment that begins as those for clients do.
type variable struct {
	from             source
	prefix, name     string
	key, value, near string // near is the known key that key, which is not known, may have been meant as
}

// misspelt is a variable that has no meaning as it is spelt. It is an error only where it would decide how to connect, or to whom: it may
// be of other software.
type misspelt struct {
	name, instead string
	corrected     *Settings // what the settings are with the variable as it may have been meant
}

func (m misspelt) Error() string {
	return fmt.Sprintf("environment variable %s: unknown: did you mean %s? If it is not meant for this command, unset it", m.name, m.instead)
}

// Environ takes NAME=VALUE pairs: KAFKA_BOOTSTRAP_SERVERS, KAFKA_SASL_JAAS_CONFIG and the like, rpk's RPK_BROKERS, RPK_USER, and
// its older REDPANDA_BROKERS, REDPANDA_SASL_USERNAME. Other names are left alone: a shell has variables of other software, too. Only
// one that looks like the protocol's is an error at once, because without it the connection may be in the clear.
func (s *Settings) Environ(environ []string) error {
	variables := variablesOf(environ)
	for _, v := range variables { // first, because what is spelt right counts more
		instead := v.prefix + strings.ToUpper(strings.ReplaceAll(v.near, ".", "_"))
		near, _ := canonical(v.near)
		switch _, isRefused := refused[v.key]; {
		case isRefused:
			s.Unused = append(s.Unused, v.name+" (not supported)")
		case near == "security.protocol":
			return fmt.Errorf("environment variable %s: unknown: did you mean %s?", v.name, instead)
		case near != "":
			s.Unused = append(s.Unused, v.name+" (did you mean "+instead+"?)")
			if near == ownUser && strings.Contains(v.value, ":") { // KAFKA_SASL_USERS has the users of a broker, with their passwords
				continue
			}
			m := misspelt{v.name, instead, &Settings{}}
			m.corrected.set(v.from, near, v.value, instead)
			s.misspelt = append(s.misspelt, m)
		}
	}
	for _, v := range variables {
		if _, isRefused := refused[v.key]; !isRefused {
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

// variablesOf finds the variables for clients, those that count more behind the others.
func variablesOf(environ []string) (out []variable) {
	sorted := slices.Sorted(slices.Values(environ))
	for i, prefix := range []string{"KAFKA_", "REDPANDA_", "RPK_"} {
		for _, pair := range sorted {
			name, value, _ := strings.Cut(pair, "=")
			rest, found := strings.CutPrefix(name, prefix)
			if !found || strings.TrimSpace(value) == "" || strings.HasPrefix(rest, "CFG_") { // KAFKA_CFG_ begins settings of a broker's image
				continue
			}
			key := strings.ToLower(strings.ReplaceAll(rest, "_", "."))
			v := variable{from: fromKafkaVariable + source(i), prefix: prefix, name: name, value: value,
				key: strings.ReplaceAll(key, "insecure.skip.verify", "insecure_skip_verify")}
			if _, known := canonical(v.key); !known {
				v.near = meant(key)
			}
			out = append(out, v)
		}
	}
	return out
}
