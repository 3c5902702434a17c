package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"ottla/internal/base/configkey"
)

// This file completes the settings as the scripts of Kafka's images do, and rejects services that would run with less
// protection or fewer replicas than they were written for.

// imageState is what Load learns about a service that was written for one of Kafka's images.
type imageState struct {
	on            bool
	variables     map[string]kafkaVariable // by key
	options       kafkaVariable            // KAFKA_OPTS, if it names a JAAS file
	noJAASSection string                   // the place of a JAAS file that has no section for all listeners
	clusterID     [16]byte
	unapplied     map[string]Value // the values of unappliedKeys, from any layer
}

// unappliedKeys are keys that Ottla does not apply, but that show what kind of service was intended.
var unappliedKeys = []string{
	"process.roles", "controller.quorum.voters", "controller.quorum.bootstrap.servers", "zookeeper.connect",
	"security.inter.broker.protocol",
}

// clientProtocolKey is a key of clients that many files also give to the broker.
const clientProtocolKey = "security.protocol"

// packaged reports whether a key has the value of Ottla or of its image, not one of the user.
func (c *Config) packaged(key string) bool {
	from := c.values[key].Origin
	return from == FromDefault || from == FromPackage || from == FromPreset
}

// completeImage derives the settings that depend on others. It runs after the last layer.
func (c *Config) completeImage(in Input) {
	if !in.KafkaEnv {
		return
	}
	c.useMountedVolume(in)
	c.deriveOldAddresses()
	c.deriveListeners()
	// Unlike Kafka's image, Bitnami's advertises the host name for its default listener too.
	ownListeners := !c.packaged("listeners") || c.hasBitnamiVariable()
	if ownListeners && c.values["listeners"].Origin <= FromKafkaEnv && c.packaged("advertised.listeners") {
		c.values["advertised.listeners"] = Value{Key: byName["advertised.listeners"]}
	}
	// Some images have this default. Served to clients, the controller's listener could bypass the login of the others.
	hasController := func(key string) bool {
		return slices.ContainsFunc(c.List(key), func(l string) bool {
			return strings.HasPrefix(strings.ToUpper(l), "CONTROLLER://")
		})
	}
	unadvertised := hasController("listeners") && !hasController("advertised.listeners")
	if c.Text("controller.listener.names") == "" && unadvertised {
		c.put(c.values["listeners"].place, "controller.listener.names", "CONTROLLER", FromKafkaEnv)
	}
	if c.ofBitnami() && c.packaged("sasl.enabled.mechanisms") {
		v := c.values["sasl.enabled.mechanisms"]
		v.Text = "PLAIN," + v.Text // That image enables PLAIN by default.
		v.Origin = FromPackage
		c.values[v.Key.Name] = v
	}
	c.putJAASFile(in)
}

// ofBitnami reports whether the listeners were written for Bitnami's image.
func (c *Config) ofBitnami() bool {
	return strings.HasPrefix(c.values["listeners"].place, envPlace+bitnamiEnvPrefix)
}

func (c *Config) hasBitnamiVariable() bool {
	for _, v := range c.image.variables {
		if strings.HasPrefix(v.name, bitnamiEnvPrefix) {
			return true
		}
	}
	return false
}

// deriveOldAddresses applies KAFKA_ADVERTISED_HOST_NAME and the two ports, as Kafka did before version 3.0.
func (c *Config) deriveOldAddresses() {
	host, found := c.image.variables["advertised.host.name"]
	if !found || !c.packaged("advertised.listeners") {
		return
	}
	port := cmp.Or(c.addresses["port"], "9092")
	if _, inFile := c.overruled["listeners"]; c.packaged("listeners") && !inFile {
		c.put(host.place(), "listeners", "PLAINTEXT://0.0.0.0:"+port, FromKafkaEnv)
	}
	advertised := net.JoinHostPort(host.value, cmp.Or(c.addresses["advertised.port"], port))
	c.put(host.place(), "advertised.listeners", "PLAINTEXT://"+advertised, FromKafkaEnv)
	c.notApplicable = slices.DeleteFunc(c.notApplicable, func(key string) bool {
		return key != "host.name" && slices.Contains(oldAddressKeys, key)
	})
}

// deriveListeners sets the listeners of a service that specifies only the addresses for its clients.
func (c *Config) deriveListeners() {
	if !c.packaged("listeners") {
		return
	}
	advertised := c.values["advertised.listeners"]
	if inFile, found := c.overruled["listeners"]; found {
		if advertised.Origin == FromKafkaEnv {
			c.values["listeners"] = inFile // they may require a login, which derived ones would lack
		}
		return
	}
	if advertised.Origin != FromKafkaEnv {
		return
	}
	all, err := parseListeners("advertised.listeners", advertised.Text, nil)
	if err != nil {
		return // resolveListeners reports it
	}
	var items []string
	for _, l := range all {
		items = append(items, fmt.Sprintf("%s://0.0.0.0:%d", l.Name, l.Port))
	}
	c.put(advertised.place, "listeners", strings.Join(items, ","), FromKafkaEnv)
}

// checkImage rejects a service that would not get what it asks for. It runs once the listeners are known.
func (c *Config) checkImage() {
	if !c.image.on || len(c.listeners) == 0 {
		return
	}
	c.checkImageSecurity()
	c.checkBitnamiSecurity()
}

const clusterAdvice = "without a store, each Ottla broker is separate from all others; run one broker, or a cluster as in deploy/compose-cluster.yaml"

// checkAlone rejects a member of a Kafka cluster. The members would become unrelated brokers in one bootstrap list.
func (c *Config) checkAlone() {
	if !c.image.on || c.Text("store") != "" {
		return
	}
	for _, key := range []string{"controller.quorum.voters", "controller.quorum.bootstrap.servers"} {
		if v := c.image.unapplied[key]; len(configkey.SplitList(v.Text)) > 1 {
			c.problemOf(v.place, fmt.Errorf("%w: %s lists several controllers: %s", ErrInvalid, key, clusterAdvice))
		}
	}
	v := c.image.unapplied["process.roles"]
	roles := configkey.SplitList(strings.ToLower(v.Text))
	if len(roles) > 0 && (!slices.Contains(roles, "broker") || !slices.Contains(roles, "controller")) {
		c.problemOf(v.place, fmt.Errorf("%w: process.roles=%q is not broker,controller: %s",
			ErrInvalid, shorten(v.Text), clusterAdvice))
	}
	if c.image.unapplied["zookeeper.connect"].Text == "" {
		return
	}
	c.adjusted = append(c.adjusted, "zookeeper.connect is ignored: this broker joins no other brokers")
	factorKeys := []string{
		"default.replication.factor", "offsets.topic.replication.factor", "transaction.state.log.replication.factor",
	}
	for _, key := range factorKeys {
		if v := c.values[key]; v.given != "" && v.given != "0" && !strings.HasPrefix(v.given, "-") {
			c.problemOf(v.place, fmt.Errorf("%w: %s=%s with zookeeper.connect needs several brokers: %s",
				ErrInvalid, key, v.given, clusterAdvice))
		}
	}
}

// checkImageSecurity rejects a service that asks for a login or for TLS, but would get no listener with them.
func (c *Config) checkImageSecurity() {
	for _, l := range c.listeners {
		if !l.Login || c.image.noJAASSection == "" {
			continue
		}
		onlyPlain := slices.Equal(c.Mechanisms(l.Name), []string{"PLAIN"})
		if onlyPlain && c.ListenerText(l.Name, "sasl.jaas.config") == "" {
			c.problemOf(c.image.noJAASSection,
				fmt.Errorf("%w: no section %s has the users of listener %s", ErrInvalid, jaasSection, l.Name))
		}
	}
	if slices.ContainsFunc(c.listeners, func(l Listener) bool { return l.TLS || l.Login }) {
		c.checkControllerNamed()
		return
	}
	client := c.image.variables[clientProtocolKey]
	wanted := []Value{c.image.unapplied["security.inter.broker.protocol"], {Text: client.value, place: client.place()}}
	for _, v := range wanted {
		if p := protocols[strings.ToUpper(v.Text)]; p.TLS || p.Login {
			c.problemOf(v.place, fmt.Errorf("%w: no listener uses %s; add one to KAFKA_LISTENERS, or remove the setting", ErrInvalid, p.Protocol()))
		}
	}
	if !c.hasImpliedListeners() {
		return
	}
	unusedSettings := c.wantsSecurity() && len(c.secured()) == 0
	if c.mapsSecuredName() || unusedSettings {
		c.problem(fmt.Errorf("%w: TLS or SASL is configured, but the default listener uses neither; set KAFKA_LISTENERS", ErrInvalid))
	}
}

// hasImpliedListeners reports whether the listeners are a default, or derived from KAFKA_ADVERTISED_HOST_NAME.
func (c *Config) hasImpliedListeners() bool {
	return c.packaged("listeners") || c.values["listeners"].place == c.image.variables["advertised.host.name"].place()
}

// mapsSecuredName reports whether the protocol map gives TLS or SASL to a name other than the protocol's own.
func (c *Config) mapsSecuredName() bool {
	for name, protocol := range c.protocolMap() {
		if name != protocol && protocol != defaultListenerName {
			return true
		}
	}
	return false
}

// checkControllerNamed rejects a secured service if one of its open listeners may be meant for the controller. Served
// to clients, it would bypass the others. Kafka also requires the name.
func (c *Config) checkControllerNamed() {
	roles := c.image.unapplied["process.roles"]
	if !strings.Contains(strings.ToLower(roles.Text), "controller") || c.Text("controller.listener.names") != "" {
		return
	}
	if i := slices.IndexFunc(c.listeners, func(l Listener) bool { return !l.TLS && !l.Login }); i >= 0 {
		c.problemOf(roles.place, fmt.Errorf("%w: the controller's listener is not named, so %s would serve clients without a login; set KAFKA_CONTROLLER_LISTENER_NAMES", ErrInvalid, c.listeners[i].Name))
	}
}

// checkBitnamiSecurity rejects a listener that relies on the scripts of Bitnami's image for its users or certificates.
func (c *Config) checkBitnamiSecurity() {
	login := slices.ContainsFunc(c.listeners, func(l Listener) bool { return l.Login })
	tls := slices.ContainsFunc(c.listeners, func(l Listener) bool { return l.TLS })
	for _, key := range slices.Sorted(maps.Keys(c.image.variables)) {
		v := c.image.variables[key]
		forUsers := slices.Contains([]string{"client.users", "client.passwords", "broker.user", "broker.password"}, key)
		forTLS := strings.HasPrefix(key, "tls.") || key == "certificate.password"
		switch {
		case login && forUsers:
			c.problemOf(v.place(), fmt.Errorf("%w: Bitnami's variables for users are not supported; remove it, and set OTTLA_BOOTSTRAP_USER=NAME:PASSWORD", ErrUnknownKey))
		case tls && forTLS:
			c.problemOf(v.place(), fmt.Errorf("%w: Bitnami's variables for TLS are not supported; use KAFKA_SSL_KEYSTORE_LOCATION and the other KAFKA_SSL_* variables", ErrUnknownKey))
		}
	}
	if !c.ofBitnami() {
		return
	}
	for _, l := range c.listeners {
		if l.TLS && !l.Login && c.values[c.For(l.Name, "ssl.client.auth")].Origin == FromDefault {
			c.problem(c.at("listeners", fmt.Errorf("%w: listener %s: Bitnami's image requires client certificates by default, and Ottla does not; set KAFKA_CFG_SSL_CLIENT_AUTH to required or none", ErrInvalid, l.Name)))
		}
	}
}
