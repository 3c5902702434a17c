package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// changesTo returns changes that turn s into next. It fails if next cannot be a later state of the same history.
func (s *state) changesTo(next *state) ([]change, error) {
	if err := s.checkPrecedes(next); err != nil {
		return nil, err
	}
	out := []change{{kind: kindIdentity, id: next.clusterID, id2: next.directoryID}, {kind: kindRun, count: next.run}}
	if next.hasImported && !s.hasImported {
		out = append(out, change{kind: kindImports})
	}
	// Broker settings precede new topics, because publishing them visits every topic.
	eachDifference(s.brokers, next.brokers, func(name string, settings []setting) {
		out = append(out, change{kind: kindBrokerConfig, name: name, settings: settings})
	})
	eachDifference(s.groups, next.groups, func(name string, settings []setting) {
		out = append(out, change{kind: kindGroupConfig, name: name, settings: settings})
	})
	eachDifference(s.tables, next.tables, func(t Table, settings []setting) {
		for some := range slices.Chunk(settings, tableChangeMax) {
			out = append(out, change{kind: kindTable, count: int32(t), settings: some})
		}
	})
	if next.pidEnd > s.pidEnd {
		out = append(out, change{kind: kindProducerBlock, pid: s.pidEnd, end: next.pidEnd})
	}
	if next.pidEnd > 0 {
		out = append(out, change{kind: kindIssueMarks, marks: next.marks})
	}
	return append(s.appendTopicChangesTo(out, next), change{kind: kindCounters, num: next.nextNum}), nil
}

// unpurged returns the topic with the given id, even if it is being deleted, or nil.
func (s *state) unpurged(id [16]byte) *topicState { return cmp.Or(s.topics[id], s.deleting[id]) }

// checkPrecedes verifies that next has undone nothing that is irreversible in s.
func (s *state) checkPrecedes(next *state) error {
	sameRuns := s.share.Number == 0 // a stored copy counts its own runs
	if (sameRuns && next.run < s.run) || next.nextNum < s.nextNum || next.pidEnd < s.pidEnd {
		return fmt.Errorf("%w: the snapshot has a higher revision than the copy, but lower counters", ErrCorrupt)
	}
	for _, all := range []map[[16]byte]*topicState{next.topics, next.deleting} {
		for id, t := range all {
			known := t.ranges // the ranges whose numbers s has used
			if i := slices.IndexFunc(known, func(r numRange) bool { return r.first >= s.nextNum }); i >= 0 {
				known = known[:i]
			}
			follows := len(known) == 0
			if old := s.unpurged(id); old != nil {
				follows = old.name == t.name && slices.Equal(old.ranges, known)
			}
			undeleted := s.deleting[id] != nil && next.topics[id] != nil
			if !follows || undeleted {
				return fmt.Errorf("%w: topic %q has another history in the snapshot than in the copy", ErrCorrupt, t.name)
			}
		}
	}
	return nil
}

// appendTopicChangesTo appends the changes that turn the topics of s into those of next. Purges come first, because
// they free names. Unfinished deletions come last, because a deleted topic cannot grow.
func (s *state) appendTopicChangesTo(out []change, next *state) []change {
	for _, t := range slices.Concat(sortedByNumber(s.deleting), sortedByNumber(s.topics)) {
		later := next.unpurged(t.id)
		if later == nil {
			if s.topics[t.id] != nil {
				out = append(out, change{kind: kindTopicDeleted, id: t.id})
			}
			out = append(out, change{kind: kindTopicPurged, id: t.id})
			continue
		}
		if !maps.Equal(t.configs, later.configs) {
			out = append(out, change{kind: kindTopicConfig, id: t.id, settings: difference(t.configs, later.configs)})
		}
		if t.imported != later.imported { // after the configuration, so that an outdated retention never takes effect
			out = append(out, change{kind: kindImportState, id: t.id, imported: later.imported})
		}
	}
	out = append(out, slices.DeleteFunc(next.topicChanges(), func(c change) bool { return c.num < s.nextNum })...)
	out = append(out, next.stateTopicChanges(s)...)
	for _, t := range sortedByNumber(next.deleting) {
		if s.deleting[t.id] == nil {
			out = append(out, change{kind: kindTopicDeleted, id: t.id})
		}
	}
	return out
}

// eachDifference calls f, in the order of the keys, for each inner map that differs between current and next.
func eachDifference[K cmp.Ordered](current, next map[K]map[string]string, f func(K, []setting)) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(current)), maps.Keys(next))
	slices.Sort(keys)
	for _, k := range slices.Compact(keys) {
		if !maps.Equal(current[k], next[k]) {
			f(k, difference(current[k], next[k]))
		}
	}
}
