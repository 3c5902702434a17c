// Package membership makes a broker a part of a cluster. It joins the cluster, follows the controller or becomes it,
// takes over, splits and hands over volumes, and reports the broker's fitness. It connects the packages of the layer
// cluster with each other and with the broker's settings, and handles no request of a client.
//
// Start with host.go, which has all that the package needs from a broker: a Host, its Front, and a Home for each
// volume. In return, a front gets a Cluster, or a Shared if the store is at level 1.
//
// # Files
//
//   - Joining: process.go, settings.go, startup.go, startupaddress.go, copiedstore.go.
//   - Following the controller: level2.go, cluster.go, listeners.go, route.go.
//   - Serving, splitting and handing over volumes: volumeset.go, ownership.go, handover.go.
//   - Being the controller: controller.go, racks.go.
//   - Brokers with other settings or versions: agreement.go, roster.go, catalogformat.go.
//   - Fitness and status: fitness.go, overview.go.
//   - Erasure, and the settings of the bucket: erasure.go, bucketwatch.go.
//   - The log in a database: database*.go.
//   - The pause for an export: exportpause.go.
//   - A store at level 1: level1*.go.
package membership
