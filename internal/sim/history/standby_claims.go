package history

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/protocol/migrate"
	"ottla/internal/sim/ledger"
)

// standbyClaims is the output of `migrate status` or `finish` for a standby. A zero time claims nothing.
type standbyClaims struct {
	migrate.Standby
	rows    []migrate.Topic
	dropped map[string]droppedCopy // see standbySite
}

func (h *simHistory) claimsOf(r migrate.Response) standbyClaims {
	return standbyClaims{r.Standbys[0], r.Topics, h.standby.dropped}
}

// droppedCopy is the operator's deletion of a topic on the standby.
type droppedCopy struct {
	at              time.Time
	originalDeleted time.Time // when the primary had last deleted a topic of that name by then, or zero
}

// wasDroppedAfter reports whether the standby lacks a topic whose copy the operator has deleted since the given time.
func (c standbyClaims) wasDroppedAfter(name string, t time.Time) bool {
	return c.row(name).Name == "" && c.dropped[name].at.After(t)
}

// wasDeletedOnBothAfter reports whether the operator has deleted a topic since the given time, and then its copy. A
// copy that now has its name is of a successor.
func (c standbyClaims) wasDeletedOnBothAfter(name string, t time.Time) bool {
	return !t.IsZero() && c.dropped[name].originalDeleted.After(t)
}

var excuseDeletedOnBoth = ledger.NewExcuse("a standby lacks a topic that was deleted on both sites after its time",
	"The time does not cover the records that the source has deleted: docs/reference/migration.md.")

func (c standbyClaims) row(name string) migrate.Topic {
	for _, row := range c.rows {
		if row.Name == name {
			return row
		}
	}
	return migrate.Topic{}
}

func (c standbyClaims) isReadOnly(name string) bool {
	state := c.row(name).State
	return state == migrate.Copying || state == migrate.Stopped
}

// omits reports whether an omission of the topics or their records may concern a topic.
func (c standbyClaims) omits(name string) bool {
	return slices.ContainsFunc(c.Omissions, func(d migrate.Difference) bool {
		return (d.Kind == migrate.OfTopics || d.Kind == migrate.OfRecords) && (d.Name == name || d.Name == "*")
	})
}

func (c standbyClaims) hasOnlyHere(name string) bool {
	return slices.ContainsFunc(c.OnlyHere, func(item migrate.Item) bool {
		return item.Kind == "topic" && item.Name == name
	})
}

// recordsUntil returns the time until which the copy of a topic is said to be complete. An omission takes back the
// claim only for its own topic.
func (c standbyClaims) recordsUntil(name string) time.Time {
	row := c.row(name)
	switch {
	case c.omits(name), c.wasDroppedAfter(name, c.CompleteUntil):
		return time.Time{}
	case row.CompleteUntil.After(c.CompleteUntil), c.hasOnlyHere(name): // A deleted topic keeps its own time.
		return justBefore(row.CompleteUntil)
	case c.wasDeletedOnBothAfter(name, c.CompleteUntil):
		excuseDeletedOnBoth.Use()
		return time.Time{}
	}
	return justBefore(c.CompleteUntil)
}

// justBefore returns the last time that a claim covers. On the simulated clock, a commit can follow the standby's read
// at the same instant.
func justBefore(claimed time.Time) time.Time {
	if claimed.IsZero() {
		return claimed
	}
	return claimed.Add(-time.Nanosecond)
}

// standbyKinds has the kind in the status for each kind of the ledger's values.
var standbyKinds = map[string]migrate.Kind{
	"topic": migrate.OfTopics, "offset": migrate.OfOffsets, "setting": migrate.OfSettings,
	"acl": migrate.OfAccess, "quota": migrate.OfQuotas,
}

var excuseOwnACLs = ledger.NewExcuse("a standby keeps the ACLs of an ended copy",
	"Once the primary has deleted the original, it is the standby's own topic: docs/reference/migration.md#acls-settings-of-groups-and-schemas-on-a-standby.")

var excuseKeptQuota = ledger.NewExcuse("a standby keeps a deleted quota once a copy was finished",
	"Its status must list that under only_here, or as an omission once the primary has set it again: docs/reference/migration.md#acls-and-quotas.")

var excuseKeptTopic = ledger.NewExcuse("a standby keeps a topic that the primary has deleted",
	"The topic is back after a switch, and the command must list it: docs/operate/standby.md.")

// valueUntil returns the time as of which the standby is said to have a value.
func (c standbyClaims) valueUntil(v *ledger.Value) time.Time {
	switch {
	case v.Kind == "schema":
		return c.recordsUntil("_schemas")
	case v.Kind == "acl" && c.ownsTopicOf(v):
		excuseOwnACLs.Use()
		return time.Time{}
	case v.Kind == "quota" && c.keepsQuota(v):
		excuseKeptQuota.Use()
		return time.Time{}
	case v.Topic == nil:
		return justBefore(c.Verified[standbyKinds[v.Kind]])
	case c.hasOnlyHere(v.Topic.Name):
		excuseKeptTopic.Use()
		return time.Time{}
	case c.recordsUntil(v.Topic.Name).IsZero():
		return time.Time{}
	case c.wasDroppedAfter(v.Topic.Name, c.Verified[standbyKinds[v.Kind]]):
		return time.Time{}
	case v.Kind == "offset":
		return justBefore(c.offsetsUntil())
	}
	return justBefore(c.Verified[standbyKinds[v.Kind]])
}

// offsetsUntil returns the time as of which the standby is said to have all offsets. They may briefly trail
// complete_until. Once they have waited for long, docs/reference/migration.md says that this time covers them too.
func (c standbyClaims) offsetsUntil() time.Time {
	verified := c.Verified[migrate.OfOffsets]
	if verified.IsZero() || c.OffsetsWait == nil {
		return verified
	}
	return laterOf(verified, c.CompleteUntil)
}

// ownsTopicOf reports whether an ACL is on a topic that only the standby has, and that is no longer a copy. The manual
// says that Ottla keeps the access to its other topics.
func (c standbyClaims) ownsTopicOf(v *ledger.Value) bool {
	name := v.Name[strings.LastIndex(v.Name, " ")+1:]
	return c.hasOnlyHere(name) && c.row(name).State.Ended()
}

// keepsQuota reports whether the standby says that only it has a quota, and has finished a copy. The manual says that
// quotas are followed only until the first cut-over.
func (c standbyClaims) keepsQuota(v *ledger.Value) bool {
	return c.hasCutOver() && slices.ContainsFunc(c.OnlyHere, func(item migrate.Item) bool {
		return item.Kind == "quota" && isQuotaNamed(v, item.Name)
	})
}

// keptQuota is keepsQuota for a quota that the primary lacked at the claimed time, and has set again since. The status
// then lists it as an omission instead.
func (h *simHistory) keptQuota(c standbyClaims, v *ledger.Value, until time.Time) bool {
	isListed := slices.ContainsFunc(c.Omissions, func(d migrate.Difference) bool {
		return d.Kind == migrate.OfQuotas && isQuotaNamed(v, d.Name)
	})
	h.Mu.Lock()
	defer h.Mu.Unlock()
	return isListed && c.hasCutOver() && v.Judge("", until) == nil
}

func isQuotaNamed(v *ledger.Value, name string) bool {
	return strings.HasPrefix(name, "user "+strings.TrimPrefix(v.Name, "the quota of ")+":")
}

func (c standbyClaims) hasCutOver() bool {
	cutOver := slices.ContainsFunc(c.rows, func(row migrate.Topic) bool { return row.State.Ended() })
	for _, dropped := range c.dropped {
		cutOver = cutOver || dropped.at.After(c.Verified[migrate.OfQuotas])
	}
	return cutOver
}

// auditStandby checks all claims of a status.
func (h *simHistory) auditStandby(status migrate.Response) {
	s, claims := &h.standby, h.claimsOf(status)
	k := h.ClientOf(s.site)
	defer k.Close()
	k.Patience = auditPatience
	h.Mu.Lock()
	restored := h.Restored
	h.Mu.Unlock()
	if restored.After(s.began) {
		h.auditStandbyOfRestored(k, claims, restored)
		return
	}
	s.verified = maps.Clone(claims.Verified)
	for _, t := range h.topics {
		if !isStopped(claims.row(t.Name)) || !claims.omits(t.Name) {
			s.offsetsVerified[t.Name] = claims.Verified[migrate.OfOffsets]
		}
	}
	h.tally.add(fmt.Sprint("standby: complete is ", !claims.CompleteUntil.IsZero()), 1)
	for _, d := range claims.Omissions {
		h.tally.add("standby: omission of "+string(d.Kind), 1)
	}
	h.auditClaims(k, claims)
}

// auditPrinted checks the claims in the text of a status. Those about a restored primary are left to auditStandby.
func (h *simHistory) auditPrinted(p printedReport) {
	if !p.hasVerdict() {
		h.Report("the standby", ledger.RuleOperator.Broken("the status has no verdict: %s", p.output()))
	}
	h.Mu.Lock()
	restored := h.Restored
	h.Mu.Unlock()
	if restored.After(h.standby.began) {
		return
	}
	k := h.ClientOf(h.standby.site)
	defer k.Close()
	k.Patience = auditPatience
	h.auditClaims(k, p.standbyClaims)
}

func (h *simHistory) auditClaims(k *ledger.Client, claims standbyClaims) {
	for _, t := range h.topics {
		if until := claims.recordsUntil(t.Name); !until.IsZero() {
			// A printed time is rounded down, so it can precede the standby, and the deletion of a topic before that.
			if claims.row(t.Name).Name == "" && h.standby.began.Sub(until) <= time.Second {
				until = laterOf(until, h.standby.began)
			}
			h.reportClaim("the topic "+t.Name, until, h.AuditCopy(k, t, until))
		}
		if claims.isReadOnly(t.Name) {
			until := justBefore(claims.row(t.Name).CompleteUntil)
			h.reportClaim("the topic "+t.Name, until, h.AuditDeletions(k, t, until))
		}
	}
	for _, v := range h.AllValues() {
		until := claims.valueUntil(v)
		if until.IsZero() {
			continue
		}
		switch {
		case v.Kind == "offset":
			h.reportClaim("offsets", until, h.auditOffsetOfCopy(k, v, until, claims))
		case v.Kind == "quota" && h.keptQuota(claims, v, until):
			excuseKeptQuota.Use()
		case h.hasLongerDefault(k, v, until):
			continue
		default:
			h.reportClaim(v.Name, until, h.AuditValueOfCopy(k, v, until))
		}
	}
}

func (h *simHistory) reportClaim(what string, until time.Time, err error) {
	if err != nil {
		h.Report("the standby",
			ledger.RuleClaim.Broken("the status claims %s as of %s, but: %v", what, ledger.ClockTime(until), err))
	}
}

// offsetOfCopy reads an offset. A group without a verified one gets the start of the log, which atStart reports.
func offsetOfCopy(k *ledger.Client, v *ledger.Value) (got string, atStart bool, err error) {
	got, err = v.Read(k)
	if got == "" {
		return "", false, err
	}
	offset, _ := strconv.ParseInt(got, 10, 64)
	x, err := k.Consume(v.Place)
	return got, err == nil && offset <= x.Start, err
}

var excuseRaisedOffset = ledger.NewExcuse("a standby gives a group the start of the log",
	"The group has no verified offset, or a lower one: docs/reference/migration.md#offsets-on-a-standby.")

var excuseDeletedOutput = ledger.NewExcuse("an offset may be ahead of its output in a restored topic",
	"Offsets wait only for records that the primary has: docs/reference/migration.md#offsets-on-a-standby.")

var excuseLowerOffset = ledger.NewExcuse("a lower offset precedes its output on a standby",
	"The copy has the output of a higher one: docs/reference/migration.md#offsets-on-a-standby.")

// auditOffsetOfCopy also checks that the copy has the output that was written before the offset was committed.
func (h *simHistory) auditOffsetOfCopy(k *ledger.Client, v *ledger.Value, asOf time.Time, claims standbyClaims) error {
	got, atStart, err := offsetOfCopy(k, v)
	if err != nil {
		return err
	}
	h.Mu.Lock()
	if atStart && v.MayBeRaisedTo(got, asOf) {
		if !slices.ContainsFunc(v.Writes, func(w ledger.Write) bool { return w.Value == got }) {
			excuseRaisedOffset.Use()
		}
		h.Mu.Unlock()
		return nil
	}
	err = v.Judge(got, asOf)
	var outputs [][]*ledger.Record  // for each commit that can have stored the offset
	var replaced [][]*ledger.Record // for each higher offset that it can have replaced
	for i, w := range v.Writes {
		if v.MayResultFrom(got, w) {
			for _, higher := range loweredBy(w, v.Writes[:i]) {
				replaced = append(replaced, h.outputBeforeLocked(higher, claims))
			}
			outputs = append(outputs, h.outputBeforeLocked(w.Change, claims))
		}
	}
	h.Mu.Unlock()
	if err != nil || got == "" || atStart {
		return err
	}
	// One commit must explain the offset. An earlier one of unknown outcome may have been aborted with its output.
	for _, output := range outputs {
		err = h.AuditOutput(k, output)
		if err == nil {
			return nil
		}
		err = fmt.Errorf("%s is %s, which is ahead of the output: %w", v.Name, got, err)
	}
	if slices.ContainsFunc(replaced, func(output []*ledger.Record) bool { return h.AuditOutput(k, output) == nil }) {
		excuseLowerOffset.Use()
		return nil
	}
	return err
}

// loweredBy returns the earlier commits of higher offsets, back to the last deletion. A lower offset does not wait, so
// a standby that has stored one of them needs no further output.
func loweredBy(commit ledger.Write, earlier []ledger.Write) (higher []*ledger.Change) {
	lower, _ := strconv.ParseInt(commit.Value, 10, 64) // It is 0 for a deletion.
	for _, w := range slices.Backward(earlier) {
		if w.Value == "" && w.Fate == ledger.FateCommitted {
			break
		}
		offset, err := strconv.ParseInt(w.Value, 10, 64)
		if err == nil && offset > lower && w.MayTakeEffect() {
			higher = append(higher, w.Change)
		}
	}
	return higher
}

// outputBeforeLocked returns the records that the standby must have before it stores the offset of a commit.
func (h *simHistory) outputBeforeLocked(commit *ledger.Change, claims standbyClaims) []*ledger.Record {
	return slices.DeleteFunc(slices.Clone(h.Records), func(r *ledger.Record) bool {
		inCommit := r.Txn == commit && r.Offset >= 0 && !r.Excused && !commit.Excused
		// What the operator has since deleted on the standby is no longer there.
		expected := r.Created.After(h.standby.began) && !claims.row(r.Place.Topic.Name).State.Ended()
		// An offset does not wait for a topic that the primary has deleted, even if it is restored later.
		wasDeleted := commit.Sent.Before(h.backups.copiedBack[r.Place.Topic])
		precedes := inCommit || r.HeldAt(commit.Sent)
		if expected && wasDeleted && precedes {
			excuseDeletedOutput.Use()
		}
		return !expected || wasDeleted || !precedes
	})
}

// auditStandbyOfRestored checks that the standby has not followed the primary back to its older values.
func (h *simHistory) auditStandbyOfRestored(k *ledger.Client, claims standbyClaims, restored time.Time) {
	h.tally.add("standby: the primary was restored", 1)
	for _, v := range h.AllValues() {
		asOf := justBefore(h.standby.verified[standbyKinds[v.Kind]])
		if v.Kind == "offset" {
			asOf = justBefore(h.standby.offsetsVerified[v.Topic.Name])
		}
		if asOf.IsZero() || (v.Topic != nil && (v.Kind != "offset" || !claims.isReadOnly(v.Topic.Name))) {
			continue
		}
		got := ""
		atStart := false
		err := error(nil)
		if v.Kind == "offset" {
			got, atStart, err = offsetOfCopy(k, v)
		} else {
			got, err = v.Read(k)
		}
		if err == nil && !atStart {
			err = h.JudgeBefore(v, got, asOf, restored)
		}
		h.Report("the standby of a restored primary", err)
	}
}
