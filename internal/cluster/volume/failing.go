package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
)

// While the whole store fails, requests are retried without a limit, because no caller could do better. But one object
// can also fail forever, for example in an archive class. The code in this file tells the two cases apart.

const (
	// failingMax is how long a request may fail before the store is tested with a read of another name.
	failingMax = 5 * time.Second
	// lastTryMax limits that test, and the attempt after it. The attempt gets another second for each lastTryBytes.
	lastTryMax   = 3 * time.Second
	lastTryBytes = 1 << 20
	// failedPause is how long reads of an object that was given up fail without a request.
	failedPause = 5 * time.Second
)

// failingError reports that requests for one object keep failing while the store responds to others. It does not wrap
// the store's error; see getRange.
type failingError struct {
	object, problem string
	at              time.Time
}

func (e *failingError) Error() string {
	return fmt.Sprintf("requests for the object %s keep failing: %s", e.object, e.problem)
}

// IsFailingObject reports whether err is the failure of requests for one object while the store responds to others.
func IsFailingObject(err error) bool {
	_, is := errors.AsType[*failingError](err)
	return is
}

// readError returns the error for the reader of a file.
func (e *failingError) readError() error { return fmt.Errorf("%w: %w", disk.ErrUnreadable, e) }

// limited is a store for the attempts at one Get or Create. It ends objects.Retry if they keep failing while the store
// works. It is not safe for concurrent use.
type limited struct {
	objects.Store
	started time.Time
	last    bool          // the store has responded, so the next attempt is the last
	failure *failingError // set when the request is given up
}

// Get implements objects.Store.
func (l *limited) Get(ctx context.Context, name string, off, n int64) (data []byte, err error) {
	size := n
	if n < 0 {
		size = partBytes
	}
	err = l.try(ctx, name, size, func(ctx context.Context) (err error) {
		data, err = l.Store.Get(ctx, name, off, n)
		return err
	})
	return data, err
}

// Create implements objects.Store.
func (l *limited) Create(ctx context.Context, name string, data []byte) error {
	return l.try(ctx, name, int64(len(data)), func(ctx context.Context) error {
		return l.Store.Create(ctx, name, data)
	})
}

// try makes one attempt. Once the attempts have failed for failingMax, it tests the store after each. If the store
// responds, the next failure gives the request up.
func (l *limited) try(ctx context.Context, name string, bytes int64, request func(context.Context) error) error {
	if l.started.IsZero() {
		l.started = time.Now()
	}
	attempt := ctx
	if l.last {
		var cancel context.CancelFunc
		attempt, cancel = context.WithTimeout(ctx, lastTryMax+time.Duration(bytes/lastTryBytes)*time.Second)
		defer cancel()
	}
	err := request(attempt)
	if isOutcome(err) || ctx.Err() != nil || errors.Is(err, objects.ErrGaveUp) { // No retry follows.
		return err
	}
	switch {
	case l.last: // This attempt started after the test, so it is not just the end of an outage.
		l.failure = &failingError{object: name, problem: err.Error(), at: time.Now()}
		return objects.ErrGaveUp
	case time.Since(l.started) >= failingMax:
		test, cancel := context.WithTimeout(ctx, lastTryMax)
		defer cancel()
		_, result := l.Store.Get(test, logNameOf(volumeOf(name), 0), 0, 0) // no log has this position
		l.last = isOutcome(result)
	}
	return err
}

// result returns the error of the request, given that of objects.Retry.
func (l *limited) result(err error) error {
	if l.failure != nil {
		return l.failure
	}
	return err
}

// isOutcome reports whether err is a definite response of the store, rather than a failure.
func isOutcome(err error) bool {
	return err == nil || errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist)
}

// limitedReadsKey marks a context in which get gives up an object that keeps failing.
type limitedReadsKey struct{}

// createForCheckpoint creates an object of a checkpoint. Unlike a commit, it may be given up with an unknown outcome,
// because nothing refers to the object yet, and the next checkpoint uses other names.
func (v *Volume) createForCheckpoint(name string, data []byte) error {
	l := &limited{Store: v.options.Store}
	return l.result(create(v.ctx, l, name, data))
}
