package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
)

func init() {
	addFeature(historyFeature{
		name: "restores", needs: []string{"backups"},
		steps: []historyStep{
			{"restore everything", byOperator, 1, (*simHistory).restoreEverything},
			{"restore a topic from a backup", byOperator, 2, (*simHistory).restoreTopicFromBackup},
			{"restore a topic from the standby", byOperator, 2, (*simHistory).restoreTopicFromStandby},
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

// restoreEverything keeps the addresses of the primary, so that a standby meets the restored brokers.
func (h *simHistory) restoreEverything(rng *rand.Rand) bool {
	b := h.anyBackup(rng, func(b *historyBackup) bool { return b.site == h.c })
	if b == nil {
		return false
	}
	h.restWithoutResuming()
	if h.t.Failed() {
		return true
	}
	c := h.c
	h.say("the operator stops all brokers, and restores %v", b)
	h.closeApps()
	for _, id := range c.ids() {
		c.terminate(id)
		c.loseDisk(id)
	}
	c.awaitExits()
	elapse(restoreTime)
	if c.o.database != nil { // The old one belongs to the old store.
		h.serverOf(c.o.database).outOfReach = true
		c.update(func() { c.o.database = h.newDatabase(rng).Mem })
	}
	c.setStaticRetention(b.retention)
	first := c.ids()[0]
	h.unpack(b, c, first)
	if c.o.single {
		h.report("mark the restore", disk.WriteFileAtomic(c.diskOf(first), path.Join(dataDir, ".ottla-restored"), nil))
	} else if r := h.ottla("cluster", "check"); r.code != 0 {
		h.report("check the restored store", ruleClaim.broken("it has problems: %s", r.output()))
	}
	h.abortOpenTransactions()
	h.awaitBrokers()
	h.restartFailedApps()
	if h.plan.has("load") {
		h.restartPipelines()
	}
	h.report("the restore of "+b.String(), h.auditBackup(b, h.topics))
	h.rewind(nil, b.began)
	if h.standby.site != nil { // The operator reads its status only once it has seen the restored brokers.
		elapse(restoreTime)
	}
	h.rest()
	return true
}

// auditBackup checks that the primary has the given topics and their offsets as they were in the backup.
func (h *simHistory) auditBackup(b *historyBackup, topics []*ledgerTopic) error {
	k := h.client()
	defer k.close()
	k.patience = auditPatience
	for _, t := range topics {
		if err := h.auditCopy(k, t, b.began); err != nil {
			return err
		}
		if err := h.auditDeletions(k, t, b.began); err != nil {
			return err
		}
	}
	for _, v := range h.allValues() {
		if v.kind != "offset" || !slices.Contains(topics, v.topic) {
			continue
		}
		if err := h.auditValueOfCopy(k, h.requestedUntil(v, b.ended), b.began); err != nil {
			return err
		}
	}
	return nil
}

// requestedUntil returns a copy of v without the later writes.
func (l *ledger) requestedUntil(v *ledgerValue, until time.Time) *ledgerValue {
	l.mu.Lock()
	defer l.mu.Unlock()
	then := *v
	then.writes = slices.DeleteFunc(slices.Clone(v.writes), func(w ledgerWrite) bool { return w.sent.After(until) })
	return &then
}

// missTopic returns one of the candidates that the primary surely lacks, or nil. If there is none, the operator first
// makes that mistake. The applications are then stopped.
func (h *simHistory) missTopic(rng *rand.Rand, candidates []*ledgerTopic) *ledgerTopic {
	h.restWithoutResuming()
	defer h.restartFailedApps() // That ends their transactions.
	defer h.closeApps()
	missing := slices.DeleteFunc(slices.Clone(candidates), h.exists)
	if len(missing) > 0 {
		return oneOf(rng, missing...)
	}
	h.letApplicationsWork(rng, oneOf(rng, 0, 2*time.Second))
	t := oneOf(rng, candidates...)
	change := h.deleteTopic(t)
	h.decide(change, h.ottla("topic", "delete", t.name).fate())
	elapse(oneOf(rng, time.Second, 35*time.Second, 35*time.Second))
	if h.fateOf(change) != fateCommitted || h.t.Failed() {
		return nil
	}
	return t
}

func unreserved(topics []*ledgerTopic) []*ledgerTopic {
	return slices.DeleteFunc(slices.Clone(topics), func(t *ledgerTopic) bool { return t.reserved })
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
	h.report("the restore of "+t.name, h.copyTopicBack(t, second, func() error {
		err := h.auditBackup(b, []*ledgerTopic{t})
		h.rewind(t, b.began)
		return err
	}))
	return true
}

func (h *simHistory) restoreTopicFromStandby(rng *rand.Rand) bool {
	candidates := slices.DeleteFunc(unreserved(h.topics), func(t *ledgerTopic) bool { return !h.exists(t) })
	if h.standby.site == nil || len(candidates) == 0 {
		return false
	}
	defer h.rest()
	h.restWithoutResuming()
	h.awaitStandby()
	candidates = slices.DeleteFunc(candidates, func(t *ledgerTopic) bool { return !h.exists(t) })
	if len(candidates) == 0 { // The rest has revealed a loss.
		return false
	}
	t := h.missTopic(rng, candidates)
	status, ok := h.standbyStatus()
	if t == nil || !ok {
		return false
	}
	until := h.claimsOf(status).row(t.name).CompleteUntil
	h.report("the restore of "+t.name, h.copyTopicBack(t, h.standby.site, func() error {
		return h.auditReturnFromStandby(t, until)
	}))
	return true
}

// auditReturnFromStandby checks a restored topic, whose copy was said to be complete until the given time.
func (h *simHistory) auditReturnFromStandby(t *ledgerTopic, until time.Time) error {
	from, to := h.clientOf(h.standby.site), h.client()
	defer from.close()
	defer to.close()
	from.patience, to.patience = auditPatience, auditPatience
	if err := h.auditCopy(to, t, until); err != nil {
		return err
	}
	h.rewind(t, until)
	h.allowOlderValues(t)
	for _, v := range h.allValues() {
		if v.topic != t || v.kind != "offset" {
			continue
		}
		copied, err := v.read(from)
		if err != nil {
			return err
		}
		h.setKnown(v, copied)
	}
	return nil
}

// allowOlderValues lets the records return that compaction has removed only on the primary.
func (l *ledger) allowOlderValues(t *ledgerTopic) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range t.records {
		if !r.gone.IsZero() && t.compacts {
			r.gone, r.excused = time.Time{}, true
		}
	}
}

// mayBeBackup is in the warning about a source that Ottla cannot tell from a live cluster.
const mayBeBackup = "if it serves a backup, start with --no-acls --no-quotas"

var (
	refusesRepeatedJobs = regexp.MustCompile(`share group.* jobs?\b.*--accept offsets`)
	ongoingTransaction  = regexp.MustCompile(`(?m)^(.+?) +Ongoing `)
)

// abortTransactionsOf follows docs/runbooks/migration-stuck.md, because a move waits for open transactions. One of
// them may time out before the operator aborts it.
func (h *simHistory) abortTransactionsOf(source *simCluster) {
	listed := h.ottla("txn", "list", "--state", "Ongoing", "-b", source.bootstrap())
	for _, row := range ongoingTransaction.FindAllStringSubmatch(listed.stdout, -1) {
		if h.ottla("txn", "abort", row[1], "--execute", "-b", source.bootstrap()).code == 0 {
			h.tally.add("transactions aborted in a backup", 1)
		}
	}
}

// copyTopicBack restores a topic that the primary lacks. audit checks the result, and enters it in the ledger.
func (h *simHistory) copyTopicBack(t *ledgerTopic, source *simCluster, audit func() error) error {
	from, to := h.clientOf(source), h.client()
	defer from.close()
	defer to.close()
	from.patience, to.patience = auditPatience, auditPatience
	if count, err := from.partitionsOf(t); count == 0 {
		return err // An earlier loss may have removed it.
	}
	selected := []string{"--topics", regexp.QuoteMeta(t.name)}
	start := append([]string{"migrate", "start", "--from", source.bootstrap()}, selected...)
	checked := h.execute(simCommand{args: append([]string{"migrate", "check"}, start[2:]...)})
	isMove := strings.Contains(unwrapped(checked), mayBeBackup)
	if isMove {
		start = append(start, "--no-acls", "--no-quotas")
	}
	if strings.Contains(unwrapped(checked), "--accept records") { // The audit allows for what the standby lacks.
		start = append(start, "--accept", "records")
	}
	started := h.ottla(start...)
	if started.code != 0 {
		return fmt.Errorf("start fails without a fault: %s", unwrapped(started))
	}
	if isMove {
		h.abortTransactionsOf(source)
	}
	began := time.Now()
	finish := append([]string{"migrate", "finish"}, selected...)
	finished := h.ottla(finish...)
	if isMove && finished.code != 0 && refusesRepeatedJobs.MatchString(unwrapped(finished)) {
		finished = h.ottla(append(finish, "--accept", "offsets")...) // They run again after any restore.
	}
	if finished.code != 0 {
		return fmt.Errorf("finish fails without a fault: %s", unwrapped(finished))
	}
	if err := audit(); err != nil {
		return err
	}
	h.decide(h.createTopic(t), fateCommitted)
	h.adoptSettings(to, t)
	if err := h.checkOpenedRetention(from, to, t, began, unwrapped(started)+unwrapped(finished)); err != nil {
		return err
	}
	if !isMove {
		if err := compareOwnSettings(from, to, t); err != nil {
			return err
		}
	}
	h.ottla(append([]string{"migrate", "forget"}, selected...)...)
	if h.backups.copiedBack == nil {
		h.backups.copiedBack = map[*ledgerTopic]time.Time{}
	}
	h.backups.copiedBack[t] = time.Now()
	return nil
}

// discardLastRestores deletes the topics that were restored in the minute before a reported loss. They may lack copied
// records, or be read-only copies again, so such a restore must be repeated. A later step may do that.
func (h *simHistory) discardLastRestores(f *failover) {
	for _, t := range h.topics {
		if !f.lost || h.t.Failed() || h.backups.copiedBack[t].Before(f.at.Add(-lossMax)) {
			continue
		}
		h.say("the loss may have undone a part of the restore of %s", t.name)
		h.tally.add("restores discarded after a loss", 1)
		remove := func() commandResult {
			change := h.deleteTopic(t)
			r := h.ottla("topic", "delete", t.name)
			h.decide(change, r.fate())
			return r
		}
		r := remove()
		if strings.Contains(r.stderr, "protected=false") {
			if strings.Contains(r.stderr, "migrate abort") {
				h.ottla("migrate", "abort", "--topics", regexp.QuoteMeta(t.name))
			}
			change := h.send(toController())
			h.set(h.settingOf(t, protectedKey), "false", change)
			h.decide(change, h.ottla("topic", "alter", t.name, "--set", "protected=false").fate())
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
func (k *ledgerClient) settingsOf(t *ledgerTopic) (all, own map[string]string, err error) {
	resp, err := k.request(toController(), &kmsg.DescribeConfigsRequest{
		Version: 4, IncludeSynonyms: true,
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.name}},
	})
	if err != nil {
		return nil, nil, err
	}
	all, own = map[string]string{}, map[string]string{}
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
func compareOwnSettings(from, to *ledgerClient, t *ledgerTopic) error {
	_, want, err := from.settingsOf(t)
	if err != nil {
		return err
	}
	_, got, err := to.settingsOf(t)
	if err == nil && !maps.Equal(got, want) {
		return ruleClaim.broken("%s is restored with the settings %v, but had %v", t.name, got, want)
	}
	return err
}

// checkOpenedRetention is checkRetentionWarning for a copy that finish has opened.
func (h *simHistory) checkOpenedRetention(from, to *ledgerClient, t *ledgerTopic, began time.Time, said string) error {
	settings, _, err := to.settingsOf(t)
	if err != nil {
		return err
	}
	return h.checkRetentionWarning(from, t, settings, began, said)
}

// checkRetentionWarning fails if a command was silent, although the retention in the settings of the copy had passed
// the source's first record before the command began.
func (h *simHistory) checkRetentionWarning(from *ledgerClient, t *ledgerTopic, settings map[string]string,
	began time.Time, said string,
) error {
	millis, err := strconv.ParseInt(settings[retentionKey], 10, 64)
	expires := millis >= 0 && strings.Contains(settings["cleanup.policy"], "delete")
	if err != nil || !expires || strings.Contains(said, "may delete the oldest") {
		return err
	}
	count, err := from.partitionsOf(t)
	if err != nil {
		return err
	}
	for index := range count {
		x, err := from.consume(ledgerPlace{t, index})
		if err != nil {
			return err
		}
		if len(x.records) == 0 || x.records[0].offset != x.start {
			continue
		}
		first := h.recordNumbered(x.records[0].number)
		if began.Sub(first.timestamp).Milliseconds() > millis {
			return ruleClaim.broken("there is no warning for %s, although retention.ms=%d removes record %d at once",
				t.name, millis, first.number)
		}
	}
	return nil
}

func (l *ledger) recordNumbered(n int) *ledgerRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.records[n]
}
