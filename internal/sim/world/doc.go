// Package world simulates brokers, with their disks, their network, their store and their clock.
//
// A simulated cluster runs whole brokers, as node.ServeShared starts them, on the fake clock of testing/synctest. The
// store, the disks and all connections are in memory. TestSimulatedCluster is an example.
//
//	cluster.go   starting, stopping and killing brokers; their log
//	faults.go    cuts, freezes, hooks, latency and counts
//	database.go  the database
//	network.go   the connections of clients
//	client.go    a Kafka client
//	clock.go     waiting, and the diagnosis of a clock that has stopped
//	metrics.go   scraping /metrics
//	volumes.go   checks of the objects and the volumes in the store
//	limits.go    the times within which a cluster must recover
//
// A run does not repeat exactly, because the brokers draw random numbers and goroutines run in any order.
package world
