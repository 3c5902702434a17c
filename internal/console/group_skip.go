package console

import (
	"ottla/internal/base/phrase"
)

// skipNote is query.Skip as a page shows it.
type skipNote struct{ Advice, Command string }

// SkipNote returns nil unless the group may have skipped records after a loss, or is about to.
func (p *page) SkipNote(g groupRow) *skipNote {
	s := g.detail.Skip()
	if s == nil {
		return nil
	}
	return &skipNote{s.Advice(), p.request.command("%s", s.Reset) + " " + phrase.LastArgument(g.Name)}
}
