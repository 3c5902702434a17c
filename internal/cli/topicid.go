package cli

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/cli/connect"
	"ottla/internal/client/query"
)

// A client never adopts a new id for a topic, and may take minutes to report that. Continuing would be wrong anyway:
// the offsets and sequence numbers belong to the earlier topic.

var errTopicReplaced = errors.New("the topic id has changed, because the topic was deleted and created again, or because the address now leads to another cluster; run the command again")

// orReplaced returns errTopicReplaced if err rejects the id of a topic that still exists, and otherwise err.
func orReplaced(ctx context.Context, client *kgo.Client, topic string, err error) error {
	if errors.Is(err, kerr.UnknownTopicID) && currentTopicID(context.WithoutCancel(ctx), client, topic) != [16]byte{} {
		return errTopicReplaced
	}
	return err
}

// checkTopicID returns an error if the topic has another id than when the consumer started. It asks the broker only
// after a fetch without records, and at most once in listInterval unless the fetch has failed.
func (c *consumption) checkTopicID(ctx context.Context, client *kgo.Client, fetches kgo.Fetches) error {
	failed := errors.Is(fetches.Err(), kerr.UnknownTopicID)
	if c.id == [16]byte{} || (!failed && (fetches.NumRecords() > 0 || time.Since(c.identified) < listInterval)) {
		return nil
	}
	id := currentTopicID(ctx, client, c.topic)
	c.identified = time.Now()
	if id != [16]byte{} && id != c.id {
		return connect.TopicError(c.topic, errTopicReplaced)
	}
	return nil
}

// currentTopicID returns zero if the topic has no id, or cannot be described. Other requests report such failures.
func currentTopicID(ctx context.Context, client *kgo.Client, topic string) (id [16]byte) {
	ctx, cancel := context.WithTimeout(ctx, listInterval)
	defer cancel()
	if t, err := query.On(client).Topic(ctx, topic); err == nil {
		id = t.ID
	}
	return id
}
