package config

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/configkey"
	"ottla/internal/base/userfile"
)

// This file reads the files that are mounted into Kafka's images: properties, credentials and JAAS. It also finds the
// volume for the data.

// mountedProperties lists where the images of Apache Kafka and Bitnami look for a properties file.
var mountedProperties = []string{
	"/mnt/shared/config/server.properties",
	"/bitnami/kafka/config/server.properties",
	"/opt/bitnami/kafka/config/server.properties",
	"/etc/kafka/docker/server.properties",
}

func (in Input) readFile(name string) ([]byte, error) {
	if in.ReadFile == nil {
		return nil, fs.ErrNotExist
	}
	return in.ReadFile(name)
}

// withMountedFile returns in with the mounted properties file, if there is one and no other was specified. That file
// was written for the container, so it overrides the presets, unlike a file that was written for another machine.
func (c *Config) withMountedFile(in Input) Input {
	if !in.KafkaEnv || in.FileName != "" {
		return in
	}
	for _, name := range mountedProperties {
		text, err := in.readFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		c.problemOf("configuration file", err)
		in.FileName = name
		in.File = text
		in.defaults = in.Preset
		in.Preset = nil
		break
	}
	return in
}

// dataVolumes maps the places where the images of Bitnami and Apache Kafka expect a volume to their default log.dirs.
var dataVolumes = map[string]string{
	"/bitnami":                 "/bitnami/kafka/data",
	"/bitnami/kafka":           "/bitnami/kafka/data",
	"/bitnami/kafka/data":      "/bitnami/kafka/data",
	"/tmp/kafka-logs":          "/tmp/kafka-logs",
	"/tmp/kraft-combined-logs": "/tmp/kraft-combined-logs",
}

// useMountedVolume replaces the image's data directory if a volume is mounted at another image's. That volume would
// otherwise stay empty, and the data would be lost with the container.
func (c *Config) useMountedVolume(in Input) {
	if !c.packaged("log.dirs") || c.values["log.dirs"].Origin == FromDefault {
		return
	}
	mounts, err := in.readFile("/proc/self/mountinfo")
	if !errors.Is(err, fs.ErrNotExist) {
		c.problemOf("failed to look for a data volume; set KAFKA_LOG_DIRS", err)
	}
	const mountPoint = 4 // the index of the field; see proc_pid_mountinfo(5)
	var dirs []string
	for line := range strings.Lines(string(mounts)) {
		if fields := strings.Fields(line); len(fields) > mountPoint && dataVolumes[fields[mountPoint]] != "" {
			dirs = append(dirs, dataVolumes[fields[mountPoint]])
		}
	}
	if len(dirs) == 0 {
		return
	}
	// A wrong guess would start an empty broker beside the data of an earlier start.
	if _, err := in.readFile(path.Join(c.Text("log.dirs"), "meta.properties")); !errors.Is(err, fs.ErrNotExist) {
		dirs = append(dirs, c.Text("log.dirs"))
	}
	dirs = sortedUnique(dirs)
	if len(dirs) > 1 {
		c.problem(fmt.Errorf("%w: the data could be in %s; set KAFKA_LOG_DIRS to one of them",
			ErrInvalid, strings.Join(dirs, " or ")))
		return
	}
	c.put("the mounted volume", "log.dirs", dirs[0], FromKafkaEnv)
}

// secretsDir holds the files that the variables of secretFiles name.
const secretsDir = "/etc/kafka/secrets"

// secretFiles maps the variables that name a file in secretsDir, spelled as keys, to the keys that they set.
var secretFiles = map[string]string{
	"ssl.keystore.filename":      "ssl.keystore.location",
	"ssl.truststore.filename":    "ssl.truststore.location",
	"ssl.keystore.credentials":   "ssl.keystore.password",
	"ssl.key.credentials":        "ssl.key.password",
	"ssl.truststore.credentials": "ssl.truststore.password",
}

// putSecretFile sets a location to the file that v names, or a password to its content.
func (c *Config) putSecretFile(in Input, v kafkaVariable) {
	key := secretFiles[v.key]
	value := path.Join(secretsDir, v.value)
	// The images replace the key only if a listener's name ends in SSL. Files with other names set the key themselves.
	if c.values[key].Origin == FromKafkaEnv && !strings.Contains(c.Text("advertised.listeners"), "SSL://") {
		return
	}
	if byName[key].Type == configkey.Password {
		text, err := in.readFile(value)
		if err == nil {
			value, err = userfile.Secret(text)
		}
		if err != nil {
			// The message omits the file's name, because a common mistake is to give the password in its place.
			for errors.Unwrap(err) != nil {
				err = errors.Unwrap(err)
			}
			c.reject(key, v.place(), fmt.Errorf("%w: want the name of a file in %s that holds the password: %w", ErrInvalid, secretsDir, err))
			return
		}
	}
	c.put(v.place(), key, value, FromKafkaEnv)
}

// jaasOption matches the option of Java that names a JAAS file.
var jaasOption = regexp.MustCompile(`-Djava\.security\.auth\.login\.config==?["']?(?:file:)?([^\s"']+)`)

// jaasSection is the section of a JAAS file for brokers. NAME.KafkaServer replaces it for one listener.
const jaasSection = "KafkaServer"

// putJAASFile takes the PLAIN users from the JAAS file that KAFKA_OPTS names. As in Kafka, a listener's own
// sasl.jaas.config overrides the file, and the file overrides the key without a prefix.
func (c *Config) putJAASFile(in Input) {
	const key = "sasl.jaas.config"
	options := jaasOption.FindAllStringSubmatch(c.image.options.value, -1)
	if len(options) == 0 || c.values[key].Origin > FromKafkaEnv {
		return
	}
	name := options[len(options)-1][1]
	place := c.image.options.place() + ": JAAS file " + shorten(name)
	var sections map[string][]userfile.JAAS
	text, err := in.readFile(name)
	if err == nil {
		sections, err = userfile.JAASFile(text)
	}
	if err != nil {
		c.reject(key, place, err)
		return
	}
	put := func(key string, modules []userfile.JAAS) {
		if users, err := plainUsers(modules); err != nil {
			c.reject(key, place, err)
		} else {
			c.put(place, key, users, FromKafkaEnv)
		}
	}
	for _, item := range c.List("listeners") {
		l, _ := ParseListener(item) // resolveListeners reports the error
		own := strings.ToLower(l.Name)
		if modules, found := sections[own+"."+jaasSection]; found && c.For(l.Name, key) == key {
			put(listenerPrefix+own+".plain."+key, modules)
		}
	}
	if modules, found := sections[jaasSection]; found {
		put(key, modules)
	} else {
		c.image.noJAASSection = place
	}
}

var jaasEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// plainUsers returns the PLAIN users of a section as a value of sasl.jaas.config.
func plainUsers(modules []userfile.JAAS) (string, error) {
	supported := func(m userfile.JAAS) bool {
		return m.Module == "PlainLoginModule" || m.Module == "ScramLoginModule" || m.Module == "OAuthBearerLoginModule"
	}
	if !slices.ContainsFunc(modules, supported) {
		return "", fmt.Errorf("%w: %s has no login module for PLAIN, SCRAM or OAUTHBEARER; others are not supported", ErrInvalid, jaasSection)
	}
	var out strings.Builder
	out.WriteString("org.apache.kafka.common.security.plain.PlainLoginModule required")
	for _, m := range slices.Backward(modules) { // the first module's password for a user applies
		for _, option := range slices.Sorted(maps.Keys(m.Options)) {
			if m.Module != "PlainLoginModule" || !strings.HasPrefix(option, "user_") {
				continue
			}
			if strings.Contains(m.Options[option], "${") { // taken literally, it would be easy to guess
				return "", fmt.Errorf("%w: a password refers to a property of Java with ${...}; write the password itself", ErrInvalid)
			}
			fmt.Fprintf(&out, ` "%s"="%s"`, jaasEscapes.Replace(option), jaasEscapes.Replace(m.Options[option]))
		}
	}
	return out.String() + ";", nil
}
