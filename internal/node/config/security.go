package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/configkey"
	"ottla/internal/base/userfile"
	"ottla/internal/security/acl"
)

// protocols maps Kafka's security protocols to whether they use TLS and SASL.
var protocols = map[string]Listener{
	"PLAINTEXT": {}, "SSL": {TLS: true}, "SASL_PLAINTEXT": {Login: true}, "SASL_SSL": {TLS: true, Login: true},
}

// Protocol returns Kafka's name for the listener's security protocol.
func (l Listener) Protocol() string {
	for name, p := range protocols {
		if p.TLS == l.TLS && p.Login == l.Login {
			return name
		}
	}
	panic("BUG: a protocol without a name")
}

// appliesTo reports whether a key configures TLS listeners, SASL listeners or both. If both results are false, the key
// applies regardless of the listeners.
func appliesTo(name string) (tls, login bool) {
	if _, key, ok := cutListener(name); ok {
		_, key = withoutMechanism(key)
		tls, login = appliesTo(key)
		if tls || login {
			return tls, login
		}
		return true, true // Assume both for any other per-listener key, because it may be a misspelled TLS or SASL key.
	}
	switch {
	case name == "principal.builder.class":
		return true, true
	case name == "connections.max.reauth.ms", name == "connection.failed.authentication.delay.ms":
		return false, true
	}
	return strings.HasPrefix(name, "ssl."), strings.HasPrefix(name, "sasl.")
}

// deferredError is an error in a security setting that matters only if a listener uses the setting. A configuration
// file from Kafka may contain many unused settings.
type deferredError struct {
	name, place string
	err         error
}

// reject records an error in a setting. For a TLS or SASL setting, it defers the error until it is known whether a
// listener uses the setting.
func (c *Config) reject(name, place string, err error) {
	if tls, login := appliesTo(name); err != nil && (tls || login) {
		c.faults = append(c.faults, deferredError{name, place, err})
		return
	}
	c.problemOf(place, err)
}

// secured returns the listeners that use TLS or SASL, including those that speak HTTP.
func (c *Config) secured() []Listener {
	all := append(slices.Clone(c.listeners), c.http, c.registry)
	return slices.DeleteFunc(all, func(l Listener) bool { return !l.TLS && !l.Login })
}

// used reports whether any listener uses the value of a key.
func (c *Config) used(name string) bool {
	tls, login := appliesTo(name)
	if !tls && !login {
		return true
	}
	owner, _, own := cutListener(name)
	return slices.ContainsFunc(c.secured(), func(l Listener) bool {
		applies := (tls && l.TLS) || (login && l.Login)
		switch {
		case !applies || name == handlerKey:
			return false
		case own:
			// Match the listener name as a prefix: if the key came from an environment variable, owner may be the
			// listener name followed by a SASL mechanism.
			return strings.HasPrefix(EnvName(owner)+"_", EnvName(l.Name)+"_") && c.hasMechanismOf(l, name)
		}
		return c.For(l.Name, name) == name
	})
}

// unusedKeysMax is the maximum number of unused keys that one warning lists.
const unusedKeysMax = 100

// resolveSecurity validates the TLS and SASL settings. It runs once the protocols of the listeners are known.
func (c *Config) resolveSecurity() {
	var unused []string
	for _, f := range c.faults {
		switch k, _ := find(f.name); {
		case c.used(f.name):
			c.problemOf(f.place, f.err)
		case k != nil:
			unused = append(unused, f.name)
		default:
			c.notApplicable = append(c.notApplicable, f.name)
		}
	}
	known := c.listenerNames()
	for _, v := range c.Values() {
		if v.Origin >= FromFile && v.Text != "" && !c.used(v.Key.Name) {
			unused = append(unused, v.Key.Name)
		}
		if isListenerCopy(v.Key) {
			c.problemOf(v.place, c.checkOwner(v.Key.Name, known))
		}
	}
	unused = sortedUnique(unused)
	if len(unused) > 0 {
		note := "no listener uses " + strings.Join(unused[:min(len(unused), unusedKeysMax)], " ")
		if more := len(unused) - unusedKeysMax; more > 0 {
			note += fmt.Sprintf(" and %d more", more)
		}
		if len(c.secured()) == 0 {
			note += ", because all listeners are PLAINTEXT (use SSL for encryption, SASL_PLAINTEXT for authentication, or SASL_SSL for both)"
		}
		c.adjusted = append(c.adjusted, note)
	}
	for _, l := range c.secured() {
		c.problem(c.checkSecured(l))
	}
	c.checkAuthorization()
}

// listenerNames returns every listener name that occurs in the configuration, spelled as in environment variables.
func (c *Config) listenerNames() []string {
	known := slices.Collect(maps.Keys(c.protocolMap()))
	for _, list := range [][]string{c.List("listeners"), configkey.SplitList(c.overruled["listeners"].Text)} {
		for _, text := range list {
			if l, err := ParseListener(text); err == nil {
				known = append(known, l.Name)
			}
		}
	}
	known = append(known, c.List("controller.listener.names")...)
	known = append(known, httpName, registryName, defaultListenerName)
	for i, name := range known {
		known[i] = EnvName(name) + "_"
	}
	return known
}

// checkOwner rejects a per-listener setting whose listener does not exist, unless all listeners are PLAINTEXT. A
// misspelled name could leave the intended listener unprotected.
func (c *Config) checkOwner(name string, known []string) error {
	owner, _, _ := cutListener(name)
	prefix := EnvName(owner) + "_"
	isOwner := func(listener string) bool { return strings.HasPrefix(prefix, listener) }
	if len(c.secured()) == 0 || slices.ContainsFunc(known, isOwner) {
		return nil
	}
	return fmt.Errorf("%w: %s: no listener is called %s", ErrInvalid, name, strings.ToUpper(owner))
}

// checkSecured returns an error if a listener lacks a setting that its security protocol requires.
func (c *Config) checkSecured(l Listener) error {
	given := func(key string) bool { return c.ListenerText(l.Name, key) != "" }
	wrong := func(text string) error {
		where := "listeners"
		if c.isWeb(l) {
			where = webKeys[l.Name]
		}
		return c.at(where, fmt.Errorf("%w: listener %s %s", ErrInvalid, l.Name, text))
	}
	if l.TLS && !given("ssl.keystore.location") && !given("ssl.keystore.key") {
		return wrong("uses TLS, but ssl.keystore.location is not set; set it to the file with the certificate and private key")
	}
	if !l.Login {
		return nil
	}
	_, err := c.Passwords(l)
	if c.isWeb(l) {
		return err
	}
	defaultMechanisms := c.For(l.Name, "sasl.enabled.mechanisms") == "sasl.enabled.mechanisms" &&
		c.values["sasl.enabled.mechanisms"].Origin == FromDefault
	if defaultMechanisms && slices.Contains(c.notApplicable, "sasl.kerberos.service.name") {
		return wrong("is configured for Kerberos (GSSAPI), which is not supported; set sasl.enabled.mechanisms")
	}
	takesTokens := slices.Contains(c.Mechanisms(l.Name), "OAUTHBEARER")
	if takesTokens && !given("sasl.oauthbearer.jwks.endpoint.url") {
		return wrong("enables OAUTHBEARER, but sasl.oauthbearer.jwks.endpoint.url is not set, so tokens cannot be verified")
	}
	needsIssuer := takesTokens && !c.Bool(c.For(l.Name, "sasl.oauthbearer.allow.unverified.issuer"))
	if needsIssuer && !given("sasl.oauthbearer.expected.issuer") {
		return wrong("has sasl.oauthbearer.allow.unverified.issuer=false, but sasl.oauthbearer.expected.issuer is not set")
	}
	global := c.Text("ssl.client.auth")
	if l.TLS && global != "none" && c.For(l.Name, "ssl.client.auth") == "ssl.client.auth" {
		c.adjusted = append(c.adjusted,
			fmt.Sprintf("ssl.client.auth=%s does not apply to the SASL listener %s; to request client certificates there too, set %s%s.ssl.client.auth",
				global, l.Name, listenerPrefix, strings.ToLower(l.Name)))
	}
	return err
}

// Mechanisms returns the SASL mechanisms that are enabled on a listener.
func (c *Config) Mechanisms(listener string) []string {
	return c.List(c.For(listener, "sasl.enabled.mechanisms"))
}

// Passwords returns the static PLAIN users that sasl.jaas.config defines for a listener. They apply to the HTTP
// listener even if PLAIN is not enabled, because it always authenticates by name and password.
func (c *Config) Passwords(l Listener) (map[string]string, error) {
	key := c.For(l.Name, "sasl.jaas.config")
	if c.Text(key) == "" || (!c.isWeb(l) && !slices.Contains(c.Mechanisms(l.Name), "PLAIN")) {
		return nil, nil
	}
	module, err := userfile.ParseJAAS(c.Text(key))
	name := c.values[key].Key.Name
	switch {
	case err != nil:
		return nil, c.at(key, fmt.Errorf("%w: %s: %w", ErrInvalid, name, err))
	case module.Module != "PlainLoginModule" && key == "sasl.jaas.config":
		// Kafka ignores sasl.jaas.config without a mechanism prefix, so an unsupported login module in it is not an
		// error.
		return nil, nil
	case module.Module != "PlainLoginModule":
		return nil, c.at(key, fmt.Errorf("%w: %s: allowed: org.apache.kafka.common.security.plain.PlainLoginModule", ErrInvalid, name))
	}
	out := map[string]string{}
	for option, password := range module.Options {
		if user, ok := strings.CutPrefix(option, "user_"); ok {
			out[user] = password
		}
	}
	return out, nil
}

// LoginMax returns the session lifetime for a mechanism on a listener, or 0 if it is unlimited. A value for one
// mechanism does not affect the others, because not all clients can reauthenticate.
func (c *Config) LoginMax(listener, mechanism string) time.Duration {
	key := "connections.max.reauth.ms"
	if own := c.override(listener, strings.ToLower(mechanism), key); own != "" {
		key = own
	}
	return max(c.Millis(key), 0)
}

// SuperUsers returns the principals listed in super.users.
func (c *Config) SuperUsers() (out []string) {
	for name := range strings.SplitSeq(c.Text("super.users"), ";") {
		name = strings.TrimSpace(name)
		if name != "" {
			out = append(out, name)
		}
	}
	return out
}

// Authorizes reports whether ACLs are enforced.
func (c *Config) Authorizes() bool { return c.Text("authorizer.class.name") != "" }

// policyKeys lists the keys for Kafka's policy classes. A policy rejects requests that the ACLs allow, such as creating
// a topic with too many partitions or too few replicas.
var policyKeys = []string{"create.topic.policy.class.name", "alter.config.policy.class.name"}

// checkPolicies rejects a policy class if ACLs are enabled, because the operator relies on a check that Ottla cannot
// run. Without ACLs it only warns: any client can delete topics then, so the policy would protect nothing.
func (c *Config) checkPolicies() {
	for _, name := range policyKeys {
		place, given := c.policies[name]
		if !given {
			continue
		}
		if c.Authorizes() {
			c.problemOf(place, fmt.Errorf("%w: %s: Ottla cannot run Java policy classes; remove the key, and use ACLs to restrict which users may create topics or change configurations", ErrInvalid, name))
		} else {
			c.adjusted = append(c.adjusted, name+" is ignored: Ottla cannot run Java policy classes, so the policy is not enforced")
		}
	}
}

// checkAuthorization validates the policy classes, super.users, the AWS lists and bootstrap.user.
func (c *Config) checkAuthorization() {
	c.checkPolicies()
	c.checkSuperUsers()
	c.checkAWSLists()
	if text := c.Text("bootstrap.user"); text != "" {
		name, password, err := ParseUser(text)
		if err != nil {
			c.problem(c.at("bootstrap.user", fmt.Errorf("%w: bootstrap.user: %w", ErrInvalid, err)))
		} else if name+":" == acl.UserType && strings.Contains(password, ":") {
			c.adjusted = append(c.adjusted, "bootstrap.user starts with User:, so the user would be named User; use NAME:PASSWORD without that prefix")
		}
	}
}

// checkSuperUsers rejects the values of super.users that Kafka rejects. A principal that can never match a client
// causes only a warning, because Kafka accepts it.
func (c *Config) checkSuperUsers() {
	if !c.Authorizes() {
		if c.Text("super.users") != "" {
			c.adjusted = append(c.adjusted, "super.users has no effect, because ACLs are disabled; set authorizer.class.name to enable them")
		}
		return
	}
	const several = " (separate users with semicolons: User:alice;User:bob)"
	for _, name := range c.SuperUsers() {
		why, _ := acl.LintPrincipal(name)
		switch {
		case !strings.Contains(name, ":"):
			c.problem(c.at("super.users",
				fmt.Errorf("%w: super.users: %q: allowed: User:NAME%s", ErrInvalid, shorten(name), several)))
		case name == acl.AnyPrincipal:
			c.adjusted = append(c.adjusted, "super.users: User:* matches no user, because the wildcard works only in ACLs; to give all users full access, remove authorizer.class.name")
		case strings.Count(strings.ToLower(name), "user:") > 1:
			why += several
			fallthrough
		case why != "":
			c.adjusted = append(c.adjusted, "super.users: "+why)
		}
	}
}

// ParseUser splits NAME:PASSWORD. Its error reveals neither part.
func ParseUser(text string) (name, password string, err error) {
	name, password, _ = strings.Cut(strings.TrimSpace(text), ":")
	if name == "" || password == "" {
		return "", "", errors.New("allowed: NAME:PASSWORD")
	}
	return name, password, nil
}

// SecuritySummary describes a listener's encryption and authentication in words.
func (c *Config) SecuritySummary(l Listener) string {
	out := "no encryption"
	if l.TLS {
		out = "TLS"
		if auth := c.ListenerText(l.Name, "ssl.client.auth"); auth != "none" {
			out += ", client certificates " + auth
		}
	}
	switch {
	case l == c.registry && !l.Login && c.AuthenticatesClients():
		return out + ", login as on the Kafka listeners"
	case !l.Login:
		return out + ", no login"
	case l.Name == httpName || l == c.registry:
		return out + ", login by name and password"
	}
	return out + ", login by " + strings.Join(c.Mechanisms(l.Name), " or ")
}

// NoAuthentication is the warning for an unauthenticated listener that other machines can reach.
const NoAuthentication = "NO AUTHENTICATION: any client that can reach this listener can read, write and delete everything; restrict access with a firewall, or listen on 127.0.0.1"

const passwordsInClear = "PASSWORDS IN PLAIN TEXT: clients' passwords or tokens can be intercepted on the network; use SASL_SSL"

// Warnings returns the security warnings for a listener. A loopback listener has none.
func (c *Config) Warnings(l Listener) (out []string) {
	switch {
	case l.Loopback():
		return nil
	case l == c.registry:
		return c.registryWarnings()
	}
	if warning := c.accessWarning(l); warning != "" {
		out = append(out, warning)
	}
	inClear := func(mechanism string) bool { return mechanism == "PLAIN" || mechanism == "OAUTHBEARER" }
	if l.Login && !l.TLS && (l.Name == httpName || slices.ContainsFunc(c.Mechanisms(l.Name), inClear)) {
		out = append(out, passwordsInClear)
	}
	return out
}

// accessWarning describes what any client may do on a Kafka listener, or returns "" if logins and ACLs restrict that.
func (c *Config) accessWarning(l Listener) string {
	if l.Name == httpName {
		return "" // It is no Kafka listener.
	}
	known := l.Login || (l.TLS && c.ListenerText(l.Name, "ssl.client.auth") == "required")
	switch {
	case !known && (!c.Authorizes() || slices.Contains(c.SuperUsers(), "User:ANONYMOUS")):
		return NoAuthentication
	case !known:
		return "NO AUTHENTICATION: any client that can reach this listener has the permissions of User:ANONYMOUS"
	case !c.Authorizes():
		return "NO ACCESS RULES: any user who can log in on this listener can read, write and delete everything; set authorizer.class.name to enable ACLs"
	}
	return ""
}
