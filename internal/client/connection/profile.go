package connection

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"ottla/internal/base/spelling"
	"ottla/internal/base/userfile"
)

// rpkFile holds the relevant parts of an rpk.yaml, or of a redpanda.yaml from before rpk had profiles.
type rpkFile struct {
	Current  string       `yaml:"current_profile"`
	Profiles []rpkProfile `yaml:"profiles"`
	RPK      rpkProfile   `yaml:"rpk"`
	Other    rpkOther     `yaml:",inline"`
}

type rpkProfile struct {
	Name  string      `yaml:"name"`
	Kafka rpkKafkaAPI `yaml:"kafka_api"`
	Other rpkOther    `yaml:",inline"`
}

// rpkOther collects the keys of a YAML mapping that match no struct field.
type rpkOther map[string]yaml.Node

type rpkKafkaAPI struct {
	Brokers []string `yaml:"brokers"`
	TLS     *struct {
		Enabled  string   `yaml:"enabled"`
		CA       string   `yaml:"ca_file"`
		CAOld    string   `yaml:"truststore_file"`
		Cert     string   `yaml:"cert_file"`
		Key      string   `yaml:"key_file"`
		Insecure string   `yaml:"insecure_skip_verify"`
		Other    rpkOther `yaml:",inline"`
	} `yaml:"tls"`
	SASL *struct {
		User      string   `yaml:"user"`
		Password  string   `yaml:"password"`
		Mechanism string   `yaml:"mechanism"`
		Type      string   `yaml:"type"`
		Other     rpkOther `yaml:",inline"`
	} `yaml:"sasl"`
	Other rpkOther `yaml:",inline"`
}

// yamlLine extracts the line number from a YAML error. The rest of the error may quote secrets.
var yamlLine = regexp.MustCompile(`line \d+`)

// Profile applies the named profile from the contents of an rpk.yaml. An empty name selects the file's current_profile.
func (s *Settings) Profile(text []byte, name string) error { return s.profile(text, name, "") }

// profile implements Profile. place is the prefix, such as the file name, for later errors about these settings.
func (s *Settings) profile(text []byte, name, place string) error {
	var file rpkFile
	if err := yaml.Unmarshal(text, &file); err != nil {
		if fault := userfile.YAMLFault(text); fault != nil {
			return fault
		}
		if line := yamlLine.FindString(err.Error()); line != "" {
			return fmt.Errorf("%s: invalid rpk profile", line)
		}
		return errors.New("not YAML, or not a valid rpk configuration")
	}
	if err := file.Other.rejectMisplaced(); err != nil {
		return err
	}
	if len(file.Profiles) == 0 {
		if len(file.RPK.Kafka.Brokers) == 0 {
			return errors.New("the file contains no rpk profile")
		}
		return s.applyProfile(&file.RPK, place)
	}
	if name == "" {
		name = file.Current
	}
	for i := range file.Profiles {
		p := &file.Profiles[i]
		if p.Name != name && (name != "" || len(file.Profiles) > 1) {
			continue
		}
		return s.applyProfile(p, place)
	}
	if name == "" {
		return errors.New("the file has several profiles and no current_profile; select one, as in rpk.yaml#NAME")
	}
	return fmt.Errorf("the file contains no profile %q", name)
}

// rejectUnknown returns an error if o contains any key. It is used inside kafka_api, where every key affects the
// connection.
func (o rpkOther) rejectUnknown(in, allowed string) error {
	for key, value := range o {
		return fmt.Errorf("line %d: unknown key %q in %s; valid keys: %s", value.Line, printable(key), in, allowed)
	}
	return nil
}

// rejectMisplaced returns an error if o contains a key that belongs inside kafka_api, or a misspelling of kafka_api.
func (o rpkOther) rejectMisplaced() error {
	for key, value := range o {
		switch name := squash(key); {
		case spelling.Distance(name, "kafkaapi") <= 2:
			return fmt.Errorf("line %d: unknown key %q: did you mean kafka_api?", value.Line, printable(key))
		case value.Tag != "!!null" && slices.Contains([]string{"tls", "ssl", "sasl", "scram", "brokers"}, name):
			return fmt.Errorf("line %d: %q has no effect here; move it under kafka_api, which accepts brokers, tls and sasl", value.Line, printable(key))
		}
	}
	return nil
}

func (s *Settings) applyProfile(profile *rpkProfile, place string) error {
	if err := profile.Other.rejectMisplaced(); err != nil {
		return err
	}
	p := &profile.Kafka
	given := func(key, value string) {
		if value != "" {
			s.set(fromFile, key, value, place+key)
		}
	}
	if err := p.Other.rejectUnknown("kafka_api", "brokers, tls, sasl"); err != nil {
		return err
	}
	given("brokers", strings.Join(p.Brokers, ","))
	if t := p.TLS; t != nil { // even "tls: {}" enables TLS
		err := t.Other.rejectUnknown("tls", "enabled, ca_file, cert_file, key_file, insecure_skip_verify")
		if err != nil {
			return err
		}
		given(ownTLS, "true")
		given(ownTLS, t.Enabled)
		given(ownCA, t.CAOld)
		given(ownCA, t.CA)
		given(ownCert, t.Cert)
		given(ownKey, t.Key)
		given(ownInsecure, t.Insecure)
	}
	if a := p.SASL; a != nil {
		if err := a.Other.rejectUnknown("sasl", "user, password, mechanism"); err != nil {
			return err
		}
		given(ownUser, a.User)
		given(ownPass, a.Password)
		given("sasl.mechanism", a.Type)
		given("sasl.mechanism", a.Mechanism)
	}
	return nil
}
