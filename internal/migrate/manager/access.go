package manager

import (
	"context"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// accessStep is the step of a move for which ACLs and quotas are compared.
type accessStep int

const (
	beforeStart  accessStep = iota // changes nothing, and predicts atStart
	atStart                        // copies what does not affect other topics
	beforeFinish                   // changes nothing, and predicts atFinish
	atFinish                       // copies all changes; the user has accepted the blocking differences of beforeFinish
)

// accessScope selects the ACLs and quotas of some topics of one source.
type accessScope struct {
	topics    []string
	groups    []survey.Group
	selection migrate.Selection
	step      accessStep
}

// accessReport is the result of compareAccess.
type accessReport struct {
	copied, skipped []migrate.Item
	differences     []migrate.Difference
}

func (m *Manager) compareAccess(ctx context.Context, l *link, s accessScope) (r accessReport, err error) {
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	r.copied, r.skipped, err = l.survey.CopyAccess(ctx, m.o.Access, s.topics, s.groups, s.step == beforeStart || s.step == beforeFinish)
	return r, err
}
