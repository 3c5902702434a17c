package cli

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/phrase"
)

var (
	isoTime = regexp.MustCompile(`(\d)T(\d)`)
	// unix matches a Unix time in seconds or in milliseconds.
	unix    = regexp.MustCompile(`^@?(?:(\d{10})|(\d{13}))$`)
	weekday = regexp.MustCompile(`^(?:MON|TUE|WED|THU|FRI|SAT|SUN)[A-Z]* `)
	// beforeSuffix matches the space before AM, PM or a time zone.
	beforeSuffix = regexp.MustCompile(` ([AP]M|Z|[+-]\d\d:?(?:\d\d)?)\b`)
	// yearLast matches a date such as 31/01/2026, in which either of the first two numbers may be the month.
	yearLast = regexp.MustCompile(`^(\d\d?)([/-])(\d\d?)[/-](\d{4})\b`)
	// yearAfterTime matches the normalized output of date(1), such as JAN 31 12:00:00 Z 2026.
	yearAfterTime = regexp.MustCompile(`^([A-Z]{3} \d\d?) ([\d:]+)(?: Z)? (\d{4})$`)
	// numberAndUnit matches text that is meant as a duration, even if its unit is unknown.
	numberAndUnit = regexp.MustCompile(`^\d+ ?[A-Za-z]+$`)
)

var (
	dateForms = []string{
		"2006-1-2", "2006/1/2", "2006.1.2", "20060102", "2.1.2006", "2 Jan 2006", "2 January 2006", "2-Jan-2006",
		"Jan 2 2006", "January 2 2006",
	}
	// time.Parse also accepts fractional seconds with these layouts.
	timeForms = []string{"", " 15:04", " 15:04:05", " 150405", " 3:04PM", " 3:04:05PM"}
	zoneForms = []string{"", "Z07:00", "Z0700", "Z07"}
)

// parseDatetime parses a date with an optional time, in many common formats. The default time zone is UTC, as in
// kafka-consumer-groups.sh. 01/02/2026 and 01-02-2026 are rejected as ambiguous, but 01.02.2026 is read as 1 February.
func parseDatetime(s string) (time.Time, error) {
	if m := unix.FindStringSubmatch(strings.TrimSpace(s)); m != nil {
		n, _ := strconv.ParseInt(m[1]+m[2], 10, 64) // cannot overflow with at most 13 digits
		if m[1] != "" {
			n *= 1000
		}
		return time.UnixMilli(n).UTC(), nil
	}
	text := normalizeDatetime(s)
	if m := yearLast.FindStringSubmatch(text); m != nil {
		first, _ := strconv.Atoi(m[1]) // Both numbers have one or two digits.
		second, _ := strconv.Atoi(m[3])
		year := m[4]
		day := first
		month := second
		switch {
		case first <= 12 && second <= 12 && first != second:
			return time.Time{}, fmt.Errorf("%q is ambiguous: write %s-%02d-%02d or %s-%02d-%02d",
				s, year, first, second, year, second, first)
		case second > 12:
			day = second
			month = first
		}
		text = fmt.Sprintf("%s-%d-%d", year, month, day) + text[len(m[0]):]
	}
	for _, date := range dateForms {
		for _, clock := range timeForms {
			for _, zone := range zoneForms {
				if t, err := time.Parse(date+clock+zone, text); err == nil {
					return t, nil
				}
			}
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time such as 2026-01-31 or 2026-01-31T12:00:00Z", s)
}

// normalizeDatetime removes the differences in spelling that the layouts do not cover.
func normalizeDatetime(s string) string {
	text := strings.Join(strings.Fields(strings.ToUpper(s)), " ") // normalizes all Unicode white space
	text = isoTime.ReplaceAllString(text, "$1 $2")
	text = strings.NewReplacer(", ", " ", "UTC", "Z", "GMT", "Z", "A.M.", "AM", "P.M.", "PM").Replace(text)
	text = weekday.ReplaceAllString(text, "")
	text = yearAfterTime.ReplaceAllString(text, "$1 $3 $2")
	return beforeSuffix.ReplaceAllString(text, "$1")
}

// parseMoment parses a time as parseDatetime does, "now", or a duration before now: 1h, -1h or "1h ago".
func parseMoment(s string, now time.Time) (time.Time, error) {
	if s == "now" {
		return now, nil
	}
	at, datetimeErr := parseDatetime(s)
	if datetimeErr == nil {
		return at, nil
	}
	length := strings.TrimSuffix(strings.TrimPrefix(s, "-"), " ago")
	ago, durationErr := phrase.ParseDuration(length)
	// "0" is a valid duration, but without a unit it could be meant as a timestamp.
	if durationErr == nil && length != "0" {
		return now.Add(-ago), nil
	}
	// Return the error for the form that the user probably meant.
	if numberAndUnit.MatchString(length) {
		return time.Time{}, durationErr
	}
	return time.Time{}, datetimeErr
}
