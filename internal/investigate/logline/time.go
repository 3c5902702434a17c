package logline

import (
	"strconv"
	"strings"
	"time"
	"unicode"
)

// timeBytesMax is the number of bytes at the start of a line that are searched for a timestamp.
const timeBytesMax = 96

// Time parses the timestamp at the start of a line, in any format that log layouts or date(1) print, and returns the
// rest of the line. A time without a zone is taken as UTC. A date without a time is accepted only if nothing follows
// it. An ambiguous date is rejected.
func Time(line []byte) (at time.Time, rest []byte, zoned, ok bool) {
	d, _, ok := read(line, AnyOrder)
	if !ok {
		return at, nil, false, false
	}
	return d.time(), line[min(len(line), timeBytesMax)-len(d.rest):], d.zoned, true
}

// read is like Time, but restricts the order of day, month and year in dates such as 01/02/2026. The unclear result is
// true if the date is ambiguous.
func read(line []byte, known Order) (d *dateLine, unclear, ok bool) {
	begin := strings.TrimLeft(string(line[:min(len(line), timeBytesMax)]), " \t[#=*>\"-")
	begin = strings.TrimLeft(withoutLevel(begin), " [")
	if len(begin) < 6 || digitsIn(begin) < digitsOfDate {
		return nil, false, false
	}
	if begin[0] >= '0' && begin[0] <= '9' {
		m, found := epoch(begin)
		if !found {
			m, found = iso(begin)
		}
		if found {
			return &dateLine{moment: m}, false, true
		}
	}
	return parseFreeForm(begin, 0, known)
}

// digitsOfDate is the minimum number of digits in a date, as in "1 Dec 26".
const digitsOfDate = 3

func digitsIn(s string) (n int) {
	for i := range len(s) {
		if s[i] >= '0' && s[i] <= '9' {
			n++
		}
	}
	return n
}

// decoration lists the characters allowed around a date that is alone on its line, as in a heading or a spreadsheet
// row.
const decoration = " \t]=#*-:;,|\"'"

func onlyDecoration(s string) bool { return strings.Trim(s, decoration) == "" }

// withoutLevel removes the log level, such as INFO, that some layouts put before the timestamp.
func withoutLevel(s string) string {
	if s != "" && strings.IndexByte("TDIWEF", s[0]) >= 0 {
		for _, level := range [...]string{"TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"} {
			if rest, ok := strings.CutPrefix(s, level); ok && strings.HasPrefix(rest, " ") {
				return rest
			}
		}
	}
	return s
}

// moment holds the fields of a timestamp while it is parsed.
type moment struct {
	year, month, day, hour, minute, second, nano int

	offset int // zone offset in seconds
	zoned  bool
	rest   string
}

func (m *moment) time() time.Time {
	wall := time.Date(m.year, time.Month(m.month), m.day, m.hour, m.minute, m.second, m.nano, time.UTC)
	return wall.Add(-time.Duration(m.offset) * time.Second)
}

func (m *moment) valid() bool {
	validYear := m.year >= 1970 && m.year < 2200
	validDay := m.month >= 1 && m.month <= 12 && m.day >= 1 && m.day <= 31
	validClock := m.hour < 25 && m.minute < 60 && m.second < 61
	return validYear && validDay && validClock
}

func at(t time.Time, rest string) moment {
	t = t.UTC()
	return moment{
		year:   t.Year(),
		month:  int(t.Month()),
		day:    t.Day(),
		hour:   t.Hour(),
		minute: t.Minute(),
		second: t.Second(),
		nano:   t.Nanosecond(),
		zoned:  true,
		rest:   rest,
	}
}

// digits returns the number of leading digits in s.
func digits(s string) int {
	n := 0
	for n < len(s) && s[n] >= '0' && s[n] <= '9' {
		n++
	}
	return n
}

// epoch parses a Unix time in seconds, with an optional fraction, or in milli-, micro- or nanoseconds.
func epoch(s string) (moment, bool) {
	n := digits(s)
	// The number of digits shows the unit: a time between 2001 and 2286 has ten in seconds.
	unit := int64(0) // in nanoseconds
	switch n {
	case 10:
		unit = 1e9
	case 13:
		unit = 1e6
	case 16:
		unit = 1e3
	case 19:
		unit = 1
	}
	if unit == 0 || s[0] > '4' {
		return moment{}, false
	}
	v, err := strconv.ParseInt(s[:n], 10, 64)
	if err != nil {
		return moment{}, false
	}
	t := time.Unix(0, v*unit)
	rest := s[n:]
	switch {
	case n == 10 && fraction(rest) > 0:
		size := fraction(rest)
		t = t.Add(time.Duration(nanos(rest[1:size])))
		rest = rest[size:]
	case n == 10 && strings.TrimSpace(rest) != "":
		return moment{}, false // reject ten digits followed by text, which need not be a timestamp
	case rest != "" && strings.IndexByte(" ]\t|,:", rest[0]) < 0:
		return moment{}, false
	}
	return at(t, rest), t.Year() > 2000
}

// fraction returns the length of the fractional seconds at the start of s, including the point or comma.
func fraction(s string) int {
	if s == "" || (s[0] != '.' && s[0] != ',') {
		return 0
	}
	if n := digits(s[1:]); n > 0 {
		return 1 + n
	}
	return 0
}

// nanos converts the digits after a decimal point to nanoseconds.
func nanos(digits string) int {
	n, _ := strconv.Atoi((digits + "000000000")[:9])
	return n
}

// iso parses ISO 8601 and similar formats, with or without separators, such as 2026-12-14T08:00:00,123+01:00 and
// 20261214 080000.
func iso(s string) (m moment, ok bool) {
	m.rest = s
	var hasYear, hasMonth, hasDay, hasHour, hasMinute bool
	m.year, hasYear = m.takeDigits(4, "")
	m.month, hasMonth = m.takeDigits(2, "-/.")
	m.day, hasDay = m.takeDigits(2, "-/.")
	if !hasYear || !hasMonth || !hasDay || !m.valid() {
		return m, false
	}
	if strings.HasPrefix(m.rest, "  ") {
		m.rest = m.rest[1:]
	}
	m.hour, hasHour = m.takeDigits(2, "T _-")
	if !hasHour {
		return m, onlyDecoration(m.rest) // a date alone, as printed by date -I
	}
	separator := ""
	if m.rest != "" && strings.IndexByte(":.-", m.rest[0]) >= 0 {
		separator = m.rest[:1]
	}
	zoneFollowsHour := separator == "-" && len(m.rest) >= 4 && m.rest[3] == ':' // as in "03-05:00"
	if !zoneFollowsHour {
		m.minute, hasMinute = m.takeDigits(2, separator)
	}
	if hasMinute {
		m.takeSeconds(separator)
	}
	if h, rest := halfOf(strings.TrimLeft(m.rest, " ")); h != 0 {
		m.hour = h.hour24(m.hour)
		m.rest = rest
	}
	m.zone()
	return m, m.valid() && (hasMinute || m.zoned)
}

// takeDigits consumes a number of exactly width digits, which may follow one of the separators. If there is no such
// number, it consumes nothing.
func (m *moment) takeDigits(width int, separators string) (n int, ok bool) {
	rest := m.rest
	if rest != "" && strings.IndexByte(separators, rest[0]) >= 0 {
		rest = rest[1:]
	}
	if digits(rest) < width {
		return 0, false
	}
	n, _ = strconv.Atoi(rest[:width]) // A few digits always parse.
	m.rest = rest[width:]
	return n, true
}

// takeSeconds consumes the seconds and their fraction. Both are optional.
func (m *moment) takeSeconds(separator string) {
	if strings.HasPrefix(m.rest, separator) {
		m.second, _ = m.takeDigits(2, separator)
	}
	if n := fraction(m.rest); n > 0 {
		m.nano = nanos(m.rest[1:n])
		m.rest = m.rest[n:]
	} else if n := digits(m.rest); n == 3 { // milliseconds without a separator, as in 20261214080000123
		m.nano = nanos(m.rest[:n])
		m.rest = m.rest[n:]
	}
}

// zone parses the time zone after the time of day, if there is one.
func (m *moment) zone() {
	s := strings.TrimPrefix(m.rest, " ")
	if s == "" {
		return
	}
	if s[0] == '+' || s[0] == '-' {
		n := digits(s[1:])
		hours, _ := strconv.Atoi(s[1:min(len(s), 3)])
		minutes := 0
		end := 1 + n
		// The offset is +hhmm, +hh:mm or +hh.
		switch {
		case n == 4:
			minutes, _ = strconv.Atoi(s[3:5])
		case n == 2 && len(s) >= 6 && s[3] == ':' && digits(s[4:]) == 2:
			minutes, _ = strconv.Atoi(s[4:6])
			end = 6
		case n != 2:
			return
		}
		m.offset = (hours*60 + minutes) * 60
		m.zoned = true
		m.rest = s[end:]
		if s[0] == '-' {
			m.offset = -m.offset
		}
		return
	}
	n := 0
	for n < len(s) && s[n] >= 'A' && s[n] <= 'Z' {
		n++
	}
	if quarters, known := zones[s[:n]]; known && (n == len(s) || !unicode.IsLetter(rune(s[n]))) {
		m.offset = quarters * 15 * 60
		m.zoned = true
		m.rest = s[n:]
	}
}

// zones maps the zone abbreviations that date(1) prints to their UTC offsets, in units of 15 minutes. An ambiguous
// abbreviation follows RFC 5322 (CST), or else the most populous zone (IST).
var zones = map[string]int{
	"Z":    0,
	"UTC":  0,
	"GMT":  0,
	"UT":   0,
	"WET":  0,
	"WEST": 4,
	"BST":  4,
	"CET":  4,
	"CEST": 8,
	"MET":  4,
	"MEST": 8,
	"EET":  8,
	"EEST": 12,
	"MSK":  12,
	"SAST": 8,
	"CAT":  8,
	"EAT":  12,
	"WAT":  4,
	"IDT":  12,
	"PKT":  20,
	"IST":  22,
	"WIB":  28,
	"WITA": 32,
	"HKT":  32,
	"PST":  -32,
	"PDT":  -28,
	"MST":  -28,
	"MDT":  -24,
	"CST":  -24,
	"CDT":  -20,
	"EST":  -20,
	"EDT":  -16,
	"AST":  -16,
	"ADT":  -12,
	"NST":  -14,
	"NDT":  -10,
	"AKST": -36,
	"AKDT": -32,
	"HST":  -40,
	"HDT":  -36,
	"SST":  -44,
	"WIT":  36,
	"JST":  36,
	"KST":  36,
	"AWST": 32,
	"ACST": 38,
	"ACDT": 42,
	"AEST": 40,
	"AEDT": 44,
	"NZST": 48,
	"NZDT": 52,
}
