package broker

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/transactor"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/audit"
	"ottla/internal/storage/catalog"
)

// This file creates topics on their first use. A front forwards a request that has this effect on the controller, and
// then finds the topic in its own copy of the catalog.

// firstUseWaitMax is how long a front waits for the controller to create such topics. The client then retries.
const firstUseWaitMax = 5 * time.Second

func (b *Broker) forwardFirstUse(ctx context.Context, r *wire.Request, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, firstUseWaitMax)
	defer cancel()
	resp, _, err := b.forward(ctx, newForwarded(r, req))
	return resp, err
}

// autoCreate creates topics for a Metadata request. It returns the error codes of those that were rejected.
func (b *Broker) autoCreate(ctx context.Context, r *wire.Request, names []string) map[string]int16 {
	codes := make(map[string]int16, len(names))
	if b.o.Cluster == nil {
		for _, name := range names {
			codes[name] = b.autoCreateOne(r, name)
		}
		return codes
	}
	req := &kmsg.MetadataRequest{Version: metadataAutoCreateMin, AllowAutoTopicCreation: true}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		codes[name] = codeLeaderNotAvailable
	}
	if resp, err := b.forwardFirstUse(ctx, r, req); err == nil {
		for _, t := range resp.(*kmsg.MetadataResponse).Topics {
			codes[*t.Topic] = t.ErrorCode // The name cannot be null in this version.
		}
	}
	return codes
}

func (b *Broker) autoCreateOne(r *wire.Request, name string) int16 {
	spec := catalog.TopicSpec{Name: name, Partitions: catalog.UseDefault, ReplicationFactor: catalog.UseDefault}
	made := b.createWithinQuota(r, []catalog.TopicSpec{spec}, false)[0]
	if code := codeOf(made.Err); code != codeNone && code != codeTopicAlreadyExists {
		why := clientMessage(code, made.Err)
		requestAudit{b, r}.record(audit.TopicAutoCreate, topicResource(name), code, why, topicText(name))
	}
	switch {
	case errors.Is(made.Err, kerr.ThrottlingQuotaExceeded):
		return codeUnknownTopicOrPartition // The client retries.
	case errors.Is(made.Err, catalog.ErrDeletionsPending):
		return codeLeaderNotAvailable // The client retries, and does not suspect a quota.
	case made.Err == nil:
		requestAudit{b, r}.record(audit.TopicAutoCreate, topicResource(name), codeNone, nil, name,
			slog.String("topic", name), slog.Int("partitions", made.Topic.PartitionCount()))
	case !errors.Is(made.Err, catalog.ErrTopicExists):
		return b.code("create topic "+name, made.Err)
	}
	return codeNone
}

// internalTopic returns the name of the topic that holds the state of a kind of coordinator.
func internalTopic(kind int8) string {
	if kind == coordinatorTransaction {
		return transactor.Topic
	}
	return coordinator.Topic
}

// ensureInternalTopic returns the topic of a kind of coordinator, and creates it if necessary. It returns nil if that
// fails. key is a group or a transactional id that the client may describe.
func (b *Broker) ensureInternalTopic(ctx context.Context, r *wire.Request, kind int8, key string) *catalog.Topic {
	name := internalTopic(kind)
	switch t := b.topicByName(name); {
	case t != nil:
		return t
	case b.o.Cluster != nil:
		req := &kmsg.FindCoordinatorRequest{
			Version:         findCoordinatorShareMin,
			CoordinatorType: kind,
			CoordinatorKeys: []string{key},
		}
		_, _ = b.forwardFirstUse(ctx, r, req) // After a failure, the topic is missing.
	case kind == coordinatorTransaction:
		b.code("create the topic "+name, b.home.Transactions.EnsureTopic())
	default:
		b.code("create the topic "+name, b.home.Groups.EnsureTopic())
	}
	return b.topicByName(name)
}
