package clients

import "testing"

func TestFamily(t *testing.T) {
	for in, want := range map[string]string{
		"producer-17": "producer-*", "payments-v2": "payments-v2", "": "", "sarama": "sarama", "a_0": "a_*",
		"app-550e8400-e29b-41d4-a716-446655440000": "app-*", "job-5f3a9c1b77-x2x": "job-*-x2x",
	} {
		if got := Family(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}

func TestDefaultOf(t *testing.T) {
	for id, want := range map[string]string{
		"producer-17": "Java client", "producer-*": "Java client", "consumer-billing-3": "Java client", "producer-payments-tx": "", "producer-": "", "my-producer-1": "",
		"rdkafka": "librdkafka", "rdkafka-1": "", "kgo": "franz-go (kgo)", "sarama": "sarama", "kafka-python-producer-*": "kafka-python", "aiokafka-producer-2": "aiokafka", "invoice-mailer": "", "": "",
	} {
		if got := DefaultOf(id); got != want {
			t.Errorf("%q: %q, want %q", id, got, want)
		}
	}
}

func TestConnectionAddress(t *testing.T) {
	for in, want := range map[string]string{
		"10.0.0.1:9092-10.0.0.7:5000-4": "10.0.0.7", "10.0.0.1:9092-10.0.0.7:5000-4-17": "10.0.0.7", "0:0:0:0:0:0:0:1:9092-fe80:0:0:0:0:0:0:7:5000-1": "fe80:0:0:0:0:0:0:7", "x": "", "": "", "a-b": "",
	} {
		if got := ConnectionAddress(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}
