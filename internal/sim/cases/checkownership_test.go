package cases

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/world"
)

// stallingStore can withhold the responses to Create, and fail reads.
type stallingStore struct {
	objects.Store
	stalls, unreadable atomic.Bool
	arrives            bool // a stalled request takes effect
}

func (s *stallingStore) Create(ctx context.Context, name string, data []byte) error {
	if !s.stalls.Load() {
		return s.Store.Create(ctx, name, data)
	}
	if s.arrives {
		_ = s.Store.Create(ctx, name, data)
	}
	<-ctx.Done()
	return ctx.Err()
}

func (s *stallingStore) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if s.unreadable.Load() {
		return nil, objects.ErrNoResponse
	}
	return s.Store.Get(ctx, name, off, n)
}

// CheckOwnership must find the next owner's fence without waiting, whatever has become of the commit in progress.
func TestCheckOwnership(t *testing.T) {
	for _, commit := range []struct {
		bytes   int // 0: there is none
		arrives bool
	}{{0, false}, {10, false}, {10, true}, {10_000, true}} {
		inBubble(t, fmt.Sprintf("%+v", commit), func(t *testing.T) {
			open := func(store objects.Store) *volume.Volume {
				v, err := volume.Open(t.Context(), volume.Options{Store: store, Local: disk.NewMem(), Dir: "/v", Interval: -1})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = v.Close(t.Context()) }) // the context has ended, so nothing is committed
				return v
			}
			want := func(when string, v *volume.Volume, want error) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if err := v.CheckOwnership(ctx); !errors.Is(err, want) {
					t.Errorf("%s: %v, want %v", when, err, want)
				}
			}
			store := &stallingStore{Store: objects.NewMem(), arrives: commit.arrives}
			old := open(store)
			if store.stalls.Store(true); commit.bytes > 0 {
				data := make([]byte, commit.bytes)
				_, _ = rand.NewChaCha8([32]byte{}).Read(data)
				go func() { _ = disk.WriteFileSynced(old.FS(), "/v/file", data) }()
				world.Elapse(time.Second)
				synctest.Wait()
			}
			want("the owner", old, nil)
			store.unreadable.Store(true)
			want("without the store", old, objects.ErrNoResponse)
			store.unreadable.Store(false)
			want("the next owner", open(store.Store), nil)
			want("the former owner", old, volume.ErrLost)
		})
	}
}
