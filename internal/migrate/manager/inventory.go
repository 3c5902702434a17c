package manager

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// This file keeps the list that each round (round.go) makes of a source, and the standby to which it belongs
// (scope.go). The status, the metrics and finish read the list only through listOf.

const (
	// storedListBytesMax limits the omissions in a stored list, and likewise what is only here. An entry of the catalog
	// holds 64 KiB.
	storedListBytesMax = 16 << 10
	// storedReasonMax limits the characters of a stored reason, so that one entry cannot displace all others.
	storedReasonMax = 1000
)

const notListed = "the source has not been compared with the standby yet; if that lasts, check that it is reachable"

// inventory is the result of the last round that could read a source. Its slices and maps are never modified.
type inventory struct {
	Listed    time.Time                  `json:"listed,omitzero"` // the start of the round
	Verified  map[migrate.Kind]time.Time `json:"verified,omitempty"`
	Omissions []migrate.Difference       `json:"omissions,omitempty"`
	Unnamed   map[migrate.Kind]int       `json:"unnamed,omitempty"` // counts the omissions that did not fit
	OnlyHere  []migrate.Item             `json:"only_here,omitempty"`
	// The round relied on Copies running copies, the newest of which started at Newest. Fewer show that one was deleted
	// or ended since, without a stored name for each.
	Copies int       `json:"copies,omitempty"`
	Newest time.Time `json:"newest,omitzero"`
	// OffsetsWait is as in migrate.Standby.
	OffsetsWait *time.Time `json:"offsets_wait,omitempty"`

	skipped     []migrate.Item // groups
	offsetsAsOf map[string]time.Time
}

// storedStandby is an entry of catalog.TableStandbys.
type storedStandby struct {
	standby
	List inventory `json:"list"`
}

// loadStandbys reads the stored standbys. An invalid one is rebuilt from its copies, and counts as not listed.
func (m *standbyManager) loadStandbys() {
	for key, value := range m.opts.Catalog.Entries(catalog.TableStandbys) {
		var s storedStandby
		if json.Unmarshal([]byte(value), &s) != nil {
			s = storedStandby{}
		}
		m.standbys[key] = s
		m.lists[key] = s.List
	}
}

// storeStandbyLocked stores a standby with the newest list of its source. The caller holds write.
func (m *standbyManager) storeStandbyLocked(key string, s standby) error {
	m.mu.Lock()
	list := m.lists[key]
	m.mu.Unlock()
	stored := storedStandby{s, list.bounded()}
	entry := catalog.Entry{Key: key, Value: encode(stored)}
	if err := m.opts.Catalog.SetEntries(catalog.TableStandbys, []catalog.Entry{entry}); err != nil {
		return fmt.Errorf("failed to store the state of a standby: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.standbys[key] = stored
	return nil
}

// bounded returns the part of the list that is stored.
func (v inventory) bounded() inventory {
	out := v
	out.Omissions = nil
	out.OnlyHere = nil
	out.Unnamed = map[migrate.Kind]int{}
	out.skipped = nil
	out.offsetsAsOf = nil
	maps.Copy(out.Unnamed, v.Unnamed)
	size := 0
	for _, d := range v.Omissions {
		d.Reason = fmt.Sprintf("%.*s", storedReasonMax, d.Reason)
		// Once the limit is exceeded, size stays above it, so the stored omissions are the first ones of the list.
		if size <= storedListBytesMax {
			size += len(encode(d))
		}
		if size > storedListBytesMax {
			out.Unnamed[d.Kind]++
		} else {
			out.Omissions = append(out.Omissions, d)
		}
	}
	size = 0
	for i, item := range v.OnlyHere {
		size += len(encode(item))
		if size > storedListBytesMax {
			item.Name = fmt.Sprintf("(%d more)", len(v.OnlyHere)-i)
			item.Reason = "omitted from this list"
			out.OnlyHere = append(out.OnlyHere, item)
			break
		}
		out.OnlyHere = append(out.OnlyHere, item)
	}
	return out
}

// outline has the parts of a list whose change must be stored at once. It ignores the names of groups and the reasons,
// which may change in every round.
func (v inventory) outline() map[string]bool {
	parts := map[string]bool{fmt.Sprint(v.Listed.IsZero(), v.Copies, v.Newest.UnixNano()): true}
	for _, d := range v.Omissions {
		parts[string(d.Kind)] = true
		if d.Kind == migrate.OfTopics {
			parts["omitted "+d.Name] = true
		}
	}
	for kind := range v.Unnamed {
		parts[string(kind)] = true
	}
	for _, item := range filter(v.OnlyHere, func(item migrate.Item) bool { return item.Kind == "topic" }) {
		parts["only here "+item.Name] = true
	}
	return parts
}

// storeList stores the list of a standby if its outline has changed. Each write goes to all brokers, so a newer time
// alone is stored only after storeInterval, or once when the source is lost.
func (m *standbyManager) storeList(key string, lost bool) {
	m.write.Lock()
	defer m.write.Unlock()
	m.mu.Lock()
	stored, found := m.standbys[key]
	list := m.lists[key]
	m.mu.Unlock()
	newer := list.Listed.Sub(stored.List.Listed)
	due := newer > storeInterval || (lost && newer != 0)
	if !found || (!due && maps.Equal(list.bounded().outline(), stored.List.outline())) {
		return
	}
	if err := m.storeStandbyLocked(key, stored.standby); err != nil {
		m.opts.Logger.Warn("failed to update the state of a copy; will retry", "err", err)
	}
}

// listOf returns the list of a source as it stands now. cs has all copies of that source. It adds the omissions that
// need no contact with the source, so that these also show while it is dead.
func (m *standbyManager) listOf(key string, cs copies) inventory {
	m.mu.Lock()
	v := m.lists[key]
	m.mu.Unlock()
	if len(m.scopesOf(key, cs)) == 0 {
		if len(cs.in(migrate.Copying)) == 0 {
			return inventory{}
		}
		return v
	}
	c := comparison{differences: slices.Clone(v.Omissions)}
	if v.Listed.IsZero() {
		c.omit(migrate.OfTopics, everything, notListed)
	}
	if len(cs.in(migrate.Copying)) == 0 && m.sources()[key].Paused { // Otherwise its topics show the pause.
		c.omit(migrate.OfTopics, everything, "%v", migrate.ErrPaused)
	}
	missing := v.Copies
	for _, t := range cs.running() {
		c.differences = append(c.differences, m.recordOmissions(t)...)
		if !t.Started.After(v.Newest) {
			missing--
		}
	}
	if cs.awaitsNewStart() && len(cs.running()) == 0 {
		c.omit(migrate.OfTopics, everything, "nothing is copied, because the source was restored; %s, and then delete the ended copies here, so that the standby starts again", saveFirst)
	} else if missing > 0 {
		c.omit(migrate.OfTopics, everything, "copies were deleted or ended here since the source was last read (%d of them); the next contact with the source shows whether it still has these topics", missing)
	}
	v.Omissions = c.differences
	return v
}

// publishLists sets the metrics that come from the lists.
func (m *standbyManager) publishLists(bySource map[string]copies) {
	counts := map[string]int{}
	var idle time.Time
	for key := range m.sources() {
		cs := bySource[key]
		v := m.listOf(key, cs)
		for _, d := range v.Omissions {
			counts[string(d.Kind)]++
		}
		for kind, n := range v.Unnamed {
			counts[string(kind)] += n
		}
		// No topic has a lag that would show the loss of this source.
		if len(cs.active()) == 0 && !v.Listed.IsZero() && (idle.IsZero() || v.Listed.Before(idle)) {
			idle = v.Listed
		}
	}
	m.opts.Metrics.SetOmissions(counts, idle)
}

// describeStandby returns the report of a standby, and false if the source has none.
func (m *standbyManager) describeStandby(key string, source migrate.Source, cs copies) (migrate.Standby, bool) {
	scopes := m.scopesOf(key, cs)
	v := m.listOf(key, cs)
	if len(scopes) == 0 {
		return migrate.Standby{}, false
	}
	s := migrate.Standby{
		Source:      source.Connection.Brokers,
		Topics:      patternsOf(scopes),
		Listed:      v.Listed,
		Verified:    map[migrate.Kind]time.Time{},
		OffsetsAsOf: v.offsetsAsOf,
		OffsetsWait: v.OffsetsWait,
		Omissions:   shortenDifferences(v.Omissions),
		OnlyHere:    shorten(slices.Clone(v.OnlyHere)),
	}
	for _, kind := range migrate.Kinds {
		if n := v.Unnamed[kind]; n > 0 {
			s.Omissions = append(s.Omissions, migrate.Difference{
				Kind:     kind,
				Severity: migrate.Blocking,
				Name:     fmt.Sprintf("(%d more)", n),
				Reason:   "the stored list has no space for their names; the next contact with the source shows them",
			})
		}
	}
	maps.Copy(s.Verified, v.Verified)
	m.setCompleteUntil(&s, cs.active().standbys())
	return s, true
}

// setCompleteUntil sets the times of a report that depend on the records of its copies.
func (m *standbyManager) setCompleteUntil(s *migrate.Standby, cs copies) {
	until := s.Listed
	deleted := m.deletedOnPurpose(s, cs)
	for _, c := range cs {
		if !deleted[c.Name] {
			until = earlier(until, m.completeUntil(c))
		}
		// An earlier time says nothing about this copy, whose topic may have had offsets by then.
		if !s.Verified[migrate.OfOffsets].After(c.Started) {
			delete(s.Verified, migrate.OfOffsets)
		}
	}
	s.CompleteUntil = time.Time{}
	delete(s.Verified, migrate.OfRecords)
	lacksRecords := slices.ContainsFunc(s.Omissions, isAboutRecords)
	if !until.IsZero() && !lacksRecords {
		s.Verified[migrate.OfRecords] = until
	}
	if s.OffsetsWait != nil {
		until = earlier(until, *s.OffsetsWait)
	}
	if len(s.Omissions) == 0 {
		s.CompleteUntil = until
	}
}

// deletedOnPurpose returns the copies whose topic the source has deleted while it kept others. They have their own
// times. A source that has none of the topics of their time may have lost its data instead; see verdict.go.
func (m *standbyManager) deletedOnPurpose(s *migrate.Standby, cs copies) map[string]bool {
	onlyHere := topicsOf(s.OnlyHere)
	deleted := map[string]bool{}
	for _, c := range cs {
		deleted[c.Name] = onlyHere[c.Name] && c.Started.Before(s.Listed) // A later copy is of another topic.
	}
	for _, name := range m.judge(cs, func(c topicCopy) bool { return !deleted[c.Name] }).lost {
		delete(deleted, name)
	}
	return deleted
}

// topicsOf returns the names of the items that are topics.
func topicsOf(items []migrate.Item) map[string]bool {
	names := map[string]bool{}
	for _, item := range items {
		if item.Kind == "topic" {
			names[item.Name] = true
		}
	}
	return names
}

func isAboutRecords(d migrate.Difference) bool {
	return d.Kind == migrate.OfTopics || d.Kind == migrate.OfRecords
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// sortOmissions gives a list a stable order, with the topics first, because only its start may be stored.
func sortOmissions(all []migrate.Difference) []migrate.Difference {
	slices.SortFunc(all, func(a, b migrate.Difference) int {
		return cmp.Or(cmp.Compare(slices.Index(migrate.Kinds, a.Kind), slices.Index(migrate.Kinds, b.Kind)),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.Reason, b.Reason))
	})
	return slices.Compact(all)
}
