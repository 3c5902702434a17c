package sources

import (
	"fmt"

	"ottla/internal/base/phrase"
)

// CrowdedShare is the used share of a connection limit from which a Report names the client with the most connections.
// The alert OttlaConnectionsNearLimit has the same threshold.
const CrowdedShare = 0.8

// Crowding describes a broker that is close to a connection limit.
type Crowding struct {
	Broker int32  `json:"broker"`
	Limit  string `json:"limit"` // the key, or a description of the limit
	Max    int    `json:"max"`
	Open   int    `json:"open"` // may exceed Max by the connections of consoles

	Holder       Source `json:"holder"` // the client with the most connections, and the address where it has the most
	Held         int    `json:"held"`
	AddressCount int    `json:"address_count"` // of Holder
}

// Finding returns the situation and the remedy in sentences. It contains text that a client has chosen.
func (c Crowding) Finding() string {
	effect := "and will reject new ones at the limit"
	if c.Open >= c.Max {
		effect = "and rejects new ones"
	}
	holder := c.Holder.String()
	if c.AddressCount > 1 {
		holder += fmt.Sprintf(" (the busiest of its %d addresses)", c.AddressCount)
	}
	return fmt.Sprintf("Broker %d has %s of %s connections (%s), %s. One client holds %s of them: %s. If it creates producers or consumers and never closes them, repair it. Otherwise raise the limit.",
		c.Broker, phrase.Exact(float64(min(c.Open, c.Max))), phrase.Exact(float64(c.Max)), c.Limit, effect,
		phrase.Exact(float64(c.Held)), holder)
}
