package config

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"ottla/internal/base/configkey"
	"ottla/internal/base/spelling"
)

// Every key of Kafka 4.4's broker, and keys of older versions and of clients that stand in many
// server.properties files. Names only: they tell "Kafka's, but not ours" from a typing error.
var (
	//go:embed kafka_keys.txt
	kafkaKeys string
	//go:embed kafka_older_keys.txt
	kafkaOlderKeys string
)

// kafkaPrefixes begin keys that Kafka takes without listing them: settings of plug-ins, and those that distributions
// of Kafka have in addition.
var kafkaPrefixes = []string{
	"config.providers.", "rlmm.config.", "rsm.config.", "zookeeper.", "kafka.metrics.", "kafka.csv.metrics.", "client.quota.callback.", "cruise.control.metrics.",
	"confluent.", "kafka.rest.", "ldap.", "enable.fips", // Confluent
	"strimzi.", "opa.authorizer.", "oauth.", "prometheus.metrics.reporter.", "kas.", // Strimzi and Red Hat
	"custom.advertised.listeners",                                                  // Amazon MSK
	"external.kafka.metrics.", "kafka.ganglia.metrics.", "kafka.timeline.metrics.", // Ambari
	"authenticate.zookeeper.connection", "kafka.http.metrics.", "kerberos.auth.enable", // Cloudera
	"elasticstream.", "s3.", "autobalancer.", "automq.", // AutoMQ
}

const envPrefix = "OTTLA_"

// EnvConfigFile is the environment variable that names the properties file.
const EnvConfigFile = "OTTLA_CONFIG"

// EnvDefaults is the environment variable with key=value words that count less than all other settings. What installs the broker
// sets it, a container image or a service unit.
const EnvDefaults = "OTTLA_DEFAULTS"

// byName has every key of ours under its name and its aliases.
var byName = func() map[string]*configkey.Key {
	m := make(map[string]*configkey.Key, len(table)+8)
	for i := range table {
		k := &table[i]
		for _, name := range append([]string{k.Name}, k.Aliases...) {
			if m[name] != nil {
				panic("BUG: configuration key twice in the table: " + name)
			}
			m[name] = k
		}
	}
	return m
}()

// Keys lists the table. The caller must not change it.
func Keys() []configkey.Key { return table }

// isKafkaKey reports whether Kafka knows a key, be it for one listener.
func isKafkaKey(name string) bool {
	if _, key, ok := cutListener(name); ok {
		_, name = withoutMechanism(key)
	}
	return ofFamily(name, func(prefix string) string { return prefix }) || kafkaNames()[name] || byName[name] != nil
}

// ofFamily reports whether a name begins as one of kafkaPrefixes does in the spelling given.
func ofFamily(name string, spell func(prefix string) string) bool {
	return slices.ContainsFunc(kafkaPrefixes, func(prefix string) bool { return strings.HasPrefix(name, spell(prefix)) })
}

// kafkaNames has the keys of both lists.
var kafkaNames = sync.OnceValue(func() map[string]bool {
	m := map[string]bool{}
	for _, list := range []string{kafkaKeys, kafkaOlderKeys} {
		for name := range strings.Lines(list) {
			m[strings.TrimSpace(name)] = true
		}
	}
	return m
})

// EnvName returns the environment variable that sets a key.
func EnvName(key string) string {
	return envPrefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(key))
}

func keyOfEnv(env string) (key string, ok bool) {
	if rest, own := strings.CutPrefix(env, EnvName(listenerPrefix)); own {
		return listenerKeyOfEnv(rest), true
	}
	for name := range byName {
		if EnvName(name) == env {
			return name, true
		}
	}
	for name := range kafkaNames() {
		if EnvName(name) == env {
			return name, true
		}
	}
	return strings.ToLower(strings.ReplaceAll(env[len(envPrefix):], "_", ".")), ofFamily(env, EnvName)
}

// unknownKeyError is put into words only where it is shown: to look for what was meant takes long.
type unknownKeyError struct {
	name  string
	empty bool // it has no value
}

func (e *unknownKeyError) Unwrap() error { return ErrUnknownKey }

// Error does not show what may be no key but a piece of a secret, such as a line of a private key.
func (e *unknownKeyError) Error() string {
	meant := suggest(e.name)
	isURL := strings.Contains(e.name, "://") // cut at the = of a parameter
	if isURL || !strings.Contains(e.name, ".") && (e.empty || len(e.name) > 40) && meant == noSuggestion {
		return fmt.Sprintf("%v: found %d bytes of text that do not look like a key; want key=value", ErrUnknownKey, len(e.name))
	}
	return fmt.Sprintf("%v %q%s", ErrUnknownKey, shorten(e.name), meant)
}

const noSuggestion = " (`ottla help keys` lists all keys)"

// suggest names the key that was probably meant.
func suggest(name string) string {
	if name == "store.preferred.racks" {
		return " (it is a setting of the whole cluster; change it with `ottla broker alter --set`)"
	}
	if _, known := byName["log."+name]; known { // the key of a topic, such as retention.ms
		return " (did you mean log." + name + "?)"
	}
	prefix := ""
	if listener, key, ok := cutListener(name); ok {
		prefix, name = listenerPrefix+listener+".", key
	}
	keys := slices.Collect(maps.Keys(byName))
	best := spelling.Closest(keys, spelling.SlipMax, func(key string) int { return spelling.Slip(name, key) })
	if best == "" {
		return noSuggestion
	}
	return " (did you mean " + prefix + best + "?)"
}
