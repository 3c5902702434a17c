package manager

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// A committed offset promises that the output for all earlier input is written. So a standby holds offsets back until
// it has that output. The source reveals neither which topics a group writes nor whether it uses transactions, so this
// applies to all groups, and waits for all topics.
//
// The source's high watermarks are read after its offsets, so all that output is below them. Its commit markers may
// not be. The offsets are therefore released when the last stable offsets of the copy reach those high watermarks:
// every transaction with an earlier record then has its marker in the copy, and a forced finish cannot abort it.

// holdMax is how long offsets may wait for records before they count as an omission. The time in which they wait
// only for transactions does not count; see transactions.go.
const holdMax = 30 * time.Second

// goal is what the copy of a topic must have before a snapshot is released.
type goal struct {
	id   string  // of the source's topic; empty if it has none
	ends []int64 // by partition
	// sourceEnds also has the ends of empty partitions, for which nothing waits.
	sourceEnds []int64
	unstable   bool // a transaction was open on the source
}

// snapshot is the offsets that were known at one time, for all topics of a standby. It shares the trackers' maps.
type snapshot struct {
	offsets map[topicID]sourceOffsets
	goals   map[string]goal // by the name of the topic
	err     error           // with it, the goals are unknown
	taken   time.Time
}

// holdback has the snapshots of one source that wait for records. It is guarded by copyState.mu.
type holdback struct {
	// oldest is not replaced by later reads, so that a copy that always lags still releases offsets. newest lets one
	// that catches up release the latest. Both are nil if nothing waits.
	oldest, newest *snapshot
	obstacle       obstacle // of oldest
	transactions   transactionWait
}

// obstacle is the reason why a snapshot is not released. The zero value means that there is none.
type obstacle struct {
	reason  string
	lasting bool // it has lasted for holdMax, or waiting alone is unlikely to remove it
	excused bool // it has lasted only because of transactions within their timeout, so it is no omission
}

// holdOffsets takes a snapshot of the remembered offsets of a standby's source.
func (m *standbyManager) holdOffsets(ctx context.Context, l *link, key string) {
	cs := m.copies().active().bySource()[key].standbys()
	s := &snapshot{offsets: make(map[topicID]sourceOffsets, len(cs))}
	m.mu.Lock()
	for _, c := range cs {
		s.offsets[c.ID] = m.trackerLocked(c.ID).offsets
	}
	s.taken = time.Now()
	m.mu.Unlock()
	// The goals are read after the offsets, so that they cover the output for all input that the offsets have passed.
	s.goals, s.err = m.readGoals(ctx, l, cs)
	for _, c := range cs {
		offsets := s.offsets[c.ID]
		offsets.ends = s.goals[c.Name].sourceEnds
		s.offsets[c.ID] = offsets
	}
	if s.err == nil {
		s.dropOffsetsOfLostSource(l.state, cs)
	}
	timeout := l.transactionTimeout(ctx, s.goals)

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.held[key] == nil {
		m.held[key] = &holdback{}
	}
	m.held[key].transactions.timeout = timeout
	m.held[key].add(s)
	if l.state.verdict == continuous {
		m.followResetsLocked(m.held[key], s)
	}
}

// followResetsLocked applies the lower offsets of s without waiting, because a group that was reset backwards would
// otherwise skip records after a switch. It also lowers the waiting snapshots, whose release would undo that.
func (m *standbyManager) followResetsLocked(h *holdback, s *snapshot) {
	for id, latest := range s.offsets {
		t := m.trackerLocked(id)
		t.offsets.continuous = t.offsets.continuous || t.offsets.read.Equal(latest.read)
		t.released = t.released.lowerTo(latest)
		for _, waiting := range []*snapshot{h.oldest, h.newest} {
			if offsets, found := waiting.offsets[id]; found && waiting != s {
				waiting.offsets[id] = offsets.lowerTo(latest)
			}
		}
	}
}

// lowerTo returns s with those offsets of a later read that are lower. An offset that the read lacks is not lower.
func (s sourceOffsets) lowerTo(latest sourceOffsets) sourceOffsets {
	lower := map[groupPartition]sourceOffset{}
	for key, o := range latest.values {
		if old, found := s.values[key]; found && o.offset < old.offset {
			o.lowered = true
			lower[key] = o
		}
	}
	if len(lower) > 0 && !latest.read.Before(s.read) {
		s.values = maps.Clone(s.values)
		maps.Copy(s.values, lower)
	}
	return s
}

// dropOffsetsOfLostSource keeps s from releasing offsets that were read before the source lost all its topics, as when
// it starts on an empty disk. Nothing waits for a deleted topic, but this output was lost, not deleted on purpose.
func (s *snapshot) dropOffsetsOfLostSource(source sourceState, cs copies) {
	var gone copies
	var intactSince time.Time // the earliest start of a copy whose topic the source still has
	for _, c := range cs {
		g, found := s.goals[c.Name]
		if !source.kept[c.ID] || !found || c.isRecreated(survey.Topic{ID: g.id}) {
			gone = append(gone, c)
		} else if intactSince.IsZero() || c.Started.Before(intactSince) {
			intactSince = c.Started
		}
	}
	for _, c := range gone {
		// A topic that was first copied after the read may have been created after the loss.
		if intactSince.IsZero() || s.offsets[c.ID].read.Before(intactSince) {
			delete(s.offsets, c.ID)
		}
	}
}

// readGoals returns the ends of all topics that the standby copies, or should copy.
func (m *standbyManager) readGoals(ctx context.Context, l *link, cs copies) (map[string]goal, error) {
	if err := l.listCurrent(ctx); err != nil { // The output may be in a topic that is newer than the last list.
		return nil, err
	}
	started, known := cs.startPatterns()
	names := slices.Concat(cs.names(), filter(l.topics, func(name string) bool { return known && started.match(name) }))
	slices.Sort(names)
	names = slices.Compact(names)
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(len(names)))
	defer cancel()
	all, ids, err := l.survey.EndsWithIDs(ctx, names)
	if err == nil { // The ends of a restored source may be below the output.
		err = m.readSource(ctx, l).refusal()
	}
	if err != nil {
		return nil, err
	}
	goals := make(map[string]goal, len(names))
	for _, name := range names {
		ends := all[name]
		if len(ends) == 0 {
			return nil, fmt.Errorf("topic %s is missing from the response", name)
		}
		if isDeleted(survey.Topic{Err: ends[0].Err}) && len(ends) == 1 {
			continue
		}
		g := goal{id: ids[name], ends: make([]int64, len(ends))}
		if m.hasEnded(name, g.id) {
			continue
		}
		for i, e := range ends {
			if e.Err != nil {
				return nil, fmt.Errorf("%s-%d: %w", name, i, e.Err)
			}
			g.sourceEnds = append(g.sourceEnds, e.End)
			g.unstable = g.unstable || e.Stable < e.End
			if e.End > e.Start { // An empty partition has nothing to wait for.
				g.ends[i] = e.End
			}
		}
		goals[name] = g
	}
	return goals, nil
}

// hasEnded reports whether the operator has ended the copy of a source's topic. Its records are no longer expected.
func (m *standbyManager) hasEnded(name, sourceID string) bool {
	t, exists := m.opts.Catalog.Topic(name)
	switch {
	case !exists || t.Import.EpochBase == 0 || t.Import.ReadOnly:
		return false
	case t.Import.Record == "": // It was forgotten.
		return sourceID == "" || sourceID == hex.EncodeToString(t.ID[:])
	}
	return !decode(t).isRecreated(survey.Topic{ID: sourceID})
}

func (h *holdback) add(s *snapshot) {
	if h.oldest == nil {
		h.oldest = s
		h.newest = s
		return
	}
	if s.taken.Before(h.newest.taken) { // A faster reader has overtaken this one.
		return
	}
	switch {
	case h.oldest.err != nil, h.oldest.isAheadOf(s):
		s.taken = h.oldest.taken // The offsets have waited since then.
		h.oldest = s
		h.newest = s
	case s.err == nil:
		// The records of a topic that was deleted, or whose copy was ended, will never arrive. The offsets that s has
		// dropped must not be released for that reason.
		maps.DeleteFunc(h.oldest.offsets, func(id topicID, _ sourceOffsets) bool {
			_, found := s.offsets[id]
			return !found
		})
		maps.DeleteFunc(h.oldest.goals, func(name string, _ goal) bool { return s.goals[name].ends == nil })
		for name, g := range h.oldest.goals {
			if g.id != s.goals[name].id {
				h.oldest.goals[name] = s.goals[name]
			}
		}
		h.newest = s
	}
}

// isAheadOf reports whether s waits for records that the source no longer had at a later snapshot, as after a restore.
// They may never arrive.
func (s *snapshot) isAheadOf(later *snapshot) bool {
	for name, g := range s.goals {
		now, found := later.goals[name]
		if !found || now.id != g.id {
			continue
		}
		for i, end := range g.ends {
			if i >= len(now.ends) || now.ends[i] < end {
				return true
			}
		}
	}
	return false
}

// releaseOffsets makes the snapshots whose records have arrived available for storing.
func (m *standbyManager) releaseOffsets(r reports) {
	m.mu.Lock()
	idle := len(m.held) == 0
	m.mu.Unlock()
	if idle {
		return
	}
	// The states are read after the reports. So a copy that is still Copying had aborted nothing in them.
	all := m.copies().active()
	byName := map[string]topicCopy{}
	for _, c := range all {
		byName[c.Name] = c
	}
	sources := all.bySource()
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, h := range m.held {
		if len(sources[key].standbys()) == 0 {
			delete(m.held, key)
			continue
		}
		next := h.newest.obstacle(byName, r)
		if next.reason == "" {
			m.releaseLocked(h.newest)
			delete(m.held, key)
			continue
		}
		h.obstacle = h.oldest.obstacle(byName, r)
		if h.obstacle.reason == "" {
			m.releaseLocked(h.oldest)
			h.oldest = h.newest
			h.obstacle = next
		}
		h.transactions.observe(h.oldest, byName, r)
	}
}

func (m *standbyManager) releaseLocked(s *snapshot) {
	for id, offsets := range s.offsets {
		if t := m.trackers[id]; t != nil && !offsets.read.Before(t.released.read) {
			t.released = offsets
		}
	}
}

// obstacle returns a lasting obstacle if there is one, and otherwise that of the first topic by name.
func (s *snapshot) obstacle(byName map[string]topicCopy, r reports) (worst obstacle) {
	if s.err != nil {
		return obstacle{reason: fmt.Sprintf("the ends of the source's topics cannot be read: %v", s.err)}
	}
	var first string
	for name, g := range s.goals {
		problem, lasting := g.problem(byName[name], r)
		if problem == "" || (worst.lasting && !lasting) {
			continue
		}
		if first == "" || name < first || lasting != worst.lasting {
			first = name
			worst = obstacle{reason: "topic " + name + " " + problem, lasting: lasting}
		}
	}
	return worst
}

// problem returns "" if a copy has reached the goal. c is zero if the topic is not being copied.
func (g goal) problem(c topicCopy, r reports) (problem string, lasting bool) {
	switch {
	case slices.Max(g.ends) == 0:
		return "", false
	case c.Topic == nil:
		return "is not being copied", false
	case c.isRecreated(survey.Topic{ID: g.id}):
		return "was created again on the source, and is not being copied", true
	case c.State == migrate.Stopped:
		return "is no longer being copied", true
	}
	for i, end := range g.ends {
		if !c.hasReached(r.partitions[partitionID{c.ID, int32(i)}], end) {
			return fmt.Sprintf("lacks records, or the end of a transaction, in partition %d", i), false
		}
	}
	return "", false
}

// hasReached reports whether a partition has the records before end, and the markers of their transactions.
func (c topicCopy) hasReached(p migrate.Progress, end int64) bool {
	// Closing aborts the open transactions, which moves the last stable offset past records that are lost.
	intact := c.State == migrate.Copying || (p.Closed && p.AbortedTransactions == 0 && c.Problem == "")
	return end <= 0 || (p.Loaded && !p.Diverged && intact && max(p.Stable, p.SourceStart) >= end)
}

// holdOf returns why the offsets of a source wait. The obstacle is lasting if they have waited for holdMax.
func (m *standbyManager) holdOf(key string) obstacle {
	m.mu.Lock()
	defer m.mu.Unlock()
	const unchecked = "the records that were written before them are not verified yet"
	h := m.held[key]
	if h == nil {
		return obstacle{reason: unchecked}
	}
	return obstacle{
		reason:  cmp.Or(h.obstacle.reason, unchecked),
		lasting: h.obstacle.lasting || time.Since(h.oldest.taken) >= holdMax,
		excused: !h.obstacle.lasting && time.Since(h.transactions.excused) < holdMax,
	}
}

// addStandby plans the offsets for a topic of a standby. why is the reason for which the latest ones wait.
func (plan offsetsPlan) addStandby(c topicCopy, t topicOffsets, why obstacle) {
	plan.addTopic(c.Name, t.released, t.withoutAwaited(), t.logs)
	plan.addHeld(c, t, why)
}

// withoutAwaited returns the stored offsets, except the copied ones that the latest read has and the released one
// lacks. A group that lost them would skip its input after a switch, so addHeld decides on those.
func (t topicOffsets) withoutAwaited() map[groupPartition]migrate.Offset {
	stored := maps.Clone(t.stored)
	maps.DeleteFunc(stored, func(key groupPartition, here migrate.Offset) bool {
		_, isReleased := t.released.values[key]
		_, isAwaited := t.latest.values[key]
		return isAwaited && !isReleased && here.Copied
	})
	return stored
}

// addHeld marks the groups whose latest offsets for a topic are not those that it has, or is about to get. It dates
// each group by the offsets that it has after the changes.
func (plan offsetsPlan) addHeld(c topicCopy, t topicOffsets, why obstacle) {
	for key, s := range t.latest.values {
		g := plan.of(key.group.Value())
		g.onSource = true
		released, isReleased := t.released.values[key]
		here, isStored := t.stored[key]
		start, hasStart := startOf(t.logs, key.index)
		isLower := hasStart && here.Copied && here.Offset > max(s.offset, start)
		// The source has deleted the stored offset, and the group has started again at an earlier one.
		wouldSkip := t.released.complete && isLower
		asOf := t.released.verified
		hasLatest := isStored && here.Offset == s.offset
		if isReleased {
			hasLatest = released.offset == s.offset
		}
		if hasLatest {
			g.verify(t.latest.verified)
			continue
		}
		g.held = why
		if isReleased { // addTopic has planned the released offset.
			g.verify(asOf)
			continue
		}
		switch {
		case hasStart && !isStored && (why.lasting || c.State == migrate.Closing), wouldSkip:
			// Without a valid offset, a consumer would by default start at the end, and skip all its input.
			g.changes = append(g.changes, migrate.Offset{Topic: c.Name, Partition: int32(key.index), Offset: start})
		case isLower && t.latest.continuous: // After a restart, followResetsLocked has no released offset to lower.
			lower := migrate.Offset{Topic: c.Name, Partition: int32(key.index), Offset: max(s.offset, start)}
			if lower.Offset == s.offset {
				lower.Metadata = s.metadata
			}
			g.changes = append(g.changes, lower)
		case isStored && here.Copied && here.Offset > start:
			asOf = time.Time{} // It keeps an offset that neither read has.
		}
		g.verify(asOf)
	}
	if !t.latest.complete {
		return
	}
	holdDeletion := func(key groupPartition) {
		if _, remains := t.latest.values[key]; !remains {
			g := plan.of(key.group.Value())
			g.held = why
			g.verify(t.released.verified)
		}
	}
	for key := range t.released.values {
		if here, isStored := t.stored[key]; here.Copied || !isStored {
			holdDeletion(key)
		}
	}
	for key, here := range t.stored {
		if here.Copied && !t.released.complete {
			holdDeletion(key)
		}
	}
}
