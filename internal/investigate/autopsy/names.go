package autopsy

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/clients"
	"ottla/internal/investigate/evidence"
	"ottla/internal/protocol/batch"
)

// The topics in which controllers and coordinators store their state.
const (
	metadataTopic     = "__cluster_metadata"
	transactionsTopic = "__transaction_state"
	offsetsTopic      = "__consumer_offsets"
)

const (
	// namesTracked is the maximum number of transactional ids, or of group ids, that are tracked. If there are more, a
	// uniform sample is tracked.
	namesTracked = 1 << 16
	// prefixesMax limits the number of distinct prefixes that are counted, and prefixBytesMax the length of each.
	prefixesMax    = 1_000
	prefixBytesMax = 32
	// nameLife is how long a coordinator keeps an idle transactional id or group. It is the default of both
	// transactional.id.expiration.ms and offsets.retention.minutes.
	nameLife = week
	// The rate of new transactional ids or groups is measured over the second half of the period that the files cover,
	// but over at most rateWindowMax. If that window is shorter than rateWindowMin, no rate is reported, because many
	// applications starting together would look like a leak.
	rateWindowMin = 5 * time.Minute
	rateWindowMax = time.Hour
)

// names counts distinct transactional ids or groups in bounded memory. The zero value is ready to use.
type names struct {
	seen        sampled[use] // keyed by the hash of the name
	prefixes    map[string]int64
	first, last int64   // ms since 1970
	partial     bool    // some records were not read
	skipped     int64   // the time of the last batch whose keys were not read
	covered     *bounds // of all files together; nil if there are none
}

// use holds the times at which a transactional id or group was first and last seen, in Unix ms.
type use struct {
	first, last int64
	deleted     bool // the last mention was a tombstone
}

// brief reports whether an id soon fell idle, as seen at the time now. A long-lived id can also look new, because
// compaction removes its early records.
func (u use) brief(now int64) bool { return u.last-u.first <= (now-u.first)/2 }

// add records a mention of a name at a time in Unix ms. deleted is set for a tombstone.
func (n *names) add(name []byte, ms int64, deleted bool) {
	if n.prefixes == nil {
		n.prefixes = map[string]int64{}
	}
	if ms > 0 {
		n.first = min(cmp.Or(n.first, ms), ms)
		n.last = max(n.last, ms)
	}
	h := fnv.New64a()
	_, _ = h.Write(name) // never fails
	key := int64(h.Sum64())
	if !n.seen.follows(key) {
		return
	}
	u, known := n.seen.kept[key]
	if !known {
		u.first = ms
		if p := prefixOf(string(name)); n.prefixes[p] > 0 || len(n.prefixes) < prefixesMax {
			n.prefixes[p] += n.seen.weight()
		}
	}
	u.first = min(u.first, ms)
	if ms >= u.last {
		u.last = ms
		u.deleted = deleted
	}
	n.seen.put(key, u, namesTracked)
}

// prefixOf returns the start of a transactional id or group id, up to its first digit or random part. It returns "" if
// the id has neither, so that the report never reveals a whole id.
func prefixOf(name string) string {
	name = clients.WithoutRandom(name[:min(len(name), 4*prefixBytesMax)])
	end := max(strings.IndexAny(name, "0123456789*"), 0)
	return strings.ToValidUTF8(name[:min(end, prefixBytesMax)], "")
}

// nameInKey returns the id in a key of __transaction_state or __consumer_offsets. In both, a key starts with a 16-bit
// type, the 16-bit length of the id, and the id.
func nameInKey(key []byte) (name []byte, ok bool) {
	if len(key) < 4 {
		return nil, false
	}
	length := int(binary.BigEndian.Uint16(key[2:]))
	name = key[4:]
	if length > len(name) {
		return nil, false
	}
	return name[:length], true
}

// addKeys counts the transactional ids or group ids in the record keys of the batch at the start of w.
func (n *names) addKeys(w *window, h batch.Header, size int64) error {
	// A batch that is large or compressed is skipped, which makes the count a lower bound.
	if size > headerWindow || h.Codec() != batch.CodecNone {
		n.partial = true
		n.skipped = max(n.skipped, h.MaxTimestamp)
		return nil
	}
	raw, err := w.peek(int(size))
	if err != nil {
		return err
	}
	b, err := batch.Parse(raw)
	if err == nil {
		err = b.Records(func(rec batch.Record) error {
			if name, ok := nameInKey(rec.Key); ok {
				n.add(name, h.MaxTimestamp, rec.Value == nil)
			}
			return nil
		})
	}
	// A corrupt batch only lowers the count, so it is not returned as an error.
	n.partial = n.partial || err != nil
	return nil
}

// tally estimates how many transactional ids or groups the coordinator still keeps, and how many short-lived ones are
// created per second.
func (n *names) tally(kind evidence.Kind) evidence.Tally {
	t := evidence.Tally{Kind: kind, At: msTime(n.last), RateBasis: evidence.Unchecked}
	window := min(evidence.Between(n.first, n.last)/2, rateWindowMax)
	each := float64(n.seen.weight())
	brief := 0.0
	for _, u := range n.seen.kept {
		// A name without a time cannot be shown to have expired, so it counts.
		expired := u.last > 0 && evidence.Between(u.last, n.last) > nameLife
		if !u.deleted && !expired {
			t.Count += each
			if evidence.Between(u.first, n.last) < window && u.brief(n.last) {
				brief += each
			}
		}
	}
	if window >= rateWindowMin {
		t.Seconds = window.Seconds()
		t.RateBasis = evidence.Estimated
		t.PerSecond = brief / t.Seconds
	}
	// The prefixes are sorted, so that a tie does not depend on the order of the map.
	for _, p := range slices.Sorted(maps.Keys(n.prefixes)) {
		if n.prefixes[p] > n.prefixes[t.Prefix] {
			t.Prefix = p
		}
	}
	return t
}

// limitTo restricts the history of the names to the time that one of the coordinator's partitions covers.
func (n *names) limitTo(b bounds) {
	if n.covered != nil {
		b = b.intersect(*n.covered)
	}
	n.covered = &b
}

// timeline returns the creation times of the short-lived names that stayed until they expired, or nil.
func (n *names) timeline(kind evidence.Kind, source string) *timeline {
	var e events
	for _, u := range n.seen.kept {
		abandoned := !u.deleted && u.brief(n.last)
		expired := u.deleted && evidence.Between(u.first, u.last) >= nameLife
		if abandoned || expired {
			e.add(u.first)
		}
	}
	if e.count < singleLeast || n.covered == nil {
		return nil
	}
	t := &timeline{bounds: *n.covered, kind: kind, source: source, samples: e.slots.Samples(float64(n.seen.weight()))}
	if t.complete {
		t.from = min(t.from, e.first)
	} else if t.length() < day {
		return nil // A few hours do not show how many names were created in a week.
	}
	if n.skipped > e.last {
		t.to = min(t.to, e.last)
		t.current = false
	}
	t.count = t.sum(t.from, t.to)
	return t
}

// loggedSince returns the time since which the logs that announce names, and their rotated files, have no gap. Kafka
// rotates a log each hour. logs must be ordered by their last lines. Those that start after until are ignored.
func loggedSince(logs []TextLog, until int64) int64 {
	stem := func(l *TextLog) string {
		name, _, _ := strings.Cut(filepath.Base(l.Path), ".")
		return name
	}
	announcing := map[string]bool{}
	for i := range logs {
		announcing[stem(&logs[i])] = announcing[stem(&logs[i])] || logs[i].names
	}
	for i := len(logs) - 1; i >= 0; i-- {
		l := &logs[i]
		if announcing[stem(l)] && !l.First.IsZero() && evidence.Between(l.Last.UnixMilli(), until) < time.Hour {
			until = min(until, l.First.UnixMilli())
		}
	}
	return until
}

// coordinated holds one counter for transactional ids and one for consumer groups.
type coordinated struct{ transactional, groups names }

// ofTopic returns the counter for a coordinator's topic, or nil for any other topic.
func (c *coordinated) ofTopic(topic string) *names {
	switch topic {
	case transactionsTopic:
		return &c.transactional
	case offsetsTopic:
		return &c.groups
	}
	return nil
}

// These patterns match the lines that coordinators log for a new transactional id or group. The first requires epoch 0,
// because a reused transactional id gets a higher epoch. The second matches only groups without members, because a
// group created by joining members is removed within minutes of their leaving if it committed no offsets.
var (
	newTransactionalID = regexp.MustCompile(`Initialized transactionalId (.+) with producerId \d+ and producer epoch 0 on`)
	newSimpleGroup     = regexp.MustCompile(`\[GroupId (.+)\] Creating a simple consumer group`)
)

// addLine reports whether a line of a broker's log announces a new transactional id or group, and if so counts it.
func (c *coordinated) addLine(line []byte, at time.Time) bool {
	match := func(n *names, words string, re *regexp.Regexp) bool {
		if !bytes.Contains(line, []byte(words)) {
			return false
		}
		m := re.FindSubmatch(line)
		if m != nil {
			n.add(m[1], max(at.UnixMilli(), 0), false)
		}
		return m != nil
	}
	return match(&c.transactional, "Initialized transactionalId", newTransactionalID) ||
		match(&c.groups, "Creating a simple", newSimpleGroup)
}

// nameTallies returns the counts of transactional ids and of consumer groups. Text logs and the coordinators' internal
// topics give separate counts. It also adds their timelines to the evidence.
func (r *reader) nameTallies() (out []evidence.Tally) {
	for _, k := range []struct {
		kind  evidence.Kind
		topic string
	}{{evidence.TransactionalIDs, transactionsTopic}, {evidence.ConsumerGroups, offsetsTopic}} {
		if n := r.logged.ofTopic(k.topic); n.seen.count() > 0 {
			t := n.tally(k.kind)
			t.Basis = evidence.AtLeast
			t.Source = evidence.SourceLogs
			t.How = "counted from creation messages in the logs"
			if t.Seconds > 0 {
				t.RateBasis = evidence.AtLeast
			}
			out = append(out, t)
			// A log may be an excerpt, or its level may have changed, so it shows no silence after the last name.
			n.limitTo(bounds{from: loggedSince(r.out.Logs, n.last), to: n.last})
			r.out.timelines.add(n.timeline(k.kind, t.Source))
		}
		if n := r.stored.ofTopic(k.topic); n.seen.count() > 0 {
			t := n.tally(k.kind)
			t.Basis = evidence.Estimated
			t.Source = evidence.SourceTails
			t.How = "the keys of " + k.topic + ", including partitions for which the broker was a follower"
			if n.partial {
				t.Basis = evidence.AtLeast
			}
			out = append(out, t)
			r.out.timelines.add(n.timeline(k.kind, t.Source))
		}
	}
	return out
}
