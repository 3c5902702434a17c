//go:build e2e

package migrate

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
	"ottla/test/harness/e2e"
)

const (
	paymentsTopic = "payments" // is deleted
	auditors      = "auditors" // a group that has read it
	profilesTopic = "profiles" // compacted
	jobsQueue     = "jobs"     // a topic, and its share group

	tombstonesKept = 15 * time.Second // delete.retention.ms
	severalRounds  = 10 * time.Second // of a small standby
)

// mishaps takes two clusters through the guides for a standby, and compares each status with the truth.
type mishaps struct {
	*trial
	primary, standby *site
	app              *billing
	faults           []string // The story continues after a false claim, to show the others too.
}

func surviveMishaps(t *trial) {
	settings := append(slices.Clone(cleanSoon), "schema.registry.listener=127.0.0.1:0")
	m := &mishaps{
		trial:   t,
		primary: t.startSite("primary", 2, settings...),
		standby: t.startSite("standby", 2, settings...),
	}
	for _, step := range []func(){m.begin, m.deleteTopic, m.eraseWhileAway, m.restorePrimary, m.losePrimary} {
		step()
	}
	t.Require(len(m.faults) == 0, "%s", strings.Join(m.faults, "\n"))
}

func (m *mishaps) expect(ok bool, format string, args ...any) {
	if !ok {
		m.faults = append(m.faults, fmt.Sprintf(format, args...))
		m.Logf("FAULT: "+format, args...)
	}
}

// show prints the status, the alert and the truth.
func (m *mishaps) show(format string, args ...any) {
	_, _ = m.standby.tryMigrate("status") // The exit code reports omissions.
	m.Logf("ALERT: %v", m.standby.alerting())
	m.Logf("TRUTH: "+format, args...)
}

// expectComplete waits until the standby claims to have all that the primary has now, and checks that claim.
func (m *mishaps) expectComplete() {
	want := m.primary.contents()
	m.standby.awaitClaim("complete copies", func(c migrate.Standby) bool { return c.CompleteUntil.After(want.at) })
	gaps := m.standby.contents().lacksRecords(want)
	m.expect(len(gaps) == 0, "the standby claims to be complete, but %s", strings.Join(gaps, "; "))
	m.standby.awaitClaim("a verified standby", verifiedAfter(want.at))
	got := m.standby.contents()
	gaps = got.lacks(want)
	m.expect(len(gaps) == 0, "the standby claims to have verified everything, but %s", strings.Join(gaps, "; "))
	m.Await("the end of the alert", func() error { return e2e.Unless(len(m.standby.alerting()) == 0, "it fires") })
	m.show("the standby has %d topics, %s at %v and the queue at %d; differences from the primary of %s: %q",
		len(got.topics), billingGroup, got.billed, got.jobs, want.at.Format(time.TimeOnly), gaps)
}

// expectOmission checks that the standby reports an omission that matches a pattern, and never claims to be complete
// after since.
func (m *mishaps) expectOmission(pattern string, since time.Time, truth string) {
	var found migrate.Kind
	c := m.standby.awaitClaim("an omission", func(c migrate.Standby) bool {
		for _, d := range c.Omissions {
			if matches(pattern, d.String()) {
				found = d.Kind
			}
		}
		return found != "" || c.CompleteUntil.After(since)
	})
	m.expect(!c.CompleteUntil.After(since),
		"the standby claims to be complete until %v, but %s", c.CompleteUntil, truth)
	if found != "" {
		m.Await("the alert", func() error {
			series := strings.Join(m.standby.alerting(), " ")
			return e2e.Unless(strings.Contains(series, string(found)), "the series are: %s", series)
		})
	}
	m.show("%s", truth)
}

func (m *mishaps) startStandby() {
	m.standby.migrate("start", "--from", m.primary.bootstrap(), "--topics", ".*", "--standby")
}

// copyAgain is the cure for a copy that cannot continue.
func (m *mishaps) copyAgain(topics ...string) {
	for _, topic := range topics {
		m.Logf("$ ottla topic delete %s\n%s", topic, indent(m.standby.ottla("topic delete "+topic)))
	}
	m.startStandby()
}

func (m *mishaps) begin() {
	m.Logf("== 1. The standby starts")
	p := m.primary
	p.create(billingInput, billingInstances)
	p.create(billingOutput, 1)
	p.create(paymentsTopic, 1)
	p.create(profilesTopic, 1,
		append(slices.Clone(compactSoon), fmt.Sprint("delete.retention.ms=", tombstonesKept.Milliseconds()))...)
	p.createQueue(jobsQueue)
	p.fill(paymentsTopic, 2)
	m.Await("a commit", func() error {
		return p.admin.CommitAllOffsets(m.Ctx, auditors,
			kadm.OffsetsList{{Topic: paymentsTopic, At: readerOffset}}.Offsets())
	})
	p.put(profilesTopic, 0, "ada", "Ada's address")
	p.put(profilesTopic, 0, "bob", "Bob's address")
	m.completeJobs()
	m.register(p.side, "invoices-value", `"string"`)
	p.ottla("acl add --user eve --operation read --topic " + billingOutput)
	p.ottla("acl add --user planned --operation write --topic no-topic-yet")
	p.ottla("quota set --user eve consumer_byte_rate=1000")
	m.app = p.startBilling()
	m.startStandby()
	m.expectComplete()
}

func (m *mishaps) completeJobs() {
	m.primary.fill(jobsQueue, 1)
	m.primary.work(jobsQueue, m.primary.ends(jobsQueue)[0]-1)
	m.primary.awaitLag(jobsQueue, 0)
}

func (m *mishaps) register(s *side, subject, schema string) string {
	file := m.File("schema.avsc")
	m.Must(os.WriteFile(file, []byte(schema), 0o644))
	result, _, _ := strings.Cut(s.ottla("schema register "+subject+" "+file), "\n")
	return result
}

// deleteTopic follows docs/operate/restore-topic.md.
func (m *mishaps) deleteTopic() {
	m.Logf("== 2. %s is deleted on the primary, and returns from the standby", paymentsTopic)
	p := m.primary
	want := p.read(paymentsTopic, committed)
	p.ottla("topic delete " + paymentsTopic)
	deleted := time.Now()
	c := m.standby.awaitClaim("a new list", func(c migrate.Standby) bool { return c.Listed.After(deleted) })
	listed := slices.ContainsFunc(c.OnlyHere, func(item migrate.Item) bool { return item.Name == paymentsTopic })
	m.expect(listed, "the status does not list %s as only on the standby", paymentsTopic)
	m.expect(countMissing(want, m.standby.read(paymentsTopic, committed)) == 0,
		"the standby has lost records of %s", paymentsTopic)
	m.show("since %s, only the standby has the %d records of %s", deleted.Format(time.TimeOnly), sum(want).records,
		paymentsTopic)

	p.migrate("start", "--from", m.standby.bootstrap(), "--topics", paymentsTopic)
	_, err := p.tryMigrate("finish", "--topics", paymentsTopic, "--timeout", "1m")
	m.expect(err == nil, "%s does not return from the standby: %v", paymentsTopic, err)
	if err != nil {
		p.migrate("finish", "--topics", paymentsTopic, "--force")
	}
	m.expect(countMissing(want, p.read(paymentsTopic, committed)) == 0,
		"%s has returned without some records", paymentsTopic)
	m.expect(p.committed(auditors, paymentsTopic) == readerOffset,
		"%s has returned without the offset of its group", paymentsTopic)
	p.fill(paymentsTopic, 1)
	m.expectOmission(paymentsTopic, time.Now(),
		"the topic is back with a new id, and the standby lacks its 3 new records")
	m.copyAgain(paymentsTopic)
	p.migrate("forget", "--topics", paymentsTopic)
	m.expectComplete()
}

func (m *mishaps) eraseWhileAway() {
	m.Logf("== 3. The standby is away for longer than delete.retention.ms, while a key is erased")
	p := m.primary
	m.standby.kill()
	p.put(profilesTopic, 0, "ada", "")
	m.completeJobs()
	m.register(p.side, "payments-value", `"long"`)
	m.Await("the removal of the tombstone", func() error {
		p.put(profilesTopic, 0, "bob", "Bob's new address") // Only closed segments are compacted.
		records := p.read(profilesTopic, committed)[0].records
		return e2e.Unless(!slices.ContainsFunc(records, func(r record) bool { return r.key == "ada" }), "the key remains")
	})
	back := time.Now()
	m.standby.restart()
	awaitCopy(p.side, m.standby.side, profilesTopic)
	_, revived := m.standby.contents().profiles["ada"]
	m.Require(revived, "the standby does not have the erased key, so this step tests nothing")
	m.expectOmission(profilesTopic, back, "the key ada is erased on the primary, and would return at a switch")
	m.standby.restart()
	m.expectOmission(profilesTopic, back, "after another restart, the standby still has the key ada")
	m.copyAgain(profilesTopic)
	m.expectComplete()
}

// restorePrimary follows docs/cluster/back-up.md, and then docs/runbooks/migration-stuck.md.
func (m *mishaps) restorePrimary() {
	m.Logf("== 4. The primary is restored from a backup")
	p, backup := m.primary, m.File("backup")
	m.CombinedOutput(m.Binary, "cluster", "export", backup, "--store", p.cluster.Store)
	p.ottla("acl remove --execute --user eve --operation read --topic " + billingOutput)
	p.fill(paymentsTopic, 1)
	m.completeJobs()
	m.app.awaitCommits(2 * billingInstances)
	m.expectComplete()
	m.app.crash()
	p.kill()
	before := m.standby.contents()

	p.cluster.Store = m.File("restored-store")
	m.CombinedOutput(m.Binary, "cluster", "import", backup, "--store", p.cluster.Store)
	for _, b := range p.cluster.Brokers {
		b.Options.Store = p.cluster.Store
		b.Options.Data += "-restored"
	}
	restored := time.Now()
	p.restart()
	m.app = p.startBilling()
	timing.Sleep(m.Ctx, severalRounds) // in which the standby must not follow
	after := m.standby.contents()
	lost := after.lacks(before)
	m.expect(len(lost) == 0, "the standby has followed the restored primary: %s", strings.Join(lost, "; "))
	only := countMissing(after.topics[paymentsTopic], p.read(paymentsTopic, committed))
	m.Require(only == batchRecords, "only the standby has %d payments, want %d", only, batchRecords)
	m.expectOmission("restored", restored,
		fmt.Sprintf("the primary has lost what came after the backup, such as %d payments and the removal of an ACL; the standby has given up: %q", only, lost))

	saved := m.standby.ottla("consume " + paymentsTopic + " -o json --isolation-level read_committed")
	m.expect(strings.Count(saved, `"offset"`) == sum(before.topics[paymentsTopic]).records,
		"the saved records are\n%s", saved)
	p.ottla("acl remove --execute --user eve --operation read --topic " + billingOutput)
	m.copyAgain(m.standby.topicNames()...)
	m.expectComplete()
}

// losePrimary ends the primary at the worst time: the standby has the latest input, but not its output.
func (m *mishaps) losePrimary() {
	m.Logf("== 5. The primary dies, and the standby is opened")
	p := m.primary
	s := m.standby
	want := p.contents()
	s.awaitClaim("a verified standby", verifiedAfter(want.at))
	slow := p.newTransactor("slow", kgo.NoCompression()).producer
	m.Cleanup(slow.Close)
	m.Must(slow.BeginTransaction(), slow.ProduceSync(m.Ctx, &kgo.Record{Topic: billingOutput}).FirstErr())
	held := time.Now()
	timing.Sleep(m.Ctx, severalRounds) // in which the standby must not take the offsets
	m.app.crash()
	last := p.billed()
	p.kill()
	c := s.awaitClaim("a status", func(migrate.Standby) bool { return true })
	m.expect(c.CompleteUntil.Before(held), "the standby claims %v, but its output ends at %v", c.CompleteUntil, held)
	verified := c.Verified[migrate.OfOffsets]
	m.expect(verified.After(want.at) && verified.Before(held), "the standby claims the offsets of %v", verified)
	age := time.Since(held)
	lag, err := s.gauge(`ottla_migration_standby_lag_seconds{topic="` + billingOutput + `"}`)
	m.expect(err == nil && lag >= age.Seconds(), "the output is %v old, but its lag is %.1f s: %v", age, lag, err)
	m.show("since %s, a transaction has held back the invoices; %s is at %v on the primary, and %v on the standby",
		held.Format(time.TimeOnly), billingGroup, last, s.billed())

	s.migrate("finish", "--topics", ".*", "--force")
	got := s.contents()
	gaps := got.lacks(want)
	m.expect(len(gaps) == 0, "the switch has lost more than it says: %s", strings.Join(gaps, "; "))
	skipped, _ := s.audit(got.billed)
	m.expect(skipped == 0, "the switch skips %d orders whose invoices are missing", skipped)
	app := s.startBilling()
	app.crash()
	for i := range billingInstances { // This aborts the open transactions, which hide committed invoices.
		next := s.newTransactor(fmt.Sprint(billingGroup, "-", i), kgo.NoCompression()).producer
		_, _, err := next.ProducerID(m.Ctx)
		next.Close()
		m.Must(err)
	}
	billed := s.billed()
	m.Await("the markers", func() error {
		v := s.read(billingOutput, committed)[0]
		return e2e.Unless(v.stable == v.end, "a transaction is open")
	})
	skipped, repeated := s.audit(billed)
	m.expect(skipped == 0 && reached(billed, last),
		"%s is at %v, and %d orders have no invoice", billingGroup, billed, skipped)
	s.fill(jobsQueue, 1)
	s.requireJobs(jobsQueue, want.jobs, want.jobs+batchRecords)
	schema := m.register(s.side, "profiles-value", `"bytes"`)
	id, err := strconv.Atoi(schema[strings.LastIndex(schema, " ")+1:])
	m.expect(err == nil && id > 100_000, "the registry skips no ids after a forced switch: %s", schema)
	m.Logf("TRUTH: %s has continued from %v to %v; %d orders have no invoice, and %d have two",
		billingGroup, got.billed, billed, skipped, repeated)
	m.Logf("TRUTH: %s; differences from the primary of %s: %q", schema, want.at.Format(time.TimeOnly), gaps)
}
