package manager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/protocol/migrate"
)

// lastOffsetsPatience limits the retries for the last offsets, so that one group cannot keep topics closed. A finish
// without force has stored all offsets before its decision.
const lastOffsetsPatience = 30 * time.Second

// completeAll opens the topics of each decision whose partitions are all closed.
func (m *Manager) completeAll(ctx context.Context, closing copies, r reports) (failures error) {
	decisions := map[int64]copies{}
	for _, c := range closing {
		decisions[c.Decided.UnixNano()] = append(decisions[c.Decided.UnixNano()], c)
	}
	for _, cs := range decisions {
		closed, err := allClosed(cs, r)
		if closed {
			err = m.complete(ctx, cs, r)
			failures = errors.Join(failures, err)
		}
		m.setProblem(cs, err)
	}
	return failures
}

// allClosed reports whether all partitions are closed, and otherwise returns the problem of one, if any has one.
func allClosed(cs copies, r reports) (closed bool, problem error) {
	closed = true
	for _, c := range cs {
		for _, p := range r.of(c) {
			if !p.Closed && p.Problem != "" {
				return false, fmt.Errorf("topic %s, %s", c.Name, p.Problem)
			}
			closed = closed && p.Closed
		}
	}
	return closed, nil
}

// complete opens closed topics for writes. Every step before the last is safe to repeat after an error or a crash.
func (m *Manager) complete(ctx context.Context, cs copies, r reports) error {
	skipped, err := m.storeLastOffsets(ctx, cs, r)
	if err != nil {
		return err
	}
	highest := int64(-1)
	for _, c := range cs {
		for _, p := range r.of(c) {
			highest = max(highest, p.HighestProducerID)
		}
	}
	if highest >= 0 {
		if err := m.opts.Volumes.SkipProducerIDs(highest); err != nil {
			return fmt.Errorf("failed to reserve the copied producer ids: %w", err)
		}
	}
	// A waiting job reports as soon as the topics are open, so this comes first.
	m.track(cs[0].ID, func(t *tracker) { t.skippedGroups = skipped })
	now := time.Now().UTC()
	err = m.update(cs, func(c *topicCopy) {
		c.State = c.Outcome
		c.Ended = now
		m.lastKnown(*c).storeIn(&c.Record)
		for _, p := range r.of(*c) {
			c.CopiedEnd += p.End
			c.AbortedTransactions += p.AbortedTransactions
		}
	})
	if err != nil {
		return fmt.Errorf("failed to open the topics for writes: %w", err)
	}
	for _, c := range cs {
		m.track(c.ID, func(t *tracker) { *t = tracker{skipped: t.skipped, skippedGroups: t.skippedGroups} })
	}
	m.opts.Logger.Info("a copy has ended, and its topics accept writes",
		"topics", some(cs.names()), "state", string(cs[0].Outcome), "force", cs[0].Forced)
	signal(m.wake) // to remove the metrics
	return nil
}

// storeLastOffsets stores the remembered offsets up to the final ends, and lists the groups that differ from the
// source.
func (m *Manager) storeLastOffsets(ctx context.Context, cs copies, r reports) ([]migrate.Item, error) {
	// The offsets of an ordinary finish were compared, and must stay so.
	uncompared := filter(cs, func(c topicCopy) bool { return c.Forced || c.Outcome == migrate.Aborted })
	if len(uncompared) == 0 {
		return nil, nil
	}
	storing, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	// The source's offsets for a copy that had stopped may refer to other records.
	plan, err := m.storeOffsets(storing, filter(uncompared, func(c topicCopy) bool { return c.Problem == "" }), r)
	if err != nil {
		var since time.Time
		m.track(cs[0].ID, func(t *tracker) {
			if t.offsetsFailing.IsZero() {
				t.offsetsFailing = time.Now()
			}
			since = t.offsetsFailing
		})
		if time.Since(since) < lastOffsetsPatience {
			return nil, err
		}
	}
	skipped := plan.failed()
	if err != nil && len(skipped) == 0 {
		skipped = append(skipped, migrate.Item{Kind: "group", Name: everything, Reason: err.Error()})
	}
	return append(skipped, plan.displaced()...), ctx.Err()
}

// displaced lists the groups that continue at other offsets than they have on the source.
func (plan offsetsPlan) displaced() (skipped []migrate.Item) {
	for id, g := range plan {
		if g.err != nil { // plan.failed has listed it.
			continue
		}
		switch {
		case g.held.reason != "":
			reason := "the group continues at earlier offsets, and reads records again, because " + g.held.reason
			skipped = append(skipped, migrate.Item{Kind: "group", Name: id.name, Reason: reason})
		case g.clamped:
			skipped = append(skipped, migrate.Item{
				Kind:   "group",
				Name:   id.name,
				Reason: "the group was past the end of the copy, and continues at that end",
			})
		case g.raised:
			reason := "the group was before the start of the copy's log, and continues at that start"
			skipped = append(skipped, migrate.Item{Kind: "group", Name: id.name, Reason: reason})
		}
	}
	return skipped
}
