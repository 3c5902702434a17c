package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const whyMax = 400

// page renders the compatibility results as Markdown. The argument is the name of the data file, which the page links
// to.
func (c card) page(data string) string {
	var b strings.Builder
	sum := total(c.Subjects)
	fmt.Fprintf(&b, introduction, data, sum.passed, sum.failed, sum.leftOut)
	fmt.Fprintf(&b, "- Date of the run: %s\n", escape(c.Date))
	if c.Broker != "" {
		fmt.Fprintf(&b, "- Broker: %s\n", escape(c.Broker))
	}
	failures(&b, c.Subjects)
	all := slices.Clone(sections)
	for _, s := range c.Subjects {
		if !slices.ContainsFunc(all, func(known section) bool { return known.group == s.Group }) {
			all = append(all, section{group: s.Group, title: s.Group, table: plainTable("Name")})
		}
	}
	for _, s := range all {
		inOtherGroup := func(other *subject) bool { return other.Group != s.group }
		s.write(&b, slices.DeleteFunc(slices.Clone(c.Subjects), inOtherGroup))
	}
	b.WriteString(repeat)
	return b.String()
}

// section is the part of the compatibility report that covers one group of checks.
type section struct {
	group, title, text string
	table              func(*strings.Builder, []*subject)
}

func (s section) write(b *strings.Builder, subjects []*subject) {
	if len(subjects) == 0 {
		return
	}
	fmt.Fprintf(b, "\n## %s\n\n", s.title)
	if s.text != "" {
		fmt.Fprintf(b, "%s\n\n", s.text)
	}
	s.table(b, subjects)
}

// head writes a table header with the given columns, followed by those for the counts.
func head(b *strings.Builder, columns ...string) {
	fmt.Fprintf(b, "| %s | Passed | Failed | Left out |\n|%s---:|---:|---:|\n",
		strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
}

func row(b *strings.Builder, subjects []*subject, cells ...string) {
	for _, cell := range cells {
		fmt.Fprintf(b, "| %s ", escape(cell))
	}
	sum := total(subjects)
	fmt.Fprintf(b, "| %d | %d | %d |\n", sum.passed, sum.failed, sum.leftOut)
}

// plainTable returns a function that writes a table with one row per subject.
func plainTable(column string) func(*strings.Builder, []*subject) {
	return func(b *strings.Builder, subjects []*subject) {
		head(b, column, "Version")
		for _, s := range subjects {
			row(b, []*subject{s}, s.Name, s.Version)
		}
	}
}

// sumTable writes one row for all subjects. The data file has each of them.
func sumTable(b *strings.Builder, subjects []*subject) {
	head(b, "Setups")
	row(b, subjects, fmt.Sprint(len(subjects)))
}

// toolTable writes one row per version, because Kafka's tools are released together.
func toolTable(b *strings.Builder, subjects []*subject) {
	head(b, "Tools", "Version")
	versions, byVersion := groupBy(subjects, func(s *subject) string { return s.Version })
	for _, version := range versions {
		var names []string
		for _, s := range byVersion[version] {
			names = append(names, s.Name)
		}
		row(b, byVersion[version], strings.Join(names, ", "), version)
	}
}

// clientTable writes one row per client, and merges the client's results for both group protocols.
func clientTable(b *strings.Builder, subjects []*subject) {
	head(b, "Client", "Language", "Version", "Scenarios")
	names, byName := groupBy(subjects, func(s *subject) string {
		return strings.TrimSuffix(strings.TrimSuffix(s.Name, " (classic)"), consumerProtocol)
	})
	for _, name := range names {
		var versions []string
		for _, s := range byName[name] {
			versions = appendUnique(versions, s.Version)
		}
		row(b, byName[name], name, languages[name], strings.Join(versions, " and "),
			strings.Join(scenariosOf(byName[name]), ", "))
	}
}

// consumerProtocol is the name suffix of a client that ran with group.protocol=consumer.
const consumerProtocol = " (consumer)"

func scenariosOf(variants []*subject) (names []string) {
	for _, scenario := range scenarios {
		inScenario := func(check string) bool { return strings.HasPrefix(check, scenario.begins) }
		for _, s := range variants {
			if !slices.ContainsFunc(s.Ran, inScenario) {
				continue
			}
			name := scenario.name
			if name == "group" && strings.HasSuffix(s.Name, consumerProtocol) {
				name = "KIP-848"
			}
			names = appendUnique(names, name)
		}
	}
	return names
}

func failures(b *strings.Builder, subjects []*subject) {
	b.WriteString("\n## Failures\n\n")
	if total(subjects).failed == 0 {
		b.WriteString("No check failed.\n")
	}
	for _, s := range subjects {
		for _, f := range s.Failed {
			fmt.Fprintf(b, "- %s: %s: %s\n", escape(s.Name), escape(f.Check), escape(cut(cmp.Or(f.Why, noReason))))
		}
	}
}

const noReason = "no reason given"

// groupBy returns the keys in the order in which they first occur, and the items of each.
func groupBy[T any](items []T, key func(T) string) (keys []string, groups map[string][]T) {
	groups = map[string][]T{}
	for _, item := range items {
		k := key(item)
		if groups[k] == nil {
			keys = append(keys, k)
		}
		groups[k] = append(groups[k], item)
	}
	return keys, groups
}

func cut(s string) string {
	if len(s) <= whyMax {
		return s
	}
	return strings.ToValidUTF8(s[:whyMax], "") + " ..."
}

// escape converts arbitrary text to a single line that is safe in a Markdown table.
func escape(s string) string {
	escapes := strings.NewReplacer("|", `\|`, "<", "&lt;", ">", "&gt;", "*", `\*`, "`", "'")
	return escapes.Replace(strings.Join(strings.Fields(s), " "))
}
