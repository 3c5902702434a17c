package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/protocol/migrate"
)

// offsetsMax limits the committed offsets that Groups returns.
const offsetsMax = 2_000_000

// OffsetsDenied is the reason of the skipped item for groups that exist, but whose offsets the user may not read.
const OffsetsDenied = "the offsets cannot be read: " + lacking + "DESCRIBE on the group"

// Group is a group with a committed offset for a selected topic, or a share group that has subscribed to one.
type Group struct {
	Name    string
	Active  bool             // the group has members on the source
	Offsets []migrate.Offset // of the selected topics
	Topics  []string         // all topics for which it has offsets, sorted
	// Share is set for a share group. Offsets then has the start offsets of the partitions that it has read.
	Share bool
	// Streams is set for a streams group.
	Streams bool
	// Backlogs is parallel to Offsets for a share group.
	Backlogs []Backlog
}

// groupScan is the state of one call of Groups.
type groupScan struct {
	*Source
	topics   []string // sorted
	groups   []Group
	offsets  int
	denied   []string
	skipped  items
	err      error // the first one, other than unstable
	unstable error
	// unstarted lists the share groups for which the source has reported a selected partition without a start offset.
	unstarted []string
	// ends is read before the first start offset. It stays nil if the source has no share group.
	ends    map[string][]Ends
	endsErr error
}

// LastCommitted returns a Source whose Groups also has the offsets that an open transaction is about to change, with
// their last committed values. Its error still reports that transaction.
func (s *Source) LastCommitted() *Source {
	reading := *s
	reading.lastCommitted = true
	return &reading
}

// Groups returns the groups that have offsets for the topics, sorted by name. skipped lists the groups that the
// user cannot see.
//
// With an error, the result is valid but incomplete. The error matches kerr.UnstableOffsetCommit only if nothing is
// missing except offsets that an open transaction is about to change.
func (s *Source) Groups(ctx context.Context, names []string) (groups []Group, skipped []migrate.Item, err error) {
	scan := &groupScan{Source: s, topics: sorted(names)}
	listed := scan.list(ctx)
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(listed)), namesPerRequest) {
		shares := map[string]query.Group{}
		others := map[string]query.Group{}
		for _, name := range batch {
			if g := listed[name]; g.IsShare() {
				shares[name] = g
			} else {
				others[name] = g
			}
		}
		scan.findStates(ctx, others)
		// With lastCommitted, the groups that have unstable offsets are read again, for their last committed ones.
		unstable := scan.fetchOffsets(ctx, others, true)
		scan.fetchOffsets(ctx, unstable, false)
		scan.fetchStarts(ctx, shares)
		if scan.offsets > offsetsMax {
			scan.fail("read the groups",
				fmt.Errorf("they have more than %d offsets; copy fewer topics at a time", offsetsMax))
			break
		}
	}
	scan.checkShareCoordinators(ctx)
	if len(scan.denied) > 0 {
		scan.skipped.add(kindGroup, some(sorted(scan.denied)), OffsetsDenied)
	}
	slices.SortFunc(scan.groups, func(a, b Group) int { return cmp.Compare(a.Name, b.Name) })
	return scan.groups, scan.skipped, cmp.Or(scan.err, scan.unstable)
}

func (s *groupScan) fail(action string, err error) { s.err = cmp.Or(s.err, failed(action, err)) }

func (s *groupScan) failGroup(name string, err error) {
	if err == nil || errors.Is(err, kerr.GroupIDNotFound) { // The group may have been deleted since it was listed.
		return
	}
	if query.IsDenied(err) {
		s.denied = append(s.denied, name)
	} else {
		s.fail("read the offsets of group "+phrase.Typed(name), err)
	}
}

// fetchOffsets adds those of the groups that have offsets for the topics. With lastCommitted, it returns the groups
// with unstable offsets instead of adding them.
func (s *groupScan) fetchOffsets(
	ctx context.Context, groups map[string]query.Group, stable bool,
) map[string]query.Group {
	names := slices.Sorted(maps.Keys(groups))
	fetched := s.query.CommittedOffsets(ctx, names, stable)
	again := map[string]query.Group{}
	for _, name := range names {
		offsets, found := fetched[name]
		if !found {
			s.failGroup(name, errNotInResponse)
			continue
		}
		s.failGroup(name, offsets.Err)
		added := s.addGroup(groups[name], offsets.Topics, stable && s.lastCommitted)
		if !added {
			again[name] = groups[name]
		}
	}
	return again
}

func newGroup(listed query.Group) Group {
	return Group{
		Name:    listed.Name,
		Active:  listed.State != "Empty" && listed.State != "Dead",
		Share:   listed.IsShare(),
		Streams: listed.IsStreams(),
	}
}

// addGroup returns false, and adds nothing, if whole is set and an offset of a selected topic is unstable.
func (s *groupScan) addGroup(listed query.Group, topics []kmsg.OffsetFetchResponseGroupTopic, whole bool) bool {
	g := newGroup(listed)
	count := 0
	// This makes it cheap to sort the offsets.
	slices.SortFunc(topics, func(a, b kmsg.OffsetFetchResponseGroupTopic) int { return cmp.Compare(a.Topic, b.Topic) })
	for _, t := range topics {
		if contains(s.topics, t.Topic) {
			count += len(t.Partitions)
		}
	}
	g.Offsets = slices.Grow(g.Offsets, count)
	for _, t := range topics {
		reads := false
		other := t.Topic != "" && !contains(s.topics, t.Topic) // without a name, it may be a selected topic
		for _, p := range t.Partitions {
			err := kerr.ErrorForCode(p.ErrorCode)
			unstable := errors.Is(err, kerr.UnstableOffsetCommit)
			reads = reads || unstable || (err == nil && p.Offset >= 0)
			if other { // For such a topic, it matters only whether the group reads it.
				continue
			}
			switch {
			case unstable:
				cause := "group " + phrase.Typed(g.Name) + " has offsets in an open transaction on the source"
				s.unstable = &explained{cause, err}
				if whole {
					return false
				}
			case err != nil:
				s.fail("read an offset of group "+phrase.Typed(g.Name), err)
			case p.Offset >= 0:
				o := migrate.Offset{Topic: t.Topic, Partition: p.Partition, Offset: p.Offset}
				if p.Metadata != nil && *p.Metadata != "" {
					o.Metadata = []byte(*p.Metadata)
				}
				g.Offsets = append(g.Offsets, o)
			}
		}
		if reads {
			g.Topics = append(g.Topics, t.Topic)
		}
	}
	g.Topics = sorted(g.Topics)
	if s.anySelected(g.Topics) {
		slices.SortFunc(g.Offsets, func(a, b migrate.Offset) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		s.groups = append(s.groups, g)
		s.offsets += len(g.Offsets)
	}
	return true
}

func (s *groupScan) anySelected(topics []string) bool {
	return slices.ContainsFunc(topics, func(t string) bool { return contains(s.topics, t) })
}
