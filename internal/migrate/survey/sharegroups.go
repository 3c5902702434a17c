package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/protocol/migrate"
)

// shareStateTopic is where Kafka stores start offsets. Ottla has no such topic.
const shareStateTopic = "__share_group_state"

// ShareKeys are the settings of a share group that decide which records it receives, and what becomes of those that
// fail. They are copied.
var ShareKeys = []string{
	"share.auto.offset.reset", "share.isolation.level", "errors.deadletterqueue.topic.name",
	"errors.deadletterqueue.copy.record.enable",
}

// IsStreamsKey reports whether a key is a setting of streams groups. These are copied too.
func IsStreamsKey(key string) bool { return strings.HasPrefix(key, "streams.") }

var errNoStartOffsets = errors.New("the source lists share groups, but does not support DescribeShareGroupOffsets")

// endsTimeout limits the read of the ends that precedes the start offsets, so that consumer groups keep their time.
const endsTimeout = 10 * time.Second

// Backlog describes the records of a partition from a share group's start offset on.
type Backlog struct {
	// End is the high watermark from before the source computed Lag.
	End int64
	// Lag counts the unfinished offsets up to the high watermark of that later moment. It is negative if it is unknown.
	Lag int64
}

// start returns the offset at which the group continues. Kafka stores the start offset as it was before the last
// acknowledgement, so only the lag shows that the records after it are complete. A lag of 0 covers all records up to
// End, but says nothing about those that a later read of the end might include.
func (b Backlog) start(reported int64) int64 {
	if b.Lag == 0 {
		return max(reported, b.End)
	}
	return reported
}

// endOf returns the high watermark that was read before the start offsets.
func (s *groupScan) endOf(topic string, partition int32) (int64, error) {
	ends := s.ends[topic]
	if partition < 0 || int(partition) >= len(ends) {
		return 0, cmp.Or(s.endsErr, errNotInResponse)
	}
	return ends[partition].End, ends[partition].Err
}

// fetchStarts is fetchOffsets for share groups.
func (s *groupScan) fetchStarts(ctx context.Context, groups map[string]query.Group) {
	if len(groups) == 0 {
		return
	}
	if s.ends == nil && s.endsErr == nil {
		limited, cancel := context.WithTimeout(ctx, endsTimeout)
		defer cancel()
		s.ends, s.endsErr = s.Ends(limited, s.topics)
	}
	names := slices.Sorted(maps.Keys(groups))
	fetched := s.query.StartOffsets(ctx, names)
	for _, name := range names {
		starts, found := fetched[name]
		switch {
		case !found:
			s.failGroup(name, errNotInResponse)
		case query.IsUnsupported(starts.Err):
			// The cause is dropped, so that no caller takes it for a feature that is unused.
			s.failGroup(name, errNoStartOffsets)
		default:
			s.failGroup(name, codeOf(starts.Err))
		}
		s.addShareGroup(groups[name], starts.Topics)
	}
}

type (
	shareTopic     = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	sharePartition = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
)

// furtherPartitions returns the partitions of a group's topic on which it has no state yet, such as those that were
// added while it had no members. Its next member reads them from their start.
func (s *groupScan) furtherPartitions(t *shareTopic) (out []sharePartition) {
	listed := map[int32]bool{}
	for _, p := range t.Partitions {
		listed[p.Partition] = true
	}
	for i, e := range s.ends[t.Topic] {
		if !listed[int32(i)] {
			out = append(out, sharePartition{Partition: int32(i), StartOffset: max(e.Start, 0), Lag: e.End - e.Start})
		}
	}
	return out
}

func (s *groupScan) addShareGroup(listed query.Group, topics []shareTopic) {
	g := newGroup(listed)
	unstarted := false
	slices.SortFunc(topics, func(a, b shareTopic) int { return cmp.Compare(a.Topic, b.Topic) })
	for _, t := range topics {
		g.Topics = append(g.Topics, t.Topic)
		if !contains(s.topics, t.Topic) {
			continue
		}
		partitions := slices.Concat(t.Partitions, s.furtherPartitions(&t))
		slices.SortFunc(partitions, func(a, b sharePartition) int { return cmp.Compare(a.Partition, b.Partition) })
		for _, p := range partitions {
			// Without the ends, the reported offset could replace a better one from an earlier read, and further
			// partitions would be missed.
			end, endErr := s.endOf(t.Topic, p.Partition)
			if err := cmp.Or(kerr.ErrorForCode(p.ErrorCode), endErr); err != nil {
				place := fmt.Sprintf("group %s in %s-%d", phrase.Typed(g.Name), t.Topic, p.Partition)
				s.fail("read a start offset of "+place, err)
				continue
			}
			if p.StartOffset < 0 {
				unstarted = true
				continue
			}
			backlog := Backlog{End: end, Lag: p.Lag}
			g.Offsets = append(g.Offsets, migrate.Offset{
				Topic:     t.Topic,
				Partition: p.Partition,
				Offset:    backlog.start(p.StartOffset),
			})
			g.Backlogs = append(g.Backlogs, backlog)
		}
	}
	if unstarted {
		s.unstarted = append(s.unstarted, g.Name)
	}
	if s.anySelected(g.Topics) {
		s.groups = append(s.groups, g)
		s.offsets += len(g.Offsets)
	}
}

// StartsUnverified is the reason of the skipped item for share groups whose start offsets may be incomplete.
const StartsUnverified = "the start offsets of a coordinator that is down may be missed; to detect that, " +
	lacking + "DESCRIBE on the topic " + shareStateTopic

// checkShareCoordinators verifies the start offsets that were reported as absent. Kafka reports the same, without an
// error, for a state whose coordinator is down.
func (s *groupScan) checkShareCoordinators(ctx context.Context) {
	if len(s.unstarted) == 0 {
		return
	}
	const action = "read the start offsets of share groups"
	t, err := s.query.Topic(ctx, shareStateTopic)
	if errors.Is(err, kerr.UnknownTopicOrPartition) { // Without the topic, no coordinator can be down.
		return
	}
	switch {
	case query.IsDenied(err):
		s.skipped.add(kindGroup, some(sorted(s.unstarted)), StartsUnverified)
	case err != nil:
		s.fail(action, err)
	default:
		if i := slices.IndexFunc(t.Partitions, func(p query.Partition) bool { return p.Leader < 0 }); i >= 0 {
			s.fail(action, fmt.Errorf("a share coordinator is down: partition %d of %s has no leader",
				t.Partitions[i].Index, shareStateTopic))
		}
	}
}

// ShareSettings holds the copied settings that are set on a group, or the reason why they are unknown.
type ShareSettings struct {
	Own map[string]string
	Err error
}

// ShareSettings returns an entry for each of the share or streams groups, whose names must be distinct.
func (s *Source) ShareSettings(ctx context.Context, groups []string) map[string]ShareSettings {
	out := s.GroupSettings(ctx, groups)
	for _, settings := range out {
		maps.DeleteFunc(settings.Own, func(key, _ string) bool {
			return !slices.Contains(ShareKeys, key) && !IsStreamsKey(key)
		})
	}
	return out
}
