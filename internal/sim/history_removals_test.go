package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// profilesTopic has the users' keys, which are marks too.
const profilesTopic = "profiles"

func init() {
	addFeature(historyFeature{
		name: "record deletions", needs: []string{"producers"},
		steps: []historyStep{{"delete records", byOperator, 2, (*simHistory).deleteAnyRecords}},
	})
	addFeature(historyFeature{
		name: "future dates", share: 0.25, needs: []string{"retention"},
		steps: []historyStep{
			{"produce with a wrong clock", byApplication, 2, (*simHistory).produceWithWrongClock},
			{"free the disk", byOperator, 1, (*simHistory).unblockRetention},
		},
		check: (*simHistory).checkFutureWarnings,
	})
}

// profilesOf returns the partition of a user's records.
func (h *simHistory) profilesOf(user int) ledgerPlace {
	return ledgerPlace{h.topicNamed(profilesTopic), int32(user % 2)}
}

func (h *simHistory) updateProfiles(rng *rand.Rand) bool {
	e := &h.erasure
	user := e.erasedUsers + rng.IntN(e.users-e.erasedUsers+1)
	p := h.profilesOf(user)
	if !h.exists(p.topic) {
		return false
	}
	e.users = max(e.users, user+1)
	name, version := "the producer", 0
	if h.plan.has("transactions") && rng.IntN(3) == 0 {
		name, version = anyTransactionalApp(rng)
	}
	h.say("%s writes the profile of user %d to %v", name, user, p)
	h.runApp(name, version, func(k *ledgerClient) error {
		if err := k.register(p); err != nil {
			return err
		}
		// The batch also has a record that must stay.
		own, other := h.add(p, k.pid, k.txn), h.add(p, k.pid, k.txn)
		own.key, other.key = keyMark(user), fmt.Sprint("key", rng.IntN(6))
		return k.send([]ledgerBatch{k.batchWith(own, other)})
	})
	return true
}

// eraseUser follows docs/operate/erase.md. Half of the time the operator confirms the erasure only later.
func (h *simHistory) eraseUser(rng *rand.Rand) bool {
	e := &h.erasure
	user := e.erasedUsers
	p := h.profilesOf(user)
	if user == e.users || !h.exists(p.topic) {
		return false
	}
	h.restWithoutResuming() // A load would make the waits expensive.
	defer h.each(func(f *historyFeature) func(*simHistory) { return f.resume })
	if !h.exists(p.topic) {
		return true
	}
	e.erasedUsers++
	h.say("the operator erases user %d", user)
	tombstone := h.add(p, -1, nil)
	tombstone.key, tombstone.tombstone = keyMark(user), true
	h.report("the tombstone", h.writeTombstone(tombstone))
	if rng.IntN(2) == 0 {
		h.awaitRemovals(func(t *ledgerTopic) bool { return t == p.topic })
		h.awaitErasure()
	}
	return true
}

// writeTombstone runs the guide's command only on a single broker. With several, franz-go waits for its producer id
// on a sync.Mutex, which stops the fake clock.
func (h *simHistory) writeTombstone(tombstone *ledgerRecord) error {
	if !h.c.o.single {
		k := h.client()
		defer k.close()
		k.patience = auditPatience
		if err := k.init(); err != nil {
			return err
		}
		return k.send([]ledgerBatch{k.batchWith(tombstone)})
	}
	p := tombstone.place
	r := h.tell(simCommand{stdin: tombstone.key + ":\n", args: []string{
		"produce", p.topic.name, "--key-separator", ":", "--empty-as-null", "--partition", fmt.Sprint(p.index),
		"--header", fmt.Sprint(numberHeader, "=", tombstone.number),
	}})
	if r.code != 0 {
		return errors.New(r.output())
	}
	return h.acknowledgeByReading(tombstone)
}

// acknowledgeByReading enters the offset of a record whose producer does not print it.
func (h *simHistory) acknowledgeByReading(r *ledgerRecord) error {
	k := h.client()
	defer k.close()
	x, err := k.consumeAt(r.place, readUncommitted)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(x.records, func(got consumedRecord) bool { return got.number == r.number })
	if i < 0 {
		return ruleVanishes.broken("%v is lost", r)
	}
	h.acknowledge(r, x.records[i].offset)
	return nil
}

// restUntilErased is steps 3 and 4 of the guide, for all topics.
func (h *simHistory) restUntilErased(*rand.Rand) bool {
	h.restWithoutResuming()
	h.say("the operator waits until all that is due has been removed and erased")
	h.awaitRemovals((*ledgerTopic).removesByItself)
	h.awaitErasure()
	h.rest()
	return true
}

// eraseEverything retires the service, so that a copy of any record shows, wherever the history has left it.
func (h *simHistory) eraseEverything() {
	for _, t := range h.topics {
		if h.exists(t) {
			change := h.deleteTopic(t)
			h.decide(change, h.ottla("topic", "delete", t.name).fate())
		}
	}
	h.awaitErasure()
	h.tallyRemovals()
}

// tallyRemovals counts what retention and compaction have removed.
func (h *simHistory) tallyRemovals() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.records {
		switch t := r.place.topic; {
		case r.gone.IsZero() || r.excused || slices.ContainsFunc(t.removals, func(x *ledgerRemoval) bool {
			return x.mayCover(r) && x.sent.Before(r.gone)
		}):
		case !t.compacts:
			h.tally.add("removed by "+byRetention, 1)
		case r.tombstone && !slices.ContainsFunc(t.records, r.mayPrecede):
			h.tally.add("removed by "+byExpiry, 1)
		default:
			h.tally.add("removed by "+byCompaction, 1)
		}
	}
}

// deleteAnyRecords mostly cuts within a batch. A compacted topic refuses it.
func (h *simHistory) deleteAnyRecords(rng *rand.Rand) bool {
	for range 3 {
		p, found := h.anyPlace(rng)
		if !found {
			return false
		}
		if below := h.anyOffset(p, rng); below > 0 {
			h.deleteRecordsBelow(p, below)
			return true
		}
	}
	return false
}

func (h *simHistory) deleteRecordsBelow(p ledgerPlace, below int64) {
	change := h.deleteRecords(p, below)
	fate := h.ottla("topic", "delete-records", fmt.Sprintf("%s:%d:%d", p.topic.name, p.index, below)).fate()
	h.decide(change, fate)
	h.tally.add(fmt.Sprint("deletions of records: ", fate), 1)
}

// timestampAfterMax is the default of message.timestamp.after.max.ms.
const timestampAfterMax = time.Hour

func (h *simHistory) produceWithWrongClock(rng *rand.Rand) bool {
	const name = "a producer with a wrong clock"
	p, found := h.anyPlace(rng)
	if events := h.topicNamed("events"); rng.IntN(3) > 0 && h.exists(events) {
		p = ledgerPlace{events, rng.Int32N(2)}
	}
	if !found {
		return false
	}
	ahead := oneOf(rng, 20*time.Minute, 50*time.Minute, 55*time.Minute, 365*day)
	h.say("%s, %v ahead, writes to %v", name, ahead, p)
	h.runApp(name, 0, func(k *ledgerClient) error {
		r := h.add(p, k.pid, nil)
		r.timestamp = r.timestamp.Add(ahead)
		err := k.send([]ledgerBatch{k.batchWith(r)})
		if ahead <= timestampAfterMax || !errors.Is(err, kerr.InvalidTimestamp) {
			return err
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		r.refused = true
		return nil
	})
	h.stopApp(name)
	return true
}

// futureWarning matches the partition and the end of the segment.
var futureWarning = regexp.MustCompile(`blocks retention by time.* partition=(\S+) .* segment_end=(\d+)`)

// warnedOfFuture returns the end of the segment in the latest warning for a partition.
func (h *simHistory) warnedOfFuture(p ledgerPlace) (end int64, warned bool) {
	for _, line := range slices.Backward(h.c.logged("a record with a future timestamp")) {
		if match := futureWarning.FindStringSubmatch(line); match != nil && match[1] == p.String() {
			end, err := strconv.ParseInt(match[2], 10, 64)
			return end, err == nil
		}
	}
	return 0, false
}

// blockingRecords returns the stored records that keep a short retention from working for much longer than it is.
func (h *simHistory) blockingRecords() (all []*ledgerRecord) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.now()
	for _, r := range h.records {
		t := r.place.topic
		short := t.retention > 0 && t.retention < removalSoon && len(t.retentions) == 0 && !t.compacts
		if short && r.heldAt(now) && r.gone.IsZero() && r.timestamp.After(now.Add(5*time.Minute)) {
			all = append(all, r)
		}
	}
	return all
}

// checkFutureWarnings waits until retention has reached each such record.
func (h *simHistory) checkFutureWarnings() {
	start := time.Now()
	for _, r := range h.blockingRecords() {
		for _, warned := h.warnedOfFuture(r.place); !warned; _, warned = h.warnedOfFuture(r.place) {
			if time.Since(start) > removalMax {
				h.report("retention", ruleClaim.broken("%v is dated %s, and has stopped retention without a warning",
					r, clockTime(r.timestamp)))
				return
			}
			elapse(erasurePoll)
		}
		h.tally.add("warnings of future dates", 1)
	}
}

// unblockRetention follows docs/runbooks/disk-full.md.
func (h *simHistory) unblockRetention(*rand.Rand) bool {
	for _, r := range h.blockingRecords() {
		end, warned := h.warnedOfFuture(r.place)
		if warned && h.exists(r.place.topic) {
			h.say("the log says that a future date blocks retention in %v", r.place)
			h.deleteRecordsBelow(r.place, end)
			return true
		}
	}
	return false
}
