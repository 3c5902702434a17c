package transactor

import (
	"context"
	"errors"
	"time"

	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
)

// This file defines the calls between a coordinator and the partitions of other volumes. A call may be lost, and may
// take effect at any later time, more than once, or on a former owner. Timeouts affect only progress.
//
// There are three calls:
//
//   - Begin goes from a partition's broker to the coordinator, before the first batch of a transaction; see admit.go.
//   - Look goes from the coordinator to a partition's broker, and reads the partition's high watermark.
//   - Mark follows Look, and carries the marker along with that high watermark. The partition rejects the marker if a
//     transaction of the producer has started or ended since. So a delayed call cannot end a later transaction; see
//     deliver.go.

const (
	// CallPartitionsMax is the maximum number of partitions in one call.
	CallPartitionsMax = 4096
	// CallTimeout is the time after which a call counts as lost.
	CallTimeout = 2 * time.Second
	// serveWaitMax is how long the handler of a call waits for a lock, a partition that is loading, or a commit.
	serveWaitMax = time.Second
	// The bounds of the exponential backoff between calls.
	callRetryMin = 10 * time.Millisecond
	callRetryMax = 500 * time.Millisecond
)

// Errors of Peers.Locate.
var (
	ErrDeleting = errors.New("the topic is deleted, but some volume may still serve it")
	ErrGone     = errors.New("no volume has the partition")
)

// Peers connects a coordinator to the other volumes of a cluster.
type Peers interface {
	// Locate returns the internal number of a partition, and whether it is in this volume. It must use only the catalog
	// that this volume has stored.
	Locate(txn.Partition) (number uint64, local bool, err error)
	// Owner returns the address of the broker that probably serves a partition.
	Owner(number uint64) (address string, err error)
	// CheckOwnership returns nil if this broker still owned the volume when the call started.
	CheckOwnership(context.Context) error

	// Begin, Look and Mark call the Service at address. They return within CallTimeout.
	Begin(ctx context.Context, address string, req *BeginRequest) (*BeginResponse, error)
	Look(ctx context.Context, address string, req *LookRequest) (*Progress, error)
	Mark(ctx context.Context, address string, req *MarkRequest) (*Progress, error)
}

// Service handles the calls for all volumes of a broker.
type Service struct {
	// With finds the volume that has the partition with the given internal number, and passes its coordinator to the
	// callback. The volume remains open until the callback returns. With fails if the broker does not serve the volume.
	With func(ctx context.Context, number uint64, use func(context.Context, *Coordinator) error) error
}

// Place identifies a partition in a call. The internal number distinguishes topics that have had the same name.
type Place struct {
	Topic  string `json:"topic"`
	Index  int32  `json:"index"`
	Number uint64 `json:"number"`
}

func (p Place) partition() txn.Partition { return txn.Partition{Topic: p.Topic, Index: p.Index} }

// BeginRequest requests permission to append the first batches of a transaction.
type BeginRequest struct {
	Shard    uint64       `json:"shard"` // the internal number of the id's partition of __transaction_state
	ID       []byte       `json:"id"`    // not a string, because JSON would alter invalid UTF-8
	Producer txn.Producer `json:"producer"`
	Add      bool         `json:"add"` // add the partitions as in transaction version 2, rather than verify them
	Places   []Place      `json:"places"`
}

// BeginResponse has a final Kafka error code for each partition of the request. It is empty if the caller should retry.
type BeginResponse struct {
	Codes []int16 `json:"codes"`
}

// LookRequest requests the high watermarks of partitions.
type LookRequest struct {
	Places []Place `json:"places"`
}

// MarkRequest appends a marker to partitions.
type MarkRequest struct {
	ID       string       `json:"id"` // the transactional id, used only in log messages
	Producer txn.Producer `json:"producer"`
	Marker   batch.Marker `json:"marker"`
	Targets  []Target     `json:"targets"`
	// DecidedMillis is the marker's timestamp. Earlier versions omit it.
	DecidedMillis int64 `json:"decided_millis,omitempty"`
}

// Target is a partition that is to receive a marker. Since is the high watermark that Look returned for it.
type Target struct {
	Place
	Since partition.Point `json:"since"`
}

// Progress is the response to a look or a mark. Partitions are keyed by internal number. Those that failed are omitted.
type Progress struct {
	// Committed has the high watermarks after a look. After a mark, it has the partitions whose marker is durable.
	Committed map[uint64]partition.Point `json:"committed"`
	// Pending has the log ends that must be committed before a mark is complete.
	Pending map[uint64]partition.Point `json:"pending,omitempty"`
	// Failure describes one of the failures, for log messages.
	Failure string `json:"failure,omitempty"`
}

// HasPeers reports whether the cluster has other volumes.
func (c *Coordinator) HasPeers() bool { return c.opts.Peers != nil }

// Hosts reports whether this is the coordinator of a transactional id.
func (c *Coordinator) Hosts(id string) bool {
	_, found := c.host.For(id)
	return found
}
