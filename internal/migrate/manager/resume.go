package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// An import of the source stops its copies like a restore (lineage.go), although it loses nothing. resume continues
// them if the source still has their records. No log shows whether its ACLs, quotas and settings went back, so the
// operator must accept each kind in which the two sides differ.

var errNothingToResume = errors.New("the source was not restored or imported, so there is nothing to resume; to change the connection of running copies, repeat `ottla migrate start`")

// resumption is the state of one resume.
type resumption struct {
	comparison
	bases   map[topicID]int32  // the new first epoch of each copy
	refused map[topicID]string // why a copy cannot continue
}

func (m *Manager) resume(ctx context.Context, j *job) error {
	cs, err := m.selected(j)
	if err != nil {
		return err
	}
	r := &resumption{bases: map[topicID]int32{}, refused: map[topicID]string{}}
	former := m.sources()
	err = m.resumeSelected(ctx, j, r, cs.running())
	if err != nil {
		err = errors.Join(err, m.revertConnections(cs, former))
	}
	j.result.Differences = r.differences
	for i, c := range m.report(ctx, j, cs) {
		j.result.Topics[i].Problem = cmp.Or(r.refused[c.ID], c.Problem)
		if c.isOfRestored() && r.refused[c.ID] == "" {
			j.result.Topics[i].Problem = "" // Its advice is to run this command.
		}
	}
	// The lists are from before the copies stopped.
	j.result.Standbys = nil
	j.result.Warnings = filter(j.result.Warnings, func(w string) bool {
		return !strings.HasPrefix(w, migrate.Incomplete)
	})
	return err
}

func (m *Manager) resumeSelected(ctx context.Context, j *job, r *resumption, selected copies) error {
	j.setPending("connecting to the source")
	if err := m.replaceConnections(ctx, j, selected); err != nil {
		return err
	}
	cs, err := m.resumable(m.reread(selected))
	if err != nil || len(cs) == 0 {
		return err
	}
	j.setPending("comparing the ACLs, quotas and settings with the source")
	for key, part := range cs.bySource() {
		if err := m.compareResumed(ctx, r, m.sources()[key], part); err != nil {
			return fmt.Errorf("nothing was resumed, because the source could not be read; if its address has changed, add --from: %w", err)
		}
	}
	r.accept(j.request.Accept)
	if err := j.confirmClient(ctx); err != nil {
		return err
	}
	// The records are compared after the wait for the client, and again after each further one, so that the verdict
	// is fresh when it is stored.
	return j.whileClientPolls(ctx, func() error {
		j.setPending("comparing the copy with the source")
		m.verifyResumed(ctx, r, cs)
		if err := r.refusal(cs); err != nil {
			return err
		}
		return m.storeResumed(j, r, cs)
	})
}

// resumable returns the selected copies that a restore has stopped. They must be all of their source, because
// readSource stops a source's copies together.
func (m *Manager) resumable(selected copies) (copies, error) {
	stopped := selected.in(migrate.Stopped)
	cs := filter(stopped, topicCopy.isOfRestored)
	if len(cs) == 0 && len(stopped) > 0 {
		return nil, fmt.Errorf("the copy of %s cannot continue: %s", stopped[0].Name, stopped[0].Problem)
	}
	if len(selected.running()) == 0 {
		return nil, errors.New("the copies have ended, and cannot be resumed")
	}
	for key := range cs.bySource() {
		all := filter(m.copiesOf(m.sources()[key].ClusterID).in(migrate.Stopped), topicCopy.isOfRestored)
		if others := all.without(cs); len(others) > 0 {
			return nil, fmt.Errorf("the stopped copies of a source resume together; also select %s", some(others.names()))
		}
	}
	return cs, nil
}

// replaceConnections gives the stopped copies the connection of the request, if it has one. That precedes the
// comparison, because the volumes use only stored connections.
func (m *Manager) replaceConnections(ctx context.Context, j *job, cs copies) error {
	if j.request.Source == nil {
		return nil
	}
	for key, part := range cs.bySource() {
		source := m.sources()[key]
		if len(part.in(migrate.Copying)) > 0 && m.probeIntact(ctx, source) {
			return errNothingToResume // The new address may be that of a backup, which must not stop the copies.
		}
		source.Connection = *j.request.Source
		source.Paused = false
		l, err := m.connect(ctx, source)
		if err == nil {
			_, err = l.cluster(ctx)
		}
		if err == nil { // The copies have not stopped yet if their addresses no longer reach the source.
			err = m.readSource(ctx, l).refusal()
		}
		if err == nil {
			return errNothingToResume
		}
		if !errors.Is(err, errRestored) {
			return err
		}
		if err := m.replaceConnection(key, l.source, part); err != nil {
			return fmt.Errorf("failed to store the connection to the source: %w", err)
		}
	}
	return nil
}

// probeIntact reports whether a stored connection reaches a source that was not restored. If it reaches one that was,
// readSource stops its copies.
func (m *Manager) probeIntact(ctx context.Context, source migrate.Source) bool {
	l, err := m.connect(ctx, source)
	if err == nil {
		_, err = l.cluster(ctx)
	}
	return err == nil && m.readSource(ctx, l).refusal() == nil
}

// revertConnections undoes replaceConnections after a failed resume. Otherwise a standby that is rebuilt would copy
// from the source that was rejected. before and former are the copies and the sources from before the resume.
func (m *Manager) revertConnections(before copies, former map[string]migrate.Source) error {
	for key, part := range before.bySource() {
		for newKey, changed := range m.reread(part).in(migrate.Stopped).bySource() {
			if newKey == key && m.sources()[key].Paused == former[key].Paused {
				continue
			}
			if err := m.replaceConnection(newKey, former[key], changed); err != nil {
				return fmt.Errorf("failed to store the former connection to the source again: %w", err)
			}
		}
	}
	return nil
}

func (m *Manager) replaceConnection(oldKey string, source migrate.Source, cs copies) error {
	defer signal(m.wake)
	m.write.Lock()
	defer m.write.Unlock()
	key, err := keyFor(&proposal{link: &link{source: source}}, m.sources())
	if err != nil {
		return err
	}
	entry := catalog.Entry{Key: key, Value: encode(source)}
	if err := m.opts.Catalog.SetEntries(catalog.TableSources, []catalog.Entry{entry}); err != nil {
		return err
	}
	err = m.updateLocked(cs, func(c *topicCopy) {
		if c.State == migrate.Stopped {
			c.Source = key
		}
	})
	if err != nil || len(m.copies().bySource()[oldKey].running().standbys()) > 0 {
		return err
	}
	return m.standbys.changeStandbysLocked(func(other string, s standby) standby {
		if other == oldKey { // tidy creates the standby of the new key from its copies.
			return s.release(patterns{regexp.MustCompile(".*")})
		}
		if other == key { // The copies return to a connection whose standby their departure has released.
			started, _ := cs.startPatterns()
			s.Released = strings.Join(slices.DeleteFunc(lines(s.Released), started.covers), "\n")
		}
		return s
	})
}

// compareResumed adds what the copies of one source would follow. It reads the epochs first, so that a restore during
// the comparison stops the copies again before they follow anything.
func (m *Manager) compareResumed(ctx context.Context, r *resumption, source migrate.Source, cs copies) error {
	l, err := m.connect(ctx, source)
	if err != nil {
		return err
	}
	l.resuming = true // Otherwise readSource would fail each comparison, because the copies are still stopped.
	if _, err := l.cluster(ctx); err != nil {
		return err
	}
	topics, err := query(ctx, l.describe, cs.names())
	if err != nil {
		return err
	}
	for _, c := range cs {
		m.compareResumedTopic(r, c, topics[c.Name])
	}
	for _, part := range cs.bySelection() {
		selection := part[0].Selection
		groups := l.readGroups(ctx, part.names(), selection)
		if groups.err != nil && len(groups.groups) == 0 {
			r.omit(migrate.OfAccess, everything, "the ACLs of groups cannot be compared: %v", groups.err)
		}
		scope := accessScope{
			topics:    part.names(),
			groups:    groups.groups,
			selection: selection,
			step:      beforeFinish,
			resumes:   true,
		}
		report, err := m.compareAccess(ctx, l, scope)
		if err != nil {
			return err
		}
		r.addAccess(report)
	}
	return nil
}

func (m *Manager) compareResumedTopic(r *resumption, c topicCopy, source survey.Topic) {
	switch err := cmp.Or(source.Err, source.ConfigErr); {
	case isDeleted(source):
		r.refused[c.ID] = "the source does not have the topic"
	case err != nil:
		r.refused[c.ID] = err.Error()
	case c.isRecreated(source):
		r.refused[c.ID] = recreated
	case source.HighestEpoch > catalog.EpochBaseMax-migrate.EpochMargin:
		r.refused[c.ID] = fmt.Sprintf("the source's leader epoch %d is too high to be continued", source.HighestEpoch)
	default:
		r.bases[c.ID] = max(c.Import.EpochBase, source.HighestEpoch+migrate.EpochMargin)
		if configs, _ := m.settings(c.Name, source); !c.Follows(configs) {
			r.omit(migrate.OfSettings, c.Name, "the copy gets the source's settings: %s",
				describeChanges(c.Overrides(), configs))
		}
	}
}

// describeChanges lists the settings that differ, with both values.
func describeChanges(before, after map[string]string) string {
	var changes []string
	keys := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		if before[key] != after[key] {
			changes = append(changes, fmt.Sprintf("%s from %s to %s",
				key, cmp.Or(before[key], "the default"), cmp.Or(after[key], "the default")))
		}
	}
	return strings.Join(changes, ", ")
}

// addAccess adds the differences in ACLs and quotas. Those that the copy would follow need a confirmation.
func (r *resumption) addAccess(report accessReport) {
	for _, d := range report.differences {
		unread := d.Kind == migrate.OfQuotas && d.Name == everything && d.Severity == migrate.Warning
		if d.Severity == migrate.Pending || unread {
			d.Severity = migrate.Blocking
		}
		if d.Kind == migrate.OfAccess || d.Kind == migrate.OfQuotas {
			r.differences = append(r.differences, d)
		}
	}
}

func (r *resumption) accept(kinds []migrate.Kind) {
	for i, d := range r.differences {
		r.differences[i].Accepted = d.Severity == migrate.Blocking && slices.Contains(kinds, d.Kind)
	}
}

// verifyResumed refuses each copy of which a partition is not shown to be continued.
func (m *Manager) verifyResumed(ctx context.Context, r *resumption, cs copies) {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	verified := newReports(m.opts.Volumes.Verify(ctx, cs.ids()))
	for _, c := range cs {
		for _, p := range verified.of(c) {
			if !p.Continued {
				r.refused[c.ID] = cmp.Or(r.refused[c.ID], p.Problem, "the records were not compared")
			}
		}
	}
}

// refusal returns nil if all copies may continue. No flag overrides the verdict on the records.
func (r *resumption) refusal(cs copies) error {
	if refused := filter(cs, func(c topicCopy) bool { return r.refused[c.ID] != "" }); len(refused) > 0 {
		return fmt.Errorf("nothing was resumed, because the source is not shown to have the records of %s; if it has lost them, read docs/runbooks/migration-stuck.md; to resume only the other topics, %s, delete these here, and repeat the command", some(refused.names()), saveFirst)
	}
	var kinds []string
	for _, kind := range migrate.Kinds {
		if slices.ContainsFunc(ofKind(r.differences, kind), migrate.Difference.Blocks) {
			kinds = append(kinds, string(kind))
		}
	}
	if len(kinds) > 0 {
		return fmt.Errorf("nothing was resumed, because the source differs from this cluster, and may have access again that was revoked; correct the source, or follow it as it is with --accept %s", strings.Join(kinds, ","))
	}
	return nil
}

// storeResumed continues the copies in one step. It returns errLate if the job's client may have gone.
func (m *Manager) storeResumed(j *job, r *resumption, cs copies) error {
	defer signal(m.wake)
	m.write.Lock()
	defer m.write.Unlock()
	if j.isLate() {
		return errLate
	}
	now := time.Now().UTC()
	changes := map[topicID]catalog.Import{}
	for _, c := range m.reread(cs).in(migrate.Stopped) {
		c.State = migrate.Copying
		c.Problem = ""
		c.Code = ""
		c.Resumed = now
		c.Unrestored = now
		changes[c.ID] = catalog.Import{EpochBase: r.bases[c.ID], ReadOnly: true, Record: encode(c.Record)}
	}
	if len(changes) < len(cs) {
		return errors.New("nothing was resumed, because another command has changed the copies; repeat the command")
	}
	if err := m.opts.Catalog.SetImports(changes); err != nil {
		return fmt.Errorf("failed to resume the copies: %w", err)
	}
	return nil
}
