package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/transactor"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// This file finds topics, partitions and coordinators. Options.Catalog determines whether they exist and in which
// volume, and the catalog of that volume's home has the live partition. In a front, these are different catalogs:
//
//   - The front's copy may lag behind the controller, so it catches up before a response calls anything unknown.
//   - A home may lag behind the front. It acts only on topics that it has stored, so the request waits for it.
//   - A home may be ahead of the front, and have deleted the topic. The front then catches up and looks again.

const (
	// catchUpWaitMax is how long a request waits for the front's copy to catch up.
	catchUpWaitMax = 5 * time.Second
	// catchUpPollWaitMax is the same limit for Metadata and fetches. Clients repeat these with all their topics, so
	// one unknown topic would hold up the others for as long as there is no controller.
	catchUpPollWaitMax = time.Second
)

// catchUp reports whether the catalog has every change that was committed before the request arrived. It calls the
// controller at most once for each request. If that call fails, a missing topic may still exist, so the client must get
// a retriable error.
func (b *Broker) catchUp(r *wire.Request) bool {
	v := visitOf(r)
	if v == nil {
		return true
	}
	if !v.askedController {
		limit := catchUpWaitMax
		if key := kmsg.Key(r.Key); key == kmsg.Metadata || key == kmsg.Fetch || key == kmsg.ShareFetch {
			limit = catchUpPollWaitMax
		}
		defer v.waitedSince(time.Now())
		ctx, cancel := context.WithTimeout(v.ctx, limit)
		defer cancel()
		v.askedController = true
		v.caughtUp = b.o.Cluster.CatchUp(ctx) == nil
	}
	return v.caughtUp
}

// awaitCatalog reports whether a home's catalog has reached the front's. All waits of a request share LoadWaitMax.
func (b *Broker) awaitCatalog(r *wire.Request, h *openHome) bool {
	v := visitOf(r)
	if v == nil {
		return true
	}
	want := b.o.Catalog.Revision()
	if h.Catalog.Revision() >= want {
		return true
	}
	if v.lagDeadline.IsZero() {
		v.lagDeadline = time.Now().Add(LoadWaitMax)
	}
	defer v.waitedSince(time.Now())
	ctx, cancel := context.WithDeadline(v.ctx, v.lagDeadline)
	defer cancel()
	// Get the channel before reading the revision, so that a change in between is not missed.
	for changed := h.Catalog.Changed(); h.Catalog.Revision() < want; changed = h.Catalog.Changed() {
		select {
		case <-changed:
		case <-v.homeRemoved():
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// uncertain records that a lookup could not be decided, and returns a code that clients of the request's API retry.
func uncertain(r *wire.Request) int16 {
	if v := visitOf(r); v != nil {
		v.uncertain = true
	}
	switch kmsg.Key(r.Key) {
	case kmsg.Metadata, kmsg.DescribeTopicPartitions:
		return codeLeaderNotAvailable
	case kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.DeleteRecords, kmsg.DescribeProducers,
		kmsg.WriteTxnMarkers, kmsg.ShareFetch, kmsg.ShareAcknowledge:
		return codeNotLeaderOrFollower
	case kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.OffsetDelete, kmsg.TxnOffsetCommit, kmsg.AddPartitionsToTxn,
		kmsg.DescribeShareGroupOffsets, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets:
		return codeCoordinatorLoadInProgress
	}
	return codeRequestTimedOut
}

// topicRef is a topic as a request specifies it, with the result of the last lookup.
type topicRef struct {
	byID bool
	name string
	id   [16]byte

	t    *catalog.Topic // from Options.Catalog
	code int16          // the reason why t is nil
}

func (ref *topicRef) lookUp(c *catalog.Catalog) {
	if ref.byID {
		ref.t, _ = c.TopicByID(ref.id)
	} else {
		ref.t, _ = c.Topic(ref.name)
	}
}

// findTopic looks up a topic by id or by name. It checks no permission; see topicFor.
func (b *Broker) findTopic(r *wire.Request, byID bool, name string, id [16]byte) topicRef {
	ref := topicRef{byID: byID, name: name, id: id}
	ref.lookUp(b.o.Catalog)
	if ref.t == nil {
		b.findAgain(r, &ref)
	}
	return ref
}

func (b *Broker) findNamed(r *wire.Request, name string) topicRef {
	return b.findTopic(r, false, name, [16]byte{})
}

// findAgain catches up and repeats a lookup. The topic's name cannot change, so earlier permission checks remain valid.
func (b *Broker) findAgain(r *wire.Request, ref *topicRef) {
	current := b.catchUp(r)
	ref.lookUp(b.o.Catalog)
	if ref.t != nil {
		return
	}
	switch {
	case !current:
		ref.code = uncertain(r)
	case ref.byID:
		ref.code = codeUnknownTopicID
	default:
		ref.code = codeUnknownTopicOrPartition
	}
}

// hasPartition reports whether t, which may be nil, has the partition in any volume.
func hasPartition(t *catalog.Topic, index int32) bool {
	return t != nil && index >= 0 && int(index) < t.PartitionCount()
}

// checkExists returns codeNone if a partition exists in any volume. It may update ref.
func (b *Broker) checkExists(r *wire.Request, ref *topicRef, index int32) int16 {
	if ref.t != nil && !hasPartition(ref.t, index) {
		b.findAgain(r, ref)
	}
	switch {
	case ref.t == nil:
		return ref.code
	case hasPartition(ref.t, index):
		return codeNone
	case !b.catchUp(r):
		return uncertain(r)
	}
	return codeUnknownTopicOrPartition
}

// storedTopic returns a home's version of t if that has the partition, and otherwise nil.
func (b *Broker) storedTopic(r *wire.Request, h *openHome, t *catalog.Topic, index int32) *catalog.Topic {
	if h == b.home {
		return t
	}
	stored, _ := h.Catalog.TopicByID(t.ID)
	if !hasPartition(stored, index) && b.awaitCatalog(r, h) {
		stored, _ = h.Catalog.TopicByID(t.ID)
	}
	if !hasPartition(stored, index) {
		return nil
	}
	return stored
}

// checkStored is like checkExists, but also requires that h has stored the topic with the same id. Only then may the
// coordinators of h record the partition.
func (b *Broker) checkStored(r *wire.Request, h *openHome, ref *topicRef, index int32) int16 {
	// A home that lacks the topic may have deleted it already. The second round runs after the front has caught up.
	for range 2 {
		if code := b.checkExists(r, ref, index); code != codeNone || b.storedTopic(r, h, ref.t, index) != nil {
			return code
		}
		b.findAgain(r, ref)
	}
	return uncertain(r)
}

// livePartition returns a partition that this broker serves and its home, or an error code. It may update ref.
func (b *Broker) livePartition(r *wire.Request, ref *topicRef, index int32) (*partition.Partition, *openHome, int16) {
	if p := partitionOf(ref.t, index); p != nil { // Options.Catalog is that of the permanent home.
		return p, b.home, codeNone
	}
	for range 2 { // as in checkStored
		if code := b.checkExists(r, ref, index); code != codeNone {
			return nil, nil, code
		}
		h := b.homeOf(r, ref.t.Number(index))
		if h == nil {
			return nil, nil, codeNotLeaderOrFollower
		}
		if p := partitionOf(b.storedTopic(r, h, ref.t, index), index); p != nil {
			return p, h, codeNone
		}
		b.findAgain(r, ref)
	}
	return nil, nil, uncertain(r)
}

// partitionByName is like livePartition for a topic that has not been looked up.
func (b *Broker) partitionByName(r *wire.Request, topic string, index int32) (*partition.Partition, *openHome, int16) {
	ref := b.findNamed(r, topic)
	return b.livePartition(r, &ref, index)
}

// shardOf returns the partition of an internal topic that holds a group or a transactional id.
func shardOf(t *catalog.Topic, key string) int32 {
	return partition.ForName(key, int32(t.PartitionCount()))
}

// groupHome returns the home of a group's coordinator, or NOT_COORDINATOR.
func (b *Broker) groupHome(r *wire.Request, group string) (*openHome, int16) {
	return b.coordinatorHome(r, coordinator.Topic, group)
}

// txnHome returns the home of a transactional id's coordinator, or NOT_COORDINATOR.
func (b *Broker) txnHome(r *wire.Request, id string) (*openHome, int16) {
	return b.coordinatorHome(r, transactor.Topic, id)
}

func (b *Broker) coordinatorHome(r *wire.Request, topic, key string) (*openHome, int16) {
	if b.home != nil {
		return b.home, codeNone // The coordinators themselves report a missing topic.
	}
	if ref := b.findNamed(r, topic); ref.t != nil {
		if _, h, _ := b.livePartition(r, &ref, shardOf(ref.t, key)); h != nil {
			return h, codeNone
		}
	}
	return nil, codeNotCoordinator
}
