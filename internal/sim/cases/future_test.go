package cases

import (
	"strings"
	"testing"
	"time"

	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

func TestFutureRecordIsLogged(t *testing.T) {
	settings := []string{
		"log.retention.ms=600000", "log.retention.check.interval.ms=15000",
		"log.message.timestamp.after.max.ms=9223372036854775807",
	}
	world.Simulate(t, world.Options{Brokers: 2, Settings: settings}, func(t *testing.T, c *world.Cluster) {
		k, date := c.Client(), time.Now().AddDate(10, 0, 0)
		k.CreateTopic("sensors", 2)
		// The first producer only has a fast clock.
		k.Produce("sensors", 0, fixture.BatchOf(-1, -1, -1, 1, time.Now().Add(5*time.Minute).UnixMilli()))
		k.Produce("sensors", 1, fixture.BatchOf(-1, -1, -1, 1, date.UnixMilli()))
		world.Elapse(time.Minute)
		want := "partition=sensors-1 largest_timestamp=" + date.UTC().Format(time.RFC3339) + " segment_end=1"
		if lines := c.Logged("future timestamp"); len(lines) != 1 || !strings.Contains(lines[0], want) {
			t.Errorf("got %q, want one line with %q", lines, want)
		}
	})
}
