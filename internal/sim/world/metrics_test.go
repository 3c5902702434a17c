package world

import (
	"testing"
	"time"

	"ottla/internal/sim/fixture"
)

func TestScrapeShowsWhichBrokersAreDown(t *testing.T) {
	Simulate(t, Options{Brokers: 3, Settings: []string{MetricsSetting}}, func(t *testing.T, c *Cluster) {
		c.Kill(2)
		c.Freeze(3)
		all := c.Scrape()
		if up, _ := all.Sum("up"); up != 1 || len(all["up"]) != 3 {
			t.Errorf("up is %v, want 1 for one broker of three", all["up"])
		}
		if n, _ := all.Sum("ottla_requests_total", "api=ApiVersions"); n != 2 {
			t.Errorf("%v requests for ApiVersions, want the two of startBrokers", n)
		}
	})
}

// TestTopicSeriesThroughMove moves a volume whose traffic no scrape has seen to a broker with an empty disk.
func TestTopicSeriesThroughMove(t *testing.T) {
	o := Options{Brokers: 1, Settings: []string{MetricsSetting, "store.volumes=2"}}
	Simulate(t, o, func(t *testing.T, c *Cluster) {
		Elapse(5 * time.Second)
		k := c.Client()
		k.CreateTopic("t", 2)
		records := fixture.BatchOf(k.NewProducer(), 0, 0, 5, 0)
		for p := range int32(2) {
			k.Produce("t", p, records)
			k.Produce("t", p, records) // a duplicate
			k.Must(ToLeader("t", p), ReadRequest("t", p, 2))
			k.Must(ToLeader("t", p), ReadRequest("t", p, 5))
		}
		c.Start(2)
		Elapse(10 * time.Second)
		bytes := float64(2 * len(records))
		for range 2 {
			all := c.Scrape()
			for name, want := range map[string]float64{
				"bytes_in_total": bytes, "records_in_total": 10, "bytes_out_total": bytes, "records_out_total": 6,
				"size_bytes": bytes,
			} {
				samples := all["ottla_topic_"+name]
				if got, _ := all.Sum("ottla_topic_"+name, "topic=t"); got != want || len(samples) != 2 {
					t.Errorf("%s is %v, want a sum of %v from two brokers", name, samples, want)
				}
			}
		}
		k.Must(ToController(), DeleteTopicRequest("t"))
		Elapse(5 * time.Second)
		if _, found := c.Scrape().Sum("ottla_topic_bytes_in_total", "topic=t"); found {
			t.Error("a deleted topic has series")
		}
	})
}
