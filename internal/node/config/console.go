package config

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// The values of the configuration key "console".
const (
	ConsoleOff   = "off"
	ConsoleRead  = "read"
	ConsoleWrite = "write"
)

// Console returns the mode of the web console. It defaults to off unless http.listener is a loopback address, so that a
// port opened for Prometheus does not expose records by accident.
func (c *Config) Console() string {
	l, on := c.HTTP()
	switch mode := c.Text("console"); {
	case on && mode != "":
		return mode
	case on && l.Loopback():
		return ConsoleWrite
	}
	return ConsoleOff
}

// CheckRegistry returns an error if address is not a valid schema registry URL. The error omits the address, which may
// contain a password.
func CheckRegistry(address string) error {
	if !isBaseURL(address) {
		return errors.New("want http://HOST:PORT or https://HOST:PORT, with USER:PASSWORD@ before the host for a login")
	}
	return nil
}

// CheckSignOutURL returns an error if address is neither empty nor a place to which a browser can be sent.
func CheckSignOutURL(address string) error {
	u, err := url.Parse(address)
	if err == nil && !strings.ContainsAny(address, ` "'`) {
		isPath := u.Scheme == "" && u.Host == "" && strings.HasPrefix(address, "/")
		isWeb := (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
		if address == "" || isPath || isWeb {
			return nil
		}
	}
	return errors.New("want a path such as /oauth2/sign_out, or a URL that starts with https://")
}

// isBaseURL reports whether address is an HTTP or HTTPS URL to which a path can be appended.
func isBaseURL(address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Host != "" && u.RawQuery == "" && u.Fragment == ""
}

func (c *Config) checkConsole() {
	const registryKey = "console.schema.registry.url"
	if err := CheckRegistry(c.Text(registryKey)); err != nil && c.Text(registryKey) != "" {
		c.problem(c.at(registryKey, fmt.Errorf("%w: %s: %w", ErrInvalid, registryKey, err)))
	}
	c.checkHostNames("console.hosts")
	const (
		signOutKey = "console.sign.out.url"
		namesKey   = "metrics.names.authorize"
	)
	if err := CheckSignOutURL(c.Text(signOutKey)); err != nil {
		c.problem(c.at(signOutKey, fmt.Errorf("%w: %s: %w", ErrInvalid, signOutKey, err)))
	}
	if c.Bool(namesKey) && !c.Authorizes() {
		c.problem(c.at(namesKey, fmt.Errorf("%w: %s requires authorizer.class.name, because every user has all permissions without ACLs", ErrInvalid, namesKey)))
	}
	if mode := c.Text("console"); mode != "" && mode != ConsoleOff && c.Text("http.listener") == "off" {
		c.problem(c.at("console",
			fmt.Errorf("%w: console=%s requires an HTTP address, but http.listener is off", ErrInvalid, mode)))
	}
}

func (c *Config) checkHostNames(key string) {
	for _, host := range c.List(key) {
		if strings.ContainsAny(host, ":/*") {
			c.problem(c.at(key, fmt.Errorf("%w: %s contains %q: want host names without scheme, port or wildcard", ErrInvalid, key, host)))
		}
	}
}
