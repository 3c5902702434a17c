package console

import (
	"errors"
	"fmt"

	"ottla/internal/phrase"
	"ottla/internal/query"
	"ottla/internal/sources"
)

const (
	sourcesShown = 20
	// A source seems to leak if it gets leakIDsMin producer ids and goes on at leakRateMin births a second.
	leakIDsMin, leakRateMin = 100, 1.0
)

type producersPage struct {
	Report        *sources.Report // nil: the cluster is no Ottla, or Missing says why
	Missing       string
	Leak          *leak
	Investigation *investigation
}

// leak is a source that makes producers all the time.
type leak struct {
	sources.Usage
	Command string // that slows it down
}

func (r *request) producers() error {
	p := producersPage{Investigation: r.c.investigations.look(r.user.Name)}
	switch report, err := r.cluster.Sources(r.ctx, sourcesShown); {
	case err == nil:
		p.Report, p.Leak = &report, r.leakOf(&report)
	case query.IsDenied(err):
		p.Missing = "Who makes producers is shown to users with DESCRIBE on the cluster."
	case !errors.Is(err, sources.ErrUnsupported):
		return err
	}
	return r.show("producers", "producers", "Producers", p)
}

func (r *request) leakOf(report *sources.Report) *leak {
	for _, u := range report.Top {
		if u.BirthsPerSecond < leakRateMin || u.IDs < leakIDsMin || u.Source == (sources.Source{}) {
			continue
		}
		entity := "--user " + phrase.ShellWord(u.User)
		if u.User == "ANONYMOUS" && u.ClientID != "" {
			entity = "--client-id " + phrase.ShellWord(u.ClientID)
		}
		return &leak{u, r.command("quota set %s producer_birth_rate=1", entity)}
	}
	return nil
}

func (l *leak) String() string {
	return fmt.Sprintf("%s new producers a second come from %s.", rate(l.BirthsPerSecond), l.Source)
}
