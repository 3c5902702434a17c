// Package logfile implements the formats of the files in a log's directory: their names, their encoding and their
// validation.
//
// All formats except log-start-offset are Kafka's; docs/internals/formats/log.md describes each of them. The package
// keeps no state about open logs. It serves both the storage engine (internal/storage/seglog) and the offline tools
// (internal/storage/logcheck).
//
//	names.go     names of segment files
//	scan.go      .log: a sequence of batches
//	flipped.go   distinguishes a corrupt batch from a torn one
//	index.go     .index and .timeindex
//	txnindex.go  .txnindex
//	texts.go     leader-epoch-checkpoint, partition.metadata, log-start-offset
//	swap.go      .log.swap: a compacted segment that is about to replace its sources
//	piece.go     segment data in the journal (internal/storage/journal)
package logfile
