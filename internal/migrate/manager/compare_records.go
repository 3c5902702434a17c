package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// compareRecords adds at most one difference for the log ends of each copy, apart from a note.
func (o *comparer) compareRecords(ctx context.Context, c *comparison, l *link, cs copies) {
	all, err := query(ctx, l.ends, cs.names())
	if err != nil {
		c.setUnreachable(cs, err)
		return
	}
	// The volumes are polled after the source, so that their reports are not older than its ends.
	r := o.poll(ctx, cs)
	lost := c.lost.nameSet()
	for _, t := range cs {
		if lost[t.Name] {
			continue
		}
		ends := all[t.Name]
		_, err := extentOf(ends)
		switch {
		case errors.Is(err, kerr.UnknownTopicOrPartition) && len(ends) == 1:
			err = errors.New(migrate.DeletedOnSource)
		case err == nil && len(ends) < t.PartitionCount():
			err = fmt.Errorf("the source reports %d partitions, but the copy has %d", len(ends), t.PartitionCount())
		}
		if err != nil {
			c.fail(migrate.OfRecords, t.Name, err)
			c.lost = append(c.lost, t)
			if slices.ContainsFunc(r.of(t), isCatchingUp) {
				c.add(migrate.OfRecords, migrate.Pending, t.Name,
					"the copy is catching up in the partitions that it can read")
			}
			continue
		}
		c.ends[t.ID] = ends
		var growing bool
		o.track(t.ID, func(tracked *tracker) { growing = tracked.observeEnds(ends) })
		c.addEnds(t, ends, r.of(t), growing)
	}
}

// isCatchingUp reports whether a partition is behind a source from which it is still receiving records.
func isCatchingUp(p migrate.Progress) bool {
	return p.Loaded && p.Problem == "" && p.End < p.SourceStable && time.Since(p.Contact) < staleAfter
}

// observeEnds records the source's log ends, and reports whether they are known to have grown within quietPeriod.
func (t *tracker) observeEnds(ends []survey.Ends) (growing bool) {
	var sum int64
	for _, e := range ends {
		sum += e.LogEnd
	}
	// A comparison of long ago says nothing about when the topic grew. The volumes' reports do.
	if sum > t.logEnd && time.Since(t.logEndRead) < quietPeriod {
		t.grew = time.Now()
	}
	t.logEnd = max(t.logEnd, sum)
	t.logEndRead = time.Now()
	return time.Since(t.grew) < quietPeriod
}

// addEnds compares the offsets of one topic. The start of a copy may be higher, because a new leader of the source may
// not have deleted as much as the former one.
func (c *comparison) addEnds(t topicCopy, ends []survey.Ends, copied []migrate.Progress, growing bool) {
	pending := func(format string, args ...any) { c.add(migrate.OfRecords, migrate.Pending, t.Name, format, args...) }
	c.addSourceEnds(t.Name, ends, growing)
	if len(ends) > len(copied) {
		pending("the source has new partitions")
		return
	}
	for i, p := range copied {
		e := ends[i]
		behind := p.End != e.Stable || p.Start < e.Start
		switch {
		case behind && p.Loaded && p.Code == migrate.CodeDenied:
			c.fail(migrate.OfRecords, t.Name, errors.New(p.Problem)) // waiting does not help
		case !p.Loaded || p.Diverged || (behind && p.Problem != ""):
			pending("%s", p.Problem)
		case behind && !growing:
			pending("the copy must catch up: partition %d has offsets %d to %d, and the source %d to %d", i, p.Start, p.End, e.Start, e.End)
		case !behind && p.Stable != e.Stable && e.Stable == e.End && !e.Abandoned:
			err := fmt.Errorf("partition %d: the last stable offset is %d here, but %d on the source", i, p.Stable, e.Stable)
			c.fail(migrate.OfRecords, t.Name, err)
		default:
			continue
		}
		return
	}
}

// addSourceEnds adds the records that the source has accepted, but does not let the copy read yet.
func (c *comparison) addSourceEnds(name string, ends []survey.Ends, growing bool) {
	if slices.ContainsFunc(ends, func(e survey.Ends) bool { return e.NoLogEnd && e.Underreplicated }) {
		c.add(migrate.OfRecords, migrate.Note, name,
			"a replica is out of sync, and the source does not report whether it holds back records")
	}
	if i := slices.IndexFunc(ends, func(e survey.Ends) bool { return e.Abandoned }); i >= 0 {
		c.add(migrate.OfRecords, migrate.Warning, name, "a transaction is open in partition %d of the source; finish aborts it here, although its producer may have committed it later; all other records are restored", i)
	}
	held := slices.IndexFunc(ends, func(e survey.Ends) bool { return e.LogEnd > e.End && e.Underreplicated })
	open := slices.IndexFunc(ends, func(e survey.Ends) bool { return e.Stable < e.End })
	switch {
	case growing:
		c.add(migrate.OfRecords, migrate.Pending, name, "the topic is still growing on the source; stop its producers")
	case held >= 0:
		c.fail(migrate.OfRecords, name,
			fmt.Errorf("partition %d ends at offset %d on the source, but is readable only up to %d, because too few replicas are in sync; bring them back, or lower min.insync.replicas and then write a record to the partition, which releases the others",
				held, ends[held].LogEnd, ends[held].End))
	case open >= 0:
		c.add(migrate.OfRecords, migrate.Pending, name,
			"an open transaction on the source holds back partition %d at offset %d of %d; if it does not end, see `ottla txn hanging`",
			open, ends[open].Stable, ends[open].End)
	case slices.ContainsFunc(ends, func(e survey.Ends) bool { return e.LogEnd > e.End }):
		c.add(migrate.OfRecords, migrate.Pending, name, "the source is still replicating the last records of the topic")
	}
}

// heldBack returns the number of offsets above the high watermarks.
func heldBack(ends []survey.Ends) (n int64) {
	for _, e := range ends {
		n += e.LogEnd - e.End
	}
	return n
}
