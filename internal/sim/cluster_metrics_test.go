package sim

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	// simMetricsSetting lets scrape reach a broker.
	simMetricsSetting = "http.listener=HOST:9464"
	// simScrapeMax is how long scrape waits for a broker.
	simScrapeMax = 2 * time.Second
)

// metricSample is a line of /metrics.
type metricSample struct {
	broker int32
	labels map[string]string
	value  float64
}

// scraped has the samples of a cluster by the names of their metrics. As in Prometheus, the metric "up" is 1 for each
// broker that has responded, and 0 for the others.
type scraped map[string][]metricSample

// scrape reads /metrics of all brokers, which need simMetricsSetting. Only a frozen broker makes it wait.
func (c *simCluster) scrape() scraped {
	all := scraped{}
	for _, id := range c.ids() {
		up := metricSample{broker: id}
		if page, err := c.metricsPage(id); err == nil {
			up.value = 1
			all.add(id, page)
		}
		all["up"] = append(all["up"], up)
	}
	return all
}

func (c *simCluster) metricsPage(id int32) (string, error) {
	transport := &http.Transport{DialContext: c.dial, DisableKeepAlives: true, DisableCompression: true}
	client := http.Client{Transport: transport, Timeout: simScrapeMax}
	resp, err := client.Get("http://" + simHost(id) + ":9464/metrics")
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("broker %d responds with %s", id, resp.Status)
	}
	page, err := io.ReadAll(resp.Body)
	return string(page), err
}

// add parses a page. It omits the buckets of histograms, which are most of the lines.
func (s scraped) add(broker int32, page string) {
	for line := range strings.Lines(page) {
		name := line[:max(0, strings.IndexAny(line, "{ "))]
		if name == "" || name == "#" || strings.HasSuffix(name, "_bucket") {
			continue
		}
		labels, rest := cutLabels(line[len(name):])
		value, err := strconv.ParseFloat(strings.TrimSpace(rest), 64)
		if err != nil {
			panic("BUG: /metrics has the line " + line)
		}
		s[name] = append(s[name], metricSample{broker, labels, value})
	}
}

// cutLabels parses {name="value",...} at the start of text, if it is there.
func cutLabels(text string) (labels map[string]string, rest string) {
	if !strings.HasPrefix(text, "{") {
		return nil, text
	}
	labels = map[string]string{}
	for rest = text; rest[0] != '}'; {
		name, after, _ := strings.Cut(rest[1:], "=")
		quoted, err := strconv.QuotedPrefix(after)
		if err != nil {
			panic("BUG: malformed labels: " + text)
		}
		labels[name], _ = strconv.Unquote(quoted) // QuotedPrefix has checked it.
		rest = after[len(quoted):]
	}
	return labels, rest[1:]
}

// sum adds the samples of a metric that have the given labels, each as NAME=VALUE. found is false if there is none.
func (s scraped) sum(name string, labels ...string) (sum float64, found bool) {
	for _, x := range s[name] {
		if x.has(labels...) {
			sum, found = sum+x.value, true
		}
	}
	return sum, found
}

func (x metricSample) has(labels ...string) bool {
	for _, label := range labels {
		name, value, _ := strings.Cut(label, "=")
		if x.labels[name] != value {
			return false
		}
	}
	return true
}

func TestScrapeShowsWhichBrokersAreDown(t *testing.T) {
	simulate(t, simOptions{brokers: 3, settings: []string{simMetricsSetting}}, func(t *testing.T, c *simCluster) {
		c.kill(2)
		c.freeze(3)
		all := c.scrape()
		if up, _ := all.sum("up"); up != 1 || len(all["up"]) != 3 {
			t.Errorf("up is %v, want 1 for one broker of three", all["up"])
		}
		if n, _ := all.sum("ottla_requests_total", "api=ApiVersions"); n != 2 {
			t.Errorf("%v requests for ApiVersions, want the two of startBrokers", n)
		}
	})
}
