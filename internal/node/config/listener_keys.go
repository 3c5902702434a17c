package config

import (
	"slices"
	"strings"

	"ottla/internal/base/configkey"
)

// Kafka accepts settings for one listener as listener.name.NAME.KEY, with NAME in lower case, and for one of its SASL
// mechanisms as listener.name.NAME.MECHANISM.KEY. Both override KEY.
//
// Config stores such a setting under the name of its environment variable, because a variable name cannot always be
// converted back to a key. For example, SASL_PLAIN may be a listener, or the mechanism PLAIN on the listener SASL.

// listenerPrefix is the prefix of per-listener keys.
const listenerPrefix = "listener.name."

// mechanismOf returns the only SASL mechanism that a key applies to, or "" if the key is not specific to one.
func mechanismOf(key string) string {
	switch {
	case key == "sasl.jaas.config": // Ottla reads only PLAIN users from this key
		return "plain"
	case strings.HasPrefix(key, "sasl.oauthbearer."):
		return "oauthbearer"
	}
	return ""
}

// cutListener splits listener.name.NAME.KEY.
func cutListener(name string) (listener, key string, ok bool) {
	rest, ok := strings.CutPrefix(name, listenerPrefix)
	if !ok {
		return "", "", false
	}
	return strings.Cut(rest, ".")
}

// withoutMechanism splits off a leading SASL mechanism from key, if there is one.
func withoutMechanism(key string) (mechanism, rest string) {
	mechanism, rest, _ = strings.Cut(key, ".")
	if slices.Contains(mechanisms, mechanism) {
		return mechanism, rest
	}
	return "", key
}

// mechanisms lists Kafka's SASL mechanisms as they are spelled in configuration keys.
var mechanisms = []string{"plain", "scram-sha-256", "scram-sha-512", "oauthbearer", "gssapi"}

// find returns the definition of a key, and the name under which its value is stored. A per-listener key gets a copy of
// the general definition. The result is nil for an unsupported key.
func find(name string) (k *configkey.Key, slot string) {
	k = byName[name]
	if k != nil {
		return k, k.Name
	}
	_, key, ok := cutListener(name)
	if !ok {
		return nil, ""
	}
	mechanism, key := withoutMechanism(key)
	row := byName[key]
	if row == nil || !row.PerListener() || (mechanism != "" && !perMechanism(row, mechanism)) {
		return nil, ""
	}
	own := *row
	own.Name = strings.ToLower(name)
	own.Aliases = nil
	own.Default = ""
	return &own, EnvName(own.Name)
}

// isListenerCopy reports whether find has returned k for a single listener.
func isListenerCopy(k *configkey.Key) bool { return strings.HasPrefix(k.Name, listenerPrefix) }

// perMechanism reports whether the key can be set for the given SASL mechanism of a listener.
func perMechanism(k *configkey.Key, mechanism string) bool {
	return mechanismOf(k.Name) == mechanism || k.Name == "connections.max.reauth.ms" || k.Name == handlerKey
}

// handlerKey specifies a Java class that validates passwords or tokens. Kafka ignores it unless it is prefixed with a
// mechanism.
const handlerKey = "sasl.server.callback.handler.class"

// hasMechanismOf reports whether l enables the SASL mechanism in the given per-listener key, which has the form
// listener.name.NAME.MECHANISM.KEY. A key without the MECHANISM part applies to all mechanisms, so the result is true.
// The exception is handlerKey, which has no effect without that part.
func (c *Config) hasMechanismOf(l Listener, name string) bool {
	rest := strings.TrimPrefix(EnvName(name), EnvName(listenerPrefix+l.Name)+"_")
	for _, m := range mechanisms {
		if strings.HasPrefix(rest, strings.TrimPrefix(EnvName(m), envPrefix)+"_") {
			if c.isWeb(l) {
				return m == mechanismOf("sasl.jaas.config")
			}
			return slices.Contains(c.Mechanisms(l.Name), strings.ToUpper(m))
		}
	}
	return !strings.HasSuffix(name, handlerKey)
}

// listenerKeyOfEnv returns the per-listener key that an environment variable sets. rest is the part of the variable's
// name after OTTLA_LISTENER_NAME_.
func listenerKeyOfEnv(rest string) string {
	key := ""
	try := func(name string) {
		if len(name) > len(key) && strings.HasSuffix(rest, "_"+strings.TrimPrefix(EnvName(name), envPrefix)) {
			key = name
		}
	}
	for name := range byName {
		try(name)
	}
	for name := range kafkaNames() {
		try(name)
	}
	if key == "" {
		return listenerPrefix + strings.ToLower(strings.ReplaceAll(rest, "_", "."))
	}
	return listenerPrefix + strings.ToLower(rest[:len(rest)-len(key)-1]) + "." + key
}

// For returns the name to pass to Text, Int and similar methods to read key for a listener. That is the per-listener
// override if one is set, and key otherwise.
func (c *Config) For(listener, key string) string {
	if own := c.override(listener, mechanismOf(key), key); own != "" {
		return own
	}
	return key
}

// override returns the name under which a per-mechanism or per-listener override of key is stored, or "" if there is
// none.
func (c *Config) override(listener, mechanism, key string) string {
	prefix := listenerPrefix + listener + "."
	for _, name := range [...]string{prefix + mechanism + "." + key, prefix + key} {
		if _, given := c.values[EnvName(name)]; given {
			return EnvName(name)
		}
	}
	return ""
}

// ListenerText returns the value of listener.name.NAME.KEY if it is set, and otherwise the value of key itself.
func (c *Config) ListenerText(listener, key string) string {
	name := c.For(listener, key)
	usesSASL := func(l Listener) bool { return l.Name == listener && l.Login }
	if name == "ssl.client.auth" && slices.ContainsFunc(c.secured(), usesSASL) {
		return byName[name].Default // as in Kafka, SASL listeners ignore the global ssl.client.auth
	}
	return c.Text(name)
}
