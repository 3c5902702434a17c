package transactor

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/timing"
	"ottla/internal/coordination/txn"
)

// The request methods in this file block on disk I/O, and on earlier requests for the same transactional id. They
// return Kafka errors or the error of ctx.

// Init handles InitProducerId for a transactional id. It first aborts the id's ongoing transaction, if any. On success,
// it has appended a record, and that record is durable.
func (c *Coordinator) Init(
	ctx context.Context, id string, who txn.Producer, timeoutMillis int32,
) (txn.Producer, error) {
	switch {
	case id == "":
		return txn.Producer{}, kerr.InvalidRequest
	case timeoutMillis <= 0 || timeoutMillis > c.opts.Config.TimeoutMillisMax:
		return txn.Producer{}, kerr.InvalidTransactionTimeout
	}
	next, err := c.initOnce(ctx, id, who, timeoutMillis)
	if errors.Is(err, errSpansVolumes) { // the abort continues in the background, and holds the lock until it is done
		return c.initOnce(ctx, id, who, timeoutMillis)
	}
	return next, err
}

func (c *Coordinator) initOnce(
	ctx context.Context, id string, who txn.Producer, timeoutMillis int32,
) (txn.Producer, error) {
	l, err := c.acquire(ctx, id)
	if err != nil {
		return txn.Producer{}, err
	}
	defer l.finish(nil)
	next, err := c.afterInit(l.state, who, timeoutMillis)
	if next == nil && err == nil { // A transaction is ongoing; see txn.Init.
		if err := l.fence(); err != nil {
			return txn.Producer{}, err
		}
		next, err = c.afterInit(l.state, who, timeoutMillis)
	}
	if err != nil { // As in Kafka, return the error only once a completed abort is visible to other requests.
		_ = awaitDurable(ctx, l.last)
		return txn.Producer{}, err
	}
	ticket, err := l.write(next)
	if err == nil {
		err = awaitDurable(ctx, ticket)
	}
	return txn.Producer{ID: next.ProducerID, Epoch: next.Epoch}, err
}

// afterInit is like txn.Init. A new instance gets a new producer id if partitions may know later epochs of the old one.
// A running instance needs none: if its epoch is accepted although a later one was lost, another has replaced it.
func (c *Coordinator) afterInit(t *txn.Txn, who txn.Producer, timeoutMillis int32) (*txn.Txn, error) {
	betweenTransactions := t != nil && t.State != txn.Ongoing && !t.Decided()
	isNewInstance := who.ID < 0
	if isNewInstance && betweenTransactions && (t.ProducerID < c.opts.RestoredIDs || c.mayLackEpochs(t)) {
		t = nil
	}
	return txn.Init(t, who, timeoutMillis, time.Now().UnixMilli(), c.opts.NewID)
}

// mayLackEpochs reports whether no producer has confirmed the epoch of t since the volume may have lost commits. The
// end of a transaction does not count, because the coordinator also ends them by itself.
func (c *Coordinator) mayLackEpochs(t *txn.Txn) bool {
	confirmed := t.StartMillis
	if t.State == txn.Empty {
		confirmed = t.UpdateMillis
	}
	return time.UnixMilli(confirmed).Before(c.opts.PossibleLoss)
}

// Add handles AddPartitionsToTxn and AddOffsetsToTxn. recorded reports whether the call appended a record, which is
// durable on return. Nothing is appended if the transaction already includes the partitions.
func (c *Coordinator) Add(
	ctx context.Context, id string, who txn.Producer, version int16, partitions []txn.Partition,
) (recorded bool, err error) {
	return c.StartAdd(ctx, id, who, version, partitions)(ctx)
}

// StartAdd is like Add, but leaves the wait for the commit to the returned function.
func (c *Coordinator) StartAdd(
	ctx context.Context, id string, who txn.Producer, version int16, partitions []txn.Partition,
) func(context.Context) (recorded bool, err error) {
	l, recorded, err := c.add(ctx, id, who, version, partitions, c.gatherWait())
	if err != nil {
		return func(context.Context) (bool, error) { return false, err }
	}
	last := l.last // an earlier request may have returned before its record was durable
	l.release()
	return func(ctx context.Context) (bool, error) {
		err := awaitDurable(ctx, last)
		return recorded && err == nil, err
	}
}

// Begin is like Add, for callers that are about to append to the partitions. The transaction cannot complete until the
// caller calls the returned function.
func (c *Coordinator) Begin(
	ctx context.Context, id string, who txn.Producer, version int16, partitions []txn.Partition,
) (written func(), err error) {
	l, recorded, err := c.add(ctx, id, who, version, partitions, c.followWait())
	if wait := c.gatherWait(); err == nil && recorded && wait > 0 {
		l.release() // so that the calls of other brokers can share the commit that the caller's append will request
		timing.Sleep(ctx, wait)
		l, _, err = c.add(ctx, id, who, version, partitions, c.followWait())
	}
	if err != nil {
		return nil, err
	}
	if err := l.awaitOrder(ctx); err != nil {
		l.release()
		return nil, err
	}
	return l.release, nil
}

// add adds partitions to a transaction, without waiting for l.last. On success, the caller must call l.release. delay
// is that of writeWithin.
func (c *Coordinator) add(
	ctx context.Context, id string, who txn.Producer, version int16, partitions []txn.Partition, delay time.Duration,
) (l *live, recorded bool, err error) {
	switch {
	case id == "":
		return nil, false, kerr.InvalidRequest
	case version >= txn.VersionBumps && c.opts.Level() == 0:
		return nil, false, kerr.UnsupportedVersion
	}
	if l, err = c.acquire(ctx, id); err != nil {
		return nil, false, err
	}
	if recorded, err = l.add(who, version, partitions, delay); err != nil {
		l.release()
		return nil, false, err
	}
	return l, recorded, nil
}

func (l *live) add(
	who txn.Producer, version int16, partitions []txn.Partition, delay time.Duration,
) (recorded bool, err error) {
	next, err := l.state.Add(who, version, partitions, time.Now().UnixMilli())
	if err != nil || next == l.state {
		return false, err
	}
	_, err = l.writeWithin(delay, next)
	return err == nil, err
}

// Verify checks that the ongoing transaction includes a partition. On success, the transaction cannot complete until
// the caller calls the returned function.
func (c *Coordinator) Verify(
	ctx context.Context, id string, who txn.Producer, p txn.Partition,
) (written func(), err error) {
	if id == "" {
		return nil, kerr.InvalidRequest
	}
	l, err := c.acquire(ctx, id)
	if err != nil {
		return nil, err
	}
	err = l.state.Verify(who, p)
	if err == nil {
		// The batch must not become durable before the record that has added its partition (invariant 3).
		err = l.awaitOrder(ctx)
	}
	if err != nil {
		l.release()
		return nil, err
	}
	return l.release, nil
}

// VerifyAll is like Verify, for callers that are not about to append. It returns one result for each partition, in the
// same order.
func (c *Coordinator) VerifyAll(ctx context.Context, id string, who txn.Producer, partitions []txn.Partition) []error {
	errs := make([]error, len(partitions))
	var l *live
	err := error(kerr.InvalidRequest)
	if id != "" {
		l, err = c.acquire(ctx, id)
	}
	if err == nil {
		defer l.release()
		err = awaitDurable(ctx, l.last)
	}
	for i, p := range partitions {
		errs[i] = err
		if err == nil {
			errs[i] = l.state.Verify(who, p)
		}
	}
	return errs
}

// Ended is the result of End.
type Ended struct {
	// Next is the producer id and epoch of the next transaction.
	Next txn.Producer
	// Recorded reports whether End durably appended the decision to commit or abort to __transaction_state. It is false
	// for a retried request, which appends nothing.
	Recorded bool
}

// End handles EndTxn. It returns when the decision to commit or abort is durable. The markers are written in the
// background, and may share that commit.
func (c *Coordinator) End(ctx context.Context, id string, who txn.Producer, version int16, commit bool) (Ended, error) {
	switch {
	case id == "":
		return Ended{}, kerr.InvalidRequest
	case version >= txn.VersionBumps && c.opts.Level() == 0:
		return Ended{}, kerr.UnsupportedVersion
	}
	l, err := c.acquire(ctx, id)
	if err != nil {
		return Ended{}, err
	}
	next, err := l.state.End(who, version, commit, time.Now().UnixMilli(), c.opts.NewID)
	if err != nil || next == l.state {
		defer l.release()
		if err == nil && c.opts.InOrder {
			// The state is complete before its commit, whose wait a shutdown may have ended.
			l.last.Hurry()
			err = awaitDurable(ctx, l.last)
		}
		if err != nil {
			return Ended{}, err
		}
		return Ended{Next: txn.Producer{ID: next.ProducerID, Epoch: next.Epoch}}, nil
	}
	if commit && c.mayIncludeAborted(l.state) {
		l.release()
		c.log.Warn("rejected the commit of a transaction that was open at a failover of the database; its producer must abort it", "id", id)
		return Ended{}, kerr.TransactionAbortable
	}
	early := c.lookEarly(next)
	ticket, err := l.writeWithin(c.followWait(), next)
	if err != nil {
		l.release()
		return Ended{}, err
	}
	started := c.inBackground(func() {
		defer l.finish(early)
		if l.awaitOrder(c.ctx) == nil {
			_ = l.complete() // after a failure, Coordinator.watch retries in the background
		}
	})
	if !started {
		l.release()
	}
	nextProducer := txn.Producer{ID: next.ProducerID, Epoch: next.Epoch}
	if next.NextID >= 0 {
		nextProducer = txn.Producer{ID: next.NextID}
	}
	err = awaitDurable(ctx, ticket)
	return Ended{Next: nextProducer, Recorded: err == nil}, err
}

// mayIncludeAborted reports whether the producer may have aborted the ongoing transaction t in a commit that was lost.
// Before transaction version 2, its next transaction has the same epoch, so it would continue t and commit both.
func (c *Coordinator) mayIncludeAborted(t *txn.Txn) bool {
	return t.Version < txn.VersionBumps && time.UnixMilli(t.StartMillis).Before(c.opts.PossibleLoss)
}
