package catalog

import (
	"maps"
	"strconv"
)

// OtherBrokerConfig is like BrokerConfig, but describes another broker of the cluster. The static parameter is the
// configuration with which that broker was started.
func (c *Catalog) OtherBrokerConfig(id int32, static []StaticConfig) ([]ConfigEntry, error) {
	var layers brokerConfigs
	// Only the committer's state holds the settings of other brokers.
	err := c.committer.read(func(s *state) {
		layers.own = maps.Clone(s.brokers[strconv.Itoa(int(id))])
		layers.general = maps.Clone(s.brokers[""])
	})
	if err != nil {
		return nil, err
	}
	// This stub has only the fields that BrokerConfig reads.
	other := &Catalog{o: c.o, static: make(map[string]StaticConfig, len(static))}
	for _, s := range static {
		other.static[s.Name] = s
	}
	other.brokers.Store(&layers)
	return other.BrokerConfig(), nil
}
