package catalog

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The keys of dead-letter topics (KIP-1191).
const (
	DeadLetterTopicKey  = "errors.deadletterqueue.topic.name"                // of a group
	DeadLetterCopyKey   = "errors.deadletterqueue.copy.record.enable"        // of a group
	deadLetterEnableKey = "errors.deadletterqueue.group.enable"              // of a topic
	DeadLetterPrefixKey = "errors.deadletterqueue.topic.name.prefix"         // of a broker
	DeadLetterCreateKey = "errors.deadletterqueue.auto.create.topics.enable" // of a broker
)

// setsDeadLetterTopic reports whether a request gives a group a dead-letter topic.
func setsDeadLetterTopic(r *ResourceChange) bool {
	return r.Type == ResourceGroup && slices.ContainsFunc(r.Changes, func(x ConfigChange) bool {
		return x.Name == DeadLetterTopicKey && x.Op == OpSet && strings.TrimSpace(*x.Value) != ""
	})
}

// DeadLetterTopic applies Kafka's rules to the name of a group's dead-letter topic. It returns nil without an error if
// the topic is missing, and may be created.
func (c *Catalog) DeadLetterTopic(name string) (*Topic, error) {
	if err := ValidateTopicName(name); err != nil {
		return nil, err
	}
	t, found := c.Topic(name)
	switch prefix := c.BrokerValue(DeadLetterPrefixKey); {
	case !strings.HasPrefix(name, prefix):
		return nil, fmt.Errorf("the name of topic %s does not start with %q, as the broker's %s requires", name, prefix, DeadLetterPrefixKey)
	case found:
		return t, t.CheckTakesDeadLetters()
	case c.BrokerValue(DeadLetterCreateKey) != "true":
		return nil, fmt.Errorf("topic %s does not exist, and the broker's %s is false", name, DeadLetterCreateKey)
	}
	return nil, nil
}

// CreateDeadLetterTopic creates a dead-letter topic with Kafka's settings, unless a topic has that name.
func (c *Catalog) CreateDeadLetterTopic(name string) error {
	_, err := c.CreateTopic(TopicSpec{
		Name:              name,
		Partitions:        UseDefault,
		ReplicationFactor: UseDefault,
		Configs: map[string]*string{
			deadLetterEnableKey:      new("true"),
			"message.timestamp.type": new("CreateTime"),
		},
	}, false)
	if errors.Is(err, ErrTopicExists) {
		return nil
	}
	return err
}

func takesDeadLetters(overrides map[string]string) bool {
	return overrides[deadLetterEnableKey] == "true"
}

// CheckTakesDeadLetters returns an error unless the topic's settings allow dead letters.
func (t *Topic) CheckTakesDeadLetters() error {
	if !takesDeadLetters(t.overrides) {
		return fmt.Errorf("topic %s lacks the setting %s=true", t.Name, deadLetterEnableKey)
	}
	return nil
}

// BatchBytesMax returns the topic's max.message.bytes.
func (t *Topic) BatchBytesMax() int { return int(t.settings.Rules.MaxBytes) }
