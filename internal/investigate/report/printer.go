package report

import (
	"bufio"
	"slices"
	"strings"
	"unicode/utf8"
)

// The sizes of a terminal's layout, in columns.
const (
	widthDefault = 100
	widthLeast   = 40
	cellMax      = 60 // a longer cell is cut, unless it is the last of its row or fits into half of a line
	flowLeast    = 36 // the narrowest last column in which text is wrapped
)

// The colours, as SGR parameters.
const (
	bold   = "1"
	dim    = "2"
	red    = "1;31"
	green  = "1;32"
	yellow = "1;33"
	cyan   = "36"
)

// printer lays out text for a terminal. It removes control characters from all text, because the names of topics,
// clients and principals are chosen by others.
type printer struct {
	w     *bufio.Writer // keeps the first error
	style Style
}

func (p *printer) paint(colour, s string) string {
	if !p.style.Colour || s == "" || colour == "" {
		return s
	}
	return "\x1b[" + colour + "m" + s + "\x1b[0m"
}

func (p *printer) line(s string) { _, _ = p.w.WriteString(strings.TrimRight(s, " ") + "\n") }

func spaces(n int) string { return strings.Repeat(" ", max(n, 0)) }

// text writes an indented paragraph.
func (p *printer) text(indent int, text, colour string) { p.hang(spaces(indent), indent, text, colour) }

// hang writes head, which takes indent columns, and then a paragraph whose further lines are indented as far.
func (p *printer) hang(head string, indent int, text, colour string) {
	for _, line := range wrap(strings.Fields(Clean(text)), p.style.Width-indent) {
		p.line(head + p.paint(colour, line))
		head = spaces(indent)
	}
}

// wrap joins words into lines of at most width columns. A longer word gets its own line.
func wrap(words []string, width int) (lines []string) {
	for start := 0; start < len(words); {
		end, used := start+1, Columns(words[start])
		for ; end < len(words) && used+1+Columns(words[end]) <= width; end++ {
			used += 1 + Columns(words[end])
		}
		lines, start = append(lines, strings.Join(words[start:end], " ")), end
	}
	return lines
}

// block writes lines to paste. Those for a shell are folded so that they still run.
func (p *printer) block(indent int, text string, shell bool) {
	for line := range strings.Lines(text) {
		lines := []string{Clean(strings.ReplaceAll(strings.TrimRight(line, "\n"), "\t", "    "))}
		if shell {
			lines = fold(lines[0], p.style.Width-indent)
		}
		for _, l := range lines {
			p.line(spaces(indent) + p.paint(cyan, l))
		}
	}
}

// fold breaks a shell's line into continuation lines, only before an unquoted option, pipe or redirection, or
// between the words that a for loop lists.
func fold(line string, width int) []string {
	if Columns(line) <= width {
		return []string{line}
	}
	if comment, is := strings.CutPrefix(line, "# "); is {
		return strings.Split("# "+strings.Join(wrap(strings.Fields(comment), width-2), "\n# "), "\n")
	}
	listEnd := 0
	if strings.HasPrefix(line, "for ") {
		listEnd = strings.Index(line, "; do ") + len("; do ")
	}
	var parts []string
	start, quote, escapes := 0, byte(0), true
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case c == '\\' && escapes:
			i++
		case quote == 0 && (c == '"' || c == '\''):
			quote, escapes = c, c == '"' || strings.HasSuffix(line[:i], "$")
		case quote != 0 && c == quote:
			quote, escapes = 0, true
		case quote == 0 && c == ' ' && i < listEnd,
			quote == 0 && (strings.HasPrefix(line[i:], " --") || strings.HasPrefix(line[i:], " | ") ||
				strings.HasPrefix(line[i:], " >")):
			parts, start = append(parts, line[start:i]), i+1
		}
	}
	return strings.Split(strings.Join(wrap(append(parts, line[start:]), width-4), " \\\n  "), "\n")
}

// table writes rows under their head, if they have one.
func (p *printer) table(indent int, t *Table) {
	rows := t.Rows
	if t.Head != nil {
		rows = append([][]string{strings.Split(strings.ToUpper(strings.Join(t.Head, "\n")), "\n")}, rows...)
	}
	var widths []int
	widest := p.cellWidth()
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], min(Columns(Clean(cell)), widest))
		}
	}
	for n, row := range rows {
		colour, head, last := "", spaces(indent), ""
		if n == 0 && t.Head != nil {
			colour = dim
		}
		for i, cell := range row {
			if cell = Clean(cell); i == len(widths)-1 {
				last = cell
			} else {
				cell = cut(cell, widest)
				pad := spaces(widths[i] + 2 - Columns(cell))
				if t.Levels != nil && n > 0 && rows[0][i] == "LEVEL" {
					cell = p.paint(levelColour(t.Levels[n-1]), cell)
				}
				head += cell + pad
			}
		}
		switch room := p.style.Width - Columns(head); {
		case Columns(last) <= room || last == "" || widths[len(widths)-1] < flowLeast/2:
			p.line(p.paint(colour, strings.TrimRight(head+last, " ")))
		case room >= flowLeast:
			p.hang(head, Columns(head), last, colour)
		default:
			p.line(p.paint(colour, strings.TrimRight(head, " ")))
			p.text(indent+4, last, colour)
		}
		if t.whole > 0 && Columns(Clean(row[t.whole])) > widest {
			p.text(indent+2, row[t.whole], "")
		}
		if i := n - (len(rows) - len(t.curves)); i >= 0 && t.curves[i] != nil {
			p.curve(indent+2, t.curves[i])
		}
	}
}

// cellWidth returns the width at which a table truncates every cell but the last of a row.
func (p *printer) cellWidth() int { return max(cellMax, p.style.Width/2) }

// repairs prints the table of repairs, whose rows have a leak, a change and a command. If the table would truncate a
// cell, it prints paragraphs instead.
func (p *printer) repairs(indent int, t *Table) {
	tooWide := func(row []string) bool { return max(Columns(Clean(row[0])), Columns(Clean(row[1]))) > p.cellWidth() }
	if !slices.ContainsFunc(t.Rows, tooWide) {
		p.table(indent, t)
		return
	}
	for _, row := range t.Rows {
		p.text(indent, row[0]+": "+row[1], "")
		p.block(indent+2, row[2], true)
	}
}

func cut(s string, columns int) string {
	if Columns(s) <= columns {
		return s
	}
	at, used := 0, 0
	for i, r := range s {
		if used += columnsOf(r); used > columns-1 {
			break
		}
		at = i + utf8.RuneLen(r)
	}
	return s[:at] + "…"
}
