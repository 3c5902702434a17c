package ledger

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"ottla/internal/sim/world"
)

// tombstoneRetention is delete.retention.ms of a compacted topic, unless Topic.Tombstones is set.
const tombstoneRetention = time.Minute

// Topic is the name of a topic, with all topics that have had it.
type Topic struct {
	Name       string
	Partitions int32 // the most that it may have
	Compacts   bool
	Retention  time.Duration     // the operator's latest choice; 0 is unlimited
	Tombstones time.Duration     // delete.retention.ms; 0 stands for tombstoneRetention
	Settings   map[string]string // for its creation, in addition to those above
	Cleanup

	CopiedTo *Topic // where dead letters repeat its records, or nil
	Reserved bool   // one feature alone writes to it, and deletes it

	// The following fields are guarded by Ledger.Mu.
	Records    []*Record
	existence  *Value // "exists" or ""
	Removals   []*Removal
	takings    []taking           // since the last audit at rest
	Retentions []*ChosenRetention // empty until the operator changes it
	// TombstonesRaised means that the operator has requested a longer delete.retention.ms. Tombstones is the shortest.
	TombstonesRaised bool
}

// SegmentBytesKey in Topic.Settings replaces the tiny segments.
const SegmentBytesKey = "internal.segment.bytes"

// CreationSettings returns the settings with which the topic is created, as KEY=VALUE. The segments are tiny, so that
// a few records fill one.
func (t *Topic) CreationSettings() (all []string) {
	if t.Compacts {
		tombstones := cmp.Or(t.Tombstones, tombstoneRetention)
		all = append(all, "cleanup.policy="+t.policy(), fmt.Sprint("delete.retention.ms=", tombstones.Milliseconds()))
	}
	if t.Retention > 0 {
		all = append(all, fmt.Sprint("retention.ms=", t.Retention.Milliseconds()))
	}
	all = append(all, t.limits()...)
	if len(all) > 0 && t.Settings[SegmentBytesKey] == "" {
		all = append(all, SegmentBytesKey+"=600")
	}
	for _, name := range slices.Sorted(maps.Keys(t.Settings)) {
		all = append(all, name+"="+t.Settings[name])
	}
	return all
}

// Place is a partition.
type Place struct {
	Topic *Topic
	Index int32
}

func (p Place) String() string { return fmt.Sprintf("%s-%d", p.Topic.Name, p.Index) }

// Route returns the route to the partition's leader.
func (p Place) Route() world.Route { return world.ToLeader(p.Topic.Name, p.Index) }

// AllPartitions is the partition of a removal that deletes the topic.
const AllPartitions = -1

// Removal is a request to delete a topic, or the records of a partition below an offset.
type Removal struct {
	*Change
	partition int32
	below     int64
	// closed is the time from which new records are safe, or zero. A broker that lags can accept a record for a deleted
	// topic until its successor exists.
	closed time.Time
	// spared is a record by which the next audit at rest has shown that a request of unknown outcome had no effect.
	spared  *Record
	inLoss  bool // a loss was reported before that audit
	lagging bool // a fault may have kept the request from a broker
}

// MayCover reports whether the request may have removed the record, or still can.
func (x *Removal) MayCover(r *Record) bool {
	inRange := x.partition == AllPartitions || (x.partition == r.Place.Index && r.Offset < x.below)
	inTime := x.closed.IsZero() || r.Created.Before(x.closed)
	survived := (x.Fate == FateUnknown && r.seen.After(x.Sent)) || r.revived.After(x.Sent)
	return x.MayTakeEffect() && inRange && inTime && !survived
}

// CreateTopic enters a request to create a topic.
func (l *Ledger) CreateTopic(t *Topic) *Change {
	change := l.Send(world.ToController())
	l.Set(l.existenceOf(t), topicExists, change)
	for _, hook := range l.CreationHooks {
		hook(t, change)
	}
	l.Mu.Lock()
	defer l.Mu.Unlock()
	change.WhenCommitted = func() {
		for _, x := range t.Removals {
			if x.closed.IsZero() && x.Fate == FateCommitted {
				x.closed = l.Now()
			}
		}
	}
	return change
}

// DeleteTopic enters a request to delete a topic, which also removes the values that belong to it.
func (l *Ledger) DeleteTopic(t *Topic) *Change {
	l.existenceOf(t)
	change := l.remove(t, AllPartitions, math.MaxInt64, world.ToController())
	for _, hook := range l.DeletionHooks {
		hook(t, change)
	}
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, v := range l.values {
		if v.Topic == t {
			v.Writes = append(v.Writes, Write{Value: "", Change: change})
		}
	}
	for _, q := range l.queues {
		if q.Topic == t {
			q.moveLocked(AllPartitions, StartAnew, change)
		}
	}
	return change
}

// DeleteRecords enters a request to delete the records of a partition below an offset.
func (l *Ledger) DeleteRecords(p Place, below int64) *Change {
	return l.remove(p.Topic, p.Index, below, p.Route())
}

// remove enters a removal. Once it is acknowledged, the stored records that it covers are gone.
func (l *Ledger) remove(t *Topic, partition int32, below int64, to world.Route) *Change {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	x := &Removal{Change: l.sendLocked(to), partition: partition, below: below}
	var covered []*Record
	var kept []*Record // the covered records that nothing else may have removed before
	for _, r := range t.Records {
		if r.Gone.IsZero() && r.Offset >= 0 && x.MayCover(r) {
			covered = append(covered, r)
			if r.HeldAt(x.Sent) && r.removable(x.Sent) == "" {
				kept = append(kept, r)
			}
		}
	}
	x.WhenCommitted = func() {
		for _, r := range covered {
			if partition == AllPartitions || !r.MayHaveMoved() {
				r.Gone = x.ended
			}
		}
		for _, r := range kept {
			r.keptUntil = x.Sent
		}
	}
	t.Removals = append(t.Removals, x)
	if partition == AllPartitions {
		if l.deletions == nil {
			l.deletions = map[string][]*Removal{}
		}
		l.deletions[t.Name] = append(l.deletions[t.Name], x)
	}
	return x.Change
}

// MayBeDeleted reports whether the record's topic may have been deleted since the record was sent.
func (r *Record) MayBeDeleted() bool {
	return slices.ContainsFunc(r.Place.Topic.Removals, func(x *Removal) bool {
		return x.partition == AllPartitions && x.MayCover(r)
	})
}

// ChosenRetention is a retention that the operator has asked for, or has accepted after a warning.
type ChosenRetention struct {
	*Change   // nil for that of the creation
	Retention time.Duration
	since     time.Time // it applies only to the records that are stored after this
	until     time.Time // when another had surely replaced it, or zero
}

// ChooseRetention enters a request that sets the retention of a topic, whether directly or as a default.
func (l *Ledger) ChooseRetention(t *Topic, retention time.Duration, change *Change) {
	l.ChooseRetentionSince(t, retention, change, time.Time{})
}

// IsShorter compares two retentions, of which 0 is unlimited.
func IsShorter(a, b time.Duration) bool { return a > 0 && (b == 0 || a < b) }

// ChooseRetentionSince is like ChooseRetention if the operator does not know that it affects the topic. It then applies
// only to later records, and to those that an earlier choice would remove no later.
func (l *Ledger) ChooseRetentionSince(t *Topic, retention time.Duration, change *Change, since time.Time) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if len(t.Retentions) == 0 {
		t.Retentions = append(t.Retentions, &ChosenRetention{Retention: t.Retention})
	}
	for _, x := range t.Retentions {
		applies := x.until.IsZero() && (x.Change == nil || x.MayTakeEffect())
		if applies && !IsShorter(retention, x.Retention) && x.since.Before(since) {
			since = x.since
		}
	}
	t.Retentions = append(t.Retentions, &ChosenRetention{Change: change, Retention: retention, since: since})
}

// mayHaveExpired reports whether a retention that the operator chose had passed the record by the given time.
func (r *Record) mayHaveExpired(by time.Time) bool {
	if r.mayExceedSize() {
		return true
	}
	t := r.Place.Topic
	if len(t.Retentions) == 0 {
		return t.Retention > 0 && by.Sub(r.Timestamp) >= t.Retention
	}
	for _, x := range t.Retentions {
		last := by
		if !x.until.IsZero() && x.until.Before(by) {
			last = x.until
		}
		applied := x.Change == nil || x.MayTakeEffect()
		if applied && !r.Stored.Before(x.since) && x.Retention > 0 && last.Sub(r.Timestamp) >= x.Retention {
			return true
		}
	}
	return false
}

// The reasons for which a record may be absent.
const (
	byRequest    = "a request"
	ByRetention  = "retention"
	ByCompaction = "compaction"
	ByExpiry     = "the expiry of tombstones"
)

// removable returns what may have removed the record by the given time, or "".
func (r *Record) removable(by time.Time) string {
	switch {
	case slices.ContainsFunc(r.Place.Topic.Removals, func(x *Removal) bool { return x.MayCover(r) }):
		return byRequest
	case r.mayHaveExpired(by):
		return ByRetention
	}
	return r.cleanable(by)
}

// cleanable is like removable for a record that is not before the start of its log.
func (r *Record) cleanable(by time.Time) string {
	t := r.Place.Topic
	switch {
	case r.mayBeCompactedBy(by) && slices.ContainsFunc(t.Records, r.MayPrecede):
		return ByCompaction
	case r.mayBeExpiredTombstone(by):
		return ByExpiry
	}
	return ""
}

func (r *Record) mayBeExpiredTombstone(by time.Time) bool {
	t := r.Place.Topic
	return r.mayBeCompactedBy(by) && r.Tombstone && by.Sub(r.Created) >= cmp.Or(t.Tombstones, tombstoneRetention)
}

// MayPrecede reports whether other may be a later, committed record of the same key.
func (r *Record) MayPrecede(other *Record) bool {
	committed := other.State() == FateCommitted || other.State() == FateUnknown
	goneBefore := !other.Gone.IsZero() && !other.Gone.After(Latest(r.Created, r.seen))
	later := (other.Offset < 0 || other.Offset > r.Offset) && !goneBefore
	return other != r && other.Place == r.Place && other.Key == r.Key && committed && later
}

// settle closes what an audit at rest has accounted for.
func (t *Topic) settle(now time.Time) {
	t.takings = nil
	for _, x := range t.Removals {
		if x.closed.IsZero() {
			x.closed = now
		}
	}
	for i, x := range t.Retentions {
		replaced := slices.ContainsFunc(t.Retentions[i+1:], func(later *ChosenRetention) bool {
			return later.heldAt(now)
		})
		if replaced && x.until.IsZero() {
			x.until = now
		}
	}
}

// HasRecords reports whether a transaction has sent any.
func (l *Ledger) HasRecords(txn *Change) bool {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, r := range l.Records {
		if r.Txn == txn {
			return true
		}
	}
	return false
}

// AnyPlace returns a random partition of one of the topics.
func AnyPlace(rng *rand.Rand, topics []*Topic) Place {
	t := topics[rng.IntN(len(topics))]
	return Place{t, rng.Int32N(t.Partitions)}
}
