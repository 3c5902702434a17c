package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// This file has the comparison of running copies with their sources, which status and finish share. It reads both
// sides afresh, and changes neither. Whatever it cannot read is a difference. Check and start, which have no copy yet,
// use its parts that need only the source.

const (
	// reachTimeout is how long a status and a forced finish wait for the first response of a source.
	reachTimeout = 4 * time.Second
	// everything is the name of a difference that concerns all of its kind.
	everything = "*"
)

// comparison is the result of comparing some copies with their sources.
type comparison struct {
	differences []migrate.Difference
	// failure is the first error that may be temporary. retried has the differences of all such errors.
	failure error
	retried map[migrate.Difference]bool
	// unreachable has the copies whose source has not responded, so that nothing about them was compared.
	unreachable copies
	// lost has the copies whose records could not be compared. It includes unreachable.
	lost copies

	ends   map[topicID][]survey.Ends // of the copies that are not lost
	result migrate.Response          // has only Copied, Skipped and Together
	parts  []comparedPart
}

// comparedPart is a set of copies with one source and one selection.
type comparedPart struct {
	link   *link
	copies copies
	groups []survey.Group
}

func (c *comparison) add(kind migrate.Kind, severity migrate.Severity, name, format string, args ...any) {
	c.differences = append(c.differences, migrate.Difference{
		Kind:     kind,
		Severity: severity,
		Name:     name,
		Reason:   fmt.Sprintf(format, args...),
	})
}

// fail adds the difference for something that could not be read.
func (c *comparison) fail(kind migrate.Kind, name string, err error) {
	c.add(kind, migrate.Blocking, name, "%v", err)
	c.failure = cmp.Or(c.failure, err)
	if c.retried == nil {
		c.retried = map[migrate.Difference]bool{}
	}
	c.retried[c.differences[len(c.differences)-1]] = true
}

func (c *comparison) merge(other *comparison) {
	maps.Copy(c.retried, other.retried)
	c.differences = append(c.differences, other.differences...)
	c.failure = cmp.Or(c.failure, other.failure)
	c.unreachable = append(c.unreachable, other.unreachable...)
	c.lost = append(c.lost, other.lost...)
	c.parts = append(c.parts, other.parts...)
	maps.Copy(c.ends, other.ends)
	c.result.Copied = append(c.result.Copied, other.result.Copied...)
	c.result.Skipped = append(c.result.Skipped, other.result.Skipped...)
	c.result.Together = append(c.result.Together, other.result.Together...)
}

// with returns the differences of one severity.
func (c *comparison) with(severity migrate.Severity) []migrate.Difference {
	return filter(c.differences, func(d migrate.Difference) bool { return d.Severity == severity })
}

func (c *comparison) isPending(kind migrate.Kind) bool {
	return slices.ContainsFunc(c.differences, func(d migrate.Difference) bool {
		return d.Kind == kind && d.Severity == migrate.Pending
	})
}

// comparer compares the copies of one job. It keeps its links between comparisons.
type comparer struct {
	*Manager
	job   *job
	links map[string]*link // by the key of the source
}

func (m *Manager) newComparer(j *job) *comparer { return &comparer{m, j, map[string]*link{}} }

// compare compares the copies that are Copying or Stopped.
func (o *comparer) compare(ctx context.Context, cs copies) *comparison {
	all := o.eachSource(ctx, cs, func(c *comparison, l *link, ofSource copies) {
		err := o.reach(ctx, l)
		if err == nil {
			l.followed = ofSource
			err = o.readSource(ctx, l).refusal()
		}
		if errors.Is(err, errRestored) { // eachSource reports the stopped copies.
			return
		}
		if err != nil {
			c.setUnreachable(ofSource, err)
			return
		}
		o.compareTopics(c, l, ofSource)
		for _, t := range ofSource {
			c.differences = append(c.differences, idDifferences(t.Name, t.ID, t.Record)...)
		}
		o.compareSettings(ctx, c, l, ofSource)
		for _, part := range ofSource.bySelection() {
			groups := o.compareGroups(ctx, c, l, part, cs)
			c.parts = append(c.parts, comparedPart{l, part, groups})
			o.addAccess(ctx, c, l, accessScope{
				topics:    part.names(),
				groups:    groups,
				selection: part[0].Selection,
				step:      beforeFinish,
			})
		}
		// The ends come last. If they have not changed since before the comparison, it has seen the final source.
		o.compareRecords(ctx, c, l, ofSource)
	})
	all.differences = append(all.differences, o.adviseRetentionHere(ctx, all.lost)...)
	return all
}

// reach checks the identity of a source, and lists its topics. An ordinary finish is patient, because it has no result
// without the source.
func (o *comparer) reach(ctx context.Context, l *link) error {
	if r := o.job.request; r.Operation == migrate.Finish && !r.Force {
		return l.listCurrent(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	probe := *l
	done := make(chan error, 1)
	o.running.Go(func() { // The client ignores ctx while it opens a connection.
		_, err := probe.cluster(ctx)
		done <- err
	})
	select {
	case err := <-done:
		l.topics = probe.topics
		return err
	case <-time.After(reachTimeout + closingInterval):
		return survey.Explain(context.DeadlineExceeded)
	}
}

// compareEnds is the part of compare that concerns records. It is cheap enough to repeat while they are pending.
func (o *comparer) compareEnds(ctx context.Context, cs copies) *comparison {
	return o.eachSource(ctx, cs, func(c *comparison, l *link, ofSource copies) {
		o.compareRecords(ctx, c, l, ofSource)
	})
}

// eachSource calls f in parallel for the running copies of each source, so that dead sources share their timeout.
func (o *comparer) eachSource(ctx context.Context, cs copies, f func(*comparison, *link, copies)) *comparison {
	all := &comparison{ends: map[topicID][]survey.Ends{}, retried: map[migrate.Difference]bool{}}
	running := cs.in(migrate.Copying).bySource()
	sources := o.sources()
	results := make([]comparison, len(running))
	var calls sync.WaitGroup
	for i, key := range slices.Sorted(maps.Keys(running)) {
		results[i].ends = map[topicID][]survey.Ends{}
		var err error
		l := o.links[key]
		if l == nil {
			l, err = o.connect(ctx, sources[key])
		}
		o.links[key] = l
		if err != nil {
			results[i].setUnreachable(running[key], err)
			continue
		}
		calls.Go(func() { f(&results[i], l, running[key]) })
	}
	calls.Wait()
	for i := range results {
		all.merge(&results[i])
	}
	lost := map[topicID]bool{}
	for _, c := range all.lost {
		lost[c.ID] = true
	}
	for _, c := range o.reread(cs) { // They may have changed during the comparison.
		all.differences = append(all.differences, o.recordOmissions(c)...)
		if c.State == migrate.Stopped && !lost[c.ID] {
			all.lost = append(all.lost, c)
		}
	}
	return all
}

func (c *comparison) setUnreachable(cs copies, err error) {
	c.unreachable = append(c.unreachable, cs...)
	c.lost = append(c.lost, cs...)
	for _, t := range cs {
		c.fail(migrate.OfRecords, t.Name, fmt.Errorf("the topic, its groups and its ACLs were not compared: %w", err))
	}
}

// compareTopics adds the source's topics that would stay behind. Only one that a start would have selected is
// blocking, so that a wide pattern can still finish the first of several waves.
func (o *comparer) compareTopics(c *comparison, l *link, cs copies) {
	if !l.rules().reportsOtherTopics {
		return
	}
	started, known := cs.startPatterns()
	isStandby := len(cs.standbys()) > 0
	finishesAll := len(o.job.patterns) == 0
	for _, name := range l.topics {
		atStart := known && started.match(name)
		now := !finishesAll && o.job.patterns.match(name)
		stillSelected := atStart && (now || finishesAll)
		if earlier, found := o.copyNamed(name); isStandby && found && stillSelected && earlier.hidesSource() {
			c.add(migrate.OfTopics, migrate.Blocking, name, "%s", nameInUse(earlier))
			continue
		}
		if o.wasCopied(name) {
			continue
		}
		switch {
		case stillSelected, now && !known:
			c.add(migrate.OfTopics, migrate.Blocking, name,
				"the topic matches, but is not being copied; run `ottla migrate start` again to add it")
		case now || atStart:
			c.add(migrate.OfTopics, migrate.Warning, name, "the topic is not being copied, and stays on the source")
		}
	}
}

// hidesSource reports whether a copy has ended without all records of its source, whose topic it keeps from a standby.
func (c topicCopy) hidesSource() bool {
	return c.State.Ended() && (c.Forced || c.State == migrate.Aborted)
}

// wasCopied reports whether this cluster has a topic of this name that is or was a copy.
func (m *copyState) wasCopied(name string) bool {
	t, exists := m.opts.Catalog.Topic(name)
	return exists && t.Import.EpochBase > 0 // which remains after forget
}

func (o *comparer) compareSettings(ctx context.Context, c *comparison, l *link, cs copies) {
	topics, err := query(ctx, l.describe, cs.names())
	if err != nil {
		c.fail(migrate.OfSettings, everything, fmt.Errorf("failed to read the settings of the topics: %w", err))
		return
	}
	// A standby that is about to be opened needs the advice for a move.
	waiting := len(cs.standbys()) == len(cs) && o.job.request.Operation != migrate.Finish
	p := l.policy(migrate.Selection{Standby: waiting})
	c.differences = append(c.differences, o.advise(ctx, l, cs.names(), topics, p)...)
	for _, t := range cs {
		source := topics[t.Name]
		if isDeleted(source) { // compareRecords reports it.
			continue
		}
		switch {
		case t.isRecreated(source):
			c.add(migrate.OfRecords, migrate.Blocking, t.Name, recreated)
			c.lost = append(c.lost, t)
		case source.Err != nil || source.ConfigErr != nil:
			// A shorter retention, or the loss of compaction, would remove records.
			c.fail(migrate.OfSettings, t.Name,
				fmt.Errorf("failed to read the settings of the topic: %w", cmp.Or(source.Err, source.ConfigErr)))
		default:
			configs, skipped := o.settings(t.Name, source)
			c.result.Skipped = append(c.result.Skipped, skipped...)
			if !t.Follows(configs) {
				c.add(migrate.OfSettings, migrate.Pending, t.Name,
					"the settings of the topic have changed on the source")
			}
		}
	}
}

func (m *Manager) addAccess(ctx context.Context, c *comparison, l *link, s accessScope) {
	access, err := m.compareAccess(ctx, l, s)
	c.differences = append(c.differences, access.differences...)
	c.result.Copied = append(c.result.Copied, access.copied...)
	c.result.Skipped = append(c.result.Skipped, access.skipped...)
	if err != nil {
		c.fail(migrate.OfAccess, everything, err)
	}
}
