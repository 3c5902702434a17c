package clustertool

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
)

// busyStore calls change before it lists the log of volume 1.
type busyStore struct {
	objects.Store
	change func() error
}

func (s busyStore) List(ctx context.Context, prefix, after string, limit int) ([]objects.Object, error) {
	if strings.HasPrefix(prefix, "v/1/log") {
		if err := s.change(); err != nil {
			return nil, err
		}
	}
	return s.Store.List(ctx, prefix, after, limit)
}

// TestConsistentCut checks that a cut fails with its cause if the brokers cannot be held, and that it includes the
// children of a split between two readings.
func TestConsistentCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store := t.Context(), objects.NewMem()
		v, err := volume.Open(ctx, volume.Options{Store: store, Local: disk.NewMem(), Dir: "/copy", Interval: -1})
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(volume.Grow(ctx, store, 1, 2), v.Split(ctx, 2), v.Close(ctx), store.Put(ctx, "b/7", []byte(`{"format":1,"id":7}`)))
		if err != nil {
			t.Fatal(err)
		}
		if v, err = volume.Open(ctx, volume.Options{Store: store, Local: disk.NewMem(), Dir: "/copy", Interval: node.HoldTime, Number: 1}); err != nil {
			t.Fatal(err)
		}
		defer v.Close(ctx)
		busy := busyStore{store, func() error { return disk.WriteFileAtomic(v.FS(), "/copy/file", []byte("x")) }}
		for want, transport := range map[string]peers.Transport{`failed to read the object "secret"`: nil, `broker 7: call "hold"`: &peers.Mux{}} {
			if _, err := consistentCut(ctx, busy, transport); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		}
		readings := 0
		busy.change = func() error {
			if readings++; readings != 2 {
				return nil
			}
			return errors.Join(volume.Grow(ctx, store, 2, 4), v.Split(ctx, 4))
		}
		if all, err := consistentCut(ctx, busy, nil); err != nil || len(all) != 3 || all[2].Number != 3 {
			t.Errorf("got %v and %v, want the volumes 0, 1 and 3", all, err)
		}
	})
}
