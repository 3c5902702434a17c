// Package client groups the packages that act as a client of any Kafka cluster or schema registry.
//
// This layer may import broker, coordination, storage, protocol, security and base.
package client
