package disk

import (
	"context"
	"errors"
	"fmt"
)

// ErrDamaged reports that data is missing or corrupt in the backing store of an FS, after it was stored there durably.
// The caller must not truncate, replace or rebuild the file, because the operator may restore the data.
var ErrDamaged = errors.New("stored data is corrupt or missing")

// ErrUnreadable reports that the backing store of an FS keeps failing to return data, which may be intact. It matches
// ErrDamaged, because the caller must treat it in the same way.
var ErrUnreadable error = unreadableError{}

type unreadableError struct{}

func (unreadableError) Error() string { return "stored data cannot be read" }

func (unreadableError) Unwrap() error { return ErrDamaged }

// ContextReader is implemented by a File whose reads may wait for a backing store.
type ContextReader interface {
	// ReadAtContext is like ReadAt, but stops waiting when ctx is done.
	ReadAtContext(ctx context.Context, p []byte, off int64) (int, error)
}

// ReadAt calls f.ReadAtContext if f is a ContextReader, and f.ReadAt otherwise.
func ReadAt(ctx context.Context, f File, p []byte, off int64) (int, error) {
	if r, can := f.(ContextReader); can {
		return r.ReadAtContext(ctx, p, off)
	}
	return f.ReadAt(p, off)
}

// DamageLocator is implemented by an FS with a backing store, such as an object store, to identify where corrupt bytes
// are stored.
type DamageLocator interface {
	// LocateDamage describes for the operator where the bytes [from, to) of a file are stored. The FS drops its cached
	// copy of these bytes, so that the next read sees a repair.
	LocateDamage(name string, from, to int64) string
}

// Damaged returns the error for the bytes [from, to) of a file, which have failed validation. It wraps ErrDamaged but
// not cause, because callers react to format errors by truncating or rebuilding the file.
func Damaged(fs FS, name string, from, to int64, cause error) error {
	return fmt.Errorf("%w: %s from byte %d, in %s: %s", ErrDamaged, name, from, LocateDamage(fs, name, from, to),
		cause.Error())
}

// LocateDamage calls fs.LocateDamage if fs is a DamageLocator. Otherwise it returns a phrase that refers to the local
// file.
func LocateDamage(fs FS, name string, from, to int64) string {
	if l, can := fs.(DamageLocator); can {
		return l.LocateDamage(name, from, to)
	}
	return "the local file"
}
