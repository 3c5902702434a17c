package transactor

import (
	"cmp"
	"context"
	"math"
	"slices"

	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/topicid"
	"ottla/internal/storage/partition"
)

// After a volume has lost its newest commits, its partitions can contradict the coordinators in other volumes, or the
// other way round. This file finds such transactions in the logs, so it needs no running coordinator. ReadActive reads
// the coordinators' side, Actives.Compare holds a partition against it, and Blame finds the log that is behind. The
// rule for a contradiction is txn.Txn.Disagrees.

// Active is a transaction that is ongoing, or whose markers are being written.
type Active struct {
	txn   *txn.Txn
	shard uint64 // the internal number of its partition of __transaction_state
	// ended has a time for each of txn.Partitions: that of the newest earlier decision in the same epoch that included
	// the partition, or 0. The partition must have the marker of that decision.
	ended []int64
}

// eachState calls visit for a range of a partition of __transaction_state. t is nil if the id has expired.
func eachState(ctx context.Context, p *partition.Partition, start, end int64, visit func(id string, t *txn.Txn)) error {
	record := func(r batch.Record) error {
		id, known, err := txn.ParseKey(r.Key)
		var t *txn.Txn
		if err == nil && known && r.Value != nil {
			t, err = txn.ParseValue(r.Value)
		}
		if err == nil && known { // the coordinator skips unreadable records too
			visit(id, t)
		}
		return nil
	}
	_, err := p.Walk(ctx, start, end, func(b batch.Batch) error {
		if b.Header().Control() {
			return nil
		}
		return b.Records(record)
	})
	return err
}

// ReadActive returns the active transactions in the durable log of a partition of __transaction_state.
func ReadActive(ctx context.Context, p *partition.Partition) (all []*Active, err error) {
	state, err := p.State(ctx)
	if err != nil {
		return nil, err
	}
	byID := map[string]*Active{}
	err = eachState(ctx, p, state.LogStart, state.HighWatermark, func(id string, t *txn.Txn) {
		if t != nil && (t.State == txn.Ongoing || t.Decided()) {
			byID[id] = &Active{txn: t, shard: p.Num()}
		} else {
			delete(byID, id)
		}
	})
	for _, a := range byID {
		a.ended = make([]int64, len(a.txn.Partitions))
		all = append(all, a)
	}
	keepsEpoch := func(a *Active) bool { return a.txn.Version < txn.VersionBumps }
	if err != nil || !slices.ContainsFunc(all, keepsEpoch) {
		return all, err
	}
	// Without epoch bumps, a producer's transactions share an epoch. A second pass finds the earlier ones.
	return all, eachState(ctx, p, state.LogStart, state.HighWatermark, func(id string, t *txn.Txn) {
		if a := byID[id]; a != nil && t != nil && keepsEpoch(a) {
			a.noteEarlier(t)
		}
	})
}

// noteEarlier updates a.ended if t is the decision of an earlier transaction in the same epoch.
func (a *Active) noteEarlier(t *txn.Txn) {
	sameEpoch := t.ProducerID == a.txn.ProducerID && t.Epoch == a.txn.Epoch
	if !t.Decided() || !sameEpoch || t.StartMillis >= a.txn.StartMillis {
		return
	}
	for i, p := range a.txn.Partitions {
		if t.Holds(p) {
			a.ended[i] = t.UpdateMillis
		}
	}
}

// endedOn returns the element of a.ended for a partition, or 0.
func (a *Active) endedOn(p txn.Partition) int64 {
	if a.txn == nil {
		return 0
	}
	if i, found := slices.BinarySearchFunc(a.txn.Partitions, p, txn.ComparePartitions); found {
		return a.ended[i]
	}
	return 0
}

// Difference is a transaction on which a partition and the coordinators disagree.
type Difference struct {
	Place txn.Partition
	txn.Trace
	// First is the offset of the transaction's first batch if it is open on the partition.
	First int64
	How   txn.Disagreement
	// Behind is the internal number of the partition that lacks commits: that of Place, or one of __transaction_state.
	// For txn.NotInProgress, it is 0 until Blame has found the producer.
	Behind uint64

	number uint64 // of Place
}

// Blame sets Behind in the differences of the kind txn.NotInProgress whose producers p knows. p is a partition of
// __transaction_state. The coordinator is behind, unless it has moved past the transaction.
func Blame(ctx context.Context, p *partition.Partition, all []Difference) error {
	byProducer := map[int64][]*Difference{}
	for i, d := range all {
		if d.How == txn.NotInProgress {
			byProducer[d.ID] = append(byProducer[d.ID], &all[i])
		}
	}
	state, err := p.State(ctx)
	if err != nil || len(byProducer) == 0 {
		return err
	}
	return eachState(ctx, p, state.LogStart, state.HighWatermark, func(_ string, t *txn.Txn) {
		if t == nil {
			return
		}
		for _, d := range byProducer[t.ProducerID] {
			decided := t.Decided() && t.Holds(d.Place) && t.UpdateMillis > d.MarkedMillis
			// Without epoch bumps, only the decision itself shows that the transaction has ended.
			movedPast := t.Epoch > d.Epoch || (t.Epoch == d.Epoch && t.Version < txn.VersionBumps && decided)
			if movedPast {
				d.Behind = d.number
			} else if d.Behind == 0 {
				d.Behind = p.Num()
			}
		}
	})
}

// Actives indexes the active transactions of all coordinators.
type Actives struct {
	byProducer map[int64]*Active
	byPlace    map[txn.Partition][]*Active
}

// IndexActive returns the index of the results of ReadActive.
func IndexActive(all []*Active) Actives {
	x := Actives{byProducer: map[int64]*Active{}, byPlace: map[txn.Partition][]*Active{}}
	for _, a := range all {
		x.byProducer[a.txn.ProducerID] = a
		for _, p := range a.txn.Partitions {
			x.byPlace[p] = append(x.byPlace[p], a)
		}
	}
	return x
}

// Compare returns the differences between a partition and the coordinators, and the markers that the partition awaits.
// It must not have changed since before x was read. See txn.Txn.Disagrees for markers that may be in flight.
func (x Actives) Compare(
	ctx context.Context, p *partition.Partition,
) (all []Difference, awaited []AwaitedMarker, err error) {
	place := txn.Partition{Topic: p.Topic(), Index: p.Index()}
	open, err := p.OpenTransactions(ctx, math.MaxInt)
	if err != nil {
		return nil, nil, err
	}
	for _, o := range open {
		d := Difference{Place: place, First: o.First, number: p.Num()}
		d.ID = o.ProducerID
		d.Epoch = o.Epoch
		d.Open = true
		// An open transaction that no coordinator knows always differs, so a.txn is not nil where the two agree.
		a := cmp.Or(x.byProducer[d.ID], &Active{})
		before := len(all)
		if d.MarkedMillis, err = a.markedBefore(ctx, p, o, a.endedOn(place)); err != nil {
			return nil, nil, err
		}
		all = a.appendIfDifferent(all, d)
		agrees := len(all) == before
		if agrees && a.txn.Decided() {
			awaited = append(awaited, awaitedMarker(p, o, a.txn))
		}
	}
	for _, a := range x.byPlace[place] {
		e, err := p.ProducerEntry(ctx, a.txn.ProducerID)
		if err != nil {
			return nil, nil, err
		}
		// A copied transaction proves no loss, because it may be from a later backup than the coordinator's.
		copied, err := p.WasImported(ctx, e.Txn.First)
		if err != nil {
			return nil, nil, err
		}
		if !e.Txn.Open && e.Txn.Marked && !copied {
			d := Difference{Place: place, number: p.Num()}
			d.ID = a.txn.ProducerID
			d.Epoch = e.Epoch
			d.MarkedMillis = e.Txn.Timestamp
			all = a.appendIfDifferent(all, d)
		}
	}
	return all, awaited, nil
}

// appendIfDifferent completes d and appends it, if its trace disagrees with a. a is zero if no transaction is active.
func (a *Active) appendIfDifferent(all []Difference, d Difference) []Difference {
	d.How = a.txn.Disagrees(d.Place, d.Trace, a.endedOn(d.Place))
	switch d.How {
	case "":
		return all
	case txn.MarkerLost:
		d.Behind = d.number
	case txn.DecisionLost:
		d.Behind = a.shard
	case txn.NotInProgress:
		// Blame finds the partition that is behind.
	}
	return append(all, d)
}

// markedBefore returns the time of the producer's last marker before an open transaction, as in txn.Trace.MarkedMillis.
// end is the time of the decision whose marker that should be, or 0.
func (a *Active) markedBefore(
	ctx context.Context, p *partition.Partition, o partition.OpenTransaction, end int64,
) (int64, error) {
	e, err := p.ProducerEntry(ctx, o.ProducerID)
	if err != nil {
		return txn.NeverMarked, err
	}
	if !e.Txn.Marked {
		if forgotten, err := a.forgotMarker(ctx, p, o, end); forgotten || err != nil {
			return txn.MarkUnknown, err
		}
		return txn.NeverMarked, nil
	}
	millis, found, err := p.MarkerBefore(ctx, o)
	if !found {
		return txn.MarkUnknown, err
	}
	return millis, err
}

// A partition may forget a producer that has paused for producer.id.expiration.ms. Neither a volume nor an export
// records that setting, so these bounds stand in for it.
const (
	shortPauseMillis = 10 * 1000      // A shorter pause does not explain a missing marker.
	longPauseMillis  = 10 * 60 * 1000 // A longer one does, without other evidence.
)

// forgotMarker is for a partition that knows no marker of a producer, although there was a decision at the time end. It
// reports whether that has a harmless explanation.
func (a *Active) forgotMarker(
	ctx context.Context, p *partition.Partition, o partition.OpenTransaction, end int64,
) (bool, error) {
	if end == 0 { // No marker is expected, and a.txn may be nil.
		return true, nil
	}
	pause := a.txn.StartMillis - end
	formerTopic := end <= createdMillis(p) // The marker was deleted with a former topic of that name.
	if formerTopic || pause > longPauseMillis {
		return true, nil
	}
	first, found, err := p.FirstBatch(ctx, o)
	if !found { // The place of the marker is deleted too.
		return true, err
	}
	// If the marker is lost, the first batch is older than the decision. Only the client's clock can show that it is
	// newer, and that clock may be ahead. So it counts only with a second sign: a sequence that continues batches which
	// the partition lacks, or a pause that both clocks show.
	clientPause := first.MaxTimestamp - end
	continues := first.BaseSequence > 0 && clientPause > 0
	return continues || min(pause, clientPause) > shortPauseMillis, nil
}

// createdMillis returns when the controller created the topic of p, or math.MinInt64 if that is unknown.
func createdMillis(p *partition.Partition) int64 {
	if at, known := topicid.Created(p.TopicID()); known {
		return at.UnixMilli()
	}
	return math.MinInt64
}
