package evidence

import (
	"slices"
	"testing"
)

func TestParseBrokerConfig(t *testing.T) {
	for text, want := range map[string]string{
		"producer.id.expiration.ms=4h":         "producer.id.expiration.ms=14400000",
		"transactional.id.expiration.ms=60000": "transactional.id.expiration.ms=60000",
		"offsets.retention.minutes=2d":         "offsets.retention.minutes=2880",
		"log.cleaner.dedupe.buffer.size=16MiB": "log.cleaner.dedupe.buffer.size=16777216",
		"log.cleaner.enable=false":             "log.cleaner.enable=false",
		"transactional_id_expiration_ms=1h":    "transactional_id_expiration_ms=3600000",
		"segment.ms=1h":                        "segment.ms=3600000",
		"retention.ms=forever":                 "retention.ms=-1",
		"cleanup.policy=compact,delete":        "cleanup.policy=compact,delete",
		"log.dirs=/a,/b":                       "log.dirs=/a,/b",
		"max_concurrent_producer_ids=1000":     "max_concurrent_producer_ids=1000",
	} {
		if got, err := ParseBrokerConfig(text); err != nil || !slices.Equal(got.Assignments(), []string{want}) {
			t.Errorf("%s: got %v, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "4h", "num.partitions=1", "producer.id.expiration.ms", "producer.id.expiration.ms=0",
		"producer.id.expiration.ms=-1", "producer.id.expiration.ms=soon", "offsets.retention.minutes=forever",
		"log.cleaner.enable=no", "segment.ms=-1", "cleanup.policy=keep", "log.dirs=", "log.dirs=/a,",
	} {
		if got, err := ParseBrokerConfig(text); err == nil {
			t.Errorf("%q was accepted as %v", text, got)
		}
	}
}
