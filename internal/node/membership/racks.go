package membership

import (
	"errors"
	"maps"

	"ottla/internal/base/configkey"
	"ottla/internal/cluster/member"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// RacksConfig describes layout.RacksKey. It is not a key of the broker's own configuration, because two controllers
// with different lists would hand the volumes back and forth.
func RacksConfig(level1 bool) catalog.StaticConfig {
	return catalog.StaticConfig{
		Name:        layout.RacksKey,
		Type:        configkey.List,
		Null:        true,
		NoValue:     true,
		Dynamic:     true,
		ClusterWide: true,
		Doc:         "The racks that should serve the volumes, with the best one first.",
		Check: func(value string) error {
			if level1 {
				return errors.New("the store is at level 1; run `ottla cluster upgrade` first")
			}
			_, err := layout.ParseRacks(value)
			return err
		},
	}
}

// publishRacks adds the preferred racks to the controller's heartbeat, for `ottla cluster status`.
func (c *Cluster) publishRacks(e *member.Entry) {
	settings := map[string]string{layout.RacksKey: c.parts.Catalog.BrokerValue(layout.RacksKey)}
	maps.Copy(settings, e.Settings)
	e.Settings = settings
}
