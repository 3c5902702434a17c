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
// # Files
//
// The process and its front:
//
//   - Startup and shutdown: node.go, stop.go, banner.go, running.go, and stepped.go for tests.
//   - Settings: settings.go, defaults.go, groupconfig.go, memory.go.
//   - Listeners and their limits: listen.go, machine.go, http.go, httpheaders.go, httpslots.go,
//     connections.go, filebudget.go.
//   - Certificates, users, ACLs and quotas: security.go, certificates.go, access.go, quotas.go.
//   - Logs and metrics: logger.go, audit.go, gauges.go, topicgauges.go, metricsaccess.go, status.go.
//   - The console: console*.go, schemas.go.
//
// A home:
//
//   - Opening a data directory: home.go, homemode.go, homeset.go, directory.go.
//   - Recovery, retention, compaction and merging: background.go, cleaner.go, merge.go, future.go.
//   - Erasure: erase_files.go.
//   - A catalog that has lost changes: catalogend.go, removalhold.go, strays.go.
//   - A directory that was imported or restored: recoverimport.go, restore.go, pause.go, exportdir.go.
//
// Subsystems of a home, with their calls to other volumes:
//
//   - Consumer groups and streams groups: groups.go, groupcalls.go, streams.go.
//   - Share groups: queues.go, queuecalls.go, deadletters.go.
//   - The lag and the lost records of all groups: lag.go.
//   - Transactions: transactions.go, txncalls.go.
//   - Sources of producers: sources.go, sourcecalls.go, sourcereport.go, activity.go.
//   - The schema registry: registry*.go.
//   - Migration from another cluster: migration*.go.
//
// A cluster:
//
//   - The interfaces of package membership: clusterhost.go, clusterfront.go, clusterhome.go, and level1.go for a store
//     at level 1.
//   - A home in a volume: homecall.go, storedcopy.go, lifetimes.go.
//   - The volumes after a failover or the loss of the database: failover.go, compare.go, loss.go.
//
// Commands that read a data directory without a broker use tools.go.
//
// # Imports
//
// This layer may import console, registry, investigate, migrate, cluster, client, schema, broker, coordination,
// storage, protocol, security and base.
package node
