//go:build e2e

package migrate

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/internal/protocol/migrate"
	"ottla/test/harness/e2e"
)

// awaitClaim waits until the status of the standby satisfies ok.
func (s *side) awaitClaim(event string, ok func(migrate.Standby) bool) (claim migrate.Standby) {
	s.Await(event, func() error {
		r, err := s.query("status")
		if err != nil {
			return err
		}
		s.Require(len(r.Standbys) == 1, "the status has %d standbys", len(r.Standbys))
		claim = r.Standbys[0]
		return e2e.Unless(ok(claim), "the status is %+v", claim)
	})
	return claim
}

// verifiedAfter reports whether a standby claims to have everything that its source had at a time.
func verifiedAfter(at time.Time) func(migrate.Standby) bool {
	return func(c migrate.Standby) bool {
		kinds := []migrate.Kind{migrate.OfTopics, migrate.OfSettings, migrate.OfOffsets, migrate.OfAccess,
			migrate.OfQuotas}
		outdated := slices.ContainsFunc(kinds, func(k migrate.Kind) bool { return !c.Verified[k].After(at) })
		return c.CompleteUntil.After(at) && !outdated
	}
}

// alerting returns the series that make OttlaMigrationIncomplete fire.
func (s *site) alerting() []string {
	pages, err := s.metrics()
	s.Must(err)
	return regexp.MustCompile(`ottla_migration_omissions\{.*\} [1-9].*`).FindAllString(pages, -1)
}

// contents is the truth about one side, as its clients read it.
type contents struct {
	at       time.Time         // when the read ended
	topics   map[string][]view // with read_committed
	billed   []int64
	auditor  int64             // its offset for the topic that is deleted
	jobs     int64             // the start offset of the queue
	profiles map[string]record // by key
	settings string            // ACLs, quotas and the settings of the queue
}

func (s *side) contents() contents {
	c := contents{topics: map[string][]view{}, billed: s.billed(), auditor: s.committed(auditors, paymentsTopic)}
	c.jobs = s.queueStart(jobsQueue)
	c.settings = s.access() + s.groupSetting(jobsQueue, "share.auto.offset.reset")
	for _, topic := range s.topicNames() {
		c.topics[topic] = s.read(topic, committed)
	}
	if views := c.topics[profilesTopic]; views != nil {
		c.profiles = latestValues(views[0])
	}
	c.at = time.Now()
	return c
}

func (s *side) topicNames() (names []string) {
	s.Await("the list of topics", func() error {
		listed, err := s.admin.ListTopicsWithInternal(s.Ctx)
		names = slices.DeleteFunc(listed.Names(), func(name string) bool { return strings.HasPrefix(name, "__") })
		return err
	})
	return names
}

// lacksRecords is like lacks, for the records alone.
func (c contents) lacksRecords(primary contents) (gaps []string) {
	addf := func(format string, args ...any) { gaps = append(gaps, fmt.Sprintf(format, args...)) }
	for _, topic := range slices.Sorted(maps.Keys(primary.topics)) {
		if n := countMissing(primary.topics[topic], c.topics[topic]); n > 0 && topic != profilesTopic {
			addf("%d records of %s are missing", n, topic)
		}
	}
	if !maps.Equal(c.profiles, primary.profiles) {
		addf("%s has the keys %v, not %v", profilesTopic, slices.Sorted(maps.Keys(c.profiles)),
			slices.Sorted(maps.Keys(primary.profiles)))
	}
	return gaps
}

// lacks lists the differences that would matter after a switch to c. The primary must have been read earlier.
func (c contents) lacks(primary contents) []string {
	gaps := c.lacksRecords(primary)
	addf := func(format string, args ...any) { gaps = append(gaps, fmt.Sprintf(format, args...)) }
	if !reached(c.billed, primary.billed) {
		addf("%s is at %v, not %v", billingGroup, c.billed, primary.billed)
	}
	if c.auditor < primary.auditor {
		addf("%s is at %d, not %d", auditors, c.auditor, primary.auditor)
	}
	if c.jobs != primary.jobs {
		addf("the queue starts at %d, not %d", c.jobs, primary.jobs)
	}
	if c.settings != primary.settings {
		addf("the ACLs, quotas and settings are\n%s\nand not\n%s", c.settings, primary.settings)
	}
	return gaps
}

// countMissing counts the records of a topic that another side does not have at their offsets.
func countMissing(from, in []view) (n int) {
	for p, v := range from {
		has := map[int64]record{}
		if p < len(in) {
			for _, r := range in[p].data() {
				has[r.offset] = r
			}
		}
		for _, r := range v.data() {
			if other := has[r.offset]; other.timestamp != r.timestamp || other.key != r.key || other.value != r.value {
				n++
			}
		}
	}
	return n
}
