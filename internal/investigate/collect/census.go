package collect

import (
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"math"
	"math/bits"
	"time"
	"unicode/utf16"

	"ottla/internal/investigate/evidence"
)

const (
	// If at least familyMin names share a prefix, a program is assumed to generate them.
	familyMin = 10
	// A family of pileMin names may be left from a leak, even if only other families grow.
	pileMin = 1000
	// A family counts as single-use if at least this share of its names do not recur in the log.
	oneShotShare = 0.9
)

// census counts the transactional ids or the consumer groups of a cluster. It keeps hashes and prefixes, not names.
type census struct {
	*stateKind
	shards   []*shard // by partition index
	families map[string]*family
	offsets  map[uint64]struct{} // hashes of the keys of committed offsets
	seed     maphash.Seed
	records  int       // number of records decoded in this round
	hidden   bool      // ACLs may hide names from lists
	few      []int32   // the coordinators that are known to have few names
	absent   time.Time // when the first round found that the log does not exist
}

// shard is one partition of a state log, and the names that hash to it.
type shard struct {
	part    *evidence.Partition
	names   map[uint64]*name
	rounds  [2]shardRound
	sampled bool // a part of the log was skipped
}

// shardRound holds the results of one round for a shard.
type shardRound struct {
	end    mark      // the end of the log; zero if unknown
	read   bool      // the log was read or sampled up to end
	listed time.Time // when the coordinator listed the names; zero if it did not
}

// name is one transactional id or consumer group.
type name struct {
	family *family
	// written is the window that contains the name's first record. deleted is the window that contains its tombstone,
	// or nil if its last record is not a tombstone.
	written, deleted *window
	windows          uint8 // bit set of the windows with a record of the name, in the round in which it was first seen
	offsets          int32
	listed           [2]bool
}

func (n *name) live() bool { return n.written != nil && n.deleted == nil }

// recurs reports whether the name is long-lived: its records are in three windows, or half the log apart. Even a short
// life can span two windows.
func (n *name) recurs() bool {
	return bits.OnesCount8(n.windows) >= 3 || bits.Len8(n.windows)-bits.TrailingZeros8(n.windows) > stateLogWindows/2
}

// family holds the counts for all names that share a prefix.
type family struct {
	prefix        string
	logged, recur int // numbers of names with records, and of those that recur
	committed     int // names with committed offsets
	offsets       int
	// The numbers of names that exist, that are new, and that may be new. tally sets them.
	current, fresh, doubtful int
}

// oneShot reports whether the family's names are used once. Only then do the skipped parts of a log hold more of them;
// otherwise they hold more records of the same names.
func (f *family) oneShot() bool {
	return f.logged >= familyMin && float64(f.logged-f.recur) >= oneShotShare*float64(f.logged)
}

func newCensus(kind *stateKind) *census {
	return &census{stateKind: kind, families: map[string]*family{}, offsets: map[uint64]struct{}{}, seed: maphash.MakeSeed()}
}

// shardOf returns the shard of a name. Kafka chooses it by Java's String.hashCode.
func (c *census) shardOf(id string) *shard {
	var hash int32
	for _, unit := range utf16.Encode([]rune(id)) {
		hash = 31*hash + int32(unit)
	}
	return c.shards[int(max(hash, -hash, 0))%len(c.shards)]
}

// find returns a name's entry, and creates it if necessary.
func (c *census) find(sh *shard, id string) *name {
	hash := maphash.String(c.seed, id)
	n := sh.names[hash]
	if n == nil {
		prefix := maskedPrefix(id)
		if c.families[prefix] == nil {
			c.families[prefix] = &family{prefix: prefix}
		}
		n = &name{family: c.families[prefix]}
		sh.names[hash] = n
	}
	return n
}

// addRecord counts one record of the log. A key starts with a 16-bit type and the name, as a string with a 16-bit
// length.
func (c *census) addRecord(sh *shard, w *window, key []byte, tombstone bool) {
	if len(key) < 4 {
		return
	}
	kind, length := binary.BigEndian.Uint16(key), int(binary.BigEndian.Uint16(key[2:]))
	if kind >= c.keyTypes || length > len(key)-4 {
		return
	}
	n := c.find(sh, string(key[4:4+length]))
	if tombstone {
		n.deleted = w
		return
	}
	n.deleted = nil
	if n.written == nil {
		n.written = w
		n.family.logged++
	}
	if w.round == n.written.round && !n.recurs() {
		if n.windows |= 1 << w.index; n.recurs() {
			n.family.recur++
		}
	}
	if kind >= c.offsetKeyTypes {
		return
	}
	hash := maphash.Bytes(c.seed, key)
	if _, seen := c.offsets[hash]; !seen {
		c.offsets[hash] = struct{}{}
		n.family.offsets++
		if n.offsets++; n.offsets == 1 {
			n.family.committed++
		}
	}
}

// maxNames returns a conservative upper estimate of the number of names in the shard; ok is false if there is none.
// Unlike estimate, it extrapolates from every name that does not recur.
func (sh *shard) maxNames(round int) (n float64, ok bool) {
	now, before := &sh.rounds[round], &sh.rounds[0]
	if now.end.at.IsZero() {
		return 0, false
	}
	if !now.read {
		if !before.listed.IsZero() {
			return sh.listed(0) + float64(now.end.offset-before.end.offset), true
		}
		return float64(now.end.offset - max(sh.part.Start, 0)), true
	}
	for _, name := range sh.names {
		if name.live() && !name.recurs() {
			n += name.written.weight()
		} else if name.live() || name.listed[0] {
			n++
		}
	}
	return n, true
}

func (sh *shard) listed(round int) (n float64) {
	for _, name := range sh.names {
		if name.listed[round] {
			n++
		}
	}
	return n
}

// estimate returns the number of names according to the log. It is negative if the sample happens to have too many
// tombstones, which the other shards make up for.
func (sh *shard) estimate() float64 {
	var seen, unseen float64
	for _, n := range sh.names {
		if n.live() {
			seen++
		}
		if n.recurs() || !n.family.oneShot() {
			continue
		}
		if n.written != nil {
			unseen += n.written.weight() - 1
		}
		if n.deleted != nil {
			unseen -= n.deleted.weight() - 1
		}
	}
	return seen + unseen
}

// hasList reports whether the coordinator listed the shard's names in this round, and the list appears complete.
// Brokers silently omit the names that an ACL denies, and those of a shard that has just moved.
func (c *census) hasList(sh *shard, round int) bool {
	r := &sh.rounds[round]
	if r.listed.IsZero() || c.hidden {
		return false
	}
	if !r.read || sh.sampled {
		return true
	}
	logged, missing := 0, 0
	for _, n := range sh.names {
		if n.live() && n.written.round <= round {
			logged++
			if !n.listed[round] {
				missing++
			}
		}
	}
	return missing*10 <= logged // some names may have expired between reading and listing
}

// count returns the shard's number of names in the latest round that has one.
func (c *census) count(sh *shard) (n float64, at time.Time, basis evidence.Basis) {
	for round := 1; round >= 0; round-- {
		switch r := &sh.rounds[round]; {
		case c.hasList(sh, round):
			return sh.listed(round), r.listed, evidence.Counted
		case r.read:
			return sh.estimate(), r.end.at, evidence.Estimated
		}
	}
	for round := 1; round >= 0; round-- {
		if r := &sh.rounds[round]; !r.listed.IsZero() {
			return sh.listed(round), r.listed, evidence.AtLeast
		}
	}
	return 0, time.Time{}, evidence.AtLeast
}

// growth returns the number of names that are new in the second round, and the time between the rounds. That time is 0
// unless the shard was read twice in the same way.
func (c *census) growth(sh *shard) (fresh, seconds float64, basis evidence.Basis) {
	first, second := &sh.rounds[0], &sh.rounds[1]
	byLists := c.hasList(sh, 0) && c.hasList(sh, 1)
	switch {
	case byLists:
		seconds, basis = second.listed.Sub(first.listed).Seconds(), evidence.Counted
	case first.read && second.read:
		seconds, basis = second.end.at.Sub(first.end.at).Seconds(), evidence.Estimated
	default:
		return 0, 0, evidence.AtLeast
	}
	for _, n := range sh.names {
		unseen := !byLists && n.live() && n.written.round == 1
		switch {
		case byLists && n.listed[1] && !n.listed[0]:
			fresh++
			n.family.fresh++
		case unseen && (!sh.sampled || n.family.oneShot()):
			fresh += n.written.weight()
			n.family.fresh++
		case unseen: // it is new, or the sample missed it
			n.family.doubtful++
		}
	}
	return fresh, seconds, basis
}

// weaker returns the less certain of two bases.
func weaker(a, b evidence.Basis) evidence.Basis {
	if a == evidence.AtLeast || b == evidence.Counted {
		return a
	}
	return b
}

// tally sums up the shards. It reports false if the evidence gives neither a number nor a useful lower bound.
func (c *census) tally() (evidence.Tally, bool) {
	t := evidence.Tally{Kind: c.kind, Basis: evidence.Counted, RateBasis: evidence.Counted, Source: evidence.SourceCoordinators}
	for _, f := range c.families {
		f.current, f.fresh, f.doubtful = 0, 0, 0
	}
	shards, seen, omitted := map[evidence.Basis]int{}, 0.0, 0.0
	for _, sh := range c.shards {
		n, at, basis := c.count(sh)
		t.Count, t.Basis = t.Count+n, weaker(t.Basis, basis)
		shards[basis]++
		if at.After(t.At) {
			t.At = at.UTC()
		}
		fresh, seconds, rateBasis := c.growth(sh)
		if t.RateBasis = weaker(t.RateBasis, rateBasis); seconds > 0 {
			t.PerSecond, t.Seconds = t.PerSecond+fresh/seconds, max(t.Seconds, seconds)
		}
		for _, n := range sh.names {
			if n.live() || n.listed[0] || n.listed[1] {
				n.family.current++
			}
			if basis == evidence.Estimated && n.live() {
				seen++
				if !n.recurs() && !n.family.oneShot() {
					omitted += n.written.weight() - 1
				}
			}
		}
	}
	t.Count = math.Round(max(t.Count, seen))
	if t.Seconds == 0 {
		t.RateBasis = ""
	}
	switch t.Basis {
	case evidence.Counted:
		t.How = "listed by the coordinators"
	case evidence.Estimated:
		t.How = "estimated from the keys in " + c.topic
	default:
		t.How = fmt.Sprintf("incomplete for %d of the %d partitions of %s", shards[evidence.AtLeast], len(c.shards), c.topic)
	}
	c.qualify(&t, omitted)
	c.describe(&t)
	return t, t.Basis != evidence.AtLeast || t.Count > 0
}

// qualify turns the figures of t into lower bounds if the sample may have missed most names. omitted is the number that
// the count lacks if the names that were not extrapolated are single-use too, as with a prefix for each user.
func (c *census) qualify(t *evidence.Tally, omitted float64) {
	partial := t.Basis == evidence.Estimated && omitted > max(t.Count, listOfBrokerMax/2)
	if partial {
		t.Basis, t.How = evidence.AtLeast, "the names in a sample of "+c.topic
	}
	doubtful := 0
	for _, f := range c.families {
		if doubtful += f.doubtful; t.Seconds > 0 && (f.doubtful >= familyMin || partial && doubtful >= familyMin) {
			t.RateBasis = evidence.AtLeast
		}
	}
}

// describe adds to t the prefix and offset statistics of the family with the most new names, or else of a family that
// has most of the names.
func (c *census) describe(t *evidence.Tally) {
	var top *family
	rank := func(f *family) int64 { // a few new names do not outrank a pile of old ones
		if f.fresh >= familyMin {
			return int64(f.fresh) << 32
		}
		return int64(f.current)
	}
	all := 0
	for _, f := range c.families {
		if all += f.current; f.fresh == 0 && t.PerSecond > 0 {
			t.Settled += float64(f.current)
		}
	}
	for _, f := range c.families {
		related := f.fresh > 0 || 2*f.current > all && (t.PerSecond == 0 || f.current >= pileMin)
		if related && f.current >= familyMin && (top == nil || rank(f) > rank(top) || rank(f) == rank(top) && f.prefix < top.prefix) {
			top = f
		}
	}
	if top == nil {
		return
	}
	t.Prefix = top.prefix
	if c.offsetKeyTypes > 0 && top.logged >= familyMin {
		t.OffsetsEach = float64(top.offsets) / float64(top.logged)
		t.Uncommitted = 1 - float64(top.committed)/float64(top.logged)
	}
}
