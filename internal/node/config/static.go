package config

import (
	"ottla/internal/base/configkey"
	"ottla/internal/storage/catalog"
)

// Static returns the configuration in the form that a catalog takes. The catalog shows it to clients, and derives the
// defaults of topics from it.
func (c *Config) Static() []catalog.StaticConfig {
	var out []catalog.StaticConfig
	for _, v := range c.Values() {
		if v.Key.Type == configkey.Password {
			v.Text = "" // No client is shown it, so the catalog need not have it.
		}
		out = append(out, catalog.StaticConfig{
			Name:        v.Key.Name,
			Value:       v.Text,
			Sensitive:   v.Key.Type == configkey.Password,
			Default:     v.Key.Default,
			Explicit:    v.Origin != FromDefault,
			Null:        v.Text == "" && v.Key.Default == "",
			NoValue:     v.Key.Default == "",
			Type:        v.Key.Type,
			Doc:         v.Key.Doc,
			Dynamic:     v.Key.Dynamic,
			ClusterWide: v.Key.ClusterWide,
		})
	}
	return out
}
