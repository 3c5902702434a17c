package txn

// A coordinator and a partition in different volumes can contradict each other after one of the volumes has lost its
// newest commits. This file has the rule that recognizes that.

// The values of Trace.MarkedMillis that are not times.
const (
	NeverMarked int64 = 0  // the partition has seen no marker of the producer
	MarkUnknown int64 = -1 // the marker is deleted or forgotten, or was not searched for
)

// Trace is the state of a producer on one partition.
type Trace struct {
	Producer
	Open bool // a transaction has batches, but no marker
	// MarkedMillis is the timestamp of the producer's newest marker, or NeverMarked or MarkUnknown.
	MarkedMillis int64
}

// Disagreement describes how a partition contradicts a coordinator. It is empty if it does not.
type Disagreement string

// The results of Disagrees.
const (
	NotInProgress Disagreement = "is open, but its coordinator has completed it, or does not know it"
	MarkerLost    Disagreement = "is open, but its coordinator has started the next one"
	DecisionLost  Disagreement = "has a marker that its coordinator does not know of"
)

// Disagrees compares a producer's trace on p with t, the durable state of its coordinator. t may be nil if no
// transaction of the producer is in progress.
//
// The trace must be durable, and must have been read before t. If it is Open, the result counts only if a reading after
// that of t finds the same transaction still open. Otherwise its marker may have been in flight.
//
// Before transaction version 2, all transactions of a producer have the same epoch, and only time tells them apart.
// A marker has the time of its decision, so all times come from the coordinator's clock.
// endedMillis is the time of the newest decision before t that included p in the same epoch, or 0 if none is known.
func (t *Txn) Disagrees(p Partition, trace Trace, endedMillis int64) Disagreement {
	inProgress := t != nil && (t.State == Ongoing || t.Decided())
	included := inProgress && t.ProducerID == trace.ID && t.Holds(p)
	if !trace.Open {
		if included && t.State == Ongoing && t.precedes(trace) {
			return DecisionLost
		}
		return ""
	}
	switch {
	case !included || !t.hasBatchesOf(trace.Epoch):
		return NotInProgress
	case t.Version < VersionBumps && trace.MarkedMillis > t.StartMillis: // the open transaction is a later one
		return DecisionLost
	case endedMillis == 0 || trace.MarkedMillis == MarkUnknown: // There is nothing to compare.
		return ""
	case endedMillis > trace.MarkedMillis: // The partition lacks the marker of the earlier decision.
		return MarkerLost
	}
	return ""
}

// precedes reports whether the newest marker of a trace was decided after the start of t.
func (t *Txn) precedes(trace Trace) bool {
	return trace.Epoch > t.Epoch || (t.Version < VersionBumps && trace.MarkedMillis > t.StartMillis)
}

// hasBatchesOf reports whether the batches of a transaction in progress can have the given epoch.
func (t *Txn) hasBatchesOf(epoch int16) bool {
	switch {
	case t.State == Ongoing:
		return epoch == t.Epoch
	case t.Version >= VersionBumps:
		return epoch == t.Epoch-1
	}
	return epoch == t.Epoch || (t.State == PrepareAbort && epoch == t.Epoch-1) // Fence bumps in all versions
}
