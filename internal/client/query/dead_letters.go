package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	deadLetterTopicKey  = "errors.deadletterqueue.topic.name"
	deadLetterCopyKey   = "errors.deadletterqueue.copy.record.enable"
	deadLetterEnableKey = "errors.deadletterqueue.group.enable"
	deadLetterPrefixKey = "errors.deadletterqueue.topic.name.prefix"
	deadLetterCreateKey = "errors.deadletterqueue.auto.create.topics.enable"
)

// DeadLetterTopic describes the dead-letter topic of a share group.
type DeadLetterTopic struct {
	Name          string `json:"name"` // empty if the group has none
	CopiesRecords bool   `json:"copies_records"`
	// Problem is a setting that is known to keep the cluster from writing to the topic.
	Problem string `json:"problem,omitempty"`
	Missing bool   `json:"-"` // the topic is known not to exist
	Err     error  `json:"-"` // why the group's settings are unknown
}

// WaitingLetters returns the number of records that wait for the group's dead-letter topic, on the partitions that
// report it. It returns Unknown if none does.
func WaitingLetters(positions []Position) int64 {
	total := int64(Unknown)
	for _, p := range positions {
		if p.letters != nil {
			total = max(total, 0) // The first report replaces Unknown, which is negative.
			total += *p.letters
		}
	}
	return total
}

// hiddenCause replaces a cause that the broker withholds.
const hiddenCause = "the broker reports the cause only to users with DESCRIBE_CONFIGS on the group and DESCRIBE on its dead-letter topic"

// BlockedLetters returns why the broker has failed to write the group's waiting dead letters. It returns "" if no
// partition reports a failure. Only Ottla does.
func BlockedLetters(positions []Position) string {
	for _, p := range positions {
		if p.blocked != nil {
			return cmp.Or(*p.blocked, hiddenCause)
		}
	}
	return ""
}

// MayHaveDeadLetters reports whether the group may have a dead-letter topic, so that its settings are worth reading.
// Ottla reveals that in the group's positions. This spares the user a request that ACLs may deny, if the group has no
// such topic. With other brokers, any share group may have one.
func (g *GroupDetail) MayHaveDeadLetters() bool {
	if !g.IsShare() {
		return false
	}
	// Only Ottla reports the records in flight.
	isFromOttla := slices.ContainsFunc(g.Positions, func(p Position) bool { return p.InFlight != nil })
	if !isFromOttla {
		return true
	}
	return WaitingLetters(g.Positions) != Unknown
}

// DeadLetterTopics returns an entry for each of the groups, whose names must be distinct.
func (c *Client) DeadLetterTopics(ctx context.Context, groups ...string) map[string]DeadLetterTopic {
	out := map[string]DeadLetterTopic{}
	if len(groups) == 0 {
		return out
	}
	groupConfigs, groupErrs, err := c.GroupConfigs(ctx, groups)
	var topics []string
	for _, group := range groups {
		t := DeadLetterTopic{
			Name:          configValue(groupConfigs[group], deadLetterTopicKey),
			CopiesRecords: isTrue(groupConfigs[group], deadLetterCopyKey),
			Err:           cmp.Or(err, groupErrs[group]),
		}
		out[group] = t
		if t.Name != "" {
			topics = append(topics, t.Name)
		}
	}
	if len(topics) == 0 {
		return out
	}
	// A failure to read the settings below is not itself reported as a Problem. If dead letters cannot be written, the
	// broker raises an alert regardless of this check.
	brokerConfigs := c.anyBrokerConfigs(ctx)
	topicConfigs, topicErrs, err := c.TopicConfigs(ctx, topics...)
	for group, t := range out {
		if t.Name != "" {
			t.setProblem(brokerConfigs, topicConfigs[t.Name], cmp.Or(err, topicErrs[t.Name]))
			out[group] = t
		}
	}
	return out
}

// anyBrokerConfigs returns nil if the settings cannot be read.
func (c *Client) anyBrokerConfigs(ctx context.Context) []Config {
	cluster, err := c.Brokers(ctx)
	if err != nil || len(cluster.Brokers) == 0 {
		return nil
	}
	id := strconv.Itoa(int(cluster.Brokers[0].NodeID))
	configs, _, _ := c.BrokerConfigs(ctx, []string{id}, nil)
	return configs[id]
}

// setProblem checks the topic against Kafka's rules for dead-letter topics, and sets t.Problem and t.Missing. err is
// the result of reading the topic's settings.
func (t *DeadLetterTopic) setProblem(broker, topic []Config, err error) {
	invalidName := errors.Is(err, kerr.InvalidTopicException)
	t.Missing = invalidName || errors.Is(err, kerr.UnknownTopicOrPartition)
	prefix := configValue(broker, deadLetterPrefixKey)
	switch {
	case invalidName:
		t.Problem = "the name is not a valid topic name"
	case !strings.HasPrefix(t.Name, prefix):
		t.Problem = fmt.Sprintf("the name does not start with %q, as the broker's %s requires", prefix, deadLetterPrefixKey)
	case t.Missing && !isTrue(broker, deadLetterCreateKey):
		t.Problem = "the topic does not exist; create it with the setting " + deadLetterEnableKey + "=true"
	case err == nil && !isTrue(topic, deadLetterEnableKey):
		t.Problem = "the topic lacks the setting " + deadLetterEnableKey + "=true"
	case !t.CopiesRecords && strings.Contains(configValue(topic, "cleanup.policy"), "compact"):
		t.Problem = "the topic is compacted, but dead letters have a key only with " + deadLetterCopyKey + "=true"
	}
}

// configValue returns the value of a setting without surrounding space, or "" if it has none.
func configValue(configs []Config, key string) string {
	for _, c := range configs {
		if c.Name == key && c.Value != nil {
			return strings.TrimSpace(*c.Value)
		}
	}
	return ""
}

func isTrue(configs []Config, key string) bool {
	return strings.EqualFold(configValue(configs, key), "true")
}
