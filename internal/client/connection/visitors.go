package connection

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// AnonymousOptions is like Options, but omits everything that identifies the owner of the settings: SASL and the client
// certificate. They are not even loaded. It is for connections on behalf of other people.
func (s *Settings) AnonymousOptions() ([]kgo.Opt, error) {
	without := *s
	without.anonymous = true
	return without.Options()
}

// PasswordMechanisms returns the SASL mechanisms to use with the passwords of other people, in order of preference: the
// configured mechanism if it takes a password, and otherwise all that do.
func (s *Settings) PasswordMechanisms() []string {
	all := []string{"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"}
	if own := strings.ToUpper(s.values["sasl.mechanism"]); slices.Contains(all, own) {
		return []string{own}
	}
	return all
}

// WithPassword returns a mechanism of PasswordMechanisms that authenticates as the given user.
func WithPassword(mechanism, user, password string) sasl.Mechanism {
	switch mechanism {
	case "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism()
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	}
	return scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
}
