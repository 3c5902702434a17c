package history

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/internal/protocol/migrate"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// In this file the primary comes back: empty, with its data after a switch, or as a cluster.

// canary is a topic that a monitoring tool creates whenever it is missing. The ledger ignores it.
const canary = "canary"

var (
	excuseNoCopies = ledger.NewExcuse("a standby without copies follows an empty primary",
		"No topic shows that the primary has lost its data: docs/reference/migration.md#standby.")
	excuseNoOverlap = ledger.NewExcuse("a resume needs common records",
		"The primary has deleted all that could be compared: docs/reference/migration.md#resume-after-an-import.")
)

// returnEmpty restarts the dead primary on a new disk, with the cluster id from its configuration. The operator then
// stops it, as docs/runbooks/migration-stuck.md says.
func (h *simHistory) returnEmpty(rng *rand.Rand) {
	h.endStandbyFaults()
	status, ok := h.standbyStatus()
	if !ok {
		return
	}
	copied := slices.DeleteFunc(status.Topics, func(row migrate.Topic) bool { return !isCopying(row) })
	if len(copied) == 0 {
		excuseNoCopies.Use()
		return
	}
	h.say("the primary starts on an empty disk, with its cluster id")
	h.tally.add("primaries that returned empty", 1)
	c, id := h.C, h.C.IDs()[0]
	c.AwaitExits()
	c.LoseDisk(id)
	c.Update(func() { c.O.ClusterID = copied[0].SourceCluster })
	c.Start(id)
	c.AwaitServing(id)
	world.Elapse(oneOf(rng, 0, 4*standbyPoll))
	for _, name := range []string{canary, oneOf(rng, copied...).Name} {
		if rng.IntN(3) == 0 { // as a client does at its startup
			h.ottla("topic", "create", name)
		}
	}
	world.Elapse(oneOf(rng, 4*standbyPoll, 15*standbyPoll))
	h.lookAtStandby()
	h.say("the operator stops the empty primary")
	h.endSite(c)
}

// savingCommand is from docs/migrate/go-back.md.
const savingCommand = "ottla consume TOPIC -o json --isolation-level read_committed"

// inspectFormerPrimary follows step 4 of docs/operate/standby.md, just after a forced switch. The operator saves the
// topics that the status warns of, and discards the rest.
func (h *simHistory) inspectFormerPrimary() {
	former := h.C
	h.say("the operator starts the former primary where no application reaches it")
	h.tally.add("former primaries that returned", 1)
	h.standby.site.CutSources(false)
	former.AwaitExits()
	former.StartBrokers()
	defer h.endSite(former)
	h.awaitLeaders(former)
	r := h.onStandby("migrate", "status", "--from", former.Bootstrap())
	for _, t := range h.topics {
		warning := regexp.MustCompile(`(?m)^  (the source of .*|topic )?\b` + regexp.QuoteMeta(t.Name) + `\b`)
		if !warning.MatchString(r.stdout) {
			h.Report("the former primary", h.checkNothingIsLeft(former, t, r))
		} else if h.hasTopic(former, t) {
			h.Report("the rescue of "+t.Name, h.rescue(former, t, savingCommand))
		}
	}
}

func (h *simHistory) hasTopic(site *world.Cluster, t *ledger.Topic) bool {
	k := h.ClientOf(site)
	defer k.Close()
	k.Patience = auditPatience
	count, err := k.PartitionsOf(t)
	h.Report("the topic "+t.Name, err)
	return count > 0
}

// checkNothingIsLeft fails if the former primary has a committed record after the end of its copy.
func (h *simHistory) checkNothingIsLeft(former *world.Cluster, t *ledger.Topic, status commandResult) error {
	from := h.ClientOf(former)
	to := h.ClientOf(h.standby.site)
	defer from.Close()
	defer to.Close()
	from.Patience = auditPatience
	to.Patience = auditPatience
	committed, err := from.CommittedOffsets(t)
	if err != nil {
		return err
	}
	ends, err := to.Ends(t)
	if err != nil {
		return err
	}
	for at := range committed {
		if at.Offset >= ends[at.Partition] {
			return ledger.RuleOperator.Broken("only the former primary has %+v of %s, and the status is silent: %s", at, t.Name, status.output())
		}
	}
	return nil
}

// importPrimary turns a single broker into a cluster at the same address, as in docs/cluster/back-up.md. That loses
// nothing, so the command that the standby's status prints must let it continue.
func (h *simHistory) importPrimary(rng *rand.Rand) bool {
	// The time of erasure is drawn for one kind of primary.
	if !h.C.O.Single || h.standby.site == nil || h.plan.has("erasure") {
		return false
	}
	defer h.rest()
	h.restWithoutResuming()
	h.commitOpenTransactions()
	h.awaitStandby()
	if h.t.Failed() {
		return true
	}
	c, id := h.C, h.C.IDs()[0]
	h.say("the operator stops the primary, to import it into a cluster")
	h.faulty = true // for requests that are on their way
	c.Stop(id)
	c.AwaitExits()
	b := &historyBackup{dir: fmt.Sprint("/imports/", id)}
	h.Report("copy the data directory", copyDirectory(h.laptop, b.dir, c.DiskOf(id), world.DataDir))
	c.LoseDisk(id)
	world.Elapse(restoreTime)
	c.Update(func() { c.O.Single = false })
	h.unpack(b, c, id)
	h.FollowLogStarts(nil)
	h.Report("delete the copy", h.laptop.RemoveAll(b.dir))
	h.awaitBrokers()
	world.Elapse(restoreTime + 10*time.Second)
	changed := rng.IntN(2) == 0 && h.administerAccess(rng)
	h.Report("the standby of an imported primary", h.resumeAfterImport(changed))
	return true
}

// administerAccess takes a few of the plan's steps for ACLs and quotas, and reports whether there were any.
func (h *simHistory) administerAccess(rng *rand.Rand) (changed bool) {
	steps := slices.DeleteFunc(slices.Clone(h.plan.steps), func(s plannedStep) bool { return s.feature != "acls" })
	for range min(len(steps), 3) {
		done := oneOf(rng, steps...).do(h, rng)
		changed = changed || done
	}
	h.awaitLateRequests()
	return changed
}

// acceptAdvice is in the refusal of a resume whose source has other ACLs or quotas.
var acceptAdvice = regexp.MustCompile(`follow it as it is with (--accept [\w,]+)`)

// noCommonRecords is in the refusal of a resume for a partition that cannot be compared.
const noCommonRecords = "so none can be compared"

// resumeAfterImport confirms differences only if the operator has changed the access since the import.
func (h *simHistory) resumeAfterImport(changedAccess bool) error {
	p := h.readStatus()
	if !slices.ContainsFunc(p.rows, isStopped) {
		return nil
	}
	resume := p.suggestion("resume")
	if resume == nil {
		return ledger.RuleOperator.Broken("the status offers no resume: %s", p.stdout)
	}
	r := h.resumeStandby(resume)
	advice := acceptAdvice.FindStringSubmatch(unwrapped(r))
	if changedAccess && advice != nil {
		r = h.tell(simCommand{site: h.standby.site, args: append(resume, strings.Fields(advice[1])...)})
		h.tally.add("standby: resumed with a confirmation", 1)
		h.standby.began = h.Now()
	}
	if r.code == 0 {
		return nil
	}
	if strings.Contains(r.output(), noCommonRecords) {
		excuseNoOverlap.Use()
		return nil
	}
	return ledger.RuleQuiet.Broken("the resume is refused, although nothing was lost: %s", r.output())
}
