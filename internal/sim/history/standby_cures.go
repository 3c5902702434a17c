package history

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/protocol/migrate"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file follows the text of the status, and docs/runbooks/migration-stuck.md.

// rescueCommand is the command with which a problem tells the operator to save a topic.
var rescueCommand = regexp.MustCompile("`(ottla consume TOPIC [^`>]*) > FILE`")

// cureStandby does what the status says. The operator needs no record that only the standby has.
func (h *simHistory) cureStandby() {
	p := h.readStatus()
	if h.resumeAfterRestore(p) {
		return
	}
	if slices.ContainsFunc(p.Omissions, isWithheld) { // Only the JSON separates the names.
		if status, ok := h.standbyStatus(); ok {
			h.repeatRemovals(status.Standbys[0].Omissions)
		}
	}
	says := func(name string, cures ...string) bool {
		return slices.ContainsFunc(p.Omissions, func(d migrate.Difference) bool {
			hasCure := slices.ContainsFunc(cures, func(cure string) bool { return strings.Contains(d.Reason, cure) })
			return hasCure && (name == "" || d.Name == name)
		})
	}
	doomed := slices.DeleteFunc(slices.Clone(p.rows), func(row migrate.Topic) bool {
		isListed := says(row.Name, "delete it here", "delete the topic here") || p.hasOnlyHere(row.Name)
		isLeftOver := row.State.Ended() && says("", "delete the ended copies here")
		return !isStopped(row) && !wentBack(row) && !isListed && !isLeftOver
	})
	if len(doomed) == 0 && !says("", "repeat `ottla migrate start` once") {
		return
	}
	h.lookAtStandby()
	for _, row := range doomed {
		advice := rescueCommand.FindStringSubmatch(row.Problem)
		t := h.topicNamed(row.Name)
		if advice != nil && t != nil {
			h.Report("the rescue of "+t.Name, h.rescue(h.standby.site, t, advice[1]))
		}
		h.deleteCopy(row.Name)
	}
	h.standby.began = h.Now()
	h.repeatStandbyStart()
}

// resumeAfterRestore tries the resume that the status offers, in half of the histories. The operator cannot know
// whether the primary has lost anything, and relies on the command's refusal. It reports whether the copies continue.
func (h *simHistory) resumeAfterRestore(p printedReport) bool {
	resume := p.suggestion("resume")
	if resume == nil || randomFor(h.plan.seed, "resume").IntN(2) == 0 {
		return false
	}
	return h.resumeStandby(resume).code == 0
}

// resumeStandby runs a resume that accepts no difference. It must therefore change no ACL or quota, and the copies
// must then keep running. None of them may have a record that the primary has lost: following the primary would delete
// that record, or mix it with those that have its offset there.
func (h *simHistory) resumeStandby(args []string) commandResult {
	site := h.standby.site
	before := h.accessOn(site)
	lost := h.lostRecordsOfStoppedCopies()
	r := h.tell(simCommand{site: site, args: args})
	if r.code != 0 {
		return r
	}
	if len(lost) > 0 {
		h.Report("the resume", ledger.RuleVanishes.Broken("the standby follows the primary again, and nothing says that only it has %v: %s", lost[0], r.output()))
	}
	h.tally.add("standby: resumed", 1)
	h.standby.began = h.Now()
	world.Elapse(3 * standbyPoll)
	if after := h.accessOn(site); !slices.Equal(before, after) {
		h.Report("the resume", ledger.RuleReturns.Broken("without a confirmation, %q has become %q", before, after))
	}
	if p := h.readStatus(); slices.ContainsFunc(p.rows, isStopped) {
		h.Report("the resume", ledger.RuleClaim.Broken("a resumed copy has stopped again: %s", p.stdout))
	}
	return r
}

func (h *simHistory) lostRecordsOfStoppedCopies() (all []*ledger.Record) {
	k := h.ClientOf(h.standby.site)
	defer k.Close()
	k.Patience = auditPatience
	for _, row := range h.readStatus().rows {
		t := h.topicNamed(row.Name)
		if t == nil || !isStopped(row) {
			continue
		}
		lost, err := h.LostRecordsOf(k, t)
		h.Report("the stopped copy of "+t.Name, err)
		all = append(all, lost...)
	}
	return all
}

// accessOn returns the ACLs and quotas of the ledger that a site has.
func (h *simHistory) accessOn(site *world.Cluster) (all []string) {
	k := h.ClientOf(site)
	defer k.Close()
	k.Patience = auditPatience
	for _, v := range h.AllValues() {
		if v.Kind != "acl" && v.Kind != "quota" {
			continue
		}
		got, err := v.Read(k)
		h.Report(v.Name, err)
		if got != "" {
			all = append(all, v.Name+": "+got)
		}
	}
	return all
}

// rescue saves a topic with a command line that has TOPIC for its name. The owners of the topic write that file to the
// primary again, so it must have the committed records, and no others.
func (h *simHistory) rescue(site *world.Cluster, t *ledger.Topic, line string) error {
	k := h.ClientOf(site)
	defer k.Close()
	k.Patience = auditPatience
	before, err := k.CommittedOffsets(t)
	if err != nil {
		return err
	}
	args := append(wordsOf(strings.Replace(line, "TOPIC", t.Name, 1)), "-b", site.Bootstrap())
	r := h.tell(simCommand{site: site, args: args})
	if r.code != 0 {
		return fmt.Errorf("the command fails without a fault: %s", r.stderr)
	}
	after, err := k.CommittedOffsets(t) // Retention may be at work.
	if err != nil {
		return err
	}
	for text := range strings.Lines(r.stdout) {
		if strings.Contains(text, `"key":"__dlq.`) { // The broker has written it, and the feature "queues" audits it.
			continue
		}
		var saved ledger.Position
		if err := json.Unmarshal([]byte(text), &saved); err != nil {
			return err
		}
		if !before[saved] && !after[saved] {
			return ledger.RuleReturns.Broken("the file has a record that was never committed: %.200s", text)
		}
		delete(before, saved)
	}
	for at := range before {
		if after[at] {
			return ledger.RuleVanishes.Broken("the file lacks the record at %+v", at)
		}
	}
	h.tally.add("topics rescued", 1)
	return nil
}

// deleteCopy removes a topic from the standby.
func (h *simHistory) deleteCopy(name string) {
	h.Report("the cure of the standby", deleteAsTold(h.onStandby, name))
	h.standby.dropped[name] = droppedCopy{at: h.Now(), originalDeleted: h.LastDeletionOf(name)}
	h.standby.endedWithOldKeys = slices.DeleteFunc(h.standby.endedWithOldKeys, func(n string) bool { return n == name })
}

// deleteAsTold deletes a topic outside the ledger. If that is protected, it does what the refusal says.
func deleteAsTold(ottla func(...string) commandResult, name string) error {
	r := ottla("topic", "delete", name)
	if r.code != 0 && strings.Contains(r.stderr, "protected=false") {
		if strings.Contains(r.stderr, "migrate abort") {
			ottla("migrate", "abort", "--topics", name)
		}
		ottla("topic", "alter", name, "--set", "protected=false")
		r = ottla("topic", "delete", name)
	}
	if r.code != 0 {
		return fmt.Errorf("failed to delete %s: %s", name, r.output())
	}
	return nil
}

// repeatRemovals removes what the standby has kept although the primary lacks it.
func (h *simHistory) repeatRemovals(omissions []migrate.Difference) {
	for _, d := range omissions {
		if !isWithheld(d) {
			continue
		}
		has := func(word string) bool { return strings.Contains(strings.ToLower(d.Name), strings.ToLower(word)) }
		switch d.Kind {
		case migrate.OfAccess:
			for _, p := range permissions {
				if has(p.user) && has(p.operation.String()) && has(p.topic) {
					h.onStandby(p.command("remove", "--execute")...)
				}
			}
		case migrate.OfQuotas:
			user, _, _ := strings.Cut(strings.TrimPrefix(d.Name, "user "), ":")
			h.onStandby("quota", "delete", "--user", user)
		case migrate.OfSettings:
			h.onStandby("group", "alter", d.Name, "--unset", strings.Fields(d.Reason)[0])
		}
	}
}

func isWithheld(d migrate.Difference) bool { return strings.Contains(d.Reason, "repeat it here") }
