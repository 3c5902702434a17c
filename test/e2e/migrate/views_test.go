//go:build e2e

package migrate

import (
	"fmt"
	"strings"
)

// abortedHeader marks the records of a transaction that its producer is going to abort. So the comparison recognizes
// them even after the source has removed them.
const abortedHeader = "aborted"

func (r record) aborted() bool { return strings.Contains(r.headers, abortedHeader) }

// compareViews returns the first difference between a partition and its complete copy. The copy may have more records
// only where the source can have removed them since: below its start, or anywhere if it is compacted.
func compareViews(source, target view, level isolation, compacted bool) error {
	switch {
	case target.end != source.end:
		return fmt.Errorf("the copy ends at %d, and the source at %d", target.end, source.end)
	case target.stable != target.end:
		return fmt.Errorf("the copy has an open transaction at %d", target.stable)
	case target.start > source.start:
		return fmt.Errorf("the copy starts at %d, and the source at %d", target.start, source.start)
	}
	wanted := source.records
	last := int64(-1)
	for _, r := range target.records {
		switch {
		case r.offset <= last:
			return fmt.Errorf("offset %d follows offset %d", r.offset, last)
		case level == committed && r.aborted():
			return fmt.Errorf("an aborted record is visible: %+v", r)
		case len(wanted) > 0 && wanted[0].offset < r.offset:
			return fmt.Errorf("the copy lacks %+v", wanted[0])
		case len(wanted) > 0 && wanted[0].offset == r.offset:
			if r != wanted[0] {
				return fmt.Errorf("the copy has %+v instead of %+v", r, wanted[0])
			}
			wanted = wanted[1:]
		case !compacted && r.offset >= source.start:
			return fmt.Errorf("only the copy has %+v", r)
		}
		last = r.offset
	}
	if len(wanted) > 0 {
		return fmt.Errorf("the copy lacks %+v", wanted[0])
	}
	return nil
}

// compare compares topics that no client writes, under both isolation levels.
func compare(source, target *side, topics ...string) {
	t := source.trial
	for _, topic := range topics {
		compacted := strings.Contains(source.setting(topic, "cleanup.policy"), "compact")
		var original, copied [2]totals
		for _, level := range []isolation{uncommitted, committed} {
			to := target.read(topic, level) // First, because the source keeps removing records.
			from := source.read(topic, level)
			t.Require(len(to) == len(from), "%s has %d partitions, and its copy %d", topic, len(from), len(to))
			for p := range from {
				err := compareViews(from[p], to[p], level, compacted)
				t.Require(err == nil, "%s-%d, %v: %v", topic, p, level, err)
			}
			original[level] = sum(from)
			copied[level] = sum(to)
		}
		all := copied[uncommitted]
		t.Logf("%s matches: %d records, %d committed; the copy has %d records, %d holes, %d producers, epochs up to %d, starts %v",
			topic, original[uncommitted].records, original[committed].records, all.records, all.holes,
			len(all.producers), all.highestEpoch, target.starts(topic))
	}
}

// latestValues returns the state that a consumer builds from a compacted partition.
func latestValues(v view) map[string]record {
	state := map[string]record{}
	for _, r := range v.data() {
		state[r.key] = r
		if r.tombstone {
			delete(state, r.key)
		}
	}
	return state
}
