package objects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// partialDelete is the error of a Delete that may have removed some objects. Retrying continues with the others, since
// a thousand deletions in a busy store rarely all succeed.
type partialDelete struct {
	error
	// left holds positions in the list of names, because a wrapper of the store may have added a prefix to each name.
	left     []int
	advanced bool // whether any object is known to be gone
}

func (e *partialDelete) Unwrap() error { return e.error }

// remaining returns those names of the request that may still exist.
func (e *partialDelete) remaining(names []string) (left []string) {
	for _, i := range e.left {
		left = append(left, names[i])
	}
	return left
}

// hasAdvanced reports whether err is that of a Delete that has removed some of its objects.
func hasAdvanced(err error) bool {
	partial, ok := errors.AsType[*partialDelete](err)
	return ok && partial.advanced
}

// DeleteAll deletes any number of objects, with retries, for as long as that takes. It gives up the rest of a page once
// attempts have failed for the duration idle without deleting anything. It then continues with the next page, so that
// an undeletable object does not keep the others, and returns the first such error at the end.
func DeleteAll(ctx context.Context, s Store, names []string, idle time.Duration) (err error) {
	if r, ok := s.(retrying); ok {
		s = r.store
	}
	for page := range slices.Chunk(names, pageMax) {
		pageErr := deletePage(ctx, s, page, idle)
		err = cmp.Or(err, pageErr)
	}
	return err
}

// deletePage retries the deletion of up to pageMax objects. Progress restarts the pauses, the store's Patience, and the
// limit idle, which 0 disables. No attempt is interrupted, because the layers below end one that stalls.
func deletePage(ctx context.Context, s Store, page []string, idle time.Duration) error {
	for len(page) > 0 {
		began := time.Now()
		err := Retry(ctx, func() error {
			err := s.Delete(ctx, page)
			switch partial, ok := errors.AsType[*partialDelete](err); {
			case err == nil:
				page = nil
				return nil
			case errors.Is(err, ErrGaveUp): // This may be the error of another call, with positions in its names.
				return err
			case ok:
				page = partial.remaining(page)
				if partial.advanced {
					return nil
				}
			}
			if idle > 0 && time.Since(began) >= idle {
				return fmt.Errorf("%w (%w after %s without progress)", err, ErrGaveUp, idle)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
