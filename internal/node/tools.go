package node

import (
	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/transactor"
	"ottla/internal/storage/coldstate"
)

// OpenEntries opens a store of producer entries without a node, for tools that look at a data directory which nobody serves.
func OpenEntries(fs disk.FS, dir string, memoryBytes int64) (*coldstate.Store, error) {
	return coldstate.Open(coldstate.Options{FS: fs, Dir: dir, MemoryBytes: memoryBytes, OnFatal: func(error) {}, Metrics: metrics.New().Cold})
}

// GroupsDir is the name of the store of groups, committed offsets and transactional ids in a data directory, OffsetsTopic and
// TransactionsTopic are the topics it is made from.
const (
	GroupsDir         = groupsDir
	OffsetsTopic      = coordinator.Topic
	TransactionsTopic = transactor.Topic
)

// GroupRecordText says in words what a record of OffsetsTopic is.
func GroupRecordText(key, value []byte) string { return coordinator.RecordText(key, value) }

// GroupEntryText says in words what an entry is that the store of groups has of a partition of OffsetsTopic, and whether it can be read.
func GroupEntryText(key, value []byte) (text string, readable bool) {
	return coordinator.EntryText(key, value)
}

// TransactionEntryText is GroupEntryText for a partition of TransactionsTopic.
func TransactionEntryText(key, value []byte) (text string, readable bool) {
	return transactor.EntryText(key, value)
}
