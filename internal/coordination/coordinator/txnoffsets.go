package coordinator

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// TxnCommit is a TxnOffsetCommit request whose partitions the broker has validated.
type TxnCommit struct {
	Request *kmsg.TxnOffsetCommitRequest
	// Response is the complete response. It lists the partitions in the order of Request, with error codes already set
	// for rejected ones.
	Response *kmsg.TxnOffsetCommitResponse
	// Partitions lists the partitions to commit.
	Partitions []TxnCommitPartition
	// Since guards the append if the transaction's coordinator is in another volume; see partition.AppendOptions. If it
	// is outdated, the client retries.
	Since *partition.Point
}

// TxnCommitPartition is one partition of a TxnCommit.
type TxnCommitPartition struct {
	Topic   string
	TopicID [16]byte // zero if unknown
	// Request holds the offset to commit.
	Request *kmsg.TxnOffsetCommitRequestTopicPartition
	// Code points to the partition's error code in TxnCommit.Response. It is never written after the future completes.
	Code *int16
}

// CommitTxnOffsets handles TxnOffsetCommit. The offsets take effect when the transaction commits. The caller must
// ensure that the transaction includes the group's partition of __consumer_offsets (see PartitionFor), and must keep
// the transaction from completing until this call returns, or set commit.Since. The future yields commit.Response. The
// call blocks for at most two lookups, one of the group's state and one of the producer's state.
func (c *Coordinator) CommitTxnOffsets(commit TxnCommit) *Future {
	m := commit.plain()
	if commit.Request.Group == "" {
		c.o.Metrics.Requests.Inc()
		return ready(m.refuse(codeInvalidGroup))
	}
	return c.commitOffsets(m)
}

// plain converts the request to the form used for OffsetCommit, with the producer attached. The version remains that of
// TxnOffsetCommit.
func (m *TxnCommit) plain() *offsetCommit {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version = m.Request.Version
	r.Group = m.Request.Group
	r.Generation = m.Request.Generation
	r.MemberID = m.Request.MemberID
	r.InstanceID = m.Request.InstanceID
	out := &offsetCommit{
		Commit:   Commit{Request: r, Partitions: make([]CommitPartition, len(m.Partitions))},
		response: m.Response,
		by:       writer{producer: m.Request.ProducerID, epoch: m.Request.ProducerEpoch, since: m.Since},
	}
	requests := make([]kmsg.OffsetCommitRequestTopicPartition, len(m.Partitions))
	for i, p := range m.Partitions {
		requests[i] = kmsg.OffsetCommitRequestTopicPartition{
			Partition:   p.Request.Partition,
			Offset:      p.Request.Offset,
			LeaderEpoch: p.Request.LeaderEpoch,
			Metadata:    p.Request.Metadata,
		}
		out.Partitions[i] = CommitPartition{Topic: p.Topic, TopicID: p.TopicID, Request: &requests[i], Code: p.Code}
	}
	return out
}

// writer identifies the transactional producer on whose behalf records are appended. It is noProducer outside a
// transaction.
type writer struct {
	producer int64
	epoch    int16
	since    *partition.Point // see partition.AppendOptions
}

var noProducer = writer{producer: batch.NoProducerID, epoch: -1}

// header returns the batch header for the writer's records.
func (w writer) header() batch.Header {
	h := batch.Header{ProducerID: w.producer, ProducerEpoch: w.epoch, BaseSequence: batch.NoSequence}
	if w != noProducer {
		h.Attributes = batch.AttributeTransactional
	}
	return h
}

// options returns append options that request an immediate sync, because a client is waiting.
func (w writer) options(now time.Time) partition.AppendOptions {
	return partition.AppendOptions{AcksAll: true, Hurry: true, Now: now, Coordinated: w != noProducer, Since: w.since}
}

// EndTransaction appends a transaction marker to a partition of __consumer_offsets. When the marker is applied, in log
// order, it commits or discards the transaction's pending offsets. EndTransaction returns ErrLoading if the partition
// does not load within newTopicWait, and partition.ErrDeleted if this volume does not have it. since may be nil; see
// partition.AppendOptions. The caller must hurry the ticket after its last marker, so that all share a sync.
func (c *Coordinator) EndTransaction(
	ctx context.Context, index int32, marker batch.Batch, since *partition.Point,
) (seglog.Ticket, error) {
	m, ends, err := marker.Marker()
	if err != nil || !ends {
		err = errors.Join(err, batch.ErrInvalidRecord)
		return seglog.Ticket{}, fmt.Errorf("the batch is not a transaction marker: %w", err)
	}
	s, found := c.host.At(index)
	if !found {
		return seglog.Ticket{}, partition.ErrDeleted
	}
	t, err := s.endTransaction(ctx, marker, m.Commit, since)
	if errors.Is(err, ErrLoading) {
		loading, cancel := context.WithTimeout(ctx, newTopicWait)
		defer cancel()
		_, _ = c.host.Enter(loading, s) // the retry below reports any error
		t, err = s.endTransaction(ctx, marker, m.Commit, since)
	}
	return t, err
}

func (s *shard) endTransaction(
	ctx context.Context, marker batch.Batch, commit bool, since *partition.Point,
) (seglog.Ticket, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch code := s.enterLocked(); {
	case code == codeNotAvailable:
		return seglog.Ticket{}, ErrOffline
	case code == codeNotCoordinator && s.c.o.Partitions() == 0:
		return seglog.Ticket{}, partition.ErrDeleted
	case code != 0:
		return seglog.Ticket{}, ErrLoading
	}
	by := writer{producer: marker.Header().ProducerID, epoch: marker.Header().ProducerEpoch, since: since}
	p := &pending{s: s, producer: by.producer, committed: commit}
	o := by.options(time.Now())
	o.Hurry = false
	if err := s.c.queue.AppendBatchLocked(ctx, &s.mu.Shard, marker, o, p); err != nil {
		return seglog.Ticket{}, fmt.Errorf("append to %s: %w", s.mu.P.Dir(), err)
	}
	s.mu.markers = append(s.mu.markers, p)
	// Notify the running scan for expired offsets, if any, because the marker may change the group that it is checking.
	s.mu.changed = true
	s.c.usage.pending(s.c.queue.Bytes())
	return p.Ticket, nil
}

// markersAppliedLocked returns a future that completes when all markers appended so far have been applied or have
// failed. It returns nil if no marker is pending.
func (s *shard) markersAppliedLocked() *Future {
	n := len(s.mu.markers)
	if n == 0 {
		return nil
	}
	f := newFuture(nil)
	s.mu.markers[n-1].answers = append(s.mu.markers[n-1].answers, answer{f: f})
	return f
}
