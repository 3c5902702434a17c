package connection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"

	"ottla/internal/security/awsauth"
)

// Keys that only the portable form has. None of them can name a profile or a file.
const (
	keyAWSRegion     = "aws.region"
	keyAWSDelegated  = "aws.broker.identity" // "true" asks the broker to use its own identity
	keyAWSRole       = "aws.role.arn"
	keyAWSSession    = "aws.role.session.name"
	keyAWSExternalID = "aws.role.external.id" // stored as a secret
	keyAWSSTSRegion  = "aws.sts.region"
	keyAWSSTSFIPS    = "aws.sts.fips"
)

var portableIAMSettings = []string{
	keyLoginHandler, keyAWSRegion, keyAWSDelegated, keyAWSRole, keyAWSSession, keyAWSSTSRegion, keyAWSSTSFIPS,
}

// exportIAM adds either credentials, or the request that the broker use its own. Settings that name a profile or keys
// are never delegated, because the broker would replace that identity with another.
func (s *Settings) exportIAM(m *iam, settings, secrets map[string]string) error {
	put := func(to map[string]string, key, value string) {
		if value != "" {
			to[key] = value
		}
	}
	if m.name == "OAUTHBEARER" {
		settings[keyLoginHandler] = iamHandler
	}
	if !m.hasFixedKeys() { // Older brokers accept fixed keys, but no region.
		put(settings, keyAWSRegion, m.region)
	}
	if id := m.identity; s.DelegateAWS && id.Profile == "" && !id.Keys.HasKeys() {
		settings[keyAWSDelegated] = "true"
		put(settings, keyAWSRole, id.Role.ARN)
		put(settings, keyAWSSession, id.Role.SessionName)
		put(settings, keyAWSSTSRegion, id.Role.Region)
		put(secrets, keyAWSExternalID, id.Role.ExternalID)
		if id.Role.FIPS {
			settings[keyAWSSTSFIPS] = "true"
		}
		return nil
	}
	value, err := m.credentials(context.Background())
	if err != nil {
		return fmt.Errorf("%s: %w", IAMFailed, err)
	}
	secrets[ownAWSKey] = value.AccessKeyID
	secrets[ownAWSSecret] = value.SecretAccessKey
	put(secrets, ownAWSToken, value.SessionToken)
	if value.CanExpire {
		s.expiry = value.Expires
	}
	return nil
}

// portableIAM returns the mechanism that exportIAM has described. It reads the broker's AWS configuration only if the
// policy allows that.
func (s *Settings) portableIAM(mechanism string) (*iam, error) {
	m := &iam{name: mechanism, region: s.values[keyAWSRegion]}
	if !DelegatesAWS(s.values) {
		m.identity.Keys = s.awsKeys()
		if !m.identity.Keys.HasKeys() {
			return nil, errors.New("the request has no AWS credentials for the source")
		}
		return m, nil
	}
	if err := s.policy.CheckAWS(s.Brokers, s.values); err != nil {
		return nil, err
	}
	m.policy = &s.policy
	m.region = cmp.Or(m.region, awsauth.EnvironmentRegion())
	if s.values[keyAWSRole] == "" {
		return m, nil
	}
	m.identity.Role = awsauth.Role{
		ARN:         s.values[keyAWSRole],
		SessionName: s.values[keyAWSSession],
		ExternalID:  s.values[keyAWSExternalID],
		Region:      s.values[keyAWSSTSRegion],
		FIPS:        s.values[keyAWSSTSFIPS] == "true",
	}
	return m, checkRole(m.identity.Role)
}

// DelegatesAWS reports whether portable settings ask the broker to use its own AWS identity.
func DelegatesAWS(settings map[string]string) bool { return settings[keyAWSDelegated] == "true" }

// CheckAWS returns an error unless the broker may use its own AWS identity for a source with these portable settings.
func (p Policy) CheckAWS(brokers []string, settings map[string]string) error {
	if len(brokers) == 0 {
		return errors.New("the source has no address")
	}
	for _, address := range brokers {
		if err := p.checkAWSHost(address); err != nil {
			return err
		}
	}
	if role := settings[keyAWSRole]; role != "" && !slices.Contains(p.AWSRoles, role) {
		return fmt.Errorf("the role %.200q is not in this broker's migrate.aws.roles", role)
	}
	return nil
}

// checkAWSHost returns an error unless an entry of AWSHosts matches the address. An entry is HOST or HOST:PORT. A *
// matches only within one label, so that *.amazonaws.com does not cover the machines of other AWS customers.
func (p Policy) checkAWSHost(address string) error {
	host, port, err := net.SplitHostPort(address)
	labels := func(name string) string { return strings.ReplaceAll(strings.ToLower(name), ".", "/") }
	admits := func(entry string) bool {
		pattern, wantPort, err := net.SplitHostPort(entry)
		if err != nil {
			pattern = entry
			wantPort = port
		}
		matches, _ := path.Match(labels(pattern), labels(host)) // an invalid pattern matches nothing
		return matches && port == wantPort
	}
	if err == nil && !strings.Contains(host, "/") && slices.ContainsFunc(p.AWSHosts, admits) {
		return nil
	}
	return fmt.Errorf("the source's address %.300q is not in this broker's migrate.aws.hosts; list all of the source's brokers there", address)
}
