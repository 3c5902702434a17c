package sim

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/longtest"
	"ottla/internal/protocol/migrate"
)

// The operator moves the primary's topics, groups and ACLs to another site, as in docs/migrate/move.md. If finish
// succeeds, the sides must not differ, and the target becomes the primary. Otherwise its topics must stay read-only,
// and something harmful must have happened.
//
//	history_migration_test.go          the commands
//	history_migration_steps_test.go    what happens between start and finish
//	history_migration_compare_test.go  the comparison of the sides

const (
	movePrefix          = "moved-"
	copyUser, localUser = "copy", "local"
	shareGroup          = "movers"
	trialNote           = "committed on the target"
	// movesMax limits the moves of a history, each of which costs as much as all its other steps.
	movesMax = 2
	// localTopic exists only on the target, and stayingTopic only on the source.
	localTopic, stayingTopic = "local", "stays"
)

// The outcomes of a move.
const (
	moveFinished            = "migration: finished"
	moveFinishedDespiteHarm = "migration: finished after a harmful step"
	moveRefused             = "migration: refused"
)

var (
	moveGroups, moveUsers = []string{"a", "b", "c"}, []string{"alice", "bob"}

	moveSecurity = []string{
		"listeners=PLAINTEXT://HOST:9092,SASL_PLAINTEXT://HOST:9094", "sasl.enabled.mechanisms=PLAIN",
		"super.users=User:ANONYMOUS", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule " +
			`required user_copy="copy" user_alice="alice" user_bob="bob";`,
	}
)

func init() {
	addFeature(historyFeature{
		name: "migration", share: 0.2, needs: []string{"producers"},
		configure: func(h *simHistory, rng *rand.Rand, o *simOptions) {
			if h.movesOwnACLs() {
				o.settings = append(o.settings, moveSecurity...)
				o.settings = append(o.settings, fmt.Sprint("allow.everyone.if.no.acl.found=", rng.IntN(5) == 0))
			}
		},
		steps: []historyStep{{"move", byOperator, 1, (*simHistory).moveToNewSite}},
	})
}

func TestCutOverProvesItself(t *testing.T) {
	longtest.Slow(t)
	features := []string{"migration", "transactions", "groups", "partitions", "settings", "record deletions"}
	total := runSetting(t, historySetting{always: features, only: true, steps: 30}, 8, 100)
	requireEvents(t, total, moveFinished, moveRefused)
	if !longtest.Enabled() || longtest.Race || t.Failed() {
		return
	}
	moves := total.counts[moveFinished] + total.counts[moveFinishedDespiteHarm] + total.counts[moveRefused]
	least := map[string]int{moveFinished: moves / 4, moveFinishedDespiteHarm: moves / 20, moveRefused: moves / 4}
	for outcome, n := range least {
		t.Logf("%s: %d of %d", outcome, total.counts[outcome], moves)
		if total.counts[outcome] < n {
			t.Errorf("too few moves have the outcome %q, want %d", outcome, n)
		}
	}
}

// movesOwnACLs reports whether a move has an account for the copy, and users with random ACLs. No standby can be
// complete with those, and they would change the access of the users of the feature "acls". With accounts, the registry
// requires a login, which the applications of the feature "schemas" lack.
func (h *simHistory) movesOwnACLs() bool { return !h.plan.hasAny("acls", "standby", "schemas") }

func (p *historyPlan) hasAny(names ...string) bool {
	return slices.ContainsFunc(p.features, func(f *historyFeature) bool { return slices.Contains(names, f.name) })
}

// move is one attempt.
type move struct {
	*simHistory
	random         *rand.Rand
	source, target *moveSide
	secured        bool // see movesOwnACLs
	mayHarm        bool
	trialGroup     string // new on both sides

	rules       []moveRule // all that were ever added
	harmed      bool       // finish may refuse
	triedShares bool       // the share group was used on the target
	said        string     // by start and finish
}

func (h *simHistory) moveToNewSite(rng *rand.Rand) bool {
	if len(h.sites) >= sitesMax || h.moves >= movesMax {
		return false
	}
	h.moves++
	h.restWithoutResuming()
	if h.t.Failed() {
		return true
	}
	o := simOptions{brokers: 1, single: true, settings: slices.Clone(h.c.o.settings)}
	if rng.IntN(6) == 0 {
		o.brokers, o.single, o.latency, o.settings = 2, false, likeS3, append(o.settings, "store.volumes=2")
	}
	site := h.newSite(o)
	h.say("the operator starts an empty site at %s, to move there", simHost(site.o.idsAfter+1))
	site.startBrokers()
	m := &move{
		simHistory: h, random: rng, source: h.c.side(h.c.ids()[0]), target: site.side(site.ids()[0]),
		secured: h.movesOwnACLs(), mayHarm: rng.IntN(3) > 0, trialGroup: fmt.Sprint("trial-", h.moves),
		harmed: h.plan.hasAny("queues", "members"), // They may have jobs in progress, or keep reading.
	}
	defer m.source.Close()
	defer m.target.Close()
	if m.run() {
		m.switchToTarget()
	} else {
		h.say("the operator gives up the move")
		h.endSite(site)
	}
	h.rest()
	return true
}

// run reports whether the target is open.
func (m *move) run() bool {
	m.prepare()
	local := m.localAccess()
	for range m.random.IntN(4) { // The source stays in use while the operator prepares the move.
		m.produce(m.random)
		m.produce(m.random)
		elapse(upTo(m.random, 25*time.Second))
		m.report("migrate check", m.check())
	}
	if !m.start() {
		return false
	}
	if after := m.localAccess(); !maps.Equal(local, after) {
		m.report("start", ruleReturns.broken("the access to the target's own topic was %v, and is %v", local, after))
	}
	for range 5 + m.random.IntN(20) {
		m.step(func(moveStep) bool { return m.random.IntN(2) == 0 }, false)
	}
	m.commitOpenTransactions()
	began := time.Now()
	result := m.finish()
	if m.t.Failed() {
		return false
	}
	m.target.awaitPartitions()
	if result.Error != "" {
		m.tally.add(moveRefused, 1)
		m.report("finish", m.checkRefusal(result))
		return false
	}
	if m.harmed {
		m.tally.add(moveFinishedDespiteHarm, 1)
	} else {
		m.tally.add(moveFinished, 1)
	}
	m.report("the move", m.compare())
	from, to := m.client(), m.clientOf(m.target.c)
	defer from.close()
	defer to.close()
	for _, t := range unreserved(m.topics) {
		if m.exists(t) {
			m.report("finish", m.checkOpenedRetention(from, to, t, began, m.said))
		}
	}
	return true
}

func (m *move) prepare() {
	if !slices.ContainsFunc(m.topics, m.exists) || len(m.topics) < 2 {
		m.addMovingTopic()
	}
	m.source.awaitPartitions()
	for range 4 {
		m.produce(m.random)
		m.commit(m.source, pickFrom(m, moveGroups), "")
	}
	m.setStart(m.source)
	if !m.secured {
		return
	}
	_, err := m.source.admin.CreateTopic(m.source.ctx, 1, -1, nil, stayingTopic)
	if !errors.Is(err, kerr.TopicAlreadyExists) {
		m.source.must(err)
	}
	m.removeAllRules(m.source)
	for _, r := range accountRules {
		m.addRule(m.source, r)
	}
	for range 4 {
		m.addRule(m.source, m.randomRule(pickFrom(m, moveUsers)))
	}
	if m.mayHarm && m.random.IntN(4) == 0 { // Rules with wildcards are then skipped.
		m.say("a topic is created on the target")
		_, err := m.target.admin.CreateTopic(m.target.ctx, 1, -1, nil, localTopic)
		m.target.must(err)
		m.harmed = true
		m.target.awaitPartitions()
	}
	m.source.awaitPartitions()
}

func (m *move) localAccess() map[string]int32 {
	access := map[string]int32{}
	if m.secured {
		for _, user := range moveUsers {
			access[user] = m.target.access(user, nil)[localTopic]
		}
	}
	return access
}

// step takes a random step. offered reports whether a harmful one is among the choices.
func (m *move) step(offered func(moveStep) bool, onlyInstant bool) {
	var choices []moveStep
	for _, s := range moveSteps {
		fits := (m.secured || !s.acls) && (s.instant || !onlyInstant)
		if fits && (!s.harmful || (m.mayHarm && offered(s))) {
			choices = append(choices, slices.Repeat([]moveStep{s}, s.weight)...)
		}
	}
	if m.t.Failed() {
		return
	}
	s := pickFrom(m, choices)
	if s.story != "" {
		m.say("%s", s.story)
	}
	m.harmed = m.harmed || s.harmful
	s.do(m)
}

// migrate runs a command on the target, for all topics of the ledger.
func (m *move) migrate(args ...string) (result migrate.Response) {
	r := m.tell(simCommand{site: m.target.c, args: slices.Concat([]string{"migrate"}, args, []string{"-o", "json"})})
	if r.decode(&result) != nil || (r.code != 0 && result.Error == "") {
		result.Error = unwrapped(r)
	}
	m.said += r.output()
	return result
}

// pattern also matches the topics that may be created during the move. Otherwise finish would only warn that they stay.
func (m *move) pattern() string {
	names := []string{movePrefix + ".*", newTopicPrefix + ".*", "_schemas"}
	for _, t := range m.topics {
		if !strings.HasPrefix(t.name, movePrefix) {
			names = append(names, regexp.QuoteMeta(t.name))
		}
	}
	return strings.Join(names, "|")
}

// selection returns the flags of check and start.
func (m *move) selection() []string {
	if !m.secured {
		return []string{"--topics", m.pattern(), "--from", m.c.bootstrap()}
	}
	return []string{
		"--topics", m.pattern(), "--from", "SASL_PLAINTEXT://" + m.source.host + ":9094",
		"--from-set", "sasl.mechanism=PLAIN", "--from-set", "user=" + copyUser, "--from-set", "pass=" + copyUser,
	}
}

// check judges the warnings for the topics that have their own retention, which a copy keeps. A refusal is left to
// start.
func (m *move) check() error {
	began := time.Now()
	r := m.tell(simCommand{site: m.target.c, args: append([]string{"migrate", "check"}, m.selection()...)})
	if r.code != 0 {
		return nil
	}
	from := m.client()
	defer from.close()
	for _, t := range unreserved(m.topics) {
		if !m.exists(t) {
			continue
		}
		settings, own, err := from.settingsOf(t)
		if err == nil && own[retentionKey] != "" {
			err = m.checkRetentionWarning(from, t, settings, began, unwrapped(r))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *move) start() bool {
	result := m.migrate(append([]string{"start"}, m.selection()...)...)
	if result.Error != "" && !m.harmed {
		m.report("start", ruleWayOut.broken("it refuses a harmless move: %s", result.Error))
	}
	m.target.awaitPartitions()
	return result.Error == ""
}

// finish goes on changing the source for less than the 3 seconds that the command waits, and may restart the target.
func (m *move) finish() migrate.Response {
	done, args := make(chan migrate.Response, 1), []string{"finish", "--topics", m.pattern(), "--timeout", "4m"}
	go func() { done <- m.migrate(args...) }()
	changes := m.random.IntN(3)
	if !m.c.o.single { // Its steps take time.
		changes = min(changes, 1)
	}
	for range changes {
		elapse(upTo(m.random, 1200*time.Millisecond))
		m.step(func(moveStep) bool { return true }, true)
	}
	if m.random.IntN(4) > 0 {
		return <-done
	}
	elapse(upTo(m.random, 7*time.Second))
	m.say("a broker of the target restarts during finish")
	m.restart()
	result := <-done
	if strings.Contains(result.Error, "--bootstrap is the Ottla") || strings.Contains(result.Error, "unable to dial") {
		return m.migrate(args...) // The command does not wait for a broker that has never responded.
	}
	return result
}

// checkRefusal also writes to each partition of the copies.
func (m *move) checkRefusal(result migrate.Response) error {
	switch {
	case !m.harmed:
		return ruleWayOut.broken("it refuses a harmless move: %q", result.Error)
	case strings.Contains(result.Error, "did not complete within"):
		return ruleWayOut.broken("it has neither refused nor finished: %s", result.Error)
	}
	elapse(15 * time.Second)
	client := m.target.connect(kgo.DisableIdempotentWrite())
	defer client.Close()
	for name, t := range m.target.topics() {
		if m.topicNamed(name) == nil {
			continue
		}
		for p := range int32(len(t.Partitions)) {
			err := client.ProduceSync(m.target.ctx, &kgo.Record{Topic: name, Partition: p}).FirstErr()
			if !errors.Is(err, kerr.PolicyViolation) {
				return ruleRefusal.broken("a write to %s-%d gets %v, want %v", name, p, err, kerr.PolicyViolation)
			}
		}
	}
	return nil
}

// switchToTarget retires the source and its standby, and writes to each partition.
func (m *move) switchToTarget() {
	m.say("the operator points the applications at the new site, and retires the old one")
	m.leavePrimary()
	m.endSite(m.c)
	if m.standby.site != nil {
		m.endSite(m.standby.site)
	}
	for _, t := range m.topics {
		m.reviveCleaned(t, m.now())
	}
	m.forgetUnmoved()
	m.disrupt()
	m.c, m.standby, m.rested = m.target.c, standbySite{}, time.Now()
	m.restWithoutResuming()
	for name, described := range m.target.topics() {
		t := m.topicNamed(name)
		if t == nil || t.reserved {
			continue
		}
		for index := range int32(len(described.Partitions)) {
			m.runApp("the producer", 0, func(k *ledgerClient) error { return k.write(ledgerPlace{t, index}, 1) })
		}
	}
	if m.random.IntN(2) == 0 {
		m.ottla("migrate", "forget", "--topics", ".*")
	}
}

// forgetUnmoved enters what "What is copied" in docs/reference/migration.md leaves out: most settings of groups, and
// the ACLs of topics that do not exist.
func (m *move) forgetUnmoved() {
	unmoved := slices.DeleteFunc(m.allValues(), func(v *ledgerValue) bool {
		return v.kind != "setting" || v.topic != nil || v.site != nil
	})
	for _, p := range permissions {
		if t := m.topicNamed(p.topic); m.plan.has("acls") && (t == nil || !m.exists(t)) {
			unmoved = append(unmoved, m.aclOf(p))
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range unmoved {
		v.rewind(time.Time{})
	}
}
