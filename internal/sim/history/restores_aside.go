package history

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// These restores leave the primary's topics as they are: they go to another name, or to a new broker.

// drillBrokerID is the empty broker on which the operator practises a restore.
const drillBrokerID = 230

// withServedTopic calls restore with a topic of a backup that a second broker serves. The primary is at rest.
func (h *simHistory) withServedTopic(rng *rand.Rand, restore func(*historyBackup, *topicRestore) error) bool {
	if rng.IntN(2) == 0 { // The scheduled job has just run.
		h.backUp(rng)
	}
	b := h.anyBackup(rng, func(b *historyBackup) bool { return len(unreserved(b.topics)) > 0 })
	if b == nil {
		return false
	}
	defer h.rest()
	h.restWithoutResuming()
	if h.t.Failed() {
		return true
	}
	second, stop := h.serveBackup(b)
	defer stop()
	t := oneOf(rng, unreserved(b.topics)...)
	if h.hasTopic(second, t) { // An earlier loss may have removed it.
		x := &topicRestore{topic: t, source: second, target: h.C, name: t.Name}
		h.Report("the restore of "+t.Name, restore(b, x))
	}
	return true
}

// restoreAndAudit fails if the result lacks a record or an offset of the backup.
func (h *simHistory) restoreAndAudit(rng *rand.Rand, b *historyBackup, x *topicRestore) error {
	if err := h.restoreByGuide(rng, x); err != nil {
		return err
	}
	k := h.ClientOf(x.target)
	defer k.Close()
	k.Patience = auditPatience
	if err := h.AuditRenamedCopy(k, x.topic, x.name, b.began); err != nil {
		return err
	}
	from := h.ClientOf(x.source)
	defer from.Close()
	from.Patience = auditPatience
	for _, v := range h.AllValues() {
		if v.Kind != "offset" || v.Topic != x.topic {
			continue
		}
		if err := h.AuditCopiedOffset(from, k, v, x.name); err != nil {
			return err
		}
	}
	return nil
}

// restoreUnderAnotherName lets the operator read old records, and then delete them. If the topic exists, the operator
// may also learn of --as only from the refusal.
func (h *simHistory) restoreUnderAnotherName(rng *rand.Rand) bool {
	if h.plan.has("erasure") { // The ledger does not follow erased records into a second topic.
		return false
	}
	return h.withServedTopic(rng, func(b *historyBackup, x *topicRestore) error {
		if !h.Exists(x.topic) || rng.IntN(2) == 0 {
			x.name += "-old"
		}
		if err := h.restoreAndAudit(rng, b, x); err != nil {
			return err
		}
		if x.name == x.topic.Name {
			return ledger.RuleRefusal.Broken("the restore has replaced a topic that exists")
		}
		h.ottla("migrate", "forget", "--topics", regexp.QuoteMeta(x.name))
		return deleteAsTold(h.ottla, x.name)
	})
}

// practiseRestore restores a topic on a broker that has never met the primary. The guide says that ACLs and quotas
// stay as they are, so it must get none.
func (h *simHistory) practiseRestore(rng *rand.Rand) bool {
	return h.withServedTopic(rng, func(b *historyBackup, x *topicRestore) error {
		h.say("the operator starts an empty broker, to practise a restore")
		x.target = h.C.Neighbour(world.Options{
			Brokers:  1,
			IDsAfter: drillBrokerID - 1,
			Single:   true,
			Seed:     h.plan.seed,
			Settings: append(slices.Clone(h.C.O.Settings), "log.removal.hold=true"),
		})
		x.target.StartBrokers()
		defer x.target.AwaitExits()
		defer h.endSite(x.target)
		if err := h.restoreAndAudit(rng, b, x); err != nil {
			return err
		}
		if copied := h.accessOn(x.target); len(copied) > 0 {
			return ledger.RuleReturns.Broken("the printed commands have also brought back %q", copied)
		}
		return nil
	})
}

// backUpStandby stops the standby for a copy of its directory. It returns nil unless that is a single broker.
func (h *simHistory) backUpStandby() *historyBackup {
	c := h.standby.site
	if !h.standby.isUp() || !c.O.Single {
		return nil
	}
	h.backups.taken++
	b := &historyBackup{dir: fmt.Sprint("/backups/", h.backups.taken), site: c, began: h.Now()}
	p := h.readStatus()
	b.topics = slices.DeleteFunc(unreserved(h.topics), func(t *ledger.Topic) bool { return !isCopying(p.row(t.Name)) })
	h.say("the operator stops the standby, copies its data directory to %s, and starts it", b.dir)
	c.Stop(c.IDs()[0])
	h.Report("copy the data directory", copyDirectory(h.laptop, b.dir, c.DiskOf(c.IDs()[0]), world.DataDir))
	b.ended = h.Now()
	h.restartStandby()
	if r := h.ottla("check", b.dir); r.code != 0 {
		h.Report("check "+b.String(), ledger.RuleClaim.Broken("a new backup has problems: %s", r.output()))
	}
	return b
}

// restoreTopicFromStandbyBackup lets the applications work between the backup and the mistake. The opened backup must
// have none of that work, or it would also copy the mistake.
func (h *simHistory) restoreTopicFromStandbyBackup(rng *rand.Rand) bool {
	if h.standby.site == nil {
		return false
	}
	defer h.rest()
	h.restWithoutResuming()
	h.awaitStandby()
	b := h.backUpStandby()
	if b == nil || len(b.topics) == 0 || h.t.Failed() {
		return false
	}
	defer func() { h.Report("delete a backup", h.laptop.RemoveAll(b.dir)) }()
	h.produce(rng)
	h.letApplicationsWork(rng, standbyPoll)
	t := h.missTopic(rng, b.topics)
	if t == nil {
		return true
	}
	second, stop := h.serveBackup(b)
	defer stop()
	world.Elapse(oneOf(rng, standbyPoll, 5*standbyPoll))
	k := h.ClientOf(second)
	defer k.Close()
	k.Patience = auditPatience
	for _, kept := range h.topics {
		h.Report("the backup of the standby", h.AuditNothingAfter(k, kept, b.ended))
	}
	x := &topicRestore{topic: t, source: second, target: h.C, fromStandby: true, name: t.Name}
	audit := func() error { return h.auditReturnFromStandby(x, x.completeUntil()) }
	h.Report("the restore of "+t.Name, h.copyTopicBack(rng, x, audit))
	return true
}
