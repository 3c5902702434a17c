package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"ottla/internal/cluster/objects"
)

// This file contains the volume's requests to the store. All of them follow the retry rules of objects.Retry.

const (
	// logStart is where a listing of the log starts. It sorts before every position below 2^48, and after most names
	// that other programs would put in log/.
	logStart = logPrefix + "ffff"
	// missesMax limits the consecutive retries when the store lists a log object as the newest but a read does not find
	// it.
	missesMax = 10
)

// get is Store.Get with retries. If ctx has limitedReadsKey, it gives up an object that keeps failing (failing.go).
func get(ctx context.Context, store objects.Store, name string, off, n int64) ([]byte, error) {
	if ctx.Value(limitedReadsKey{}) == nil {
		return objects.Retrying(store).Get(ctx, name, off, n)
	}
	l := &limited{Store: store}
	data, err := objects.Retrying(l).Get(ctx, name, off, n)
	return data, l.result(err)
}

// list returns up to limit objects whose names start with prefix and sort after the given name.
func list(ctx context.Context, store objects.Store, prefix, after string, limit int) ([]objects.Object, error) {
	return objects.Retrying(store).List(ctx, prefix, after, limit)
}

// create creates an object, retrying until the outcome is known. It returns ErrLost if another broker has taken the
// name.
func create(ctx context.Context, store objects.Store, name string, data []byte) error {
	claimed, err := objects.Claim(ctx, store, name, data)
	if err == nil && !claimed {
		return ErrLost
	}
	return err
}

// lastPosition returns the last position of the log, or 0 if the log is empty. It skips objects of other programs.
func lastPosition(ctx context.Context, store objects.Store, number uint32) (uint64, error) {
	prefix := prefixOf(number)
	isLogObject := func(name string) bool { return logPosition(name) > 0 }
	names, err := objects.Find(ctx, store, prefix+logPrefix, prefix+logStart, 1, isLogObject)
	if err != nil || len(names) == 0 {
		return 0, err
	}
	return logPosition(names[0]), nil
}

// newest returns the position and header of the newest log object. The position is 0 if the log is empty.
func newest(ctx context.Context, store objects.Store, number uint32) (n uint64, h head, err error) {
	missing := uint64(0) // the position that misses counts for
	for misses := 0; ; misses++ {
		if n, err = lastPosition(ctx, store, number); err != nil || n == 0 {
			return 0, h, err
		}
		if n != missing {
			missing = n
			misses = 0
		}
		data, err := get(ctx, store, logNameOf(number, n), 0, -1)
		switch {
		case err == nil:
			h, _, err = decodeHead(data)
		case errors.Is(err, fs.ErrNotExist) && misses < missesMax:
			continue // the object was probably superseded and deleted after it was listed
		case errors.Is(err, fs.ErrNotExist):
			err = fmt.Errorf("%w: the object is listed but cannot be read", ErrCorrupt)
		}
		if err != nil {
			return n, h, withRemedy(fmt.Errorf("%s: %w", logNameOf(number, n), err))
		}
		return n, h, nil
	}
}
