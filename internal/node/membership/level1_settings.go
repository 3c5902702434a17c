package membership

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/configkey"
	"ottla/internal/cluster/member"
	"ottla/internal/node/config"
	"ottla/internal/storage/catalog"
)

// At level 1, one broker serves all requests, including a DescribeConfigs request about a standby broker. To make
// that possible, each broker publishes its settings in its status entry in the object store.

// publishedBytesMax limits the total size of the keys and values that a broker publishes. JSON escaping can turn one
// byte into six, and the entry must stay below the 64 KiB that other brokers read.
const publishedBytesMax = 8 << 10

// PublishedSettings returns the explicitly configured settings. Secrets, and values that would exceed
// publishedBytesMax, are replaced by empty strings. Short values take priority.
func PublishedSettings(c *config.Config) map[string]string {
	given := slices.DeleteFunc(c.Static(), func(s catalog.StaticConfig) bool { return !s.Explicit })
	slices.SortStableFunc(given, func(a, b catalog.StaticConfig) int { return len(a.Value) - len(b.Value) })
	out := map[string]string{}
	left := publishedBytesMax
	for _, s := range given {
		left -= len(s.Name)
		if left < 0 {
			break
		}
		if len(s.Value) > left {
			s.Value = ""
		}
		out[s.Name] = s.Value
		left -= len(s.Value)
	}
	return out
}

// OtherSettings returns the configuration of another broker of the cluster, or false if id is unknown. own is this
// broker's. It serves broker.Options.OtherSettings.
func (s *Shared) OtherSettings(id int32, own *config.Config) ([]catalog.StaticConfig, bool) {
	for _, o := range s.View.Others() {
		if o.ID == id {
			return settingsOf(&o.Entry, own.Static()), true
		}
	}
	return nil, false
}

// settingsOf returns the configuration of the broker that published e. It uses own, this broker's configuration, as a
// template.
func settingsOf(e *member.Entry, own []catalog.StaticConfig) []catalog.StaticConfig {
	given := maps.Clone(e.Settings)
	// A broker that runs an earlier Ottla version publishes no settings. Assume that it has the same settings as this
	// broker, except for those that usually differ between brokers.
	if given == nil {
		var addresses []string
		for _, name := range slices.Sorted(maps.Keys(e.Listeners)) {
			addresses = append(addresses, name+"://"+e.Listeners[name])
		}
		given = map[string]string{}
		for _, s := range own {
			if s.Explicit {
				given[s.Name] = s.Value
			}
		}
		maps.Copy(given, map[string]string{
			"broker.rack":          e.Rack,
			"advertised.listeners": strings.Join(addresses, ","),
			"listeners":            "",
			"http.listener":        "",
			"log.dirs":             "",
		})
	}
	given["node.id"] = strconv.Itoa(int(e.ID))
	var out []catalog.StaticConfig
	for _, s := range own {
		value, explicit := given[s.Name]
		delete(given, s.Name)
		switch {
		case explicit:
			s.Value = value
			s.Null = value == ""
			s.NoValue = s.NoValue || value == ""
		case strings.HasPrefix(s.Name, "listener.name."): // per-listener keys have no default to report
			continue
		case s.Explicit:
			s.Value = s.Default
			s.Null = s.NoValue
		}
		s.Explicit = explicit
		out = append(out, s)
	}
	// The remaining keys are those that this broker does not have, such as keys of other listeners.
	for name, value := range given {
		out = append(out, catalog.StaticConfig{
			Name:     name,
			Value:    value,
			Explicit: true,
			Null:     value == "",
			NoValue:  true,
			Type:     configkey.String,
		})
	}
	return out
}
