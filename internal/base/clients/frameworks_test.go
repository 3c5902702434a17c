package clients

import "testing"

func TestFrameworkOf(t *testing.T) {
	for name, want := range map[string]Framework{
		"shop-*-StreamThread-1-producer": Streams,
		"connector-producer-to-spark-0":  Connect,
		"User:flink":                     Flink,
		"spark-kafka-source-":            Spark,
		"sparkle-mailer":                 "",
		"producer-17":                    "",
	} {
		if got := FrameworkOf(name); got != want {
			t.Errorf("FrameworkOf(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestIsSubtask(t *testing.T) {
	for id, want := range map[string]bool{
		"producer-enrich-3-1742": true,
		"producer-enrich-3-*":    true,
		"producer-enrich-3":      false,
		"producer-mailer-*-*":    false, // the name of a pod
		"enrich-3-1742":          false,
		"producer-tx-0b9c1d52-7c1e-4f0a-9d3b-5a6e7f801234-3-7": false,
	} {
		if got := IsSubtask(id); got != want {
			t.Errorf("IsSubtask(%q) = %v", id, got)
		}
	}
}
