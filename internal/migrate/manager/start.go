package manager

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

func (m *Manager) start(ctx context.Context, j *job) error {
	p, err := m.propose(ctx, j)
	if err == nil {
		err = m.begin(ctx, j, p)
	}
	if err != nil {
		j.result.Copied = nil // these were predictions
		if p == nil || j.isBlocked() {
			return m.changeOnlyRate(ctx, j, err)
		}
		return err
	}
	for i := range j.result.Topics {
		if row := &j.result.Topics[i]; row.State == migrate.Ready {
			row.State = migrate.Copying
			row.Started = time.Now().UTC()
		}
	}
	if err := m.tidy(); err != nil {
		j.warnf("%v; the broker will retry", err)
	}
	m.awaitLogs(ctx, j, p.names)
	return nil
}

// awaitLogs waits until the volumes have opened the logs of the job's topics, so that a status right after the start
// does not report them as a problem. It leaves real problems to the status.
func (m *Manager) awaitLogs(ctx context.Context, j *job, names []string) {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	j.setPending("opening the logs; the copy continues if you interrupt")
	pauses := backoff.Doubling(time.Millisecond, attemptInterval)
	for {
		cs := filter(m.copies().in(migrate.Copying), func(c topicCopy) bool {
			_, selected := slices.BinarySearch(names, c.Name)
			return selected
		})
		r := m.poll(ctx, cs)
		loading := slices.ContainsFunc(cs, func(c topicCopy) bool { return !summarize(r.of(c)).loaded })
		if !loading || r.err != nil || !timing.Sleep(ctx, pauses.Next()) {
			return
		}
	}
}

// begin creates the new topics in one step. Then it moves the running ones to the request's connection, and sets the
// rate. Topics that are not selected keep their connection, because the new one may lack the permission to read them.
func (m *Manager) begin(ctx context.Context, j *job, p *proposal) error {
	for _, row := range j.result.Topics {
		if row.State == migrate.Blocked {
			return fmt.Errorf("nothing was started, because topic %s cannot be copied: %s", row.Name, row.Problem)
		}
	}
	if err := j.confirmClient(ctx); err != nil || len(p.names) == 0 {
		return err
	}
	// The ACLs precede the records that they protect, also if the command is interrupted or the broker crashes.
	m.reportAccess(ctx, j, p, atStart)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return j.whileClientPolls(ctx, func() error { return m.storeStart(j, p) })
}

// storeStart is the part of begin that changes the copies. It returns errLate if the job's client may have gone.
func (m *Manager) storeStart(j *job, p *proposal) error {
	defer signal(m.wake)
	m.write.Lock()
	defer m.write.Unlock()
	if j.isLate() { // The wait for the lock may have been long.
		return errLate
	}
	selection, err := m.selectionFor(j, p.link)
	if err != nil {
		return err
	}
	if selection != p.selection { // Storing the outdated one could end a standby, or copy what was left out.
		return errors.New("nothing was started, because another command has just changed the settings of this source's copies; repeat the command")
	}
	sources := m.sources()
	key, err := keyFor(p, sources)
	if err != nil {
		return err
	}
	m.adoptCopiesLocked(p)
	if len(p.fresh) > 0 {
		if err := m.createLocked(p.fresh, key, p.source); err != nil {
			return err
		}
		sources[key] = p.source
	}
	if err := m.reconnectLocked(j, p, key, sources); err != nil {
		return fmt.Errorf("failed to change the rate or the connection of the running copies; repeat the command: %w", err)
	}
	// This follows the change of the copies, because it goes by those that each standby has left.
	if err := m.standbys.handOverLocked(j, p, key); err != nil {
		return err
	}
	for other := range m.copies().in(migrate.Copying).bySource() {
		if other != key && sources[other].ClusterID == p.source.ClusterID && p.source.BytesPerSecond > 0 {
			j.warnf("other topics of this source are copied with other connection settings; the rate limit applies to each connection separately")
			break
		}
	}
	return nil
}

// adoptCopiesLocked treats a new topic of the proposal as running if its copy has started since. A proposal is made
// without the lock, so a standby's follower or another start can be faster. Any other topic of that name remains new,
// and createLocked rejects it.
func (m *Manager) adoptCopiesLocked(p *proposal) {
	sources := m.sources()
	var fresh []candidate
	for _, wanted := range p.fresh {
		t, exists := m.opts.Catalog.Topic(wanted.topic.Name)
		if exists {
			c := decode(t)
			sameTopic := p.isSameSource(sources[c.Source]) && c.SourceTopicID == wanted.record.SourceTopicID
			if sameTopic && c.State == migrate.Copying {
				p.running = append(p.running, c)
				continue
			}
		}
		fresh = append(fresh, wanted)
	}
	p.fresh = fresh
}

// createLocked creates the topics, and stores their source under key, in one step.
func (m *Manager) createLocked(fresh []candidate, key string, source migrate.Source) error {
	var topics []catalog.ImportedTopic
	for _, c := range fresh {
		c.record.Source = key
		c.record.Started = time.Now().UTC()
		c.record.AccessTracked = true
		c.record.TombstonesChecked = true
		c.topic.Import.Record = encode(c.record)
		topics = append(topics, c.topic)
	}
	if err := m.opts.Catalog.BeginImport(topics, catalog.Entry{Key: key, Value: encode(source)}); err != nil {
		return fmt.Errorf("failed to create the topics: %w", err)
	}
	return nil
}

// keyFor returns the key of the stored source with the proposal's connection, or a new key.
func keyFor(p *proposal, sources map[string]migrate.Source) (string, error) {
	for key, s := range sources {
		sameRules := s.Rename == p.source.Rename && s.Restore == p.source.Restore &&
			s.MaybeBackup == p.source.MaybeBackup
		reusable := s.ClusterID == p.source.ClusterID && sameRules && !s.SecretsRemoved
		if reusable && sameConnection(s.Connection, p.source.Connection) {
			return key, nil
		}
	}
	if len(sources) >= sourcesMax {
		return "", fmt.Errorf("the limit of %d connections to sources is reached; remove ended copies with ottla migrate forget", sourcesMax)
	}
	return rand.Text(), nil
}

func (m *Manager) reconnectLocked(j *job, p *proposal, key string, sources map[string]migrate.Source) error {
	var entries []catalog.Entry
	if s, stored := sources[key]; !stored || s.Paused {
		sources[key] = p.source // Otherwise a change of the rate would store the pause again.
		entries = append(entries, catalog.Entry{Key: key, Value: encode(p.source)})
	}
	entries = append(entries, rateEntries(sources, p.source.ClusterID, p.source.BytesPerSecond)...)
	if err := m.opts.Catalog.SetEntries(catalog.TableSources, entries); err != nil {
		return err
	}
	return m.updateLocked(p.running, func(c *topicCopy) {
		if c.State == migrate.Copying {
			c.Source = key
			noteStart(&c.Record, c.Name, j.patterns, p.selection)
			if slices.Contains(j.request.Accept, migrate.OfRecords) {
				c.TombstonesChecked = true
			}
		}
	})
}
