package query

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/share"
)

// Reasons why the lag of a partition is unknown.
var (
	ErrNoPartition = errors.New("no such partition")
	ErrPastEnd     = errors.New("the committed offset is past the end")
)

// Position is how far a group has read a partition.
type Position struct {
	TopicPartition
	Committed  int64 // Unknown if the group has no offset here; for a share group, its start offset
	Metadata   string
	Start, End int64   // the partition's start and end offsets, or Unknown if the lookup failed
	Member     *Member // nil if the partition is not assigned, and in a share group
	Sharers    int     // the number of members of a share group that are assigned the partition
	InFlight   *int64  // the records that they hold; nil unless the broker reports it, which only Ottla does
	Err        error   // why the lag is Unknown

	unfetched  bool         // fetching the committed offset failed, so it is unknown whether one exists
	recordless bool         // the broker knows that no record was deleted after the offset
	unfinished *int64       // the lag of a share group, which omits the finished records after its start offset
	finished   share.Bitmap // these finished records; nil unless the broker reports them, which only Ottla does
	letters    *int64       // the records that wait for a dead-letter topic; nil unless Ottla reports that it has one
	blocked    *string      // the content of share.BlockedTag; nil without one

	countedFrom  *int64 // see backlog.Partition; nil unless the broker reports it
	lacksOrigin  bool   // the broker has failed to report countedFrom
	ofShareGroup bool
}

// Uncommitted reports whether the group is known to have no offset on the partition.
func (p Position) Uncommitted() bool { return p.Committed == Unknown && !p.unfetched }

// Lag returns how many offsets the group has yet to read, or Unknown. It omits the Uncounted offsets, and is Unknown
// instead of 0 if there are any.
func (p Position) Lag() int64 {
	if p.Err != nil || (p.counted() == 0 && p.Uncounted() > 0) {
		return Unknown
	}
	return p.counted()
}

// Gone returns how many of the offsets that the group has yet to read are before the start of the log. Retention or a
// request has deleted their records, so the group will never get them. It omits a lone offset: see LoneOffsetGone.
func (p Position) Gone() int64 {
	if p.LoneOffsetGone() {
		return 0
	}
	return p.deletedOffsets()
}

// LoneOffsetGone reports whether exactly one unread offset was deleted. That is no evidence of a loss, because a group
// that has read a whole transaction commits the offset of its marker.
func (p Position) LoneOffsetGone() bool { return p.deletedOffsets() == 1 }

func (p Position) deletedOffsets() int64 {
	if p.Err != nil || p.recordless || p.Committed == Unknown || p.Start <= p.Committed {
		return 0
	}
	n := p.Start - p.Committed
	if p.unfinished == nil {
		return n
	}
	if p.finished == nil { // Kafka can report an older start offset than the group has, which would look like a loss.
		return 0
	}
	delivered := p.finished.Count(0, n) + max(InFlight([]Position{p}), 0) + max(WaitingLetters([]Position{p}), 0)
	return max(n-delivered, 0)
}

// Gone returns the sum of Position.Gone.
func Gone(positions []Position) (total int64) {
	for _, p := range positions {
		total = add(total, p.Gone())
	}
	return total
}

// KnownLag returns the sum of the known lags, and the number of positions whose lag is unknown.
func KnownLag(positions []Position) (total int64, unknown int) {
	for _, p := range positions {
		if lag := p.Lag(); lag == Unknown {
			unknown++
		} else {
			total = add(total, lag)
		}
	}
	return total, unknown
}

// Lag returns the total lag of the partitions. It returns Unknown if any partition has an error, because a partial sum
// would look like progress. It also returns Unknown if there are no partitions, because the user may lack the
// permission to see them, and instead of 0 if there are Uncounted offsets.
func Lag(positions []Position) int64 {
	total := CountedLag(positions)
	if total == 0 && Uncounted(positions) > 0 {
		return Unknown
	}
	return total
}

// Unread returns the number of partitions that have records, but no committed offset.
func Unread(positions []Position) (n int) {
	for _, p := range positions {
		if p.Uncommitted() && p.Err == nil && p.End > p.Start {
			n++
		}
	}
	return n
}

func newPosition(at TopicPartition) Position {
	return Position{TopicPartition: at, Committed: Unknown, Start: Unknown, End: Unknown}
}

// fetchCommitted sets the Positions of groups to the partitions that are assigned or have a committed offset.
func (c *Client) fetchCommitted(ctx context.Context, groups []*GroupDetail) {
	c.fetchStarts(ctx, groups)
	groups = slices.DeleteFunc(slices.Clone(groups), func(d *GroupDetail) bool {
		return d.IsShare() || (d.Err != nil && !errors.Is(d.Err, ErrGroupType))
	})
	fetched := c.CommittedOffsets(ctx, distinctNames(groups), false)
	for _, d := range groups {
		if offsets, found := fetched[d.Name]; !found || offsets.Err != nil {
			d.Err = cmp.Or(d.Err, offsets.Err, errNotInResponse)
		} else {
			d.setPositions(committedPositions(offsets.Topics))
		}
	}
}

// distinctNames returns the names of the groups, sorted.
func distinctNames(groups []*GroupDetail) []string {
	names := make([]string, len(groups))
	for i, d := range groups {
		names[i] = d.Name
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// committedPositions returns the partitions that have an offset or an error, sorted.
func committedPositions(topics []kmsg.OffsetFetchResponseGroupTopic) (found []Position) {
	// This makes it cheap to sort the positions, which are far more.
	slices.SortFunc(topics, func(a, b kmsg.OffsetFetchResponseGroupTopic) int { return cmp.Compare(a.Topic, b.Topic) })
	for _, t := range topics {
		found = slices.Grow(found, len(t.Partitions))
		for _, reported := range t.Partitions {
			p := newPosition(TopicPartition{t.Topic, reported.Partition})
			switch err := kerr.ErrorForCode(reported.ErrorCode); {
			case err != nil:
				p.Err = err
				p.unfetched = true
			case reported.Offset >= 0:
				p.Committed = reported.Offset
				if reported.Metadata != nil {
					p.Metadata = *reported.Metadata
				}
			default:
				continue
			}
			found = append(found, p)
		}
	}
	slices.SortFunc(found, comparePositions)
	// All topics whose ids kgo could not resolve have the empty name.
	return slices.CompactFunc(found, func(a, b Position) bool { return a.TopicPartition == b.TopicPartition })
}

var errUnnamedTopic = errors.New("the group has offsets in a topic whose name could not be read; try again")

// hasUnnamedTopic reports whether the lookup of a topic id has failed for positions, which must be sorted. Any
// partition that seems to have no offset may then have one.
func hasUnnamedTopic(positions []Position) bool {
	return len(positions) > 0 && positions[0].Topic == ""
}

// setPositions sets Positions to found, which must be sorted, and the partitions that are assigned to members.
func (d *GroupDetail) setPositions(found []Position) {
	var assigned []TopicPartition
	for i := range d.Members {
		for topic, numbers := range d.Members[i].Assignment {
			for _, n := range numbers {
				assigned = append(assigned, TopicPartition{topic, n})
			}
		}
	}
	slices.SortFunc(assigned, comparePartitions)
	d.Positions = extend(found, slices.Compact(assigned))
	for i := range d.Members {
		for topic, numbers := range d.Members[i].Assignment {
			for _, n := range numbers {
				p := findPosition(d.Positions, TopicPartition{topic, n})
				if d.IsShare() {
					p.Sharers++
				} else {
					p.Member = &d.Members[i]
				}
			}
		}
	}
}

// findPosition returns the element of positions, which must be sorted, for a partition, or nil.
func findPosition(positions []Position, at TopicPartition) *Position {
	i, found := sort.Find(len(positions), func(i int) int { return comparePartitions(at, positions[i].TopicPartition) })
	if found {
		return &positions[i]
	}
	return nil
}

// extend returns positions with a new element for each of partitions that it lacks. All three are sorted.
func extend(positions []Position, partitions []TopicPartition) []Position {
	isAt := func(p Position, at TopicPartition) bool { return p.TopicPartition == at }
	if len(partitions) == 0 || slices.EqualFunc(positions, partitions, isAt) {
		return positions
	}
	all := make([]Position, 0, max(len(positions), len(partitions)))
	for _, at := range partitions {
		for len(positions) > 0 && comparePartitions(positions[0].TopicPartition, at) < 0 {
			all = append(all, positions[0])
			positions = positions[1:]
		}
		if len(positions) == 0 || positions[0].TopicPartition != at {
			all = append(all, newPosition(at))
		}
	}
	return append(all, positions...)
}

func comparePositions(a, b Position) int {
	return comparePartitions(a.TopicPartition, b.TopicPartition)
}

// TopicsOf returns the distinct topics of positions, which must be sorted.
func TopicsOf(positions []Position) (topics []string) {
	for _, p := range positions {
		if len(topics) == 0 || topics[len(topics)-1] != p.Topic {
			topics = append(topics, p.Topic)
		}
	}
	return topics
}

// findLags adds start and end offsets to the Positions of groups. It runs after the committed offsets were read, so
// that a consumer that keeps up never appears to be past the end.
func (c *Client) findLags(ctx context.Context, groups []*GroupDetail) error {
	var names []string
	for _, d := range groups {
		names = append(names, TopicsOf(d.Positions)...)
		names = append(names, d.subscribed...)
	}
	topics, err := c.withOffsets(ctx, names, nil)
	if err != nil {
		return err
	}
	c.newBudget().complete(groups, topics)
	c.countUncommitted(ctx, groups)
	return nil
}

// withOffsets returns topics by name, with the offsets of their partitions. A topic that has a list in only is reduced
// to these partitions.
func (c *Client) withOffsets(ctx context.Context, names []string, only map[string][]int32) (map[string]*Topic, error) {
	if len(names) == 0 {
		return nil, ctx.Err()
	}
	// kgo has just requested these topics to resolve the ids in OffsetFetch. A page cannot afford to do so again.
	topics, err := c.topics(ctx, slices.Compact(slices.Sorted(slices.Values(names))), c.limits != Limits{})
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		if only[t.Name] != nil {
			wanted := slices.Sorted(slices.Values(only[t.Name]))
			t.Partitions = slices.DeleteFunc(t.Partitions, func(p Partition) bool {
				_, found := slices.BinarySearch(wanted, p.Index)
				return !found
			})
		}
	}
	return byName(topics), c.FindOffsets(ctx, topics...)
}

func byName(topics []*Topic) map[string]*Topic {
	out := make(map[string]*Topic, len(topics))
	for _, t := range topics {
		out[t.Name] = t
	}
	return out
}

// complete extends positions to all partitions of their topics and of the subscribed ones, and sets the start and end
// offset of each. It may modify positions.
func complete(positions []Position, subscribed []string, topics map[string]*Topic) []Position {
	names := slices.DeleteFunc(append(TopicsOf(positions), subscribed...), func(name string) bool {
		return topics[name] == nil
	})
	slices.Sort(names)
	var read []*Topic
	for _, name := range slices.Compact(names) {
		read = append(read, topics[name])
	}
	all := extend(positions, partitionsOf(read...))
	for i := range all {
		p := &all[i]
		p.setBounds(topics[p.Topic])
		if p.Err == nil && p.Committed > p.End { // the log was truncated, so the group cannot resume at its offset
			p.Err = ErrPastEnd
		}
	}
	return all
}

// setBounds copies the offsets of the partition from its topic, or sets Err.
func (p *Position) setBounds(t *Topic) {
	switch partition := t.partition(p.Partition); {
	case t.Err != nil && !errors.Is(t.Err, kerr.UnknownTopicOrPartition):
		p.Err = t.Err
	case partition == nil:
		p.Err = ErrNoPartition
	default:
		p.Start = partition.Start
		p.End = partition.End
		if p.Start < 0 || p.End < 0 {
			p.Err = cmp.Or(partition.Err, errNotInResponse)
		}
	}
}

// Reader is a group that has a committed offset or an assignment in a topic.
type Reader struct {
	Group string
	Lag   int64
	Gone  int64 // see Position.Gone
	// Positions has the group's partitions of the topic.
	Positions []Position
}

// Readers returns, for each topic, the groups that consume it, in the order of CompareLags. The offsets of the topics
// must already be set. Kafka cannot list groups by topic, so every group is queried. Readers may return partial results
// along with an error.
func (c *Client) Readers(ctx context.Context, groups []Group, topics ...*Topic) (out map[string][]Reader, err error) {
	wanted := byName(topics)
	out = map[string][]Reader{}
	fetched := c.newBudget()
	completed := c.newBudget()
	for batch := range slices.Chunk(groups, groupsBatch) {
		if errors.Is(err, ErrNotChecked) {
			break
		}
		details := c.withAssignments(ctx, batch)
		fetched.each(details, groupsBatch, func(some []*GroupDetail) { c.fetchCommitted(ctx, some) })
		for _, d := range details {
			d.Positions = slices.DeleteFunc(d.Positions, func(p Position) bool { return wanted[p.Topic] == nil })
		}
		completed.complete(details, wanted)
		c.refreshEnds(ctx, details)
		c.countUncommitted(ctx, details)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		for _, d := range details {
			if d.Err != nil && !isHidden(d.Err) {
				err = d.Err
			}
			d.addAsReader(out)
		}
	}
	for _, readers := range out {
		slices.SortStableFunc(readers, func(a, b Reader) int {
			return CompareLags(CountedLag(a.Positions), CountedLag(b.Positions))
		})
	}
	return out, err
}

// addAsReader adds the group to the readers of each topic in which it has a position.
func (d *GroupDetail) addAsReader(readers map[string][]Reader) {
	for rest := d.Positions; len(rest) > 0; {
		topic := rest[0].Topic
		n := sort.Search(len(rest), func(i int) bool { return rest[i].Topic != topic }) // They are sorted by topic.
		ofTopic := rest[:n]
		readers[topic] = append(readers[topic], Reader{
			Group:     d.Name,
			Lag:       Lag(ofTopic),
			Gone:      Gone(ofTopic),
			Positions: ofTopic,
		})
		rest = rest[n:]
	}
}

// refreshEnds rereads each end offset that is lower than a committed offset, because the group may have committed after
// the end was read.
func (c *Client) refreshEnds(ctx context.Context, groups []*GroupDetail) {
	past := map[TopicPartition][]*Position{}
	for _, d := range groups {
		for i := range d.Positions {
			if p := &d.Positions[i]; errors.Is(p.Err, ErrPastEnd) {
				past[p.TopicPartition] = append(past[p.TopicPartition], p)
			}
		}
	}
	c.eachOffset(ctx, slices.Collect(maps.Keys(past)), atEnd, readUncommitted, func(end Offset) {
		for _, p := range past[end.TopicPartition] {
			if end.At >= p.Committed {
				p.End = end.At
				p.Err = nil
			}
		}
	})
}

// CompareLags orders lags by urgency: Unknown first, then the largest. As an unsigned number, Unknown is the largest.
func CompareLags(a, b int64) int { return cmp.Compare(uint64(b), uint64(a)) }

// withAssignments returns a GroupDetail for each group. It requests the members only of groups that may have assigned
// partitions.
func (c *Client) withAssignments(ctx context.Context, groups []Group) (out []*GroupDetail) {
	var active []string
	for _, g := range groups {
		if (g.OfConsumers() || g.IsShare() || g.IsStreams()) && g.State != "Empty" {
			active = append(active, g.Name)
		} else {
			out = append(out, &GroupDetail{Group: g})
		}
	}
	out = append(out, c.describeMembers(ctx, active)...)
	slices.SortFunc(out, func(a, b *GroupDetail) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
