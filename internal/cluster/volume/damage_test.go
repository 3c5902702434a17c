package volume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
)

func randomBytes(seed byte, n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data) // Read never fails.
	return data
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// writeAt writes data to the named file at off, and syncs the file.
func writeAt(y disk.FS, name string, data []byte, off int64) error {
	f, err := y.OpenReadWrite(name, true)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, off)
	return errors.Join(err, f.Sync(), f.Close())
}

func mustHave(t *testing.T, v *Volume, name string, want []byte) {
	t.Helper()
	if got, err := disk.ReadFile(v.FS(), name, 1<<30); !bytes.Equal(got, want) || err != nil {
		t.Errorf("%s has %d bytes that differ from the %d that were written: %v", name, len(got), len(want), err)
	}
}

// TestLocalDamage checks that any use of a corrupt local file fails the volume and leaves the store intact.
func TestLocalDamage(t *testing.T) { atEachLevel(t, testLocalDamage) }

func testLocalDamage(t *testing.T, level int) {
	name, content := filepath.Join(dir, "t", "segment"), randomBytes(1, 3*blockBytes)
	damages := map[string]func(local disk.FS) error{
		"removed":           func(local disk.FS) error { return local.Remove(name) },
		"directory removed": func(local disk.FS) error { return local.RemoveAll(filepath.Dir(name)) },
		"emptied":           func(local disk.FS) error { return disk.WriteFileSynced(local, name, nil) },
		"shortened":         func(local disk.FS) error { return disk.WriteFileSynced(local, name, content[:blockBytes+9]) },
		"flipped": func(local disk.FS) error {
			return writeAt(local, name, []byte{content[blockBytes+100] ^ 1}, blockBytes+100)
		},
	}
	uses := map[string]func(y disk.FS) error{
		"read": func(y disk.FS) error {
			_, err := disk.ReadFile(y, name, 1<<20)
			return err
		},
		"overwrite": func(y disk.FS) error { return writeAt(y, name, content[blockBytes+1:][:2], blockBytes+1) },
		"checkpoint": func(y disk.FS) error {
			<-time.After(CheckpointAgeDefault)
			// This write triggers a checkpoint. Ignore its error, because the checkpoint may find the corruption before
			// the write's sync returns.
			_ = writeAt(y, filepath.Join(dir, "x"), []byte{1}, 0)
			<-time.After(time.Second)
			return writeAt(y, filepath.Join(dir, "x"), []byte{1}, 0)
		},
	}
	for damageName, damage := range damages {
		for useName, use := range uses {
			t.Run(damageName+"/"+useName, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					store, local := objects.NewMem(), disk.NewMem()
					v, err := Open(t.Context(), Options{Level: level, Store: store, Local: local, Dir: dir, Keep: -1})
					must(t, err)
					must(t, v.FS().MkdirAll(filepath.Dir(name)), writeAt(v.FS(), name, content, 0), damage(local))
					names, err := v.FS().List(filepath.Dir(name))
					info, statErr := v.FS().Stat(name)
					if len(names) != 1 || info.Size != int64(len(content)) || err != nil || statErr != nil {
						t.Errorf("the directory has %v (%v), and the file %d bytes (%v)", names, err, info.Size, statErr)
					}
					err = use(v.FS())
					if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) {
						t.Errorf("got %v, want an error other than fs.ErrNotExist and io.EOF", err)
					}
					if err := v.Err(); !errors.Is(err, errLocalCopy) || !strings.Contains(err.Error(), name) {
						t.Errorf("the volume has ended with %v, want damage to %s", err, name)
					}
					kill(v)
					next := openAt(t, store, disk.NewMem())
					defer kill(next)
					mustHave(t, next, name, content)
				})
			})
		}
	}
}

// TestNoTornWrite checks that a write that only partly fits on the disk is not committed at all.
func TestNoTornWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, local, name := objects.NewMem(), disk.NewMem(), filepath.Join(dir, "segment")
		v := openAt(t, store, local)
		must(t, writeAt(v.FS(), name, []byte("whole"), 0))
		local.SetCapacity(10)
		if err := writeAt(v.FS(), name, []byte("only a part fits"), 5); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("got %v, want a full disk", err)
		}
		mustHave(t, v, name, []byte("whole"))
		kill(v)
		next := openAt(t, store, disk.NewMem())
		defer kill(next)
		mustHave(t, next, name, []byte("whole"))
	})
}

// TestRestoredObject checks that a corrupt data object does not block checkpoints, and that restoring it repairs the
// file.
func TestRestoredObject(t *testing.T) { atEachLevel(t, testRestoredObject) }

func testRestoredObject(t *testing.T, level int) {
	const object = "data/1/1"
	name, content := filepath.Join(dir, "segment"), randomBytes(2, 9000)
	for kind, damage := range map[string]func(whole []byte) []byte{
		"removed":   func([]byte) []byte { return nil },
		"shortened": func(whole []byte) []byte { return whole[:500] },
		"flipped":   func(whole []byte) []byte { whole[600] ^= 1; return whole },
	} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := objects.NewMem()
				v := openWith(t, Options{Level: level, Store: store, Local: disk.NewMem(), CacheBytes: 1})
				defer kill(v)
				must(t, writeAt(v.FS(), name, content[:1000], 0))
				<-time.After(time.Second) // Wait for the checkpoint and the eviction of the file.
				whole, err := store.Get(t.Context(), object, 0, -1)
				must(t, err, store.Delete(t.Context(), []string{object}))
				if damaged := damage(slices.Clone(whole)); damaged != nil {
					must(t, store.Put(t.Context(), object, damaged))
				}
				// At level 1, the volume cannot detect a flipped bit. The code that reads the file must report it by
				// calling disk.Damaged, as the test does here.
				unnoticed := kind == "flipped" && level == 1
				if unnoticed {
					_, err := disk.ReadFile(v.FS(), name, 1<<20)
					must(t, err)
					if err := disk.Damaged(v.FS(), name, 600, 601, io.EOF); !strings.Contains(err.Error(), object) {
						t.Errorf("%v does not name %s", err, object)
					}
				}
				// Make small appends, which a checkpoint would normally merge with the data in the corrupt object.
				// Checkpoints must still succeed.
				for at := 1000; at < len(content); at += 1000 {
					must(t, writeAt(v.FS(), name, content[at:at+1000], int64(at)))
					<-time.After(time.Second)
				}
				if s, err := Look(t.Context(), store); s.LogBytes > 1000 || err != nil {
					t.Errorf("%d bytes of the log follow the last checkpoint, %v", s.LogBytes, err)
				}
				if _, err := disk.ReadFile(v.FS(), name, 1<<20); !unnoticed {
					if !errors.Is(err, disk.ErrDamaged) || !strings.Contains(err.Error(), object) {
						t.Errorf("got %v, want damage to %s", err, object)
					}
				} else {
					_ = disk.Damaged(v.FS(), name, 600, 601, io.EOF)
				}
				must(t, store.Put(t.Context(), object, whole))
				mustHave(t, v, name, content)
			})
		})
	}
}

// archived is a store that refuses to return one object.
type archived struct {
	objects.Store
	name string
}

func (s archived) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if name == s.name {
		return nil, fmt.Errorf("%w: InvalidObjectState", objects.ErrRefused)
	}
	return s.Store.Get(ctx, name, off, n)
}

// TestUnreadableObject checks that an object that the store never returns blocks only its own readers, even when a
// checkpoint tries to move its data.
func TestUnreadableObject(t *testing.T) { atEachLevel(t, testUnreadableObject) }

func testUnreadableObject(t *testing.T, level int) {
	synctest.Test(t, func(t *testing.T) {
		const size = 2 * smallFetchBytes
		store, content := objects.NewMem(), randomBytes(6, size)
		name := func(i int) string { return filepath.Join(dir, fmt.Sprint(i)) }
		o := Options{Level: level, Store: store, Local: disk.NewMem(), Dir: dir, CheckpointBytes: 4 * fetchesMax * size, Keep: -1}
		v, err := Open(t.Context(), o)
		must(t, err)
		for i := range fetchesMax {
			must(t, writeAt(v.Background(), name(i), content, 0))
		}
		must(t, writeAt(v.FS(), name(-1), make([]byte, 3*fetchesMax*size), 0))
		// Wait for a checkpoint to put all files in data/1/1. Removing the large file then makes that object mostly
		// garbage.
		<-time.After(time.Second)
		must(t, v.FS().Remove(name(-1)), v.Close(t.Context()))

		o.Store, o.Local, o.CheckpointBytes, o.CacheBytes = archived{store, "data/1/1"}, disk.NewMem(), size, 1
		v, err = Open(t.Context(), o)
		must(t, err)
		defer kill(v)
		for i := range fetchesMax {
			go func() { _, _ = disk.ReadFile(v.FS(), name(i), size) }()
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range 10 {
				if writeAt(v.FS(), name(100+i), content, 0) != nil {
					return
				}
			}
			mustHave(t, v, name(100), content)
		}()
		select {
		case <-done:
		case <-time.After(time.Hour):
			t.Error("writes, or a read of another object, hang")
		}
	})
}

// TestExtents compares a file of several blocks with a model, under random writes, truncations and evictions.
func TestExtents(t *testing.T) { atEachLevel(t, testExtents) }

func testExtents(t *testing.T, level int) {
	synctest.Test(t, func(t *testing.T) {
		const size = 6 * blockBytes
		random, store, name := rand.New(rand.NewPCG(3, 4)), objects.NewMem(), filepath.Join(dir, "f")
		v, err := Open(t.Context(), Options{
			Level: level, wholeBytes: -1, listPieces: 1,
			Store: distant{store}, Local: disk.NewMem(), Dir: dir, Interval: -1, CheckpointBytes: size, CacheBytes: 1, Keep: -1,
		})
		must(t, err)
		f, err := v.FS().Create(name)
		must(t, err)
		var model []byte
		resize := func(n int) { model = append(model, make([]byte, max(n-len(model), 0))...)[:n] }
		for i := range 3000 {
			at, n := random.IntN(size), 1+random.IntN(1<<random.IntN(16))
			switch random.IntN(12) {
			case 0:
				resize(at)
				must(t, f.Truncate(int64(at)))
			case 1:
				must(t, f.Sync())
			case 2, 3, 4:
				data := randomBytes(byte(i), n)
				resize(max(len(model), at+n))
				copy(model[at:], data)
				_, err := f.WriteAt(data, int64(at))
				must(t, err)
			default:
				got, want := make([]byte, n), model[min(at, len(model)):min(at+n, len(model))]
				if k, err := f.ReadAt(got, int64(at)); !bytes.Equal(got[:k], want) || (k < n) != errors.Is(err, io.EOF) {
					t.Fatalf("step %d: read %d of %d bytes at %d, %v; or they differ", i, k, len(want), at, err)
				}
			}
		}
		must(t, f.Close(), v.Close(t.Context()))
		next := openAt(t, store, disk.NewMem())
		defer kill(next)
		mustHave(t, next, name, model)
	})
}

// TestSmallWritesShareExtents checks that the memory for a file's checksums depends on its size, not on the number of
// writes.
func TestSmallWritesShareExtents(t *testing.T) {
	const blocks = 4
	f := newFile(1, "f", time.Time{})
	local, err := disk.NewMem().Create("/f")
	must(t, err)
	for _, step := range []int64{8, 24} { // the first run appends; the second overwrites 8 of every 24 bytes
		for at := int64(0); at < blocks*blockBytes; at += step {
			c := &change{kind: kindWrite, at: at, data: randomBytes(byte(at+step), 8)}
			must(t, f.changeLocalLocked(local, c))
			f.applyLocked(c)
		}
	}
	if n, err := f.readLocal(local, make([]byte, f.size), 0); len(f.local.list) != blocks || int64(n) != f.size {
		t.Errorf("%d blocks have %d extents; read %d bytes, %v", blocks, len(f.local.list), n, err)
	}
}
