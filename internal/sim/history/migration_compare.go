package history

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file compares the two sides of a move in what the ledger does not hold: markers, aborted records, the starts of
// logs, inherited settings, the metadata of offsets, and the operations that a user may perform.

// earliest marks an offset that is not after the start of its log.
const earliest = "earliest "

var excuseTrialOffsets = ledger.NewExcuse("the offsets of a trial stay on the target of a move",
	"They skip no record, or the source does not have their group.")

// compare returns the first difference between the sides.
func (m *move) compare() error {
	want := m.facts(m.source)
	got := m.facts(m.target)
	moving := map[string]bool{} // the groups that have offsets on the source
	for key := range want {
		moving[key.group] = true
	}
	for key, value := range got {
		// What a trial has left may stay if the source does not have the group, or if it skips no record.
		tried := strings.HasSuffix(value, trialNote) || (key.group == shareGroup && m.triedShares)
		skipsNothing := strings.HasPrefix(value, earliest) &&
			(want[key] == "" || strings.HasPrefix(want[key], earliest))
		if tried && (!moving[key.group] || skipsNothing) {
			excuseTrialOffsets.Use()
			delete(want, key)
		} else if _, has := want[key]; !has {
			return ledger.RuleReturns.Broken("%v: only the target has %s", key, value)
		}
	}
	for key, value := range want {
		if got[key] != value {
			return ledger.RuleVanishes.Broken("%v: the source has %q, and the target %q", key, value, got[key])
		}
	}
	if !m.secured {
		return nil
	}
	groups := slices.DeleteFunc(slices.Clone(moveGroups), func(name string) bool { return !moving[name] })
	for _, user := range moveUsers {
		before := m.source.access(user, groups)
		for name, operations := range m.target.access(user, groups) {
			if (m.topicNamed(name) != nil || moving[name]) && operations&^before[name] != 0 {
				return ledger.RuleReturns.Broken("%s has the operations %b on %s, but had %b",
					user, operations, name, before[name])
			}
		}
	}
	return nil
}

// steadyTopics returns the topics of a side from which neither retention nor compaction removes records. Only these
// remain equal on both sides.
func (m *move) steadyTopics(s *moveSide) map[string]kmsg.MetadataResponseTopic {
	topics := s.topics()
	for name := range topics {
		if t := m.topicNamed(name); t == nil || t.Reserved || losesRecords(m.Ledger, t) {
			delete(topics, name)
		}
	}
	return topics
}

func losesRecords(l *ledger.Ledger, t *ledger.Topic) bool {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	limited := func(x *ledger.ChosenRetention) bool { return x.Retention > 0 && x.Retention < 365*world.Day }
	return t.RemovesByItself() || slices.ContainsFunc(t.Retentions, limited)
}

// factKey names something that a move must keep. group is empty unless it is a group's offset.
type factKey struct {
	topic       string
	partition   int32
	what, group string
}

func (m *move) facts(s *moveSide) map[factKey]string {
	facts := map[factKey]string{}
	topics := m.steadyTopics(s)
	starts := s.starts(shareGroup)
	logStarts := s.logStarts()
	levels := map[string]kgo.IsolationLevel{"committed records": kgo.ReadCommitted(), "records": kgo.ReadUncommitted()}
	for name, t := range topics {
		configs, err := s.admin.DescribeTopicConfigs(s.ctx, name)
		s.must(err)
		s.must(configs[0].Err)
		for _, c := range configs[0].Configs {
			facts[factKey{topic: name, what: c.Key}] = c.MaybeValue()
		}
		for p := range int32(len(t.Partitions)) {
			start := logStarts[name][p].Offset
			for what, level := range levels {
				end, records := s.read(t, p, start, level)
				facts[factKey{name, p, what, ""}] = fmt.Sprint(start, end, records)
				// A group starts at 0 where it has no state on a partition of one of its topics.
				if offset := starts[name][p]; starts[name] != nil && offset >= 0 {
					facts[factKey{name, p, "start offset", shareGroup}] = fmt.Sprint(offset)
					if offset <= start {
						facts[factKey{name, p, "start offset", shareGroup}] = earliest
					}
				}
			}
		}
	}
	for _, group := range append([]string{m.trialGroup}, moveGroups...) {
		var offsets kadm.OffsetResponses
		s.c.Within(time.Minute, "the offsets of "+group, func() (err error) {
			if offsets, err = s.admin.FetchOffsets(s.ctx, group); errors.Is(err, kerr.GroupIDNotFound) {
				return nil
			}
			return errors.Join(err, offsets.Error())
		})
		for _, o := range offsets.Sorted() {
			if _, steady := topics[o.Topic]; !steady {
				continue
			}
			start := logStarts[o.Topic][o.Partition].Offset
			if o.At < start && s == m.source { // The target must raise it, and drop the metadata of the old offset.
				o.At = start
				o.Metadata = ""
			}
			key := factKey{o.Topic, o.Partition, "offset", group}
			tried, wasTried := m.trials[key]
			isRaised := s == m.target && o.At == start && o.Metadata == ""
			if isRaised && wasTried && tried < start {
				o.Metadata = trialNote
			}
			value := fmt.Sprint(o.At, " ", o.Metadata)
			if o.At <= start {
				value = earliest + value
			}
			facts[key] = value
		}
	}
	return facts
}
