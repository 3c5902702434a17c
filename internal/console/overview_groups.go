package console

// This file has the overview's checks of groups. On Ottla, one request yields the backlogs of hundreds of groups, and
// only those that look troubled are described. On other clusters, each group must be described.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/protocol/backlog"
)

const (
	// screenedGroupsMax limits the groups whose backlog the overview requests, and describedGroupsMax those whose
	// members and offsets it requests.
	screenedGroupsMax, describedGroupsMax = 5000, 500
	// attentionSeconds is how long unread records must have waited for a stall to need attention, as in the alert
	// OttlaGroupStalled. Some healthy consumers commit only every few minutes.
	attentionSeconds = 10 * 60
	// onlyVisible is the gap of a user from whom the cluster may hide groups or topics.
	onlyVisible = "Only the groups and topics that you are allowed to see were checked."
)

// groupSurvey holds the cluster's responses.
type groupSurvey struct {
	listed     int
	suspects   []*query.GroupDetail // described, with their backlog if there is one
	skipped    int                  // because of the limits
	denied     int
	unmeasured int // groups of which the broker reports only a part of the figures
	failed     int
	failure    error // the first of the failed groups
	listErr    error
}

// surveyGroups lists the groups, requests their backlogs, and describes the suspects: the groups that look troubled, or
// for which the cluster reports no backlog.
func surveyGroups(ctx context.Context, c *query.Client) (s groupSurvey) {
	var all []*query.GroupDetail
	for _, part := range c.GroupsByBroker(ctx, nil, nil) {
		s.listErr = cmp.Or(s.listErr, part.Err)
		for _, g := range part.Groups {
			all = append(all, &query.GroupDetail{Group: g, Coordinator: part.Broker})
		}
	}
	sortStable(all, compareByUse)
	s.listed = len(all)
	screened := all[:min(len(all), screenedGroupsMax)]
	s.skipped = len(all) - len(screened)
	c.AddBacklogs(ctx, screened...)
	var suspects []*query.GroupDetail
	for _, d := range screened {
		switch {
		case d.BacklogErr != nil:
			s.fail(d.BacklogErr)
		case d.Backlog == nil || looksTroubled(d):
			suspects = append(suspects, d)
		case d.Waiting().StalledSeconds == query.Unknown && len(d.Backlog.Topics) > 0:
			s.unmeasured++
		}
	}
	// Stopped groups may be many, and must not displace those that lose records.
	sortStable(suspects, by(func(d *query.GroupDetail) int64 { return -min(d.Retention().Lost, 1) }))
	s.skipped += max(len(suspects)-describedGroupsMax, 0)
	s.describe(ctx, c, suspects[:min(len(suspects), describedGroupsMax)])
	return s
}

// compareByUse puts the groups with members first.
func compareByUse(a, b *query.GroupDetail) int {
	switch {
	case (a.State == "Empty") == (b.State == "Empty"):
		return strings.Compare(a.Name, b.Name)
	case a.State == "Empty":
		return 1
	}
	return -1
}

// looksTroubled reports whether the backlog of a group may lead to a finding.
func looksTroubled(d *query.GroupDetail) bool {
	hasDeleted := slices.ContainsFunc(d.Backlog.Topics, func(t backlog.Topic) bool { return t.Deleted > 0 })
	if d.Retention().Lost > 0 || hasDeleted || isNearRetention(d) || expiresSoon(d) {
		return true
	}
	return !isDisused(d) && (isOverdue(d.Waiting()) || len(overdueUnsubscribed(d)) > 0)
}

// isDisused reports whether no application is expected to return to a group.
func isDisused(d *query.GroupDetail) bool {
	return isOneOff(d) || (d.Backlog != nil && d.Backlog.Abandoned)
}

// oneOffName matches the groups that tools name at random, as in the alerts OttlaGroupDown and
// OttlaGroupOffsetsExpireSoon.
var oneOffName = regexp.MustCompile(`^((console|perf)-consumer-[0-9]+|anonymous[.].+)$`)

func isOneOff(d *query.GroupDetail) bool {
	return d.State == "Empty" && oneOffName.MatchString(d.Name)
}

// isNearRetention follows the alert OttlaGroupNearRetention, but omits one-off groups. A monthly job looks abandoned,
// so that is no exemption.
func isNearRetention(d *query.GroupDetail) bool { return !isOneOff(d) && d.Retention().IsShort }

// expiresSoon follows the alert OttlaGroupOffsetsExpireSoon, which does not omit abandoned groups.
func expiresSoon(d *query.GroupDetail) bool {
	return !isOneOff(d) && d.Retention().Expiry.IsShort
}

func isOverdue(w query.Waiting) bool {
	return w.IsStalled() && max(w.StalledSeconds, w.AgeSeconds) >= attentionSeconds
}

func (s *groupSurvey) describe(ctx context.Context, c *query.Client, suspects []*query.GroupDetail) {
	names := make([]string, len(suspects))
	for i, d := range suspects {
		names[i] = d.Name
	}
	details, err := c.DescribeGroups(ctx, names...)
	for i, d := range details {
		failure := cmp.Or(err, d.Err)
		switch {
		// Unlike a failed group, a skipped one remains a suspect, because its backlog may still show a finding.
		case d.NotChecked():
			s.skipped++
		case failure != nil:
			s.fail(failure)
			continue
		case len(d.Positions) > 0 && query.CountedLag(d.Positions) == query.Unknown:
			s.unmeasured++
		}
		if report := suspects[i].Backlog; report != nil {
			d.SetBacklog(report)
		}
		s.suspects = append(s.suspects, d)
	}
}

func (s *groupSurvey) fail(err error) {
	if query.IsDenied(err) {
		s.denied++
		return
	}
	if errors.Is(err, kerr.GroupIDNotFound) { // The group was deleted after it was listed.
		return
	}
	s.failed++
	s.failure = cmp.Or(s.failure, err)
}

func groupCount(n int) string { return phrase.Plural(float64(n), "group", "groups") }

// groupGaps returns the reasons why the checks of groups are incomplete.
func (r *request) groupGaps(s *groupSurvey) (gaps []string) {
	if s.listErr != nil {
		gaps = append(gaps, "The list of groups is incomplete. "+r.whyNot(s.listErr))
	}
	if s.failed > 0 {
		gaps = append(gaps, "Failed to check "+groupCount(s.failed)+". "+r.whyNot(s.failure))
	}
	if s.skipped > 0 {
		gaps = append(gaps, fmt.Sprintf("There are too many groups or partitions for one page, so it has skipped %s of %s. To see all, run: %s",
			number(s.skipped), groupCount(s.listed), r.command("group list --wide")))
	}
	if s.unmeasured > 0 {
		gaps = append(gaps, "A part of the lag of "+groupCount(s.unmeasured)+" is unknown.")
	}
	if s.denied > 0 || r.lacks(need("DESCRIBE", "cluster", "")) || r.mayHideTopics() {
		gaps = append(gaps, onlyVisible)
	}
	return gaps
}

func (r *request) checkGroups(s *groupSurvey) (stalled, lost, deadlines *check) {
	link := r.link("/groups", nil)
	gaps := r.groupGaps(s)
	newCheck := func(subject, passed string) *check {
		return &check{Subject: subject, Link: link, Passed: passed, gaps: slices.Clone(gaps)}
	}
	stalled = newCheck("Stalled groups", "None among "+groupCount(s.listed)+".")
	lost = newCheck("Lost records", "No group is known to have lost any.")
	deadlines = newCheck("Deadlines", "No group is about to lose unread records.")
	sortStable(s.suspects, by(func(d *query.GroupDetail) int64 { return -d.Retention().Lost }))
	unreported := false
	for _, d := range s.suspects {
		unreported = unreported || d.Backlog == nil
		r.checkLosses(d, lost, deadlines)
		r.checkStall(d, stalled)
		r.checkUnsubscribed(d, stalled)
	}
	if unreported {
		for _, c := range []*check{stalled, lost, deadlines} {
			c.skip("This cluster does not report them. The console sees only the stalls that it has watched itself, and the losses that a group has not yet skipped.")
		}
	}
	return stalled, lost, deadlines
}

func (r *request) checkStall(d *query.GroupDetail, c *check) {
	w := r.groupWait(d)
	if !isOverdue(w.Waiting) || isDisused(d) {
		return
	}
	level := warning
	state := "has members, but"
	if !w.hasMembers {
		level = harmless
		state = "has no members, and"
	}
	text := fmt.Sprintf("%s %s has not advanced in %s for %s.", phrase.Typed(d.Name), state, w.Topic,
		phrase.SpanInWords(float64(w.StalledSeconds)))
	if w.AgeSeconds > 0 {
		text += " Its oldest unread record was written " + phrase.SpanInWords(float64(w.AgeSeconds)) + " ago."
	}
	c.find(level, r.link("/group", nil, "name", d.Name), text)
}

// checkUnsubscribed follows the alert OttlaGroupUnsubscribed. No stall is reported for such a topic.
func (r *request) checkUnsubscribed(d *query.GroupDetail, c *check) {
	overdue := overdueUnsubscribed(d)
	for _, p := range d.Positions {
		// Other clusters report no waits, so the console watches the positions itself.
		isWatched := d.Backlog == nil && p.Lag() > 0 && d.HasLeft(p.Topic)
		if isWatched && r.console.stalls.observe(d.Name, p, time.Now()) >= attentionSeconds {
			overdue = append(overdue, p.Topic)
		}
	}
	slices.Sort(overdue)
	for _, topic := range slices.Compact(overdue) {
		text := fmt.Sprintf("%s has unread records in %s.", phrase.Typed(d.Name), topic)
		c.find(warning, r.link("/group", nil, "name", d.Name), text+unsubscribedAdvice(d, topic))
	}
}

// overdueUnsubscribed returns the topics to which no member subscribes, and whose records need attention.
func overdueUnsubscribed(d *query.GroupDetail) (topics []string) {
	isLate := func(p backlog.Partition) bool {
		if p.StalledSeconds == nil {
			return false
		}
		w := query.Waiting{StalledSeconds: *p.StalledSeconds}
		if p.AgeSeconds != nil {
			w.AgeSeconds = *p.AgeSeconds
		}
		return isOverdue(w)
	}
	for _, name := range d.Unsubscribed() {
		if slices.ContainsFunc(d.Backlog.Topic(name).Partitions, isLate) {
			topics = append(topics, name)
		}
	}
	return topics
}

// unsubscribedAdvice returns the sentences that follow a finding on a topic, or "" unless the members have left it.
func unsubscribedAdvice(d *query.GroupDetail, topic string) string {
	if !d.HasLeft(topic) {
		return ""
	}
	return " No member subscribes to " + topic + ": its consumer has died, or the topic is retired. Check for a dead consumer before you delete the offsets."
}

// lossAdvice returns unsubscribedAdvice for the first topic that has both a loss and no subscriber.
func lossAdvice(d *query.GroupDetail) string {
	for _, p := range d.Positions {
		t := d.Backlog.Topic(p.Topic)
		hasLost := p.Gone() > 0 || (t != nil && t.Lost > 0)
		if hasLost && d.HasLeft(p.Topic) {
			return unsubscribedAdvice(d, p.Topic)
		}
	}
	return ""
}

func (r *request) checkLosses(d *query.GroupDetail, lost, deadlines *check) {
	name := phrase.Typed(d.Name)
	link := r.link("/group", nil, "name", d.Name)
	all := d.Retention()
	switch {
	case all.Lost > 0 && isDisused(d):
		lost.find(harmless, link, name+" has lost "+recordCount(all.Lost)+", but seems to be out of use.")
	case all.Lost > 0:
		lost.find(harmful, link, name+" has lost "+recordCount(all.Lost)+", deleted before it read them."+lossAdvice(d))
	}
	if isNearRetention(d) {
		deadlines.find(warning, link, fmt.Sprintf("Retention reaches the unread records of %s in %s %s.%s",
			name, all.LeftTopic, within(all.LeftSeconds), unsubscribedAdvice(d, all.LeftTopic)))
	}
	if expiresSoon(d) {
		deadlines.find(warning, link, fmt.Sprintf("The offsets of %s in %s expire %s, and it has unread records.%s",
			name, all.Expiry.Topic, within(all.Expiry.LeftSeconds), unsubscribedAdvice(d, all.Expiry.Topic)))
	}
}

func within(seconds int64) string {
	if seconds <= 0 {
		return "at any moment"
	}
	return "in " + phrase.SpanInWords(float64(seconds))
}
