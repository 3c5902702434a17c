package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/cluster/member"
	"ottla/internal/node/config"
	"ottla/internal/protocol/overview"
	"ottla/internal/storage/layout"
)

// eraseProblemBytesMax limits the reason in a heartbeat.
const eraseProblemBytesMax = 400

// erasureOf returns what this broker can promise for the homes: their earliest time, and their first problem.
func erasureOf(homes []HomeParts, c *config.Config, inStore bool) *member.Erasure {
	e := &member.Erasure{LimitMillis: c.Millis("log.erase.deadline.ms").Milliseconds()}
	if inStore {
		e.LimitMillis += max(DeleteDelay(c), 0).Milliseconds()
	}
	for i, h := range homes {
		before, problem := h.erasure()
		if i == 0 || before.Before(e.Before) {
			e.Before = before.UTC()
		}
		if problem != "" && e.Problem == "" {
			e.Problem = strings.ToValidUTF8(problem[:min(len(problem), eraseProblemBytesMax)], "")
		}
	}
	return e
}

// erasure returns the time before which the home's removed records are gone, or zero, and why it does not advance.
func (h HomeParts) erasure() (before time.Time, problem string) {
	before = h.Logs.ErasedBefore()
	problem = h.Logs.EraseProblem()
	if h.Volume == nil {
		return before, problem
	}
	before, inStore := h.Volume.Erasure()
	problem = cmp.Or(problem, inStore)
	if problem != "" {
		problem = fmt.Sprintf("volume %d: %s", h.Share.Number, problem)
	}
	return before, problem
}

// Erasure returns the promise for the whole cluster, as far as this broker knows it.
func (c *Cluster) Erasure() *overview.Erasure {
	entries := []member.Entry{c.describe()}
	others, _ := c.View.Roster() // an old promise still holds
	for _, o := range others {
		entries = append(entries, o.Entry)
	}
	e := ErasureOf(entries, c.Follower.Layout().Differences)
	LimitErasure(e, c.process.bucket.current())
	return e
}

// Erasure returns the promise of the serving broker, which has all the data.
func (s *Shared) Erasure(front FrontParts) *overview.Erasure {
	own := member.Entry{State: member.Serves, Erasure: erasureOf(slices.Collect(front.Homes), front.Config, true)}
	e := ErasureOf([]member.Entry{own}, s.differences())
	LimitErasure(e, s.bucket.current())
	return e
}

// ErasureOfSingle returns the promise of a broker without a cluster, in the form that a cluster reports.
func ErasureOfSingle(front FrontParts) *overview.Erasure {
	own := member.Entry{State: member.Serves, Erasure: erasureOf(slices.Collect(front.Homes), front.Config, false)}
	return ErasureOf([]member.Entry{own}, nil)
}

// ErasureOf combines the brokers' promises. Each holds for the partitions that the broker had when it made it, also
// after a takeover or a split, because later objects have no records that were removed earlier.
func ErasureOf(entries []member.Entry, differences []string) *overview.Erasure {
	out := &overview.Erasure{}
	slots := uint32(1)
	for _, e := range entries {
		for _, s := range e.Shares() {
			slots = max(slots, s.Modulus)
		}
		if problem := erasureProblem(&e); problem != "" {
			out.Problems = append(out.Problems, problem)
		}
		if e.Erasure != nil && e.State != member.Left {
			out.LimitMillis = max(out.LimitMillis, e.Erasure.LimitMillis)
		}
	}
	// The cluster can promise only the earliest time of any slot. That of a slot without a promise is zero.
	var earliest time.Time
	for slot := range slots {
		before, served := promiseFor(entries, slot)
		if slot == 0 || before.Before(earliest) {
			earliest = before
		}
		if !served && !slices.Contains(out.Problems, volumeUnreported) {
			out.Problems = append(out.Problems, volumeUnreported)
		}
	}
	if !earliest.IsZero() {
		out.Before = &earliest
		out.Overdue = time.Since(earliest).Milliseconds() > out.LimitMillis
	}
	for _, d := range differences {
		if delaysRemoval(d) {
			out.Delays = append(out.Delays, d)
		}
	}
	return out
}

// erasureProblem returns why the promise of a broker does not advance, or "".
func erasureProblem(e *member.Entry) string {
	if len(e.Shares()) == 0 {
		return "" // It has no volume to erase.
	}
	if e.Erasure == nil {
		return fmt.Sprintf("broker %d runs an earlier version, which does not erase; upgrade it", e.ID)
	}
	return e.Erasure.Problem
}

// delaysRemoval reports whether a difference between the brokers' settings can keep records from being removed.
func delaysRemoval(difference string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(difference, prefix) }
	return hasPrefix("log.retention.") || hasPrefix("log.clean") || hasPrefix(unreadPrefix)
}

const volumeUnreported = "no broker reports on some of the volumes"

// promiseFor returns the latest time that a broker has promised for a slot, and whether any broker has the slot.
func promiseFor(entries []member.Entry, slot uint32) (before time.Time, served bool) {
	for _, e := range entries {
		if slices.ContainsFunc(e.Shares(), func(s layout.Share) bool { return s.Has(uint64(slot)) }) {
			served = true
			if e.Erasure != nil && e.Erasure.Before.After(before) {
				before = e.Erasure.Before
			}
		}
	}
	return before, served
}
