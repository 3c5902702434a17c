package config

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/configkey"
	"ottla/internal/base/loopback"
)

// RegistryListenerKey turns the built-in schema registry on.
const RegistryListenerKey = "schema.registry.listener"

// Listener is a named address.
type Listener struct {
	Name string
	Host string // empty or a wildcard address: every interface
	Port int    // 0: any free one
	TLS  bool   // connections are encrypted
	// Login says that clients have to log in (SASL).
	Login bool
}

// Addr is the address in the form that net.Listen takes.
func (l Listener) Addr() string { return net.JoinHostPort(l.Host, strconv.Itoa(l.Port)) }

// BindError adds the address and advice to the error of binding a Kafka listener.
func (l Listener) BindError(err error) error {
	return fmt.Errorf("cannot listen on %s: %w (choose another address with --listen HOST:PORT)", l.Addr(), err)
}

// Loopback reports whether only this machine can reach the address.
func (l Listener) Loopback() bool { return loopback.IsHost(strings.ToLower(l.Host)) }

// Wildcard reports whether the address stands for every interface, so that no client can be told it.
func (l Listener) Wildcard() bool {
	ip := net.ParseIP(l.Host)
	return l.Host == "" || ip != nil && ip.IsUnspecified()
}

// collides reports whether both cannot be listened on at once: they have a port in common, and an address.
func (l Listener) collides(other Listener) bool {
	if l.Port != other.Port || l.Port == 0 {
		return false
	}
	if strings.EqualFold(l.Host, other.Host) {
		return true
	}
	// 0.0.0.0 is bound for IPv4 alone if an IPv6 address has the same port.
	covers := func(wild, one Listener) bool {
		a, b := net.ParseIP(wild.Host), net.ParseIP(one.Host)
		return wild.Wildcard() && (a.To4() == nil || b == nil || b.To4() != nil)
	}
	return covers(l, other) || covers(other, l)
}

// checkPorts refuses addresses that collide, which the start would find one at a time.
func (c *Config) checkPorts() {
	all := slices.Clone(c.listeners)
	for _, l := range c.WebListeners() {
		l.Name = webKeys[l.Name]
		all = append(all, l)
	}
	for i, l := range all {
		for _, before := range all[:i] {
			if l.collides(before) {
				c.problem(fmt.Errorf("%w: %s and %s are both on port %d", ErrInvalid, before.Name, l.Name, l.Port))
			}
		}
	}
}

// defaultListenerName is the name of a listener that was given none, Kafka's usual one.
const defaultListenerName = "PLAINTEXT"

// ParseListener reads one address: Kafka's NAME://HOST:PORT, or [name=]HOST:PORT.
func ParseListener(text string) (Listener, error) {
	name, address := "", text
	if before, after, ok := strings.Cut(text, "://"); ok {
		name, address = before, after
	} else if before, after, ok := strings.Cut(text, "="); ok {
		name, address = before, after
	}
	if i := strings.LastIndexByte(address, ':'); i > 0 && strings.Contains(address[:i], ":") && !strings.HasPrefix(address, "[") {
		address = "[" + address[:i] + "]" + address[i:] // Kafka takes ::1:9092
	}
	host, portText, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); err != nil || notIP != nil && strings.ContainsAny(host, ":/") {
		return Listener{}, fmt.Errorf("%w: listener %q: want HOST:PORT, name=HOST:PORT or NAME://HOST:PORT", ErrInvalid, text)
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return Listener{}, fmt.Errorf("%w: listener %q: port %q: allowed: 0 to 65535", ErrInvalid, text, portText)
	}
	for _, r := range name {
		if !(r == '_' || r == '-' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z') {
			return Listener{}, fmt.Errorf("%w: listener %q: a name may contain only letters, digits, '_' and '-'", ErrInvalid, text)
		}
	}
	return Listener{Name: strings.ToUpper(name), Host: host, Port: int(port)}, nil
}

// resolveListeners parses both lists, and leaves out the controller's listeners of a combined Kafka node.
func resolveListeners(c *Config) (listen, advertised []Listener, err error) {
	skip := map[string]bool{}
	for _, name := range configkey.SplitList(c.Text("controller.listener.names")) {
		skip[strings.ToUpper(name)] = true
	}
	if listen, err = parseListeners("listeners", c.Text("listeners"), skip); err != nil {
		return nil, nil, c.at("listeners", err)
	}
	if len(listen) == 0 {
		return nil, nil, c.at("listeners", fmt.Errorf("%w: listeners=%q: contains no listener for clients", ErrInvalid, c.Text("listeners")))
	}
	if advertised, err = parseListeners("advertised.listeners", c.Text("advertised.listeners"), skip); err != nil {
		return nil, nil, c.at("advertised.listeners", err)
	}
	names := map[string]bool{}
	for _, l := range listen {
		names[l.Name] = true
	}
	if from := c.values["advertised.listeners"].Origin; from == FromPackage || from == FromPreset { // it fits the listeners of the package, not those of its user
		advertised = slices.DeleteFunc(advertised, func(a Listener) bool { return !names[a.Name] })
	}
	for _, a := range advertised {
		if !names[a.Name] {
			return nil, nil, c.at("advertised.listeners", fmt.Errorf("%w: advertised.listeners: no listener is called %s", ErrInvalid, a.Name))
		}
		if a.Host != "" && a.Wildcard() {
			return nil, nil, c.at("advertised.listeners", fmt.Errorf("%w: advertised.listeners=%q: clients cannot connect to the wildcard address %s; omit the host, as in %s://:%d, to advertise the name of this machine",
				ErrInvalid, c.Text("advertised.listeners"), a.Host, a.Name, a.Port))
		}
	}
	if err := c.setProtocols(listen); err != nil {
		return nil, nil, err
	}
	return listen, advertised, c.checkOverruled(listen, skip)
}

// checkOverruled refuses to serve in the clear, on whichever port, if the file asks for encryption or a login and only a package says otherwise.
func (c *Config) checkOverruled(listen []Listener, skip map[string]bool) error {
	before, ok := c.overruled["listeners"]
	if !ok || c.values["listeners"].Origin != FromPreset || !slices.ContainsFunc(listen, func(l Listener) bool { return !l.TLS && !l.Login }) {
		return nil
	}
	asked, err := parseListeners("listeners", before.Text, skip)
	if err != nil || c.setProtocols(asked) != nil {
		return nil // what is not in force may be wrong
	}
	for _, l := range asked {
		if l.TLS || l.Login {
			return fmt.Errorf("%s: %w: listener %s requires %s, but --preset replaces it with the unsecured listeners=%s; to override the preset, set %s",
				before.place, ErrInvalid, l.Name, l.Protocol(), c.Text("listeners"), EnvName(before.Key.Name))
		}
	}
	return nil
}

func parseListeners(key, text string, skip map[string]bool) ([]Listener, error) {
	var out []Listener
	taken := map[string]bool{}
	for _, item := range configkey.SplitList(text) {
		l, err := ParseListener(item)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		if skip[l.Name] {
			continue
		}
		if l.Name == "" {
			l.Name = freeName(taken)
		}
		if taken[l.Name] {
			return nil, fmt.Errorf("%w: %s=%q: two listeners are called %s", ErrInvalid, key, text, l.Name)
		}
		taken[l.Name] = true
		out = append(out, l)
	}
	return out, nil
}

func freeName(taken map[string]bool) string {
	name := defaultListenerName
	for i := 2; taken[name]; i++ {
		name = defaultListenerName + "_" + strconv.Itoa(i)
	}
	return name
}

// protocolMap is listener.security.protocol.map: protocols by the names of listeners. What is no pair is left out.
func (c *Config) protocolMap() map[string]string {
	return parseProtocolMap(c.Text("listener.security.protocol.map"))
}

// Protocol returns the security protocol of a listener of a running broker, given its listener.security.protocol.map.
func Protocol(listener, protocolMap string) string {
	protocol := cmp.Or(parseProtocolMap(protocolMap)[listener], listener)
	if _, known := protocols[protocol]; !known {
		return defaultListenerName
	}
	return protocol
}

func parseProtocolMap(text string) map[string]string {
	out := map[string]string{}
	for _, item := range configkey.SplitList(text) {
		if name, protocol, ok := strings.Cut(item, ":"); ok {
			out[strings.ToUpper(strings.TrimSpace(name))] = strings.ToUpper(strings.TrimSpace(protocol))
		}
	}
	return out
}

// setProtocols finds out what each listener asks of its clients, as Kafka does: a listener that the map does not name speaks the protocol it is
// called after. Any other name stands for PLAINTEXT, unless something says that more was meant: then it may be mistyped, and the broker open.
func (c *Config) setProtocols(listen []Listener) error {
	const key = "listener.security.protocol.map"
	for _, item := range c.List(key) {
		if !strings.Contains(item, ":") {
			return c.at(key, fmt.Errorf("%w: %s: %q: want NAME:PROTOCOL", ErrInvalid, key, item))
		}
	}
	of := c.protocolMap()
	guarded := false
	for name, protocol := range of {
		guarded = guarded || name != protocol && protocol != defaultListenerName
	}
	for i := range listen {
		l := &listen[i]
		protocol, mapped := of[l.Name]
		if !mapped {
			protocol = l.Name
		}
		is, known := protocols[protocol]
		switch {
		case !known && mapped:
			return c.at(key, fmt.Errorf("%w: %s: %s:%s: allowed: PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL", ErrInvalid, key, l.Name, protocol))
		case !known && guarded:
			return c.at(key, fmt.Errorf("%w: %s: specifies protocols for other listeners, but none for %s", ErrInvalid, key, l.Name))
		case !known && (strings.Contains(l.Name, "SSL") || strings.Contains(l.Name, "SASL") || c.wantsSecurity()):
			return c.at("listeners", fmt.Errorf("%w: listeners: the security protocol of %s is unknown; name the listener PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, or map it, as in %s=%s:SASL_SSL",
				ErrInvalid, l.Name, key, l.Name))
		}
		l.TLS, l.Login = is.TLS, is.Login
	}
	return nil
}

// wantsSecurity says whether somebody has changed how listeners encrypt, or how their clients log in.
func (c *Config) wantsSecurity() bool {
	for name, v := range c.values {
		if tls, login := appliesTo(name); v.Origin >= FromFile && v.Text != v.Key.Default && (tls || login) {
			return true
		}
	}
	// A setting that could not be read, such as a missing JAAS file, has no value but shows the same intent.
	return c.image.on && len(c.faults) > 0
}

// oldAddressKeys are those by which Kafka before 3.0 also takes its address, where the lists of listeners do not say it.
var oldAddressKeys = []string{"host.name", "port", "advertised.host.name", "advertised.port"}

// oldAddresses says what to write for keys of oldAddressKeys that Kafka would have followed: clients look for the broker there.
func (c *Config) oldAddresses() {
	if len(c.addresses) == 0 || len(c.listeners) == 0 { // none at all is an error
		return
	}
	note := func(key, inForce, meant string, names []string) {
		var given []string
		for _, name := range names {
			if c.addresses[name] != "" {
				given = append(given, name+"="+c.addresses[name])
			}
		}
		if len(given) > 0 && c.values[key].Origin < FromFile {
			c.adjusted = append(c.adjusted, fmt.Sprintf("ignored obsolete settings: %s; %s; use %s=%s", strings.Join(given, " "), inForce, key, meant))
		}
	}
	first := c.listeners[0]
	name, host, port := first.Name, first.Host, strconv.Itoa(first.Port)
	if c.values["listeners"].Origin < FromFile {
		name, host, port = defaultListenerName, c.addresses["host.name"], cmp.Or(c.addresses["port"], "9092")
		note("listeners", "the broker listens on "+first.Addr(), name+"://"+net.JoinHostPort(host, port), oldAddressKeys[:2])
	}
	host, port = cmp.Or(c.addresses["advertised.host.name"], host), cmp.Or(c.addresses["advertised.port"], port)
	if (Listener{Host: host}).Wildcard() {
		host = "HOST"
	}
	note("advertised.listeners", "the broker advertises a different address", name+"://"+net.JoinHostPort(host, port), oldAddressKeys[2:])
}
