package manager

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/protocol/migrate"
)

const (
	patternBytesMax = 64 << 10 // of all patterns of a request
	namesMax        = 10       // in one message
	itemsMax        = 2000     // of one kind, in one list of a response
	warningsMax     = 100      // in one response
)

// patterns select topics. An empty list selects all.
type patterns []*regexp.Regexp

func compile(texts []string) (patterns, error) { return compileFlag("--topics", texts) }

// compileFlag compiles the values of a flag, which its errors name.
func compileFlag(flag string, texts []string) (ps patterns, err error) {
	if len(strings.Join(texts, "|")) > patternBytesMax {
		return nil, fmt.Errorf("the patterns of %s are limited to %d bytes in all", flag, patternBytesMax)
	}
	for _, text := range texts {
		p, err := regexp.Compile(text)
		if err != nil {
			return nil, fmt.Errorf("%s takes regular expressions such as 'mail.*': %w", flag, err)
		}
		p.Longest()
		ps = append(ps, p)
	}
	return ps, nil
}

func (ps patterns) match(name string) bool {
	return len(ps) == 0 || slices.ContainsFunc(ps, func(p *regexp.Regexp) bool { return p.FindString(name) == name })
}

// unmatched returns the patterns that match none of the names.
func (ps patterns) unmatched(names []string) patterns {
	return filter(ps, func(p *regexp.Regexp) bool { return !slices.ContainsFunc(names, patterns{p}.match) })
}

// require fails unless each pattern matches one of the names, which subject describes.
func (ps patterns) require(names []string, subject string) error {
	if rest := ps.unmatched(names); len(rest) > 0 {
		return fmt.Errorf("no %s matches '%s'; the pattern is a regular expression for the whole name", subject, rest[0])
	}
	return nil
}

func filter[S ~[]E, E any](s S, keep func(E) bool) (kept S) {
	for i, e := range s {
		if !keep(e) {
			continue
		}
		if kept == nil { // Most calls keep all of thousands of large elements.
			kept = make(S, 0, len(s)-i)
		}
		kept = append(kept, e)
	}
	return kept
}

// some lists the first names for a message.
func some(names []string) string {
	if len(names) <= namesMax {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:namesMax], ", "), len(names)-namesMax)
}

// shorten sorts items and removes duplicates. It replaces those above itemsMax of a kind with their number.
func shorten(items []migrate.Item) (out []migrate.Item) {
	slices.SortFunc(items, func(a, b migrate.Item) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Reason, b.Reason))
	})
	for items = slices.Compact(items); len(items) > 0; {
		n := 1
		for n < len(items) && items[n].Kind == items[0].Kind {
			n++
		}
		out = append(out, items[:min(n, itemsMax)]...)
		if n > itemsMax {
			out = append(out, migrate.Item{
				Kind:   items[0].Kind,
				Name:   fmt.Sprintf("(%d more)", n-itemsMax),
				Reason: "omitted from this list",
			})
		}
		items = items[n:]
	}
	return out
}

// shortenDifferences is like shorten. The highest severity comes first.
func shortenDifferences(all []migrate.Difference) (out []migrate.Difference) {
	slices.SortFunc(all, func(a, b migrate.Difference) int {
		return cmp.Or(
			cmp.Compare(slices.Index(migrate.Severities, a.Severity), slices.Index(migrate.Severities, b.Severity)),
			cmp.Compare(slices.Index(migrate.Kinds, a.Kind), slices.Index(migrate.Kinds, b.Kind)),
			cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Reason, b.Reason),
		)
	})
	for all = slices.Compact(all); len(all) > 0; {
		n := 1
		for n < len(all) && all[n].Kind == all[0].Kind && all[n].Severity == all[0].Severity {
			n++
		}
		out = append(out, all[:min(n, itemsMax)]...)
		if n > itemsMax {
			rest := all[0]
			rest.Name = fmt.Sprintf("(%d more)", n-itemsMax)
			rest.Reason = "omitted from this list"
			out = append(out, rest)
		}
		all = all[n:]
	}
	return out
}
