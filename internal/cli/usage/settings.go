package usage

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/exit"
)

// ShareResetKey specifies where a share group starts on a partition that it has not read.
const ShareResetKey = "share.auto.offset.reset"

// KeyAndValue reads one setting of a topic, also with blanks around the equals sign.
func KeyAndValue(flag, set string) (key, value string, err error) {
	key, value, ok := strings.Cut(set, "=")
	if !ok {
		return "", "", exit.Usagef("%s %q: want key=value", flag, set)
	}
	return strings.TrimSpace(key), strings.TrimSpace(value), nil
}

// PlainSetting converts a duration or a size in the value of a configuration key to the form that brokers take.
func PlainSetting(key, value string) (string, error) {
	age, found := strings.CutPrefix(value, "by_duration:")
	isISO := strings.ContainsAny(age, "Pp") // as in PT1H, which brokers take as it is
	if found && key == ShareResetKey && !isISO {
		d, err := phrase.ParseDuration(age)
		if err != nil {
			return "", fmt.Errorf("%s: %w", key, err)
		}
		return "by_duration:PT" + strconv.FormatFloat(d.Round(time.Millisecond).Seconds(), 'f', -1, 64) + "S", nil
	}
	if strings.HasPrefix(value, "${") { // Apache Kafka resolves it with a config provider.
		return value, nil
	}
	plain, err := phrase.ParseSetting(key, value)
	if err != nil {
		return "", fmt.Errorf("%s: %w", phrase.Typed(key), err)
	}
	return plain, nil
}

// Setting parses KEY=VALUE, and returns the value as PlainSetting does.
func Setting(flag, text string) (key, value string, err error) {
	key, value, err = KeyAndValue(flag, text)
	if err != nil {
		return "", "", err
	}
	value, err = PlainSetting(key, value)
	return key, value, err
}
