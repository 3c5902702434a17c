package connection

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/userfile"
)

// Keys that Java clients do not have.
const (
	ownUser       = "user"
	ownPass       = "pass"
	ownToken      = "token"
	ownTLS        = "tls.enabled"
	ownCA         = "tls.ca"
	ownCert       = "tls.cert"
	ownKey        = "tls.key"
	ownInsecure   = "tls.insecure_skip_verify"
	ownServerName = "tls.server_name"
	ownAWSKey     = "aws.access.key.id"
	ownAWSSecret  = "aws.secret.access.key"
	ownAWSToken   = "aws.session.token"
)

// known are the keys that are followed.
var known = []string{
	"bootstrap.servers", "security.protocol", "sasl.mechanism", "sasl.jaas.config", "sasl.oauthbearer.token.endpoint.url",
	"ssl.truststore.type", "ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.certificates",
	"ssl.keystore.type", "ssl.keystore.location", "ssl.keystore.password", "ssl.keystore.key", "ssl.keystore.certificate.chain",
	"ssl.key.password", "ssl.endpoint.identification.algorithm", "ssl.enabled.protocols",
	ownUser, ownPass, ownToken, ownTLS, ownCA, ownCert, ownKey, ownInsecure, ownServerName, ownAWSKey, ownAWSSecret, ownAWSToken,
}

// aliases are other tools' names for the same, as they stand after -X, in a profile, or in the environment.
var aliases = map[string]string{
	"brokers": "bootstrap.servers", "bootstrap": "bootstrap.servers", "bootstrap.server": "bootstrap.servers", "broker": "bootstrap.servers",
	"password": ownPass, "username": ownUser, "sasl.username": ownUser, "sasl.password": ownPass, "sasl.user": ownUser,
	"sasl.mechanisms": "sasl.mechanism", "sasl.type": "sasl.mechanism",
	"tls.truststore": ownCA, "tls.insecure": ownInsecure,
	// librdkafka's
	"metadata.broker.list": "bootstrap.servers", "ssl.ca.location": ownCA, "ssl.certificate.location": ownCert, "ssl.key.location": ownKey,
	"ssl.ca.pem": "ssl.truststore.certificates", "ssl.certificate.pem": "ssl.keystore.certificate.chain", "ssl.key.pem": "ssl.keystore.key",
}

// replaces are keys that say the same in other words: the one that comes later counts, so that a file overrides the
// environment, and a flag the file, whichever words they use.
var replaces = map[string][]string{
	"security.protocol":           {ownTLS},
	"sasl.jaas.config":            {ownUser, ownPass, ownToken},
	"ssl.truststore.location":     {ownCA, "ssl.truststore.certificates"},
	"ssl.truststore.certificates": {ownCA, "ssl.truststore.location"},
	"ssl.keystore.location":       {ownCert, ownKey, "ssl.keystore.key", "ssl.keystore.certificate.chain"},
	"ssl.keystore.key":            {ownCert, ownKey, "ssl.keystore.location"},

	"sasl.oauthbearer.token.endpoint.url": {ownToken},
}

// refused are keys of Java clients and librdkafka that change how these connect, and that have no counterpart here, with the
// values that ask for nothing special.
var refused = map[string][]string{
	"ssl.cipher.suites": nil, "ssl.curves.list": nil, "ssl.sigalgs.list": nil, "ssl.crl.location": nil, "ssl.engine.factory.class": nil,
	"ssl.engine.location": nil, "ssl.engine.id": {"dynamic"}, "ssl.ca.certificate.stores": {"Root"}, "enable.ssl.certificate.verification": {"true"},
	"client.dns.lookup": {"use_all_dns_ips", "default", "resolve_canonical_bootstrap_servers_only"}, "bootstrap.controllers": nil,
}

// insteadOf is what to do in place of a refused key, where there is something.
var insteadOf = map[string]string{
	"enable.ssl.certificate.verification": "to trust any certificate, give " + ownInsecure + "=true",
	"bootstrap.controllers":               "name brokers with bootstrap.servers",
}

// unneeded are keys of Java clients and librdkafka that are about security by their names, and without which the connection is
// the same: where they carry a login that is missing here, logging in says so.
var unneeded = regexp.MustCompile(`^(ssl\.(protocol|provider|providers|(key|trust)manager\.algorithm|secure\.random\.implementation)|` +
	`sasl\.(login|client\.callback|kerberos|oauthbearer)\..+|security\.providers|enable\.sasl\.oauthbearer\.unsecure\.jwt)$`)

// family is how keys begin that are about connecting.
var family = regexp.MustCompile(`^(ssl|sasl|security|tls|bootstrap)[._-]`)

// decisive are the keys without which a secured cluster is talked to in the clear, or another one is. Frameworks put a prefix
// before them.
var decisive = regexp.MustCompile(`^.+?\.(bootstrap\.servers|security\.protocol|(ssl|sasl)\..+)$`)

// foreign are prefixes of keys for connections to something else.
var foreign = regexp.MustCompile(`^(confluent|(.+\.)?schema\.registry|(admin\.)?listeners\.https)\.`)

// canonical is a key as it stands in known, if it is there under any name.
func canonical(key string) (string, bool) {
	key = strings.ToLower(strings.TrimSpace(key))
	if other, ok := aliases[key]; ok {
		key = other
	}
	_, isRefused := refused[key]
	return key, isRefused || slices.Contains(known, key)
}

// meant finds the key that was probably meant by one that is not known; "" if it looks like none.
func meant(key string) string {
	key = strings.ToLower(key)
	if unneeded.MatchString(key) {
		return ""
	}
	best, bestDistance := "", 4
	try := func(name string) {
		short := squash(name)
		d := userfile.Distance(squash(key), short)
		rest, begins := strings.CutPrefix(strings.TrimLeft(key, `"' `), name)
		if begins && len(name) > 4 && strings.IndexFunc(rest, isKeyRune) != 0 { // another separator than = stands behind it
			d = 0
		}
		if d <= len(short)/5 && (d < bestDistance || d == bestDistance && name < best) {
			best, bestDistance = name, d
		}
	}
	for _, name := range known {
		try(name)
	}
	for name := range aliases {
		try(name)
	}
	for name := range refused {
		try(name)
	}
	return best
}

func isKeyRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-'
}

// squash leaves of a key what is the same in security.protocol, security_protocol and securityProtocol.
func squash(key string) string {
	return strings.Map(func(r rune) rune {
		if r == '.' || r == '_' || r == '-' || !isKeyRune(r) {
			return -1
		}
		return r
	}, strings.ToLower(key))
}

// mistaken says what is wrong with a key of a file that is not known, if it may be about connecting. has tells which known keys
// the file has beside it.
func mistaken(p userfile.Property, has func(key string) bool) error {
	key := p.Name
	dotted := strings.Map(func(r rune) rune {
		if r == '_' || r == '-' {
			return '.'
		}
		return r
	}, strings.ToLower(key))
	if dotted == "user.name" { // a property of Java itself
		return nil
	}
	switch near := meant(key); {
	case strings.ContainsAny(key, "{}<>"), near == "" && strings.ContainsAny(key, "\",;"): // of JSON, XML or a table
		return errors.New("want KEY=VALUE, as in a client.properties")
	case near != "" && strings.EqualFold(printable(key), near):
		return fmt.Errorf("want %s=VALUE, without quotes around the key, and with = behind it", near)
	case near != "":
		return fmt.Errorf("unknown key %q: did you mean %s?", printable(key), near)
	case decisive.MatchString(dotted) && !foreign.MatchString(dotted) && !strings.EqualFold(p.Value, "false"):
		return misplaced(key, decisive.FindStringSubmatch(dotted)[1], has)
	case family.MatchString(strings.ToLower(key)) && !unneeded.MatchString(strings.ToLower(key)):
		return fmt.Errorf("unknown key %q: it may change how to connect; remove it, or correct it", printable(key))
	}
	return nil
}

// misplaced refuses a key with a prefix, unless the file has it without one, too. rest is what stands behind the prefix.
func misplaced(key, rest string, has func(key string) bool) error {
	if _, ok := canonical(rest); !ok {
		if unneeded.MatchString(rest) {
			return nil
		}
		if rest = meant(rest); rest == "" {
			rest = "security.protocol" // as for ssl.enabled
		}
	}
	if has(rest) {
		return nil
	}
	return fmt.Errorf("%q is not followed: write it as %s", printable(key), rest)
}

// printable is the beginning of a key: a line without a separator is all key, and may hold a secret.
func printable(key string) string {
	if end := strings.IndexFunc(strings.TrimLeft(key, `"' `), func(r rune) bool { return !isKeyRune(r) }); end >= 0 {
		key = strings.TrimLeft(key, `"' `)[:end]
	}
	return key[:min(len(key), 80)]
}

// plainKey is what a key of a client looks like, as opposed to a line that is none.
var plainKey = regexp.MustCompile(`^([a-z0-9_-]+\.)+[a-z0-9_-]+$|^(acks|retries|debug|interceptors)$`)

// note is how a property that is not needed is called: by its key, or where that may be something else, a part of a secret for
// example, by its line.
func note(p userfile.Property) string {
	if p.Value != "" && len(p.Name) <= 80 && plainKey.MatchString(p.Name) {
		return p.Name
	}
	return fmt.Sprintf("line %d", p.Line)
}
