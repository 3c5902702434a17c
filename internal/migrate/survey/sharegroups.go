package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/protocol/migrate"
)

// shareStateTopic is where Kafka stores start offsets. Ottla has no such topic.
const shareStateTopic = "__share_group_state"

// ShareKeys are the settings of a share group that decide which records it receives. They are copied.
var ShareKeys = []string{"share.auto.offset.reset", "share.isolation.level"}

var errNoStartOffsets = errors.New("the source lists share groups, but does not support DescribeShareGroupOffsets")

// fetchStarts is fetchOffsets for share groups.
func (s *groupScan) fetchStarts(ctx context.Context, pending map[string]query.Group) {
	if len(pending) == 0 {
		return
	}
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for name := range pending {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name})
	}
	fail := func(name string, err error) {
		if query.IsUnsupported(err) {
			err = errNoStartOffsets // The cause is dropped, so that no caller takes it for a feature that is unused.
		}
		s.failGroup(name, err)
		delete(pending, name)
	}
	for _, shard := range s.client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			for _, g := range shard.Req.(*kmsg.DescribeShareGroupOffsetsRequest).Groups {
				fail(g.GroupID, shard.Err)
			}
			continue
		}
		for _, g := range shard.Resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups {
			if listed, found := pending[g.GroupID]; found {
				fail(g.GroupID, kerr.ErrorForCode(g.ErrorCode))
				s.addShareGroup(listed, g.Topics)
			}
		}
	}
	for name := range pending {
		s.failGroup(name, errNotInResponse)
	}
}

func (s *groupScan) addShareGroup(listed query.Group, topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic) {
	type topic = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	type partition = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
	g, unstarted := newGroup(listed), false
	slices.SortFunc(topics, func(a, b topic) int { return cmp.Compare(a.Topic, b.Topic) })
	for _, t := range topics {
		if g.Topics = append(g.Topics, t.Topic); !contains(s.topics, t.Topic) {
			continue
		}
		slices.SortFunc(t.Partitions, func(a, b partition) int { return cmp.Compare(a.Partition, b.Partition) })
		for _, p := range t.Partitions {
			switch err := kerr.ErrorForCode(p.ErrorCode); {
			case err != nil:
				s.fail("read a start offset of group "+phrase.Typed(g.Name), err)
			case p.StartOffset < 0:
				unstarted = true
			default:
				g.Offsets = append(g.Offsets, migrate.Offset{Topic: t.Topic, Partition: p.Partition, Offset: p.StartOffset})
				g.Lags = append(g.Lags, p.Lag)
			}
		}
	}
	if unstarted {
		s.unstarted = append(s.unstarted, g.Name)
	}
	if s.anySelected(g.Topics) {
		s.groups, s.offsets = append(s.groups, g), s.offsets+len(g.Offsets)
	}
}

// StartsUnverified is the reason of the skipped item for share groups whose start offsets may be incomplete.
const StartsUnverified = "the start offsets of a coordinator that is down may be missed; to detect that, " + lacking + "DESCRIBE on the topic " + shareStateTopic

// checkShareCoordinators verifies the start offsets that were reported as absent. Kafka reports the same, without an
// error, for a state whose coordinator is down.
func (s *groupScan) checkShareCoordinators(ctx context.Context) {
	if len(s.unstarted) == 0 {
		return
	}
	const action = "read the start offsets of share groups"
	switch t, err := s.query.Topic(ctx, shareStateTopic); {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
	case query.IsDenied(err):
		s.skipped.add(kindGroup, some(sorted(s.unstarted)), StartsUnverified)
	case err != nil:
		s.fail(action, err)
	default:
		if i := slices.IndexFunc(t.Partitions, func(p query.Partition) bool { return p.Leader < 0 }); i >= 0 {
			s.fail(action, fmt.Errorf("a share coordinator is down: partition %d of %s has no leader", t.Partitions[i].Index, shareStateTopic))
		}
	}
}

// ShareSettings holds the values of ShareKeys that are set on a group, or the reason why they are unknown.
type ShareSettings struct {
	Own map[string]string
	Err error
}

// ShareSettings returns an entry for each of the share groups, whose names must be distinct.
func (s *Source) ShareSettings(ctx context.Context, groups []string) map[string]ShareSettings {
	out := map[string]ShareSettings{}
	for batch := range slices.Chunk(groups, namesPerRequest) {
		configs, errs, err := s.query.GroupConfigs(ctx, batch)
		for _, name := range batch {
			settings := ShareSettings{map[string]string{}, needing("DESCRIBE_CONFIGS on the group", cmp.Or(err, errs[name]))}
			if _, found := configs[name]; !found {
				settings.Err = cmp.Or(settings.Err, errNotInResponse)
			}
			for _, c := range configs[name] {
				if c.Own && c.Value != nil && slices.Contains(ShareKeys, c.Name) {
					settings.Own[c.Name] = *c.Value
				}
			}
			out[name] = settings
		}
	}
	return out
}
