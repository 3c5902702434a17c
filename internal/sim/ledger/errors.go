package ledger

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/world"
)

// This file judges the errors that end an application.

// topicError is the failure of a request that names a topic.
type topicError struct {
	error
	topic    string
	firstUse time.Time // when the client first named the topic
}

func (e topicError) Unwrap() error { return e.error }

// topicIn returns the first topic that a request of a producer or a consumer names, or "".
func topicIn(to world.Route, req kmsg.Request) string {
	switch req := req.(type) {
	case *kmsg.AddPartitionsToTxnRequest:
		return req.Topics[0].Topic
	case *kmsg.TxnOffsetCommitRequest:
		return req.Topics[0].Topic
	case *kmsg.OffsetCommitRequest:
		return req.Topics[0].Topic
	}
	if to == world.ToLeader(to.Name, to.Number) {
		return to.Name
	}
	return ""
}

// use enters that the client is about to name a topic. It returns the function that marks an error of that request.
func (k *Client) use(topic string) func(error) error {
	if k.firstUses[topic].IsZero() {
		k.firstUses[topic] = k.L.Now()
	}
	return func(err error) error { return topicError{error: err, topic: topic, firstUse: k.firstUses[topic]} }
}

// successorErrors are the final errors of a producer whose state has gone with a topic, and that writes to its
// successor: that has neither its sequence numbers, nor its transaction.
var successorErrors = []error{
	kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.InvalidTxnState, kerr.TransactionAbortable,
}

// forgottenErrors are the other final errors of a client that the brokers have forgotten, or know in an older state.
var forgottenErrors = []error{
	kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping, kerr.TransactionalIDNotFound,
	kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.FencedMemberEpoch, kerr.StaleMemberEpoch, kerr.GroupIDNotFound,
}

func isOneOf(err error, codes []error) bool {
	return slices.ContainsFunc(codes, func(code error) bool { return errors.Is(err, code) })
}

var excuseFault = NewExcuse("a request gets a retriable error during a fault",
	"The application has less patience than the fault lasts. The request must succeed at the next rest.")

var excuseDisruption = NewExcuse("a running client fails after a loss, a switch or a long pause",
	"Its producer id, its sequence numbers, its transaction or its membership may be gone, so it must start again: docs/reference/postgres.md#after-a-loss. The error must report that, or be retriable.")

var excuseDeletedTopic = NewExcuse("a request fails because its topic was deleted",
	"The topic is missing, or its successor lacks the producer's state. The client has used the deleted topic.")

// JudgeError returns the error of a client that has run since the given time, or nil if it is excused. faulty means
// that a fault has outlasted the client's patience. Nothing excuses a Violation.
func (l *Ledger) JudgeError(err error, since time.Time, faulty bool) error {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	switch {
	case err == nil || errors.As(err, new(Violation)):
		return err
	case faulty && world.MayRetry(err):
		excuseFault.Use()
	case l.isCausedByDeletion(err, since):
		excuseDeletedTopic.Use()
	case l.Disrupted.After(since) && isCausedByLostState(err):
		excuseDisruption.Use()
	default:
		return err
	}
	return nil
}

// isCausedByLostState reports whether an error fits brokers that were away, or have lost the client's state.
func isCausedByLostState(err error) bool {
	return world.MayRetry(err) || isOneOf(err, successorErrors) || isOneOf(err, forgottenErrors)
}

// isCausedByDeletion reports whether the deletion of a topic can have caused an error. That of records causes none.
func (l *Ledger) isCausedByDeletion(err error, since time.Time) bool {
	failed, named := errors.AsType[topicError](err)
	if !named || !(isOneOf(err, successorErrors) || world.MayRetry(err)) {
		return false
	}
	return slices.ContainsFunc(l.deletions[failed.topic], func(x *Removal) bool {
		usedBefore := x.closed.IsZero() || failed.firstUse.Before(x.closed)
		return x.MayTakeEffect() && x.isSince(since) && usedBefore
	})
}

// isSince reports whether the request was sent or acknowledged after the given time.
func (x *Removal) isSince(t time.Time) bool {
	return x.Sent.After(t) || (x.Fate == FateCommitted && x.ended.After(t))
}

// LastDeletionOf returns when the latest acknowledged deletion of a topic was sent, or zero.
func (l *Ledger) LastDeletionOf(name string) (sent time.Time) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, x := range l.deletions[name] {
		if x.Fate == FateCommitted {
			sent = x.Sent
		}
	}
	return sent
}

// Disrupt notes an event after which any running producer may get a final error.
func (l *Ledger) Disrupt() {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.Disrupted = l.Now()
}

// WasDisrupted reports whether there has been such an event.
func (l *Ledger) WasDisrupted() bool { return l.IsDisruptedSince(time.Time{}) }

// IsDisruptedSince reports whether there has been such an event after the given time.
func (l *Ledger) IsDisruptedSince(t time.Time) bool { return l.IsTopicDisruptedSince(nil, t) }

// IsTopicDisruptedSince is like IsDisruptedSince, and includes the requests to delete t, which may be nil.
func (l *Ledger) IsTopicDisruptedSince(t *Topic, since time.Time) bool {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	deleted := t != nil && slices.ContainsFunc(l.deletions[t.Name], func(x *Removal) bool { return x.isSince(since) })
	return deleted || l.Disrupted.After(since)
}
