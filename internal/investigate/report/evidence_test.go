package report

import (
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

func TestOnlyADefaultExpirationIsCalledTheDefault(t *testing.T) {
	const key = "producer.id.expiration.ms"
	unread := &evidence.Scan{Cluster: evidence.Cluster{Vendor: evidence.VendorKafka}}
	given := *unread
	given.Given.BrokerConfigs = evidence.BrokerConfigs{key: "3600000"}
	measured := past.LifeOfScan(unread).StateLife
	measured.Source = evidence.SourceSets + ": measured from the oldest listed entries"
	for want, life := range map[string]diagnose.StateLife{
		"That is the default":           past.LifeOfScan(unread).StateLife,
		"That value was given":          past.LifeOfScan(&given).StateLife,
		"the age of the listed entries": measured,
	} {
		if got := lifeText(&life); !strings.Contains(got, want) {
			t.Errorf("source %q: got %q, want it to contain %q", life.Source, got, want)
		}
	}
}
