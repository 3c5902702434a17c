package console

// This file has the checks of the overview that need DESCRIBE on the cluster.

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/protocol/migrate"
	"ottla/internal/protocol/overview"
	"ottla/internal/protocol/sources"
)

const (
	// standbyLagMax is how far a standby may be behind, as in the alert OttlaStandbyLags.
	standbyLagMax = 5 * time.Minute
	// reserveKey is the setting for the free space below which Ottla rejects records.
	reserveKey = "log.free.disk.min.bytes"
)

// brokerSurvey holds the cluster's responses.
type brokerSurvey struct {
	sources  sources.Report
	report   *overview.Report
	disks    []query.Disk
	reserves map[int32]int64 // reserveKey by broker, where it is known
	copies   []migrate.Topic
	standbys []migrate.Standby

	sourcesErr, reportErr, disksErr, copiesErr error
}

func deniedSurvey(err error) *brokerSurvey {
	return &brokerSurvey{sourcesErr: err, reportErr: err, disksErr: err, copiesErr: err}
}

func surveyBrokers(ctx context.Context, c *query.Client, cluster *query.Cluster, mayReadSettings bool) *brokerSurvey {
	s := &brokerSurvey{}
	var requests sync.WaitGroup
	requests.Go(func() { s.report, s.reportErr = c.Overview(ctx, cluster) })
	requests.Go(func() { s.disks, s.disksErr = c.Disks(ctx, cluster) })
	s.sources, s.sourcesErr = c.Sources(ctx, applicationsShown)
	switch {
	case s.sourcesErr == nil:
		requests.Go(func() { s.copies, s.standbys, s.copiesErr = c.Copies(ctx) })
		if mayReadSettings {
			s.reserves = diskReserves(ctx, c, cluster)
		}
	case !errors.Is(s.sourcesErr, sources.ErrUnsupported): // It is unknown whether this is Ottla.
		s.copiesErr = s.sourcesErr
	}
	requests.Wait()
	return s
}

// diskReserves omits the brokers whose setting cannot be read.
func diskReserves(ctx context.Context, c *query.Client, cluster *query.Cluster) map[int32]int64 {
	names := make([]string, len(cluster.Brokers))
	for i, b := range cluster.Brokers {
		names[i] = strconv.Itoa(int(b.NodeID))
	}
	configs, _, _ := c.BrokerConfigs(ctx, names, []string{reserveKey})
	reserves := map[int32]int64{}
	for i, b := range cluster.Brokers {
		for _, config := range configs[names[i]] {
			if config.Name == reserveKey && config.Value != nil {
				reserves[b.NodeID], _ = strconv.ParseInt(*config.Value, 10, 64)
			}
		}
	}
	return reserves
}

func (r *request) checkBrokers(cluster *query.Cluster, s *brokerSurvey) *check {
	c := &check{Subject: "Brokers", Link: r.link("/broker", nil)}
	c.Passed = "All partitions have a leader, and are in sync."
	if s.report != nil && s.report.Assessed {
		c.Passed += " No broker is unfit, as it would be with a full disk."
	}
	counts := &brokerPage{Cluster: cluster, Leads: map[int32]int{}}
	counts.countPartitions()
	if n := float64(counts.Leaderless); n > 0 {
		c.find(harmful, c.Link, phrase.Plural(n, "partition is", "partitions are")+" without a leader.")
	}
	if n := float64(counts.OutOfSync); n > 0 {
		c.find(warning, c.Link, phrase.Plural(n, "partition has", "partitions have")+" replicas that are out of sync.")
	}
	if r.mayHideTopics() {
		c.skip(onlyVisible)
	}
	for _, crowding := range s.sources.Crowded {
		c.find(harmful, r.link("/producers", nil), "Connections are running out. "+crowding.Finding())
	}
	switch {
	case s.reportErr == nil:
		for _, problem := range clusterProblems(s.report) {
			c.find(warning, r.link("/cluster", nil), problem)
		}
	// A cluster that has no such report leaves no gap.
	case !errors.Is(s.reportErr, overview.ErrUnsupported):
		c.skip(r.whyNot(s.reportErr))
	}
	return c
}

func (r *request) checkDisks(s *brokerSurvey) *check {
	c := &check{Subject: "Disks", Link: r.link("/broker", nil)}
	if s.report != nil && s.report.Level > 1 {
		// Such a cluster reports no sizes. A broker whose disk is full becomes unfit, which checkBrokers shows.
		return c
	}
	if s.disksErr != nil {
		c.skip(r.whyNot(s.disksErr))
		return c
	}
	if len(s.disks) == 0 { // An old broker responds so to a user without the permission.
		c.skip("The cluster has reported no disk.")
	}
	fullest := 0.0
	for _, d := range s.disks {
		used := 1 - float64(d.Free)/float64(d.Total)
		text := fmt.Sprintf("The disk of broker %d is %s full, with %s free.",
			d.Broker, phrase.Percent(used), size(d.Free))
		reserve, hasReserve := s.reserves[d.Broker]
		switch {
		case d.LacksLeader():
			c.skip(fmt.Sprintf("Broker %d does not report its disk while a volume has no owner.", d.Broker))
		case d.Err != nil:
			c.find(warning, c.Link, fmt.Sprintf("Failed to check the disk of broker %d: %v", d.Broker, d.Err))
		case d.Total <= 0 || d.Free < 0:
			c.skip(fmt.Sprintf("Broker %d does not report the size of its disk.", d.Broker))
		case d.Free < reserve:
			c.find(harmful, c.Link, text+" That is below "+reserveKey+", so the broker rejects records.")
		case d.Free/2 < reserve || used >= diskFullShare:
			c.find(warning, c.Link, text+" Add disk space, or shorten the retention of large topics.")
		case !hasReserve && s.sourcesErr == nil: // Only Ottla has that setting.
			c.skip(text + " Whether that is below " + reserveKey + " is unknown: reading it needs DESCRIBE_CONFIGS on the cluster.")
		default:
			fullest = max(fullest, used)
		}
	}
	c.Passed = "The fullest is " + phrase.Percent(fullest) + " full."
	return c
}

func (r *request) checkLeaks(s *brokerSurvey) *check {
	c := &check{Subject: "Leaks", Link: r.link("/producers", nil)}
	i := r.console.investigations.get(r.user)
	hasVerdict := i != nil && i.Verdict != nil
	if i.FoundLeak() {
		c.find(warning, c.Link, "Your investigation has found a leak. "+i.View().Sentence)
	}
	switch {
	case hasVerdict && errors.Is(s.sourcesErr, sources.ErrUnsupported):
		c.skip("Only Ottla reports leaks by itself. The page Producers has the result of your investigation.")
		return c
	case s.sourcesErr != nil:
		c.skip(r.whyNot(s.sourcesErr))
		return c
	}
	for _, leak := range s.sources.Advice() {
		c.find(warning, c.Link, "This looks like a leak. "+leak.Finding)
	}
	if caution := s.sources.Caution(); caution != "" {
		c.find(harmless, c.Link, caution)
	}
	if err := s.sources.Incomplete(); err != nil {
		c.skip(phrase.Capital(err.Error()) + ".")
	} else if s.sources.Verdict == "" {
		c.skip("This broker is too old to report leaks. Run an investigation on the page Producers.")
	}
	// Shown only if there is neither a finding nor a gap.
	c.Passed = "No client creates producers continuously. " + s.sources.Scope()
	return c
}

func (r *request) checkCopies(s *brokerSurvey) *check {
	c := &check{Subject: "Standby and copies", Link: r.link("/topics", nil)}
	if s.copiesErr != nil {
		c.skip(r.whyNot(s.copiesErr))
	}
	for _, standby := range s.standbys {
		if standby.Ended {
			continue
		}
		note := newStandbyNote(standby)
		switch behind := time.Since(standby.CompleteUntil); {
		case note.Incomplete:
			c.find(harmful, c.Link, note.Verdict+" "+note.Lines[0])
		case standby.CompleteUntil.IsZero():
			c.find(warning, c.Link, note.Verdict)
		case behind > standbyLagMax:
			c.find(warning, c.Link, "The standby is "+phrase.SpanInWords(behind.Seconds())+" behind its source.")
		default:
			c.Passed = note.Verdict
		}
	}
	for _, t := range s.copies {
		isHalted := t.State == migrate.Stopped || t.State == migrate.Blocked
		if isHalted || (t.Problem != "" && !t.State.Ended()) {
			c.find(warning, c.Link, fmt.Sprintf("The copy of %s is in the state %s. %s", t.Name, t.State, t.Problem))
		}
	}
	return c
}
