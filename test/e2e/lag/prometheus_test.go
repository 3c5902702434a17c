//go:build e2e

package lag

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"ottla/test/harness"
)

const (
	// speed divides the durations of the rules. A takeover of ten seconds then counts as five minutes.
	speed          = 30
	scrapeInterval = time.Second
)

const prometheusConfig = `global: {scrape_interval: %[1]s, evaluation_interval: %[1]s}
rule_files: [rules.yml]
scrape_configs:
  - job_name: ottla
    static_configs:
      - targets: ["%[2]s"]
`

// ruleDuration matches a duration in a range, after "for:" or after "offset".
var ruleDuration = regexp.MustCompile(`(\[|for: |offset )(\d+)([mhd])\b`)

// fasterRules returns the rules for groups from the shipped file, with their durations divided by speed.
func fasterRules(shipped string) (string, error) {
	const start = "  - name: ottla-groups\n"
	_, rules, _ := strings.Cut(shipped, start)
	rules, _, _ = strings.Cut(rules, "  - name: ")
	// The threshold of the stalled group is the only duration that is a plain number.
	const minutes = " * 60 "
	if strings.Count(rules, minutes) != 1 {
		return "", fmt.Errorf("the rules of ottla-groups do not have one threshold in minutes:\n%s", rules)
	}
	rules = strings.Replace(rules, minutes, fmt.Sprintf(" * %d ", 60/speed), 1)
	seconds := map[string]int{"m": 60, "h": 3600, "d": 86400}
	rules = ruleDuration.ReplaceAllStringFunc(rules, func(match string) string {
		parts := ruleDuration.FindStringSubmatch(match)
		n, _ := strconv.Atoi(parts[2]) // The pattern allows only digits.
		return fmt.Sprintf("%s%ds", parts[1], n*seconds[parts[3]]/speed)
	})
	return "groups:\n" + start + rules, nil
}

func (t *trial) startPrometheus() {
	server, err := harness.Prometheus(t.Ctx)
	t.Must(err)
	shipped, err := os.ReadFile("deploy/prometheus/ottla.rules.yml")
	t.Must(err)
	rules, err := fasterRules(string(shipped))
	t.Must(err)
	var targets []string
	for _, b := range t.cluster.Brokers {
		targets = append(targets, b.HTTP)
	}
	config := fmt.Appendf(nil, prometheusConfig, scrapeInterval, strings.Join(targets, `", "`))
	t.Must(os.WriteFile(t.File("rules.yml"), []byte(rules), 0o600))
	t.Must(os.WriteFile(t.File("prometheus.yml"), config, 0o600))
	t.Must(harness.FreeAddresses(&t.prometheus))
	p := t.start("prometheus.log", server, "--config.file", t.File("prometheus.yml"),
		"--storage.tsdb.path", t.File("tsdb"), "--web.listen-address", t.prometheus)
	_, err = p.Await(t.Ctx, "Server is ready")
	t.Must(err)
}

// sample is an element of the result of a query.
type sample struct {
	Labels map[string]string `json:"metric"`
	Point  [2]json.Number    `json:"value"` // the time and the value
}

func (s sample) value() float64 {
	value, _ := s.Point[1].Float64() // The decoder has checked the number.
	return value
}

// query evaluates an expression at the current time.
func (t *trial) query(expr string) []sample {
	address := "http://" + t.prometheus + "/api/v1/query?query=" + url.QueryEscape(expr)
	request, err := http.NewRequestWithContext(t.Ctx, http.MethodGet, address, nil)
	t.Must(err)
	response, err := http.DefaultClient.Do(request)
	t.Must(err)
	var body struct {
		Error string
		Data  struct{ Result []sample }
	}
	err = errors.Join(json.NewDecoder(response.Body).Decode(&body), response.Body.Close())
	if err == nil && body.Error != "" {
		err = errors.New(body.Error)
	}
	if err != nil {
		t.Fatalf("failed to evaluate %s: %v", expr, err)
	}
	return body.Data.Result
}

// awaitSamples waits until an expression has a result, and returns it.
func (t *trial) awaitSamples(expr string) (samples []sample) {
	t.Await(expr, func() error {
		samples = t.query(expr)
		if len(samples) == 0 {
			return errors.New("the result is empty")
		}
		return nil
	})
	return samples
}

// awaitValue waits until the result of an expression is one sample with the given value.
func (t *trial) awaitValue(expr string, want int) {
	t.Await(fmt.Sprint(expr, " = ", want), func() error {
		samples := t.query(expr)
		if len(samples) != 1 || samples[0].value() != float64(want) {
			return fmt.Errorf("the result is %v", samples)
		}
		return nil
	})
}

// checkPanels checks that each query of the dashboard has a result.
func (t *trial) checkPanels() {
	text, err := os.ReadFile("deploy/grafana/groups.json")
	t.Must(err)
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	t.Must(json.Unmarshal(text, &dashboard))
	variables := strings.NewReplacer("$job", ".*", "$group", ".*", "$topic", ".*", "$__rate_interval", "1m")
	queries := 0
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			t.awaitSamples(variables.Replace(target.Expr))
			queries++
		}
	}
	if queries == 0 {
		t.Fatalf("the dashboard has no queries")
	}
	t.Logf("each of the dashboard's %d queries has a result", queries)
}
