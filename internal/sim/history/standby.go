package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"ottla/internal/protocol/migrate"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// The operator keeps a standby as in docs/operate/standby.md.
//
//	standby.go         its start, its outages, and the wait for its completeness
//	printed.go         the text of its status, which is all that the operator knows
//	standby_cures.go   the cures of its omissions
//	standby_claims.go  the comparison of its status with the ledger
//	standby_quiet.go   times in which nothing may warn
//	switches.go        the switch to it

const (
	// standbyPatience is how long a standby may take to become complete once nothing hinders it.
	standbyPatience = 4 * time.Minute
	// standbyPoll is the pause between two looks at the status, and about that between two rounds of the standby.
	standbyPoll = 3 * time.Second
	// sitesMax limits the clusters of a history, which cost time.
	sitesMax = 4
)

type standbySite struct {
	// endedWithOldKeys has the topics whose copies the operator has finished despite a warning of missed tombstones.
	endedWithOldKeys []string

	site      *world.Cluster // nil while there is no standby
	blind     bool           // it cannot reach the primary
	staysAway bool           // its outage outlasts a rest
	began     time.Time      // when it last started to copy the primary from the beginning
	looked    time.Time      // when the operator last read its status
	curesBusy bool           // the operator cures it once the applications have resumed
	neglected bool           // the operator has no time to cure it
	rests     int
	looks     int
	// verified has the last times that it has claimed before any restore of the primary.
	verified map[migrate.Kind]time.Time
	// offsetsVerified has that time for the offsets of each topic. It stands still while the topic's copy is stopped.
	offsetsVerified map[string]time.Time
	// dropped has the last time at which the operator has deleted each copy.
	dropped map[string]droppedCopy
}

func init() {
	addFeature(historyFeature{
		name:  "standby",
		order: 50,
		configure: func(_ *simHistory, rng *rand.Rand, o *world.Options) {
			o.Settings = append(o.Settings, fmt.Sprint("auto.create.topics.enable=", rng.IntN(2) == 0))
		},
		start: func(h *simHistory, rng *rand.Rand) { h.startStandby(rng) },
		steps: []historyStep{
			{name: "start a standby", kind: byOperator, weight: 3, do: (*simHistory).startStandby},
			{name: "read the status", kind: byOperator, weight: 3, do: (*simHistory).readStandbyStatus},
			{name: "outage", kind: byOperator, weight: 2, do: (*simHistory).standbyOutage},
			{name: "a quiet time", kind: byOperator, weight: 1, do: (*simHistory).passQuietTime},
			{name: "crash", kind: byFault, weight: 1, do: (*simHistory).crashStandby},
			{name: "finish one topic", kind: byMistake, weight: 1, do: (*simHistory).finishOneTopic},
		},
		watch:     (*simHistory).watchStandby,
		endFaults: (*simHistory).endStandbyFaults,
		check:     (*simHistory).reviewStandby,
		resume:    (*simHistory).cureBusyStandby,
		finish: func(h *simHistory) {
			h.awaitStandby()
			h.awaitOffsetsOfBusyApp()
			h.commitOpenTransactions()
			h.awaitStandby()
		},
	})
}

// startStandby gives an empty cluster the settings of the primary.
func (h *simHistory) startStandby(rng *rand.Rand) bool {
	if h.standby.site != nil || h.faulty || len(h.sites) >= sitesMax {
		return false
	}
	o := world.Options{Brokers: 1, Single: true, Settings: slices.Clone(h.C.O.Settings)}
	o.Settings = append(o.Settings, "auto.create.topics.enable=false")
	kind := "broker"
	if !h.C.O.Single && rng.IntN(4) == 0 {
		o.Brokers = 2
		o.Single = false
		o.Latency = h.C.O.Latency
		kind = "cluster"
	}
	h.say("the operator starts an empty %s in another region", kind)
	h.standby = standbySite{site: h.newSite(o), began: h.Now(), dropped: map[string]droppedCopy{}}
	h.standby.offsetsVerified = map[string]time.Time{}
	forgets := o.Single && h.keepsRecordsByDefault() && rng.IntN(4) == 0
	if forgets {
		h.say("the operator forgets %s there", defaultRetentionKey)
		h.standby.site.O.Settings = append(slices.Clone(o.Settings), defaultRetentionKey)
	}
	h.standby.site.StartBrokers()
	r := h.repeatStandbyStart()
	if r.code != 0 { // It refuses patterns that match no topic.
		h.endSite(h.standby.site)
		h.standby.site = nil
	} else if forgets {
		h.correctStandby(r, o.Settings)
	}
	return true
}

func (h *simHistory) keepsRecordsByDefault() bool {
	if !h.plan.has("settings") {
		return staticRetention(h.C) == unlimited
	}
	return slices.Equal(h.inheritedRetentions(), []string{unlimited})
}

// correctStandby restarts a standby with a forgotten default retention, of which its start must have warned.
func (h *simHistory) correctStandby(start commandResult, settings []string) {
	if !strings.Contains(start.stdout, defaultRetentionKey+": ") {
		h.Report("the start of the standby", ledger.RuleOperator.Broken(
			"a topic that is created after a switch would lose records, and nothing warns: %s", start.output()))
	}
	h.say("the operator stops the standby, and corrects its settings")
	c := h.standby.site
	c.Stop(c.IDs()[0])
	c.Update(func() { c.O.Settings = settings })
	h.restartStandby()
}

// endSite stops a cluster for good. The databases of a former primary are then beyond the reach of erasure.
func (h *simHistory) endSite(c *world.Cluster) {
	for _, id := range c.IDs() {
		c.Kill(id)
	}
	if c == h.C {
		for _, server := range h.databases.servers {
			server.outOfReach = true
		}
	}
}

// onStandby runs a command there, and adds it to the story.
func (h *simHistory) onStandby(args ...string) commandResult {
	args = append(args, "-b", h.standby.site.Bootstrap())
	return h.tell(simCommand{site: h.standby.site, args: args})
}

func (h *simHistory) repeatStandbyStart() commandResult {
	return h.onStandby("migrate", "start", "--from", h.C.Bootstrap(), "--topics", ".*", "--standby")
}

func (s *standbySite) isUp() bool {
	return s.site != nil && !slices.ContainsFunc(s.site.IDs(), func(id int32) bool { return !s.site.IsRunning(id) })
}

// standbyStatus returns the output of `migrate status`, which has one standby. It reports false if there is none.
func (h *simHistory) standbyStatus() (status migrate.Response, ok bool) {
	if !h.standby.isUp() || h.t.Failed() {
		return status, false
	}
	h.standby.looked = time.Now()
	r := h.execute(simCommand{site: h.standby.site, args: []string{"migrate", "status", "-o", "json"}})
	err := r.decode(&status)
	if err == nil && len(status.Standbys) != 1 {
		err = ledger.RuleClaim.Broken("the JSON lists %d standbys instead of one: %s", len(status.Standbys), r.output())
	}
	h.Report("the status of the standby", err)
	return status, err == nil
}

func (h *simHistory) readStandbyStatus(rng *rand.Rand) bool {
	if !h.standby.isUp() {
		return false
	}
	world.Elapse(oneOf(rng, 0, standbyPoll, 2*standbyPoll))
	h.lookAtStandby()
	return true
}

// watchStandby leaves faults alone, during which a status takes seconds.
func (h *simHistory) watchStandby() {
	if !h.faulty && !h.standby.blind && time.Since(h.standby.looked) >= 3*standbyPoll {
		h.lookAtStandby()
	}
}

func (h *simHistory) lookAtStandby() {
	status, ok := h.standbyStatus()
	if !ok {
		return
	}
	h.auditStandby(status)
	h.standby.looks++
	if h.standby.looks%2 == 0 { // Each audit reads all records.
		h.auditPrinted(h.readStatus())
	}
}

// standbyOutage lasts until the next rest, or for a time in which the applications keep working.
func (h *simHistory) standbyOutage(rng *rand.Rand) bool {
	s := &h.standby
	if !s.isUp() || s.blind {
		return false
	}
	if rng.IntN(2) == 0 {
		h.letApplicationsWork(rng, 2*standbyPoll)
	}
	s.blind = rng.IntN(2) == 0
	if s.blind {
		h.say("the standby loses sight of the primary")
		s.site.CutSources(true)
	} else {
		h.say("the operator stops the standby")
		for _, id := range s.site.IDs() {
			s.site.Stop(id)
		}
	}
	if rng.IntN(4) == 0 {
		return true
	}
	h.letApplicationsWork(rng, oneOf(rng, 5*time.Second, 30*time.Second, time.Minute))
	if h.plan.has("days") && rng.IntN(3) == 0 && !h.t.Failed() {
		s.staysAway = true
		h.passDays(rng)
		s.staysAway = false
	}
	h.letApplicationsWork(rng, oneOf(rng, 0, 30*time.Second, 45*time.Second))
	h.lookAtStandby()
	h.endStandbyFaults()
	return h.readStandbyStatus(rng)
}

// letApplicationsWork takes steps of the plan's applications for about the given time. It starts no fault.
func (h *simHistory) letApplicationsWork(rng *rand.Rand, d time.Duration) {
	const count = 10
	steps := slices.DeleteFunc(slices.Clone(h.plan.steps), func(s plannedStep) bool {
		return s.kind != byApplication || s.name == competeStep
	})
	for end := time.Now().Add(d); time.Now().Before(end) && !h.t.Failed(); world.Elapse(d / count) {
		if len(steps) > 0 {
			s := oneOf(rng, steps...)
			s.do(h, rng)
		}
	}
}

func (h *simHistory) crashStandby(rng *rand.Rand) bool {
	c := h.standby.site
	if !h.standby.isUp() {
		return false
	}
	id := oneOf(rng, c.IDs()...)
	if c.O.Single && rng.IntN(2) == 0 {
		h.say("the standby loses power, and restarts")
		c.LosePower(id, rng.Float64())
	} else {
		h.say("broker %d of the standby dies, and restarts", id)
		c.Kill(id)
	}
	world.Elapse(time.Second)
	c.Start(id)
	c.AwaitServing(id)
	return h.readStandbyStatus(rng)
}

func (h *simHistory) endStandbyFaults() {
	s := &h.standby
	if s.site == nil || s.staysAway {
		return
	}
	if s.blind {
		h.say("the standby can reach the primary again")
		s.site.CutSources(false)
		s.blind = false
	}
	h.restartStandby()
}

func (h *simHistory) restartStandby() {
	c := h.standby.site
	if !h.standby.isUp() {
		h.say("the standby starts again")
		for _, id := range c.IDs() {
			c.Start(id)
		}
		c.AwaitServing(c.IDs()...)
	}
}

// finishOneTopic opens one copy to keep its records, mostly one that has a problem. The primary keeps its clients.
func (h *simHistory) finishOneTopic(rng *rand.Rand) bool {
	status, ok := h.standbyStatus()
	if !ok {
		return false
	}
	var names []string
	for _, row := range status.Topics {
		if t := h.topicNamed(row.Name); t == nil || t.Reserved || row.State.Ended() {
			continue
		}
		names = append(names, row.Name)
		if row.Problem != "" { // Such a copy is three times as likely to be chosen.
			names = append(names, row.Name, row.Name)
		}
	}
	if len(names) == 0 {
		return false
	}
	name := oneOf(rng, names...)
	others := slices.ContainsFunc(status.Topics, func(row migrate.Topic) bool {
		return row.Name != name && row.State == migrate.Copying && row.Problem == ""
	})
	r := h.onStandby("migrate", "finish", "--topics", name, "--force")
	if strings.Contains(unwrapped(r), name+": the copy "+missedTombstones) {
		h.standby.endedWithOldKeys = append(h.standby.endedWithOldKeys, name)
	}
	advisesSwitch := strings.Contains(r.stdout, "close the source") || strings.Contains(r.stdout, "Point the clients")
	if advisesSwitch && others && !h.faulty { // A finish of the last copy is a switch.
		h.Report("finish", ledger.RuleClaim.Broken("the advice is to leave the live primary: %s", r.output()))
	}
	return h.readStandbyStatus(rng)
}

// reviewStandby leaves every other cure to a later rest, so that the applications also work before it. If there is a
// busy application, the operator mostly replaces stopped copies once it has resumed.
func (h *simHistory) reviewStandby() {
	s := &h.standby
	s.rests++
	turn := s.rests + int(h.plan.seed)
	status, ok := h.standbyStatus()
	isBusy := h.plan.has("exactly-once") && !s.neglected
	s.curesBusy = ok && turn%4 != 0 && isBusy && slices.ContainsFunc(status.Topics, isStopped)
	if !ok {
		return
	}
	if turn%2 == 0 && !s.curesBusy && !s.neglected {
		h.awaitStandby()
	} else {
		h.auditStandby(status)
	}
}

// cureBusyStandby replaces stopped copies while an application always has a transaction open.
func (h *simHistory) cureBusyStandby() {
	if !h.standby.curesBusy || h.standby.staysAway || h.t.Failed() {
		return
	}
	h.standby.curesBusy = false
	h.processOnce(randomFor(h.plan.seed, "busy cure"))
	h.awaitStandby()
	h.awaitOffsetsOfBusyApp()
	h.commitOpenTransactions()
}

// awaitOffsetsOfBusyApp checks that the offsets advance although some transaction is always open.
func (h *simHistory) awaitOffsetsOfBusyApp() {
	rng := randomFor(h.plan.seed, "busy application")
	start := time.Now()
	work := h.writeInTransaction
	if h.plan.has("exactly-once") {
		work = h.processNewInput
	}
	for h.standby.site != nil && h.HasOpenTransaction() {
		h.commitOpenTransactions()
		if h.HasOpenTransaction() || !work(rng) { // Another feature keeps one open, or has no topic.
			return
		}
		h.standbyStatus() // It makes the standby read the offsets, so that its latest ones always wait.
		world.Elapse(standbyPoll)
		status, ok := h.standbyStatus()
		if !ok || status.Standbys[0].Verified[migrate.OfOffsets].After(start) {
			return
		}
		if time.Since(start) > standbyPatience/2 {
			h.Report("the standby", ledger.RuleWayOut.Broken("its offsets do not advance: %+v", status.Standbys[0]))
		}
	}
}

// processNewInput lets the offset of the busy application move on.
func (h *simHistory) processNewInput(rng *rand.Rand) bool {
	input := ledger.Place{Topic: h.topicNamed("orders"), Index: 0}
	if h.Exists(input.Topic) {
		h.runApp("the producer", 0, func(k *ledger.Client) error { return h.writeRecords(k, input, rng) })
	}
	return h.processOnce(rng)
}

// awaitStandby cures what the status reports, until the standby is complete. The primary must be at rest.
func (h *simHistory) awaitStandby() {
	if h.standby.staysAway {
		return
	}
	for start := time.Now(); ; world.Elapse(standbyPoll) {
		status, ok := h.standbyStatus()
		if !ok {
			return
		}
		lacks := h.standbyLacks(status, start)
		if lacks == "" {
			h.auditStandby(status)
			h.Report("the standby", lastingWarning(status))
			return
		}
		if time.Since(start) > standbyPatience {
			h.Report("the standby",
				ledger.RuleWayOut.Broken("%s; after %v: %+v", lacks, standbyPatience, status.Standbys))
		}
		lastsBack := slices.ContainsFunc(status.Topics, wentBack) && time.Since(start) > 5*standbyPoll
		isCurrent := status.Standbys[0].Listed.After(start)
		if isCurrent || lastsBack || slices.ContainsFunc(status.Topics, isStopped) || isIdle(status) {
			h.cureStandby()
		}
	}
}

var excuseDefaultWarning = ledger.NewExcuse("a standby keeps warning of the default retention",
	"The operator changes that default only on the primary, so the warning is true.")

// lastingWarning fails if a complete standby, which was set up as the guide says, warns of a key of its brokers.
func lastingWarning(status migrate.Response) error {
	for _, d := range status.Differences {
		if d.Severity != migrate.Warning || d.Kind != migrate.OfSettings || !strings.Contains(d.Name, ".") {
			continue
		}
		if d.Name != defaultRetentionKey {
			return ledger.RuleWayOut.Broken("no step of the guide ends the warning %v", d)
		}
		excuseDefaultWarning.Use()
	}
	return nil
}

func isStopped(row migrate.Topic) bool { return row.State == migrate.Stopped }

// wentBack lasts if the primary was restored a second time, so that its epochs have not risen.
func wentBack(row migrate.Topic) bool {
	return strings.Contains(row.Problem, "the source reports an older leader epoch than before")
}

func isIdle(status migrate.Response) bool {
	return !slices.ContainsFunc(status.Topics, func(row migrate.Topic) bool { return row.State == migrate.Copying })
}

var excuseBlockedLetters = ledger.NewExcuse("a standby lists blocked dead letters as an omission",
	"The primary cannot write them either: docs/reference/migration.md#kinds-of-differences.")

var excuseHeldStandby = ledger.NewExcuse("an open transaction holds a standby back",
	"The offsets that wait may be an omission: docs/reference/migration.md#offsets-on-a-standby.")

// standbyLacks returns why the status does not yet show everything that the primary had at the given time, or "". An
// open transaction holds back records and offsets, as the manual says.
func (h *simHistory) standbyLacks(status migrate.Response, since time.Time) string {
	s, open, blocked := status.Standbys[0], h.HasOpenTransaction(), false
	if !slices.ContainsFunc(h.topics, h.Exists) && isIdle(status) { // `start` needs a topic.
		return ""
	}
	for _, d := range s.Omissions {
		switch {
		case strings.Contains(d.Reason, "could not write its dead letters"): // Nor can it on the primary.
			blocked = true
			excuseBlockedLetters.Use()
		case !open || d.Kind != migrate.OfOffsets:
			return fmt.Sprintf("the standby has the omission [%s] %s: %s", d.Kind, d.Name, d.Reason)
		}
	}
	switch {
	case s.Listed.Before(since):
		return "the standby has not compared itself with the primary"
	case slices.ContainsFunc(s.OnlyHere, func(item migrate.Item) bool { return item.Kind == "topic" }):
		return "the standby keeps a deleted topic"
	case !open && !blocked && s.CompleteUntil.Before(since):
		return "its records are not complete"
	case !open && s.Verified[migrate.OfOffsets].Before(since):
		return "its offsets are not complete"
	case open && (s.CompleteUntil.Before(since) || s.Verified[migrate.OfOffsets].Before(since)):
		excuseHeldStandby.Use()
	}
	return ""
}

func (h *simHistory) commitOpenTransactions() {
	for _, name := range h.apps.names {
		h.commitOpenTransaction(name)
	}
	h.restartFailedApps()
}

func (h *simHistory) commitOpenTransaction(name string) {
	k := h.apps.clients[name]
	if h.apps.site == h.C && k != nil && k.Txn != nil && h.FateOf(k.Txn) == ledger.FateOpen && h.HasRecords(k.Txn) {
		h.say("%s commits its transaction", name)
		h.runApp(name, h.apps.versions[name], func(k *ledger.Client) error { return k.End(ledger.FateCommitted) })
	}
}
