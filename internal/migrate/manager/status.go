package manager

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// lookBackTimeout limits the status's queries to the sources of finished copies, which run in parallel.
const lookBackTimeout = 3 * time.Second

func (m *Manager) status(ctx context.Context, j *job) error {
	cs, err := m.selected(j)
	if err != nil {
		return err
	}
	var c *comparison
	if !j.request.Local {
		j.setPending("comparing the copy with the source")
		c = m.newComparer(j).compare(ctx, cs)
		c.result.Copied = nil // these are predictions
		j.addComparison(c)
	}
	cs = m.report(ctx, j, cs)
	if c != nil {
		addHeldBack(j.result.Topics, cs, c)
	}
	if j.request.Hides != nil {
		restrict(&j.result, j.request.Hides)
	}
	if !j.request.Local {
		m.lookBack(ctx, j, m.switched(cs.in(migrate.Finished)))
	}
	return nil
}

// addHeldBack adds to the lag of each copy the offsets that its source holds back. If the comparison could not
// read the source's ends, the lag is unknown. rows is parallel to cs.
func addHeldBack(rows []migrate.Topic, cs copies, c *comparison) {
	lost := c.lost.nameSet()
	for i, t := range cs {
		if t.State == migrate.Copying && lost[t.Name] {
			rows[i].Lag = nil
			rows[i].SecondsLeft = nil
		}
		ends := filter(c.ends[t.ID], func(e survey.Ends) bool { return e.Underreplicated })
		if n := heldBack(ends); n > 0 && rows[i].Lag != nil {
			rows[i].Lag = new(*rows[i].Lag + n)
			rows[i].SecondsLeft = nil
		}
	}
}

// restrict removes those parts of a report that may name a hidden topic or group. Its topics must all be visible.
func restrict(r *migrate.Response, hides func(kmsg.ACLResourceType, string) bool) {
	const details = "to see the details, you need the permission ALTER on the cluster"
	shown := map[string]bool{}
	for i, t := range r.Topics {
		shown[t.Name] = true
		if t.State == migrate.Closing && t.Problem != "" { // The cause may be a group, or a topic of the same decision.
			r.Topics[i].Problem = "the copy cannot end yet; " + details
		}
	}
	if len(r.Warnings) > 0 {
		r.Warnings = []string{"the committed offsets or other parts of the copy are not up to date; " + details}
	}
	for i, d := range r.Differences {
		if d.Kind != migrate.OfRecords || !shown[d.Name] { // The other reasons may name groups, rules or more topics.
			r.Differences[i].Name = everything
			r.Differences[i].Reason = "there is a difference of the kind " + string(d.Kind) + "; " + details
		}
	}
	restrictStandbys(r.Standbys, details)
	r.Together = nil
	all := len(r.Skipped)
	r.Skipped = filter(r.Skipped, func(item migrate.Item) bool {
		topic, _, _ := strings.Cut(item.Name, ":")
		isOneGroup := item.Kind == "group" && !strings.Contains(item.Name, " ") // An item may list several.
		return (item.Kind == "setting" && shown[topic]) || (isOneGroup && !hides(kmsg.ACLResourceTypeGroup, item.Name))
	})
	if len(r.Skipped) < all {
		r.Skipped = append(r.Skipped, migrate.Item{Kind: "group", Name: "(other items)", Reason: details})
	}
}

// report adds the state of the copies to a job's result, and returns that state. It contacts no source.
func (m *Manager) report(ctx context.Context, j *job, cs copies) copies {
	r := m.poll(ctx, cs.active())
	cs = m.reread(cs) // a copy that has just ended has no reports
	j.result.Topics = m.rows(cs, r)
	m.standbys.reportLists(j, cs)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range cs {
		t := m.trackerLocked(c.ID)
		j.result.Skipped = append(j.result.Skipped, t.skipped...)
		j.result.Skipped = append(j.result.Skipped, t.skippedGroups...)
	}
	return cs
}

func (m *Manager) rows(cs copies, r reports) []migrate.Topic {
	rows := make([]migrate.Topic, len(cs))
	sources := m.sources()
	for i, c := range cs {
		m.track(c.ID, func(t *tracker) { rows[i] = t.describe(c, r.of(c)) })
		m.describeSource(&rows[i], sources[c.Source])
		if c.State == migrate.Copying {
			rows[i].CredentialsExpire = sources[c.Source].Connection.Expires
		}
	}
	return rows
}

// describeSource sets the fields of a row that depend on its source.
func (m *Manager) describeSource(row *migrate.Topic, s migrate.Source) {
	row.Source = s.Connection.Brokers
	row.SourceCluster = s.ClusterID
	row.SourceName = s.Rename.From
	row.Backup = sourceRulesOf(s, m.opts.Catalog.ClusterID()).isRestore()
	row.FromStandby = s.Restore == migrate.FromStandby
	row.MaybeBackup = s.MaybeBackup
}

// reconnect returns a link to the source of a finished copy. given, unless it is nil, replaces the known connection.
func (m *Manager) reconnect(
	ctx context.Context, key string, s migrate.Source, given *migrate.Connection,
) (*link, error) {
	m.mu.Lock()
	kept := m.retained[key]
	m.mu.Unlock()
	if given != nil {
		s.Connection = *given
	} else if s.SecretsRemoved {
		if !time.Now().Before(kept.until) {
			return nil, errors.New("its secrets were removed when the copy ended; to check it, run ottla migrate status with --from and --from-config")
		}
		s.Connection = kept.connection
	}
	s.Paused = false // Nothing is copied from it.
	return m.connect(ctx, s)
}

// lookBack reports the records that the sources of finished copies have, and the copies lack.
func (m *Manager) lookBack(ctx context.Context, j *job, finished copies) {
	j.setPending("checking the source for later writes")
	ctx, cancel := context.WithTimeout(ctx, lookBackTimeout)
	defer cancel()
	parts := finished.bySource()
	sources := m.sources()
	keys := slices.Sorted(maps.Keys(parts))
	found := make([]findings, len(keys))
	errs := make([]error, len(keys))
	left := make([]uncopied, len(keys))
	var running sync.WaitGroup
	for i, key := range keys {
		running.Go(func() {
			l, err := m.reconnect(ctx, key, sources[key], j.request.Source)
			if err == nil {
				_, err = l.cluster(ctx)
			}
			if err == nil {
				found[i].topics, err = l.survey.Topics(ctx, parts[key].names())
			}
			if err == nil {
				found[i].ends, err = l.survey.Ends(ctx, parts[key].names())
			}
			if err == nil {
				left[i] = m.findUncopied(ctx, j, l, parts[key])
			}
			errs[i] = err
			if err != nil && ctx.Err() != nil { // err may only say that the link was closed
				errs[i] = survey.Explain(ctx.Err())
			}
		})
	}
	running.Wait()
	written := map[string]*int64{}
	allLeft := uncopied{}
	for i, key := range keys {
		if errs[i] != nil {
			j.warnf("the source of %s was not checked for later writes: %v", some(parts[key].names()), errs[i])
			continue
		}
		maps.Copy(allLeft, left[i])
		for _, c := range parts[key] {
			written[c.Name] = writtenToSource(j, c, found[i].topics[c.Name], found[i].ends[c.Name])
		}
	}
	allLeft.warn(j)
	for i := range j.result.Topics {
		j.result.Topics[i].WrittenToSource = written[j.result.Topics[i].Name]
	}
}

// writtenToSource returns the value of Topic.WrittenToSource, and warns unless it is 0.
func writtenToSource(j *job, c topicCopy, source survey.Topic, ends []survey.Ends) *int64 {
	if isDeleted(source) {
		return new(int64(0))
	}
	now, err := extentOf(ends)
	if err := cmp.Or(source.Err, err); err != nil {
		j.warnf("the source of %s was not checked for later writes: %v", c.Name, err)
		return nil
	}
	extra := now.end - c.CopiedEnd
	switch {
	case c.isRecreated(source):
		j.warnf("%s: %s, and has %s there; a client may still use the source", c.Name, recreated, offsets(now.end))
		return &now.end
	case extra < 0 || c.Problem != "":
		j.warnf("the source of %s was not checked for later writes: its log no longer continues the copy", c.Name)
		return nil
	}
	if extra == 0 {
		return &extra
	}
	switch {
	case !c.Forced:
		j.warnf("%s: the source has grown by %s since the comparison; a producer still writes to the source, and these records are not copied", c.Name, offsets(extra))
	case now.end <= c.SourceEnd:
		j.warnf("%s: the forced finish left %s behind on the source; nothing was written there since", c.Name, offsets(extra))
	default:
		j.warnf("%s: the forced finish left %s behind, and the source has grown by %s since the last contact at %s; check whether a producer still writes to the source",
			c.Name, offsets(c.SourceEnd-c.CopiedEnd), offsets(now.end-c.SourceEnd), phrase.ClockSeconds(c.Contact))
	}
	return &extra
}
