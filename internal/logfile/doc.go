// Package logfile has the formats of the files in a log's directory: their names, what they hold, and how a reader tells what is whole.
//
// All but log-start-offset are Kafka's; docs/internals/formats/log.md describes each of them. The package knows nothing of a log that is open: it
// reads and writes what it is given, for the engine (internal/seglog) and for the tools that look at a log while no broker does
// (internal/logcheck).
//
//	names.go     segment files
//	scan.go      .log: the batches, one after the other
//	index.go     .index and .timeindex
//	txnindex.go  .txnindex
//	texts.go     leader-epoch-checkpoint, partition.metadata, log-start-offset
//	swap.go      .log.swap: a compacted segment on its way to its place
//	piece.go     what a record of the journal (internal/journal) says of a segment
package logfile
