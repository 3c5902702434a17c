package phrase

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Kafka's configuration keys and quotas have their unit in their name. The protocol takes only plain numbers.
var (
	timeKeys = map[string]time.Duration{
		"ms": time.Millisecond, "seconds": time.Second, "minutes": time.Minute, "hours": time.Hour,
	}
	// Other keys that end in .size count members or threads.
	sizeKey = regexp.MustCompile(`\.bytes$|\.(buffer|receive|request|batch)\.size$`)
	rateKey = regexp.MustCompile(`_byte_rate$|\.bytes\.per\.second$|\.throttled\.rate$`)
	bitRate = regexp.MustCompile(`[KMGT]i?b(/s|ps)$|bit`)
	// retentionKey matches the keys for which -1 means no limit.
	retentionKey = regexp.MustCompile(`^(log\.)?(local\.)?retention\.(ms|minutes|hours|bytes)$`)
	wholeNumber  = regexp.MustCompile(`^[-+]?\d+$`)
	noLimit      = []string{"forever", "unlimited", "infinite"}
)

// timeUnit returns the unit of a key that holds a duration, and its name. The unit is 0 for any other key.
func timeUnit(key string) (unit time.Duration, name string) {
	name = key[strings.LastIndexByte(key, '.')+1:]
	unit = timeKeys[name]
	if name == "ms" {
		name = "milliseconds"
	}
	return unit, name
}

// ParseSetting converts the value of a configuration key or quota to the plain number that Kafka's protocol takes:
// retention.ms=7d gives 604800000, segment.bytes=1GiB gives 1073741824, and retention.ms=forever gives -1. A plain
// number, an empty value, and the value of a key that is neither a duration nor a size are returned unchanged.
//
// The error quotes the value, but does not name the key.
func ParseSetting(key, text string) (string, error) {
	unit, unitName := timeUnit(key)
	isRate := rateKey.MatchString(key)
	value := strings.TrimSpace(text)
	_, notFloat := strconv.ParseFloat(value, 64)
	hasUnit := unit != 0 || isRate || sizeKey.MatchString(key)
	isPlainNumber := wholeNumber.MatchString(value) || (isRate && notFloat == nil)
	switch {
	case !hasUnit, value == "", isPlainNumber:
		return text, nil
	case retentionKey.MatchString(key) && slices.Contains(noLimit, strings.ToLower(value)):
		return "-1", nil
	case isRate && bitRate.MatchString(value):
		return "", fmt.Errorf("%.50q is in bits; write bytes per second, such as 5MiB/s", text)
	case unit == 0:
		if isRate {
			value = strings.TrimSuffix(value, "/s")
		}
		n, err := ParseBytes(value)
		if err != nil {
			return "", orNoLimit(key, err)
		}
		return strconv.FormatInt(n, 10), nil
	}
	d, err := ParseDuration(value)
	switch {
	case err != nil:
		return "", orNoLimit(key, fmt.Errorf("%w; a plain number is in %s", err, unitName))
	case d%unit != 0: // Rounding would turn 30m into 0 hours.
		return "", fmt.Errorf("%.50q is not a whole number of %s", text, unitName)
	}
	return strconv.FormatInt(int64(d/unit), 10), nil
}

func orNoLimit(key string, err error) error {
	if retentionKey.MatchString(key) {
		return errors.New(err.Error() + ", and -1 means no limit")
	}
	return err
}

// Setting returns the plain number of a configuration key or quota in words: "7 days", "1 GiB", "5 MiB/s", "no limit".
// A result that is rounded starts with "about". It returns "" if there is nothing to add to the number.
func Setting(key, value string) string {
	n, err := strconv.ParseFloat(value, 64)
	unit, _ := timeUnit(key)
	isRate := rateKey.MatchString(key)
	hasUnit := unit != 0 || isRate || sizeKey.MatchString(key)
	var words string
	switch {
	case err != nil || !finite(n) || !hasUnit:
		return ""
	case n >= math.MaxInt64, n == -1 && retentionKey.MatchString(key):
		return "no limit"
	case n <= 0:
		return ""
	case unit != 0:
		words = spanOfSetting(n * unit.Seconds())
	case isRate:
		words = Bytes(n) + "/s"
	default:
		words = Bytes(n)
	}
	back, _ := ParseSetting(key, strings.ReplaceAll(words, ",", ""))
	if exact, _ := strconv.ParseFloat(back, 64); exact != n {
		return "about " + words
	}
	return words
}

// spanOfSetting is like SpanInWords, but prefers a smaller unit in which the number is whole and short: "36 hours".
func spanOfSetting(seconds float64) string {
	for _, u := range units {
		n := seconds / u.seconds
		if whole := math.Round(n); whole >= 1 && whole < 1000 && math.Abs(n-whole) < 1e-12*whole {
			return Plural(whole, u.one, u.many)
		}
	}
	return SpanInWords(seconds)
}
