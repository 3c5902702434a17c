package history

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/migrate"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// The operator moves the primary's topics, groups and ACLs to another site, as in docs/migrate/move.md. If finish
// succeeds, the sides must not differ, and the target becomes the primary. Otherwise its topics must stay read-only,
// and something harmful must have happened.
//
//	migration.go the commands
//	migration_steps.go what happens between start and finish
//	migration_compare.go the comparison of the sides

const (
	movePrefix = "moved-"
	copyUser   = "copy"
	localUser  = "local"
	shareGroup = "movers"
	trialNote  = "committed on the target"
	// movesMax limits the moves of a history, each of which costs as much as all its other steps.
	movesMax = 2
	// localTopic exists only on the target, and stayingTopic only on the source.
	localTopic   = "local"
	stayingTopic = "stays"
)

// The outcomes of a move.
const (
	moveFinished            = "migration: finished"
	moveFinishedDespiteHarm = "migration: finished after a harmful step"
	moveRefused             = "migration: refused"
)

var (
	moveGroups = []string{"a", "b", "c"}
	moveUsers  = []string{"alice", "bob"}

	moveSecurity = []string{
		"listeners=PLAINTEXT://HOST:9092,SASL_PLAINTEXT://HOST:9094", "sasl.enabled.mechanisms=PLAIN",
		"super.users=User:ANONYMOUS", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule " +
			`required user_copy="copy" user_alice="alice" user_bob="bob";`,
	}
)

func init() {
	addFeature(historyFeature{
		name:  "migration",
		share: 0.2,
		needs: []string{"producers"},
		configure: func(h *simHistory, rng *rand.Rand, o *world.Options) {
			if h.movesOwnACLs() {
				o.Settings = append(o.Settings, moveSecurity...)
				o.Settings = append(o.Settings, fmt.Sprint("allow.everyone.if.no.acl.found=", rng.IntN(5) == 0))
			}
		},
		steps: []historyStep{{name: "move", kind: byOperator, weight: 1, do: (*simHistory).moveToNewSite}},
	})
}

// movesOwnACLs reports whether a move has an account for the copy, and users with random ACLs. No standby can be
// complete with those, and they would change the access of the users of the feature "acls". With accounts, the registry
// requires a login, which the applications of the feature "schemas" lack.
func (h *simHistory) movesOwnACLs() bool { return !h.plan.hasAny("acls", "standby", "schemas") }

func (p *historyPlan) hasAny(names ...string) bool {
	return slices.ContainsFunc(p.features, func(f *historyFeature) bool { return slices.Contains(names, f.name) })
}

// moveRisk is the harm that may happen during a move.
type moveRisk int

const (
	noRisk moveRisk = iota
	// outageRisk allows only the loss of records while the link is down. Other harm would make finish refuse anyway,
	// and so hide that it has overlooked the loss.
	outageRisk
	anyRisk
)

// pickMoveRisk names two features instead of asking sourceLosesRecords, which also counts a retention that the operator
// has set. That would reach TestCutOverProvesItself, which allows only few refused moves.
func (h *simHistory) pickMoveRisk(rng *rand.Rand) moveRisk {
	if h.plan.hasAny("retention", "compaction") {
		return oneOf(rng, noRisk, outageRisk, anyRisk)
	}
	return oneOf(rng, noRisk, anyRisk, anyRisk)
}

// move is one attempt.
type move struct {
	*simHistory
	random         *rand.Rand
	source, target *moveSide
	secured        bool // see movesOwnACLs
	risk           moveRisk
	trialGroup     string            // new on both sides
	trials         map[factKey]int64 // the last offset that a trial has committed on the target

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
	o := world.Options{Brokers: 1, Single: true, Settings: slices.Clone(h.C.O.Settings)}
	if rng.IntN(6) == 0 {
		o.Brokers = 2
		o.Single = false
		o.Latency = world.LikeS3
		o.Settings = append(o.Settings, "store.volumes=2")
	}
	site := h.newSite(o)
	h.say("the operator starts an empty site at %s, to move there", world.Host(site.O.IDsAfter+1))
	site.StartBrokers()
	m := &move{
		simHistory: h,
		random:     rng,
		source:     sideOf(h.C, h.C.IDs()[0]),
		target:     sideOf(site, site.IDs()[0]),
		secured:    h.movesOwnACLs(),
		risk:       h.pickMoveRisk(rng),
		trialGroup: fmt.Sprint("trial-", h.moves),
		trials:     map[factKey]int64{},
		harmed:     h.plan.hasAny("queues", "members"), // They may have jobs in progress, or keep reading.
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
		world.Elapse(world.UpTo(m.random, 25*time.Second))
		m.Report("migrate check", m.check())
	}
	if !m.start() {
		return false
	}
	if after := m.localAccess(); !maps.Equal(local, after) {
		m.Report("start", ledger.RuleReturns.Broken("the access to the target's own topic was %v, and is %v", local, after))
	}
	for range 5 + m.random.IntN(20) {
		m.step(func(moveStep) bool { return m.random.IntN(2) == 0 }, false)
	}
	if m.risk == outageRisk {
		m.loseLink()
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
		m.Report("finish", m.checkRefusal(result))
		return false
	}
	if m.harmed {
		m.tally.add(moveFinishedDespiteHarm, 1)
	} else {
		m.tally.add(moveFinished, 1)
	}
	m.Report("the move", m.compare())
	from := m.Client()
	to := m.ClientOf(m.target.c)
	defer from.Close()
	defer to.Close()
	for _, t := range unreserved(m.topics) {
		if m.Exists(t) {
			m.Report("finish", m.checkOpenedRetention(from, to, t, began, m.said))
		}
	}
	return true
}

func (m *move) prepare() {
	if !slices.ContainsFunc(m.topics, m.Exists) || len(m.topics) < 2 {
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
	if m.risk == anyRisk && m.random.IntN(4) == 0 { // Rules with wildcards are then skipped.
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
		if fits && (!s.harmful || (m.risk == anyRisk && offered(s))) {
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
		if !strings.HasPrefix(t.Name, movePrefix) {
			names = append(names, regexp.QuoteMeta(t.Name))
		}
	}
	return strings.Join(names, "|")
}

// selection returns the flags of check and start.
func (m *move) selection() []string {
	if !m.secured {
		return []string{"--topics", m.pattern(), "--from", m.C.Bootstrap()}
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
	from := m.Client()
	defer from.Close()
	for _, t := range unreserved(m.topics) {
		if !m.Exists(t) {
			continue
		}
		settings, own, err := settingsOf(from, t)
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
	result := m.migrate(slices.Concat([]string{"start"}, m.selection(), sometimes(m.random, "--rate=500KB"))...)
	if result.Error != "" && !m.harmed {
		m.Report("start", ledger.RuleWayOut.Broken("the command refuses a harmless move: %s", result.Error))
	}
	m.target.awaitPartitions()
	return result.Error == ""
}

// finish goes on changing the source for less than the 3 seconds that the command waits, and may restart the target.
func (m *move) finish() migrate.Response {
	done := make(chan migrate.Response, 1)
	args := []string{"finish", "--topics", m.pattern(), "--timeout", "4m"}
	go func() { done <- m.migrate(args...) }()
	changes := m.random.IntN(3)
	if !m.C.O.Single { // Its steps take time.
		changes = min(changes, 1)
	}
	for range changes {
		world.Elapse(world.UpTo(m.random, 1200*time.Millisecond))
		m.step(func(moveStep) bool { return true }, true)
	}
	if m.random.IntN(4) > 0 {
		return <-done
	}
	world.Elapse(world.UpTo(m.random, 7*time.Second))
	m.say("a broker of the target restarts during finish")
	m.restart()
	result := <-done
	if strings.Contains(result.Error, "--bootstrap is the Ottla") || strings.Contains(result.Error, "unable to dial") {
		return m.migrate(args...) // The command does not wait for a broker that has never responded.
	}
	return result
}

var excuseHarmedMove = ledger.NewExcuse("a move is refused after a harmful step",
	"The sides may differ, and the copies must then stay read-only: docs/reference/migration.md#kinds-of-differences.")

// checkRefusal also writes to each partition of the copies.
func (m *move) checkRefusal(result migrate.Response) error {
	switch {
	case !m.harmed:
		return ledger.RuleWayOut.Broken("the command refuses a harmless move: %q", result.Error)
	case strings.Contains(result.Error, "did not complete within"):
		return ledger.RuleWayOut.Broken("the command has neither refused nor finished: %s", result.Error)
	}
	excuseHarmedMove.Use()
	world.Elapse(15 * time.Second)
	client := m.target.connect(kgo.DisableIdempotentWrite())
	defer client.Close()
	for name, t := range m.target.topics() {
		if m.topicNamed(name) == nil {
			continue
		}
		for p := range int32(len(t.Partitions)) {
			err := client.ProduceSync(m.target.ctx, &kgo.Record{Topic: name, Partition: p}).FirstErr()
			if !errors.Is(err, kerr.PolicyViolation) {
				return ledger.RuleRefusal.Broken("a write to %s-%d gets %v, want %v", name, p, err,
					kerr.PolicyViolation)
			}
		}
	}
	return nil
}

// switchToTarget retires the source and its standby, and writes to each partition.
func (m *move) switchToTarget() {
	m.say("the operator points the applications at the new site, and retires the old one")
	m.leavePrimary()
	m.endSite(m.C)
	if m.standby.site != nil {
		m.endSite(m.standby.site)
	}
	for _, t := range m.topics {
		m.ReviveCleaned(t, m.Now())
	}
	m.forgetUnmoved()
	if q := m.queue.jobs; q != nil {
		q.ForgetCounts()
	}
	m.Disrupt()
	m.RenewOffsets(nil, time.Now())
	m.FollowLogStarts(nil)
	m.C = m.target.c
	m.standby = standbySite{}
	m.rested = time.Now()
	m.restWithoutResuming()
	for name, described := range m.target.topics() {
		t := m.topicNamed(name)
		if t == nil || t.Reserved {
			continue
		}
		for index := range int32(len(described.Partitions)) {
			m.runApp("the producer", 0, func(k *ledger.Client) error {
				return k.Write(ledger.Place{Topic: t, Index: index}, 1)
			})
		}
	}
	if m.random.IntN(2) == 0 {
		m.ottla("migrate", "forget", "--topics", ".*")
	}
}

var excuseUnmoved = ledger.NewExcuse("a move omits settings of groups, and ACLs of missing topics",
	"The manual lists them: docs/reference/migration.md#what-is-copied.")

// forgetUnmoved enters what "What is copied" in docs/reference/migration.md leaves out: most settings of groups, and
// the ACLs of topics that do not exist.
func (m *move) forgetUnmoved() {
	unmoved := slices.DeleteFunc(m.AllValues(), func(v *ledger.Value) bool {
		return v.Kind != "setting" || v.Topic != nil || v.Site != nil
	})
	for _, p := range permissions {
		if t := m.topicNamed(p.topic); m.plan.has("acls") && (t == nil || !m.Exists(t)) {
			unmoved = append(unmoved, aclOf(m.Ledger, p))
		}
	}
	m.Mu.Lock()
	defer m.Mu.Unlock()
	for _, v := range unmoved {
		v.RewindFor(excuseUnmoved, time.Time{})
	}
}
