package logline

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// dateLine is the parser state for a date whose parts may come in any order, such as "Mon Dec 14 08:00:00 AM CET 2026",
// "Mo 14. Dez 08:00:00 CET 2026", "2026年 12月 14日 月曜日 08:00:00 JST" or "12/14/2026 8:00 PM". It collects the possible
// meanings of each word. At the end, they must combine into exactly one date.
type dateLine struct {
	moment
	clock   bool
	half    half
	numbers []string  // the day, month and year numbers, in input order
	names   []meaning // the names of months and weekdays
	joint   rune      // the character after the last number; 0 if a word has followed
	slashes bool      // the numbers are separated by slashes or hyphens
	chinese bool      // the year is followed by 年
	halves  bool      // the locale uses a 12-hour clock without an AM or PM marker
	orders  Order     // the orders of day, month and year that give a valid date
}

// half is the half of the day: 'a' for AM, 'p' for PM, or 0 if unspecified.
type half byte

var halves = regexp.MustCompile(`(?i)^(?:(a\.? ?m|上午|午前|오전|πμ|π\.μ|öö|pd)|p\.? ?m|下午|午後|오후|μμ|μ\.μ|ös|md)\.?`)

// halfOf parses an AM or PM marker in any of several languages.
func halfOf(s string) (h half, rest string) {
	if len(s) < 2 {
		return 0, s
	}
	// The first two bytes rule out most ASCII text before the slow regular expression runs.
	mayBeMarker := strings.Contains("aApPmM", s[:1]) && strings.Contains("mMdD. ", s[1:2])
	if s[0] < utf8.RuneSelf && !mayBeMarker {
		return 0, s
	}
	m := halves.FindStringSubmatchIndex(s)
	if m == nil {
		return 0, s
	}
	rest = s[m[1]:]
	// the match is only the start of a longer word
	if c, _ := utf8.DecodeRuneInString(rest); unicode.IsLetter(c) || strings.ContainsRune("-_/=[", c) {
		return 0, s
	}
	if m[2] >= 0 {
		return 'a', rest
	}
	return 'p', rest
}

// hour24 converts an hour from the 12-hour clock to the 24-hour clock.
func (h half) hour24(hour int) int {
	switch {
	case h == 0 || hour > 12:
		return hour
	case h == 'a':
		return hour % 12
	}
	return hour%12 + 12
}

// parseFreeForm parses a date in a locale's format. The year parameter is the default for dates without a year; if it
// is 0, they are rejected. The known parameter restricts the order of day, month and year in dates such as 01/02/2026.
// For an ambiguous date, unclear is true and ok is false.
func parseFreeForm(s string, year int, known Order) (d *dateLine, unclear, ok bool) {
	d = &dateLine{moment: moment{rest: s}}
	for first := true; d.take(first); first = false {
	}
	// A single number is the day, as in "Dec 14 08:00:00".
	if year > 0 && len(d.numbers) == 1 {
		d.numbers = append(d.numbers, strconv.Itoa(year))
	}
	if !d.clock && !onlyDecoration(d.rest) {
		return d, false, false
	}
	dates := d.dates(known)
	if len(dates) == 0 {
		return d, false, false
	}
	d.year = dates[0].Year()
	d.month = int(dates[0].Month())
	d.day = dates[0].Day()
	d.hour = d.half.hour24(d.hour)
	// On a 12-hour clock without a marker, the hour is ambiguous too.
	unclear = len(dates) > 1 || (d.halves && d.half == 0 && d.hour <= 12)
	return d, unclear, !unclear && d.valid()
}

// fillers lists the words that are ignored between the parts of a date. Single letters are ignored too.
const fillers = " de del den gada tháng um om at kl "

// take consumes the next word, number or time of day, and reports whether it is part of a date.
func (d *dateLine) take(first bool) bool {
	s := strings.TrimLeft(d.rest, " ,.()'’")
	if s == "" {
		return false
	}
	if d.clock && (s[0] == '+' || s[0] == '-') {
		return d.takeZone(s, 0)
	}
	if h, rest := halfOf(s); h != 0 && d.half == 0 {
		if _, clock := d.takeClock(strings.TrimLeft(rest, " ")); d.clock || clock {
			d.half = h
			d.rest = rest
			return true
		}
	}
	s = strings.TrimLeft(s, "/-")
	if digits(s) > 0 {
		return d.takeNumber(s)
	}
	n := strings.IndexFunc(s, func(c rune) bool {
		return !unicode.IsLetter(c) && !unicode.IsMark(c) && c != utf8.RuneError
	})
	if n < 0 {
		n = len(s)
	}
	word := s[:n]
	rest := s[n:]
	if word == "" {
		return false
	}
	if isZone := d.takeZone(s, n); isZone {
		return true
	}
	return d.takeWord(word, rest, first)
}

// takeWord consumes a word if it can be part of a date, and reports whether it has. rest is the text after the word,
// and first is set at the start of the text.
func (d *dateLine) takeWord(word, rest string, first bool) bool {
	const weekdayBytesMax = 40
	const zoneBytesMax = 5
	m := meaningOf(word)
	known := m != 0 || utf8.RuneCountInString(word) == 1 || strings.Contains(fillers, " "+strings.ToLower(word)+" ")
	if d.complete() && (!known || len(word) == 1 || !onlyDecoration(rest)) {
		return false // The message starts here.
	}
	mayBeWeekday := first && len(word) <= weekdayBytesMax
	mayBeZone := d.clock && len(word) <= zoneBytesMax && strings.ToUpper(word) == word // before the year
	if !known && !mayBeWeekday && !mayBeZone {
		return false
	}
	if m != 0 && len(d.names) < 4 {
		d.names = append(d.names, m)
	}
	d.rest = rest
	d.joint = 0
	return true
}

// complete reports whether the date and time have been read. Only a zone or a locale's suffix may follow.
func (d *dateLine) complete() bool { return d.clock && d.hasDate() }

// hasDate reports whether three numbers have been read, or two and a name.
func (d *dateLine) hasDate() bool {
	return len(d.numbers) == 3 || (len(d.numbers) == 2 && d.named())
}

// named reports whether one of the words can only be the name of a month.
func (d *dateLine) named() bool {
	return slices.ContainsFunc(d.names, func(m meaning) bool { return m < 1<<monthsOfYear })
}

// takeNumber consumes a time of day, or one number of a date. Numbers separated only by spaces do not form a date.
func (d *dateLine) takeNumber(s string) bool {
	if !d.clock {
		if m, ok := d.takeClock(s); ok {
			d.hour = m.hour
			d.minute = m.minute
			d.second = m.second
			d.nano = m.nano
			d.rest = m.rest
			d.clock = true
			if d.named() { // The year may follow, as in "Dec 1 12:00:00 2026".
				d.joint = 0
			}
			return true
		}
	}
	n := digits(s)
	fitsDate := n <= 2 || n == 4
	if !fitsDate || d.hasDate() || d.joint == ' ' {
		return false
	}
	joint, size := utf8.DecodeRuneInString(s[n:])
	d.numbers = append(d.numbers, s[:n])
	d.joint = joint
	d.rest = s[n:]
	d.slashes = d.slashes || joint == '/' || joint == '-'
	switch {
	case strings.ContainsRune("年月日년월일", joint):
		d.chinese = d.chinese || joint == '年'
		d.rest = s[n+size:]
	case joint == ':' && n == 4: // skip the colon after the year in 14/Dec/2026:08:00:00
		d.rest = s[n+size:]
	}
	return true
}

var clocks = regexp.MustCompile(`^(\d{1,2})(?:([:時时点시])(\d\d)|\.(\d\d)\.)(?:[:分분]?(\d\d)(?:[.,](\d+))?)?[秒초]?`)

// takeClock parses a time of day such as 8:00:00, with optional seconds and fraction. It accepts dots as separators
// only after a date.
func (d *dateLine) takeClock(s string) (m moment, ok bool) {
	n := digits(s) // of the hour
	if n == 0 || n > 2 || n == len(s) {
		return m, false
	}
	maySeparate := s[n] == ':' || s[n] == '.' || s[n] >= utf8.RuneSelf
	if !maySeparate {
		return m, false
	}
	f := clocks.FindStringSubmatch(s)
	if f == nil {
		return m, false
	}
	// With dots, the text could also be a date such as 14.12.26.
	dotted := f[2] == ""
	hasSeconds := f[5] != ""
	if dotted && (len(d.numbers) < 2 || !hasSeconds) {
		return m, false
	}
	// The groups hold only digits. An empty one fails to parse, which gives the intended 0.
	m.hour, _ = strconv.Atoi(f[1])
	m.minute, _ = strconv.Atoi(f[3] + f[4])
	m.second, _ = strconv.Atoi(f[5])
	m.nano = nanos(f[6])
	m.rest = s[len(f[0]):]
	return m, digits(m.rest) == 0
}

// takeZone consumes a time zone: a name of n letters, such as CET, or an offset such as +01 if n is 0. The zone must
// come after the time of day or, as in some locales, before the whole date.
func (d *dateLine) takeZone(s string, n int) bool {
	m := moment{rest: s}
	m.zone()
	partOfWord := n > 0 && len(s)-len(m.rest) != n
	insideDate := !d.clock && len(d.numbers)+len(d.names) > 0
	if !m.zoned || partOfWord || insideDate {
		return false
	}
	// the Indonesian locale prints an empty AM or PM marker
	d.halves = d.halves || (d.clock && strings.HasPrefix(d.rest, "  "))
	d.offset = m.offset
	d.zoned = true
	d.rest = m.rest
	d.joint = 0
	if d.chinese && s[:n] == "CST" {
		d.offset = 8 * 60 * 60 // China Standard Time
	}
	return true
}

// dates returns all dates that the parsed parts may denote.
func (d *dateLine) dates(known Order) []time.Time {
	if len(d.numbers) == 3 {
		return d.numeric(known)
	}
	if len(d.numbers) != 2 {
		return nil
	}
	year := d.numbers[1]
	day := d.numbers[0]
	if len(day) == 4 {
		year, day = day, year
	}
	var all, fitting []time.Time // all candidate dates, and those that fall on a weekday named in the text
	for month := 1; month <= monthsOfYear; month++ {
		at, ok := date(year, strconv.Itoa(month), day)
		named := false
		fits := false
		isWeekday := func(m meaning) bool { return m.day(int(at.Weekday())) }
		for i, m := range d.names {
			if m.month(month) {
				others := slices.Concat(d.names[:i], d.names[i+1:])
				named = true
				fits = fits || slices.ContainsFunc(others, isWeekday)
			}
		}
		if ok && named {
			all = append(all, at)
		}
		if ok && fits {
			fitting = append(fitting, at)
		}
	}
	if len(fitting) == 1 {
		return fitting
	}
	return all
}

// Order is the set of possible orders of day, month and year in the numeric dates of a log.
type Order uint8

// The ways in which day, month and year can be arranged in a date written with numbers only. A date such as 01.02.2026,
// with dots, is always read with the day first.
const (
	monthFirst Order = 1 << iota // 12/14/2026
	dayFirst                     // 14/12/2026
	yearFirst                    // 26/12/14
	AnyOrder   = monthFirst | dayFirst | yearFirst
)

// oldest is the year in which Kafka introduced producer state. A two-digit year is rejected if it would be earlier.
const oldest = 2017

// numeric interprets the three parsed numbers as day, month and year in each allowed order, and returns the distinct
// valid dates. It also updates d.orders.
func (d *dateLine) numeric(known Order) (out []time.Time) {
	a := d.numbers[0]
	b := d.numbers[1]
	c := d.numbers[2]
	if len(a) == 4 {
		if at, ok := date(a, b, c); ok {
			out = append(out, at)
		}
		return out
	}
	// A date such as 01.02.2026 always has the day first.
	if !d.slashes {
		known = dayFirst
	}
	for order, n := range map[Order][3]string{monthFirst: {c, a, b}, dayFirst: {c, b, a}, yearFirst: {a, b, c}} {
		at, ok := date(n[0], n[1], n[2])
		yearIsLast := len(c) == 4
		tooOld := len(n[0]) == 2 && at.Year() < oldest
		if !ok || (order == yearFirst && yearIsLast) || tooOld {
			continue
		}
		d.orders |= order
		if known&order != 0 && !slices.ContainsFunc(out, at.Equal) {
			out = append(out, at)
		}
	}
	return out
}

// date builds a date from its parts, and reports whether it is valid. The year may have two digits.
func date(year, month, day string) (time.Time, bool) {
	y, _ := strconv.Atoi(year)
	m, _ := strconv.Atoi(month)
	n, _ := strconv.Atoi(day)
	if len(year) == 2 {
		y += 2000
	}
	at := time.Date(y, time.Month(m), n, 0, 0, 0, 0, time.UTC)
	exists := m >= 1 && m <= 12 && n >= 1 && at.Day() == n // time.Date turns 31 April into 1 May.
	return at, exists && len(year) != 1
}
