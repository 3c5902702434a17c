package history

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/internal/protocol/migrate"
)

// The operator acts only on the text that a command prints, and only that text can excuse a loss. The JSON of a status
// is audited too, because scripts rely on it, but it never adds to the operator's knowledge.

// offsetsLossMax is how much older than "complete until" docs/operate/standby.md lets the offsets of a standby be.
const offsetsLossMax = time.Minute

const (
	timePattern  = `(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d) UTC`
	lacksOffsets = "may still lack the groups' offsets"
	neverCurrent = "is not known to have caught up"
)

var (
	shellWord     = regexp.MustCompile(`'[^']*'|\S+`)
	namedLine     = regexp.MustCompile(`^(?:topics? )?([\w.-]+(?:, [\w.-]+)*)( and \d+ more)?: (.*)`)
	kindLine      = regexp.MustCompile(`^\[(\w+)\] (.*)`)
	incomplete    = regexp.MustCompile(`The standby is incomplete: see the lines with (.*) above`)
	completeUntil = regexp.MustCompile(`The copies are complete until ` + timePattern)
	copiedUntil   = regexp.MustCompile(`Apart from that, the copies have the records from before ` + timePattern)
	offsetsUntil  = regexp.MustCompile(`The groups' offsets may be as old as ` + timePattern)
	deletedUntil  = regexp.MustCompile(`The source has deleted (\S+), whose copy has .* before ` + timePattern)
)

// wordsOf splits a printed command line as a shell would, and drops the program's name.
func wordsOf(line string) []string {
	words := shellWord.FindAllString(line, -1)[1:]
	for i, word := range words {
		words[i] = strings.Trim(word, "'")
	}
	return words
}

// suggestion returns the first command that the output offers on a line of its own for one of the operations of
// `ottla migrate`, or nil.
func (r commandResult) suggestion(operations ...string) []string {
	for line := range strings.Lines(r.stdout) {
		if strings.HasPrefix(line, "  ottla migrate ") && slices.Contains(operations, wordsOf(line)[1]) {
			return wordsOf(line)
		}
	}
	return nil
}

// timeIn returns the time in the last group of a pattern, or zero if the text does not match.
func timeIn(text string, pattern *regexp.Regexp) time.Time {
	match := pattern.FindStringSubmatch(text)
	if match == nil {
		return time.Time{}
	}
	t, err := time.Parse(time.DateTime, match[len(match)-1])
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return t
}

func laterOf(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// itemsIn returns an item for each name at the start of a line. "*" stands for any name that the line does not show.
func itemsIn(kind, line string) (items []migrate.Item) {
	match := namedLine.FindStringSubmatch(line)
	if match == nil {
		return []migrate.Item{{Kind: kind, Name: "*", Reason: line}}
	}
	names := strings.Split(match[1], ", ")
	if match[2] != "" {
		names = append(names, "*")
	}
	for _, name := range names {
		items = append(items, migrate.Item{Kind: kind, Name: name, Reason: match[3]})
	}
	return items
}

// printedReport is what the text of `migrate status` or `finish` tells about a standby. Its claims have only the fields
// that the text shows.
type printedReport struct {
	commandResult
	standbyClaims
}

func (h *simHistory) readReport(r commandResult) printedReport {
	p := printedReport{commandResult: r}
	p.dropped = h.standby.dropped
	for paragraph := range strings.SplitSeq(r.stdout, "\n\n") {
		lines := strings.Split(strings.TrimSpace(paragraph), "\n")
		for _, line := range lines[1:] {
			p.readLine(lines[0], strings.TrimSpace(line))
		}
	}
	p.readTimes()
	return p
}

// readLine reads a line of the section with the given title.
func (p *printedReport) readLine(title, line string) {
	difference := kindLine.FindStringSubmatch(line)
	verdict := incomplete.FindString(p.stdout)
	mayBeOmission := title != "Notes:" && !strings.Contains(title, "finish waits for")
	switch {
	case strings.HasPrefix(title, "TOPIC "):
		cells := strings.Fields(line)
		p.rows = append(p.rows, migrate.Topic{Name: cells[0], State: migrate.State(cells[1])})
	case title == "Problems:":
		for _, item := range itemsIn("topic", line) {
			p.updateRow(item.Name, func(row *migrate.Topic) { row.Problem = item.Reason })
		}
	case title == "Only on the standby:" && strings.HasPrefix(line, "topic"):
		p.OnlyHere = append(p.OnlyHere, itemsIn("topic", line)...)
	case title == "Only on the standby:" && strings.HasPrefix(line, "quota"):
		_, names, _ := strings.Cut(line, " ")
		for name := range strings.SplitSeq(names, ", ") {
			p.OnlyHere = append(p.OnlyHere, migrate.Item{Kind: "quota", Name: name})
		}
	case difference != nil && mayBeOmission && strings.Contains(verdict, "["+difference[1]+"]"):
		for _, item := range itemsIn(difference[1], difference[2]) {
			omission := migrate.Difference{Kind: migrate.Kind(item.Kind), Name: item.Name, Reason: item.Reason}
			p.Omissions = append(p.Omissions, omission)
		}
	}
}

func (p *printedReport) updateRow(name string, change func(*migrate.Topic)) {
	for i := range p.rows {
		if p.rows[i].Name == name {
			change(&p.rows[i])
		}
	}
}

func (p *printedReport) readTimes() {
	p.CompleteUntil = timeIn(p.stdout, completeUntil)
	until := laterOf(p.CompleteUntil, timeIn(p.stdout, copiedUntil))
	for i, row := range p.rows {
		if row.Problem == "" && !p.omits(row.Name) && !p.hasOnlyHere(row.Name) {
			p.rows[i].CompleteUntil = until
		}
	}
	for _, match := range deletedUntil.FindAllStringSubmatch(p.stdout, -1) {
		p.updateRow(match[1], func(row *migrate.Topic) { row.CompleteUntil = timeIn(match[0], deletedUntil) })
	}
	if p.CompleteUntil.IsZero() {
		return
	}
	p.Verified = map[migrate.Kind]time.Time{}
	for _, kind := range standbyKinds {
		p.Verified[kind] = p.CompleteUntil
	}
	p.Verified[migrate.OfOffsets] = p.CompleteUntil.Add(-offsetsLossMax)
	if older := timeIn(p.stdout, offsetsUntil); !older.IsZero() {
		p.Verified[migrate.OfOffsets] = older
	}
	if strings.Contains(p.stdout, lacksOffsets) {
		delete(p.Verified, migrate.OfOffsets)
	}
}

// hasVerdict reports whether the text says anything about how complete the standby is.
func (p printedReport) hasVerdict() bool {
	return !p.CompleteUntil.IsZero() || incomplete.MatchString(p.stdout) || strings.Contains(p.stdout, neverCurrent)
}

// readStatus runs the status of the guide on the standby, which must be up.
func (h *simHistory) readStatus() printedReport {
	c := h.standby.site
	return h.readReport(h.execute(simCommand{site: c, args: []string{"migrate", "status", "-b", c.Bootstrap()}}))
}
