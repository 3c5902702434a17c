package evidence

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/phrase"
)

// BrokerConfigs are broker settings that the administrator specifies, because the scan may not read them. The values
// are in the form that DescribeConfigs returns. A value that was read takes precedence.
type BrokerConfigs map[string]string

const keyCleanerEnabled = "log.cleaner.enable"

// BrokerConfigKeys are the settings for which a diagnosis otherwise assumes a default.
var BrokerConfigKeys = []string{
	"producer.id.expiration.ms",
	"transactional.id.expiration.ms",
	"offsets.retention.minutes",
	"log.cleaner.dedupe.buffer.size",
	keyCleanerEnabled,
	"transactional_id_expiration_ms",
	"max_concurrent_producer_ids",
}

// ParseBrokerConfig parses KEY=VALUE. A duration or a size may have a unit, as in 4h or 128MiB.
func ParseBrokerConfig(assignment string) (BrokerConfigs, error) {
	key, text, _ := strings.Cut(assignment, "=")
	if !slices.Contains(BrokerConfigKeys, key) {
		return nil, fmt.Errorf("want KEY=VALUE with one of the keys %s", strings.Join(BrokerConfigKeys, ", "))
	}
	if key == keyCleanerEnabled {
		if text != "true" && text != "false" {
			return nil, fmt.Errorf("%s: want true or false", key)
		}
		return BrokerConfigs{key: text}, nil
	}
	// Redpanda's keys have underscores where Kafka's have dots.
	number, err := phrase.ParseSetting(strings.ReplaceAll(key, "_", "."), text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	n, err := strconv.ParseUint(strings.TrimSpace(number), 10, 64)
	if err != nil || n == 0 {
		return nil, fmt.Errorf("%s: want a positive whole number", key)
	}
	return BrokerConfigs{key: strconv.FormatUint(n, 10)}, nil
}

// With returns the settings of c and newer together, where those of newer take precedence. It changes neither.
func (c BrokerConfigs) With(newer BrokerConfigs) BrokerConfigs {
	if len(newer) == 0 {
		return c
	}
	out := BrokerConfigs{}
	maps.Copy(out, c)
	maps.Copy(out, newer)
	return out
}

// Assignments returns the settings as KEY=VALUE, in the order of BrokerConfigKeys.
func (c BrokerConfigs) Assignments() (out []string) {
	for _, key := range BrokerConfigKeys {
		if value, has := c[key]; has {
			out = append(out, key+"="+value)
		}
	}
	return out
}
