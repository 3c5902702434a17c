// Package investigate groups the packages that find the application that leaks producers on any Kafka cluster, running
// or dead, and that reproduce such a leak.
//
// This layer may import migrate, cluster, client, broker, coordination, storage, protocol, security and base.
package investigate
