// Package report owns the page: tables, and the picture of the storm. It must not know how anything is measured: what it
// prints is in the results, and in page.tmpl.
package report

import (
	"cmp"
	_ "embed"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"ottla/bench/results"
)

//go:embed page.tmpl
var pageText string

// Page is what the template prints.
type Page struct {
	First    *Table   // the first table of the newest run that has it
	Sections []*Table // each from the newest run that has it
	Runs     []*results.Run
}

// Write makes the page from the files of some runs. Sections come in the given order, those that are not in it last.
func Write(page string, files, order []string) error {
	var p Page
	for _, file := range files {
		run, err := results.Read(file)
		if err != nil {
			return err
		}
		p.Runs = append(p.Runs, run)
	}
	if len(p.Runs) == 0 {
		return errors.New("there are no results to make the page from")
	}
	slices.SortStableFunc(p.Runs, func(a, b *results.Run) int { return cmp.Compare(b.Began, a.Began) })
	seen := map[string]bool{}
	for _, run := range p.Runs {
		for _, s := range run.Sections {
			t := tableOf(run, s)
			switch {
			case seen[s.Name]:
			case s.Name == order[0]:
				p.First = t
			default:
				p.Sections = append(p.Sections, t)
			}
			seen[s.Name] = true
		}
	}
	place := func(t *Table) int {
		if at := slices.Index(order, t.Name); at >= 0 {
			return at
		}
		return len(order)
	}
	slices.SortStableFunc(p.Sections, func(a, b *Table) int { return place(a) - place(b) })
	var text strings.Builder
	if err := template.Must(template.New("page").Parse(pageText)).Execute(&text, p); err != nil {
		return err
	}
	pictures := filepath.Join(filepath.Dir(page), "pictures")
	if err := os.MkdirAll(pictures, 0o755); err != nil {
		return err
	}
	for _, t := range p.Sections {
		if svg := picture(t); svg != nil {
			if err := os.WriteFile(filepath.Join(pictures, "storm.svg"), svg, 0o644); err != nil {
				return err
			}
		}
	}
	return os.WriteFile(page, []byte(strings.TrimSpace(text.String())+"\n"), 0o644)
}
