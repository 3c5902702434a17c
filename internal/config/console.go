package config

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// The values of the key console.
const (
	ConsoleOff   = "off"
	ConsoleRead  = "read"
	ConsoleWrite = "write"
)

// Console says what the console may do. A port that was opened to other machines for Prometheus does not begin to show messages by itself.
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

// CheckRegistry says whether a text is the address of a schema registry. Its error does not repeat the text, which may have a password.
func CheckRegistry(address string) error {
	if u, err := url.Parse(address); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" || u.Fragment != "" {
		return errors.New("want http://HOST:PORT or https://HOST:PORT, with USER:PASSWORD@ before the host for a login")
	}
	return nil
}

func (c *Config) checkConsole() {
	const registryKey = "console.schema.registry.url"
	if err := CheckRegistry(c.Text(registryKey)); err != nil && c.Text(registryKey) != "" {
		c.problem(c.at(registryKey, fmt.Errorf("%w: %s: %w", ErrInvalid, registryKey, err)))
	}
	for _, host := range c.List("console.hosts") {
		if strings.ContainsAny(host, ":/*") {
			c.problem(c.at("console.hosts", fmt.Errorf("%w: console.hosts has %q: want host names without scheme, port or wildcard", ErrInvalid, host)))
		}
	}
	if mode := c.Text("console"); mode != "" && mode != ConsoleOff && c.Text("http.listener") == "off" {
		c.problem(c.at("console", fmt.Errorf("%w: console=%s needs an address, and http.listener is off", ErrInvalid, mode)))
	}
}
