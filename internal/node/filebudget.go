package node

import (
	"ottla/internal/base/disk"
	"ottla/internal/node/config"
	"ottla/internal/storage/seglog"
)

// fileBudget divides the process's limit on open files. Whatever clients can open has a bound, so that they cannot take
// the files that writes and health checks need.
type fileBudget struct {
	limit int // of the process

	connections int // of Kafka clients: max.connections, or fewer
	relayed     int // the same on a standby at store level 1, where each takes two files
	delayed     int // connections over a quota that wait to be closed
	http        int // connections of http.listener
	registry    int // connections of schema.registry.listener
	peerHellos  int // unauthenticated connections of the peer port
	segments    int // of all volumes
	tables      int // of each of the two cold stores, over all volumes
}

// fileDemand holds the settings that a fileBudget depends on.
type fileDemand struct {
	connections int
	segments    int // 0 derives the number
	hasRegistry bool
	hasStore    bool
}

// httpConnectionsMin exceeds the number of requests that the console serves concurrently, so that its live views and
// downloads leave connections for health checks.
const httpConnectionsMin = 48

func fileBudgetOf(c *config.Config) fileBudget {
	limit, err := disk.OpenFiles()
	if err != nil {
		limit = 1024 // the usual default
	}
	_, hasRegistry := c.Registry()
	return divideFiles(limit, fileDemand{
		connections: int(c.Int("max.connections")),
		segments:    int(c.Int("log.open.files.max")),
		hasRegistry: hasRegistry,
		hasStore:    c.Text("store") != "",
	})
}

// divideFiles returns the budget for a limit. Every part is positive, even if the parts then exceed a tiny limit,
// because the broker must still start.
func divideFiles(limit int, d fileDemand) fileBudget {
	// part returns the fraction 1/divisor of the limit, but at least low and at most high.
	part := func(divisor, low, high int) int { return min(max(limit/divisor, low), high) }
	b := fileBudget{
		limit:      limit,
		delayed:    part(64, 1, 1000),
		http:       part(32, httpConnectionsMin, 1024),
		registry:   part(16, 8, registryConnectionsMax),
		peerHellos: part(16, 16, 1000),
		tables:     part(32, 4, limit+4), // the memory of a store bounds it too
	}
	// The journal, the catalog, listeners, compactions, and files that are open only for a moment.
	reserved := part(8, 40, 512) + b.http
	if d.hasRegistry {
		reserved += b.registry
	}
	if d.hasStore {
		reserved += part(8, 16, 2048) + b.peerHellos // requests to the store, the database and other brokers
	}
	connectionsMin := part(16, 8, 512)
	b.relayed = min(d.connections, max((limit-reserved)/2, connectionsMin))

	// Segments and connections share the rest. An append to a closed segment only takes a little longer, so
	// connections come first, unless the operator has set the number of segments.
	rest := limit - reserved - b.delayed - 2*b.tables
	keptForSegments := part(4, 1, 512)
	if d.segments > 0 {
		keptForSegments = min(d.segments, rest/2)
	}
	b.connections = min(d.connections, max(rest-keptForSegments, connectionsMin))
	if d.segments > 0 {
		b.segments = max(min(d.segments, rest-b.connections), 1)
	} else {
		b.segments = min(max(rest-b.connections, part(16, 1, 512)), seglog.OpenFilesMaxDefault)
	}
	return b
}

// warnOfFileLimit logs the settings that the limit on open files overrides.
func (n *Node) warnOfFileLimit() {
	if n.files.connections < int(n.config.Int("max.connections")) ||
		n.files.segments < int(n.config.Int("log.open.files.max")) {
		n.logger.Warn("the limit on open files is too low for max.connections and log.open.files.max; using lower values. Raise it with ulimit -n or LimitNOFILE",
			"open_files", n.files.limit, "connections", n.files.connections, "segment_files", n.files.segments)
	}
}

// connectionLimitName returns what an operator must raise to allow more connections.
func (n *Node) connectionLimitName() string {
	if n.files.connections < int(n.config.Int("max.connections")) {
		return "ulimit -n"
	}
	return "max.connections"
}
