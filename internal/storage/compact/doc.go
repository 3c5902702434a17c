// Package compact decides which records log compaction keeps, as Kafka's Cleaner does. It keeps the latest record of
// each key, and it keeps tombstones, empty batches and transaction markers for as long as clients may need them.
//
// A Pass takes batches from a Reader and writes the retained ones to a Writer. The package does not deal with segments,
// open files or locks: internal/storage/seglog selects the range to compact, and installs the result.
//
//	offsetmap.go  the last offset of each key, in bounded memory
//	pass.go       the rules for batches
//	selector.go   the rules for records
//	markers.go    the rules for transaction markers
//	summary.go    the rules for skipping a segment
package compact
