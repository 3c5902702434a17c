package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

// retentionKeys decide which records a topic keeps. Its page shows them even if they have their defaults.
var retentionKeys = []string{"cleanup.policy", "retention.ms", "retention.bytes"}

// splitSettings separates the settings that a topic's page shows at first from the other defaults.
func splitSettings(all []query.Setting) (first, rest []query.Setting) {
	for _, s := range all {
		if s.Own || s.OfBroker || slices.Contains(retentionKeys, s.Key) {
			first = append(first, s)
		} else {
			rest = append(rest, s)
		}
	}
	return first, rest
}

// retention summarizes which records a topic keeps.
type retention struct{ Limit, Detail string }

// retentionOf returns nil if the settings are unknown.
func retentionOf(settings []query.Setting) *retention {
	values := map[string]string{}
	for _, s := range settings {
		values[s.Key] = s.Value
	}
	for _, key := range retentionKeys {
		if _, found := values[key]; !found {
			return nil
		}
	}
	var limits, details []string
	if strings.Contains(values["cleanup.policy"], "delete") {
		if value := values["retention.ms"]; !strings.HasPrefix(value, "-") {
			limits = append(limits, cmp.Or(phrase.Setting("retention.ms", value), value+" ms"))
		}
		if value := values["retention.bytes"]; !strings.HasPrefix(value, "-") {
			limits = append(limits, cmp.Or(phrase.Setting("retention.bytes", value), value+" B"))
			details = append(details, "for each partition")
			if len(limits) == 2 {
				details[0] = "or " + limits[1] + " for each partition"
			}
		}
	}
	// Only the first limit is the headline, so this one applies if there is no other.
	limits = append(limits, "no limit")
	if strings.Contains(values["cleanup.policy"], "compact") {
		details = append(details, "compacted to the latest record of each key")
	}
	return &retention{limits[0], strings.Join(details, "; ")}
}

// parseSetting converts a typed duration or size to the number that the key takes.
func parseSetting(key, text string) (string, error) {
	text = strings.TrimSpace(text)
	if _, err := phrase.ParseSetting(key, "?"); text == "" && err != nil { // Only a key with a unit rejects a word.
		return "", invalid("The value of %s is empty. Enter a number, with or without a unit.", phrase.Typed(key))
	}
	value, err := phrase.ParseSetting(key, text)
	if err != nil {
		return "", invalid("The value of %s is invalid: %v.", phrase.Typed(key), err)
	}
	return value, nil
}

// newTopicSettings returns the settings in the form that creates a topic.
func (r *request) newTopicSettings() (map[string]*string, error) {
	lines, err := r.pairs("configuration")
	if err != nil {
		return nil, err
	}
	settings := map[string]*string{}
	for _, line := range lines {
		value, err := parseSetting(line[0], line[1])
		if err != nil {
			return nil, err
		}
		settings[line[0]] = &value
	}
	text := strings.TrimSpace(r.PostFormValue("retention"))
	if text == "" {
		return settings, nil
	}
	switch {
	case settings["retention.ms"] != nil:
		return nil, invalid("The retention is set twice. Clear its field, or remove retention.ms from the configuration.")
	case strings.Trim(text, "0123456789") == "": // The label does not suggest milliseconds.
		return nil, invalid("The retention %.20s has no unit. Enter a duration such as %.20[1]sd or %.20[1]sh, or forever.", text)
	}
	value, err := phrase.ParseSetting("retention.ms", text)
	if err != nil {
		return nil, invalid("The retention %.50q is invalid. Enter a duration such as 12h or 30d, or forever.", text)
	}
	settings["retention.ms"] = &value
	return settings, nil
}

// inWords returns the value of a key as a duration or a size, followed by its number. Other values are unchanged.
func inWords(key, value string) string {
	if words := phrase.Setting(key, value); words != "" {
		return words + " (" + value + ")"
	}
	return phrase.Typed(value)
}

// pairInWords is like inWords for KEY=VALUE.
func pairInWords(pair string) string {
	key, value, _ := strings.Cut(pair, "=")
	return phrase.Typed(key) + " = " + inWords(key, value)
}

func plain(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

// editable returns the value of a key for a form field: with a unit, if that converts back to the same number.
func editable(key, value string) string {
	words := phrase.Setting(key, value)
	if back, err := phrase.ParseSetting(key, words); err == nil && back == value {
		return words
	}
	return value
}
