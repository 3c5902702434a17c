package diagnose

import (
	"strings"
	"testing"
)

func TestParseVersion(t *testing.T) {
	for given, want := range map[string]string{
		"": "", "3.6.1": "3.6.1", "v3.6": "3.6", " 3.6 ": "3.6", "3": "3", "0.11.0.3": "0.11.0.3", "2.8-SNAPSHOT": "2.8-SNAPSHOT", "3.7.x.kraft": "3.7.x.kraft", "4.9.0": "4.9.0",
		"kafka_2.13-3.6.1": "3.6.1", "2.12-2.3.0": "2.3.0",
		"5.5.1-ccs": "2.5", "6.2.0-ce": "2.8", "7.5.0-ccs": "3.5", "8.1.0-ccs": "4.1",
	} {
		if got, err := ParseVersion(given); got != want || err != nil {
			t.Errorf("%q: %q, %v, want %q", given, got, err, want)
		}
	}
	for given, want := range map[string]string{
		"abc": `"abc" is not a Kafka version; use a form such as 3.6`, "3,6": "use a form such as 3.6", "latest": "use a form such as 3.6", "-1": "use a form such as 3.6", "3.6 or so": "use a form such as 3.6",
		"7.5.0": "specify 3.5, the Kafka version that it contains", "6.2": "specify 2.8,", "2.13": "there is no Kafka 2.13", "3.10": "there is no Kafka 3.10", "9.1": "there is no Kafka 9.1", "0": "no Kafka 0",
	} {
		if got, err := ParseVersion(given); got != "" || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %q, %v, want %q", given, got, err, want)
		}
	}
}
