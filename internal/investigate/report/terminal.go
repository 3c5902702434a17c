package report

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"ottla/internal/investigate/diagnose"
)

// Style selects how much a terminal gets, and how it looks.
type Style struct {
	Colour   bool
	ASCII    bool // draw curves without block characters
	Width    int  // columns; 0 means 100
	Remedies bool // also the further remedies
	Verbose  bool // also the further remedies, the details of each step, and the evidence
}

// Terminal prints the report. Its first lines say what happens, which leaks there are, and what to do now.
func Terminal(w io.Writer, v *diagnose.Verdict, s Style) error { return terminal(w, NewView(v), s) }

// FixTerminal prints the verdict on a remedy.
func FixTerminal(w io.Writer, f *diagnose.Fix, s Style) error { return terminal(w, fixView(f), s) }

// WideTable prints a table with one line for each row, however long.
func WideTable(w *bufio.Writer, t *Table, colour bool) {
	(&printer{w: w, style: Style{Colour: colour, Width: math.MaxInt32}}).table(0, t)
}

// levelColour returns the colour of a verdict. Whatever is neither healthy nor a storm needs a look.
func levelColour(l diagnose.Level) string {
	return cmp.Or(map[diagnose.Level]string{diagnose.Healthy: green, diagnose.Storm: red}[l], yellow)
}

func terminal(w io.Writer, v *View, s Style) error {
	s.Width = max(cmp.Or(s.Width, widthDefault), widthLeast)
	p := &printer{w: bufio.NewWriter(w), style: s}
	indent := Columns(v.Word) + 2
	p.hang(p.paint(levelColour(v.Level), v.Word)+"  ", indent, v.Sentence, bold)
	p.text(indent, v.Outlook, bold)
	for _, d := range v.Details {
		p.text(indent, d, "")
	}
	p.section(&v.Leaks)
	p.paragraph(2, v.Holding)
	p.steps(v.Steps)
	p.paragraph(0, v.Notes...)
	if s.Remedies || s.Verbose {
		p.steps(v.Further)
		p.section(&v.NoHelp)
		p.paragraph(0, v.FurtherNotes...)
	} else if len(v.Further) > 0 {
		p.paragraph(0, v.Useless, furtherHint(v.Further))
	}
	for i := range v.Tables {
		p.section(&v.Tables[i])
	}
	hint := ""
	switch {
	case s.Verbose:
		for i := range v.Evidence {
			p.section(&v.Evidence[i])
		}
	case len(v.Steps) > 0:
		hint = "-v shows the evidence, and how to undo each step."
	case v.Footer != "":
		hint = "-v shows the evidence."
	}
	covers := v.Covers
	if v.Level == diagnose.Storm && !s.Verbose { // A storm rules nothing out, and its report must fit on one screen.
		covers = ""
	}
	p.paragraph(0, covers, v.Footer, strings.TrimSpace(hint+" "+v.Migration))
	return p.w.Flush()
}

func furtherHint(further []Step) string {
	var aims []string
	for _, aim := range [][2]string{
		{"R1-delete-groups", "delete leaked groups"}, {"R2-", "slow an application"}, {"R1-crash-loop", "start a broker that keeps dying"},
	} {
		if slices.ContainsFunc(further, func(s Step) bool { return strings.HasPrefix(s.id, aim[0]) }) {
			aims = append(aims, aim[1])
		}
	}
	if aims == nil {
		return "For further remedies, add --remedies."
	}
	return "To " + strings.Join(aims, ", or to ") + ", add --remedies."
}

// paragraph writes an empty line and the texts that are not empty, each on its own lines.
func (p *printer) paragraph(indent int, texts ...string) {
	if cmp.Or(texts...) != "" {
		p.line("")
	}
	for _, text := range texts {
		p.text(indent, text, "")
	}
}

// section writes an empty line and a table, if it has rows.
func (p *printer) section(t *Table) {
	if len(t.Rows) > 0 {
		p.line("")
		p.text(0, t.Title, bold)
		p.table(2, t)
	}
}

func (p *printer) steps(steps []Step) {
	for i := range steps {
		s := &steps[i]
		number := fmt.Sprintf("%d. ", s.Number)
		indent := len(number)
		p.line("")
		p.hang(number, indent, s.Title, bold)
		for _, text := range s.Text {
			p.text(indent, text, "")
		}
		p.repairs(indent, &s.Repairs)
		p.block(indent+2, s.Command, true)
		if !p.style.Verbose {
			continue
		}
		for _, n := range s.More {
			p.text(indent, n.Label+": "+n.Text, "")
			p.block(indent+2, n.Command, true)
			p.block(indent+2, n.Code, false)
		}
	}
}
