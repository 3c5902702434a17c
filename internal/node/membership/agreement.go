package membership

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/base/configkey"
	"ottla/internal/base/phrase"
	"ottla/internal/cluster/control"
	"ottla/internal/cluster/member"
	"ottla/internal/node/config"
	"ottla/internal/storage/catalog"
)

// Each broker has its own defaults, and any broker may come to serve any partition. So a broker removes only the
// records and the state that the settings of all brokers would remove, and the differences are reported.

const (
	// differencesMax and differenceBytesMax limit the list of differences, which is part of a heartbeat.
	differencesMax     = 40
	differenceBytesMax = 400

	// unreadPrefix starts each difference that is about unknown settings. All others start with their key.
	unreadPrefix = "the settings of "
	othersUnread = unreadPrefix + "the other brokers are unknown, so nothing is removed"
)

var (
	// agreedKeys are the keys that should be the same on all brokers.
	agreedKeys = configkey.Broker.Names(func(k *configkey.Key) bool { return k.MustAgree })
	// loginKeys are those of agreedKeys that can be set for each listener.
	loginKeys = configkey.Broker.Names(func(k *configkey.Key) bool { return k.MustAgree && k.PerListener() })
	// limitKeys are the numbers that remove records or state. A higher one, or a negative one, removes less.
	limitKeys = configkey.Broker.Removing(configkey.ByLimit)
)

// defaultConfig has the values of the keys that a broker does not publish.
var defaultConfig = config.Default()

// settingOf returns the value with which a broker was started.
func settingOf(e *member.Entry, key string) string {
	if v, found := e.Settings[key]; found {
		return v
	}
	return defaultConfig.Text(key)
}

// protocolsOf returns the security protocol of each listener of a broker.
func protocolsOf(e *member.Entry) map[string]string {
	out := map[string]string{}
	for name := range e.Listeners {
		out[name] = config.Protocol(name, e.Settings["listener.security.protocol.map"])
	}
	return out
}

// comparedSettings returns the settings of a broker that should be the same on all.
func comparedSettings(c *catalog.Catalog, e *member.Entry) map[string]string {
	defaults := c.DefaultsOf(catalog.Peer{ID: e.ID, Settings: e.Settings})
	out := map[string]string{}
	for _, key := range agreedKeys {
		value, found := defaults[key]
		if !found {
			value = settingOf(e, key)
		}
		out[key] = inOrder(key, value)
	}
	for key, value := range e.Settings {
		ofListener := func(login string) bool { return strings.HasSuffix(key, "."+login) }
		if strings.HasPrefix(key, "listener.name.") && slices.ContainsFunc(loginKeys, ofListener) {
			out[key] = inOrder(key, value)
		}
	}
	var listeners []string
	for name, protocol := range protocolsOf(e) {
		listeners = append(listeners, name+":"+protocol)
	}
	out["listeners"] = inOrder("listeners", strings.Join(listeners, ","))
	if _, err := config.ParseListener(e.Settings[config.RegistryListenerKey]); err == nil { // The addresses may differ.
		out[config.RegistryListenerKey] = "set"
	}
	if e.Settings["authorizer.class.name"] != "" { // all class names select the same authorizer
		out["authorizer.class.name"] = "set"
	}
	return out
}

// inOrder sorts the items of a list, whose order does not matter.
func inOrder(key, list string) string {
	separator := ','
	if key == "super.users" { // the name of a certificate contains commas
		separator = ';'
	} else if strings.HasSuffix(key, "ssl.principal.mapping.rules") { // the first rule that matches applies
		return list
	}
	items := strings.FieldsFunc(list, func(r rune) bool { return r == separator })
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	slices.Sort(items)
	return strings.Join(items, string(separator))
}

// profileOf returns the profile of a broker, or nil if its settings are unknown.
func profileOf(c *catalog.Catalog, e *member.Entry) *control.Profile {
	if e.Settings == nil {
		return nil
	}
	values := comparedSettings(c, e)
	p := &control.Profile{
		Protocols:  protocolsOf(e),
		Authorizes: values["authorizer.class.name"] != "",
		Keeps:      map[string]int64{},
	}
	for _, key := range limitKeys {
		p.Keeps[key] = parseLimit(values[key])
	}
	// A switch is compared like a limit: the higher value removes less.
	switches := map[string]bool{
		"log.cleanup.policy (delete)":  strings.Contains(values["log.cleanup.policy"], "delete"),
		"log.cleanup.policy (compact)": strings.Contains(values["log.cleanup.policy"], "compact"),
		"log.cleaner.enable":           values["log.cleaner.enable"] != "false",
	}
	for key, removes := range switches {
		p.Keeps[key] = 1
		if removes {
			p.Keeps[key] = 0
		}
	}
	return p
}

// parseLimit returns the value of one of limitKeys. If that is negative or cannot be read, nothing may be removed.
func parseLimit(text string) int64 {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
		return n
	}
	return math.MaxInt64
}

// differences describes each compared setting that is not the same on all brokers.
func differences(c *catalog.Catalog, brokers []member.Other) (out []string) {
	settings := map[int32]map[string]string{}
	keys := map[string]bool{}
	var stopped []string
	slices.SortFunc(brokers, func(a, b member.Other) int { return cmp.Compare(a.ID, b.ID) })
	for _, b := range brokers {
		if b.Settings == nil {
			out = append(out, fmt.Sprint(unreadPrefix, "broker ", b.ID, " cannot be read, so nothing is removed"))
			continue
		}
		if b.Offline || b.State == member.Left {
			stopped = append(stopped, fmt.Sprint("broker ", b.ID))
		}
		settings[b.ID] = comparedSettings(c, &b.Entry)
		for key := range settings[b.ID] {
			keys[key] = true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		byValue := map[string][]string{}
		for _, b := range brokers {
			if values := settings[b.ID]; values != nil {
				byValue[values[key]] = append(byValue[values[key]], strconv.Itoa(int(b.ID)))
			}
		}
		if len(byValue) > 1 {
			out = append(out, describeDifference(key, byValue, stopped))
		}
	}
	return out[:min(len(out), differencesMax)]
}

// describeDifference returns a text such as "num.partitions is 1 on broker 2, but 6 on brokers 1 and 3".
func describeDifference(key string, byValue map[string][]string, stopped []string) string {
	var parts []string
	for _, value := range slices.Sorted(maps.Keys(byValue)) {
		noun := "broker"
		if len(byValue[value]) > 1 {
			noun = "brokers"
		}
		parts = append(parts, fmt.Sprintf("%s on %s %s", cmp.Or(value, "unset"), noun, phrase.List(byValue[value])))
	}
	text := key + " is " + strings.Join(parts, ", but ")
	if len(stopped) > 0 {
		text += " (stopped: " + strings.Join(stopped, ", ") + ")"
	}
	if len(text) > differenceBytesMax {
		text = strings.ToValidUTF8(text[:differenceBytesMax], "") + "..."
	}
	return text
}

// keysOfDifferences returns the key that each difference is about, or "unreadable" if it is about unknown settings.
func keysOfDifferences(all []string) (keys []string) {
	for _, difference := range all {
		key, _, _ := strings.Cut(difference, " ")
		if strings.HasPrefix(difference, unreadPrefix) {
			key = "unreadable"
		}
		keys = append(keys, key)
	}
	return keys
}

// agreement compares this broker with the others. It is safe for concurrent use.
type agreement struct {
	process *process
	id      int32
	roster  func() (others []member.Other, current bool)
	// lastRead is when the roster was last current, or when the broker joined. Only compare uses it.
	lastRead time.Time
	// catalog has the settings that were changed while brokers ran. It is nil while this broker has none.
	catalog     atomic.Pointer[catalog.Catalog]
	differences atomic.Pointer[[]string]
}

const (
	// compareInterval is how often a broker updates the list of differences.
	compareInterval = 3 * time.Second
	// unreadAfter is how long the list remains while the roster is outdated, as it briefly is when a broker joins.
	unreadAfter = 30 * time.Second
)

// self returns this broker's settings in the form in which it knows those of the others.
func (a *agreement) self() *member.Entry {
	return &member.Entry{ID: a.id, Settings: a.process.settings, Listeners: addressesOf(a.process.clients)}
}

// compare updates the list of differences, and logs its changes. It also gives the catalog the defaults of the other
// brokers, which catalog.Catalog.ApplyPeers needs. While those are unknown, the last known ones remain.
func (a *agreement) compare() {
	c := a.catalog.Load()
	if c == nil {
		return
	}
	Roster(a.roster).RestrictRemoval(c)
	found, current := a.find(c)
	if current {
		a.lastRead = time.Now()
	} else if time.Since(a.lastRead) < unreadAfter {
		return
	}
	var before []string
	last := a.differences.Swap(&found)
	if last != nil {
		before = *last
	}
	added := slices.DeleteFunc(slices.Clone(found), func(d string) bool { return slices.Contains(before, d) })
	if len(added) > 0 {
		a.process.options.Logger.Warn("the brokers' settings differ; only data that all of them would remove is removed",
			"differences", strings.Join(added, "; "))
	} else if len(found) == 0 && len(before) > 0 {
		a.process.options.Logger.Info("the brokers' settings agree again")
	}
}

// find returns the differences, and reports whether the roster is current.
func (a *agreement) find(c *catalog.Catalog) (all []string, current bool) {
	others, current := a.roster()
	all = differences(c, append(slices.Clone(others), member.Other{Entry: *a.self()}))
	if !current {
		all = append(all, othersUnread)
	}
	return all, current
}

// list returns the result of the last comparison. Before the first, it compares the brokers itself, because an empty
// list would mean that they agree. A nil agreement has no differences.
func (a *agreement) list() (all []string) {
	if a == nil {
		return nil
	}
	if last := a.differences.Load(); last != nil {
		return *last
	}
	if c := a.catalog.Load(); c != nil {
		all, _ = a.find(c)
	}
	return all
}
