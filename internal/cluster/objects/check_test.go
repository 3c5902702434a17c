package objects

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// stubStore is an in-memory store whose methods can be overridden individually.
type stubStore struct {
	*Mem
	create func(ctx context.Context, m *Mem, name string, data []byte) error
	get    func(m *Mem, name string) ([]byte, error)
	list   func(m *Mem, prefix, after string, limit int) ([]Object, error)
	put    func(m *Mem, name string, data []byte) error
	delete func() error
}

func (o stubStore) Create(ctx context.Context, name string, data []byte) error {
	if o.create == nil {
		return o.Mem.Create(ctx, name, data)
	}
	return o.create(ctx, o.Mem, name, data)
}

func (o stubStore) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if o.get == nil {
		return o.Mem.Get(ctx, name, off, n)
	}
	return o.get(o.Mem, name)
}

func (o stubStore) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	if o.list == nil {
		return o.Mem.List(ctx, prefix, after, limit)
	}
	return o.list(o.Mem, prefix, after, limit)
}

func (o stubStore) Put(ctx context.Context, name string, data []byte) error {
	if o.put == nil {
		return o.Mem.Put(ctx, name, data)
	}
	return o.put(o.Mem, name, data)
}

func (o stubStore) Delete(ctx context.Context, names []string) error {
	if o.delete == nil {
		return o.Mem.Delete(ctx, names)
	}
	return o.delete()
}

// oncePerSecond is a store that rejects a second write of a name within a second.
func oncePerSecond() stubStore {
	var mu sync.Mutex
	write := func(m *Mem, name string, do func() error) error {
		mu.Lock()
		defer mu.Unlock()
		if there, _ := m.List(context.Background(), name, "", 1); len(there) > 0 && time.Since(there[0].Modified) < time.Second {
			return errBusy
		}
		return do()
	}
	return stubStore{
		create: func(_ context.Context, m *Mem, name string, data []byte) error {
			return write(m, name, func() error { return m.create(name, data) })
		},
		put: func(m *Mem, name string, data []byte) error {
			return write(m, name, func() error { return m.Put(context.Background(), name, data) })
		},
	}
}

// starting returns s with the kind of retry limit that a broker applies at startup.
func starting(s Store) Store {
	o := observe(s)
	o.SetPatience(Patience{Refusal: time.Second, Failure: 30 * time.Second})
	return o
}

func TestCheck(t *testing.T) {
	ctx, began := context.Background(), time.Time{}
	var tries atomic.Int32
	for name, c := range map[string]struct {
		store  stubStore
		want   error
		within time.Duration
	}{
		"conforming store": {stubStore{}, nil, 0},
		"store that ignores the condition": {stubStore{create: func(ctx context.Context, m *Mem, name string, data []byte) error {
			return m.Put(ctx, name, data)
		}}, ErrUnfit, 0},
		"store that ignores the condition in one race": {stubStore{create: func(ctx context.Context, m *Mem, name string, data []byte) error {
			if strings.HasSuffix(name, "5") {
				return m.Put(ctx, name, data)
			}
			return m.create(name, data)
		}}, ErrUnfit, 0},
		"stale listings": {stubStore{list: func(*Mem, string, string, int) ([]Object, error) { return nil, nil }}, ErrUnfit, 0},
		"store that lists backwards": {stubStore{list: func(m *Mem, prefix, after string, limit int) ([]Object, error) {
			list, err := m.List(ctx, prefix, after, limit)
			slices.Reverse(list)
			return list, err
		}}, ErrUnfit, 0},
		"store that always lists from the start": {stubStore{list: func(m *Mem, prefix, _ string, limit int) ([]Object, error) {
			return m.List(ctx, prefix, "", limit)
		}}, ErrUnfit, 0},
		"stale reads":                 {stubStore{get: func(*Mem, string) ([]byte, error) { return nil, fs.ErrNotExist }}, ErrUnfit, 0},
		"store that finds other data": {stubStore{get: func(*Mem, string) ([]byte, error) { return []byte("old"), nil }}, ErrUnfit, 0},
		"store that never replaces": {stubStore{put: func(m *Mem, name string, data []byte) error {
			_ = m.create(name, data)
			return nil
		}}, ErrUnfit, 0},
		"store that refuses":             {stubStore{create: func(context.Context, *Mem, string, []byte) error { return ErrRefused }}, ErrRefused, 3 * time.Second},
		"store that refuses a plain PUT": {stubStore{put: func(*Mem, string, []byte) error { return ErrRefused }}, ErrRefused, 3 * time.Second},
		"denies deletes":                 {stubStore{delete: func() error { return ErrRefused }}, ErrRefused, 3 * time.Second},
		"one write a second":             {oncePerSecond(), nil, 3 * time.Second},
		"store that comes up late": {stubStore{create: func(ctx context.Context, m *Mem, name string, data []byte) error {
			if time.Since(began) < 29*time.Second {
				return errors.New("connection refused")
			}
			return m.create(name, data)
		}}, nil, 30 * time.Second},
		"store that loses the winner's response, and has conflicts": {stubStore{create: func(ctx context.Context, m *Mem, name string, data []byte) error {
			if err := m.create(name, data); tries.Add(1) > checkRounds*checkCreates {
				return err
			}
			return errors.New("409 Conflict")
		}}, nil, pauseMin},
		"store that never responds": {stubStore{create: func(ctx context.Context, _ *Mem, _ string, _ []byte) error {
			<-ctx.Done()
			return ctx.Err()
		}}, context.DeadlineExceeded, 31 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began = time.Now()
				c.store.Mem = NewMem()
				err := Check(t.Context(), starting(c.store))
				if took := time.Since(began); !errors.Is(err, c.want) || took > c.within {
					t.Errorf("%v after %v, want %v within %v", err, took, c.want, c.within)
				}
				if list, _ := c.store.Mem.List(t.Context(), "", "", 1); len(list) > 0 && c.store.delete == nil {
					t.Errorf("remaining: %v", list)
				}
			})
		})
	}
}
