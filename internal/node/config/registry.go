package config

import (
	"fmt"
	"slices"
	"strings"
)

// registryName is the name of the registry's listener in per-listener keys.
const registryName = "SCHEMA_REGISTRY"

// Registry returns the listener of the built-in schema registry, and reports whether there is one.
func (c *Config) Registry() (l Listener, on bool) { return c.registry, c.registry.Name != "" }

// WebListeners returns the listeners that speak HTTP.
func (c *Config) WebListeners() []Listener {
	return slices.DeleteFunc([]Listener{c.http, c.registry}, func(l Listener) bool { return l.Name == "" })
}

// webKeys maps the names of those listeners to their keys.
var webKeys = map[string]string{httpName: "http.listener", registryName: RegistryListenerKey}

func (c *Config) isWeb(l Listener) bool { return l == c.http || l == c.registry }

// RequiresCertificate reports whether a listener admits only clients with a certificate.
func (c *Config) RequiresCertificate(l Listener) bool {
	return l.TLS && strings.EqualFold(c.ListenerText(l.Name, "ssl.client.auth"), "required")
}

// AuthenticatesClients reports whether any Kafka listener requires a password, a token or a client certificate.
func (c *Config) AuthenticatesClients() bool {
	return slices.ContainsFunc(c.listeners, func(l Listener) bool { return l.Login || c.RequiresCertificate(l) })
}

// RegistryIsAnonymous reports whether the registry admits clients without any credentials.
func (c *Config) RegistryIsAnonymous() bool {
	return !c.registry.Login && !c.RequiresCertificate(c.registry) && !c.AuthenticatesClients()
}

func (c *Config) checkRegistry() {
	c.checkHostNames("schema.registry.hosts")
	l, on := c.Registry()
	if on && !l.Loopback() && c.RegistryIsAnonymous() && !c.Bool("schema.registry.allow.anonymous") {
		c.problem(c.at(RegistryListenerKey,
			fmt.Errorf("%w: %s=%s would let other machines change schemas without a login; listen on 127.0.0.1, require logins on a Kafka listener, or set schema.registry.allow.anonymous=true",
				ErrInvalid, RegistryListenerKey, l.Addr())))
	}
}

// registryWarnings returns the warnings for a registry that other machines can reach.
func (c *Config) registryWarnings() []string {
	takesPasswords := c.registry.Login || slices.ContainsFunc(c.listeners, func(l Listener) bool { return l.Login })
	switch {
	case c.RegistryIsAnonymous():
		return []string{"NO AUTHENTICATION: any client that can reach the schema registry has the permissions of User:ANONYMOUS"}
	case takesPasswords && !c.registry.TLS:
		return []string{passwordsInClear}
	}
	return nil
}
