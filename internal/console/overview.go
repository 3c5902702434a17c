package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/client/query"
	"ottla/internal/protocol/sources"
)

const (
	// checksTimeout limits the wait for the checks of the overview. It is below pageTimeout, so that the page can show
	// the results of the other checks when one hangs.
	checksTimeout = 12 * time.Second
	// findingsShown is the number of findings that the overview shows for each subject.
	findingsShown = 5
)

// urgency orders the findings of the overview.
type urgency int

const (
	harmless urgency = iota // worth knowing, but normal for some applications
	warning
	harmful
)

// Class returns the CSS class of a note.
func (u urgency) Class() string { return [...]string{"", "warn", "bad"}[u] }

// finding is something that needs attention.
type finding struct {
	Urgency       urgency
	Subject, Text string
	Link          string
}

// check is the result for one subject of the overview. It has passed only if it has neither findings nor gaps.
type check struct {
	Subject  string
	Link     string // the page with the details
	Passed   string // what a check without findings and gaps has shown; empty if it does not apply to the cluster
	findings []finding
	gaps     []string // what was not checked, and why
}

func (c *check) find(u urgency, link, text string) {
	c.findings = append(c.findings, finding{Urgency: u, Subject: c.Subject, Text: text, Link: link})
}

func (c *check) skip(reason string) { c.gaps = append(c.gaps, reason) }

// gap is a reason why subjects were not checked, or only in part.
type gap struct {
	Subjects []string
	Reason   string
}

type overviewPage struct {
	Findings []finding // the most urgent first
	Gaps     []gap
	Scope    string // what the user's permissions have kept from the checks; empty if nothing
	Passed   []*check
	Figures  []figure
	Charts   charts

	// The responses from which addFigures counts.
	cluster *query.Cluster
	brokers *brokerSurvey
	groups  *groupSurvey
}

// IsCalm reports whether all findings are harmless.
func (p *overviewPage) IsCalm() bool {
	return len(p.Findings) == 0 || p.Findings[0].Urgency == harmless
}

func newOverviewPage(checks []*check) *overviewPage {
	p := &overviewPage{}
	byUrgency := func(a, b finding) int { return int(b.Urgency - a.Urgency) }
	for _, c := range checks {
		// Sorted before the truncation, so that only the least urgent findings are omitted.
		slices.SortStableFunc(c.findings, byUrgency)
		p.Findings = append(p.Findings, c.findings[:min(len(c.findings), findingsShown)]...)
		if more := len(c.findings) - findingsShown; more > 0 {
			u := c.findings[findingsShown].Urgency
			p.Findings = append(p.Findings, finding{u, c.Subject, "And " + number(more) + " more.", c.Link})
		}
		for _, reason := range c.gaps {
			p.addGap(c.Subject, reason)
		}
		if len(c.findings)+len(c.gaps) == 0 && c.Passed != "" {
			p.Passed = append(p.Passed, c)
		}
	}
	slices.SortStableFunc(p.Findings, byUrgency)
	return p
}

// addGap lists each reason once, with all of its subjects.
func (p *overviewPage) addGap(subject, reason string) {
	i := slices.IndexFunc(p.Gaps, func(g gap) bool { return g.Reason == reason })
	if i < 0 {
		i = len(p.Gaps)
		p.Gaps = append(p.Gaps, gap{Reason: reason})
	}
	p.Gaps[i].Subjects = append(p.Gaps[i].Subjects, subject)
}

// separateScope moves the gaps that only reflect the user's permissions to Scope. They are the same on each visit, and
// would teach the user to overlook a failed check. denial is the reason of a user without DESCRIBE on the cluster.
func (p *overviewPage) separateScope(denial string) {
	remove := func(reason string) bool {
		before := len(p.Gaps)
		p.Gaps = slices.DeleteFunc(p.Gaps, func(g gap) bool { return g.Reason == reason })
		return len(p.Gaps) < before
	}
	if remove(onlyVisible) {
		p.Scope = onlyVisible + " "
	}
	if remove(denial) {
		p.Scope += "You need DESCRIBE on the cluster to check brokers, disks, leaks and the standby."
	}
}

// firstPage shows the overview, or the first steps if the cluster is empty. In 0.7 it showed the producers, so the
// sorted links of that table, and the refreshes of tabs that are still open, lead there.
func (r *request) firstPage() error {
	if r.isRefresh() {
		return r.producers()
	}
	if r.get("sort") != "" {
		http.Redirect(r.writer, r.Request, r.link("/producers", r.URL.Query()), http.StatusSeeOther)
		return nil
	}
	p, isNew, err := r.checkAll()
	if err != nil {
		return err
	}
	if isNew && r.isEmpty() {
		r.address = r.link("/start", nil)
		return r.start()
	}
	r.addFigures(p)
	return r.show("overview", "overview", "Overview", p)
}

func (r *request) overview() error {
	p, _, err := r.checkAll()
	if err != nil {
		return err
	}
	r.addFigures(p)
	return r.show("overview", "overview", "Overview", p)
}

// checkAll runs the checks of the overview. isNew reports whether they have found neither a problem nor a producer.
func (r *request) checkAll() (p *overviewPage, isNew bool, err error) {
	cluster, err := r.cluster.Cluster(r.ctx)
	if err != nil {
		return nil, false, err
	}
	isLimited := r.lacks(need("DESCRIBE", "cluster", ""))
	mayReadSettings := !r.lacks(need("DESCRIBE_CONFIGS", "cluster", ""))

	// The requests run concurrently. They must not use r, whose methods are not safe for that.
	ctx, cancel := context.WithTimeout(r.ctx, checksTimeout)
	defer cancel()
	var requests sync.WaitGroup
	var groups groupSurvey
	client := r.cluster
	requests.Go(func() { groups = surveyGroups(ctx, client) })
	brokers := deniedSurvey(kerr.ClusterAuthorizationFailed) // Each request would add a denial to the audit trail.
	if !isLimited {
		brokers = surveyBrokers(ctx, client, cluster, mayReadSettings)
	}
	requests.Wait()

	stalled, lost, deadlines := r.checkGroups(&groups)
	p = newOverviewPage([]*check{
		r.checkBrokers(cluster, brokers), r.checkDisks(brokers), lost, deadlines, stalled,
		r.checkLeaks(brokers), r.checkCopies(brokers),
	})
	p.separateScope(r.whyNot(kerr.ClusterAuthorizationFailed))
	p.cluster = cluster
	p.brokers = brokers
	p.groups = &groups
	isNew = len(p.Findings) == 0 && brokers.sourcesErr == nil && brokers.sources.Living == 0 &&
		brokers.sources.Incomplete() == nil && r.console.investigations.get(r.user) == nil
	return p, isNew, nil
}

// whyNot returns the reason for a gap that an error has caused. A denial is one of DESCRIBE on the cluster.
func (r *request) whyNot(err error) string {
	switch {
	case query.IsDenied(err):
		return r.howToGet(need("DESCRIBE", "cluster", ""))
	case errors.Is(err, context.DeadlineExceeded):
		return "The cluster did not respond in time."
	case errors.Is(err, sources.ErrUnsupported):
		return "Only Ottla reports leaks by itself. Run an investigation on the page Producers."
	}
	return "The check failed: " + err.Error()
}
