package logline

import (
	"bytes"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"
)

// Fragments of the regular expressions below.
const (
	stamp  = `\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)`
	sender = ` [\w.:-]+ (?P<from>[A-Za-z][^\s\[]*\[\d+\]|[A-Za-z][\w/-]*): ?` // syslog's host and program
	// path matches a file name as grep and findstr print it. It requires a slash or a known extension, because class
	// names contain dots too.
	path = `(?:[A-Za-z]:)?[^\s:|\[{"]*(?:[/\\][^\s:|\[{"]*|\.(?i:log|txt|out|err)(?:[._-]?\d[\d.-]*)?(?i:\.gz)?)`
)

// wrapping describes a prefix that another program adds to each log line. In the regular expression, the group
// "from" is the source of the line, and a first group without a name is a timestamp. The optional function in the
// unless field rejects false matches.
type wrapping struct {
	*regexp.Regexp
	unless func(line, text []byte) bool
	// These two fields rule out most lines before the slow regular expression runs. The field "first" is the required
	// first byte: '0' for any digit, 'a' for any letter, or 0 for anything. The field "has" lists characters of which
	// the line must contain at least one.
	first byte
	has   string
}

// mayMatch is the quick test by the fields first and has. first is the result of firstOf for the line.
func (w *wrapping) mayMatch(first byte, line []byte) bool {
	if w.first != 0 && w.first != first {
		return false
	}
	return w.has == "" || bytes.ContainsAny(line, w.has)
}

var wrappings = []wrapping{
	// container runtimes
	{regexp.MustCompile(`^(` + stamp + `) (?:stdout|stderr) [FP](?: |$)`), nil, '0', "T"},
	// journalctl -o short-iso, rsyslog
	{regexp.MustCompile(`^(` + stamp + `)` + sender), nil, '0', "T"},
	// journalctl, syslog
	{regexp.MustCompile(`^(\pL{3,5}\.? [ \d]\d \d\d:\d\d:\d\d)(?:\.\d+)?` + sender), nil, 'a', ":"},
	// journalctl -o short-full
	{
		regexp.MustCompile(`^\pL{2,4}\.? (\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)? [A-Z+-][\w:]*)` + sender),
		nil, 'a', ":",
	},
	// journalctl -o short-monotonic
	{regexp.MustCompile(`^\[ *(\d+\.\d{6})\]` + sender), nil, '[', ""},
	// journalctl -o short-unix
	{regexp.MustCompile(`^(\d{10}\.\d{6})` + sender), nil, '0', "."},
	// syslog protocol (RFC 5424)
	{
		regexp.MustCompile(`^<\d{1,3}>1 (` + stamp + `) \S+ \S+ \S+ \S+ (?:-|(?:\[[^\]]*\])+) ?(?:\x{feff})?`),
		nil, '<', "",
	},
	// BSD syslog protocol (RFC 3164)
	{
		regexp.MustCompile(`^<\d{1,3}>(\pL{3} [ \d]\d \d\d:\d\d:\d\d) [\w.:-]+ (?:[A-Za-z][^\s\[]*\[\d+\]: ?|[A-Za-z][\w/-]*: ?)?`),
		nil, '<', "",
	},
	// syslog priority
	{regexp.MustCompile(`^<\d{1,3}>`), nil, '<', ""},
	// docker logs -t, kubectl logs --timestamps
	{regexp.MustCompile(`^(` + stamp + `) `), nil, '0', "T"},
	// docker compose logs, docker service logs
	{regexp.MustCompile(`^\[?(?P<from>[\w.@/-]+)\]? *\|(?: |$)`), nil, 0, "|"},
	// kubectl logs --prefix
	{regexp.MustCompile(`^\[pod/(?P<from>[^\]\s]+)\](?: |$)`), nil, '[', ""},
	// the JVM's -Xlog
	{regexp.MustCompile(`^\[(` + stamp + `|\d+(?:\.\d+)?[mn]?s)\](?:\[[^\]]*\])*(?: GC\(\d+\))?(?: |$)`), nil, '[', ""},
	// JVM uptime, before Java 9
	{regexp.MustCompile(`^(\d+\.\d{3}): `), nil, '0', "."},
	// grep -H
	{regexp.MustCompile(`^(?P<from>` + path + `)(?:-\d+-|:|-)`), isDated, 0, `/\.`},
	// cat -n, less -N, nl, uniq -c
	{regexp.MustCompile(`^ *\d+[ \t]`), notCounted, '0', " \t"},
	// grep -n
	{regexp.MustCompile(`^\d+[:-]`), notNumbered, '0', ":-"},
}

var (
	histogramRow = regexp.MustCompile(`^\d+:[\s;,|"]+\d[\d.,']*[\s;,|"]+\d[\d.,']*[\s;,|"]+\S`)
	dateOrClock  = regexp.MustCompile(`^\d+[:-]\d`)
)

// notNumbered reports whether the number at the start of a line is a row's rank in a JVM class histogram or part of a
// timestamp, rather than a line number added by grep -n.
func notNumbered(line, text []byte) bool {
	if histogramRow.Match(line) {
		return true
	}
	if !dateOrClock.Match(line) || histogramRow.Match(text) {
		return false
	}
	_, _, _, ok := Time(text)
	return !ok
}

// openJ9Row matches a row of an OpenJ9 histogram, which has no colon after the rank.
var openJ9Row = regexp.MustCompile(`^\s*\d+\s+\d+\s+\d+\s+[^\s\d]`)

// notCounted reports whether the number at the start of a line belongs to a date or an OpenJ9 histogram row, rather
// than being added by cat -n or uniq -c.
func notCounted(line, _ []byte) bool {
	_, unclear, ok := read(line, AnyOrder)
	return ok || unclear || openJ9Row.Match(line)
}

// isDated reports whether an apparent file name is really a date, such as 14/Dec/2026:08:00:00.
func isDated(line, _ []byte) bool {
	_, _, _, ok := Time(line)
	return ok
}

// kafkaLayout matches the start of a line in Kafka's default log layout.
var kafkaLayout = regexp.MustCompile(`\[\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}\] [A-Z]{4,5} `)

// beforeMax is the number of bytes at the start of a line that are searched for kafkaLayout.
const beforeMax = 256

// firstOf classifies the first byte of a line, for comparison with wrapping.first.
func firstOf(b []byte) byte {
	switch c := b[0]; {
	case c >= '0' && c <= '9':
		return '0'
	case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= utf8.RuneSelf:
		return 'a'
	default:
		return c
	}
}

// wrappingMax is the maximum length in bytes of a prefix that another program added to a log line. It bounds the cost
// of the regular expressions.
const wrappingMax = 1 << 10

// peel removes the outermost prefix that another program, such as Docker or grep, added to a log line.
func (r *Reader) peel(b []byte, o *envelope) (text []byte, ok bool) {
	begin := bytes.TrimLeft(b, " ")
	// Skip lines that have no prefix: blank lines, indented lines (unless a number follows the spaces), and lines that
	// start with Kafka's own timestamp, such as "[2026-12-14 ".
	if len(begin) == 0 {
		return b, false
	}
	indented := begin[0] == '\t' || (len(begin) < len(b) && digits(string(begin[:1])) == 0)
	kafkaTimestamp := len(b) > 11 && b[0] == '[' && b[11] == ' '
	if indented || kafkaTimestamp {
		return b, false
	}
	first := firstOf(begin)
	head := b[:min(len(b), wrappingMax)]
	for i := range wrappings {
		w := &wrappings[i]
		if !w.mayMatch(first, head) {
			continue
		}
		m := w.FindSubmatchIndex(head)
		if m == nil || (w.unless != nil && w.unless(b, b[m[1]:])) {
			continue
		}
		from := w.SubexpIndex("from")
		if from > 0 {
			o.from = b[m[2*from]:m[2*from+1]]
		}
		hasTimestamp := len(m) > 2 && from != 1
		if hasTimestamp {
			r.clock(string(b[m[2]:m[3]]), o)
		}
		return b[m[1]:], true
	}
	text, ok = r.peelOther(b)
	if ok {
		o.from = b[:len(r.other)]
	}
	return text, ok
}

// peelOther removes a prefix that no expression matches, such as a pod name or spreadsheet columns. It learns the
// prefix from the text before a Kafka timestamp, and also removes it from later lines without one.
func (r *Reader) peelOther(b []byte) (text []byte, ok bool) {
	if r.json != nil || documentBegins(b) {
		return b, false
	}
	if m := kafkaLayout.FindIndex(b[:min(len(b), beforeMax)]); m != nil && m[0] > 0 {
		r.other = string(b[:m[0]])
	} else if r.other == "" || !bytes.HasPrefix(b, []byte(r.other)) {
		return b, false
	}
	text = b[len(r.other):]
	if strings.HasSuffix(r.other, `"`) { // a quoted CSV cell
		text = bytes.ReplaceAll(bytes.TrimSuffix(text, []byte(`"`)), []byte(`""`), []byte(`"`))
	}
	return text, true
}

// clock parses s, the timestamp in a log line's prefix, and stores it in o. The timestamp is either a date and time or
// the JVM's uptime.
func (r *Reader) clock(s string, o *envelope) {
	if at, _, _, ok := Time([]byte(s)); ok {
		o.at = at
		return
	}
	if s[0] > '9' { // a syslog date, which has no year
		if d, _, ok := parseFreeForm(s, r.mod.Year(), r.Order); ok {
			o.at = d.time()
			if o.at.After(r.mod.AddDate(0, 0, 2)) {
				o.at = o.at.AddDate(-1, 0, 0)
			}
		}
		return
	}
	if s[len(s)-1] != 's' {
		s += "s"
	}
	d, err := time.ParseDuration(s)
	if err != nil {
		return // The line keeps the time that it has.
	}
	// A duration that no process can have run for is the time since 1970.
	const uptimeMax = 20 * 365 * 24 * time.Hour
	if d > uptimeMax {
		o.at = time.Unix(0, int64(d)).UTC()
	} else {
		o.uptime = d
	}
}

var colours = regexp.MustCompile(`\x1b\[[0-9;?]*[A-Za-z]`)

// plain removes terminal colour codes and the NUL bytes at the start of a truncated log, and replaces non-breaking
// spaces.
func plain(b []byte) []byte {
	b = bytes.Trim(b, "\x00")
	for _, space := range []string{"\u00a0", "\u202f"} {
		if bytes.Contains(b, []byte(space)) {
			b = bytes.ReplaceAll(b, []byte(space), []byte(" "))
		}
	}
	if bytes.IndexByte(b, 0x1b) < 0 {
		return b
	}
	return colours.ReplaceAll(b, nil)
}
