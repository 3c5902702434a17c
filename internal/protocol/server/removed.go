package server

import (
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

const (
	// oldClientLogs is the number of lines about removed versions in each quietLogPeriod. Client ids are spread over
	// them, so that a client that retries in a loop rarely hides another.
	oldClientLogs = 16
	// loggedClientIDMax limits a client id in the log, in characters. The protocol allows 32,767 bytes.
	loggedClientIDMax = 200
)

// warnIfRemoved logs a request whose version Kafka 4 has removed. Its client sees only a closed connection, or an error
// code that it is too old to know.
func (s *Server) warnIfRemoved(r *wire.Request) {
	oldest := s.decoder.OldestVersion(r.Key)
	if r.Version < 0 || r.Version >= oldest {
		return
	}
	client := fmt.Sprintf("%.*s", loggedClientIDMax, r.ClientID)
	log := &s.oldClients[crc32.ChecksumIEEE([]byte(client))%oldClientLogs]
	log.warn(s.options.Logger, "rejected a request version that Kafka 4 has removed; upgrade the client",
		"client", client, "api", kmsg.NameForKey(r.Key), "version", r.Version, "oldest_supported", oldest,
		"from", r.Session.RemoteAddr, "listener", r.Session.Listener)
}
