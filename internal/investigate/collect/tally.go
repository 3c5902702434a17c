package collect

// This file turns a census into an evidence.Tally. A "name" is a transactional id or a consumer group, a "shard" is one
// partition of the coordinators' topic, and a "family" is the names that share a prefix.
//
// The scan inspects each shard in two rounds, and has two kinds of evidence for it. The coordinator's list is exact,
// but is requested only if it is short. The shard's log gives an estimate, because a long log is only sampled.

import (
	"fmt"
	"math"
	"time"

	"ottla/internal/investigate/evidence"
)

// pileMin is the number of ids with a common prefix that suggests a past leak. Such a prefix can be reported even if
// all new ids have other prefixes.
const pileMin = 1000

// tally returns the number and growth rate of transactional ids or groups, summed over all partitions. It returns false
// if the evidence gives neither a number nor a useful lower bound.
func (c *census) tally() (evidence.Tally, bool) {
	t := evidence.Tally{Kind: c.kind, Source: evidence.SourceCoordinators}
	c.countFamilies()
	omitted := c.sumCounts(&t)
	c.sumRates(&t)
	c.markLowerBounds(&t, omitted)
	c.describeFamilies(&t)
	return t, t.Basis != evidence.AtLeast || t.Count > 0
}

// countFamilies counts the existing names of each family. It also resets the counts of new names, which growth sets.
func (c *census) countFamilies() {
	for _, f := range c.families {
		f.current = 0
		f.fresh = 0
		f.doubtful = 0
	}
	for _, sh := range c.shards {
		for _, n := range sh.names {
			if n.live() || n.listed[0] || n.listed[1] {
				n.family.current++
			}
		}
	}
}

// sumCounts sets the count in t, which is as certain as that of the least certain shard. It returns an estimate of the
// names that the count omits, because the sampled names of class unclear are not extrapolated.
func (c *census) sumCounts(t *evidence.Tally) (omitted float64) {
	t.Basis = evidence.Counted
	incomplete := 0 // the shards that have only a lower bound
	seen := 0.0     // the live names that were read from the shards that have an estimate
	for _, sh := range c.shards {
		count, at, basis := c.count(sh)
		t.Count += count
		t.Basis = weaker(t.Basis, basis)
		if at.After(t.At) {
			t.At = at.UTC()
		}
		if basis == evidence.AtLeast {
			incomplete++
		}
		if basis != evidence.Estimated {
			continue
		}
		for _, n := range sh.names {
			if !n.live() {
				continue
			}
			seen++
			if n.class() == unclear {
				omitted += max(sh.weightAt(n.first)-1, 0)
			}
		}
	}
	// Sampled tombstones can push the estimates below the number of names that were really seen.
	t.Count = math.Round(max(t.Count, seen))
	switch t.Basis {
	case evidence.Counted:
		t.How = "listed by the coordinators"
	case evidence.Estimated:
		t.How = "estimated from the keys in " + c.topic
	default:
		t.How = fmt.Sprintf("incomplete for %d of the %d partitions of %s", incomplete, len(c.shards), c.topic)
	}
	return omitted
}

// sumRates sets the rate of new names in t. It has no basis if no shard could be compared between the rounds.
func (c *census) sumRates(t *evidence.Tally) {
	t.RateBasis = evidence.Counted
	for _, sh := range c.shards {
		fresh, span, basis := c.growth(sh)
		t.RateBasis = weaker(t.RateBasis, basis)
		if span > 0 {
			t.PerSecond += fresh / span.Seconds()
			t.Seconds = max(t.Seconds, span.Seconds())
		}
	}
	if t.Seconds == 0 {
		t.RateBasis = ""
	}
}

// weaker returns the less certain of a and b. Counted is the most certain, then Estimated, then AtLeast.
func weaker(a, b evidence.Basis) evidence.Basis {
	if a == evidence.AtLeast || b == evidence.Counted {
		return a
	}
	return b
}

// markLowerBounds marks the count and rate in t as lower bounds if the sample may have missed most names. That happens
// if single-use names have many different prefixes, such as one per user, because rare prefixes are not extrapolated.
// omitted estimates how many names were missed in this way.
func (c *census) markLowerBounds(t *evidence.Tally, omitted float64) {
	missesMost := t.Basis == evidence.Estimated && omitted > max(t.Count, listOfBrokerMax/2)
	if missesMost {
		t.Basis = evidence.AtLeast
		t.How = "the names in a sample of " + c.topic
	}

	// The rate omits the doubtful names. That matters if there are enough of them to come from a program: in one
	// family, or in all families together if the names have many prefixes.
	inOneFamily := 0
	inAll := 0
	for _, f := range c.families {
		inOneFamily = max(inOneFamily, f.doubtful)
		inAll += f.doubtful
	}
	missesNew := inOneFamily >= familyMin || (missesMost && inAll >= familyMin)
	if t.Seconds > 0 && missesNew {
		t.RateBasis = evidence.AtLeast
	}
}

// describeFamilies records in t how many names take no part in the growth, and the prefix that most likely belongs to
// a leak, with statistics on its committed offsets.
func (c *census) describeFamilies(t *evidence.Tally) {
	for _, f := range c.families {
		if t.PerSecond > 0 && f.fresh == 0 {
			t.Settled += float64(f.current)
		}
	}
	f := c.suspectFamily(t.PerSecond)
	if f == nil {
		return
	}
	t.Prefix = f.prefix
	commitsOffsets := c.offsetKeyTypes > 0
	if commitsOffsets && f.logged >= familyMin {
		t.OffsetsEach = float64(f.offsets) / float64(f.logged)
		t.Uncommitted = 1 - float64(f.committed)/float64(f.logged)
	}
}

// suspectFamily returns the family that most likely belongs to a leak, or nil. perSecond is the rate of new names in
// all families.
func (c *census) suspectFamily(perSecond float64) *family {
	total := 0
	for _, f := range c.families {
		total += f.current
	}
	var top *family
	for _, f := range c.families {
		if f.mayLeak(total, perSecond) && (top == nil || f.outranks(top)) {
			top = f
		}
	}
	return top
}

// mayLeak reports whether f may belong to a leak, given the number and the rate of the names in all families.
func (f *family) mayLeak(total int, perSecond float64) bool {
	if f.current < familyMin {
		return false // So few names need not come from a program.
	}
	if f.fresh > 0 {
		return true
	}
	// A family that does not grow may be left from a past leak, if it has most of the names. While other families grow,
	// it must also be large, or the report would give its prefix for their growth.
	hasMostNames := 2*f.current > total
	return hasMostNames && (perSecond == 0 || f.current >= pileMin)
}

// outranks reports whether f is a better suspect than other. The prefix breaks a tie, so that the choice does not
// depend on the order of a map.
func (f *family) outranks(other *family) bool {
	if f.rank() != other.rank() {
		return f.rank() > other.rank()
	}
	return f.prefix < other.prefix
}

// rank orders the families with at least familyMin new names by their new names, and above all other families. It
// orders the others by their existing names.
func (f *family) rank() int64 {
	if f.fresh >= familyMin {
		return int64(f.fresh) << 32
	}
	return int64(f.current)
}

// count returns the latest known number of names in a shard, with the time and certainty of that number.
func (c *census) count(sh *shard) (n float64, at time.Time, basis evidence.Basis) {
	for round := 1; round >= 0; round-- {
		r := &sh.rounds[round]
		if c.hasList(sh, round) {
			return sh.listed(round), r.listed, evidence.Counted
		}
		if r.read {
			return sh.estimate(), r.end.at, evidence.Estimated
		}
	}
	// An incomplete list still gives a lower bound.
	for round := 1; round >= 0; round-- {
		if r := &sh.rounds[round]; !r.listed.IsZero() {
			return sh.listed(round), r.listed, evidence.AtLeast
		}
	}
	return 0, time.Time{}, evidence.AtLeast
}

// hasList reports whether the coordinator returned an apparently complete list of a shard's names in the given round.
// Brokers silently omit the names that an ACL denies, and those of a partition that has just moved.
func (c *census) hasList(sh *shard, round int) bool {
	r := &sh.rounds[round]
	if r.listed.IsZero() || c.hidden {
		return false
	}
	if !r.read || sh.sampled() {
		return true // Only a log that was read in full can show that the list lacks names.
	}
	logged := 0
	missing := 0
	for _, n := range sh.names {
		if n.live() && n.first < r.end.offset {
			logged++
			if !n.listed[round] {
				missing++
			}
		}
	}
	// A tenth may be missing, because names can expire after the log is read and before the coordinator lists them.
	return missing*10 <= logged
}

// listed returns the number of names that the coordinator listed in the given round.
func (sh *shard) listed(round int) (count float64) {
	for _, n := range sh.names {
		if n.listed[round] {
			count++
		}
	}
	return count
}

// estimate returns the number of names in a shard according to its log, extrapolated if the log was sampled. The result
// is negative if the sample happens to contain too many tombstones. Such errors tend to cancel out in the sum over all
// shards.
func (sh *shard) estimate() (count float64) {
	sampled := sh.sampled()
	for _, n := range sh.names {
		if sampled {
			count += sh.extrapolate(n)
		} else if n.live() {
			count++
		}
	}
	return count
}

// extrapolate returns what one name adds to the count of a sampled shard. A creation or a tombstone represents similar
// records in the unread offsets around it.
func (sh *shard) extrapolate(n *name) float64 {
	class := n.class()
	switch {
	case class == singleUse:
		return sh.weightAt(n.first) - sh.weightAt(n.deleted)
	case class == lasting && !n.live():
		return 0 // It was never extrapolated, so its tombstone cancels no other names.
	case !n.live():
		return -sh.weightAt(n.deleted)
	case class == continued:
		return 0 // The names of class singleUse already represent it.
	}
	return 1
}

// weightAt returns how many records of the log the record at an offset represents. It is 0 if that record was not read,
// as for the offset -1.
func (sh *shard) weightAt(offset int64) float64 { return sh.windowAt(offset).weight() }

// growth returns the number of names created in a shard between the two rounds, and the time between the rounds. Both
// are 0 unless the names were listed both times, or read from the log both times. It also adds the new and the doubtful
// names to their families.
func (c *census) growth(sh *shard) (fresh float64, span time.Duration, basis evidence.Basis) {
	first := &sh.rounds[0]
	second := &sh.rounds[1]
	switch {
	case c.hasList(sh, 0) && c.hasList(sh, 1):
		return sh.growthByLists(), second.listed.Sub(first.listed), evidence.Counted
	case first.read && second.read:
		return sh.growthByLog(), second.end.at.Sub(first.end.at), evidence.Estimated
	}
	return 0, 0, evidence.AtLeast
}

// growthByLists counts the names that only the second list has.
func (sh *shard) growthByLists() (fresh float64) {
	for _, n := range sh.names {
		if n.listed[1] && !n.listed[0] {
			fresh++
			n.family.fresh++
		}
	}
	return fresh
}

// growthByLog estimates the new names from the live names that were first read in the second round.
func (sh *shard) growthByLog() (fresh float64) {
	sampled := sh.sampled()
	for _, n := range sh.names {
		if !n.live() || n.first < sh.rounds[0].end.offset {
			continue
		}
		// In a sampled log, the first round may have missed the name, so it takes more to show that the name is new.
		isNew := !sampled || n.created || n.class() == singleUse
		if isNew {
			fresh += sh.weightAt(n.first)
			n.family.fresh++
		} else if n.class() != continued {
			n.family.doubtful++
		}
	}
	return fresh
}

// maxNames returns a deliberately high estimate of the number of names in a shard, which decides whether it is safe to
// request their list. Unlike estimate, it extrapolates from every short-lived name, whatever its prefix. ok is false if
// the shard's end offset is unknown.
func (sh *shard) maxNames(round int) (count float64, ok bool) {
	now := &sh.rounds[round]
	first := &sh.rounds[0]
	if now.end.at.IsZero() {
		return 0, false
	}
	if !now.read { // Every unread record may have created a name.
		if !first.listed.IsZero() {
			return sh.listed(0) + float64(now.end.offset-first.end.offset), true
		}
		return float64(now.end.offset - max(sh.part.Start, 0)), true
	}
	for _, n := range sh.names {
		if n.live() && n.class() != lasting {
			count += sh.weightAt(n.first)
		} else if n.live() || n.listed[0] {
			count++
		}
	}
	return count, true
}
