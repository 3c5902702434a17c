package objects

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/timing"
)

// writeGrace is how long a write to a Scratch continues after it is cancelled. An abandoned request could otherwise
// create its object after the cleanup.
const writeGrace = 3 * time.Second

// Scratch is an empty Store within another, for tests of a store that is in use. Its objects are below a random prefix
// in check/, which all readers of a store ignore.
type Scratch struct {
	// Prefix is the start of the objects' names in the other store. It ends with a slash.
	Prefix string

	store Store
	mu    struct {
		sync.Mutex
		written map[string]bool // the names that may exist, without Prefix
	}
}

// NewScratch returns a Scratch in s. Call Remove afterwards.
func NewScratch(s Store) *Scratch {
	c := &Scratch{Prefix: newCheckName() + "/", store: s}
	c.mu.written = map[string]bool{}
	return c
}

// Unwrap returns the store that holds the objects.
func (c *Scratch) Unwrap() Store { return c.store }

// expiry implements expiring.
func (c *Scratch) expiry() string { return expiryOf(c.store) }

// Create implements Store.
func (c *Scratch) Create(ctx context.Context, name string, data []byte) error {
	return c.write(ctx, name, data, c.store.Create)
}

// Put implements Store.
func (c *Scratch) Put(ctx context.Context, name string, data []byte) error {
	return c.write(ctx, name, data, c.store.Put)
}

// write calls do, for up to writeGrace after ctx is done, and records the name for Remove.
func (c *Scratch) write(
	ctx context.Context, name string, data []byte, do func(context.Context, string, []byte) error,
) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stopGrace := context.AfterFunc(ctx, func() {
		if timing.Sleep(longer, writeGrace) {
			cancel()
		}
	})
	defer stopGrace()
	err := do(longer, c.Prefix+name, data)
	if !isRefusal(err) { // After any other failure, the object may exist.
		c.mu.Lock()
		defer c.mu.Unlock()
		c.mu.written[name] = true
	}
	return err
}

// Get implements Store.
func (c *Scratch) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	return c.store.Get(ctx, c.Prefix+name, off, n)
}

// List implements Store.
func (c *Scratch) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	if after != "" {
		after = c.Prefix + after
	}
	list, err := c.store.List(ctx, c.Prefix+prefix, after, limit)
	for i := range list {
		var within bool
		list[i].Name, within = strings.CutPrefix(list[i].Name, c.Prefix)
		if !within {
			return nil, broken("a listing returns objects without the requested prefix")
		}
	}
	return list, err
}

// Delete implements Store.
func (c *Scratch) Delete(ctx context.Context, names []string) error {
	var full []string
	for _, name := range names {
		full = append(full, c.Prefix+name)
	}
	return c.store.Delete(ctx, full)
}

// Remove deletes all objects that were written, with retries. On failure, it returns the full names of those that may
// remain. It deletes only names that it has written, because the store's listings may be wrong.
func (c *Scratch) Remove(ctx context.Context) (left []string, err error) {
	c.mu.Lock()
	names := slices.Sorted(maps.Keys(c.mu.written))
	c.mu.Unlock()
	if len(names) == 0 {
		return nil, nil
	}
	err = Retrying(c).Delete(ctx, names)
	// The listing narrows a failure down, and exposes a store that only pretends to delete.
	list, listErr := c.List(ctx, "", "", pageMax)
	if listErr == nil && (err == nil || len(list) > 0) {
		names = names[:0]
		for _, o := range list {
			names = append(names, o.Name)
		}
		if err == nil && len(names) > 0 {
			err = errors.New("the store still lists objects that it has reported as deleted")
		}
	}
	if err == nil {
		return nil, c.removeDirectories()
	}
	for _, name := range names {
		left = append(left, c.Prefix+name)
	}
	return left, err
}

// removeDirectories removes the empty directories that deleted objects leave in a Dir.
func (c *Scratch) removeDirectories() error {
	d, ok := innermost(c).(*Dir)
	if !ok {
		return nil
	}
	if err := d.fs.RemoveAll(d.file(c.Prefix)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
