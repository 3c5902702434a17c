package coordinator

import (
	"cmp"
	"context"
	"slices"

	"ottla/internal/coordination/group"
)

// eachCold calls fn for each group of partition num in the cold store, including groups that have only offsets. It
// merges paged scans of the group records and of the offsets in key order, which is many times faster than a lookup per
// group. fn may use the store.
func (c *Coordinator) eachCold(ctx context.Context, num uint64, fn func(group.Listing) error) error {
	groups := pages[group.Listing]{read: c.coldListings(num)}
	offsets := c.offsetGroups(num)
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		g, err := groups.peek()
		if err != nil {
			return err
		}
		id, err := offsets.peek()
		if err != nil {
			return err
		}
		order := 0 // the result of comparing g.ID with id
		switch {
		case g == nil && id == nil:
			return nil
		case g == nil:
			order = 1
		case id == nil:
			order = -1
		default:
			order = compareIDs(g.ID, *id)
		}
		var next group.Listing
		if order <= 0 {
			next = *g
			groups.drop()
		} else {
			simple := group.New(*id, c.o.Config(*id))
			simple.Simple()
			next = simple.Listing()
		}
		if order >= 0 {
			offsets.drop(*id)
		}
		if err := fn(next); err != nil {
			return err
		}
	}
}

// compareIDs orders group ids like their keys in the cold store (see groupPrefix): by length, then by bytes.
func compareIDs(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// offsetGroups iterates over the distinct groups that have pending or committed offsets.
type offsetGroups [2]pages[string]

func (c *Coordinator) offsetGroups(num uint64) *offsetGroups {
	var o offsetGroups
	for i, space := range []byte{spacePending, spaceOffset} {
		o[i].read = func(from []byte) ([]string, []byte, error) { return c.groupIDs(num, space, from, scanChunk) }
	}
	return &o
}

// peek returns the next group without consuming it, or nil at the end. drop consumes it.
func (o *offsetGroups) peek() (least *string, err error) {
	for i := range o {
		id, err := o[i].peek()
		if err != nil {
			return nil, err
		}
		if id != nil && (least == nil || compareIDs(*id, *least) < 0) {
			least = id
		}
	}
	return least, nil
}

func (o *offsetGroups) drop(id string) {
	for i := range o {
		if page := o[i].page; len(page) > 0 && page[0] == id {
			o[i].drop()
		}
	}
}

// coldListings returns a function that reads the next page of groups that have metadata records. The records of one
// group may span several pages.
func (c *Coordinator) coldListings(num uint64) func(from []byte) ([]group.Listing, []byte, error) {
	var open *group.Group // the group whose records are being read
	var openID string
	return func(from []byte) (page []group.Listing, next []byte, err error) {
		end := func() {
			if open != nil {
				// If none of the group's records was readable, list it as a group that only stores offsets.
				open.Simple()
				page = append(page, open.Listing())
			}
		}
		replay := func(key, val []byte) ([]byte, error) {
			id, rest, err := splitCold(key)
			if err != nil {
				return nil, err
			}
			if open == nil || id != openID {
				end()
				open = group.New(id, c.o.Config(id))
				openID = id
			}
			return nil, c.replayCold(open, id, rest, val)
		}
		next, more, err := c.o.Store.ScanBytes(num, []byte{spaceGroup}, from, scanChunk, replay)
		if err == nil && !more {
			end()
			next = nil
		}
		return page, next, err
	}
}

// replayCold applies a record from the cold store to its group. rest is the key suffix returned by splitCold. An
// unreadable record is skipped, as in Kafka.
func (c *Coordinator) replayCold(g *group.Group, id string, rest, val []byte) error {
	record, err := metadataRecordKey(id, rest)
	if err != nil {
		return err
	}
	if err := g.Replay(group.Record{Key: record, Value: slices.Clone(val)}); err != nil {
		c.skipRecord(err, "group", id)
	}
	return nil
}

// skipRecord counts and logs an unreadable record. where holds the log attributes that identify it.
func (c *Coordinator) skipRecord(err error, where ...any) {
	c.o.Metrics.BadRecords.Inc()
	c.log.Warn("skipped an unreadable record of a consumer group", append(where, "error", err)...)
}

// pages is an iterator that reads a list one page at a time.
type pages[T any] struct {
	read func(from []byte) (page []T, next []byte, err error) // next is nil at the end
	page []T
	from []byte
	end  bool
}

// peek returns the next element without consuming it, or nil at the end. drop consumes it.
func (p *pages[T]) peek() (*T, error) {
	for len(p.page) == 0 && !p.end {
		var err error
		if p.page, p.from, err = p.read(p.from); err != nil {
			return nil, err
		}
		p.end = p.from == nil
	}
	if len(p.page) == 0 {
		return nil, nil
	}
	return &p.page[0], nil
}

func (p *pages[T]) drop() { p.page = p.page[1:] }
