package manager

import (
	"maps"
	"regexp"
	"slices"

	"ottla/internal/protocol/migrate"
)

// This file turns the lists of the sources into the results of commands.

// selectedStandbys returns the reports, by source, of the standbys that a job's patterns concern.
func (m *standbyManager) selectedStandbys(j *job) map[string]migrate.Standby {
	reports := map[string]migrate.Standby{}
	bySource := m.copies().bySource()
	for key, source := range m.sources() {
		s, found := m.describeStandby(key, source, bySource[key])
		selects := len(j.patterns) == 0 || slices.ContainsFunc(s.Topics, j.patterns.covers) ||
			slices.ContainsFunc(bySource[key].standbys().names(), j.patterns.match)
		if found && selects {
			reports[key] = s
		}
	}
	return reports
}

// withoutStandbyPatterns returns the patterns that must match a copy. The others select a standby, which may have none.
func (m *standbyManager) withoutStandbyPatterns(ps patterns) patterns {
	for _, s := range m.storedStandbys() {
		texts := patternsOf(s.Scopes)
		if len(texts) == 0 {
			texts = []string{".*"}
		}
		ps = filter(ps, func(p *regexp.Regexp) bool { return !slices.ContainsFunc(texts, patterns{p}.covers) })
	}
	return ps
}

// reportLists adds the lists of the selected copies' sources to a job's result.
func (m *standbyManager) reportLists(j *job, cs copies) {
	standbys := m.selectedStandbys(j)
	bySource := m.copies().bySource()
	for key, part := range cs.in(migrate.Copying).bySource() {
		v := m.listOf(key, bySource[key])
		j.result.Skipped = append(j.result.Skipped, v.skipped...)
		if _, isStandby := standbys[key]; isStandby {
			continue
		}
		for _, line := range linesOf(ofKind(v.Omissions, migrate.OfOffsets)) {
			j.warnf("the committed offsets of %s are not up to date: %s", some(part.names()), line)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(standbys)) {
		j.addStandby(standbys[key])
	}
}

func ofKind(all []migrate.Difference, kind migrate.Kind) []migrate.Difference {
	return filter(all, func(d migrate.Difference) bool { return d.Kind == kind })
}

func (j *job) addStandby(s migrate.Standby) {
	j.result.Standbys = append(j.result.Standbys, s)
	for _, line := range linesOf(s.Omissions) {
		j.warnf("%s%s", migrate.Incomplete, line)
	}
}

// release ends the standbys that a job's patterns cover, also if it has had no copy to end.
func (m *Manager) release(j *job) error {
	defer signal(m.wake)
	m.write.Lock()
	defer m.write.Unlock()
	return m.standbys.changeStandbysLocked(func(_ string, s standby) standby { return s.release(j.patterns) })
}

// reportEnded adds the standbys of before that a job has ended, with their last lists. cs are the copies that it has
// ended. last is its final comparison, or nil.
func (m *standbyManager) reportEnded(j *job, before map[string]migrate.Standby, cs copies, last *comparison) {
	bySource := m.copies().bySource()
	ended := cs.standbys().bySource()
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if len(m.scopesOf(key, bySource[key])) > 0 {
			continue
		}
		s := before[key]
		s.Ended = true
		isOfSource := func(p comparedPart) bool { return p.copies[0].Source == key }
		if last != nil && slices.ContainsFunc(last.parts, isOfSource) {
			// The job has read the source since, and has copied or reported all else.
			s.OffsetsWait = nil
			lasting := filter(s.Omissions, func(d migrate.Difference) bool {
				return isAboutRecords(d) && d.Reason != notListed
			})
			accepted := filter(last.with(migrate.Blocking), func(d migrate.Difference) bool {
				return d.Kind != migrate.OfReaders && d.Kind != migrate.OfRecords
			})
			s.Omissions = shortenDifferences(slices.Concat(lasting, accepted))
		} else {
			var never []string
			for _, d := range ofKind(s.Omissions, migrate.OfTopics) {
				if d.Name != everything && !m.wasCopied(d.Name) {
					never = append(never, d.Name)
				}
			}
			j.warnAbout("these topics of the source were selected, but never copied", never)
		}
		m.setCompleteUntil(&s, ended[key])
		j.addStandby(s)
	}
}

// restrictStandbys removes all that may name a hidden topic or group.
func restrictStandbys(standbys []migrate.Standby, details string) {
	for i := range standbys {
		s := &standbys[i]
		for k, d := range s.Omissions {
			s.Omissions[k].Name = everything
			s.Omissions[k].Reason = "there is an omission of the kind " + string(d.Kind) + "; " + details
		}
		s.Topics = []string{}
		s.Omissions = slices.Compact(s.Omissions)
		s.OnlyHere = nil
		s.OffsetsAsOf = nil
	}
}
