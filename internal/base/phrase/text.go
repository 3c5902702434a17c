package phrase

import (
	"strings"
	"time"
)

// Moment formats t as in "13:38 UTC". It adds the date and the year only if they differ from those of now.
func Moment(t, now time.Time) string {
	t = t.UTC()
	now = now.UTC()
	switch {
	case t.Year() != now.Year():
		return clock(t, "2 Jan 2006 15:04")
	case t.YearDay() != now.YearDay():
		return clock(t, "2 Jan 15:04")
	}
	return clock(t, "15:04")
}

// List joins names as a sentence does: "a, b and c".
func List(names []string) string {
	if n := len(names) - 1; n > 0 {
		return strings.Join(names[:n], ", ") + " and " + names[n]
	}
	return strings.Join(names, "")
}

// Capital returns s with its first letter in upper case. s must not start with a name from the cluster, because those
// are case-sensitive.
func Capital(s string) string {
	n := min(len(s), 1)
	return strings.ToUpper(s[:n]) + s[n:]
}
