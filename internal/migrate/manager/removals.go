package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// A source that has lost its disk may return empty, with its cluster id and without higher epochs. It then looks as if
// its operator had removed every ACL, quota and setting of a group. Only a topic that it has kept shows otherwise. A
// topic that was first copied after the loss shows nothing.

// startSpread covers the start times of the copies that were created in one step.
const startSpread = time.Second

// doubtUnchecked stands in for the result of doubtRemovals in a first plan. It is never shown.
const doubtUnchecked = "the source has not been checked for a loss of data"

var errDoubtUnchecked = errors.New(doubtUnchecked)

// withDoubt calls follow with the result of doubtRemovals, but spares the source that query unless a removal is
// pending. follow must pass its plan to requireCheckedDoubt before it changes or reports anything, and may be called
// twice. The caller must not hold write.
func (m *Manager) withDoubt(ctx context.Context, l *link, follow func(doubt string) error) error {
	if err := follow(doubtUnchecked); !errors.Is(err, errDoubtUnchecked) {
		return err
	}
	doubt, err := m.doubtRemovals(ctx, l)
	if err != nil {
		return err
	}
	return follow(doubt)
}

// requireCheckedDoubt returns errDoubtUnchecked if a plan has withheld a removal only because of doubtUnchecked.
func requireCheckedDoubt(planned []migrate.Difference) error {
	isWithheld := func(d migrate.Difference) bool { return strings.HasSuffix(d.Reason, doubtUnchecked) }
	if slices.ContainsFunc(planned, isWithheld) {
		return errDoubtUnchecked
	}
	return nil
}

// doubtRemovals returns "" if this cluster may remove what the source of l no longer has. Otherwise it returns the
// cause and the cure. It belongs after the read from the source. The caller must not hold write.
func (m *Manager) doubtRemovals(ctx context.Context, l *link) (string, error) {
	sources := m.sources()
	cs := filter(m.copiesOf(l.source.ClusterID), func(c topicCopy) bool {
		isFollowed := !c.State.Ended() || (c.rules().isStandby && c.Source == l.follows)
		return isFollowed && sourceRulesOf(sources[c.Source], l.ownID).copiesAccess
	})
	// Deleting the copies is the operator's consent to begin again. Without a ledger, nothing can be removed.
	if len(cs) == 0 || len(m.opts.Catalog.Entries(catalog.TableCopiedAccess)) == 0 {
		return "", nil
	}
	names := make([]string, len(cs))
	for i, c := range cs {
		names[i] = sources[c.Source].Rename.Remote(c.Name)
	}
	topics, err := query(ctx, l.survey.Epochs, slices.Compact(slices.Sorted(slices.Values(names))))
	if err != nil {
		return "", fmt.Errorf("failed to check whether the source still has the copied topics: %w", err)
	}
	lost := beforeGap(m.lifespans(cs, func(c topicCopy) bool {
		return c.isKept(topics[sources[c.Source].Rename.Remote(c.Name)])
	}))
	if len(lost) == 0 {
		return "", nil
	}
	return "the source no longer has it, but it is kept, because the source may have lost its data: it has no topic left from the time of " +
		some(lost) +
		"; if so, switch to this cluster; if the removal was meant, repeat it here; to follow all removals again, run `ottla migrate forget` for those topics whose copies have ended, and for the others " +
		saveFirst + ", and then delete them here", nil
}

// isKept reports whether t is the topic that c has copied. Without topic ids, only a running copy vouches for that.
func (c topicCopy) isKept(t survey.Topic) bool {
	return t.Err == nil && !c.isRecreated(t) && (c.SourceTopicID != "" || c.State == migrate.Copying)
}

// lastSeen returns a time at which the source still had the topic of a copy.
func (m *copyState) lastSeen(c topicCopy) time.Time {
	seen := later(c.Started.Add(startSpread), m.completeUntil(c))
	m.track(c.ID, func(t *tracker) { seen = later(seen, t.counted) })
	return seen
}

// lifespan is a period in which the source is known to have had a topic.
type lifespan struct {
	name        string
	first, last time.Time
	isKept      bool // the source still has the topic
}

// lifespans returns the lifespan of each copy's topic. isKept reports whether the source still has that topic.
func (m *copyState) lifespans(cs copies, isKept func(topicCopy) bool) []lifespan {
	spans := make([]lifespan, len(cs))
	for i, c := range cs {
		spans[i] = lifespan{name: c.Name, first: c.Started, last: m.lastSeen(c), isKept: isKept(c)}
	}
	return spans
}

// beforeGap returns the sorted names of the topics that no chain of overlapping lifespans connects to a kept one.
func beforeGap(spans []lifespan) (names []string) {
	var since time.Time // the source has had some topic from then until now; zero if it has none
	connect := func(s lifespan) {
		if since.IsZero() || s.first.Before(since) {
			since = s.first
		}
	}
	for _, s := range filter(spans, func(s lifespan) bool { return s.isKept }) {
		connect(s)
	}
	gone := filter(spans, func(s lifespan) bool { return !s.isKept })
	slices.SortFunc(gone, func(a, b lifespan) int { return b.last.Compare(a.last) })
	for _, s := range gone {
		if since.IsZero() || s.last.Before(since) {
			names = append(names, s.name)
		} else {
			connect(s)
		}
	}
	slices.Sort(names)
	return names
}
