package setup

import (
	"strings"
	"testing"

	"ottla/internal/investigate/evidence"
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

func TestVersionsThatMayLimitSnapshots(t *testing.T) {
	for version, want := range map[string]bool{
		"2.8.2": false, "3.9": false, "3.9.2": false, "4.0.2": false, "4.1": false, "4.1.2": false, "4.2.1": false,
		"4.3.0": false, "4.3.1": false, "v4.3.1-rc1": false,
		"4.0.3": true, "4.1.3": true, "4.2": true, "4.2.2": true, "4.3.x": true, "4.3.2": true, "4.3.10": true,
		"4.4.0": true, "4.9.0": true, "": true,
	} {
		if got := ReleasesOf(&evidence.Cluster{}, evidence.Given{Version: version}).MayLimitSnapshots(); got != want {
			t.Errorf("given %q: %v, want %v", version, got, want)
		}
	}
	for seen, want := range map[[2]string]bool{
		{"3.3", "3.4"}: false, {"4.1", "4.1"}: false, {"", "0.10"}: false, {"4.3.1", "4.3.1"}: false,
		{"4.1", "4.2"}: true, {"4.3", "4.3"}: true, {"4.4", ""}: true, {"3.5", ""}: true,
	} {
		c := evidence.Cluster{VersionLeast: seen[0], VersionMost: seen[1]}
		if got := ReleasesOf(&c, evidence.Given{}).MayLimitSnapshots(); got != want {
			t.Errorf("seen %q: %v, want %v", seen, got, want)
		}
	}
}
