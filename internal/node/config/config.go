// Package config owns the configuration of one broker process: it reads the table of keys (base/configkey), from which
// command-line flags, environment variables, the properties file, the text of `ottla help keys`
// and docs/reference/configuration.md are all made, and the rules by which their values are
// checked and override each other. It must not know what any key is used for: node reads the values
// and builds the broker from them.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"ottla/internal/base/configkey"
	"ottla/internal/base/memory"
	"ottla/internal/base/userfile"
)

// Errors of Load. Each names the key, the value and what would be allowed.
var (
	ErrUnknownKey = errors.New("unknown configuration key")
	ErrInvalid    = errors.New("invalid configuration value")
	ErrSyntax     = errors.New("malformed configuration")
)

// Origin says which layer a value came from. A later origin overrides an earlier one.
type Origin uint8

// The layers, weakest first.
const (
	FromDefault Origin = iota
	FromPackage        // EnvDefaults: a container image or a service unit
	FromFile
	FromPreset   // a container image or a service unit, on its command line
	FromKafkaEnv // the variables of Kafka's images
	FromEnv
	FromSet
	FromFlag
)

// String names the layer as error messages and the log show it.
func (o Origin) String() string {
	return [...]string{"default", EnvDefaults, "file", "--preset", "--kafka-env", "environment", "--set", "flag"}[o]
}

// Value is one key with the value in force.
type Value struct {
	Key    *configkey.Key
	Text   string // canonical text; empty means not set
	Origin Origin
	place  string // where it was set, for messages
	doubt  error  // why it cannot be meant, if it is in force and no such directory exists
	// given is what a single broker cannot honour, as note says.
	given, note string
}

// Shown is the value as people may see it.
func (v *Value) Shown() string { return shownValue(v.Key, v.Text) }

// Input is everything a process was told, still unparsed.
type Input struct {
	FileName string            // named in messages only
	File     []byte            // content of a properties file, nil if there is none
	Preset   []string          // key=value: more than the file, less than the environment
	Environ  []string          // as os.Environ: NAME=value
	Set      []string          // key=value, in order; the last of a key wins
	SetBy    string            // where Set comes from, for messages; empty: --set
	Flags    map[string]string // key name -> value given by the key's own flag
	// Exists reports whether there is such a directory. It is asked where a data directory has a strange name; nil: there is none.
	Exists func(dir string) bool
	// KafkaEnv applies the variables and mounted files of Kafka's container images. See kafkaenv.go.
	KafkaEnv bool
	// ReadFile returns the text of such a file. If it is nil, there are no files.
	ReadFile func(name string) ([]byte, error)

	defaults []string // the presets, if the file overrides them
}

// Config is a checked configuration. It is immutable.
type Config struct {
	values        map[string]Value // by the name in the table, or see listener_keys.go
	listeners     []Listener
	http          Listener // none: the zero value
	registry      Listener // likewise
	faults        []deferredError
	advertised    []Listener
	notApplicable []string
	addresses     map[string]string // the keys that oldAddresses are about
	policies      map[string]string // those of policyKeys that name a class: where they were set
	adjusted      []string
	overruled     map[string]Value // what the file has of keys that --preset gives
	problems      []error
	more          int // problems that are not among them
	exists        func(dir string) bool
	image         imageState
	memoryScale   memory.Scale
}

// problemsMax is how many problems one error names.
const problemsMax = 10

// notApplicableMax is how many keys without a meaning one warning names: more than any distribution of Kafka sets.
const notApplicableMax = 400

// Load merges the layers and checks every value. Its error names each problem that was found, on a line of its own, up to ten; what concerns
// more than one key is looked at where the keys themselves are right.
func Load(in Input) (*Config, error) {
	c := &Config{values: make(map[string]Value, len(table)), addresses: map[string]string{}, policies: map[string]string{}, overruled: map[string]Value{}, exists: in.Exists}
	if c.exists == nil {
		c.exists = func(string) bool { return false }
	}
	for i := range table {
		k := &table[i]
		c.values[k.Name] = Value{Key: k, Text: k.Default}
	}
	c.image.unapplied = map[string]Value{}
	in = c.withMountedFile(in)
	for _, layer := range []func(Input){c.applyPackage, c.applyFile, c.applyPreset, c.applyKafkaEnv, c.applyEnv, c.applySet, c.applyFlags, c.completeImage} {
		layer(in)
	}
	c.resolve(len(c.problems) == 0)
	if c.more > 0 {
		c.problems = append(c.problems, fmt.Errorf("and %d more", c.more))
	}
	if len(c.problems) > 0 {
		return nil, errors.Join(c.problems...)
	}
	return c, nil
}

// problem notes an error, if it is one.
func (c *Config) problem(err error) { c.problemOf("", err) }

// problemOf notes an error, if it is one, after the place where it is. Past problemsMax errors are counted, and none is put into
// words: to look for what was meant by a hundred thousand unknown keys takes long.
func (c *Config) problemOf(place string, err error) {
	switch {
	case err == nil:
	case len(c.problems) == problemsMax:
		c.more++
	case place == "":
		c.problems = append(c.problems, err)
	default:
		c.problems = append(c.problems, fmt.Errorf("%s: %w", place, err))
	}
}

// Default is the configuration of a process that was told nothing.
func Default() *Config {
	c, err := Load(Input{})
	if err != nil {
		panic("BUG: the default configuration does not load: " + err.Error())
	}
	return c
}

// applyPackage takes the words of EnvDefaults, each key=value.
func (c *Config) applyPackage(in Input) {
	for _, entry := range in.Environ {
		if name, words, _ := strings.Cut(entry, "="); name == EnvDefaults {
			c.applyPairs(EnvDefaults, strings.Fields(words), FromPackage)
		}
	}
	c.applyPairs("--preset", in.defaults, FromPackage)
}

func (c *Config) applyFile(in Input) {
	properties, err := userfile.Properties(in.File)
	if err != nil {
		c.problem(fmt.Errorf("%s: %w: %w", in.FileName, ErrSyntax, err))
	}
	// A key's own name counts more than another name for it, wherever they stand, as log.dirs does beside log.dir.
	slices.SortStableFunc(properties, func(a, b userfile.Property) int { return cmp.Compare(ownName(a.Name), ownName(b.Name)) })
	lines, differ := map[*configkey.Key]int{}, map[*configkey.Key][2]int{}
	for _, p := range properties {
		k, known := byName[p.Name]
		place := in.FileName + ":" + strconv.Itoa(p.Line)
		if !known {
			c.put(place, p.Name, p.Value, FromFile)
			continue
		}
		if p.Latin1 && k.Name == "log.dirs" {
			p.Value = bytesOfLatin1(p.Value) // a directory is called by its bytes, in whatever encoding
		}
		before, old := lines[k], c.Text(k.Name)
		lines[k] = p.Line
		if !c.put(place, p.Name, p.Value, FromFile) {
			continue
		}
		if before > 0 && c.Text(k.Name) != old {
			differ[k] = [2]int{min(before, p.Line), max(before, p.Line)}
		}
	}
	for i := range table {
		if at, ok := differ[&table[i]]; ok {
			c.adjusted = append(c.adjusted, fmt.Sprintf("%s has two values in %s, on lines %d and %d; using %s",
				table[i].Name, in.FileName, at[0], at[1], shownValue(&table[i], c.Text(table[i].Name))))
		}
	}
}

// bytesOfLatin1 is the text before it was read as ISO 8859-1.
func bytesOfLatin1(text string) string {
	out := make([]byte, 0, len(text))
	for _, r := range text {
		if r > 0xff { // of an escape
			out = utf8.AppendRune(out, r)
		} else {
			out = append(out, byte(r))
		}
	}
	return string(out)
}

// ownName is 1 for the name that the table has a key under, and 0 for its other names.
func ownName(name string) int {
	if k, known := byName[name]; known && k.Name == name {
		return 1
	}
	return 0
}

func (c *Config) applyEnv(in Input) {
	services := servicesIn(in.Environ, envPrefix)
	for _, entry := range in.Environ {
		name, value, ok := strings.Cut(entry, "=")
		if !ok || !strings.HasPrefix(name, envPrefix) || name == EnvConfigFile || name == EnvDefaults || ofService(services, entry) {
			continue
		}
		key, ok := keyOfEnv(name)
		if !ok {
			c.reject(key, "", fmt.Errorf("environment variable %s: %w%s", name, ErrUnknownKey, suggest(strings.ToLower(strings.ReplaceAll(name[len(envPrefix):], "_", ".")))))
		} else {
			c.put("environment variable "+name, key, value, FromEnv)
		}
	}
}

func (c *Config) applyPreset(in Input) { c.applyPairs("--preset", in.Preset, FromPreset) }

func (c *Config) applySet(in Input) { c.applyPairs(cmp.Or(in.SetBy, "--set"), in.Set, FromSet) }

// applyPairs takes key=value from what place names.
func (c *Config) applyPairs(place string, pairs []string, from Origin) {
	for _, s := range pairs {
		name, value, ok := strings.Cut(s, "=")
		if !ok {
			name, _, _ = strings.Cut(strings.TrimSpace(s), " ") // what follows may be a secret
			name, _, _ = strings.Cut(name, ":")
			c.problem(fmt.Errorf("%s %q: %w: want key=value", place, shorten(name), ErrSyntax))
		} else {
			c.put(place, strings.TrimSpace(name), value, from)
		}
	}
}

func (c *Config) applyFlags(in Input) {
	names := make([]string, 0, len(in.Flags))
	for name := range in.Flags {
		names = append(names, name)
	}
	sort.Strings(names)
	for _, name := range names {
		c.put("--"+byName[name].Flag, name, in.Flags[name], FromFlag)
	}
}

// put sets a key, and notes where that was wrong.
func (c *Config) put(place, name, text string, from Origin) (right bool) {
	err := c.set(place, name, text, from)
	if k := byName[name]; err != nil && k != nil && k.Lenient {
		c.adjusted = append(c.adjusted, fmt.Sprintf("%s: %v; this value is ignored", place, err))
		return false
	}
	c.reject(name, place, err)
	return err == nil
}

// at says where a key was set that an error of resolve is about.
func (c *Config) at(key string, err error) error {
	if place := c.values[key].place; err != nil && place != "" {
		return fmt.Errorf("%s: %w", place, err)
	}
	return err
}

// set checks one value and stores it over whatever a weaker layer said. A key of Kafka's without a
// meaning here is only remembered, for the one warning that names them all.
func (c *Config) set(place, name, text string, from Origin) error {
	k, slot := find(name)
	if k == nil {
		if slices.Contains(policyKeys, name) {
			if c.policies[name] = place; strings.TrimSpace(text) == "" {
				delete(c.policies, name)
			}
			return nil
		}
		if isKafkaKey(name) {
			c.notApplicable = append(c.notApplicable, name)
			if slices.Contains(unappliedKeys, name) {
				c.image.unapplied[name] = Value{Text: strings.TrimSpace(text), place: place}
			}
			if slices.Contains(oldAddressKeys, name) {
				c.addresses[name] = shorten(strings.TrimSpace(text))
			}
			return nil
		}
		return &unknownKeyError{name: name, empty: strings.Trim(text, "=") == ""} // the last line of a key in PEM may end in =
	}
	text = strings.TrimSpace(text)
	if name == "broker.id" && text == "-1" {
		c.adjusted = append(c.adjusted, "broker.id=-1 (automatic id) is ignored; Ottla uses node.id")
		return nil
	}
	doubt := doubtOf(k, text, from)
	if doubt != nil && k.Name != "log.dirs" {
		return doubt
	}
	canonical, note, err := check(k, text)
	if err != nil {
		return err
	}
	if note != "" {
		c.adjusted = append(c.adjusted, note)
	}
	if before := c.values[slot]; from == FromPreset && before.Origin == FromFile && before.Text != canonical {
		c.overruled[slot] = before
	}
	v := Value{Key: k, Text: canonical, Origin: from, place: place, doubt: doubt}
	if note != "" && k.OneBroker != "" {
		v.given, v.note = text, note
	}
	c.values[slot] = v
	return nil
}

// noteOverruled names what the file says in vain: who wrote it has to hear of it, and of the way to change it.
func (c *Config) noteOverruled() {
	for i := range table {
		k := &table[i]
		if before, ok := c.overruled[k.Name]; ok && c.values[k.Name].Origin == FromPreset {
			c.adjusted = append(c.adjusted, fmt.Sprintf("%s: %s=%s is ignored because --preset sets it to %s; to override the preset, set %s",
				before.place, k.Name, before.Shown(), shownValue(k, c.Text(k.Name)), EnvName(k.Name)))
		}
	}
}

// checkReferences refuses values with references where there are config providers: as it is written, a reference would be a password that
// everybody knows who has seen the file.
func (c *Config) checkReferences() {
	if !slices.Contains(c.notApplicable, "config.providers") {
		return
	}
	for _, slot := range slices.Sorted(maps.Keys(c.values)) {
		if v := c.values[slot]; userfile.HasReference(v.Text) {
			c.problem(c.at(slot, fmt.Errorf("%w: %s: config providers are not supported; write the value itself, or set it in the environment", ErrInvalid, v.Key.Name)))
		}
	}
}

// resolve checks what is more than one key's value; right says that no key's is wrong, so that they can be compared.
func (c *Config) resolve(right bool) {
	c.noteOverruled()
	c.checkReferences()
	c.checkAlone()
	listeners, advertised, err := resolveListeners(c)
	c.listeners, c.advertised = listeners, advertised
	c.problem(err)
	c.resolveDirectory()
	c.problem(c.at("http.listener", c.resolveWeb(httpName, &c.http)))
	if c.Text(RegistryListenerKey) != "" {
		c.problem(c.at(RegistryListenerKey, c.resolveWeb(registryName, &c.registry)))
	}
	c.checkPorts()
	c.checkImage()
	c.resolveSecurity()
	c.notApplicable = sortedUnique(c.notApplicable)
	if more := len(c.notApplicable) - notApplicableMax; more > 0 {
		c.notApplicable = append(c.notApplicable[:notApplicableMax], fmt.Sprintf("and %d more", more))
	}
	if !right {
		return
	}
	for _, name := range []string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"} {
		if c.Text(name) == "0" {
			c.problem(c.at(name, fmt.Errorf("%w: %s=0: allowed: -1 (forever), or at least 1", ErrInvalid, name))) // LogConfig.validateBrokerLogConfigValues
		}
		if c.Text(name) != "" {
			break
		}
	}
	c.resolveQueue()
	c.checkOrder()
	c.checkStore()
	c.checkConsole()
	c.checkRegistry()
	c.oldAddresses()
}

// resolveDirectory takes the one directory out of its list.
func (c *Config) resolveDirectory() {
	v := c.values["log.dirs"]
	dirs := configkey.SplitList(v.Text)
	if len(dirs) != 1 {
		c.problem(c.at("log.dirs", fmt.Errorf("%w: log.dirs=%q: allowed: exactly one directory", ErrInvalid, shorten(v.Text))))
		return
	}
	v.Text = dirs[0]
	if v.doubt != nil && !c.exists(v.Text) {
		c.problem(c.at("log.dirs", v.doubt))
	}
	if v.Origin == FromPackage && c.exists(v.Key.Default) { // an image without OTTLA_DEFAULTS kept the data there
		c.adjusted = append(c.adjusted, fmt.Sprintf("log.dirs=%s from %s is ignored; using the existing directory %s", v.Text, EnvDefaults, v.Key.Default))
		v = Value{Key: v.Key, Text: v.Key.Default}
	}
	c.values["log.dirs"] = v
	if strings.HasPrefix(v.Text, "/tmp/kafka-") || strings.HasPrefix(v.Text, "/tmp/kraft-") { // of Kafka's own example files
		c.adjusted = append(c.adjusted, "log.dirs="+v.Text+": data in /tmp can be deleted at boot or when a systemd service stops; use another directory")
	}
}

// resolveQueue makes the memory for requests hold the largest one, unless it was given a size itself: Kafka has no limit by default.
func (c *Config) resolveQueue() {
	v, frame := c.values["queued.max.request.bytes"], c.Int("socket.request.max.bytes")
	if v.Text != NoLimit && v.Origin != FromDefault {
		if total := c.Int(v.Key.Name); total < frame {
			c.problem(c.at("queued.max.request.bytes", fmt.Errorf("%w: queued.max.request.bytes=%d is less than socket.request.max.bytes=%d: the largest request could never be read",
				ErrInvalid, total, frame)))
		}
		return
	}
	given, standard := v.Text, v.Key.Default
	v.Text = standard
	if n, err := strconv.ParseInt(standard, 10, 64); err == nil && n < frame {
		v.Text = strconv.FormatInt(frame, 10)
	}
	if v.Text != given {
		c.adjusted = append(c.adjusted, fmt.Sprintf("queued.max.request.bytes=%s was adjusted to %s, because request memory must be limited and must fit the largest request", given, v.Text))
	}
	c.values[v.Key.Name] = v
}

// checkStore puts in force what only several brokers can honour, if they share a store.
func (c *Config) checkStore() {
	if c.Text("store") == "" {
		if c.Text("store.log") != "" {
			c.problem(c.at("store.log", fmt.Errorf("%w: store.log needs a store; add --store, or remove the setting", ErrInvalid)))
		}
		return
	}
	for slot, v := range c.values { // there may be more than one broker
		if v.note != "" {
			c.adjusted = slices.DeleteFunc(c.adjusted, func(note string) bool { return note == v.note })
			v.Text = v.given
			c.values[slot] = v
		}
	}
	name := c.Text("inter.broker.listener.name")
	if name != "" && !slices.ContainsFunc(c.listeners, func(l Listener) bool { return strings.EqualFold(l.Name, name) }) {
		c.adjusted = append(c.adjusted, fmt.Sprintf("inter.broker.listener.name=%s has no effect, because no listener has that name", name))
	}
	if l, found := c.StartupListener(); c.Text("store.startup.listener") != "" && (!found || l.Port == 0) {
		c.problem(c.at("store.startup.listener", fmt.Errorf("%w: store.startup.listener=%s: want the name of a listener with a fixed port",
			ErrInvalid, c.Text("store.startup.listener"))))
	}
	peer := Listener{Host: strings.Trim(c.Text("store.peer.host"), "[]")}
	if peer.Host != "" && (peer.Wildcard() || net.ParseIP(peer.Host) == nil && strings.ContainsAny(peer.Host, ":/ ")) {
		c.problem(c.at("store.peer.host", fmt.Errorf("%w: store.peer.host=%s: want the name or IP address of this machine, without a port", ErrInvalid, peer.Host)))
	}
	if n := c.Int("log.flush.interval.messages"); n > 1 {
		c.adjusted = append(c.adjusted, fmt.Sprintf("log.flush.interval.messages=%d has no effect with a store: every batch is durable before consumers see it", n))
	}
}

// StartupListener returns the listener in store.startup.listener, and reports whether there is one.
func (c *Config) StartupListener() (Listener, bool) {
	for _, l := range c.listeners {
		if strings.EqualFold(l.Name, c.Text("store.startup.listener")) {
			return l, true
		}
	}
	return Listener{}, false
}

// Values lists every key with the value in force, in the order of the table, and those that were given for one listener.
func (c *Config) Values() []Value {
	out := make([]Value, 0, len(c.values))
	for i := range table {
		out = append(out, c.values[table[i].Name])
	}
	for _, v := range c.values {
		if isListenerCopy(v.Key) {
			out = append(out, v)
		}
	}
	slices.SortFunc(out[len(table):], func(a, b Value) int { return strings.Compare(a.Key.Name, b.Key.Name) })
	return out
}

// With returns the configuration with other values in force for some keys, as a broker has them that is told its number by others.
func (c *Config) With(values map[string]string) *Config {
	out := *c
	out.values = maps.Clone(c.values)
	for name, text := range values {
		v := c.mustValue(name)
		v.Text = text
		if v.Origin == FromDefault {
			v.Origin = FromFile // otherwise clients would be shown the default
		}
		out.values[name] = v
	}
	return &out
}

// Lookup answers with the value in force of one key.
func (c *Config) Lookup(name string) (Value, bool) {
	v, ok := c.values[name]
	return v, ok
}

// Text is the value of a key as text; empty when not set.
func (c *Config) Text(name string) string { return c.mustValue(name).Text }

// Int is the value of an integer key, which must have one.
func (c *Config) Int(name string) int64 {
	n, err := strconv.ParseInt(c.mustValue(name).Text, 10, 64)
	if err != nil {
		panic(fmt.Sprintf("BUG: configuration key %s read as integer: %v", name, err))
	}
	return n
}

// Millis is the value of a key in milliseconds, as far as a duration goes. NoLimit is the longest that there is.
func (c *Config) Millis(name string) time.Duration {
	n := c.Int(name)
	if n < 0 || n > math.MaxInt64/int64(time.Millisecond) {
		return math.MaxInt64
	}
	return time.Duration(n) * time.Millisecond
}

// Float is the value of a key of type Double.
func (c *Config) Float(name string) float64 {
	f, err := strconv.ParseFloat(c.mustValue(name).Text, 64)
	if err != nil {
		panic(fmt.Sprintf("BUG: configuration key %s read as a number: %v", name, err))
	}
	return f
}

// List is the value of a key of type List, without empty items.
func (c *Config) List(name string) []string { return configkey.SplitList(c.mustValue(name).Text) }

// Bool is the value of a boolean key.
func (c *Config) Bool(name string) bool { return c.mustValue(name).Text == "true" }

func (c *Config) mustValue(name string) Value {
	v, ok := c.values[name]
	if !ok {
		panic("BUG: no configuration key " + name)
	}
	return v
}

// Listeners are the addresses to listen on, with unique names.
func (c *Config) Listeners() []Listener { return c.listeners }

// Advertised are the addresses told to clients, by listener name. A listener may be missing from it, and a
// port may be 0: what it listens on is advertised then.
func (c *Config) Advertised() []Listener { return c.advertised }

// HTTPOff is the value of http.listener that switches it off.
const HTTPOff = "off"

// httpName is the name of the listener for metrics and health, where settings are about it alone.
const httpName = "HTTP"

// resolveWeb reads the address of a listener that speaks HTTP. It may start with a protocol.
func (c *Config) resolveWeb(name string, into *Listener) error {
	text := c.Text(webKeys[name])
	if strings.EqualFold(text, HTTPOff) {
		return nil
	}
	l, err := ParseListener(text)
	protocol, known := protocols[cmp.Or(l.Name, defaultListenerName)]
	if err != nil || !known {
		return fmt.Errorf("%w: %s=%q: allowed: HOST:PORT, SSL://HOST:PORT, SASL_SSL://HOST:PORT or %s", ErrInvalid, webKeys[name], shorten(text), HTTPOff)
	}
	l.Name, l.TLS, l.Login = name, protocol.TLS, protocol.Login
	*into = l
	return nil
}

// HTTP is the listener for metrics and health; on is false if there shall be none.
func (c *Config) HTTP() (l Listener, on bool) { return c.http, c.http.Name != "" }

// NotApplicable names the keys of Kafka's that were given and have no meaning here, sorted.
func (c *Config) NotApplicable() []string { return c.notApplicable }

// Adjusted has one sentence for every value that was accepted but is not what is in force.
func (c *Config) Adjusted() []string { return c.adjusted }

func sortedUnique(names []string) []string {
	sort.Strings(names)
	out := names[:0]
	for i, n := range names {
		if i == 0 || n != names[i-1] {
			out = append(out, n)
		}
	}
	return out
}
