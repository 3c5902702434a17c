package manager

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/security/acl"
)

// A round starts from what the source has. It copies what it can, and then gives each part a verdict: the part is
// verified as of the round's start, or it is an omission. The result replaces the list of the source (inventory.go).

const (
	// saveFirst must precede any advice to delete a copy, which may have the only records of a topic.
	saveFirst = "first save the records that only this cluster has (docs/operate/restore-topic.md)"
	// probeName completes a prefix to the name of a topic that should not exist.
	probeName = "ottla-permission-probe"
)

// round collects the list of one source. Its blocking differences are the omissions.
type round struct {
	comparison
	link        *link // whose topics were listed after began, for a standby
	key         string
	began       time.Time
	followed    map[string]followedTopic // the copies that were Copying at the start
	groups      map[migrate.Selection][]survey.Group
	verified    map[migrate.Kind]time.Time // holds unless the kind has an omission
	onlyHere    []migrate.Item
	offsetsAsOf map[string]time.Time
	excused     []time.Time // see noteExcused
	// hasOwnTopic means that a topic that is open here has the name of a matching one. Its ACLs are not followed.
	hasOwnTopic bool
}

// omit adds an omission. Its text has the cause and the cure.
func (c *comparison) omit(kind migrate.Kind, name, format string, args ...any) {
	c.add(kind, migrate.Blocking, name, format, args...)
}

func (r *round) addOnlyHere(kind, name, reason string) {
	r.onlyHere = append(r.onlyHere, migrate.Item{Kind: kind, Name: name, Reason: reason})
}

// runRound completes a round whose topics have been followed, and publishes its list.
func (m *Manager) runRound(ctx context.Context, r *round) {
	r.verified = map[migrate.Kind]time.Time{
		migrate.OfTopics: r.began, migrate.OfSettings: r.began, migrate.OfOffsets: r.began,
	}
	m.followGroups(ctx, r, m.copies().bySource()[r.key].in(migrate.Copying))
	cs := m.copies().bySource()[r.key]
	scopes := m.standbys.scopesOf(r.key, cs)
	r.judgeFollowed(len(scopes) > 0)
	m.listUnstarted(r, cs)
	for _, s := range scopes {
		m.keepUp(ctx, r, s, cs)
	}
	if len(scopes) > 0 {
		r.differences = append(r.differences, m.compareSchemas(ctx, r.link)...)
		if err := m.standbys.noteAgreed(r, cs.running()); err != nil {
			r.omit(migrate.OfAccess, everything, "failed to store the time of the copied ACLs; will retry: %v", err)
		}
	}
	// A source that has died during the round has caused failures that say nothing about what the standby has.
	if len(scopes) > 0 && len(r.with(migrate.Blocking)) > 0 {
		if _, err := r.link.cluster(ctx); err != nil {
			m.standbys.storeList(r.key, true)
			return
		}
	}
	m.standbys.publish(ctx, r, cs.running())
}

// publish replaces the list of the source. running are the copies that the round has relied on.
func (m *standbyManager) publish(ctx context.Context, r *round, running copies) {
	v := inventory{
		Listed:      r.began.UTC(),
		Verified:    map[migrate.Kind]time.Time{},
		Copies:      len(running),
		Omissions:   sortOmissions(r.with(migrate.Blocking)),
		OnlyHere:    shorten(r.onlyHere),
		skipped:     r.result.Skipped,
		offsetsAsOf: r.offsetsAsOf,
	}
	if len(r.excused) > 0 {
		v.OffsetsWait = new(slices.MinFunc(r.excused, time.Time.Compare))
	}
	onlyHere := topicsOf(r.onlyHere) // also those of stopped copies, which the round has not followed
	source := m.judge(running, func(c topicCopy) bool {
		return r.link.state.kept[c.ID] && !onlyHere[c.Name] && c.Code != migrate.CodeRecreated
	})
	if source.verdict != continuous {
		clear(r.verified)
	}
	for _, c := range running {
		v.Newest = later(v.Newest, c.Started)
	}
	for _, d := range v.Omissions {
		r.unverify(d.Kind)
	}
	m.mu.Lock()
	maps.Copy(v.Verified, m.lists[r.key].Verified)
	for kind, at := range r.verified {
		v.Verified[kind] = later(v.Verified[kind], at).UTC()
	}
	maps.DeleteFunc(v.Verified, func(_ migrate.Kind, at time.Time) bool { return at.IsZero() })
	if ctx.Err() == nil { // Otherwise the failures are those of the follower's end.
		m.lists[r.key] = v
	}
	m.mu.Unlock()
	m.storeList(r.key, false)
}

// unverify withdraws the verdict on a kind that has an omission, and on the kinds that depend on it.
func (r *round) unverify(kind migrate.Kind) {
	delete(r.verified, kind)
	switch kind {
	case migrate.OfGroups:
		delete(r.verified, migrate.OfOffsets)
	case migrate.OfTopics: // The round reads these only for the topics that are being copied.
		delete(r.verified, migrate.OfAccess)
		delete(r.verified, migrate.OfOffsets)
		delete(r.verified, migrate.OfSettings)
	}
}

// judgeFollowed gives a verdict on the partitions and settings of each followed topic.
func (r *round) judgeFollowed(isStandby bool) {
	for name, t := range r.followed {
		switch {
		case isDeleted(t.source): // Unlike a listing, a request by name tells a missing topic from a forbidden one.
			r.addOnlyHere("topic", name, "the source has deleted it; bring it back as in docs/operate/restore-topic.md, or delete it here if its records are not needed")
		case t.source.Err != nil && isStandby:
			r.omit(migrate.OfTopics, name, "failed to describe the topic on the source, so its id, partitions and settings are not verified; check the topic and the permissions there: %v", t.source.Err)
		case t.source.Err == nil && t.err != nil:
			r.omit(migrate.OfSettings, name, "%v", t.err)
		}
	}
}

// addOffsets adds the verdict on the groups. The offsets as a whole are as old as those of the oldest group.
func (r *round) addOffsets(v offsetsVerdict) {
	r.differences = append(r.differences, v.omissions...)
	names := slices.SortedFunc(maps.Keys(v.asOf), func(a, b string) int { return v.asOf[a].Compare(v.asOf[b]) })
	r.offsetsAsOf = map[string]time.Time{}
	for _, name := range names[:min(len(names), itemsMax)] {
		r.offsetsAsOf[name] = v.asOf[name].UTC()
		r.verified[migrate.OfOffsets] = earlier(r.verified[migrate.OfOffsets], v.asOf[name])
	}
}

// listOwnGroups adds the groups that have offsets only on this cluster.
func (r *round) listOwnGroups(plan offsetsPlan) {
	for id, g := range plan {
		if g.own && !g.onSource {
			r.addOnlyHere("group", id.name, "a client has committed its offsets here")
		}
	}
}

// listUnstarted adds the topics that the start of an ordinary copy would select now.
func (m *Manager) listUnstarted(r *round, cs copies) {
	started, known := filter(cs.in(migrate.Copying), topicCopy.needsStart).startPatterns()
	if !known || len(started) == 0 || !r.link.rules().reportsOtherTopics {
		return
	}
	for _, name := range r.link.topics {
		if started.match(name) && !m.wasCopied(name) {
			r.omit(migrate.OfTopics, name, "the topic matches, but is not being copied")
		}
	}
}

// listTopics gives a verdict on each topic of the source that a standby's patterns match, and returns those that this
// cluster lacks.
func (m *Manager) listTopics(r *round, started patterns) (missing []string) {
	sources := m.sources()
	for _, name := range filter(r.link.topics, started.match) {
		c, found := m.copyNamed(name)
		if !found {
			missing = append(missing, name)
			continue
		}
		if c.State == migrate.Copying && sources[c.Source].ClusterID == r.link.source.ClusterID {
			// judgeFollowed has the verdict, or the list of another connection. A copy that has just started has none,
			// but it has no time until which it is complete either.
			continue
		}
		r.omit(migrate.OfTopics, name, "%s", nameInUse(c))
		r.hasOwnTopic = r.hasOwnTopic || !c.Import.ReadOnly
	}
	return missing
}

// copyNamed returns a topic of this cluster. Its record is zero unless it is a copy.
func (m *Manager) copyNamed(name string) (topicCopy, bool) {
	t, found := m.opts.Catalog.Topic(name)
	if !found || t.Import.Record == "" {
		return topicCopy{Topic: t}, found
	}
	return decode(t), true
}

// nameInUse returns the cause and the cure for a topic of the source whose name another topic has here.
func nameInUse(c topicCopy) string {
	holder := "an earlier copy that has ended"
	switch {
	case c.Import.EpochBase == 0:
		return migrate.Exists + ", and is not a copy; save its records, and delete it here"
	case c.State == migrate.Copying:
		holder = "a copy from another source"
	case c.State == migrate.Stopped:
		holder = "an earlier copy that has stopped"
	}
	return "the source's topic is not being copied, because " + holder + " has its name here; " + saveFirst +
		", and then delete the topic here, so that the standby copies it"
}

// listLeftovers adds the copies that are no longer followed, and whose topic the source no longer has.
func (r *round) listLeftovers(ctx context.Context, cs copies) {
	topics, err := query(ctx, r.link.describe, cs.names())
	if err != nil {
		r.omit(migrate.OfTopics, everything, "failed to look up the topics of ended copies on the source: %v", err)
		return
	}
	for _, c := range cs {
		if source := topics[c.Name]; isDeleted(source) {
			r.addOnlyHere("topic", c.Name, "the source has deleted it")
		} else if c.isRecreated(source) {
			r.addOnlyHere("topic", c.Name, "the source's topic of this name is a new one")
		}
	}
}

// listHidden adds an omission if permissions may have removed a matching topic from the source's listing. It probes a
// name for each pattern, and for each ACL that could hide a topic from a user who may describe the others.
func (r *round) listHidden(ctx context.Context, started patterns, s migrate.Selection) {
	var probes, prefixes []string
	for _, p := range started {
		if name, single := nameOf(p.String()); single {
			probes = append(probes, name)
		} else {
			prefix, _ := p.LiteralPrefix()
			probes = append(probes, prefix+probeName)
			prefixes = append(prefixes, prefix)
		}
	}
	if len(prefixes) > 0 {
		rules, err := r.link.survey.Rules(ctx)
		if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
			delete(r.verified, migrate.OfTopics)
			if s.NoACLs { // Otherwise the ACLs themselves are an omission.
				r.omit(migrate.OfTopics, everything, "ACLs may hide matching topics from the standby: %s",
					survey.Unread("read the ACLs", "DESCRIBE on the cluster", err))
			}
		}
		probes = append(probes, probesFor(rules, started, prefixes)...)
	}
	denied, err := r.link.survey.Denied(ctx, filter(probes, func(name string) bool {
		_, listed := slices.BinarySearch(r.link.topics, name)
		_, followed := r.followed[name]
		return !listed && !followed
	}))
	if err != nil {
		r.omit(migrate.OfTopics, everything, "failed to check whether the source hides topics: %v", err)
	}
	for i, name := range denied {
		denied[i] = strings.Replace(name, probeName, "*", 1)
	}
	if len(denied) > 0 {
		r.omit(migrate.OfTopics, everything, "the source hides any topic named %s from the standby's user; grant it DESCRIBE, READ and DESCRIBE_CONFIGS on those, or use patterns that exclude them", some(denied))
	}
}

// probesFor returns a name for each rule that may apply to a selected topic.
func probesFor(rules []acl.Rule, started patterns, prefixes []string) (names []string) {
	for _, rule := range rules {
		if rule.Resource != kmsg.ACLResourceTypeTopic || rule.Name == acl.AnyName {
			continue
		}
		extends := func(prefix string) bool { return strings.HasPrefix(rule.Name, prefix) }
		switch {
		case rule.Pattern != kmsg.ACLResourcePatternTypePrefixed:
			if started.match(rule.Name) && !strings.HasPrefix(rule.Name, "__") { // Internal topics are not copied.
				names = append(names, rule.Name)
			}
		case slices.ContainsFunc(prefixes, extends):
			names = append(names, rule.Name+probeName)
		}
	}
	return names
}
