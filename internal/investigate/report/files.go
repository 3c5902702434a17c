package report

import (
	"io"

	"ottla/internal/investigate/diagnose"
)

// Files holds the extra facts and tables of a report on a dead broker's files. The zero value is for a live cluster.
type Files struct {
	Facts  [][2]string // {label, text} pairs; the first must be the broker's version, which the footer also shows
	Tables []Table
}

// TerminalOfFiles is like Terminal, for a dead broker's files.
func TerminalOfFiles(w io.Writer, v *diagnose.Verdict, f Files, s Style) error {
	return terminal(w, newView(v, f), s)
}

// MarkdownOfFiles is like Markdown, for a dead broker's files.
func MarkdownOfFiles(w io.Writer, v *diagnose.Verdict, f Files) error {
	return printMarkdown(w, newView(v, f))
}
