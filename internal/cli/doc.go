// Package cli is the command line: one file per command. It owns flags, exit codes and what is printed.
//
// Client commands (topic, group, produce, consume) speak Kafka and nothing else, so they work against any broker.
// Tools for a data directory (check, dump) read it offline. What the broker does is none of its business: serve
// hands a checked configuration to node and waits.
//
// This is the highest layer. It may import all others.
package cli
