package deploy

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

const day = 24 * time.Hour

const alertCaseHelp = `Each alert needs two cases in prometheus/tests, each with an eval_time of at least a day:
- An incident expects the alert: in exp_alerts, or by name in a query of ALERTS or in its exp_samples.
- A healthy case has input for a series that the alert reads, and never expects the alert. It has "exp_alerts: []" for
  it, or "exp_samples: []" for a query of ALERTS that names either this alert or none.`

// alertCase is a test of promtool.
type alertCase struct {
	Inputs []struct{ Series string } `yaml:"input_series"`
	Alerts []struct {
		At       string `yaml:"eval_time"`
		Name     string `yaml:"alertname"`
		Expected []any  `yaml:"exp_alerts"`
	} `yaml:"alert_rule_test"`
	Queries []struct {
		At       string `yaml:"eval_time"`
		Expr     string
		Expected []struct{ Labels string } `yaml:"exp_samples"`
	} `yaml:"promql_expr_test"`
}

func readYAML(t *testing.T, path string, into any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(read(t, path)), into); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
}

var durationPart = regexp.MustCompile(`(\d+)([wdhm])(?:\b|\d)`)

// spansDays reports whether the case has a check after at least a day.
func (c *alertCase) spansDays() bool {
	var times []string
	for _, a := range c.Alerts {
		times = append(times, a.At)
	}
	for _, q := range c.Queries {
		times = append(times, q.At)
	}
	units := map[string]time.Duration{"w": 7 * day, "d": day, "h": time.Hour, "m": time.Minute}
	for _, at := range times {
		if largest := durationPart.FindStringSubmatch(at); largest != nil {
			n, _ := strconv.Atoi(largest[1])
			if time.Duration(n)*units[largest[2]] >= day {
				return true
			}
		}
	}
	return false
}

// expects reports whether the case has a check that the alert fires, and one that it is silent.
func (c *alertCase) expects(alert string) (fires, silent bool) {
	for _, a := range c.Alerts {
		if a.Name == alert {
			fires = fires || len(a.Expected) > 0
			silent = silent || len(a.Expected) == 0
		}
	}
	names := regexp.MustCompile(`alertname=~?"[^"]*\b` + alert + `\b`).MatchString
	for _, q := range c.Queries {
		if !strings.Contains(q.Expr, "ALERTS") {
			continue
		}
		for _, sample := range q.Expected {
			fires = fires || names(sample.Labels) || strings.Contains(q.Expr, `alertname="`+alert+`"`)
		}
		filters := strings.Contains(q.Expr, "alertname=") || strings.Contains(q.Expr, "alertname!")
		if len(q.Expected) == 0 && (names(q.Expr) || !filters) {
			silent = true
		}
	}
	return fires, silent
}

// feeds reports whether the case has input for a series that the rule reads, directly or through recording rules.
func (c *alertCase) feeds(rule string, reads map[string][]string) bool {
	names := []string{rule}
	for i := 0; i < len(names); i++ {
		for _, name := range reads[names[i]] {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	for _, input := range c.Inputs {
		name, _, _ := strings.Cut(input.Series, "{")
		if slices.Contains(names, name) {
			return true
		}
	}
	return false
}

// shippedRules returns the names of the alerts, and the series that each alert and each recording rule reads.
func shippedRules(t *testing.T) (alerts []string, reads map[string][]string) {
	reads = map[string][]string{}
	for _, path := range files(t, "prometheus/*.rules.yml") {
		var file struct {
			Groups []struct {
				Rules []struct{ Alert, Record, Expr string }
			}
		}
		readYAML(t, path, &file)
		for _, group := range file.Groups {
			for _, r := range group.Rules {
				name := r.Alert + r.Record
				reads[name] = append(reads[name], series(r.Expr)...)
				if r.Alert != "" && !slices.Contains(alerts, r.Alert) {
					alerts = append(alerts, r.Alert)
				}
			}
		}
	}
	return alerts, reads
}

func TestEveryAlertIsTested(t *testing.T) {
	var cases []alertCase
	paths := slices.Concat(files(t, "prometheus/tests/*.test.yml"), files(t, "prometheus/tests/days/*.test.yml"))
	for _, path := range paths {
		var file struct{ Tests []alertCase }
		readYAML(t, path, &file)
		cases = append(cases, file.Tests...)
	}
	cases = slices.DeleteFunc(cases, func(c alertCase) bool { return !c.spansDays() })
	alerts, reads := shippedRules(t)
	if len(alerts) == 0 {
		t.Fatal("no alert was found")
	}
	for _, alert := range alerts {
		var incident, healthy bool
		for _, c := range cases {
			fires, silent := c.expects(alert)
			incident = incident || fires
			if silent && !fires && c.feeds(alert, reads) {
				healthy = true
			}
		}
		if !incident {
			t.Errorf("%s has no incident", alert)
		}
		if !healthy {
			t.Errorf("%s has no healthy case", alert)
		}
	}
	if t.Failed() {
		t.Log(alertCaseHelp)
	}
}

// The manual translates the series of other programs into Ottla's.
func TestTranslatedSeriesExist(t *testing.T) {
	const path = "../docs/reference/other-metrics.md"
	exist := known(t)
	names := regexp.MustCompile(`\b(ottla|process)_\w+`).FindAllString(read(t, path), -1)
	if len(names) == 0 {
		t.Fatalf("%s has no series", path)
	}
	for _, name := range names {
		if !exist[name] && !isPartOfHistogram(name, exist) {
			t.Errorf("%s: there is no series %s", path, name)
		}
	}
}
