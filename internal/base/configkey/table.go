package configkey

import (
	"slices"
	"strconv"

	"ottla/internal/base/versions"
)

// Scope is the part of the table with the keys of one kind of resource.
type Scope struct {
	keys   []*Key
	byName map[string]*Key
}

// The parts of the table.
var (
	Topic, Broker = link(
		newScope(removingTopicKeys, otherTopicKeys),
		newScope(mainKeys, shareKeys, streamsKeys, registryKeys, securityKeys, requestOnlyKeys))
	Group = newScope(groupKeys)

	// other has the remaining names that a catalog stores among its settings.
	other = newScope([]Key{
		{Name: "transaction.version", Since: versions.V0_2},
		{Name: "replication.factor", Since: versions.V0_3},
		{Name: "store.preferred.racks", Since: versions.V0_5}, // Only a cluster has it; see membership/racks.go.
		{Name: "protection.version", Since: versions.V0_6},
		{Name: "share.version", Since: versions.V0_6},
		{Name: "streams.version", Since: versions.V0_6},
	})
)

func newScope(lists ...[]Key) *Scope {
	s := &Scope{byName: map[string]*Key{}}
	for _, k := range slices.Concat(lists...) {
		if s.byName[k.Name] != nil {
			panic("BUG: configuration key twice in the table: " + k.Name)
		}
		s.keys = append(s.keys, &k)
		s.byName[k.Name] = &k
	}
	return s
}

// link fills in the derived columns of the topic keys and of the broker keys, and returns its arguments.
func link(topic, broker *Scope) (*Scope, *Scope) {
	for _, k := range broker.keys {
		k.Dynamic = k.Dynamic || k.RequestOnly
		if k.Topic == "" {
			continue
		}
		t := topic.Find(k.Topic)
		k.deriveValues(t)
		if t.Defaults == nil {
			k.Dynamic = true
			k.Removes = t.Removes
			k.MustAgree = t.MustAgree
			k.Since = t.Since
		}
		t.Defaults = append(t.Defaults, k.Name)
	}
	return topic, broker
}

// deriveValues gives a broker key the values of the topic key t.
func (k *Key) deriveValues(t *Key) {
	k.Kafka = true
	k.Type = t.Type
	k.Default = t.Default
	k.Choices = t.Choices
	k.Min = t.Min
	k.Max = t.Max
	if k.Unit != 0 {
		millis, _ := strconv.ParseInt(t.Default, 10, 64) // A test checks that all defaults are valid.
		k.Type = Int
		k.Default = strconv.FormatInt(millis/k.Unit, 10)
	}
	if k.Unlimited {
		k.Min = -1
	}
	if k.NoDefault {
		k.Default = ""
		k.Nullable = true
	}
}

// Keys returns the keys in the order of the table. The caller must not change the slice.
func (s *Scope) Keys() []*Key { return s.keys }

// Find returns the key with the given name, or nil. It does not match aliases.
func (s *Scope) Find(name string) *Key { return s.byName[name] }

// Names returns the names of the keys that match, in the order of the table.
func (s *Scope) Names(match func(*Key) bool) []string {
	var names []string
	for _, k := range s.keys {
		if match(k) {
			names = append(names, k.Name)
		}
	}
	return names
}

// Removing returns the names of the keys that can remove records in one of the given ways.
func (s *Scope) Removing(ways ...Removal) []string {
	return s.Names(func(k *Key) bool { return slices.Contains(ways, k.Removes) })
}

// Since returns the first version that accepts a stored key. It returns the current version if the table has none.
func Since(name string) versions.Version {
	if IsPinMark(name) { // The first version with pins ignores their marks, and applies the pins.
		return versions.V0_6
	}
	for _, s := range []*Scope{Topic, Broker, Group, other} {
		if k := s.Find(name); k != nil && k.Since != "" {
			return k.Since
		}
	}
	return versions.Current
}
