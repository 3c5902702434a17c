package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"ottla/internal/client/query"
	"ottla/internal/protocol/migrate"
	"ottla/internal/protocol/overview"
)

func TestOverviewOfDisksAndStandby(t *testing.T) {
	const gib = 1 << 30
	disk := func(total, free int64) brokerSurvey {
		return brokerSurvey{disks: []query.Disk{{Total: total, Free: free}}, reserves: map[int32]int64{0: 2 * gib}}
	}
	standby := func(s migrate.Standby) brokerSurvey {
		survey := disk(100*gib, 50*gib)
		survey.standbys = []migrate.Standby{s}
		return survey
	}
	inCluster := disk(query.Unknown, query.Unknown)
	inCluster.report = &overview.Report{Level: 3}
	for want, survey := range map[string]brokerSurvey{
		"Nothing needs attention":          standby(migrate.Standby{CompleteUntil: time.Now()}),
		"Nothing needs":                    inCluster,
		"1 hour behind":                    standby(migrate.Standby{CompleteUntil: time.Now().Add(-time.Hour)}),
		"has not caught up":                standby(migrate.Standby{}),
		"The standby is incomplete":        standby(migrate.Standby{Omissions: []migrate.Difference{{}}}),
		"with 5 GiB free":                  disk(100*gib, 5*gib),
		"3 GiB free. Add disk space":       disk(6*gib, 3*gib),
		"so the broker rejects records":    disk(4*gib, gib),
		"min.bytes is unknown":             {disks: []query.Disk{{Total: 4 * gib, Free: gib}}},
		"does not report the size":         disk(query.Unknown, query.Unknown),
		"cluster did not respond in time.": *deniedSurvey(context.DeadlineExceeded),
	} {
		response := httptest.NewRecorder()
		r := New(Options{Bootstrap: []string{"broker"}}).newRequest(response, httptest.NewRequest(http.MethodGet, "/", nil))
		p := newOverviewPage([]*check{r.checkDisks(&survey), r.checkCopies(&survey)})
		if err := r.show("overview", "overview", "Overview", p); err != nil {
			t.Fatal(err)
		}
		page := response.Body.String()
		if !strings.Contains(page, want) || strings.Contains(page, "note good") != strings.HasPrefix(want, "Nothing") {
			t.Errorf("want %q in: %s", want, page)
		}
	}
}

func TestFailedCheckStandsOutFromTheScope(t *testing.T) {
	p := newOverviewPage([]*check{{Subject: "Disks", gaps: []string{"denied", "timeout", onlyVisible}}})
	p.separateScope("denied")
	if len(p.Gaps) != 1 || p.Gaps[0].Reason != "timeout" || !strings.HasPrefix(p.Scope, onlyVisible+" You need") {
		t.Errorf("%+v", p)
	}
}
