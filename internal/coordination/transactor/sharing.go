package transactor

import (
	"context"
	"time"

	"ottla/internal/coordination/txn"
)

// This file lets the steps of a transaction share the commits of a cluster's volume.
//
// A first batch must not outlive the record that adds its partition, a marker the decision, or the completion the
// markers. Between a local disk's files, and between volumes, only waiting ensures that. Within a volume, a crash takes
// appends back only from the end, so it suffices to append in that order. Readers and responses still wait for the
// commit, which then holds both steps.

const (
	// gatherWaitMax limits gatherWait.
	gatherWaitMax = 3 * time.Millisecond
	// followWaitMax is how long a record leaves the request for its commit to the appends that are expected to follow.
	// It passes only if they fail or are slow, or if no request waits for the record.
	followWaitMax = 10 * time.Millisecond
)

// gatherWait returns how long a cluster with several volumes delays the commit of a record that adds partitions. A
// producer adds each broker's partitions separately, at nearly the same time. Without the delay, the first record would
// start a commit, and the others would wait for a second one. That is worth a delay only if commits are far apart.
func (c *Coordinator) gatherWait() time.Duration {
	if !c.HasPeers() || c.opts.CommitInterval == nil {
		return 0
	}
	return min(c.opts.CommitInterval()/10, gatherWaitMax)
}

// followWait returns the delay for a record whose caller continues with awaitOrder, and then appends.
func (c *Coordinator) followWait() time.Duration {
	if c.opts.InOrder {
		return followWaitMax
	}
	return c.gatherWait()
}

// commitDelay returns the delay for a record that no append follows directly. The next transaction's first record is
// likely to follow a completion, and would have to wait for a commit that the completion had just started.
func (c *Coordinator) commitDelay(t *txn.Txn) time.Duration {
	if t != nil && (t.State == txn.CompleteCommit || t.State == txn.CompleteAbort) {
		return c.followWait()
	}
	return 0
}

// awaitOrder waits until a new append to this volume cannot become durable before the id's last record.
func (l *live) awaitOrder(ctx context.Context) error {
	if l.coordinator.opts.InOrder {
		return nil
	}
	return awaitDurable(ctx, l.last)
}
