// Package report generates the pages and charts of the benchmark from its results. It must not know how anything is
// measured.
package report

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"ottla/bench/results"
)

//go:embed *.tmpl
var templates embed.FS

// Layout specifies what the pages show.
type Layout struct {
	// Sections gives the order and the texts of the tables. Sections that only the results have come last.
	Sections []results.Section
	Summary  []Line
	// Leak selects the load for the first row of the summary's table. It needs no metric, and may be zero.
	Leak Line
	// Shows selects the samples for the pages. Nil selects all.
	Shows func(results.Sample) bool
}

// Report is the data of the templates.
type Report struct {
	Summary Summary
	Tables  []*Table
	Sources []*Source // in the order of their first table
	Unused  []string  // the files from which no table comes
}

// Source is a run from which tables come.
type Source struct {
	*results.Run
	File string // the base name
}

// Day returns the date on which the run began.
func (s *Source) Day() string {
	day, _, _ := strings.Cut(s.Began, "T")
	return day
}

// Read reads the files of some runs. Each table is taken whole from the newest run that has it.
func Read(files []string, layout Layout) (*Report, error) {
	var runs []*Source
	for _, file := range files {
		run, err := results.Read(file)
		if err != nil {
			return nil, err
		}
		if layout.Shows != nil {
			run.Samples = slices.DeleteFunc(run.Samples, func(s results.Sample) bool { return !layout.Shows(s) })
		}
		runs = append(runs, &Source{Run: run, File: filepath.Base(file)})
	}
	if len(runs) == 0 {
		return nil, errors.New("there are no results to make the page from")
	}
	newestFirst := slices.SortedStableFunc(slices.Values(runs), func(a, b *Source) int { return cmp.Compare(b.Began, a.Began) })
	r, sections := &Report{}, slices.Clone(layout.Sections)
	for _, run := range newestFirst {
		sections = append(sections, run.Sections...)
	}
	for _, s := range sections {
		if !r.Has(s.Name) {
			r.addTable(s, newestFirst)
		}
	}
	for i, run := range runs {
		if !slices.Contains(r.Sources, run) {
			r.Unused = append(r.Unused, files[i])
		}
	}
	r.Summary = summaryOf(layout.Summary, r.Tables)
	r.Summary.leak = leakRow(layout.Leak, r.Tables)
	return r, nil
}

// addTable adds the table of a section from the first of the runs that has measured it.
func (r *Report) addTable(s results.Section, runs []*Source) {
	for _, run := range runs {
		t := tableOf(s, run.Run)
		if len(t.samples) == 0 {
			continue
		}
		r.Tables = append(r.Tables, t)
		if !slices.Contains(r.Sources, run) {
			r.Sources = append(r.Sources, run)
		}
		return
	}
}

// Has reports whether there is a table for a section.
func (r *Report) Has(section string) bool {
	return slices.ContainsFunc(r.Tables, func(t *Table) bool { return t.Name == section })
}

// Files returns the contents of the page that explains the results, of the page with all tables, and of the charts, by path.
func (r *Report) Files(page string) (map[string][]byte, error) {
	dir := filepath.Dir(page)
	files := map[string][]byte{filepath.Join(dir, "pictures", "compared.svg"): r.Summary.chart()}
	for _, t := range r.Tables {
		if svg := picture(t); svg != nil {
			files[filepath.Join(dir, "pictures", "storm.svg")] = svg
		}
	}
	parsed := template.Must(template.New("").Funcs(template.FuncMap{"join": strings.Join}).ParseFS(templates, "*.tmpl"))
	tables := filepath.Join(dir, "reference", "benchmark-tables.md")
	for path, name := range map[string]string{page: "summary.tmpl", tables: "tables.tmpl"} {
		var text strings.Builder
		if err := parsed.ExecuteTemplate(&text, name, r); err != nil {
			return nil, err
		}
		files[path] = []byte(strings.TrimSpace(text.String()) + "\n")
	}
	return files, nil
}

// The lines between which a handwritten page has the table of the summary.
const (
	tableStart = "<!-- go run ./bench --render generates this table. -->\n"
	tableEnd   = "<!-- End of the generated table. -->\n"
)

// WithSummary returns a handwritten page with the current table of the summary.
func (r *Report) WithSummary(page string) ([]byte, error) {
	text, err := os.ReadFile(page)
	if err != nil {
		return nil, err
	}
	head, rest, _ := strings.Cut(string(text), tableStart)
	_, tail, found := strings.Cut(rest, tableEnd)
	if !found {
		return nil, fmt.Errorf("%s lacks the line %q or %q", page, tableStart, tableEnd)
	}
	return []byte(head + tableStart + "\n" + r.Summary.Table() + "\n" + tableEnd + tail), nil
}
