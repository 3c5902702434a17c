package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// This file decides which catalog all volumes get after a loss. If volume 0 has not continued, there is one history,
// and the newest catalog is taken. Otherwise volume 0 has every change that was acknowledged since the loss, and
// clients have relied on it. It then prevails, and the other volumes only add the topics and partitions that it lacks.

// recoveredSuffix ends the name of a topic whose own name was given to another one after the loss.
const recoveredSuffix = "-recovered"

// merger is the state of one call of merge.
type merger struct {
	all      []*Stored
	next     *state
	revision uint64
	notes    []string
	known    map[[16]byte]bool // the topics that a newer catalog has, or has deleted
	numbers  map[uint64]bool   // the first number of each range that is dealt with
}

// DescribeAlign returns a sentence for each topic or setting that Align would restore, rename or drop. all has the
// catalog of volume 0, and then at least those that have forked from it.
func DescribeAlign(all []*Stored) []string { return merge(all).notes }

// merge builds the catalog that all volumes get, and the notes on it. all[0] is the catalog of volume 0.
func merge(all []*Stored) *merger {
	first := all[0]
	m := &merger{
		all:      all,
		next:     first.stateAt(first.followed()),
		revision: first.followed(),
		known:    maps.Clone(first.seen),
		numbers:  map[uint64]bool{},
	}
	forks := slices.DeleteFunc(slices.Clone(all[1:]), func(s *Stored) bool { return !first.Compare(s).Forked })
	if len(forks) == 0 {
		return m
	}
	slices.SortStableFunc(forks, func(a, b *Stored) int { return cmp.Compare(b.followed(), a.followed()) })
	if newest := forks[0]; first.stoppedBefore(newest) {
		m.advanceTo(newest)
	} else {
		m.revision = max(m.revision, newest.followed()) + 1
		for _, t := range slices.Concat(sortedByNumber(m.next.topics), sortedByNumber(m.next.deleting)) {
			m.use(t.ranges)
		}
		for _, fork := range forks {
			m.add(fork)
		}
	}
	m.note("changes to users, ACLs and quotas from just before the loss may be undone, because only volume 0 had them")
	return m
}

// NeedsMerge is called on the catalog of volume 0. It reports whether neither of two catalogs can replace the other.
func (s *Stored) NeedsMerge(other *Stored) bool {
	return s.Compare(other).Forked && !s.stoppedBefore(other)
}

// stoppedBefore reports whether volume 0 is known to have had no owner since it lost the steps that other has.
func (s *Stored) stoppedBefore(other *Stored) bool {
	common, revision := s.lastCommon(other)
	if common == nil || s.lastRun > revision {
		return false
	}
	otherIsAhead := other.followed() > s.followed() && s.state.checkPrecedes(other.state) == nil
	if !otherIsAhead {
		return false
	}
	// In a copy, the start of a run looks like a change of a table, so such a last step may be from after the loss. The
	// topics that other has deleted may then have new records.
	deletes := slices.ContainsFunc(sortedByNumber(s.state.topics), func(t *topicState) bool {
		return other.state.topics[t.id] == nil
	})
	return s.lastRun < revision || !deletes
}

func (m *merger) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(m.notes, text) {
		m.notes = append(m.notes, text)
	}
}

func (m *merger) use(ranges partitionRanges) {
	for _, r := range ranges {
		m.numbers[r.first] = true
	}
}

func (m *merger) advanceTo(newest *Stored) {
	before := m.next
	m.next = newest.stateAt(newest.followed())
	m.revision = newest.followed()
	for _, t := range sortedByNumber(before.topics) {
		if m.next.topics[t.id] == nil {
			m.note("topic %q is deleted with its records, as was requested before the loss", t.name)
		}
	}
	for _, t := range sortedByNumber(m.next.topics) {
		if before.topics[t.id] == nil {
			m.note("topic %q is restored", t.name)
		}
	}
}

// add gives m.next the topics and partitions that only a fork has.
func (m *merger) add(fork *Stored) {
	next := m.next
	s := fork.state
	common, _ := m.all[0].lastCommon(fork)
	next.nextNum = max(next.nextNum, s.nextNum)
	next.shareGroups = next.shareGroups || s.shareGroups
	next.hasImported = next.hasImported || s.hasImported
	if s.pidEnd > next.pidEnd {
		next.pidEnd = s.pidEnd
		next.marks = s.marks
	}
	for _, t := range sortedByNumber(next.topics) {
		forkHadIt := fork.seen[t.id] || (common != nil && common.topics[t.id] != nil)
		if forkHadIt && s.topics[t.id] == nil {
			m.note("the deletion of topic %q is lost: it remains, but without the records that were already removed", t.name)
		}
	}
	for _, t := range sortedByNumber(s.topics) {
		switch own := next.topics[t.id]; {
		case own != nil:
			m.addToTopic(own, t)
		case !m.known[t.id]:
			m.restore(*t)
		}
	}
	maps.Copy(m.known, fork.seen)
	m.noteSettings(common, s)
}

// restore adds a topic whose creation is lost.
func (m *merger) restore(t topicState) {
	switch name := t.name; {
	case !m.next.usesName(name):
		m.note("topic %q is restored", name)
	case m.hasRecords(t.ranges):
		t.name = m.freeName(name)
		m.note("the name %q was used again after the loss; the earlier topic is restored as %q", name, t.name)
	default:
		m.note("the name %q was used again after the loss; the earlier topic has no records, and is dropped", name)
		return
	}
	m.insert(t)
}

func (m *merger) insert(t topicState) {
	m.next.topics[t.id] = &t
	m.next.byName[t.name] = &t
	m.use(t.ranges)
}

// addToTopic gives own the partitions that only its fork t has.
func (m *merger) addToTopic(own, t *topicState) {
	own.hasState = own.hasState || t.hasState
	if own.imported.ReadOnly && !t.imported.ReadOnly { // Clients may have written to it since its copy has ended.
		own.imported = t.imported
	}
	extra := slices.DeleteFunc(slices.Clone(t.ranges), func(r numRange) bool { return m.numbers[r.first] })
	m.use(extra)
	if len(extra) == 0 {
		return // The merged catalog has all partitions of the fork.
	}
	switch n := len(own.ranges); {
	case n+len(extra) == len(t.ranges) && slices.Equal(own.ranges, t.ranges[:n]):
		own.ranges = t.ranges
		m.note("the partitions of topic %q from %d on are restored", own.name, extra[0].from)
	case m.hasRecords(extra):
		name := m.freeName(own.name)
		m.note("topic %q has got partitions both before and after the loss; the earlier ones, from %d on, are restored as topic %q", own.name, extra[0].from, name)
		m.insert(topicState{name: name, id: newID(), ranges: extra, configs: own.configs, imported: own.imported})
	default:
		m.note("topic %q has got partitions both before and after the loss; the earlier ones have no records, and are dropped", own.name)
	}
}

func (m *merger) hasRecords(ranges partitionRanges) bool {
	return slices.ContainsFunc(ranges.view(""), func(p PartitionView) bool {
		return slices.ContainsFunc(m.all, func(s *Stored) bool { return s.filled[p.Num] })
	})
}

// freeName returns a variant of name that no volume uses.
func (m *merger) freeName(name string) string {
	suffix := recoveredSuffix
	for n := 2; ; n++ {
		free := name[:min(len(name), topicNameBytesMax-len(suffix))] + suffix
		usesIt := func(s *Stored) bool { return s.state.usesName(free) }
		if !m.next.usesName(free) && !slices.ContainsFunc(m.all, usesIt) {
			return free
		}
		suffix = fmt.Sprint(recoveredSuffix, n)
	}
}

// noteSettings lists the settings that a fork has changed since common, and that m.next lacks. Without common, it lists
// all that differ.
func (m *merger) noteSettings(common, fork *state) {
	common = cmp.Or(common, m.next)
	compare := func(of string, before, lost, now map[string]string) {
		changed := difference(before, lost)
		for _, x := range difference(now, lost) {
			if !slices.Contains(changed, x) {
				continue // The fork has not changed this setting, so no change is lost.
			}
			if x.removed {
				m.note("the removal of the setting %q of %s is lost", x.key, of)
			} else {
				m.note("the setting %q of %s is lost", x.key+"="+x.value, of)
			}
		}
	}
	for _, t := range sortedByNumber(fork.topics) {
		if now := m.next.topics[t.id]; now != nil {
			compare(fmt.Sprintf("topic %q", now.name), cmp.Or(common.topics[t.id], now).configs, t.configs, now.configs)
		}
	}
	eachDifference(m.next.brokers, fork.brokers, func(name string, _ []setting) {
		broker := fmt.Sprintf("broker %q", cmp.Or(name, "default"))
		compare(broker, common.brokers[name], fork.brokers[name], m.next.brokers[name])
	})
	eachDifference(m.next.groups, fork.groups, func(name string, _ []setting) {
		compare(fmt.Sprintf("group %q", name), common.groups[name], fork.groups[name], m.next.groups[name])
	})
}
