package history

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cluster/member"
	"ottla/internal/node/membership"
	"ottla/internal/protocol/overview"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
	"ottla/internal/storage/layout"
)

// This file holds Ottla to its promise of erasure. The operator's steps are in removals.go.

// mildFeatures do not excuse a missed deadline, if that is generous.
var mildFeatures = []string{
	baseFeature, probesFeature, "cluster", "days", "crashes", "growth", "database", "producers", "transactions",
	"exactly-once", "groups", "compaction", "retention", "topic deletions", "record deletions", "future dates",
	"erasure", strictDeadline, lossyDatabase,
}

type erasureState struct {
	deadline time.Duration
	mild     bool // all features are mildFeatures
	// upSince is the end of the last outage that excuses a delay.
	upSince        time.Time
	watched, asked time.Time // the last calls of noteOutage and checkPromise
	// A volume that has opened, as after a split or a handover, needs a round before it knows its time.
	openings int
	opened   time.Time
	// owners has the shares of each broker. A split or a handover changes them before the volume opens.
	owners string
	// unreported is a broker that is cut off from the store, so that the reported time does not cover its disk.
	unreported int32

	site *world.Cluster
	// since is when the primary last became a copy. read is the end of the next audit, or zero.
	since, read time.Time
	searched    time.Time // the time of erasure at the last search

	users, erasedUsers int // the keys from erasedUsers up to users are in use
}

func init() {
	addFeature(historyFeature{
		name:      "erasure",
		share:     0.4,
		needs:     []string{"producers"},
		order:     80, // after the features that enter reported losses in the ledger
		configure: (*simHistory).configureErasure,
		start:     (*simHistory).startErasure,
		steps: []historyStep{
			{name: "update profiles", kind: byApplication, weight: 3, do: (*simHistory).updateProfiles},
			{name: "erase a user", kind: byOperator, weight: 1, do: (*simHistory).eraseUser},
			{name: "await erasure", kind: byOperator, weight: 1, do: (*simHistory).restUntilErased},
		},
		watch:     (*simHistory).watchErasure,
		endFaults: (*simHistory).noteOutage,
		recover:   (*simHistory).noteOutage,
		check:     (*simHistory).checkErasure,
		finish:    (*simHistory).eraseEverything,
	})
}

func (h *simHistory) configureErasure(rng *rand.Rand, o *world.Options) {
	e := &h.erasure
	e.mild = !slices.ContainsFunc(h.plan.features, func(f *historyFeature) bool {
		return !slices.Contains(mildFeatures, f.name)
	})
	e.deadline = oneOf(rng, 20*time.Second, 20*time.Second, 30*time.Second)
	if e.mild && rng.IntN(2) == 0 {
		e.deadline = ledger.GenerousDeadline
	}
	o.Settings = append(o.Settings, fmt.Sprint("log.erase.deadline.ms=", e.deadline.Milliseconds()),
		"log.journal.bytes=65536", "log.segment.delete.delay.ms=3600000") // Erasure must not wait for that delay.
}

func (h *simHistory) startErasure(*rand.Rand) {
	h.erasure.site = h.C
	h.noteOutage()
	h.addTopic(&ledger.Topic{
		Name:       profilesTopic,
		Partitions: 2,
		Compacts:   true,
		Tombstones: 10 * time.Second,
		Settings:   map[string]string{ledger.CompactionLagKey: "5000"},
	})
}

// eraseLimit is the age that the reported time may reach, by the settings of the primary.
func (h *simHistory) eraseLimit() time.Duration {
	config := h.C.ConfigOf(h.C.IDs()[0], h.C.O.Single, nil)
	if h.C.O.Single {
		return config.Millis("log.erase.deadline.ms")
	}
	return config.Millis("log.erase.deadline.ms") + config.Millis("store.delete.delay.ms")
}

// noteOutage enters the events after which Ottla has the whole deadline again.
func (h *simHistory) noteOutage() {
	e, now := &h.erasure, h.Now()
	h.Mu.Lock()
	rewound := h.Rewound
	h.Mu.Unlock()
	if e.site != h.C || rewound.After(e.since) {
		e.site = h.C
		e.since = now
		e.read = time.Time{}
		e.searched = time.Time{}
		e.upSince = now
		e.erasedUsers = 0 // The operator repeats the erasures, which the copy may lack.
	}
	allDown := !slices.ContainsFunc(h.C.IDs(), h.C.IsRunning) || now.Sub(e.watched) > shortestPause/2
	opening := "this broker serves a volume"
	if h.C.O.Single { // It opens its data at each start, also at one that is no fault.
		opening = "msg=ready"
	}
	if n := len(h.C.Logged(opening)); n != e.openings {
		e.openings = n
		e.opened = now
	}
	// A generous deadline must hold in spite of mild faults.
	ignoresFaults := e.mild && e.deadline >= ledger.GenerousDeadline
	switch {
	case allDown, h.faulty && !ignoresFaults:
		e.upSince = ledger.Latest(e.upSince, now)
	case !ignoresFaults:
		e.upSince = ledger.Latest(e.upSince, ledger.Latest(h.rested, e.opened))
	}
	e.watched = now
}

// noteOwners counts a volume as opening from the moment at which its former owner no longer reports on it.
func (h *simHistory) noteOwners(entries []member.Entry) {
	shares := map[int32][]layout.Share{}
	for _, e := range entries {
		shares[e.ID] = e.Shares()
	}
	if owners := fmt.Sprint(shares); owners != h.erasure.owners {
		h.erasure.owners = owners
		h.erasure.opened = h.Now()
	}
}

// reportedErasure returns what the status command would print or, for a single broker, what its console would show. No
// time passes, so that the next fault still follows its step immediately.
func (h *simHistory) reportedErasure() (*overview.Erasure, error) {
	if !h.C.O.Single {
		entries, err := member.Entries(h.t.Context(), h.C.Store.Clone())
		h.noteOwners(entries)
		return membership.ErasureOf(entries, nil), err
	}
	k := h.Client()
	defer k.Close()
	k.Patience = 0
	report, err := overview.Ask(h.t.Context(), simRequestor{k.Client})
	if err != nil {
		return nil, err
	}
	return report.Erasure, nil
}

// simRequestor lets a client serve as a kmsg.Requestor, for flexible requests to any broker.
type simRequestor struct{ k *world.Client }

func (r simRequestor) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	return r.k.Do(world.ToAnyBroker(), req)
}

func (h *simHistory) watchErasure() {
	h.noteOutage()
	if time.Since(h.erasure.asked) >= time.Second {
		h.checkPromise()
	}
}

var excuseErasureOverdue = ledger.NewExcuse("erasure is overdue for one deadline after a fault",
	"The brokers retry by themselves: docs/runbooks/erasure-overdue.md#2-remove-it. The test sets the bound, which also starts when a volume opens. With a generous deadline and only mildFeatures, just an outage of all brokers counts.")

var excuseErasureUnknown = ledger.NewExcuse("the time of erasure is unknown while a volume is not served",
	"The test requires it one deadline after the last fault, or after a volume has moved or opened: docs/operate/erase.md#4-confirm-that-the-bytes-are-gone.")

// checkPromise fails if a record is stored although the reported time has passed its removal, or if a healthy primary
// misses the deadline. It returns that time, or zero.
func (h *simHistory) checkPromise() (before time.Time) {
	h.noteOutage()
	h.erasure.asked = time.Now()
	e, err := h.reportedErasure()
	if err != nil {
		if !h.faulty {
			h.Report("the time of erasure", err)
		}
		return time.Time{}
	}
	limit := h.eraseLimit()
	mayBeUnknown := h.faulty || time.Since(ledger.Latest(h.rested, h.erasure.opened)) <= limit
	if e.Before != nil {
		before = *e.Before
	}
	if time.Since(h.erasure.upSince) <= limit && time.Since(before) > limit {
		excuseErasureOverdue.Use()
	}
	if time.Since(h.erasure.upSince) > limit && time.Since(before) > limit {
		if e.Before != nil || !mayBeUnknown {
			h.Report("erasure", ledger.RuleWayOut.Broken("the limit is %v, but %s: %q", limit, e.Summary(), e.Problems))
		} else {
			excuseErasureUnknown.Use()
		}
		h.confirmErased(time.Now().Add(-limit), "the deadline has passed")
	}
	h.confirmErased(before, "the time of erasure is "+ledger.ClockTime(before))
	return before
}

// confirmErased searches for the records that were removed before a time, if that has passed another one.
func (h *simHistory) confirmErased(before time.Time, why string) {
	e := &h.erasure
	marks := slices.DeleteFunc(h.RemovedMarks(e.since, e.read), func(m ledger.RemovedMark) bool {
		return !m.Removed.Before(before)
	})
	if slices.ContainsFunc(marks, func(m ledger.RemovedMark) bool { return !m.Removed.Before(e.searched) }) {
		h.Report("erasure", h.CheckErased(marks, h.searchPrimary(), why))
		h.tally.add("searches for erased records", 1)
		e.searched = before
	}
}

var excuseOnlyStoreSearched = ledger.NewExcuse("only a cluster's store is searched during a fault",
	"The test cannot always tell which broker is cut off from the store. It searches the disks and the rows at the next rest.")

var excuseDiskOutOfReach = ledger.NewExcuse("erasure omits the disk of a broker that is stopped or cut off",
	"The operator must erase it: docs/operate/erase.md#5-erase-the-copies-that-ottla-cannot-reach.")

var excuseDatabaseOutOfReach = ledger.NewExcuse("erasure omits a former database",
	"Ottla cannot reach a former primary, or a database that the operator has given up: docs/reference/postgres.md#erasure.")

// searchPrimary searches all that the reported time covers. During a fault, that is not known of the brokers' disks,
// since a broker that is cut off looks stopped. Nor can the brokers clean a database before they have reached it.
func (h *simHistory) searchPrimary() ledger.FoundMarks {
	synctest.Wait() // Nothing changes until this goroutine waits.
	found := ledger.FoundMarks{}
	h.Report("search the store", found.SearchStore(h.C))
	if h.faulty && !h.erasure.mild && !h.C.O.Single {
		excuseOnlyStoreSearched.Use()
		return found
	}
	for _, id := range h.C.IDs() {
		if id != h.erasure.unreported && h.C.AcceptsClients(id) {
			h.Report("search the files", found.SearchFiles(id, h.C.DiskOf(id), "/"))
		} else {
			excuseDiskOutOfReach.Use()
		}
	}
	if len(h.databasesInReach()) < len(h.databases.servers) {
		excuseDatabaseOutOfReach.Use()
	}
	for _, s := range h.databasesInReach() {
		found.Search("the database "+s.url, s.Data())
	}
	return found
}

// readTopics reads the partitions of the selected topics at both isolation levels, and enters the removals that this
// shows. It returns all records of each.
func (h *simHistory) readTopics(selected func(*ledger.Topic) bool) map[ledger.Place]*ledger.Consumed {
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	all := map[ledger.Place]*ledger.Consumed{}
	for _, t := range h.topics {
		if !selected(t) || !h.Exists(t) {
			continue
		}
		count, err := k.PartitionsOf(t)
		h.Report("the topic "+t.Name, err)
		for index := range min(count, t.Partitions) {
			p := ledger.Place{Topic: t, Index: index}
			x, err := h.readBothLevels(k, p)
			if err != nil {
				h.Report("audit of "+p.String(), err)
				return nil
			}
			all[p] = x
		}
	}
	return all
}

func (h *simHistory) readBothLevels(k *ledger.Client, p ledger.Place) (*ledger.Consumed, error) {
	if p.Topic.RemovesByItself() {
		x, err := k.Consume(p)
		if err == nil {
			err = h.Compare(p, x, false)
		}
		if err != nil {
			return nil, err
		}
	}
	x, err := k.ConsumeAt(p, ledger.ReadUncommitted)
	if err != nil {
		return nil, err
	}
	return x, h.CompareUncommitted(p, x, h.erasure.since)
}

// checkErasure searches again at each rest, because a failover or a read may have brought bytes back.
func (h *simHistory) checkErasure() {
	e := &h.erasure
	h.noteOutage()
	h.repeatLastBatches() // also those whose records are erased
	all := h.readTopics(func(*ledger.Topic) bool { return true })
	if e.read.IsZero() {
		e.read = h.Now()
	}
	found := h.searchPrimary()
	for p, x := range all {
		h.Report("search", h.CheckSearch(p, x, found))
	}
	e.searched = time.Time{}
	h.checkPromise()
}

// awaitRemovals waits, without writes, until retention and compaction have removed all that is due.
func (h *simHistory) awaitRemovals(selected func(*ledger.Topic) bool) {
	for start := time.Now(); !h.t.Failed(); world.Elapse(ledger.ErasurePoll) {
		h.checkPromise()
		var due *ledger.Record
		for p, x := range h.readTopics(selected) {
			if r := h.DueForRemoval(p, x, start); r != nil {
				due = r
			}
		}
		if due == nil {
			return
		}
		if time.Since(start) > ledger.RemovalMax {
			h.Report("retention and compaction",
				ledger.RuleWayOut.Broken("%v is not removed after %v", due, ledger.RemovalMax))
		}
	}
}

// awaitErasure is step 4 of the guide. The deadline ends it.
func (h *simHistory) awaitErasure() {
	if h.eraseLimit() > 2*ledger.GenerousDeadline {
		panic("BUG: a site must have the primary's log.erase.deadline.ms")
	}
	removed := h.Now()
	for !h.t.Failed() && !h.checkPromise().After(removed) {
		if time.Since(removed) > 10*ledger.GenerousDeadline { // checkPromise has no deadline while a broker is down.
			h.Report("erasure", ledger.RuleWayOut.Broken("its time has not passed %s", ledger.ClockTime(removed)))
		}
		world.Elapse(ledger.ErasurePoll)
	}
	if h.C.O.Single {
		seconds, _ := h.C.Scrape().Sum("ottla_erasure_before_timestamp_seconds")
		h.confirmAgain(time.UnixMilli(int64(seconds*1000)), removed, "the metric")
		return
	}
	before, err := h.erasureInStatus()
	if err != nil {
		h.Report("ottla cluster status", err)
		return
	}
	h.confirmAgain(before, removed, "`ottla cluster status`")
}

// erasureInStatus repeats the command while the time is unknown because a volume has just opened. The cluster also
// moves volumes at rest, to balance them.
func (h *simHistory) erasureInStatus() (time.Time, error) {
	for start := time.Now(); ; world.Elapse(ledger.ErasurePoll) {
		var status struct{ Erasure overview.Erasure }
		if err := h.execute(simCommand{args: []string{"cluster", "status", "-o", "json"}}).decode(&status); err != nil {
			return time.Time{}, err
		}
		if status.Erasure.Before != nil {
			return *status.Erasure.Before, nil
		}
		h.checkPromise() // It notes a volume that has started to move.
		if time.Since(h.erasure.opened) > h.eraseLimit() || time.Since(start) > 10*ledger.GenerousDeadline {
			return time.Time{}, errors.New(status.Erasure.Summary())
		}
	}
}

func (h *simHistory) confirmAgain(before, removed time.Time, source string) {
	h.say("%s says that all is gone that was deleted before %s", source, ledger.ClockTime(before))
	if before.Before(removed.Truncate(time.Second)) {
		h.Report("erasure", ledger.RuleClaim.Broken("%s has an earlier time than the brokers have reported", source))
	}
	h.erasure.searched = time.Time{}
	h.confirmErased(before, source+" says that it is gone")
}

// The features that only these tests have.
const (
	// strictDeadline selects the deadline that no crash and no split excuses.
	strictDeadline = "strict deadline"
	// lossyDatabase loses and delays a few requests all the time, which excuses nothing either.
	lossyDatabase = "lossy database"
)
