package sharestate

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"ottla/internal/base/backoff"
	"ottla/internal/coordination/share"
	"ottla/internal/protocol/batch"
)

// This file writes dead letters (KIP-1191). A record is first stored as waiting, then its dead letter becomes durable,
// and only then is the record finished. So a crash at any point can repeat a dead letter, but cannot lose one, and no
// record that has a dead letter is delivered again. Each of these steps is local to one volume.
//
// A transaction across both volumes would only prevent duplicates, which the headers identify. Kafka drops a dead
// letter that it cannot write, but then a mistyped setting loses every failed record. Here the record keeps waiting in
// its window, so a dead-letter topic that cannot be written eventually stops its queues. The response to a rejection
// does not wait for the dead letter, because that would stall the members.

// DeadLetters provides access to the dead-letter topics, in whichever volume they are.
type DeadLetters interface {
	// Target returns the destination for a group's records of the partition with the given index. It may create the
	// topic. found is false if the group certainly has no dead-letter topic.
	Target(ctx context.Context, group string, index int32) (t Target, found bool, err error)
	// Append returns nil when the batch is durable. An error that wraps batch.ErrTooLarge means that the topic has
	// rejected the batch for its size. After any other, the batch may have been stored.
	Append(ctx context.Context, t *Target, data []byte) error
}

// Target is a partition of a dead-letter topic.
type Target struct {
	Topic     [16]byte
	Partition int32
	BytesMax  int  // the topic's max.message.bytes
	Copies    bool // the group's errors.deadletterqueue.copy.record.enable
}

const (
	// Share partitions whose last attempt has failed have separate workers, so they do not delay the others.
	letterWorkersMax = 32
	retryWorkersMax  = 8
	// lettersMax limits the number of dead letters in one attempt.
	lettersMax = 4096
	// largeLettersMax limits the concurrent attempts that exceed letterBatchBytes.
	largeLettersMax = 2
	// letterStepTimeout limits each wait of an attempt. An append gets another second for each letterBytesPerSecond.
	letterStepTimeout    = 15 * time.Second
	letterBytesPerSecond = 1 << 20
	// The pause after a failed attempt doubles from letterRetryMin to letterRetryMax.
	letterRetryMin = 100 * time.Millisecond
	letterRetryMax = 2 * time.Second
	// letterWarnAfter is how long attempts must have failed before each warning. It exceeds the time of a takeover.
	letterWarnAfter = time.Minute
	// letterStopMax is how long Close waits for running attempts, whose dead letters would otherwise repeat.
	letterStopMax = time.Second
	// causeRunesMax limits the error that a blocked queue keeps. It has space for the longest name of a topic.
	causeRunesMax = 500
)

// errLettersWait postpones a reset or deletion, which would forget the waiting records. The coordinator
// rejects such a change before it records it, so this covers only a record that has started to wait since.
var errLettersWait = fmt.Errorf("%w: records are waiting for the group's dead-letter topic", ErrUnavailable)

// poster runs the attempts of the queues that have waiting records.
type poster struct {
	large     chan struct{} // a semaphore for largeLettersMax
	unpacking sync.Mutex    // held while a batch is decompressed in memory
	running   sync.WaitGroup

	mu             sync.Mutex // may be acquired while a shard's lock is held
	first, retries lane
	closed         bool
	unloaded       map[[16]byte]bool // the topics for the next sweep; nil while no sweep runs
}

// lane holds the queues whose attempt has not started yet. Each queue is in at most one.
type lane struct {
	due     []*Queue
	workers int
}

// letterFailure describes the consecutive failed attempts of a queue.
type letterFailure struct {
	pauses          backoff.Pauses
	retryAt, warnAt time.Time
	cause           string // of the last attempt; empty if the queue has been unloaded since
}

// add schedules one attempt, unless the poster is closed.
func (p *poster) add(q *Queue, isRetry bool) (added bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	l := &p.first
	limit := letterWorkersMax
	if isRetry {
		l = &p.retries
		limit = retryWorkersMax
	}
	l.due = append(l.due, q)
	if l.workers < limit {
		l.workers++
		p.running.Go(func() { p.work(l) })
	}
	return true
}

// work makes the attempts of a lane, until that is empty or the poster is closed.
func (p *poster) work(l *lane) {
	for q := p.next(l); q != nil; q = p.next(l) {
		written, err := q.writeLetters()
		stored := q.endAttempt(written, err)
		q.manager.awaitUnloadable(stored)
	}
}

// next returns nil if the worker must exit.
func (p *poster) next(l *lane) (q *Queue) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(l.due) == 0 {
		l.due = nil
		l.workers--
		return nil
	}
	q = l.due[0]
	l.due[0] = nil
	l.due = l.due[1:]
	return q
}

// close waits for the running attempts. After letterStopMax, it ends them with cancel.
func (p *poster) close(cancel func()) {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	defer time.AfterFunc(letterStopMax, cancel).Stop()
	p.running.Wait()
}

// postLocked starts or schedules an attempt for a queue that has waiting records.
func (q *Queue) postLocked() {
	if q.posting || q.manager.ctx.Err() != nil {
		return // An attempt is in progress, or the manager is closing.
	}
	l := &q.manager.poster.first
	if q.failure != nil {
		l = &q.manager.poster.retries
	}
	switch {
	case q.failure != nil && time.Now().Before(q.failure.retryAt):
		q.scheduleLocked(q.failure.retryAt)
	case q.manager.isCrowded(l):
		q.scheduleLocked(time.Now().Add(letterRetryMin))
	default:
		q.posting = q.manager.poster.add(q, q.failure != nil)
	}
}

// writeLetters makes one attempt. It returns the records that can be finished.
func (q *Queue) writeLetters() ([]share.Letter, error) {
	ctx, cancel := context.WithTimeout(q.manager.ctx, letterStepTimeout)
	defer cancel()
	letters, err := q.durableLetters(ctx)
	if err != nil {
		return nil, err
	}
	target, found, err := q.manager.opts.DeadLetters.Target(ctx, q.group, q.partition.Index())
	if err != nil {
		return nil, err
	}
	if !found {
		q.reportDropped(letters)
		return letters, nil
	}
	return q.sendLetters(target, letters)
}

// sendLetters appends one batch, and returns the leading letters that are in it. If the topic rejects the batch for its
// size, it tries half as many letters, and finally one without a copy of its record.
func (q *Queue) sendLetters(target Target, letters []share.Letter) ([]share.Letter, error) {
	for omits := false; ; {
		d := &draft{queue: q, copies: target.Copies && !omits, bytesMax: min(target.BytesMax, LetterBytesMax)}
		if omits {
			d.bare = []bareLetter{{offset: letters[0].Offset, reason: reasonTooLarge}}
		}
		err := d.send(&target, letters)
		// The topic can reject a batch that is within max.message.bytes, for example after it has compressed it.
		switch tooLarge := errors.Is(err, batch.ErrTooLarge); {
		case err == nil:
			return letters[:len(d.records)], nil
		case tooLarge && len(d.records) > 1:
			letters = letters[:len(d.records)/2]
		case tooLarge && d.copies:
			letters = letters[:1]
			omits = true
		default:
			return nil, err
		}
	}
}

// durableLetters returns waiting records when a crash can no longer make them available again.
func (q *Queue) durableLetters(ctx context.Context) ([]share.Letter, error) {
	q.shard.Lock()
	if err := q.checkLocked(); err != nil {
		q.shard.Unlock()
		return nil, err
	}
	letters := q.state.Letters(lettersMax)
	stored, err := q.saveLocked()
	q.shard.Unlock()
	if err != nil {
		return nil, err
	}
	return letters, stored.Wait(ctx)
}

// endAttempt applies the result of writeLetters. The state is still the same one, because it has waiting records.
func (q *Queue) endAttempt(written []share.Letter, err error) (stored Receipt) {
	q.shard.Lock()
	defer q.shard.Unlock()
	q.posting = false
	if q.checkLocked() != nil {
		return Receipt{}
	}
	var out share.Outcome
	if err != nil {
		q.failLocked(err)
	} else {
		q.failure = nil
		q.state.FinishLetters(written, &out)
	}
	stored, _ = q.applyLocked(&out) // If this is lost, the dead letters repeat.
	return stored
}

func (q *Queue) failLocked(err error) {
	now := time.Now()
	if q.failure == nil {
		q.failure = &letterFailure{
			pauses: backoff.Doubling(letterRetryMin, letterRetryMax),
			warnAt: now.Add(letterWarnAfter),
		}
	}
	f := q.failure
	f.cause = fmt.Sprintf("%.*s", causeRunesMax, err)
	f.retryAt = now.Add(f.pauses.Next())
	if !now.Before(f.warnAt) {
		f.warnAt = now.Add(letterWarnAfter)
		q.manager.opts.Logger.Warn("failed to write dead letters; their records hold back the share group, and the write will be retried",
			"group", q.group, "topic", q.partition.Topic(), "partition", q.partition.Index(),
			"records", q.state.Waiting(), "error", err)
	}
}

// reportDropped logs each run of consecutive offsets.
func (q *Queue) reportDropped(letters []share.Letter) {
	for len(letters) > 0 {
		n := 1
		for n < len(letters) && letters[n].Offset == letters[0].Offset+int64(n) {
			n++
		}
		q.manager.opts.Logger.Warn("a waiting record gets no dead letter, because its share group no longer has a dead-letter topic",
			"group", q.group, "topic", q.partition.Topic(), "partition", q.partition.Index(),
			"offset", letters[0].Offset, "records", n)
		letters = letters[n:]
	}
}
