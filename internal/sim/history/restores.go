package history

import (
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

func init() {
	addFeature(historyFeature{
		name:  "restores",
		needs: []string{"backups"},
		steps: []historyStep{
			{name: "restore everything", kind: byOperator, weight: 1, do: (*simHistory).restoreEverything},
			{
				name:   "restore a topic from a backup",
				kind:   byOperator,
				weight: 2,
				do:     (*simHistory).restoreTopicFromBackup,
			},
			{
				name:   "restore a topic from the standby",
				kind:   byOperator,
				weight: 2,
				do:     (*simHistory).restoreTopicFromStandby,
			},
			{
				name:   "restore from a backup of the standby",
				kind:   byOperator,
				weight: 1,
				do:     (*simHistory).restoreTopicFromStandbyBackup,
			},
			{
				name:   "restore a topic under another name",
				kind:   byOperator,
				weight: 1,
				do:     (*simHistory).restoreUnderAnotherName,
			},
			{name: "practise a restore", kind: byOperator, weight: 1, do: (*simHistory).practiseRestore},
		},
	})
}

// anyBackup prefers the newest of those that suit. It returns nil if none does.
func (h *simHistory) anyBackup(rng *rand.Rand, suits func(*historyBackup) bool) *historyBackup {
	all := slices.DeleteFunc(slices.Clone(h.backups.kept), func(b *historyBackup) bool { return !suits(b) })
	if len(all) == 0 {
		return nil
	}
	return oneOf(rng, all[len(all)-1], oneOf(rng, all...))
}

// restoreTime is how long the operator needs to put a backup in place. A restore takes its epochs from the clock, so
// two within a few seconds would look like restarts.
const restoreTime = 20 * time.Second

// restoreEverything may come days after the damage. Sometimes the operator is not content, and starts over.
func (h *simHistory) restoreEverything(rng *rand.Rand) bool {
	b := h.anyBackup(rng, func(b *historyBackup) bool { return b.site == h.C })
	if b == nil {
		return false
	}
	if !h.faulty { // A backup is rarely of the last moment, and a standby has what followed it.
		h.letApplicationsWork(rng, oneOf(rng, 0, standbyPoll, standbyPoll))
	}
	if h.plan.has("days") && rng.IntN(2) == 0 {
		h.passDays(rng)
	}
	h.standby.neglected = h.standby.site != nil && h.plan.seed%2 == 1
	h.restoreBackup(rng, b)
	if rng.IntN(4) == 0 {
		h.restoreBackup(rng, b)
	}
	if h.standby.neglected {
		h.catchUpBeforeCure(rng)
	}
	return true
}

// catchUpRounds is how often the applications work on each partition after a restore, before the standby is cured.
const catchUpRounds = 3

// catchUpBeforeCure is the operator who first brings the applications back, and only then turns to the standby. The
// primary's logs have then moved on, at both ends.
func (h *simHistory) catchUpBeforeCure(rng *rand.Rand) {
	h.say("the applications work off their backlog in all topics, before the operator turns to the standby")
	for range catchUpRounds {
		for _, t := range unreserved(h.topics) {
			h.workOnTopic(rng, t)
		}
		world.Elapse(oneOf(rng, time.Second, 15*time.Second))
	}
	h.standby.neglected = false
	h.restWithoutResuming()
	h.awaitStandby()
	h.rest()
}

// workOnTopic writes a burst to each partition, and lets the consumer process a part of it.
func (h *simHistory) workOnTopic(rng *rand.Rand, t *ledger.Topic) {
	if h.t.Failed() || !h.Exists(t) {
		return
	}
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	count, err := k.PartitionsOf(t)
	h.Report("the partitions of "+t.Name, err)
	for index := range count {
		h.writeBurst(ledger.Place{Topic: t, Index: index}, rng)
	}
	if h.plan.has("groups") {
		h.consumeTopic(rng, t)
	}
}

// restoreBackup keeps the addresses of the primary, so that a standby meets the restored brokers.
func (h *simHistory) restoreBackup(rng *rand.Rand, b *historyBackup) {
	h.restWithoutResuming()
	if h.t.Failed() {
		return
	}
	c := h.C
	h.say("the operator stops all brokers, and restores %v", b)
	h.closeApps()
	for _, id := range c.IDs() {
		c.Terminate(id)
		c.LoseDisk(id)
	}
	c.AwaitExits()
	world.Elapse(restoreTime)
	if c.O.Database != nil { // The old one belongs to the old store.
		h.serverOf(c.O.Database).outOfReach = true
		c.Update(func() { c.O.Database = h.newDatabase(rng).Mem })
	}
	setStaticRetention(c, b.retention)
	first := c.IDs()[0]
	if c.O.Single {
		h.restoreDirectory(b, first)
	} else {
		h.unpack(b, c, first)
		if r := h.ottla("cluster", "check"); r.code != 0 {
			h.Report("check the restored store", ledger.RuleClaim.Broken("the store has problems: %s", r.output()))
		}
	}
	h.AbortOpenTransactions()
	h.FollowLogStarts(nil)
	h.awaitBrokers()
	h.restartFailedApps()
	if h.plan.has("load") {
		h.restartPipelines()
	}
	h.Report("the restore of "+b.String(), h.auditBackup(b, h.topics))
	h.Rewind(nil, b.began)
	h.RenewOffsets(nil, b.ended)
	if h.standby.site != nil { // The operator reads its status only once it has seen the restored brokers.
		world.Elapse(restoreTime)
	}
	h.rest()
}

// restoreDirectory runs `ottla restore`, and moves the result to the disk of the primary's only broker.
func (h *simHistory) restoreDirectory(b *historyBackup, id int32) {
	restored := &historyBackup{dir: "/restored"}
	if r := h.ottla("restore", b.dir, "--data", restored.dir); r.code != 0 {
		h.Report("restore "+b.String(), ledger.RuleWayOut.Broken("the command fails without a fault: %s", r.output()))
	}
	h.unpack(restored, h.C, id)
	h.Report("delete the copy", h.laptop.RemoveAll(restored.dir))
}

// auditBackup checks that the primary has the given topics and their offsets as they were in the backup.
func (h *simHistory) auditBackup(b *historyBackup, topics []*ledger.Topic) error {
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	for _, t := range topics {
		if err := h.AuditCopy(k, t, b.began); err != nil {
			return err
		}
		if err := h.AuditDeletions(k, t, b.began); err != nil {
			return err
		}
	}
	for _, v := range h.AllValues() {
		if v.Kind != "offset" || !slices.Contains(topics, v.Topic) {
			continue
		}
		if err := h.AuditValueOfCopy(k, h.RequestedUntil(v, b.ended), b.began); err != nil {
			return err
		}
	}
	return nil
}

// missTopic returns one of the candidates that the primary surely lacks, or nil. If there is none, the operator first
// makes that mistake. The applications are then stopped.
func (h *simHistory) missTopic(rng *rand.Rand, candidates []*ledger.Topic) *ledger.Topic {
	h.restWithoutResuming()
	defer h.restartFailedApps() // That ends their transactions.
	defer h.closeApps()
	missing := slices.DeleteFunc(slices.Clone(candidates), h.Exists)
	if len(missing) > 0 {
		return oneOf(rng, missing...)
	}
	h.letApplicationsWork(rng, oneOf(rng, 0, 2*time.Second))
	t := oneOf(rng, candidates...)
	change := h.DeleteTopic(t)
	h.Decide(change, h.ottla("topic", "delete", t.Name).fate())
	world.Elapse(oneOf(rng, time.Second, 35*time.Second, 35*time.Second))
	if h.FateOf(change) != ledger.FateCommitted || h.t.Failed() {
		return nil
	}
	return t
}

func unreserved(topics []*ledger.Topic) []*ledger.Topic {
	return slices.DeleteFunc(slices.Clone(topics), func(t *ledger.Topic) bool { return t.Reserved })
}

func (h *simHistory) restoreTopicFromBackup(rng *rand.Rand) bool {
	if rng.IntN(2) == 0 { // The scheduled job has just run.
		h.backUp(rng)
	}
	b := h.anyBackup(rng, func(b *historyBackup) bool { return len(unreserved(b.topics)) > 0 })
	if b == nil {
		return false
	}
	defer h.rest()
	t := h.missTopic(rng, unreserved(b.topics))
	if t == nil {
		return false
	}
	second, stop := h.serveBackup(b)
	defer stop()
	x := &topicRestore{topic: t, source: second, target: h.C, name: t.Name}
	h.Report("the restore of "+t.Name, h.copyTopicBack(rng, x, func() error {
		h.FollowLogStarts(t)
		err := h.auditBackup(b, []*ledger.Topic{t})
		h.Rewind(t, b.began)
		h.RenewOffsets(t, b.ended)
		return err
	}))
	return true
}

func (h *simHistory) restoreTopicFromStandby(rng *rand.Rand) bool {
	candidates := slices.DeleteFunc(unreserved(h.topics), func(t *ledger.Topic) bool { return !h.Exists(t) })
	if h.standby.site == nil || len(candidates) == 0 {
		return false
	}
	defer h.rest()
	h.restWithoutResuming()
	h.awaitStandby()
	candidates = slices.DeleteFunc(candidates, func(t *ledger.Topic) bool { return !h.Exists(t) })
	if len(candidates) == 0 { // The rest has revealed a loss.
		return false
	}
	t := h.missTopic(rng, candidates)
	status, ok := h.standbyStatus()
	if t == nil || !ok {
		return false
	}
	until := h.claimsOf(status).row(t.Name).CompleteUntil
	x := &topicRestore{topic: t, source: h.standby.site, target: h.C, fromStandby: true, name: t.Name}
	h.Report("the restore of "+t.Name, h.copyTopicBack(rng, x, func() error {
		return h.auditReturnFromStandby(x, laterOf(until, x.completeUntil()))
	}))
	return true
}

// auditReturnFromStandby checks a restored topic, whose copy was said to be complete until the given time.
func (h *simHistory) auditReturnFromStandby(x *topicRestore, until time.Time) error {
	t := x.topic
	from := h.ClientOf(x.source)
	to := h.Client()
	defer from.Close()
	defer to.Close()
	from.Patience = auditPatience
	to.Patience = auditPatience
	if err := h.AuditCopy(to, t, until); err != nil {
		return err
	}
	h.Rewind(t, until)
	h.AllowOlderValues(t)
	for _, v := range h.AllValues() {
		if v.Topic != t || v.Kind != "offset" {
			continue
		}
		copied, err := v.Read(from)
		if err != nil {
			return err
		}
		h.SetKnown(v, copied)
	}
	h.FollowLogStarts(t)
	return nil
}

// copyTopicBack restores a topic that the primary lacks. audit checks the result, and enters it in the ledger.
func (h *simHistory) copyTopicBack(rng *rand.Rand, x *topicRestore, audit func() error) error {
	t := x.topic
	from := h.ClientOf(x.source)
	to := h.Client()
	defer from.Close()
	defer to.Close()
	from.Patience = auditPatience
	to.Patience = auditPatience
	if count, err := from.PartitionsOf(t); count == 0 {
		return err // An earlier loss may have removed it.
	}
	if err := h.restoreByGuide(rng, x); err != nil {
		return err
	}
	if err := audit(); err != nil {
		return err
	}
	h.Decide(h.CreateTopic(t), ledger.FateCommitted)
	h.adoptSettings(to, t)
	printed := unwrapped(x.started) + unwrapped(x.finished)
	if err := h.checkOpenedRetention(from, to, t, x.finishBegan, printed); err != nil {
		return err
	}
	if !x.isMove() {
		if err := compareOwnSettings(from, to, t); err != nil {
			return err
		}
	}
	h.ottla("migrate", "forget", "--topics", regexp.QuoteMeta(t.Name))
	if h.backups.copiedBack == nil {
		h.backups.copiedBack = map[*ledger.Topic]time.Time{}
	}
	h.backups.copiedBack[t] = time.Now()
	return nil
}

var excuseLostRestore = ledger.NewExcuse("a reported loss undoes a part of the restore of a topic",
	"The operator must repeat the changes of the last minute: docs/reference/postgres.md#after-a-loss.")

// discardLastRestores deletes the topics that were restored in the minute before a reported loss. They may lack copied
// records, or be read-only copies again, so such a restore must be repeated. A later step may do that.
func (h *simHistory) discardLastRestores(f *failover) {
	for _, t := range h.topics {
		if !f.lost || h.t.Failed() || h.backups.copiedBack[t].Before(f.at.Add(-lossMax)) {
			continue
		}
		h.say("the loss may have undone a part of the restore of %s", t.Name)
		excuseLostRestore.Use()
		remove := func() commandResult {
			change := h.DeleteTopic(t)
			r := h.ottla("topic", "delete", t.Name)
			h.Decide(change, r.fate())
			return r
		}
		r := remove()
		if strings.Contains(r.stderr, "protected=false") {
			if strings.Contains(r.stderr, "migrate abort") {
				h.ottla("migrate", "abort", "--topics", regexp.QuoteMeta(t.Name))
			}
			change := h.Send(world.ToController())
			h.Set(topicSettingOf(h.Ledger, t, protectedKey), "false", change)
			h.Decide(change, h.ottla("topic", "alter", t.Name, "--set", "protected=false").fate())
			r = remove()
		}
		if r.code == 0 {
			delete(h.backups.copiedBack, t)
		}
	}
}

// unwrapped returns the output of a command on one line.
func unwrapped(r commandResult) string { return strings.Join(strings.Fields(r.output()), " ") }

// settingsOf returns the values that apply to a topic, and those among them that are its own. The value of a pin has
// a suffix there, so that a copy must keep it as a pin.
func settingsOf(k *ledger.Client, t *ledger.Topic) (all, own map[string]string, err error) {
	resp, err := k.Request(world.ToController(), &kmsg.DescribeConfigsRequest{
		Version:         4,
		IncludeSynonyms: true,
		Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Name},
		},
	})
	if err != nil {
		return nil, nil, err
	}
	all = map[string]string{}
	own = map[string]string{}
	for _, c := range resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		if c.Value == nil {
			continue
		}
		all[c.Name] = *c.Value
		if isPin(&c) {
			own[c.Name] = *c.Value + " (pinned)"
		} else if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			own[c.Name] = *c.Value
		}
	}
	return all, own, nil
}

// compareOwnSettings fails if a restored topic has lost a setting, or has one that the operator never chose.
func compareOwnSettings(from, to *ledger.Client, t *ledger.Topic) error {
	_, want, err := settingsOf(from, t)
	if err != nil {
		return err
	}
	_, got, err := settingsOf(to, t)
	if err == nil && !maps.Equal(got, want) {
		return ledger.RuleClaim.Broken("%s is restored with the settings %v, but had %v", t.Name, got, want)
	}
	return err
}

// checkOpenedRetention is checkRetentionWarning for a copy that finish has opened.
func (h *simHistory) checkOpenedRetention(
	from, to *ledger.Client, t *ledger.Topic, began time.Time, said string,
) error {
	settings, _, err := settingsOf(to, t)
	if err != nil {
		return err
	}
	return h.checkRetentionWarning(from, t, settings, began, said)
}

// checkRetentionWarning fails if a command was silent, although the retention in the settings of the copy had passed
// the source's first record before the command began.
func (h *simHistory) checkRetentionWarning(from *ledger.Client, t *ledger.Topic, settings map[string]string,
	began time.Time, said string,
) error {
	millis, err := strconv.ParseInt(settings[retentionKey], 10, 64)
	expires := millis >= 0 && strings.Contains(settings["cleanup.policy"], "delete")
	if err != nil || !expires || strings.Contains(said, "may delete the oldest") {
		return err
	}
	count, err := from.PartitionsOf(t)
	if err != nil {
		return err
	}
	for index := range count {
		x, err := from.Consume(ledger.Place{Topic: t, Index: index})
		if err != nil {
			return err
		}
		if len(x.Records) == 0 || x.Records[0].Offset != x.Start {
			continue
		}
		first := h.RecordNumbered(x.Records[0].Number)
		if began.Sub(first.Timestamp).Milliseconds() > millis {
			return ledger.RuleClaim.Broken("there is no warning for %s, although retention.ms=%d removes record %d at once", t.Name, millis, first.Number)
		}
	}
	return nil
}
