package phrase

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
	// durationMax is the longest duration in days, weeks or years that is accepted. It leaves room to add it to a time.
	durationMax = 100 * year
)

// durationUnits lists the units of a duration from the largest, each with its spellings.
var durationUnits = []struct {
	length time.Duration
	names  string
}{
	{year, "y yr yrs year years"}, {7 * day, "w wk wks week weeks"}, {day, "d day days"},
	{time.Hour, "h hr hrs hour hours"}, {time.Minute, "m min mins minute minutes"},
	{time.Second, "s sec secs second seconds"}, {time.Millisecond, "ms msec millis millisecond milliseconds"},
}

var (
	durationTerm = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?([A-Za-z]+) ?`)
	isoDuration  = regexp.MustCompile(`^P(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?$`)
	months       = regexp.MustCompile(`^\d+ ?(?:M|(?i:mo|mos|mon|months?))$`)
)

// ParseDuration reads a duration that is not negative: as in Go (90m, 1.5h), with larger units (7d, 2w, 1d12h), in
// words (7 days), or as in Java (P1DT12H). A year has 365 days. Months are rejected, because their length varies and
// because 1M could also be a minute.
func ParseDuration(s string) (time.Duration, error) {
	text := strings.Join(strings.Fields(s), " ")
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		return d, nil
	}
	if months.MatchString(text) {
		return 0, fmt.Errorf("%.50q is ambiguous: write days for months, such as 30d, or minutes, such as 30m", s)
	}
	if m := isoDuration.FindStringSubmatch(strings.ToUpper(text)); m != nil {
		text = ""
		for i, unit := range []string{"w", "d", "h", "m", "s"} {
			if m[i+1] != "" {
				text += m[i+1] + unit
			}
		}
	}
	total, ok := sumTerms(text)
	switch {
	case !ok && text != "" && strings.Trim(text, "0123456789") == "":
		return 0, fmt.Errorf("%.50q has no unit: write a duration such as %.20ss, %.20[2]sm or %.20[2]sd", s, text)
	case !ok:
		return 0, fmt.Errorf("%.50q is not a duration such as 30s, 5m, 12h or 7d", s)
	case total > float64(durationMax.Milliseconds()):
		return 0, fmt.Errorf("%.50q is longer than 100 years", s)
	}
	return time.Duration(math.Round(total*1000)) * time.Microsecond, nil
}

// sumTerms adds up numbers with units, in milliseconds. The units must descend, so that 1d7d is taken for a typo.
func sumTerms(text string) (total float64, ok bool) {
	for units := durationUnits; text != ""; ok = true {
		m := durationTerm.FindStringSubmatch(text)
		if m == nil || m[2] == "M" {
			return 0, false
		}
		for len(units) > 0 && !slices.Contains(strings.Fields(units[0].names), strings.ToLower(m[2])) {
			units = units[1:]
		}
		n, err := strconv.ParseFloat(m[1], 64)
		if err != nil || len(units) == 0 {
			return 0, false
		}
		total += n * float64(units[0].length.Milliseconds())
		units = units[1:]
		text = text[len(m[0]):]
	}
	return total, ok
}
