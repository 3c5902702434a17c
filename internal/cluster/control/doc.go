// Package control connects the brokers of a cluster to their controller, the owner of volume 0. Every broker runs a
// Follower, which keeps a copy of the catalog and the layout, and forwards changes. The controller also runs a
// Controller, which its own Follower calls like any other.
//
// The layout lists the brokers, and the one that serves each volume. The controller's planner assigns the volumes
// (assign.go), by the verdict on each broker (fitness.go), by balance (place.go) and by rack (racks.go). The word
// "home" has two meanings: Home is the open data directory of volume 0, and in the planner the home of a volume is the
// broker on which it belongs.
//
// Any call may be lost, arrive late or twice, or reach a former controller. These rules make that safe:
//
//  1. The controller sends only committed changes, and copies only move forward. A former controller can therefore
//     withhold changes, but cannot send a wrong one.
//  2. A follower never returns to a controller of an earlier epoch.
//  3. A copy is used for at most LeaseMax after a moment at which it was known to be complete. That moment is the
//     controller's last ownership check, not its last response, so a former controller cannot extend the lease.
//  4. A report or a forwarded change carries a stamp from the controller's clock. The controller ignores it once the
//     stamp is too old, and executes a change only once before that. No two clocks are ever compared.
//
// The package must not depend on listeners, or on how a volume is opened.
package control
