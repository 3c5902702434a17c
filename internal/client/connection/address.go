package connection

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/loopback"
)

// brokersMax is the maximum number of addresses in a broker list.
const brokersMax = 1_000

// protocols lists the values of security.protocol. They are also valid address prefixes, as in SASL_SSL://HOST:PORT.
var protocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// Bootstrap overrides the brokers with a comma-separated list of HOST:PORT. The default port is 9092, and a port
// alone is on 127.0.0.1. A prefix PROTOCOL:// has the same effect as setting security.protocol.
func (s *Settings) Bootstrap(brokers string) {
	s.bootstrap(fromFlag, brokers, "")
	for _, m := range s.misspelt {
		m.corrected.Bootstrap(brokers)
	}
}

// BootstrapDefault sets the brokers to use when none are configured. It fails if a misspelt environment variable was
// probably intended to set them.
func (s *Settings) BootstrapDefault(brokers string) error {
	for _, m := range s.misspelt {
		if len(m.corrected.Brokers) > 0 {
			return m
		}
	}
	s.Bootstrap(brokers)
	return nil
}

func (s *Settings) bootstrap(from source, brokers, origin string) {
	isProtocol := func(listener string) bool { return slices.Contains(protocols, listener) }
	before := slices.DeleteFunc(s.listeners, func(l string) bool { return !isProtocol(l) })
	s.Brokers = nil
	s.listeners = nil
	delete(s.origins, "bootstrap.servers")
	if origin != "" {
		s.origins["bootstrap.servers"] = origin
	}
	for b := range strings.SplitSeq(brokers, ",") {
		b = strings.TrimSpace(b)
		if b == "" || len(s.Brokers) == brokersMax {
			continue
		}
		if listener, rest, found := strings.Cut(b, "://"); found {
			b = strings.TrimSuffix(rest, "/")
			listener = strings.ToUpper(listener)
			if !slices.Contains(s.listeners, listener) {
				s.listeners = append(s.listeners, listener)
			}
		}
		// Strip USER:PASSWORD@, which would otherwise be printed and recorded. Broker addresses never need it.
		if at := strings.LastIndexByte(b, '@'); at >= 0 {
			// Without a colon before the @, assume that the list was split at a comma inside the password. The previous
			// entry then holds part of the password, so make the list invalid.
			if len(s.Brokers) > 0 && !strings.Contains(b[:at], ":") {
				s.Brokers = append(s.Brokers, noAddress)
				continue
			}
			b = b[at+1:]
		}
		if local := loopback.WithHost(b); local != b {
			// In kafka1:9092,9093 the port is not meant for this machine, which may run another cluster.
			b = local
			if slices.ContainsFunc(s.Brokers, isRemote) {
				b = noAddress
			}
		}
		if _, _, err := net.SplitHostPort(b); err != nil && b != noAddress && !strings.HasSuffix(b, ":") {
			b = net.JoinHostPort(strings.Trim(b, "[]"), "9092")
		}
		s.Brokers = append(s.Brokers, b)
	}
	s.listenersInherited = len(before) > 0 && !slices.ContainsFunc(s.listeners, isProtocol)
	if s.listenersInherited {
		// Keep the earlier protocol, so that overriding the address does not downgrade the connection to plaintext.
		s.listeners = append(before, s.listeners...)
	} else {
		s.listenersFrom = from
		s.listenersOrigin = origin
	}
}

func isRemote(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return !loopback.IsHost(host)
}

// noAddress is an invalid address that is stored in Brokers in place of text that may be part of a password. It makes
// checkAddresses fail.
const noAddress = "?"

// checkAddresses validates the broker addresses. The error identifies an invalid one by its position, because its text
// may be part of a password.
func (s *Settings) checkAddresses() error {
	for i, b := range s.Brokers {
		host, port, err := net.SplitHostPort(b)
		n, notNumber := strconv.ParseUint(port, 10, 16)
		if err != nil || notNumber != nil || n == 0 || strings.ContainsAny(host, "\"'`;/\\<>{}()= \t") {
			place := ""
			if origin := s.origins["bootstrap.servers"]; origin != "" {
				place = origin + ": "
			}
			if strings.ContainsAny(b, "\"'") {
				return fmt.Errorf("%sbroker %d of the list: remove the quotes", place, i+1)
			}
			return fmt.Errorf("%sbroker %d of the list: want HOST:PORT, with a port from 1 to 65535; separate brokers with commas", place, i+1)
		}
	}
	return nil
}

// protocol returns the protocol specified by security.protocol or by an address prefix, or the zero value if neither
// specifies one.
func (s *Settings) protocol() (protocolSetting, error) {
	const key = "security.protocol"
	value, isGiven := s.values[key]
	given := strings.ToUpper(value)
	switch {
	case isGiven && given == "":
		return protocolSetting{}, errEmpty(s.origin(key))
	case slices.Contains(protocols, strings.Trim(given, "\"'")) && !slices.Contains(protocols, given):
		return protocolSetting{}, fmt.Errorf("%s: remove the quotes", s.origin(key))
	case isGiven && !slices.Contains(protocols, given):
		return protocolSetting{}, fmt.Errorf("%s: invalid value %s; allowed: %s",
			s.origin(key), shown(value), strings.Join(protocols, ", "))
	}
	var out protocolSetting
	if isGiven {
		out = protocolSetting{given, s.origin(key) + " is " + given, s.sources[key]}
		if s.listenersInherited && s.listenersFrom < out.from {
			return out, nil
		}
	}
	place := ""
	if s.listenersOrigin != "" {
		place = s.listenersOrigin + ": "
	}
	for _, listener := range s.listeners {
		switch {
		case slices.Contains(protocols, listener) && out.protocol != "" && out.protocol != listener:
			return protocolSetting{}, fmt.Errorf("%san address starts with %s://, but %s; remove one of them", place, listener, out.description)
		case slices.Contains(protocols, listener) && !isGiven:
			out = protocolSetting{listener, "another address uses " + listener, s.listenersFrom}
		case !isGiven && resemblesProtocol(listener):
			return protocolSetting{}, fmt.Errorf("%san address starts with %s://, which is not a security protocol; use one of %s, or set security.protocol",
				place, shown(listener), strings.Join(protocols, ", "))
		}
	}
	if !isGiven && out.protocol != "" {
		out.description = place + "an address starts with " + out.protocol + "://"
	}
	return out, nil
}

// word matches a single word of letters and underscores, which is considered safe to quote in an error. Any other text
// might include a password.
var word = regexp.MustCompile(`^[A-Za-z_]{1,40}$`)

// shown returns the text with which an error message quotes an invalid value. That is a placeholder if the value may
// contain a secret.
func shown(name string) string {
	if !word.MatchString(name) {
		return "(not shown)"
	}
	return name
}

// resemblesProtocol reports whether the name of a listener may be a mistaken attempt to choose a security protocol.
func resemblesProtocol(listener string) bool {
	return strings.Contains(listener, "SSL") || strings.Contains(listener, "TLS") ||
		strings.Contains(listener, "SASL") || strings.HasPrefix(listener, "HTTP")
}
