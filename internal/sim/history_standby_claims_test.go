package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/protocol/migrate"
)

// standbyClaims is the output of `migrate status` or `finish` for a standby. A zero time claims nothing.
type standbyClaims struct {
	migrate.Standby
	rows    []migrate.Topic
	dropped map[string]time.Time // see standbySite
}

func (h *simHistory) claimsOf(r migrate.Response) standbyClaims {
	return standbyClaims{r.Standbys[0], r.Topics, h.standby.dropped}
}

// wasDroppedAfter reports whether the standby lacks a topic whose copy the operator has deleted since the given time.
func (c standbyClaims) wasDroppedAfter(name string, t time.Time) bool {
	return c.row(name).Name == "" && c.dropped[name].After(t)
}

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
	case row.CompleteUntil.After(c.CompleteUntil):
		return justBefore(row.CompleteUntil)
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

// valueUntil returns the time as of which the standby is said to have a value.
func (c standbyClaims) valueUntil(v *ledgerValue) time.Time {
	switch {
	case v.kind == "schema":
		return c.recordsUntil("_schemas")
	case v.kind == "acl" && c.ownsTopicOf(v), v.kind == "quota" && c.keepsQuota(v):
		return time.Time{}
	case v.topic == nil:
		return justBefore(c.Verified[standbyKinds[v.kind]])
	case c.hasOnlyHere(v.topic.name), c.recordsUntil(v.topic.name).IsZero():
		return time.Time{}
	case c.wasDroppedAfter(v.topic.name, c.Verified[standbyKinds[v.kind]]):
		return time.Time{}
	}
	return justBefore(c.Verified[standbyKinds[v.kind]])
}

// ownsTopicOf reports whether an ACL is on a topic that only the standby has, and that is no longer a copy. The manual
// says that Ottla keeps the access to its other topics.
func (c standbyClaims) ownsTopicOf(v *ledgerValue) bool {
	name := v.name[strings.LastIndex(v.name, " ")+1:]
	return c.hasOnlyHere(name) && c.row(name).State.Ended()
}

// keepsQuota reports whether the standby says that only it has a quota, and has finished a copy. The manual says that
// quotas are followed only until the first cut-over.
func (c standbyClaims) keepsQuota(v *ledgerValue) bool {
	cutOver := slices.ContainsFunc(c.rows, func(row migrate.Topic) bool { return row.State.Ended() })
	for _, at := range c.dropped {
		cutOver = cutOver || at.After(c.Verified[migrate.OfQuotas])
	}
	entity := "user " + strings.TrimPrefix(v.name, "the quota of ") + ":"
	return cutOver && slices.ContainsFunc(c.OnlyHere, func(item migrate.Item) bool {
		return item.Kind == "quota" && strings.HasPrefix(item.Name, entity)
	})
}

// auditStandby checks all claims of a status.
func (h *simHistory) auditStandby(status migrate.Response) {
	s, claims := &h.standby, h.claimsOf(status)
	k := h.clientOf(s.site)
	defer k.close()
	k.patience = auditPatience
	h.mu.Lock()
	restored := h.restored
	h.mu.Unlock()
	if restored.After(s.began) {
		h.auditStandbyOfRestored(k, claims, restored)
		return
	}
	s.verified = maps.Clone(claims.Verified)
	h.tally.add(fmt.Sprint("standby: complete is ", !claims.CompleteUntil.IsZero()), 1)
	for _, d := range claims.Omissions {
		h.tally.add("standby: omission of "+string(d.Kind), 1)
	}
	h.auditClaims(k, claims)
}

func (h *simHistory) auditClaims(k *ledgerClient, claims standbyClaims) {
	for _, t := range h.topics {
		if until := claims.recordsUntil(t.name); !until.IsZero() {
			h.reportClaim("the topic "+t.name, until, h.auditCopy(k, t, until))
		}
		if row := claims.row(t.name); claims.isReadOnly(t.name) {
			until := justBefore(row.CompleteUntil)
			h.reportClaim("the topic "+t.name, until, h.auditDeletions(k, t, until))
		}
	}
	for _, v := range h.allValues() {
		until := claims.valueUntil(v)
		switch {
		case until.IsZero():
		case v.kind == "offset":
			h.reportClaim("offsets", until, h.auditOffsetOfCopy(k, v, until, claims))
		default:
			h.reportClaim(v.name, until, h.auditValueOfCopy(k, v, until))
		}
	}
}

func (h *simHistory) reportClaim(what string, until time.Time, err error) {
	if err != nil {
		h.report("the standby", ruleClaim.broken("it claims %s as of %s, but: %v", what, clockTime(until), err))
	}
}

// offsetOfCopy reads an offset. A group without a verified one gets the start of the log, which atStart reports.
func offsetOfCopy(k *ledgerClient, v *ledgerValue) (got string, atStart bool, err error) {
	if got, err = v.read(k); got == "" {
		return "", false, err
	}
	offset, _ := strconv.ParseInt(got, 10, 64)
	x, err := k.consume(v.place)
	return got, err == nil && offset <= x.start, err
}

// mayBeRaisedTo reports whether a copy may have replaced a value as of a time with start, the start of its log. It does
// so for a missing offset, and for a lower one.
func (v *ledgerValue) mayBeRaisedTo(start string, asOf time.Time) bool {
	limit, err := strconv.ParseInt(start, 10, 64)
	return err == nil && slices.ContainsFunc(v.possible(asOf), func(value string) bool {
		offset, err := strconv.ParseInt(value, 10, 64)
		return value == "" || (err == nil && offset < limit)
	})
}

// auditOffsetOfCopy also checks that the copy has the output that was written before the offset was committed.
func (h *simHistory) auditOffsetOfCopy(k *ledgerClient, v *ledgerValue, asOf time.Time, claims standbyClaims) error {
	got, atStart, err := offsetOfCopy(k, v)
	if err != nil {
		return err
	}
	h.mu.Lock()
	if atStart && v.mayBeRaisedTo(got, asOf) {
		h.mu.Unlock()
		return nil
	}
	err = v.judge(got, asOf)
	var commit ledgerChange // the first that can have stored the offset
	var output []*ledgerRecord
	i := slices.IndexFunc(v.writes, func(w ledgerWrite) bool { return w.value == got && w.mayTakeEffect() })
	if i >= 0 {
		commit = *v.writes[i].ledgerChange
		output = slices.DeleteFunc(slices.Clone(h.records), func(r *ledgerRecord) bool {
			inCommit := r.txn == v.writes[i].ledgerChange && r.offset >= 0 && !r.excused && !commit.excused
			// What the operator has since deleted on the standby is no longer there.
			expected := r.created.After(h.standby.began) && !claims.row(r.place.topic.name).State.Ended()
			// An offset does not wait for a topic that the primary has deleted, even if it is restored later.
			wasDeleted := commit.sent.Before(h.backups.copiedBack[r.place.topic])
			return !expected || wasDeleted || !(inCommit || r.heldAt(commit.sent))
		})
	}
	h.mu.Unlock()
	if err != nil || got == "" || atStart {
		return err
	}
	if err := h.auditOutput(k, output); err != nil {
		return fmt.Errorf("%s is %s, which is ahead of the output: %w", v.name, got, err)
	}
	return nil
}

// auditOutput fails if a copy lacks one of the records for no reason.
func (l *ledger) auditOutput(k *ledgerClient, output []*ledgerRecord) error {
	read, present := map[ledgerPlace]bool{}, map[int]bool{}
	for _, r := range output {
		if !read[r.place] && !l.mayBeRemoved(r) {
			read[r.place] = true
			count, err := k.partitionsOf(r.place.topic)
			x := new(consumed)
			if r.place.index < count {
				x, err = k.consume(r.place)
			}
			if err != nil {
				return err
			}
			for _, got := range x.records {
				present[got.number] = true
			}
		}
		if !present[r.number] && !l.mayBeRemoved(r) {
			return fmt.Errorf("%v is missing", r)
		}
	}
	return nil
}

func (l *ledger) mayBeRemoved(r *ledgerRecord) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !r.gone.IsZero() || r.removable(l.now()) != ""
}

// auditStandbyOfRestored checks that the standby has not followed the primary back to its older values.
func (h *simHistory) auditStandbyOfRestored(k *ledgerClient, claims standbyClaims, restored time.Time) {
	h.tally.add("standby: the primary was restored", 1)
	for _, v := range h.allValues() {
		asOf := justBefore(h.standby.verified[standbyKinds[v.kind]])
		if asOf.IsZero() || (v.topic != nil && (v.kind != "offset" || !claims.isReadOnly(v.topic.name))) {
			continue
		}
		got, atStart, err := "", false, error(nil)
		if v.kind == "offset" {
			got, atStart, err = offsetOfCopy(k, v)
		} else {
			got, err = v.read(k)
		}
		if err == nil && !atStart {
			err = h.judgeBefore(v, got, asOf, restored)
		}
		h.report("the standby of a restored primary", err)
	}
}

// judgeBefore judges a value of a copy by the ledger as it stood just before a restore.
func (l *ledger) judgeBefore(v *ledgerValue, got string, asOf, restored time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := ledgerValue{name: v.name}
	for _, w := range v.writes {
		if change := *w.ledgerChange; w.sent.Before(restored) {
			change.excused = false
			before.writes = append(before.writes, ledgerWrite{value: w.value, ledgerChange: &change})
		}
	}
	// The standby keeps the offsets of a deleted topic.
	if v.topic != nil && slices.Contains(before.possible(asOf), "") {
		return nil
	}
	return before.judge(got, asOf)
}
