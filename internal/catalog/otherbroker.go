package catalog

import (
	"maps"
	"strconv"
)

// OtherBrokerConfig is like BrokerConfig for another broker of the same store, given the configuration that it was
// started with.
func (c *Catalog) OtherBrokerConfig(id int32, static []StaticConfig) ([]ConfigEntry, error) {
	var layers brokerConfigs
	err := c.committer.propose(func(t *tx) error { // only the committer's state has other brokers' settings
		layers.own, layers.general = maps.Clone(t.state.brokers[strconv.Itoa(int(id))]), maps.Clone(t.state.brokers[""])
		return nil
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
