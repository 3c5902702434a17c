package clustertool

import (
	"fmt"
	"slices"

	"ottla/internal/cluster/logdb"
)

// server returns the server of the database that a running broker uses, or the zero value.
func (b *BrokerStatus) server() logdb.Instance {
	if !b.Lives || b.Database == nil || b.Database.Problem != "" {
		return logdb.Instance{}
	}
	return b.Database.Server
}

// usesTwoServers reports whether the running brokers use different primaries.
func (s *ClusterStatus) usesTwoServers() bool {
	for _, b := range s.Brokers {
		if slices.ContainsFunc(s.Brokers, func(other BrokerStatus) bool { return b.server().Rivals(other.server()) }) {
			return true
		}
	}
	return false
}

// checkSameServer returns an error if a running broker uses the original of the given server, or a copy of it.
func (s *ClusterStatus) checkSameServer(own DatabaseServer) error {
	for _, b := range s.Brokers {
		if own.Instance.IsCopyOf(b.server()) {
			return fmt.Errorf("broker %d uses another server than this command has reached at %s, and one is a copy of the other; check where the name in the URL leads", b.ID, own.Address)
		}
	}
	return nil
}
