package console

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/client/query"
	"ottla/internal/protocol/sources"
)

const applicationsShown = 20

type producersPage struct {
	Report        *sources.Report // nil if the cluster is not Ottla, or if the field Missing holds an error
	Rows          []sources.Application
	Missing       string
	Leaks         []sources.Advice // advice for each leak, with its quota commands ready to paste
	Charts        charts
	Investigation *investigation
}

var applicationColumns = columns[sources.Application]{
	"client": by(func(a sources.Application) string { return a.ClientID }),
	"user":   by(func(a sources.Application) string { return a.User }),
	"new":    by(func(a sources.Application) float64 { return a.BirthsPerSecond }),
	"living": by(func(a sources.Application) int64 { return a.Living }),
	"slowed": by(func(a sources.Application) int64 { return a.Slowed }),
}

func (r *request) producers() error {
	p := producersPage{Investigation: r.console.investigations.get(r.user)}
	report, err := r.sourcesReport()
	switch {
	case err == nil:
		p.Report = &report
		p.Leaks = r.leaksOf(&report)
		p.Rows = slices.Clone(report.Rows(false))
		p.Charts = r.producerCharts(&report)
	case query.IsDenied(err):
		p.Missing = "The clients that create producers are only shown to users with DESCRIBE on the cluster. " +
			r.howToGet(need("DESCRIBE", "cluster", ""))
	case !errors.Is(err, sources.ErrUnsupported):
		return err
	}
	if err := sortRows(r, p.Rows, "", applicationColumns); err != nil {
		return err
	}
	r.findGone(p.topics()...)
	return r.show("producers", "producers", "Producers", p)
}

// sourcesReport does not request a report that the user may not see. Each refresh would add a denial to the audit
// trail.
func (r *request) sourcesReport() (sources.Report, error) {
	if r.lacks(need("DESCRIBE", "cluster", "")) && r.cluster.KnowsSources(r.ctx) {
		return sources.Report{}, kerr.ClusterAuthorizationFailed
	}
	return r.cluster.Sources(r.ctx, applicationsShown)
}

// topics returns the names of the topics that the page links to.
func (p *producersPage) topics() (names []string) {
	for _, row := range p.Rows {
		for _, t := range row.Topics {
			names = append(names, t.Name)
		}
	}
	if i := p.Investigation; i != nil && i.Verdict != nil {
		for _, row := range i.View().Leaks.Rows {
			if row[0] != "(none)" {
				names = append(names, row[0])
			}
		}
	}
	return names
}

func (r *request) leaksOf(report *sources.Report) []sources.Advice {
	leaks := report.Advice()
	for i := range leaks {
		l := &leaks[i]
		l.Trial = r.command("%s", l.Trial)
		if l.Enforce != "" {
			l.Enforce = r.command("%s", l.Enforce)
		}
	}
	return leaks
}
