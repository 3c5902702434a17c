package node

import (
	"strings"
	"sync/atomic"

	"ottla/internal/protocol/server"
	"ottla/internal/protocol/sources"
	"ottla/internal/storage/sourcestore"
)

// connectionWatch reports how close a broker is to its connection limits. It is safe for concurrent use.
type connectionWatch struct {
	broker int32
	server atomic.Pointer[server.Server] // nil until the broker accepts clients
}

// crowding returns the client with the most connections, or nil if no limit is close. w may be nil.
func (w *connectionWatch) crowding() *sources.Crowding {
	if w == nil || w.server.Load() == nil {
		return nil
	}
	o, crowded := w.server.Load().Crowded(sources.CrowdedShare)
	if !crowded {
		return nil
	}
	// The key has bounded, printable names.
	holder := sourcestore.NewKey(sources.Source{
		User:    strings.TrimPrefix(o.Client.Principal, "User:"),
		Address: o.Address.String(),
		Library: o.Client.Library,
		Version: o.Client.Version,
	}).Source
	holder.ClientID = o.Client.ClientID
	return &sources.Crowding{
		Broker:       w.broker,
		Limit:        o.Limit,
		Max:          o.Max,
		Open:         o.Open,
		Holder:       holder,
		Held:         o.Held,
		AddressCount: o.Addresses,
	}
}

func (n *Node) refreshConnections() {
	if s := n.connections.server.Load(); s != nil {
		_, open := s.BusiestAddress()
		n.metrics.Server.ConnectionsOfBusiestIP.Set(float64(open))
	}
}
