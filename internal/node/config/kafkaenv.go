package config

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/configkey"
	"ottla/internal/base/spelling"
	"ottla/internal/base/userfile"
)

// The container images of Apache Kafka, Confluent and Bitnami are configured with KAFKA_* variables. With
// Input.KafkaEnv, they form a layer of the configuration. This file translates their names and values.

const (
	kafkaEnvPrefix   = "KAFKA_"
	bitnamiEnvPrefix = "KAFKA_CFG_"
	envPlace         = "environment variable "
)

// kafkaVariable is a KAFKA_* variable that has a value.
type kafkaVariable struct {
	name, value string
	key         string // the configuration key that the name stands for, whether or not it exists
}

func (v kafkaVariable) place() string { return envPlace + shorten(v.name) }

// securedAddress matches a list of listeners in which a name asks for TLS or SASL.
var securedAddress = regexp.MustCompile(`(?i)(SSL|SASL)\w*://`)

// misspellsListeners reports whether an unknown variable was probably meant to define a secured listener.
func (v kafkaVariable) misspellsListeners() bool {
	return securedAddress.MatchString(v.value) &&
		min(spelling.Distance(v.key, "listeners"), spelling.Distance(v.key, "advertised.listeners")) <= 2
}

// linkVariable matches the addresses that Kubernetes and Docker's links set for a service, such as KAFKA_PORT=tcp://.
var linkVariable = regexp.MustCompile(`^\w+_PORT(=(tcp|udp|sctp)://|_\d+_(TCP|UDP|SCTP)[_=])`)

// kafkaVariables returns the KAFKA_* variables, weakest first: a key's own name overrides its alias, and KAFKA_CFG_
// overrides KAFKA_.
func kafkaVariables(environ []string) (out []kafkaVariable) {
	services := servicesIn(environ, kafkaEnvPrefix)
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, kafkaEnvPrefix) || ofService(services, entry) || linkVariable.MatchString(entry) {
			continue
		}
		v := kafkaVariable{name: name, value: strings.TrimSpace(value), key: keyOfKafkaEnv(name)}
		// Compose passes an empty value for ${UNSET}. Only an empty cleanup policy has a meaning: keep all records.
		if v.value != "" || v.key == "log.cleanup.policy" {
			out = append(out, v)
		}
	}
	rank := func(v kafkaVariable) int {
		if strings.HasPrefix(v.name, bitnamiEnvPrefix) {
			return 2*ownName(v.key) + 1
		}
		return 2 * ownName(v.key)
	}
	slices.SortStableFunc(out, func(a, b kafkaVariable) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.name, b.name))
	})
	return out
}

var kafkaEnvSpelling = strings.NewReplacer("___", "-", "__", "_", "_", ".")

func keyOfKafkaEnv(name string) string {
	rest, found := strings.CutPrefix(name, bitnamiEnvPrefix)
	if !found {
		rest = strings.TrimPrefix(name, kafkaEnvPrefix)
	}
	key := kafkaEnvSpelling.Replace(strings.ToLower(rest))
	if strings.HasPrefix(key, listenerPrefix) {
		// Many files write SASL_SSL or SCRAM_SHA_256 with single underscores, so a dot may be inside a name.
		key, _ = keyOfEnv(EnvName(key))
	}
	return key
}

// unescaped returns a value as Kafka reads it. The images copy it into a properties file, where a backslash starts an
// escape or continues the line. Other line breaks are kept, so that a key in PEM can be given as it is.
func unescaped(value string) (string, error) {
	if !strings.Contains(value, `\`) {
		return value, nil
	}
	lines := strings.Split(strings.ReplaceAll(value, "\r\n", "\n"), "\n")
	for i, line := range lines[:len(lines)-1] {
		if backslashes := len(line) - len(strings.TrimRight(line, `\`)); backslashes%2 == 0 {
			lines[i] += `\n\`
		}
	}
	properties, err := userfile.Properties([]byte("value=" + strings.Join(lines, "\n")))
	if err != nil || len(properties) != 1 { // err could quote a part of a secret
		return "", fmt.Errorf("%w: a backslash starts an invalid escape; write it twice", ErrSyntax)
	}
	return properties[0].Value, nil
}

// variableNames joins names for a message.
func variableNames(names []string) string {
	names = sortedUnique(names)
	if more := len(names) - notApplicableMax; more > 0 {
		names = append(names[:notApplicableMax], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, " ")
}

// noteUnreadVariables warns of KAFKA_* variables that would configure Kafka. Applications use the same prefix, so other
// names cause no warning.
func (c *Config) noteUnreadVariables(variables []kafkaVariable) {
	var names []string
	for _, v := range variables {
		if isKafkaKey(v.key) || secretFiles[v.key] != "" {
			names = append(names, shorten(v.name))
		}
	}
	if len(names) > 0 {
		c.adjusted = append(c.adjusted,
			fmt.Sprintf("ignored variables of Kafka's images: %s; to apply them, use the -kafka image or serve --kafka-env", variableNames(names)))
	}
}

// applyKafkaEnv applies the KAFKA_* variables, or warns that they are not read.
func (c *Config) applyKafkaEnv(in Input) {
	variables := kafkaVariables(in.Environ)
	if !in.KafkaEnv {
		c.noteUnreadVariables(variables)
		return
	}
	c.image.on = true
	clusterID := kafkaVariable{name: "CLUSTER_ID", value: strings.TrimSpace(getenv(in.Environ, "CLUSTER_ID"))}
	var unknown []string
	var files []kafkaVariable
	seen := map[string]kafkaVariable{}
	for _, v := range variables {
		if before, found := seen[v.key]; found && before.value != v.value && isKafkaKey(v.key) {
			c.noteConflict(before, v)
		}
		seen[v.key] = v
		switch {
		case v.key == "cluster.id" || v.key == "kraft.cluster.id": // Bitnami's names
			if clusterID.value == "" {
				clusterID = v
			}
		case secretFiles[v.key] != "":
			files = append(files, v)
		case v.key == "opts" && jaasOption.MatchString(v.value):
			c.image.options = v
		case isKafkaKey(v.key):
			c.putVariable(v)
		case protects(v.key) || v.misspellsListeners():
			err := fmt.Errorf("%w%s; it may be a setting for security or retention, so correct or remove it", ErrUnknownKey, suggest(v.key))
			c.problemOf(v.place(), err)
		default:
			unknown = append(unknown, shorten(v.name))
		}
	}
	c.image.variables = seen
	// The files come last, because putSecretFile depends on the keys that the other variables set.
	for _, v := range files {
		c.putSecretFile(in, v)
	}
	c.putClusterID(clusterID)
	if len(unknown) > 0 {
		c.adjusted = append(c.adjusted, "ignored variables that are not broker settings: "+variableNames(unknown))
	}
}

func getenv(environ []string, name string) (value string) {
	for _, entry := range environ {
		if text, found := strings.CutPrefix(entry, name+"="); found {
			value = text
		}
	}
	return value
}

// noteConflict reports two variables that give one key different values. Each image reads only one of them, and there
// is no way to know which image the service was written for.
func (c *Config) noteConflict(weaker, stronger kafkaVariable) {
	// The listeners may be derived from the advertised ones.
	unsecures := securedAddress.MatchString(weaker.value) && !securedAddress.MatchString(stronger.value)
	locates := slices.Contains([]string{"listeners", "log.dirs", "log.dir"}, stronger.key)
	if protects(stronger.key) || unsecures || locates {
		c.problemOf(stronger.place(),
			fmt.Errorf("%w: %s has a different value; remove one of them", ErrInvalid, shorten(weaker.name)))
		return
	}
	c.adjusted = append(c.adjusted,
		fmt.Sprintf("%s is ignored because %s is set too", shorten(weaker.name), shorten(stronger.name)))
}

// putVariable sets the key of a variable. It adapts values that Kafka accepts and that only affect the layout on disk.
func (c *Config) putVariable(v kafkaVariable) {
	value, err := unescaped(v.value)
	if err != nil {
		c.reject(v.key, v.place(), err)
		return
	}
	switch v.key {
	case "log.dirs":
		if dirs := configkey.SplitList(value); len(dirs) > 1 {
			value = dirs[0]
			c.adjusted = append(c.adjusted,
				fmt.Sprintf("%s lists several directories; all data is kept in the first, %s", v.name, value))
		}
	case "log.segment.bytes": // Kafka 3 accepts tiny segments
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && n > 0 && n < byName[v.key].Min {
			value = strconv.FormatInt(byName[v.key].Min, 10)
			c.adjusted = append(c.adjusted,
				fmt.Sprintf("%s=%d is outside the supported range; using %s", v.key, n, value))
		}
	}
	c.put(v.place(), v.key, value, FromKafkaEnv)
}

// securityPrefixes start the names of settings for authentication, encryption and authorization.
var securityPrefixes = []string{
	"ssl.", "sasl.", "jaas.", "security.", "authoriz", "authoris", "authenticat", "acl.", "super.user", "principal.",
	"listener.security.",
}

// protectingKeys are the other keys whose loss would expose or delete data.
var protectingKeys = []string{
	"listener.security.protocol.map", "authorizer.class.name", "allow.everyone.if.no.acl.found",
	"log.retention.ms", "log.retention.minutes", "log.retention.hours", "log.retention.bytes", "log.cleanup.policy",
}

// protects reports whether a key is a setting for security or retention, or probably a misspelling of one.
func protects(key string) bool {
	if key == clientProtocolKey {
		return false // see checkImageSecurity
	}
	if strings.HasPrefix(key, "log.retention.") {
		return true
	}
	if strings.HasPrefix(key, listenerPrefix) {
		return strings.Contains(key, ".ssl.") || strings.Contains(key, ".sasl.") || strings.Contains(key, ".principal.")
	}
	return slices.ContainsFunc(securityPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) ||
		slices.ContainsFunc(protectingKeys, func(known string) bool { return spelling.Distance(key, known) <= 2 })
}

// putClusterID accepts 16 bytes in either alphabet of base64. Kafka takes any text, but a catalog cannot store it.
func (c *Config) putClusterID(v kafkaVariable) {
	if v.value == "" {
		return
	}
	id, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(v.value))
	if err != nil || len(id) != len(c.image.clusterID) {
		c.adjusted = append(c.adjusted, v.name+" is not 16 bytes in base64; a new data directory gets a random cluster id")
		return
	}
	copy(c.image.clusterID[:], id)
}

// KafkaEnv reports whether the KAFKA_* variables were read.
func (c *Config) KafkaEnv() bool { return c.image.on }

// NewClusterID returns the cluster id for a new data directory, or zeros if it is to be random.
func (c *Config) NewClusterID() [16]byte { return c.image.clusterID }
