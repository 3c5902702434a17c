package fleet

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/report"
)

// namesMax is the number of a group's clusters that a terminal names.
const namesMax = 10

// A group is several clusters that failed in the same way, or any single cluster.
type group []*Row

// groupsOf puts equal failures together, at the place of the first of them.
func groupsOf(rows []Row) (groups []group) {
	places := map[[3]string]int{}
	for i := range rows {
		row := &rows[i]
		if !row.onlyFailed() {
			groups = append(groups, group{row})
			continue
		}
		key := [3]string{string(row.Level), row.changeWords(), row.commonReason()}
		if _, seen := places[key]; !seen {
			places[key] = len(groups)
			groups = append(groups, nil)
		}
		groups[places[key]] = append(groups[places[key]], row)
	}
	return groups
}

// onlyFailed reports whether a row has no verdict, and no figure or warning that a group would hide.
func (r *Row) onlyFailed() bool {
	hasFindings := r.leaks() || r.Restart != nil || r.BirthsPerSecond > 0
	return (r.Level == Unreachable || r.Level == diagnose.Inconclusive) && !hasFindings
}

// addressPattern matches HOST:PORT, and the two ends of a connection, with the colon that may follow.
var addressPattern = regexp.MustCompile(`\S+:\d+(: | |$)`)

// commonReason returns why a cluster failed, without its addresses.
func (r *Row) commonReason() string {
	switch collect.Failure(r.Cause) {
	case collect.FailureRefused, collect.FailureTimeout, collect.FailureDNS, collect.FailureAdvertised,
		collect.FailureOpenFiles:
		return r.Cause.before("")
	}
	if r.Level != Unreachable {
		return r.Cause.before(r.Why)
	}
	var reasons []string // of the bootstrap addresses
	for reason := range strings.SplitSeq(addressPattern.ReplaceAllString(r.Why, ""), "; ") {
		if !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	return r.Cause.before(strings.Join(reasons, "; "))
}

// line returns the group as one row of a table.
func (g group) line() line {
	first := g[0].line()
	if len(g) == 1 {
		return first
	}
	return line{
		Cluster: g.size() + ": " + g.names(len(g)),
		Level:   first.Level,
		Change:  first.Change,
		Why:     report.Clean(g[0].commonReason()),
		Class:   first.Class,
	}
}

func (g group) size() string { return phrase.Plural(float64(len(g)), "cluster", "clusters") }

// names lists up to limit clusters with their labels.
func (g group) names(limit int) string {
	var names []string
	for _, row := range g[:min(len(g), limit)] {
		name := row.Name
		if len(row.Labels) > 0 {
			name += " (" + labelWords(row.Labels) + ")"
		}
		names = append(names, report.Clean(name))
	}
	if len(g) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(g)-limit)
	}
	return strings.Join(names, ", ")
}

// Notices returns lines on the clusters that did not respond or were not contacted, because the exit code may not
// show that there are any.
func (r *Report) Notices() (lines []string) {
	for _, g := range groupsOf(r.Rows) {
		one := "is unreachable"
		many := "are unreachable"
		switch {
		case g[0].Cause == CauseUnsetVariable:
			one = "was not contacted"
			many = "were not contacted"
		case g[0].Cause == causeAuthentication:
			one = "rejected the login"
			many = one
		case g[0].Level != Unreachable:
			continue
		}
		text := fmt.Sprintf("cluster %s %s: %s", g[0].Name, one, g[0].Why)
		if len(g) > 1 {
			text = fmt.Sprintf("cluster %s and %d more %s: %s", g[0].Name, len(g)-1, many, g[0].commonReason())
		}
		lines = append(lines, report.Clean(text))
	}
	return lines
}
