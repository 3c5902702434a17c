// Package txn implements the state machine of one transactional id, as in Kafka's transaction coordinator, and its
// record format in __transaction_state.
//
// The package decides which requests are valid in each state, which errors the others get, and how the producer id and
// epoch advance. It is pure: a transition takes a state and the time, and returns the next state, which takes effect
// when its record is durable. The package must not depend on logs, partitions, timers or the coordinator.
//
// A transaction goes through these states:
//
//	Empty -> Ongoing -> PrepareCommit -> CompleteCommit -> Ongoing ...
//	                 -> PrepareAbort  -> CompleteAbort
//
// In a Prepare state the outcome is final. The coordinator writes markers until every partition has one, even across
// restarts.
package txn

import (
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// State is the state of a transaction. The numeric values match Kafka's.
type State int8

// The states of a transaction.
const (
	Empty State = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
	Dead
	PrepareEpochFence
)

var stateNames = [...]string{
	"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence",
}

// String returns Kafka's name of the state.
func (s State) String() string {
	if s < 0 || int(s) >= len(stateNames) {
		return "Unknown"
	}
	return stateNames[s]
}

// StateByName returns the state with the given Kafka name, and reports whether it exists.
func StateByName(name string) (State, bool) {
	i := slices.Index(stateNames[:], name)
	return State(i), i >= 0
}

// The levels of the feature transaction.version that affect this package.
const (
	// VersionFlexible is the first version whose records have tagged fields.
	VersionFlexible int16 = 1
	// VersionBumps is the first version in which every transaction bumps the producer epoch (KIP-890).
	VersionBumps int16 = 2
)

const (
	noID    int64 = -1
	noEpoch int16 = -1
	// epochExhausted is the epoch at which a producer needs a new id. Only one higher epoch exists, and it is reserved
	// for fencing the producer.
	epochExhausted int16 = math.MaxInt16 - 1
)

// Partition identifies a partition that is part of a transaction.
type Partition struct {
	Topic string
	Index int32
}

// ComparePartitions defines the order of Txn.Partitions.
func ComparePartitions(a, b Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

// Txn is the state of a transactional id. It is immutable; each transition returns a new Txn.
type Txn struct {
	ProducerID int64
	PreviousID int64 // the producer id before the last transition
	NextID     int64 // the producer id to use once the transaction completes; -1 if unchanged
	Epoch      int16
	LastEpoch  int16 // the epoch before the last bump, for recognising retries; -1 if none
	Version    int16 // the transaction version that the client used
	State      State
	// TimeoutMillis is how long a transaction may take.
	TimeoutMillis int32
	StartMillis   int64       // start time of the transaction; -1 if there was none
	UpdateMillis  int64       // time of the last transition
	Partitions    []Partition // sorted
}

// Holds reports whether a partition is part of the transaction.
func (t *Txn) Holds(p Partition) bool {
	_, found := slices.BinarySearchFunc(t.Partitions, p, ComparePartitions)
	return found
}

// Decided reports whether the outcome is final but the markers are still being written.
func (t *Txn) Decided() bool { return t.State == PrepareCommit || t.State == PrepareAbort }

func (t *Txn) exhausted() bool { return t.Epoch >= epochExhausted }

// Producer is the producer id and epoch that a client sent. ID is -1 if it sent none.
type Producer struct {
	ID    int64
	Epoch int16
}

// step returns a copy of t in the given state, with PreviousID reset to the current producer id. A client that still
// uses a replaced producer id can therefore retry only until the next transition. After that, it cannot disturb the
// producer that has the new id.
func (t *Txn) step(state State, now int64) *Txn {
	next := *t
	next.State = state
	next.UpdateMillis = now
	next.PreviousID = t.ProducerID
	next.NextID = noID
	return &next
}

// NewID issues a producer id. It may block on disk I/O.
type NewID func() (int64, error)

// Init returns the state after InitProducerId. t is nil for a new transactional id. If a transaction is ongoing, Init
// returns nil without an error; the caller must then call Fence and Complete, and retry.
func Init(t *Txn, producer Producer, timeoutMillis int32, now int64, newID NewID) (*Txn, error) {
	if t == nil {
		id, err := newID()
		if err != nil {
			return nil, err
		}
		t = &Txn{ProducerID: id, PreviousID: noID, NextID: noID, Epoch: noEpoch, LastEpoch: noEpoch}
	}
	// A producer that is recovering from an error sends its producer id. Accept the previous id too if it ran out of
	// epochs, because the producer may not have learned of its replacement.
	wasReplaced := producer.ID == t.PreviousID && producer.Epoch >= epochExhausted
	known := producer.ID == noID || t.Epoch == noEpoch || producer.ID == t.ProducerID || wasReplaced
	switch {
	case t.Decided():
		return nil, kerr.ConcurrentTransactions
	case !known:
		return nil, kerr.ProducerFenced
	case t.State == Ongoing:
		return nil, nil
	}
	next := t.step(Empty, now)
	next.Partitions = nil
	next.StartMillis = -1
	next.TimeoutMillis = timeoutMillis
	if t.exhausted() && (producer.ID == noID || producer.Epoch == t.Epoch) {
		id, err := newID()
		if err != nil {
			return nil, err
		}
		next.ProducerID = id
		next.Epoch = 0
		next.LastEpoch = noEpoch
		if producer.ID != noID {
			next.LastEpoch = t.Epoch
		}
		return next, nil
	}
	switch {
	case producer.ID == noID:
		next.Epoch = t.Epoch + 1
		next.LastEpoch = noEpoch
	case t.Epoch == noEpoch || producer.Epoch == t.Epoch:
		next.Epoch = t.Epoch + 1
		next.LastEpoch = t.Epoch
	case producer.Epoch == t.LastEpoch: // This is a retry after a lost response. Keep PreviousID for further retries.
		next.PreviousID = t.PreviousID
	default:
		return nil, kerr.ProducerFenced
	}
	return next, nil
}

// Add returns the state after AddPartitionsToTxn, or after a transaction's first batch on a partition adds it
// implicitly. It returns t itself if the transaction already includes all the partitions. As in Verify and End, t is
// nil for an unknown transactional id.
func (t *Txn) Add(producer Producer, version int16, partitions []Partition, now int64) (*Txn, error) {
	switch {
	case t == nil:
		return nil, kerr.InvalidProducerIDMapping
	case t.Decided():
		return nil, kerr.ConcurrentTransactions
	case t.ProducerID != producer.ID:
		return nil, kerr.InvalidProducerIDMapping
	case t.Epoch != producer.Epoch:
		return nil, kerr.ProducerFenced
	}
	all := slices.Concat(t.Partitions, partitions)
	slices.SortFunc(all, ComparePartitions)
	all = slices.Compact(all)
	if t.State == Ongoing && len(all) == len(t.Partitions) {
		return t, nil
	}
	next := t.step(Ongoing, now)
	next.Partitions = all
	next.Version = version
	// The timeout runs from the first partition, so later ones do not extend it.
	if t.State != Ongoing {
		next.StartMillis = now
	}
	return next, nil
}

// Verify checks that the ongoing transaction includes a partition. It is used for clients that add partitions
// explicitly, with AddPartitionsToTxn.
func (t *Txn) Verify(producer Producer, p Partition) error {
	switch {
	case t == nil || t.ProducerID != producer.ID:
		return kerr.InvalidProducerIDMapping
	case t.Epoch != producer.Epoch:
		return kerr.ProducerFenced
	case t.Decided():
		return kerr.ConcurrentTransactions
	case t.State != Ongoing || !t.Holds(p):
		return kerr.TransactionAbortable
	}
	return nil
}

// End returns the state after EndTxn. For a retry of a request that has already completed, it returns t itself.
func (t *Txn) End(producer Producer, version int16, commit bool, now int64, newID NewID) (*Txn, error) {
	switch {
	case t == nil:
		return nil, kerr.InvalidProducerIDMapping
	case version < VersionBumps:
		return t.endSameEpoch(producer, version, commit, now)
	case t.Decided():
		return nil, kerr.ConcurrentTransactions
	}
	// Every commit or abort bumps the epoch, so a retried request has an epoch one below the current one. If the epochs
	// ran out and the producer id was replaced, a retry has the previous id and its last epoch instead.
	replaced := t.PreviousID == producer.ID && producer.Epoch == epochExhausted && t.Epoch == 0
	isRetry := t.Version >= VersionBumps && (replaced || (t.ProducerID == producer.ID && t.Epoch == producer.Epoch+1))
	complete := t.State == CompleteCommit || t.State == CompleteAbort
	switch {
	case t.ProducerID != producer.ID && !replaced:
		return nil, kerr.InvalidProducerIDMapping
	case isRetry && complete && commit == (t.State == CompleteCommit):
		return t, nil
	case isRetry && complete:
		return nil, kerr.InvalidTxnState
	case t.Epoch != producer.Epoch:
		return nil, kerr.ProducerFenced
	case t.State != Ongoing && commit:
		return nil, kerr.InvalidTxnState
	}
	next, err := t.decideAndBump(version, commit, now, newID)
	if err != nil {
		return nil, err
	}
	// The producer is aborting a transaction that never started, so set its start time now. Such an abort is allowed
	// because a producer may not know whether its first batch reached the broker.
	if t.State != Ongoing {
		next.StartMillis = now
	}
	return next, nil
}

func (t *Txn) endSameEpoch(producer Producer, version int16, commit bool, now int64) (*Txn, error) {
	switch {
	case t.ProducerID != producer.ID:
		return nil, kerr.InvalidProducerIDMapping
	case t.Epoch != producer.Epoch:
		return nil, kerr.ProducerFenced
	case t.Decided():
		return nil, kerr.ConcurrentTransactions
	case t.State == Ongoing:
		next := t.decide(commit, now)
		next.Version = version
		return next, nil
	case t.State == CompleteCommit && commit, t.State == CompleteAbort && !commit:
		return t, nil
	}
	return nil, kerr.InvalidTxnState
}

func (t *Txn) decide(commit bool, now int64) *Txn {
	if commit {
		return t.step(PrepareCommit, now)
	}
	return t.step(PrepareAbort, now)
}

// decideAndBump moves the transaction to its Prepare state and bumps the epoch. If the epochs are exhausted, it also
// allocates the next producer id.
func (t *Txn) decideAndBump(version int16, commit bool, now int64, newID NewID) (*Txn, error) {
	next := t.decide(commit, now)
	next.Epoch = t.epochAfter()
	next.LastEpoch = t.Epoch
	next.Version = version
	if t.exhausted() {
		id, err := newID()
		if err != nil {
			return nil, err
		}
		next.NextID = id
	}
	return next, nil
}

// epochAfter returns the next epoch, without overflowing. The highest epoch is never issued, but a client could still
// send it.
func (t *Txn) epochAfter() int16 { return max(t.Epoch, t.Epoch+1) }

// Fence aborts the ongoing transaction, because it timed out or another producer has claimed the transactional id.
// Later requests from the old producer are rejected. If level, the feature transaction.version, is at least
// VersionBumps, that producer can still recover with InitProducerId or EndTxn.
func (t *Txn) Fence(level int16, now int64, newID NewID) (*Txn, error) {
	if level >= VersionBumps {
		return t.decideAndBump(level, false, now, newID)
	}
	next := t.decide(false, now)
	next.Epoch = t.epochAfter()
	next.LastEpoch = noEpoch
	next.Version = 0
	return next, nil
}

// Await returns a copy of a decided transaction that lists only the partitions that still need a marker.
func (t *Txn) Await(partitions []Partition) *Txn {
	next := *t
	next.Partitions = partitions
	return &next
}

// Complete returns the state after all markers have been written.
func (t *Txn) Complete(now int64) *Txn {
	state := CompleteAbort
	if t.State == PrepareCommit {
		state = CompleteCommit
	}
	next := t.step(state, now)
	next.Partitions = nil
	// Switch to the new producer id if the old one ran out of epochs. Leave LastEpoch unchanged: a retry carries the
	// epoch from before the bump, not the bumped epoch of the markers.
	if t.NextID != noID {
		next.ProducerID = t.NextID
		next.Epoch = 0
	}
	return next
}

// DueMillis returns the time at which the coordinator must next act: immediately for a decided transaction, at the
// timeout for an ongoing one, and otherwise when the id has been idle for expirationMillis.
func (t *Txn) DueMillis(expirationMillis int64) int64 {
	switch {
	case t.Decided():
		return 0
	case t.State == Ongoing:
		return t.StartMillis + int64(t.TimeoutMillis)
	}
	return t.UpdateMillis + expirationMillis
}
