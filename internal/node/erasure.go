package node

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
func erasureOf(homes []*home, c *config.Config, inStore bool) *member.Erasure {
	e := &member.Erasure{LimitMillis: c.Millis("log.erase.deadline.ms").Milliseconds()}
	if inStore {
		e.LimitMillis += max(deleteDelay(c), 0).Milliseconds()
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
func (h *home) erasure() (before time.Time, problem string) {
	before = h.logs.ErasedBefore()
	problem = h.logs.EraseProblem()
	if h.mode == modeSingle {
		return before, problem
	}
	before, inStore := h.volume.Erasure()
	problem = cmp.Or(problem, inStore)
	if problem != "" {
		problem = fmt.Sprintf("volume %d: %s", h.share.Number, problem)
	}
	return before, problem
}

// erasure returns the promise for the whole cluster, as far as this broker knows it.
func (n *Node) erasure() *overview.Erasure {
	e := n.brokersErasure()
	if n.cluster != nil {
		LimitErasure(e, n.cluster.process.bucket.current())
	} else if n.shared != nil {
		LimitErasure(e, n.shared.bucket.current())
	}
	return e
}

func (n *Node) brokersErasure() *overview.Erasure {
	if n.cluster == nil {
		var differences []string
		if n.shared != nil {
			differences = n.shared.agreement.list()
		}
		own := member.Entry{
			State:   member.Serves,
			Erasure: erasureOf(slices.Collect(n.homes.all), n.config, n.shared != nil),
		}
		return ErasureOf([]member.Entry{own}, differences)
	}
	entries := []member.Entry{n.cluster.describe()}
	others, _ := n.cluster.view.Roster() // an old promise still holds
	for _, o := range others {
		entries = append(entries, o.Entry)
	}
	return ErasureOf(entries, n.cluster.follower.Layout().Differences)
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
		switch {
		case len(e.Shares()) == 0:
		case e.Erasure == nil:
			out.Problems = append(out.Problems,
				fmt.Sprintf("broker %d runs an earlier version, which does not erase; upgrade it", e.ID))
		case e.Erasure.Problem != "":
			out.Problems = append(out.Problems, e.Erasure.Problem)
		}
		if e.Erasure != nil && e.State != member.Left {
			out.LimitMillis = max(out.LimitMillis, e.Erasure.LimitMillis)
		}
	}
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
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(d, prefix) }
		if hasPrefix("log.retention.") || hasPrefix("log.clean") || hasPrefix(unreadPrefix) {
			out.Delays = append(out.Delays, d)
		}
	}
	return out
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
