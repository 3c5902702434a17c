package objects

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
)

// ErrGaveUp reports that a request is no longer retried, because the store's Patience has run out. The state of the
// object is unknown.
var ErrGaveUp = errors.New("gave up")

const (
	// The pause before a retry starts at pauseMin and doubles up to pauseMax.
	pauseMin = 10 * time.Millisecond
	pauseMax = time.Second
	// triesMin is the minimum number of attempts for a request, regardless of Patience.
	triesMin = 3
	// pageMax is how many objects one request lists or deletes. It is the limit of S3.
	pageMax = 1000
)

// Patience is how long one request is retried after its first failure. The zero value means forever.
type Patience struct {
	// Refusal is the limit for errors that last until an operator acts, such as denied access. They are still retried,
	// so that replaced credentials can be reloaded.
	Refusal time.Duration
	// Failure applies to all other errors.
	Failure time.Duration
}

// Retry implements the retry policy of all store requests. It calls do until do succeeds or returns fs.ErrExist or
// fs.ErrNotExist, or until ctx is done. If the errors come from an Observer with a Patience, Retry also stops when that
// has run out, and returns ErrGaveUp.
func Retry(ctx context.Context, do func() error) error {
	var first time.Time
	var last error
	pauses := backoff.Doubling(pauseMin, pauseMax)
	for tries := 1; ; tries++ {
		err := do()
		if isResult(err) || errors.Is(err, ErrGaveUp) {
			return err
		}
		if tries == 1 {
			first = failingSince(err)
		}
		if last == nil || ctx.Err() == nil { // the error of a cancelled attempt would hide the real cause
			last = err
		}
		if f, ok := errors.AsType[*failure](err); ok && tries >= triesMin && ctx.Err() == nil {
			if err := f.observer.giveUp(f, tries, time.Since(first)); err != nil {
				return err
			}
		}
		if !timing.Sleep(ctx, withJitter(pauses.Next())) {
			if errors.Is(last, context.Cause(ctx)) {
				return last
			}
			return fmt.Errorf("%w: %w", context.Cause(ctx), last)
		}
	}
}

// withJitter shortens a pause by up to a quarter, so that requests that failed together are not retried together.
func withJitter(pause time.Duration) time.Duration { return pause - rand.N(pause/4) }

// isResult reports whether err is a definite outcome of a request (nil, fs.ErrExist or fs.ErrNotExist) rather than a
// failure.
func isResult(err error) bool {
	return err == nil || errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist)
}

// isRefusal reports whether err lasts until an operator acts.
func isRefusal(err error) bool {
	return errors.Is(err, ErrRefused) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// Retrying returns a store that applies Retry to each request. Long lists and deletions are retried page by page.
//
// Its Create can return fs.ErrExist for an object that an earlier attempt created. Use Claim to distinguish that case.
func Retrying(s Store) Store {
	if r, ok := s.(retrying); ok {
		return r
	}
	return retrying{s}
}

type retrying struct{ store Store }

func (r retrying) Create(ctx context.Context, name string, data []byte) error {
	return Retry(ctx, func() error { return r.store.Create(ctx, name, data) })
}

func (r retrying) Put(ctx context.Context, name string, data []byte) error {
	return Retry(ctx, func() error { return r.store.Put(ctx, name, data) })
}

func (r retrying) Get(ctx context.Context, name string, off, n int64) (data []byte, err error) {
	err = Retry(ctx, func() error {
		data, err = r.store.Get(ctx, name, off, n)
		return err
	})
	return data, err
}

func (r retrying) List(ctx context.Context, prefix, after string, limit int) (all []Object, err error) {
	for len(all) < limit {
		var page []Object
		want := limit - len(all)
		if !isDir(r.store) { // A Dir reads the whole directory for each page, so paging would take quadratic time.
			want = min(want, pageMax)
		}
		err := Retry(ctx, func() (err error) {
			page, err = r.store.List(ctx, prefix, after, want)
			return err
		})
		if err != nil {
			return nil, err
		}
		all = append(all, page...)
		if len(page) < want {
			break
		}
		if page[want-1].Name == after { // the listing does not advance, so paging would never finish
			return nil, fmt.Errorf("%w: a listing that should start after %q includes that object", ErrUnfit, after)
		}
		after = page[want-1].Name
	}
	return all, nil
}

func (r retrying) Delete(ctx context.Context, names []string) error {
	for page := range slices.Chunk(names, pageMax) {
		if err := deletePage(ctx, r.store, page, 0); err != nil {
			return err
		}
	}
	return nil
}

// Find returns the first limit names that start with prefix, sort after the given name, and satisfy match. It skips any
// number of other objects. Requests are retried.
func Find(
	ctx context.Context, s Store, prefix, after string, limit int, match func(name string) bool,
) ([]string, error) {
	var names []string
	// The first page usually suffices. If other objects are in the way, there may be many.
	for want := limit; ; want = pageMax {
		page, err := Retrying(s).List(ctx, prefix, after, want)
		if err != nil {
			return nil, err
		}
		for _, o := range page {
			after = o.Name
			if len(names) < limit && match(o.Name) {
				names = append(names, o.Name)
			}
		}
		if len(names) == limit || len(page) < want {
			return names, nil
		}
	}
}

// Claim creates an object, and reports whether the object with that name now contains data. It retries until the
// outcome is known. If the name is taken, it compares the content, because an earlier attempt may have created the
// object.
func Claim(ctx context.Context, s Store, name string, data []byte) (claimed bool, err error) {
	err = Retry(ctx, func() error {
		err := s.Create(ctx, name, data)
		claimed = err == nil
		if !errors.Is(err, fs.ErrExist) {
			return asFailure(err)
		}
		stored, err := s.Get(ctx, name, 0, -1)
		if errors.Is(err, fs.ErrNotExist) {
			// The outcome is still unknown, so retry.
			return fmt.Errorf("%s already existed, but was deleted before it could be read", name)
		}
		claimed = err == nil && bytes.Equal(stored, data)
		return err
	})
	return claimed, err
}
