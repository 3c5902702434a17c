package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/migrate/access"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// verdict is the relation of a source to what was copied from it. lineage.go has the evidence of a restore.
type verdict int

const (
	unknown  verdict = iota // nothing may be written
	restored                // it has gone back to an earlier state; nothing may be written
	emptied                 // it may have lost its data; nothing may be removed
	continuous
)

// sourceState is the result of readSource. It vouches only for what was read from the source before it. Nothing that
// was read is stored unless its refusal is nil.
type sourceState struct {
	verdict verdict
	err     error // the cause of unknown or restored
	// kept has the copies whose topics the source still has. It is nil if they were not read, which forbids removals.
	kept map[topicID]bool
	lost []string // the cause of emptied; see beforeGap
}

var (
	errRestored  = errors.New(migrate.SourceRestored)
	errUnchecked = errors.New("the source has not been checked for a loss of data")
)

// refusal returns nil if what was read from the source may be stored.
func (s sourceState) refusal() error {
	if s.verdict == continuous || s.verdict == emptied {
		return nil
	}
	return cmp.Or(s.err, errUnchecked)
}

// doubt returns "" if this cluster may remove what the source no longer has, and otherwise the cause and the cure.
func (s sourceState) doubt() string {
	if s.verdict == continuous && s.kept != nil {
		return ""
	}
	return fmt.Sprintf("the source no longer has it, but it is kept, because the source may have lost its data: it has no topic left from the time of %s; if so, switch to this cluster, or add it on the source again; if the removal was meant, repeat it here; to follow later removals, also run `ottla migrate forget` for any of those topics whose copies have ended, and for the others %s, and then delete them here", some(s.lost), saveFirst)
}

// permit is refusal for a plan that was made with doubt. spared means that the plan has withheld a removal.
func (s sourceState) permit(spared bool) error {
	if spared && s.kept == nil {
		return cmp.Or(s.refusal(), errUnchecked)
	}
	return s.refusal()
}

// readSource gives the verdict on the source of l, and stops the copies of a restored one. The caller must not hold
// write.
func (m *Manager) readSource(ctx context.Context, l *link) sourceState {
	s, err := m.weighEvidence(ctx, l)
	if errors.Is(err, errRestored) {
		s = sourceState{verdict: restored, err: err}
	} else if err != nil {
		s = sourceState{verdict: unknown, err: err}
	}
	l.state = s
	return s
}

func (m *Manager) weighEvidence(ctx context.Context, l *link) (sourceState, error) {
	s := sourceState{verdict: continuous}
	if !l.rules().checksLineage {
		return s, nil
	}
	began := time.Now().UTC()
	all := m.copiesOf(l.source.ClusterID)
	if err := m.checkStopped(l, all); err != nil {
		return s, err
	}
	followed := filter(all, func(c topicCopy) bool {
		return !c.State.Ended() || (c.rules().isStandby && c.Source == l.follows)
	})
	// A move leaves the epochs to the volumes, because each request adds to the outage of its cut-over.
	if len(followed.standbys()) == 0 && !l.removes {
		return s, m.checkLineage(ctx, l, all, nil, began)
	}
	topics, err := query(ctx, l.survey.Epochs, followed.names())
	if err != nil {
		return s, err
	}
	return m.judgeTopics(l, followed, topics), m.checkLineage(ctx, l, all, topics, began)
}

// withRemovals calls follow with the state of the source. follow must call permit before it changes or reports
// anything. It is called again if a removal needs the topics, and they were not read.
func (m *Manager) withRemovals(ctx context.Context, l *link, follow func(sourceState) error) error {
	if err := follow(m.readSource(ctx, l)); !errors.Is(err, errUnchecked) {
		return err
	}
	l.removes = true
	defer func() { l.removes = false }()
	return follow(m.readSource(ctx, l))
}

// A source that has lost its disk may return empty, with its cluster id and without higher epochs. It then looks as if
// its operator had removed every ACL, quota and setting of a group. Only a topic that it has kept shows otherwise. A
// topic that was first copied after the loss shows nothing.

// startSpread covers the start times of the copies that were created in one step.
const startSpread = time.Second

// judgeTopics gives the verdict on a source that was not restored.
func (m *Manager) judgeTopics(l *link, cs copies, topics map[string]survey.Topic) sourceState {
	sources := m.sources()
	cs = filter(cs, func(c topicCopy) bool { return sourceRulesOf(sources[c.Source], l.ownID).copiesAccess })
	var ledger []lifespan // It outlives the copies, so deleting them does not hide a loss.
	agreed, found := access.Agreed(l.source.ClusterID, m.opts.Catalog.Entries(catalog.TableCopiedAccess))
	if found || (l.isFollower() && len(cs) == 0) {
		ledger = []lifespan{{name: "the standby's last complete state", first: agreed, last: agreed}}
	}
	return m.judge(cs, func(c topicCopy) bool { return c.isKept(topics[c.Name]) }, ledger...)
}

// judge returns emptied if the source has no topic left from the time of one of the copies, or of the spans.
func (m *copyState) judge(cs copies, isKept func(topicCopy) bool, spans ...lifespan) sourceState {
	s := sourceState{verdict: continuous, kept: map[topicID]bool{}}
	for _, c := range cs {
		s.kept[c.ID] = isKept(c)
		spans = append(spans, lifespan{name: c.Name, first: c.Started, last: m.lastSeen(c), isKept: s.kept[c.ID]})
	}
	s.lost = beforeGap(spans)
	if len(s.lost) > 0 {
		s.verdict = emptied
	}
	return s
}

// noteAgreed stores the time from which the source must have a topic for its removals to be followed. The time passes
// the start of a new copy only while nothing of that cluster is omitted, so a withheld removal remains withheld.
func (m *standbyManager) noteAgreed(r *round, running copies) error {
	id := r.link.source.ClusterID
	agreed, found := access.Agreed(id, m.opts.Catalog.Entries(catalog.TableCopiedAccess))
	isDue := slices.ContainsFunc(running, func(c topicCopy) bool { return c.Started.After(agreed) })
	for key, cs := range m.copiesOf(id).bySource() {
		isDue = isDue && (key == r.key || len(m.listOf(key, cs).Omissions) == 0)
	}
	at := r.began
	if !found {
		for _, c := range running {
			at = earlier(at, m.lastSeen(c))
		}
	} else if !isDue || len(r.with(migrate.Blocking)) > 0 {
		return nil
	}
	m.write.Lock()
	defer m.write.Unlock()
	if !m.hasStandby(id) { // A finish has overtaken the round.
		return nil
	}
	return m.storeLedger(access.SetAgreed(id, at))
}

// endAgreed removes that time if a finish has ended the last standby of a source whose removals it could follow.
func (m *standbyManager) endAgreed(l *link) error {
	m.write.Lock()
	defer m.write.Unlock()
	if l == nil || l.state.doubt() != "" || m.hasStandby(l.source.ClusterID) {
		return nil
	}
	return m.storeLedger(access.RemoveAgreed(l.source.ClusterID))
}

func (m *standbyManager) hasStandby(clusterID string) bool {
	for key, s := range m.sources() {
		if s.ClusterID == clusterID && len(m.scopesOf(key, m.copies().bySource()[key])) > 0 {
			return true
		}
	}
	return false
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

// beforeGap returns the sorted names of the topics that no chain of overlapping lifespans connects to a kept one.
func beforeGap(spans []lifespan) (names []string) {
	var since time.Time // the source has had some topic from then until now; zero if it has none
	slices.SortFunc(spans, func(a, b lifespan) int { return b.last.Compare(a.last) })
	kept := filter(spans, func(s lifespan) bool { return s.isKept })
	for _, s := range append(kept, filter(spans, func(s lifespan) bool { return !s.isKept })...) {
		if !s.isKept && (since.IsZero() || s.last.Before(since)) {
			names = append(names, s.name)
		} else if since.IsZero() || s.first.Before(since) {
			since = s.first
		}
	}
	slices.Sort(names)
	return names
}
