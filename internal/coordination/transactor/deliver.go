package transactor

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
	"ottla/internal/coordination/txn"
	"ottla/internal/storage/partition"
)

// This file delivers markers to other volumes in three steps: look at the partition's high watermark, prove ownership,
// and send the marker with that offset. The per-id lock is held throughout, so the proof shows that the producer's next
// transaction had not begun at the time of the look. The partition's guard then keeps any copy of the marker from
// ending that transaction. Kafka's WriteTxnMarkers has no such offset, so a late copy of it could end the next
// transaction of a client that keeps its epoch.

const (
	// deliveriesMax is the maximum number of transactions whose markers are being delivered. Above half of it, a
	// delivery that has failed for markersWaitMax makes way for others, and watch resumes it later.
	deliveriesMax = 1 << 14
	// earlyLookWaitMax is how long End delays the decision for its looks.
	earlyLookWaitMax = 10 * time.Millisecond
)

// errSpansVolumes reports that the markers of a transaction are left to live.finish.
var errSpansVolumes = fmt.Errorf("the transaction has partitions in other volumes: %w", kerr.ConcurrentTransactions)

// points holds a point for each internal partition number.
type points = map[uint64]partition.Point

// parcel is a marker on its way to one partition.
type parcel struct {
	Place
	pending *partition.Point // the marker was appended, and is durable once this point is committed
	deleted bool             // an earlier attempt found the topic awaiting its purge
	done    bool
	err     error // why the last attempt failed
}

// isRemote reports whether another volume may serve a partition.
func (c *Coordinator) isRemote(p txn.Partition) bool {
	if !c.HasPeers() {
		return false
	}
	_, local, err := c.opts.Peers.Locate(p)
	return !local && !errors.Is(err, ErrGone)
}

// parcels returns a parcel for each remote partition, and the other partitions.
func (c *Coordinator) parcels(partitions []txn.Partition) (remote []*parcel, local []txn.Partition) {
	for _, p := range partitions {
		if c.isRemote(p) {
			remote = append(remote, &parcel{Place: Place{Topic: p.Topic, Index: p.Index}})
		} else {
			local = append(local, p)
		}
	}
	return remote, local
}

// shipment holds the parcels of one call.
type shipment struct {
	address string
	parcels []*parcel
}

// route groups parcels by broker. It alone decides that a remote partition needs no marker, and only from this volume's
// catalog. A rejection by another broker proves nothing, because that broker may lag or have lost the volume.
func (c *Coordinator) route(parcels []*parcel) (out []shipment) {
	byAddress := map[string][]*parcel{}
	for _, p := range parcels {
		var address string
		p.Number, _, p.err = c.opts.Peers.Locate(p.partition())
		if p.deleted && p.err == nil {
			// The topic was deleted, and another one was created under its name. That one has no records of the
			// transaction, and after a marker it would reject the producer's next sequence.
			p.err = ErrGone
		}
		p.deleted = p.deleted || errors.Is(p.err, ErrDeleting)
		p.done = errors.Is(p.err, ErrGone)
		if p.err == nil {
			address, p.err = c.opts.Peers.Owner(p.Number)
		}
		if p.err == nil {
			byAddress[address] = append(byAddress[address], p)
		}
	}
	for address, all := range byAddress {
		for chunk := range slices.Chunk(all, CallPartitionsMax) {
			out = append(out, shipment{address, chunk})
		}
	}
	return out
}

func (c *Coordinator) look(s shipment) *Progress {
	req := &LookRequest{}
	for _, p := range s.parcels {
		req.Places = append(req.Places, p.Place)
	}
	return orFailure(c.opts.Peers.Look(c.ctx, s.address, req))
}

func orFailure(p *Progress, err error) *Progress {
	if err != nil {
		return &Progress{Failure: err.Error()}
	}
	return p
}

// lookEarly looks at a transaction's remote partitions. The caller appends the decision afterwards, so that its commit
// is the proof. Responses that take longer than earlyLookWaitMax are discarded.
func (c *Coordinator) lookEarly(t *txn.Txn) points {
	if !slices.ContainsFunc(t.Partitions, c.isRemote) {
		return nil
	}
	remote, _ := c.parcels(t.Partitions)
	shipments := c.route(remote)
	results := make(chan *Progress, len(shipments)) // A late response must not block its goroutine.
	looks := points{}
	for _, s := range shipments {
		c.inBackground(func() { results <- c.look(s) })
	}
	expired := time.After(earlyLookWaitMax)
	for range shipments {
		select {
		case r := <-results:
			maps.Copy(looks, r.Committed)
		case <-expired:
			return looks
		}
	}
	return looks
}

// finish is like release, for callers that may leave a transaction decided. With several volumes, the lock then passes
// to a goroutine that delivers the markers. early is the result of lookEarly, or nil.
func (l *live) finish(early points) {
	c := l.coordinator
	if !c.HasPeers() || l.state == nil || !l.state.Decided() {
		l.release()
		return
	}
	l.delivering.Store(true)
	c.deliveries <- struct{}{}
	end := func() {
		<-c.deliveries
		l.delivering.Store(false)
		l.release()
	}
	started := c.inBackground(func() {
		defer end()
		l.deliver(early)
	})
	if !started {
		end()
	}
}

// isDelivering reports whether the lock of id is held for a delivery, which lasts as long as a volume is unavailable.
func (s *shard) isDelivering(id string) bool {
	s.Lock()
	defer s.Unlock()
	l := s.live[id]
	return l != nil && l.delivering.Load()
}

// deliver writes the local and remote markers of a decided transaction, and completes it.
func (l *live) deliver(early points) {
	c := l.coordinator
	decision := l.last
	if l.awaitOrder(c.ctx) != nil {
		return
	}
	remote, local := c.parcels(l.state.Partitions)
	// Each pass marks for a limited time, and then stores which partitions remain. Only the first can use the early
	// look.
	for more := true; more; early = nil {
		// Local markers are ordered after the decision in this volume's log, so they need not wait for its commit.
		var err error
		var marking sync.WaitGroup
		marking.Go(func() { local, err = l.mark(local) })
		decided := awaitDurable(c.ctx, decision) == nil // The order of appends does not extend to other volumes.
		if decided {
			remote = l.markRemote(remote, early)
		}
		marking.Wait()
		if !decided || err != nil || c.ctx.Err() != nil {
			return
		}
		left := slices.Clone(local)
		for _, p := range remote {
			left = append(left, p.partition())
		}
		slices.SortFunc(left, txn.ComparePartitions)
		// saveProgress completes the transaction if nothing is left. Otherwise it returns the error that makes a client
		// retry.
		incomplete := errors.Is(l.saveProgress(left), kerr.ConcurrentTransactions)
		crowded := len(c.deliveries) > deliveriesMax/2 // The delivery then makes way, and watch resumes it.
		more = incomplete && !crowded
	}
}

// markRemote tries to deliver parcels for markersWaitMax, and returns those that remain.
func (l *live) markRemote(parcels []*parcel, early points) []*parcel {
	c := l.coordinator
	deadline := time.Now().Add(markersWaitMax)
	pauses := backoff.Doubling(callRetryMin, callRetryMax)
	for ; ; early = nil {
		var calls sync.WaitGroup
		for _, s := range c.route(parcels) {
			calls.Go(func() { l.ship(s, early) })
		}
		calls.Wait()
		parcels = slices.DeleteFunc(parcels, func(p *parcel) bool { return p.done })
		if len(parcels) == 0 || !timing.Sleep(c.ctx, pauses.Next()) {
			return parcels
		}
		if time.Now().After(deadline) {
			l.warnOfMarkers(len(parcels), parcels[0].partition(), parcels[0].err)
			return parcels
		}
	}
}

// ship makes one attempt to deliver a shipment.
func (l *live) ship(s shipment, early points) {
	c := l.coordinator
	targets := s.applyLook(&Progress{Committed: early})
	if len(targets) < len(s.parcels) { // The early look does not cover all parcels.
		targets = c.lookAndProve(s)
	}
	if len(targets) == 0 {
		return
	}
	m := l.marker()
	req := &MarkRequest{ID: l.id, Producer: l.producer(), Marker: m.Marker, DecidedMillis: m.millis, Targets: targets}
	marked := orFailure(c.opts.Peers.Mark(c.ctx, s.address, req))
	for _, p := range s.parcels {
		if _, committed := marked.Committed[p.Number]; committed {
			p.done = true
		} else if end, appended := marked.Pending[p.Number]; appended {
			p.pending = &end
			p.err = partition.ErrUncommitted
		} else if p.err == nil {
			p.err = errors.New(marked.Failure)
		}
	}
}

// lookAndProve returns the partitions to mark. The proof must follow the look.
func (c *Coordinator) lookAndProve(s shipment) []Target {
	targets := s.applyLook(c.look(s))
	if len(targets) == 0 {
		return nil
	}
	if err := c.checkOwnership(c.ctx); err != nil {
		for _, p := range s.parcels {
			p.err = err
		}
		return nil
	}
	return targets
}

// applyLook updates the parcels with the result of a look, and returns the partitions to mark. A marker that only
// awaits its commit is not sent again, or a volume whose commits take longer than serveWaitMax would never confirm one.
func (s shipment) applyLook(looked *Progress) (out []Target) {
	for _, p := range s.parcels {
		switch at, found := looked.Committed[p.Number]; {
		case !found:
			p.err = errors.New(looked.Failure)
		case p.pending != nil && p.pending.SameLog(at):
			p.done = at.Offset >= p.pending.Offset
			p.err = partition.ErrUncommitted
		default:
			out = append(out, Target{p.Place, at})
			p.err = nil
		}
	}
	return out
}
