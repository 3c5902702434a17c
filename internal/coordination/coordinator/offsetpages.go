package coordinator

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// This file lists the offsets of all groups in pages, so that the memory does not grow with the number of groups.

const (
	// pageGroupOffsetsMax limits the offsets of one group in a page.
	pageGroupOffsetsMax = 10_000
	// pageBytes is the size after which a page takes no further group. pageEntryBytes is the size of a group or an
	// offset without its name.
	pageBytes      = 512 << 10
	pageEntryBytes = 64
	// pageGroupsMax limits the groups that are read for one page, and pageShareGroupsMax the share groups among them,
	// each of which may need calls to other volumes.
	pageGroupsMax      = 2048
	pageShareGroupsMax = 8
	// OffsetsPageBytesMax limits the JSON of an OffsetsPage, with the longest names.
	OffsetsPageBytesMax = 8 << 20
)

var errPageGroupOffsetsMax = fmt.Errorf("the group has more than %d offsets", pageGroupOffsetsMax)

// OffsetsPage is a part of the groups in one partition of Topic. Brokers exchange it as JSON.
type OffsetsPage struct {
	Groups []GroupOffsets `json:"groups"`
	Next   []byte         `json:"next"` // where the next page starts; empty after the last
}

// GroupOffsets holds the committed offsets of a group, or the start offsets of a share group.
type GroupOffsets struct {
	ID         []byte        `json:"id"` // not a string, because JSON would replace invalid UTF-8
	Offsets    []GroupOffset `json:"offsets"`
	Incomplete string        `json:"incomplete,omitempty"` // why offsets are missing
}

// GroupOffset is the offset of a group on one partition.
type GroupOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

func (g *GroupOffsets) add(o GroupOffset) error {
	if len(g.Offsets) == pageGroupOffsetsMax {
		return errPageGroupOffsetsMax
	}
	g.Offsets = append(g.Offsets, o)
	return nil
}

// OffsetsPage returns groups with their offsets from the partition of Topic with the given index. from is nil, or the
// Next of the previous page. It reads the disk.
func (c *Coordinator) OffsetsPage(ctx context.Context, index int32, from []byte) (*OffsetsPage, error) {
	s, found := c.host.At(index)
	if !found {
		return nil, kerr.NotCoordinator
	}
	p, err := c.host.Enter(ctx, s)
	if err != nil {
		return nil, err
	}
	if len(from) == 0 {
		from = []byte{spaceOffset}
	}
	space := from[0]
	ids, next, err := c.pageIDs(p.Num(), from)
	if err != nil {
		return nil, err
	}
	page := &OffsetsPage{Next: next}
	size := 0
	for _, id := range ids {
		if size >= pageBytes {
			page.Next = groupPrefix(space, id)
			break
		}
		g := GroupOffsets{ID: []byte(id)}
		if space == spaceOffset {
			err = c.addCommitted(p.Num(), &g)
		} else {
			err = c.addStarts(ctx, &g)
		}
		if err != nil {
			// One unreadable group must not hide the others, so the error goes into its entry.
			g.Incomplete = err.Error()
		}
		size += pageEntryBytes + len(id) + len(g.Incomplete)
		for _, o := range g.Offsets {
			size += pageEntryBytes + len(o.Topic)
		}
		page.Groups = append(page.Groups, g)
	}
	return page, nil
}

// pageIDs returns the next groups from a key of the cold store on: first those with committed offsets, and then the
// share groups.
func (c *Coordinator) pageIDs(num uint64, from []byte) (ids []string, next []byte, err error) {
	if from[0] == spaceOffset {
		ids, next, err = c.groupIDs(num, spaceOffset, from, pageGroupsMax)
		if next == nil && c.o.Shares != nil && c.o.Shares.Enabled() {
			next = []byte{spaceGroup}
		}
		return ids, next, err
	}
	all, next, err := c.groupIDs(num, spaceGroup, from, pageGroupsMax)
	for _, id := range all {
		if len(ids) == pageShareGroupsMax {
			return ids, groupPrefix(spaceGroup, id), err
		}
		// A group that cannot be read is listed, so that the page reports it.
		if g, _, err := c.readGroup(num, id); err != nil || len(g.SharePartitions()) > 0 {
			ids = append(ids, id)
		}
	}
	return ids, next, err
}

// addCommitted omits the offsets of deleted topics.
func (c *Coordinator) addCommitted(num uint64, g *GroupOffsets) error {
	prefix := groupPrefix(spaceOffset, string(g.ID))
	current := offsetFetch{topics: c.o.Topics()}
	var unreadable error
	_, more, err := c.o.Store.ScanBytes(num, prefix, nil, pageGroupOffsetsMax, func(key, val []byte) ([]byte, error) {
		topic, partition, keyErr := splitOffsetKey(key[len(prefix):])
		v, valueErr := decodeOffset(val)
		if err := errors.Join(keyErr, valueErr); err != nil {
			// The scan continues, so that the group's other offsets are still listed.
			unreadable = err
			return nil, nil
		}
		if current.gone(topic, v) {
			return nil, nil
		}
		return nil, g.add(GroupOffset{topic, partition, v.offset})
	})
	if more {
		return errPageGroupOffsetsMax
	}
	return errors.Join(err, unreadable)
}

func (c *Coordinator) addStarts(ctx context.Context, g *GroupOffsets) (missing error) {
	known, code := c.SharePartitions(string(g.ID))
	if code != 0 {
		return kerr.ErrorForCode(code)
	}
	for id, partitions := range known {
		topic, found := c.o.Topics().TopicByID(id)
		if !found {
			continue
		}
		summaries, errs := c.o.Shares.Summaries(ctx, string(g.ID), id, partitions)
		for i, partition := range partitions {
			if errs[i] != nil {
				missing = fmt.Errorf("%s-%d: %w", topic.Name, partition, errs[i])
			} else if err := g.add(GroupOffset{topic.Name, partition, summaries[i].Start}); err != nil {
				return err
			}
		}
	}
	return missing
}
