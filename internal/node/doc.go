// Package node assembles a broker from the packages below it, and runs it alone or in a cluster. It owns the order of
// startup and shutdown, and the background tasks. It connects each subsystem to its settings and its storage, and in a
// cluster to the other brokers. The meaning of Kafka's requests belongs to package broker.
//
// A broker consists of a front and its homes. The front (Node) has the listeners, the handlers, authentication, ACLs,
// quotas and the console. A home is an open data directory. A single broker has one home, and uses that home's catalog.
// A broker of a cluster has a home for each volume that it owns, and a copy of the catalog (clusterfront.go). A home's
// mode (homemode.go) tells these cases apart. Package membership decides when such a broker opens and closes a home.
//
// A single broker starts in this order: certificates, the lock of an existing data directory, the listeners' addresses,
// the home, users, ACLs, quotas, and then accepting clients. Work that grows with the data runs in the background
// afterwards. Shutdown is the reverse. The log closes before the producer store, which may write only the entries of
// durable batches.
//
// Start with node.go for the front, home.go for a home, and clusterhost.go for a cluster. A subsystem has a file of its
// name, such as groups.go, and often another for its calls to other volumes, such as groupcalls.go.
// Commands that read a data directory without a broker use tools.go.
//
// # Imports
//
// This layer may import console, registry, investigate, migrate, cluster, client, schema, broker, coordination,
// storage, protocol, security and base.
package node
