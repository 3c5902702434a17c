package evidence

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/phrase"
)

// BrokerConfigs are settings that the administrator specifies, because the scan may not read them. The values
// are in the form that DescribeConfigs returns. A value that was read takes precedence.
type BrokerConfigs map[string]string

const (
	keyCleanerEnabled = "log.cleaner.enable"
	keyLogDirs        = "log.dirs"
	keyRetention      = "retention.ms"
	keyCleanupPolicy  = "cleanup.policy"
)

// TopicConfigKeys are the keys of BrokerConfigs that apply to each topic whose settings were not read.
var TopicConfigKeys = []string{"segment.ms", "segment.bytes", keyRetention, keyCleanupPolicy}

// BrokerConfigKeys are the settings for which a diagnosis otherwise assumes a default.
var BrokerConfigKeys = slices.Concat([]string{
	"producer.id.expiration.ms",
	"producer.id.expiration.check.interval.ms",
	"transactional.id.expiration.ms",
	"transaction.remove.expired.transaction.cleanup.interval.ms",
	"offsets.retention.minutes",
	"offsets.retention.check.interval.ms",
	"log.cleaner.dedupe.buffer.size",
	keyCleanerEnabled,
	"num.recovery.threads.per.data.dir",
	keyLogDirs,
	"follower.replication.throttled.rate",
	"transactional_id_expiration_ms",
	"max_concurrent_producer_ids",
}, TopicConfigKeys)

// keyChoices has the values of the settings that are not numbers.
var keyChoices = map[string][]string{
	keyCleanerEnabled: {"true", "false"},
	keyCleanupPolicy:  {"delete", "compact", "compact,delete", "delete,compact"},
}

// ParseBrokerConfig parses KEY=VALUE. A duration or a size may have a unit, as in 4h or 128MiB.
func ParseBrokerConfig(assignment string) (BrokerConfigs, error) {
	key, text, _ := strings.Cut(assignment, "=")
	key = strings.TrimSpace(key)
	if !slices.Contains(BrokerConfigKeys, key) {
		return nil, fmt.Errorf("want KEY=VALUE with one of the keys %s", strings.Join(BrokerConfigKeys, ", "))
	}
	value, err := parseValue(key, text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	return BrokerConfigs{key: value}, nil
}

func parseValue(key, text string) (string, error) {
	items := strings.Split(text, ",")
	for i, item := range items {
		items[i] = strings.TrimSpace(item) // as Kafka does
	}
	text = strings.Join(items, ",")
	if choices := keyChoices[key]; choices != nil {
		text = strings.ToLower(text)
		if !slices.Contains(choices, text) {
			return "", errors.New("want " + strings.Join(choices, " or "))
		}
		return text, nil
	}
	if key == keyLogDirs {
		if slices.Contains(items, "") {
			return "", errors.New("want directories that are separated by commas")
		}
		return text, nil
	}
	// Redpanda's keys have underscores where Kafka's have dots.
	number, err := phrase.ParseSetting(strings.ReplaceAll(key, "_", "."), text)
	if err != nil {
		return "", err
	}
	if key == keyRetention && number == "-1" {
		return number, nil
	}
	n, err := strconv.ParseUint(strings.TrimSpace(number), 10, 64)
	if err != nil || n == 0 {
		return "", errors.New("want a positive whole number")
	}
	return strconv.FormatUint(n, 10), nil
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

// HeapsUsed has the bytes of live objects on a broker's heap, as the administrator has measured them, by broker id.
type HeapsUsed map[int32]int64

// heapUsedLeast is less than any broker uses. A smaller size lacks its unit.
const heapUsedLeast = 4 << 20

// ParseHeapUsed parses BROKER=SIZE.
func ParseHeapUsed(assignment string) (HeapsUsed, error) {
	broker, size, found := strings.Cut(assignment, "=")
	id, err := strconv.ParseUint(broker, 10, 31)
	if !found || err != nil {
		return nil, errors.New("want a broker's id and a size, such as 1=812MiB")
	}
	bytes, err := phrase.ParseSize(size)
	if err != nil {
		return nil, err
	}
	if bytes < heapUsedLeast {
		return nil, errors.New("no broker uses so little heap; add a unit, as in 1=812MiB")
	}
	return HeapsUsed{int32(id): bytes}, nil
}

// With returns the sizes of h and newer together, where those of newer take precedence. It changes neither.
func (h HeapsUsed) With(newer HeapsUsed) HeapsUsed {
	if len(newer) == 0 {
		return h
	}
	out := HeapsUsed{}
	maps.Copy(out, h)
	maps.Copy(out, newer)
	return out
}

// Assignments returns the sizes as BROKER=SIZE, rounded up to MiB, in the order of the brokers' ids.
func (h HeapsUsed) Assignments() (out []string) {
	for _, id := range slices.Sorted(maps.Keys(h)) {
		out = append(out, fmt.Sprintf("%d=%dMiB", id, (h[id]-1)>>20+1))
	}
	return out
}
