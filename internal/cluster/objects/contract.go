package objects

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"

	"ottla/internal/base/fanout"
)

// contractRacers is how many concurrent requests Contract sends to create one object.
const contractRacers = 16

// Contract tests each promise of the Store interface on an empty store, and leaves its objects there. It returns
// ErrUnfit for a broken promise, and any other error for a failed request. It does not retry, but s may.
func Contract(ctx context.Context, s Store) error {
	c := &contract{store: s}
	for _, step := range []func(context.Context) error{c.empty, c.race, c.ranges, c.replace, c.listing, c.deletion} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if !c.confirmed.Load() {
		return broken("each request to create an object reports that its name is taken")
	}
	return nil
}

// contract is the state of one call of Contract. Each step relies on the objects that the earlier ones have left.
type contract struct {
	store     Store
	confirmed atomic.Bool // a create has returned nil
}

func broken(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrUnfit, fmt.Sprintf(format, args...))
}

// create reports whether this request created the object. A repeated request may find its own object, so the content
// decides.
func (c *contract) create(ctx context.Context, name string, data []byte) (bool, error) {
	err := c.store.Create(ctx, name, data)
	if err == nil {
		c.confirmed.Store(true)
	}
	if !errors.Is(err, fs.ErrExist) {
		return err == nil, err
	}
	stored, err := c.store.Get(ctx, name, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return false, broken("the name %s is reported as taken, but a read finds no object", name)
	}
	return bytes.Equal(stored, data), err
}

func (c *contract) createNew(ctx context.Context, name string, data []byte) error {
	created, err := c.create(ctx, name, data)
	if err == nil && !created {
		return broken("the free name %s is reported as taken", name)
	}
	return err
}

func (c *contract) wantBytes(ctx context.Context, name string, off, n int64, want []byte) error {
	got, err := c.store.Get(ctx, name, off, n)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return broken("a read does not find %s, which was just written", name)
	case err == nil && !bytes.Equal(got, want):
		return broken("a read of %s (offset %d, length %d) returns %d bytes that are not the expected %d", name, off, n, len(got), len(want))
	}
	return err
}

func (c *contract) wantMissing(ctx context.Context, name string) error {
	switch _, err := c.store.Get(ctx, name, 0, -1); {
	case err == nil:
		return broken("a read returns %s, which does not exist", name)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return nil
}

func (c *contract) wantNames(ctx context.Context, prefix, after string, limit int, want ...string) error {
	list, err := c.store.List(ctx, prefix, after, limit)
	var got []string
	for _, o := range list {
		got = append(got, o.Name)
	}
	if err == nil && !slices.Equal(got, want) {
		return broken("a listing of up to %d objects with the prefix %q after %q returns %q instead of %q", limit, prefix, after, got, want)
	}
	return err
}

func (c *contract) empty(ctx context.Context) error {
	readErr := c.wantMissing(ctx, "log/1")
	listErr := c.wantNames(ctx, "log/", "", 10)
	return cmp.Or(readErr, listErr)
}

func (c *contract) race(ctx context.Context) error {
	content := func(i int) []byte { return fmt.Appendf(nil, "by %2d", i) }
	var winners, winner atomic.Int32
	errs := fanout.All(contractRacers, contractRacers, func(i int) error {
		created, err := c.create(ctx, "log/1", content(i))
		if created {
			winners.Add(1)
			winner.Store(int32(i))
		}
		return err
	})
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	if n := winners.Load(); n != 1 {
		return broken("%d of %d concurrent requests succeeded in creating the same object", n, contractRacers)
	}
	return c.wantBytes(ctx, "log/1", 0, -1, content(int(winner.Load())))
}

// ranges reads parts of an object with all byte values, and of an empty one.
func (c *contract) ranges(ctx context.Context) error {
	const size = 70_000
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(i + i>>8)
	}
	filledErr := c.createNew(ctx, "data/1/1", data)
	emptyErr := c.createNew(ctx, "log/3", nil)
	if err := cmp.Or(filledErr, emptyErr); err != nil {
		return err
	}
	// The last spans reach past the end of the object, or start there.
	spans := []struct{ off, n int64 }{
		{0, -1}, {0, 0}, {0, 1}, {1, 3}, {7, 1}, {7, -1}, {size - 1, 100}, {size, 1}, {size, -1}, {size + 7, 1},
	}
	return fanout.UntilError(len(spans), len(spans), func(i int) error {
		off := spans[i].off
		n := spans[i].n
		want := data[min(off, size):]
		if n >= 0 {
			want = want[:min(n, int64(len(want)))]
		}
		filledErr := c.wantBytes(ctx, "data/1/1", off, n, want)
		emptyErr := c.wantBytes(ctx, "log/3", off, n, nil)
		return cmp.Or(filledErr, emptyErr)
	})
}

func (c *contract) replace(ctx context.Context) error {
	for _, data := range [][]byte{[]byte("old"), []byte("newer")} {
		if err := c.store.Put(ctx, "b/7", data); err != nil {
			return err
		}
		if err := c.wantBytes(ctx, "b/7", 0, -1, data); err != nil {
			return err
		}
	}
	list, err := c.store.List(ctx, "b/", "", 10)
	if err == nil && (len(list) != 1 || list[0].Size != int64(len("newer")) || list[0].Modified.IsZero()) {
		return broken("a listing does not show a replaced object once, with its new size and its time")
	}
	return err
}

func (c *contract) listing(ctx context.Context) error {
	for _, name := range []string{"log/20", "log/2", "logs"} {
		if err := c.createNew(ctx, name, nil); err != nil {
			return err
		}
	}
	return runAll(
		func() error { return c.wantNames(ctx, "log/", "", 2, "log/1", "log/2") },
		func() error { return c.wantNames(ctx, "log/", "log/2", 2, "log/20", "log/3") },
		func() error { return c.wantNames(ctx, "log/", "log/3", 2) },
		func() error { return c.wantNames(ctx, "log/", "log/10", 1, "log/2") }, // after a name that no object has
		func() error { return c.wantNames(ctx, "log/2", "", 10, "log/2", "log/20") },
		func() error { return c.wantNames(ctx, "", "b/7", 2, "data/1/1", "log/1") },
	)
}

func (c *contract) deletion(ctx context.Context) error {
	if err := c.store.Delete(ctx, []string{"log/1", "log/1", "nothing", "data/1/1"}); err != nil {
		return err
	}
	readErr := c.wantMissing(ctx, "log/1")
	listErr := c.wantNames(ctx, "", "", 10, "b/7", "log/2", "log/20", "log/3", "logs")
	if err := cmp.Or(readErr, listErr); err != nil {
		return err
	}
	return c.createNew(ctx, "log/1", nil)
}
