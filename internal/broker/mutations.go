package broker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

// The controller_mutation_rate quota is applied to each topic of a request separately (KIP-599). A valid change is
// accepted and charged unless the client is already over its quota. In that case it is rejected without charge, and the
// response contains a throttle time.

// The first version of each API that supports the error THROTTLING_QUOTA_EXCEEDED.
const (
	createTopicsThrottledMin     = 6
	deleteTopicsThrottledMin     = 5
	createPartitionsThrottledMin = 3
)

// limitsMutations reports whether the client has a controller_mutation_rate.
func (b *Broker) limitsMutations(r *wire.Request) bool {
	return b.o.Quotas.Limited(quotaClient(r), quota.Mutations)
}

// supportsMutationError reports whether the request's version supports the error THROTTLING_QUOTA_EXCEEDED.
func supportsMutationError(r *wire.Request) bool {
	switch kmsg.Key(r.Key) {
	case kmsg.CreateTopics:
		return r.Version >= createTopicsThrottledMin
	case kmsg.DeleteTopics:
		return r.Version >= deleteTopicsThrottledMin
	case kmsg.CreatePartitions:
		return r.Version >= createPartitionsThrottledMin
	}
	return true
}

// admitMutation charges the partitions that a request creates or deletes in one topic to the client's
// controller_mutation_rate quota. It returns THROTTLING_QUOTA_EXCEEDED instead if the client is already over its quota.
// If the request version predates that error, the change is admitted and the client is only throttled.
func (b *Broker) admitMutation(r *wire.Request, partitions int) error {
	if !supportsMutationError(r) {
		r.Throttle = b.o.Quotas.Count(quotaClient(r), quota.Mutations, float64(partitions), time.Now())
		return nil
	}
	wait, admitted := b.o.Quotas.Admit(quotaClient(r), quota.Mutations, float64(partitions), time.Now())
	if admitted {
		return nil
	}
	// A Metadata request that auto-creates a topic gets no throttle time. The client needs the other topics in the
	// response, and will retry the missing one.
	if r.Key != int16(kmsg.Metadata) {
		r.Throttle = wait
	}
	return kerr.ThrottlingQuotaExceeded
}

// createWithinQuota is like Catalog.CreateTopics, but rejects the topics that exceed the client's quota.
func (b *Broker) createWithinQuota(r *wire.Request, specs []catalog.TopicSpec, validateOnly bool) []catalog.Created {
	if validateOnly || !b.limitsMutations(r) {
		return b.o.Catalog.CreateTopics(specs, validateOnly)
	}
	// Validate first: only valid topics are charged, and their partition counts may come from defaults.
	out := b.o.Catalog.CreateTopics(specs, true)
	var admitted []catalog.TopicSpec
	var indexes []int
	for i := range out {
		if out[i].Err != nil {
			continue
		}
		if err := b.admitMutation(r, int(out[i].Partitions)); err != nil {
			out[i] = catalog.Created{Err: err}
			continue
		}
		admitted = append(admitted, specs[i])
		indexes = append(indexes, i)
	}
	for i, created := range b.o.Catalog.CreateTopics(admitted, false) {
		out[indexes[i]] = created
	}
	return out
}

// growWithinQuota is like Catalog.CreatePartitions, but rejects a change that exceeds the client's quota.
func (b *Broker) growWithinQuota(
	r *wire.Request, name string, count int32, assignments []catalog.Assignment, validateOnly bool,
) error {
	if t := b.topicByName(name); t != nil && !validateOnly && b.limitsMutations(r) {
		if err := b.o.Catalog.CreatePartitions(name, count, assignments, true); err != nil {
			return err
		}
		if err := b.admitMutation(r, max(int(count)-len(t.Partitions), 0)); err != nil {
			return err
		}
	}
	return b.o.Catalog.CreatePartitions(name, count, assignments, validateOnly)
}
