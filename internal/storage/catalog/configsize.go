package catalog

import "math"

// Configuration values need size limits, because a list of throttled replicas can have any length, and every setting is
// kept in memory and in the change log.
const (
	// valueBytesMax is the maximum length of a topic or broker configuration value. It is Kafka's limit, and below
	// stringBytesMax.
	valueBytesMax = math.MaxInt16
	// shortValueBytes is the length up to which a value does not count towards longValuesBytesMax. The limit on the
	// number of topics already bounds the total size of such values.
	shortValueBytes = 64
	// longValuesBytesMax limits the total length of all topic configuration values longer than shortValueBytes.
	longValuesBytesMax = 8 << 20
)

func checkValueLength(name, value string) error {
	if len(value) > valueBytesMax {
		return Refuse(ErrInvalidConfig, "The value of configuration %.100s has %d bytes, more than the maximum of %d.", name, len(value), valueBytesMax)
	}
	return nil
}

// longValueBytes returns how much the settings of a topic count towards longValuesBytesMax.
func longValueBytes(configs map[string]string) (total int) {
	for _, value := range configs {
		if len(value) > shortValueBytes {
			total += len(value)
		}
	}
	return total
}

// checkLongValues rejects new settings of a topic that would exceed longValuesBytesMax. Shrinking is always allowed.
func checkLongValues(s *state, current, next map[string]string) error {
	if more := longValueBytes(next) - longValueBytes(current); more > 0 && s.longValueBytes+more > longValuesBytesMax {
		return Refuse(ErrPolicyViolation, "Topic configuration values longer than %d bytes are limited to %d bytes in total across all topics.", shortValueBytes, longValuesBytesMax)
	}
	return nil
}
