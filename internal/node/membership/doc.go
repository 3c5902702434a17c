// Package membership makes a broker a part of a cluster. It joins the cluster, follows the controller or becomes it,
// takes over, splits and hands over volumes, and reports the broker's fitness. It connects the packages of the layer
// cluster with each other and with the broker's settings, and handles no request of a client.
//
// Start with host.go, which has all that the package needs from a broker: a Host, its Front, and a Home for each
// volume. In return, a front gets a Cluster, or a Shared if the store is at level 1.
//
// # Terms
//
//   - A volume is a data directory in the store, with a share of the partitions. A split divides it among several.
//   - The controller is the broker that owns volume 0. It publishes the layout: the brokers, and each volume's owner.
//   - The roster lists the other brokers with their settings.
//   - A broker is unfit while it has a problem such as a full disk. It then serves volumes only if no fit broker can.
//     It is stuck if it cannot create objects in the store, or use the database.
package membership
