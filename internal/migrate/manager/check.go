package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// proposal is the result of the checks that check and start share.
type proposal struct {
	*link
	names   []string    // of fresh and running
	fresh   []candidate // the topics to create
	running copies      // the topics that are being copied from this cluster already
	groups  []survey.Group

	selection migrate.Selection
}

// isSameSource reports whether a stored source gives its copies the same records and names as the proposal's.
func (p *proposal) isSameSource(s migrate.Source) bool {
	return s.ClusterID == p.source.ClusterID && s.Rename == p.source.Rename
}

type candidate struct {
	topic  catalog.ImportedTopic
	record migrate.Record // without Source
}

// findings is the source's data about the selected topics.
type findings struct {
	topics map[string]survey.Topic
	ends   map[string][]survey.Ends
	sizes  map[string]survey.Size
	sample survey.Sample
}

func (m *Manager) check(ctx context.Context, j *job) error {
	p, err := m.propose(ctx, j)
	if err != nil {
		return err
	}
	m.reportAccess(ctx, j, p, beforeStart)
	return nil
}

// propose examines the source, and describes the selected topics in the job's result. It changes nothing.
func (m *Manager) propose(ctx context.Context, j *job) (*proposal, error) {
	j.setPending("connecting to the source")
	l, err := m.connect(ctx, migrate.Source{Connection: *j.request.Source})
	if err != nil {
		return nil, err
	}
	cluster, err := l.cluster(ctx)
	if err != nil {
		return nil, err
	}
	visible := slices.Concat(cluster.Topics, cluster.Internal)
	if err := j.patterns.require(visible, "topic that is visible on the source"); err != nil {
		return nil, err
	}
	l.source.ClusterID = cluster.ID
	l.source.BytesPerSecond = m.rateFor(j, cluster.ID)
	p := &proposal{link: l}
	names := slices.Sorted(slices.Values(filter(cluster.Topics, j.patterns.match)))
	if err := m.recognize(ctx, j, l, names); err != nil {
		return nil, err
	}
	// This follows recognize, because a restore allows fewer selections than a move.
	if p.selection, err = m.selectionFor(j, l); err != nil {
		return nil, err
	}
	reportInternal(j, cluster)
	if len(names) == 0 {
		return p, nil
	}
	rename, err := l.renameFor(j.request.As, names)
	if err != nil {
		return nil, err
	}
	j.setPending("examining the topics on the source")
	f, err := l.examine(ctx, names)
	if err != nil {
		return nil, err
	}
	// Up to here, the topics have the source's names. From here on, they have those of this cluster. renameFor allows a
	// new name only for a single topic.
	l.source.Rename = rename
	f = f.renamed(rename)
	names[0] = rename.Local(names[0])
	if err := m.admitAll(m.readSource(ctx, l), j, p, f, names); err != nil {
		return nil, err
	}
	m.estimate(j, p, f)
	j.result.Differences = append(j.result.Differences, m.advise(ctx, l, names, f.topics, l.policy(p.selection))...)
	j.result.Differences = append(j.result.Differences, adviseExpanding(f)...)
	j.result.Differences = append(j.result.Differences, m.adviseSchemaIDs(ctx, l, f.sample.SchemaIDs)...)
	if len(p.fresh) > 0 && l.rules().hasClients {
		j.result.Differences = append(j.result.Differences, m.busyTopics(ctx, l, f.sizes)...)
	}
	j.blockPartial() // It goes by the differences that advise has added.
	m.reportSource(ctx, j, p, f)
	m.omitCopied(j.result.Together, cluster.ID)
	return p, m.blockForReaders(ctx, j, p)
}

// admitAll adds a row for each topic to the job's result, and those that can be copied to the proposal.
func (m *Manager) admitAll(state sourceState, j *job, p *proposal, f findings, names []string) error {
	if err := state.refusal(); err != nil {
		return err
	}
	sources := m.sources()
	for _, name := range names {
		row := migrate.Topic{
			Name:       name,
			State:      migrate.Ready,
			Partitions: f.topics[name].Partitions,
			Standby:    p.selection.Standby,
		}
		m.describeSource(&row, p.source)
		if err := m.admit(j, p, f, sources, &row); err != nil {
			row.State = migrate.Blocked
			row.Problem = err.Error()
		}
		j.result.Topics = append(j.result.Topics, row)
	}
	return m.keepIDs(j, p)
}

// rateFor returns the requested rate limit, or else that of the running copies of the cluster.
func (m *Manager) rateFor(j *job, clusterID string) int64 {
	if j.request.BytesPerSecond != nil {
		return *j.request.BytesPerSecond
	}
	sources := m.sources()
	for _, c := range m.copies().in(migrate.Copying) {
		if s := sources[c.Source]; s.ClusterID == clusterID {
			return s.BytesPerSecond
		}
	}
	return 0
}

// reportInternal lists the selected internal topics. They block only a pattern that matches nothing else, so that '.*'
// works.
func reportInternal(j *job, cluster survey.Cluster) {
	const reason = "internal topics are not copied"
	specific := j.patterns.unmatched(cluster.Topics)
	for _, name := range filter(cluster.Internal, j.patterns.match) {
		if len(specific) > 0 && specific.match(name) {
			j.result.Topics = append(j.result.Topics, migrate.Topic{
				Name:    name,
				Source:  j.request.Source.Brokers,
				State:   migrate.Blocked,
				Problem: reason,
			})
		} else {
			j.result.Skipped = append(j.result.Skipped, migrate.Item{Kind: "topic", Name: name, Reason: reason})
		}
	}
}

func (l *link) examine(ctx context.Context, names []string) (f findings, err error) {
	if f.topics, err = query(ctx, l.describe, names); err != nil {
		return f, err
	}
	if f.ends, err = query(ctx, l.ends, names); err != nil {
		return f, err
	}
	// A copy does not need the sizes. estimate reports the missing ones.
	f.sizes, _ = query(ctx, func(ctx context.Context, _ []string) (map[string]survey.Size, error) {
		return l.survey.Sizes(ctx, f.topics)
	}, names)
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	// A topic without offsets is blocked already, and could use up the time of the others.
	readable := filter(names, func(name string) bool {
		_, err := extentOf(f.ends[name])
		return err == nil
	})
	f.sample, err = l.survey.Sample(ctx, readable, l.source.BytesPerSecond)
	return f, err
}

// admit adds a topic to the proposal and completes its row, or returns the reason why it cannot be copied.
func (m *Manager) admit(j *job, p *proposal, f findings, sources map[string]migrate.Source, row *migrate.Topic) error {
	name := row.Name
	source := f.topics[row.Name]
	size, endsErr := extentOf(f.ends[name])
	if endsErr == nil {
		row.Offsets = new(size.after(0))
		row.Contact = size.at
	}
	if s, ok := f.sizes[name]; ok && s.Bytes >= 0 {
		row.SourceBytes = &s.Bytes
	}
	// Without the settings, the copy could get a shorter retention, or lose its compaction.
	unreadable := cmp.Or(source.Err, f.sample.Problems[name], endsErr, source.ConfigErr)
	configs, skipped := m.settings(name, source)
	j.result.Skipped = append(j.result.Skipped, skipped...)
	if t, exists := m.opts.Catalog.Topic(name); exists {
		c := decode(t)
		switch {
		case p.rules().protectsOpenTopics && !t.Import.ReadOnly:
			return errors.New(existsBesideBackup)
		case t.Import.Record == "" || c.State == migrate.Aborted:
			return errors.New(migrate.Exists + "; leave it out, or save the records that only it has, and delete it here")
		case !p.isSameSource(sources[c.Source]):
			return errors.New(migrate.Exists + ", as a copy from another source")
		case c.State == migrate.Stopped || c.isRecreated(source):
			return fmt.Errorf("an earlier copy exists and cannot continue (%s); delete the topic here to copy it again", cmp.Or(c.Problem, recreated))
		case c.State != migrate.Copying:
			j.warnf("the copy of %s is %s, and is not started again", name, c.State)
		case unreadable != nil:
			return unreadable
		default:
			p.running = append(p.running, c)
			p.names = append(p.names, name)
		}
		row.State = c.State
		row.Started = c.Started
		row.Ended = c.Ended
		return nil
	}
	if unreadable != nil {
		return unreadable
	}
	if source.HighestEpoch > catalog.EpochBaseMax-migrate.EpochMargin {
		return fmt.Errorf("the source's leader epoch %d is too high to be continued", source.HighestEpoch)
	}
	record := migrate.Record{State: migrate.Copying, SourceTopicID: source.ID, Started: time.Now().UTC()}
	size.storeIn(&record)
	noteStart(&record, name, j.patterns, p.selection)
	topic := catalog.ImportedTopic{
		Name:       name,
		Partitions: source.Partitions,
		Configs:    configs,
		Import: catalog.Import{
			EpochBase: max(source.HighestEpoch, 0) + migrate.EpochMargin,
			ReadOnly:  true,
			Record:    encode(record),
		},
	}
	rejected := m.opts.Catalog.CheckImport(topic)
	_, appeared := m.opts.Catalog.Topic(name)
	if rejected != nil && !appeared { // adoptCopiesLocked decides about a topic that was created during the check.
		return rejected
	}
	for key, value := range configs {
		label := name + ": " + key
		if !slices.ContainsFunc(skipped, func(s migrate.Item) bool { return s.Name == label }) {
			j.result.Copied = append(j.result.Copied, migrate.Item{Kind: "setting", Name: label + "=" + value})
		}
	}
	row.Lag = row.Offsets
	p.fresh = append(p.fresh, candidate{topic, record})
	p.names = append(p.names, name)
	return nil
}

// estimate reports the duration for the new topics, and warns if they do not fit or take too long.
func (m *Manager) estimate(j *job, p *proposal, f findings) {
	e := migrate.Estimate{BytesPerSecond: f.sample.Rate, Measured: true}
	var unknown, tiered []string
	for _, c := range p.fresh {
		size, ok := f.sizes[c.topic.Name]
		e.Bytes += max(size.Bytes, 0)
		if !ok || size.Bytes < 0 {
			unknown = append(unknown, c.topic.Name)
		}
		if size.Tiered {
			tiered = append(tiered, c.topic.Name)
		}
	}
	j.warnAbout("the source does not report sizes in tiered storage, and may read it more slowly; these sizes are extrapolated from the records on its brokers, or unknown", tiered)
	j.warnAbout("duration and free space were not checked, because the source did not report these sizes, which needs DESCRIBE on its cluster",
		filter(unknown, func(name string) bool { return !f.sizes[name].Tiered }))
	j.warnAbout("duration and free space were not checked, because the sizes of these tiered topics are unknown",
		filter(unknown, func(name string) bool { return f.sizes[name].Tiered }))
	if free, ok := m.opts.FreeBytes(); ok && e.Bytes > free {
		j.warnf("the topics take %s, but only %s is free here; add space, or the copy will fill the disk",
			phrase.Bytes(float64(e.Bytes)), phrase.Bytes(float64(free)))
	}
	// The copy runs at the lower of the limit and the measured rate.
	if limit := float64(p.source.BytesPerSecond); limit > 0 && (f.sample.Rate <= 0 || limit <= f.sample.Rate) {
		e.BytesPerSecond = limit
		e.Measured = false
	}
	if e.BytesPerSecond > 0 {
		e.Seconds = float64(e.Bytes) / e.BytesPerSecond
	}
	if len(p.fresh) > 0 && len(unknown) == 0 && (e.BytesPerSecond > 0 || e.Bytes == 0) {
		j.result.Estimate = &e
	}
	j.warnAbout("the copy may miss tombstones and keep deleted keys, because it takes longer than delete.retention.ms; raise that setting on the source for these topics",
		filter(p.names, func(name string) bool { return dropsTombstonesWithin(f.topics[name], e.Seconds) }))
}

// dropsTombstonesWithin reports whether compaction on the source can remove a tombstone of this age.
func dropsTombstonesWithin(t survey.Topic, seconds float64) bool {
	ms, err := strconv.ParseFloat(t.Setting("delete.retention.ms"), 64)
	return err == nil && ms < 1000*seconds && strings.Contains(t.Setting("cleanup.policy"), "compact")
}

// reportSource adds the parts of the comparison that need no copy.
func (m *Manager) reportSource(ctx context.Context, j *job, p *proposal, f findings) {
	if len(p.names) == 0 {
		return
	}
	j.setPending("reading the groups of the source")
	c, source := &comparison{}, p.readGroups(ctx, p.names, p.selection)
	c.addUnread(source)
	m.addStreamsGroups(c, source.groups)
	for _, name := range p.names {
		c.addSourceEnds(name, f.ends[name], false)
	}
	for _, g := range source.groups {
		if len(g.Offsets) > 0 {
			c.result.Copied = append(c.result.Copied, migrate.Item{Kind: "group", Name: g.Name})
		}
	}
	p.groups = source.groups
	c.result.Together = p.together(source.groups, p.names)
	j.addComparison(c)
}

// omitCopied removes the topics that an earlier start has selected from the missing topics of each set.
func (m *Manager) omitCopied(sets []migrate.Together, clusterID string) {
	sources := m.sources()
	copied := map[string]bool{}
	for _, c := range m.copies().in(migrate.Copying, migrate.Closing, migrate.Finished) {
		copied[c.Name] = sources[c.Source].ClusterID == clusterID && c.Outcome != migrate.Aborted
	}
	for i := range sets {
		sets[i].Missing = filter(sets[i].Missing, func(name string) bool { return !copied[name] })
	}
}

// reportAccess copies ACLs and quotas, or predicts the outcome. A failure is a warning, because finish repeats it.
func (m *Manager) reportAccess(ctx context.Context, j *job, p *proposal, step accessStep) {
	if len(p.names) == 0 {
		return
	}
	j.setPending("reading the ACLs and quotas of the source")
	c := &comparison{}
	m.addAccess(ctx, c, p.link, accessScope{topics: p.names, groups: p.groups, selection: p.selection, step: step})
	j.addComparison(c)
}
