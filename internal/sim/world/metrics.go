package world

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	// MetricsSetting lets Scrape reach a broker.
	MetricsSetting = "http.listener=HOST:9464"
	// ScrapeMax is how long Scrape waits for a broker.
	ScrapeMax = 2 * time.Second
)

// metricSample is a line of /metrics.
type metricSample struct {
	Broker int32
	Labels map[string]string
	Value  float64
}

// Scraped has the samples of a cluster by the names of their metrics. As in Prometheus, the metric "up" is 1 for each
// broker that has responded, and 0 for the others.
type Scraped map[string][]metricSample

// Scrape reads /metrics of all brokers, which need MetricsSetting. Only a frozen broker makes it wait.
func (c *Cluster) Scrape() Scraped {
	all := Scraped{}
	for _, id := range c.IDs() {
		up := metricSample{Broker: id}
		if page, err := c.metricsPage(id); err == nil {
			up.Value = 1
			all.Add(id, page)
		}
		all["up"] = append(all["up"], up)
	}
	return all
}

func (c *Cluster) metricsPage(id int32) (string, error) {
	transport := &http.Transport{DialContext: c.Dial, DisableKeepAlives: true, DisableCompression: true}
	client := http.Client{Transport: transport, Timeout: ScrapeMax}
	resp, err := client.Get("http://" + Host(id) + ":9464/metrics")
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

// Add parses a page. It omits the buckets of histograms, which are most of the lines.
func (s Scraped) Add(broker int32, page string) {
	for line := range strings.Lines(page) {
		name := line[:max(0, strings.IndexAny(line, "{ "))]
		if name == "" || name == "#" || strings.HasSuffix(name, "_bucket") {
			continue
		}
		labels, rest := CutLabels(line[len(name):])
		value, err := strconv.ParseFloat(strings.TrimSpace(rest), 64)
		if err != nil {
			panic("BUG: /metrics has the line " + line)
		}
		s[name] = append(s[name], metricSample{Broker: broker, Labels: labels, Value: value})
	}
}

// CutLabels parses {name="value",...} at the start of text, if it is there.
func CutLabels(text string) (labels map[string]string, rest string) {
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

// Sum adds the samples of a metric that have the given labels, each as NAME=VALUE. found is false if there is none.
func (s Scraped) Sum(name string, labels ...string) (sum float64, found bool) {
	for _, x := range s[name] {
		if x.has(labels...) {
			sum += x.Value
			found = true
		}
	}
	return sum, found
}

func (x metricSample) has(labels ...string) bool {
	for _, label := range labels {
		name, value, _ := strings.Cut(label, "=")
		if x.Labels[name] != value {
			return false
		}
	}
	return true
}
