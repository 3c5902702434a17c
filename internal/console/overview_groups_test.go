package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"ottla/internal/client/query"
	"ottla/internal/protocol/backlog"
	"ottla/internal/protocol/sources"
)

func bareRequest() *request {
	c := New(Options{Bootstrap: []string{"broker"}})
	return c.newRequest(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
}

// stoppedGroup returns a group without members, which has a backlog in one topic.
func stoppedGroup(name string, abandoned bool, topic backlog.Topic) *query.GroupDetail {
	topic.Name = "t"
	return &query.GroupDetail{
		Group:   query.Group{Name: name, State: "Empty"},
		Backlog: &backlog.Report{Abandoned: abandoned, Topics: []backlog.Topic{topic}},
	}
}

// findingsOn returns the overview's findings on a group.
func findingsOn(d *query.GroupDetail) []finding {
	if !looksTroubled(d) {
		return nil
	}
	var c check
	r := bareRequest()
	r.checkLosses(d, &c, &c)
	r.checkStall(d, &c)
	return c.findings
}

func TestOverviewShowsIncidentsThatLookExempt(t *testing.T) {
	const day int64 = 86400
	near := backlog.Topic{RetentionLeftSeconds: new(day), RetentionSeconds: new(40 * day)}
	expiring := backlog.Topic{ExpiryLeftSeconds: new(day), ExpirySeconds: new(7 * day)}
	backfill := near
	backfill.KeepsUp = true
	backfill.Lost = 5
	for name, c := range map[string]struct {
		group   *query.GroupDetail
		urgency urgency
		text    string
	}{
		"a monthly job has missed its run": {stoppedGroup("g", true, near), warning, "Retention reaches"},
		"it has then lost records":         {stoppedGroup("g", true, backlog.Topic{Lost: 5}), harmless, "lost 5"},
		"a service has just died": {
			stoppedGroup("g", false, backlog.Topic{StalledSeconds: new(int64(900))}), harmless, "has no members",
		},
		"it has been dead for days":       {stoppedGroup("g", false, expiring), warning, "expire in"},
		"a backfill overtakes its reader": {stoppedGroup("g", false, backfill), harmful, "lost 5"},
		"a name only starts like a tool's": {
			stoppedGroup("console-consumer-billing", false, backlog.Topic{Lost: 5}), harmful, "lost 5",
		},
	} {
		got := findingsOn(c.group)
		if len(got) != 1 || got[0].Urgency != c.urgency || !strings.Contains(got[0].Text, c.text) {
			t.Errorf("%s: got %+v, want one finding of urgency %d with %q", name, got, c.urgency, c.text)
		}
	}
	for _, name := range []string{"console-consumer-4711", "perf-consumer-4711", "anonymous.0b9e1c52"} {
		for _, topic := range []backlog.Topic{near, expiring} {
			if got := findingsOn(stoppedGroup(name, false, topic)); len(got) > 0 {
				t.Errorf("%s has the findings %+v", name, got)
			}
		}
	}
}

// inRule returns what the group of pattern matches in the expression of a shipped alert.
func inRule(t *testing.T, alert, pattern string) string {
	t.Helper()
	rules, err := os.ReadFile("../../deploy/prometheus/ottla.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile(`alert: ` + alert + `\n +expr: .*?` + pattern).FindSubmatch(rules)
	if match == nil {
		t.Fatalf("the expression of %s does not match %s", alert, pattern)
	}
	return string(match[1])
}

func TestOverviewHasThresholdsOfAlerts(t *testing.T) {
	threshold := func(alert, pattern string) int64 {
		n, err := strconv.ParseInt(inRule(t, alert, pattern), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if minutes := threshold("OttlaGroupStalled", `> (\d+) \* 60 `); minutes*60 != attentionSeconds {
		t.Errorf("a stall needs attention after %d s, but %d minutes in the rule", attentionSeconds, minutes)
	}
	if lag := time.Duration(threshold("OttlaStandbyLags", `> (\d+)\n`)) * time.Second; lag != standbyLagMax {
		t.Errorf("a standby may be %s behind, but %s in the rule", standbyLagMax, lag)
	}
	for _, alert := range []string{"OttlaGroupDown", "OttlaGroupOffsetsExpireSoon"} {
		if names := "^(" + inRule(t, alert, `group!~"(.*?)"`) + ")$"; names != oneOffName.String() {
			t.Errorf("the groups %s are exempt, but %s in %s", oneOffName, names, alert)
		}
	}
	if share := inRule(t, "OttlaConnectionsNearLimit", `>= ([\d.]+) `); share != fmt.Sprint(sources.CrowdedShare) {
		t.Errorf("connections run out at %v of their limit, but at %s in the rule", sources.CrowdedShare, share)
	}

	const whole int64 = 1_200_000
	warnsBelow := func(what string, limit int64, warns func(left int64) bool) {
		if !warns(limit-1) || warns(limit) {
			t.Errorf("%s: the rule warns below %d, but the overview does not", what, limit)
		}
	}
	warnsOf := func(topic backlog.Topic) bool { return len(findingsOn(stoppedGroup("g", false, topic))) > 0 }
	warnsBelow("retention", whole/threshold("OttlaGroupNearRetention", `/ (\d+)\)`), func(left int64) bool {
		return warnsOf(backlog.Topic{RetentionLeftSeconds: &left, RetentionSeconds: new(whole)})
	})
	warnsBelow("expiry", whole/threshold("OttlaGroupOffsetsExpireSoon", `/ (\d+)\)`), func(left int64) bool {
		return warnsOf(backlog.Topic{ExpiryLeftSeconds: &left, ExpirySeconds: new(whole)})
	})
	warnsBelow("disk", whole*threshold("OttlaDiskFillsUp", `< (\d+) \* ottla_log_free_min`), func(free int64) bool {
		s := brokerSurvey{disks: []query.Disk{{Total: 2 * free, Free: free}}, reserves: map[int32]int64{0: whole}}
		return len(bareRequest().checkDisks(&s).findings) > 0
	})
}
