// Package protocol groups the packages that define what travels between clients and brokers: connections, frames,
// record batches, and Ottla's extensions of the Kafka protocol.
//
// This layer may import security and base.
package protocol
