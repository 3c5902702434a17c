// Package lag measures how far groups are behind, when retention will reach them, and which records they have lost.
// Each home has a Tracker for the groups that it coordinates. It works in the background, and adds no work to requests.
//
// A home is the part of a broker that serves one volume, or its data directory. A group's position in a partition is
// its committed offset, or the start offset of a share group. A watched group is one that has metric series.
//
// A tracker has three tasks:
//
//   - The census (census.go) scans the offsets of all groups in the cold store. It finds the groups that deserve
//     series, and keeps nothing of the others.
//   - A pass (pass.go) reads the positions of these watched groups, and sends a Probe for each partition to its home
//     (probe.go). measure.go computes the figures, without I/O or a clock. The result is a snapshot for scrapes.
//   - The home of a partition announces each Deletion by retention to all trackers, at most once (outbox.go). They
//     compare it with the positions of their groups (losses.go). So lost records need no state for each group, and
//     nothing else that moves a position or the log start can count as a loss.
//
// The coordinator removes the offsets of idle groups. A pass reports when, and the tracker counts and logs those that
// had unread records (expiry.go).
//
// The census and the passes estimate their work, and pause long enough to stay within a share of one core.
//
// The package must not know about requests, permissions, or how brokers call each other.
package lag
