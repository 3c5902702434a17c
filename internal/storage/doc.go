// Package storage groups the packages that keep a data directory: the catalog, the logs of partitions, and the state of
// their producers.
//
// This layer may import protocol, security and base.
package storage
