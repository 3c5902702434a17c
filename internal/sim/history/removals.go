package history

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// profilesTopic has the users' keys, which are marks too.
const profilesTopic = "profiles"

func init() {
	addFeature(historyFeature{
		name:  "record deletions",
		needs: []string{"producers"},
		steps: []historyStep{
			{name: "delete records", kind: byOperator, weight: 2, do: (*simHistory).deleteAnyRecords},
		},
	})
	addFeature(historyFeature{
		name:  "future dates",
		share: 0.25,
		needs: []string{"retention"},
		steps: []historyStep{
			{
				name:   "produce with a wrong clock",
				kind:   byApplication,
				weight: 2,
				do:     (*simHistory).produceWithWrongClock,
			},
			{name: "free the disk", kind: byOperator, weight: 1, do: (*simHistory).unblockRetention},
		},
		check: (*simHistory).checkFutureWarnings,
	})
}

// profilesOf returns the partition of a user's records.
func (h *simHistory) profilesOf(user int) ledger.Place {
	return ledger.Place{Topic: h.topicNamed(profilesTopic), Index: int32(user % 2)}
}

func (h *simHistory) updateProfiles(rng *rand.Rand) bool {
	e := &h.erasure
	user := e.erasedUsers + rng.IntN(e.users-e.erasedUsers+1)
	p := h.profilesOf(user)
	if !h.Exists(p.Topic) {
		return false
	}
	e.users = max(e.users, user+1)
	name := "the producer"
	version := 0
	if h.plan.has("transactions") && rng.IntN(3) == 0 {
		name, version = anyTransactionalApp(rng)
	}
	h.say("%s writes the profile of user %d to %v", name, user, p)
	h.runApp(name, version, func(k *ledger.Client) error {
		if err := k.Register(p); err != nil {
			return err
		}
		// The batch also has a record that must stay.
		own := h.Add(p, k.Pid, k.Txn)
		other := h.Add(p, k.Pid, k.Txn)
		own.Key = ledger.KeyMark(user)
		other.Key = fmt.Sprint("key", rng.IntN(6))
		return k.Send([]ledger.Batch{k.BatchWith(own, other)})
	})
	return true
}

// eraseUser follows docs/operate/erase.md. Half of the time the operator confirms the erasure only later.
func (h *simHistory) eraseUser(rng *rand.Rand) bool {
	e := &h.erasure
	user := e.erasedUsers
	p := h.profilesOf(user)
	if user == e.users || !h.Exists(p.Topic) {
		return false
	}
	h.restWithoutResuming() // A load would make the waits expensive.
	defer h.each(func(f *historyFeature) func(*simHistory) { return f.resume })
	if !h.Exists(p.Topic) {
		return true
	}
	e.erasedUsers++
	h.say("the operator erases user %d", user)
	tombstone := h.Add(p, -1, nil)
	tombstone.Key = ledger.KeyMark(user)
	tombstone.Tombstone = true
	h.Report("the tombstone", h.writeTombstone(tombstone))
	if rng.IntN(2) == 0 {
		h.awaitRemovals(func(t *ledger.Topic) bool { return t == p.Topic })
		h.awaitErasure()
	}
	return true
}

// writeTombstone runs the guide's command only on a single broker. With several, franz-go waits for its producer id
// on a sync.Mutex, which stops the fake clock.
func (h *simHistory) writeTombstone(tombstone *ledger.Record) error {
	if !h.C.O.Single {
		k := h.Client()
		defer k.Close()
		k.Patience = auditPatience
		if err := k.Init(); err != nil {
			return err
		}
		return k.Send([]ledger.Batch{k.BatchWith(tombstone)})
	}
	p := tombstone.Place
	r := h.tell(simCommand{
		stdin: tombstone.Key + ":\n",
		args: []string{
			"produce", p.Topic.Name, "--key-separator", ":", "--empty-as-null", "--partition", fmt.Sprint(p.Index),
			"--header", fmt.Sprint(ledger.NumberHeader, "=", tombstone.Number),
		},
	})
	if r.code != 0 {
		return errors.New(r.output())
	}
	return h.acknowledgeByReading(tombstone)
}

// acknowledgeByReading enters the offset of a record whose producer does not print it.
func (h *simHistory) acknowledgeByReading(r *ledger.Record) error {
	k := h.Client()
	defer k.Close()
	x, err := k.ConsumeAt(r.Place, ledger.ReadUncommitted)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(x.Records, func(got ledger.ConsumedRecord) bool { return got.Number == r.Number })
	if i < 0 {
		return ledger.RuleVanishes.Broken("%v is lost", r)
	}
	h.Mu.Lock()
	r.Timestamp = x.Records[i].Timestamp // The producer has chosen it.
	h.Mu.Unlock()
	h.Acknowledge(r, x.Records[i].Offset)
	return nil
}

// restUntilErased is steps 3 and 4 of the guide, for all topics.
func (h *simHistory) restUntilErased(*rand.Rand) bool {
	h.restWithoutResuming()
	h.say("the operator waits until all that is due has been removed and erased")
	h.awaitRemovals((*ledger.Topic).RemovesByItself)
	h.awaitErasure()
	h.rest()
	return true
}

// eraseEverything retires the service, so that a copy of any record shows, wherever the history has left it.
func (h *simHistory) eraseEverything() {
	for _, t := range h.topics {
		if h.Exists(t) {
			change := h.DeleteTopic(t)
			h.Decide(change, h.ottla("topic", "delete", t.Name).fate())
		}
	}
	h.awaitErasure()
	h.tallyRemovals()
}

// tallyRemovals counts what retention and compaction have removed.
func (h *simHistory) tallyRemovals() {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	for _, r := range h.Records {
		if r.Gone.IsZero() || r.Excused {
			continue
		}
		t := r.Place.Topic
		mayHaveRemoved := func(x *ledger.Removal) bool { return x.MayCover(r) && x.Sent.Before(r.Gone) }
		if slices.ContainsFunc(t.Removals, mayHaveRemoved) {
			continue // A request may have removed it.
		}
		switch {
		case !t.Compacts, t.AlsoDeletes && !slices.ContainsFunc(t.Records, r.MayPrecede):
			h.tally.add("removed by "+ledger.ByRetention, 1)
		case r.Tombstone && !slices.ContainsFunc(t.Records, r.MayPrecede):
			h.tally.add("removed by "+ledger.ByExpiry, 1)
		default:
			h.tally.add("removed by "+ledger.ByCompaction, 1)
		}
	}
}

// timestampAfterMax is the default of message.timestamp.after.max.ms.
const timestampAfterMax = time.Hour

func (h *simHistory) produceWithWrongClock(rng *rand.Rand) bool {
	const name = "a producer with a wrong clock"
	p, found := h.anyPlace(rng)
	if events := h.topicNamed("events"); rng.IntN(3) > 0 && h.Exists(events) {
		p = ledger.Place{Topic: events, Index: rng.Int32N(2)}
	}
	if !found {
		return false
	}
	ahead := oneOf(rng, 20*time.Minute, 50*time.Minute, 55*time.Minute, 365*world.Day)
	h.say("%s, %v ahead, writes to %v", name, ahead, p)
	h.runApp(name, 0, func(k *ledger.Client) error {
		r := h.Add(p, k.Pid, nil)
		r.Timestamp = r.Timestamp.Add(ahead)
		err := k.Send([]ledger.Batch{k.BatchWith(r)})
		if ahead <= timestampAfterMax || !errors.Is(err, kerr.InvalidTimestamp) {
			return err
		}
		h.Mu.Lock()
		defer h.Mu.Unlock()
		r.Refused = true
		return nil
	})
	h.stopApp(name)
	return true
}

// futureWarning matches the partition and the end of the segment.
var futureWarning = regexp.MustCompile(`blocks retention by time.* partition=(\S+) .* segment_end=(\d+)`)

// warnedOfFuture returns the end of the segment in the latest warning for a partition.
func (h *simHistory) warnedOfFuture(p ledger.Place) (end int64, warned bool) {
	for _, line := range slices.Backward(h.C.Logged("a record with a future timestamp")) {
		if match := futureWarning.FindStringSubmatch(line); match != nil && match[1] == p.String() {
			end, err := strconv.ParseInt(match[2], 10, 64)
			return end, err == nil
		}
	}
	return 0, false
}

// blockingRecords returns the stored records that keep a short retention from working for much longer than it is.
func (h *simHistory) blockingRecords() (all []*ledger.Record) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	now := h.Now()
	for _, r := range h.Records {
		t := r.Place.Topic
		short := t.Retention > 0 && t.Retention < ledger.RemovalSoon && len(t.Retentions) == 0 && !t.Compacts
		if short && r.HeldAt(now) && r.Gone.IsZero() && r.Timestamp.After(now.Add(5*time.Minute)) {
			all = append(all, r)
		}
	}
	return all
}

// checkFutureWarnings waits until retention has reached each such record.
func (h *simHistory) checkFutureWarnings() {
	start := time.Now()
	for _, r := range h.blockingRecords() {
		for _, warned := h.warnedOfFuture(r.Place); !warned; _, warned = h.warnedOfFuture(r.Place) {
			if time.Since(start) > ledger.RemovalMax {
				h.Report("retention",
					ledger.RuleClaim.Broken("%v is dated %s, and has stopped retention without a warning", r, ledger.ClockTime(r.Timestamp)))
				return
			}
			world.Elapse(ledger.ErasurePoll)
		}
		h.tally.add("warnings of future dates", 1)
	}
}

// unblockRetention follows docs/runbooks/disk-full.md.
func (h *simHistory) unblockRetention(*rand.Rand) bool {
	for _, r := range h.blockingRecords() {
		end, warned := h.warnedOfFuture(r.Place)
		if warned && h.Exists(r.Place.Topic) {
			h.say("the log says that a future date blocks retention in %v", r.Place)
			h.deleteRecordsBelow(r.Place, end)
			return true
		}
	}
	return false
}
