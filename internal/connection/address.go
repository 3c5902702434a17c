package connection

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// brokersMax is how many addresses one list may have.
const brokersMax = 1_000

// protocols are the values of security.protocol. An address may begin with one, as in SASL_SSL://HOST:PORT.
var protocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// Bootstrap overrides the brokers: HOST:PORT, several separated by commas. Without a port it is 9092. PROTOCOL://HOST:PORT says
// what security.protocol would say.
func (s *Settings) Bootstrap(brokers string) {
	s.bootstrap(fromFlag, brokers, "")
	for _, m := range s.misspelt {
		m.corrected.Bootstrap(brokers)
	}
}

// BootstrapDefault names the brokers where no source does. It refuses to if a misspelt variable of the environment may have been meant to.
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
	s.Brokers, s.listeners = nil, nil
	if delete(s.origins, "bootstrap.servers"); origin != "" {
		s.origins["bootstrap.servers"] = origin
	}
	for b := range strings.SplitSeq(brokers, ",") {
		if b = strings.TrimSpace(b); b == "" || len(s.Brokers) == brokersMax {
			continue
		}
		if listener, rest, found := strings.Cut(b, "://"); found {
			b = strings.TrimSuffix(rest, "/")
			if listener = strings.ToUpper(listener); !slices.Contains(s.listeners, listener) {
				s.listeners = append(s.listeners, listener)
			}
		}
		if at := strings.LastIndexByte(b, '@'); at >= 0 { // a name and password, which no broker's address has, would be printed and recorded
			if len(s.Brokers) > 0 && !strings.Contains(b[:at], ":") { // the comma before it was one of the password
				s.Brokers = append(s.Brokers, noAddress)
				continue
			}
			b = b[at+1:]
		}
		if _, _, err := net.SplitHostPort(b); err != nil && !strings.HasSuffix(b, ":") {
			b = net.JoinHostPort(strings.Trim(b, "[]"), "9092")
		}
		s.Brokers = append(s.Brokers, b)
	}
	if s.listenersOld = len(before) > 0 && !slices.ContainsFunc(s.listeners, isProtocol); s.listenersOld {
		s.listeners = append(before, s.listeners...) // another address of the cluster is no reason to talk to it in the clear
	} else {
		s.listenersFrom, s.listenersBy = from, origin
	}
}

// noAddress stands in Brokers for what must not be printed.
const noAddress = "?"

// addresses refuses what is no address, by its number: its text may be a part of a password.
func (s *Settings) addresses() error {
	for i, b := range s.Brokers {
		host, port, err := net.SplitHostPort(b)
		n, notNumber := strconv.ParseUint(port, 10, 16)
		if err != nil || notNumber != nil || n == 0 || strings.ContainsAny(host, "\"'`;/\\<>{}()= \t") {
			place := ""
			if origin := s.origins["bootstrap.servers"]; origin != "" {
				place = origin + ": "
			}
			if strings.ContainsAny(b, "\"'") {
				return fmt.Errorf("%sbroker %d of the list: leave out the quotes", place, i+1)
			}
			return fmt.Errorf("%sbroker %d of the list: want HOST:PORT, with a port from 1 to 65535, several separated by commas", place, i+1)
		}
	}
	return nil
}

// protocol is what security.protocol and the addresses say; the zero value: neither says anything.
func (s *Settings) protocol() (said, error) {
	const key = "security.protocol"
	value, isGiven := s.values[key]
	given := strings.ToUpper(value)
	switch {
	case isGiven && given == "":
		return said{}, errEmpty(s.origin(key))
	case slices.Contains(protocols, strings.Trim(given, "\"'")) && !slices.Contains(protocols, given):
		return said{}, fmt.Errorf("%s: leave out the quotes", s.origin(key))
	case isGiven && !slices.Contains(protocols, given):
		return said{}, fmt.Errorf("%s: %s: allowed: %s", s.origin(key), shown(value), strings.Join(protocols, ", "))
	}
	var out said
	if isGiven {
		out = said{given, s.origin(key) + " says " + given, s.sources[key]}
		if s.listenersOld && s.listenersFrom < out.from {
			return out, nil
		}
	}
	place := ""
	if s.listenersBy != "" {
		place = s.listenersBy + ": "
	}
	for _, listener := range s.listeners {
		switch {
		case slices.Contains(protocols, listener) && out.protocol != "" && out.protocol != listener:
			return said{}, fmt.Errorf("%san address begins with %s://, but %s: leave out one of them", place, listener, out.words)
		case slices.Contains(protocols, listener) && !isGiven:
			out = said{listener, "another address says " + listener, s.listenersFrom}
		case !isGiven && (strings.Contains(listener, "SSL") || strings.Contains(listener, "TLS") || strings.Contains(listener, "SASL") || strings.HasPrefix(listener, "HTTP")):
			return said{}, fmt.Errorf("%san address begins with %s://: allowed: %s; or say how to connect with security.protocol", place, shown(listener), strings.Join(protocols, ", "))
		}
	}
	if !isGiven && out.protocol != "" {
		out.words = place + "an address begins with " + out.protocol + "://"
	}
	return out, nil
}

// word is what a name looks like, as opposed to a value with something else, maybe a password, on the same line.
var word = regexp.MustCompile(`^[A-Za-z_]{1,40}$`)

// shown is a mistaken name for an error, unless it may hold a secret.
func shown(name string) string {
	if !word.MatchString(name) {
		return "(not shown)"
	}
	return name
}
