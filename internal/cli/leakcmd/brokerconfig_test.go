package leakcmd

import (
	"strings"
	"testing"

	"ottla/internal/investigate/evidence"
)

func TestBrokerConfigOverridesRecording(t *testing.T) {
	var f investigateFlags
	flag := (*brokerConfigValue)(&f.o.Given.BrokerConfigs)
	for _, text := range []string{"producer.id.expiration.ms=1h", "log.cleaner.enable=false", "producer.id.expiration.ms=4h"} {
		if err := flag.Set(text); err != nil {
			t.Fatal(err)
		}
	}
	if flag.Set("4h") == nil {
		t.Error("a value without a key was accepted")
	}
	recorded := evidence.Given{BrokerConfigs: evidence.BrokerConfigs{"producer.id.expiration.ms": "1", "offsets.retention.minutes": "60"}}
	f.give(&recorded)
	const want = "producer.id.expiration.ms=14400000 offsets.retention.minutes=60 log.cleaner.enable=false"
	if got := strings.Join(recorded.BrokerConfigs.Assignments(), " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
