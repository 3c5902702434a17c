package manager

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/protocol/migrate"
)

// storedPatternsMax limits the bytes of each list of patterns in a record, whose size is limited.
const storedPatternsMax = 2000

func lines(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(text, "\n")
}

// selectionFor returns the selection for a check or a start. What the request leaves open is that of the selected
// copies, or else of the cluster's newest copy, so that a later start does not copy what the first one has left out.
func (m *Manager) selectionFor(j *job, l *link) (s migrate.Selection, err error) {
	sources := m.sources()
	r := j.request
	rules := l.rules()
	earlier := filter(m.copies(), func(c topicCopy) bool {
		s := sources[c.Source]
		return s.ClusterID == l.source.ClusterID && sourceRulesOf(s, l.ownID).isRestore() == rules.isRestore()
	})
	selected := filter(earlier, func(c topicCopy) bool {
		return j.patterns.match(sources[c.Source].Rename.Remote(c.Name))
	})
	if !rules.continuesEarlierStarts {
		earlier = selected.active()
	} else if len(selected) > 0 {
		earlier = selected
	}
	if len(earlier) > 0 {
		newest := slices.MaxFunc(earlier, func(a, b topicCopy) int { return a.Started.Compare(b.Started) })
		s = newest.Selection
		s.Standby = s.Standby && !newest.State.Ended()
	}
	if !rules.copiesAccess { // A controller of an earlier version goes by these fields alone.
		s.NoACLs = true
		s.NoQuotas = true
	}
	if r.Standby != nil {
		s.Standby = *r.Standby
	}
	if r.ACLs != nil {
		s.NoACLs = !*r.ACLs
	}
	if r.Quotas != nil {
		s.NoQuotas = !*r.Quotas
	}
	if r.Groups != nil {
		s.Groups = strings.Join(r.Groups, "\n")
	}
	if rules.isRestore() && (!s.NoACLs || !s.NoQuotas || s.Standby) {
		return s, errors.New(l.restoreReason() + ", so it can have no standby, and its ACLs and quotas, which may be revoked, are never copied")
	}
	if len(s.Groups) > storedPatternsMax {
		return s, fmt.Errorf("the patterns of --groups are limited to %d bytes in all", storedPatternsMax)
	}
	_, err = compileFlag("--groups", lines(s.Groups))
	return s, err
}

// noteStart stores in a record how a start has selected the topic. A standby's topic also keeps the patterns that do
// not match it, so that they still select topics after the deletion of their last one here.
func noteStart(r *migrate.Record, name string, ps patterns, s migrate.Selection) {
	text := withPatterns(r.Patterns, ps)
	if !copyRulesOf(s).addsTopics || text == "" {
		text = withPatterns(r.Patterns, filter(ps, func(p *regexp.Regexp) bool { return patterns{p}.match(name) }))
	}
	r.Selection = s
	r.Patterns = text
}

// withPatterns adds patterns to a stored list. It returns "" if the list would exceed storedPatternsMax.
func withPatterns(stored string, ps patterns) string {
	all := lines(stored)
	size := len(stored)
	for _, p := range ps {
		if size <= storedPatternsMax && !slices.Contains(all, p.String()) {
			size += len(p.String()) + min(len(all), 1)
			all = append(all, p.String())
		}
	}
	if size > storedPatternsMax {
		return ""
	}
	return strings.Join(all, "\n")
}

// startPatterns returns the patterns with which the copies were started, and false if those of any are unknown.
func (cs copies) startPatterns() (all patterns, known bool) {
	seen := map[string]bool{}
	for _, c := range cs {
		if seen[c.Patterns] {
			continue
		}
		ps, err := compile(lines(c.Patterns))
		if err != nil || len(ps) == 0 {
			return nil, false
		}
		all = append(all, ps...)
		seen[c.Patterns] = true
	}
	return all, true
}

// bySelection splits copies into the sets that have the same selection.
func (cs copies) bySelection() (parts []copies) {
	for len(cs) > 0 {
		s := cs[0].Selection
		parts = append(parts, filter(cs, func(c topicCopy) bool { return c.Selection == s }))
		cs = filter(cs, func(c topicCopy) bool { return c.Selection != s })
	}
	return parts
}

// literals returns the names that the patterns stand for, or nil unless each matches only one name.
func (ps patterns) literals() (names []string) {
	for _, p := range ps {
		name, complete := p.LiteralPrefix()
		if !complete {
			return nil
		}
		names = append(names, name)
	}
	return names
}
