package cases

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/world"
)

// flipping is a store that changes one byte of one object when it is read. All other objects in data/ are missing, so
// that a reader caches nothing.
type flipping struct {
	objects.Store
	object string
	at     int
}

func (s *flipping) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if name != s.object && strings.HasPrefix(name, "data/") {
		return nil, fs.ErrNotExist
	}
	data, err := s.Store.Get(ctx, name, off, n)
	if at := s.at - int(off); name == s.object && at >= 0 && at < len(data) {
		data[at] ^= 1 << (s.at % 8)
	}
	return data, err
}

func (s *flipping) wantFound(t *testing.T, err error) {
	if !errors.Is(err, disk.ErrDamaged) || !strings.Contains(err.Error(), s.object) {
		t.Fatalf("with a change to byte %d of %s: %v", s.at, s.object, err)
	}
}

// TestEveryDamagedByte changes each byte that a broker's files need from data/ at level 2, and each byte of their
// checksums. A read must fail with the object's name. All bytes of a block fail alike, so TestDamagedStore starts a
// broker only for a few bytes of each.
func TestEveryDamagedByte(t *testing.T) {
	t.Parallel()
	filled, _ := filledStore(t, level2)
	store, tried := &flipping{Store: filled}, 0
	fsys, end, err := volume.Inspect(t.Context(), volume.Options{Store: store, Local: disk.NewMem(), Dir: "/check"})
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	for _, stored := range readCheckpoint(t, filled).Files {
		f, err := fsys.Open("/check/" + stored.Name)
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed after the checkpoint
		} else if err != nil {
			t.Fatal(err)
		}
		start := 0
		for _, p := range stored.Pieces {
			for i := p.Bytes - 1; i >= 0; i -= longtest.Or(499, 1) {
				store.object = ""
				if _, err := f.ReadAt(make([]byte, 1), int64(start+i)); !errors.Is(err, disk.ErrDamaged) {
					continue // overwritten or truncated after the checkpoint
				}
				next := p.offset(i + 1)
				if i == p.Bytes-1 {
					next = p.end()
				}
				for store.object, store.at = p.Object, p.offset(i); store.at < next; store.at++ {
					_, err := f.ReadAt(make([]byte, 1), int64(start+i))
					store.wantFound(t, err)
					tried++
				}
			}
			start += p.Bytes
		}
	}
	if t.Logf("%d bytes were changed", tried); tried < longtest.Or(400, 200<<10) {
		t.Error("too few bytes were read from the store")
	}
}

// TestEveryDamagedByteOfLog does the same for the checkpoint and the log after it, without which no volume opens. Of a
// large object, it changes a thousand bytes.
func TestEveryDamagedByteOfLog(t *testing.T) {
	t.Parallel()
	filled, _ := filledStore(t, level2)
	last, err := volume.Last(t.Context(), filled)
	if err != nil {
		t.Fatal(err)
	}
	names := world.ObjectNames(t, filled, "log/")[:last.Position-readCheckpoint(t, filled).Covered]
	for _, name := range append(append(names, world.ObjectNames(t, filled, "base/")...), world.ObjectNames(t, filled, "part/")...) {
		size, step := len(objectBytes(t, filled, name)), 1
		if size > 64<<10 {
			step = size / 1000
		}
		for at := size - 1; at >= 0; at -= longtest.Or(size, step) {
			store := &flipping{filled, name, at}
			_, _, err := volume.Inspect(t.Context(), volume.Options{Store: store, Local: disk.NewMem(), Dir: "/check"})
			store.wantFound(t, err)
		}
	}
}
