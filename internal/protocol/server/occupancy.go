package server

import (
	"cmp"
	"net/netip"
	"strings"

	"ottla/internal/protocol/wire"
)

// clientIDBytesMax is how much of a client id a connection keeps for Occupancy.
const clientIDBytesMax = 256

// Client identifies an application. The fields are empty for a connection that has sent no request.
type Client struct {
	Principal string
	ClientID  string
	Library   string
	Version   string // of the library
}

// Occupancy describes one connection limit, and the client that holds the most of the connections that it counts.
type Occupancy struct {
	Limit string // the name of the limit
	Max   int
	Open  int

	Client    Client     // with a folded client id
	Held      int        // the connections of Client
	Address   netip.Addr // where Client holds the most
	Addresses int        // the number of its addresses
}

// recordClient publishes the sender of a request to other goroutines, which must not read the session. It allocates
// only if the sender has changed.
func (c *conn) recordClient(r *wire.Request) {
	now := Client{
		Principal: c.session.Principal,
		ClientID:  r.ClientID[:min(len(r.ClientID), clientIDBytesMax)],
		Library:   c.session.SoftwareName,
		Version:   c.session.SoftwareVersion,
	}
	if before := c.client.Load(); before != nil && *before == now {
		return
	}
	kept := now
	if len(r.ClientID) > clientIDBytesMax {
		kept.ClientID = strings.Clone(kept.ClientID) // releases the rest
	}
	c.client.Store(&kept)
}

// BusiestAddress returns the address with the most connections, and their number.
func (s *Server) BusiestAddress() (address netip.Addr, open int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return busiest(s.mu.perIP)
}

func busiest(counts map[netip.Addr]int) (address netip.Addr, open int) {
	for a, n := range counts {
		if n > open || (n == open && a.Less(address)) {
			address = a
			open = n
		}
	}
	return address, open
}

// Crowded returns the limit that is used the most, if at least the given share of it is used.
func (s *Server) Crowded(share float64) (o Occupancy, crowded bool) {
	s.mu.Lock()
	total := float64(len(s.mu.connections)) / float64(s.options.ConnectionsMax)
	address, open := busiest(s.mu.perIP)
	s.mu.Unlock()
	perIP := float64(open) / float64(s.options.ConnectionsPerIPMax)
	switch {
	case max(total, perIP) < share:
		return Occupancy{}, false
	case total >= perIP:
		return s.occupancy(overTotal, address), true
	}
	return s.occupancy(overPerIP, address), true
}

// occupancy returns the use of the limit overTotal, or that of overPerIP by one address. It visits every connection,
// so callers must limit how often they call it. The lock is held only to copy pointers.
func (s *Server) occupancy(limit string, address netip.Addr) Occupancy {
	o := Occupancy{Limit: s.options.ConnectionsMaxName, Max: s.options.ConnectionsMax}
	if limit == overPerIP {
		o = Occupancy{Limit: overPerIP, Max: s.options.ConnectionsPerIPMax}
	}
	s.mu.Lock()
	open := s.connectionsLocked()
	s.mu.Unlock()

	held := map[Client]int{}
	addresses := map[Client]map[netip.Addr]int{}
	for _, c := range open {
		from := c.session.RemoteAddr.Addr() // never changes
		if limit == overPerIP && from != address {
			continue
		}
		var client Client
		if recorded := c.client.Load(); recorded != nil {
			client = *recorded
			client.ClientID = s.options.FoldClientID(client.ClientID)
		}
		if addresses[client] == nil {
			addresses[client] = map[netip.Addr]int{}
		}
		addresses[client][from]++
		held[client]++
		o.Open++
	}
	for client, n := range held {
		if cmp.Or(cmp.Compare(n, o.Held), cmp.Compare(client.ClientID, o.Client.ClientID)) > 0 {
			o.Client = client
			o.Held = n
		}
	}
	o.Address, _ = busiest(addresses[o.Client])
	o.Addresses = len(addresses[o.Client])
	return o
}

// warnOfLimit names the client that fills a limit. The rejected client is usually a bystander.
func (s *Server) warnOfLimit(limit string, rejected netip.Addr) {
	omitted, allowed := s.rejections.Allow(quietLogPeriod)
	if !allowed {
		return
	}
	o := s.occupancy(limit, rejected)
	args := []any{
		"limit", o.Limit, "max", o.Max, "connections", o.Held, "client", o.Client.ClientID,
		"library", strings.TrimSpace(o.Client.Library + " " + o.Client.Version),
		"user", strings.TrimPrefix(o.Client.Principal, "User:"), "address", o.Address, "addresses", o.Addresses,
	}
	if omitted > 0 {
		args = append(args, "omitted", omitted)
	}
	s.options.Logger.Warn("connection rejected: too many connections; this client holds the most. Make it close its unused producers and consumers, or raise the limit", args...)
}
