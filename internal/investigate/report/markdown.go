package report

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"

	"ottla/internal/investigate/diagnose"
)

// Markdown prints the whole report for a ticket, in GitHub's dialect. All but the short report is folded away.
func Markdown(w io.Writer, v *diagnose.Verdict) error { return printMarkdown(w, NewView(v)) }

func printMarkdown(w io.Writer, v *View) error {
	m := &markdown{w: bufio.NewWriter(w)}
	m.raw("## " + v.Word + ": " + escape(v.Sentence))
	m.text(v.Outlook)
	m.text(v.Details...)
	m.table(&v.Leaks)
	for _, c := range v.Leaks.curves {
		if c != nil {
			m.raw("`" + c.sparkline(sparkColumnsMax, sparkBlocks) + "` " + escape(c.title+" over "+c.words+"."))
		}
	}
	m.text(v.Holding)
	for i := range v.Steps {
		m.step(&v.Steps[i])
	}
	m.text(v.Notes...)
	m.text(v.Useless, v.Migration)
	for i := range v.Tables {
		m.table(&v.Tables[i])
	}
	m.text(v.Covers, v.Footer)
	if len(v.Further) > 0 {
		m.folded("Further remedies", func() {
			for i := range v.Further {
				m.step(&v.Further[i])
			}
			m.table(&v.NoHelp)
			m.text(v.FurtherNotes...)
		})
	}
	m.folded("Evidence", func() {
		for i := range v.Evidence {
			m.table(&v.Evidence[i])
		}
	})
	return m.w.Flush()
}

// markdown writes blocks, each followed by an empty line.
type markdown struct{ w *bufio.Writer }

func (m *markdown) raw(block string) { _, _ = m.w.WriteString(block + "\n\n") }

func (m *markdown) text(paragraphs ...string) {
	for _, p := range paragraphs {
		if p != "" {
			m.raw(escape(p))
		}
	}
}

func (m *markdown) folded(title string, content func()) {
	m.raw("<details><summary>" + title + "</summary>")
	content()
	m.raw("</details>")
}

func (m *markdown) table(t *Table) {
	if len(t.Rows) == 0 {
		return
	}
	if t.Title != "" {
		m.raw("### " + escape(t.Title))
	}
	head := t.Head
	if head == nil {
		head = make([]string, len(t.Rows[0]))
	}
	var lines []string
	for _, row := range slices.Concat([][]string{head, slices.Repeat([]string{"---"}, len(head))}, t.Rows) {
		line := "|"
		for _, cell := range row {
			line += " " + MarkdownCell(cell) + " |"
		}
		lines = append(lines, line)
	}
	m.raw(strings.Join(lines, "\n"))
}

func (m *markdown) step(s *Step) {
	m.raw(fmt.Sprintf("### %d. %s", s.Number, escape(s.Title)))
	m.text(s.Text...)
	m.table(&s.Repairs)
	m.code("sh", s.Command)
	if len(s.More) == 0 {
		return
	}
	m.folded("Details", func() {
		for _, n := range s.More {
			m.text(strings.TrimSpace(n.Label + ": " + n.Text))
			m.code("sh", n.Command)
			m.code("", n.Code)
		}
	})
}

func (m *markdown) code(language, text string) {
	if text == "" {
		return
	}
	fence := "```"
	for strings.Contains(text, fence) {
		fence += "`"
	}
	lines := strings.Split(strings.ReplaceAll(text, "\t", "    "), "\n")
	for i := range lines {
		lines[i] = Clean(lines[i])
	}
	m.raw(fence + language + "\n" + strings.Join(lines, "\n") + "\n" + fence)
}

// MarkdownCell escapes the text of a cell in a Markdown table.
func MarkdownCell(s string) string { return strings.ReplaceAll(escape(s), "|", "\\|") }

// escape keeps a stranger's name from being markup: what begins a link, a tag, emphasis or code.
func escape(s string) string {
	return markup.Replace(Clean(s))
}

var markup = strings.NewReplacer("\\", "\\\\", "<", "&lt;", ">", "&gt;", "[", "\\[", "]", "\\]", "`", "\\`", "*", "\\*", "_", "\\_")
