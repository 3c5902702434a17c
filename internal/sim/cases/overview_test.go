package cases

import (
	"errors"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// TestConsoleShowsTheCluster checks that one broker's console has the figures of all, and that only the controller
// exports its judgement of the brokers.
func TestConsoleShowsTheCluster(t *testing.T) {
	world.Simulate(t, securedCluster(3, "http.listener=HOST:9464", "console=read"), func(t *testing.T, c *world.Cluster) {
		want := func(path string, patterns ...string) {
			t.Helper()
			_, page := consolePage(c, 2, "admin", path)
			text := strings.Join(strings.Fields(html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page, " "))), " ")
			for _, pattern := range patterns {
				if !regexp.MustCompile(pattern).MatchString(text) {
					t.Errorf("%s does not match %q:\n%s", path, pattern, text)
				}
			}
		}
		admin := clientOf(c, "admin")
		admin.CreateTopic("t", 3)
		world.Elapse(time.Minute)
		want("/cluster", "All volumes are served", "Volumes served 3 of 3", "Store requests per second …")
		for partition := range int32(3) {
			admin.Produce("t", partition, fixture.BatchOf(-1, -1, -1, 1, time.Now().UnixMilli()))
		}
		world.Elapse(2 * time.Second)
		want("/cluster", `(\d (controller )?fit \S* ?1 [1-9][\d.]* ms [\d.]+ 0.0 0 ){3}`, `(\d broker \d \d+ [1-9][\d.]* \w*B .*){3}`)
		if status, _ := consolePage(c, 2, "ann", "/cluster"); status != http.StatusForbidden {
			t.Errorf("a user without permissions gets status %d", status)
		}
		for _, id := range c.IDs() {
			_, page := consolePage(c, id, "admin", "/metrics")
			fit := len(regexp.MustCompile(`(?m)^ottla_cluster_broker_unfit.* 0$`).FindAllString(page, -1))
			if controls := strings.Contains(page, "\nottla_cluster_serves 1"); controls && fit != 3 || !controls && fit != 0 {
				t.Errorf("broker %d (controller: %v) exports %d fit brokers", id, controls, fit)
			}
		}

		c.OnStore(func(r world.StoreRequest) error {
			if r.Broker == 3 {
				return errors.New("connection reset")
			}
			return nil
		})
		defer c.OnStore(nil)
		world.Elapse(4 * time.Second)
		want("/cluster", "Requests of broker 3 to the store have been failing")
		want("/broker", `What to do next .*([Bb]roker 3|no owner)`)
	})
}
