package objects

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"ottla/internal/base/disk"
)

// TestStores checks that Dir and Mem meet the Store contract.
func TestStores(t *testing.T) {
	dir, err := NewDir(disk.OS(), filepath.Join(t.TempDir(), "a", "b"))
	if err != nil {
		t.Fatal(err)
	}
	simulated, err := NewDir(disk.NewMem(), "/a/b")
	if err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]Store{"directory": dir, "simulated directory": simulated, "memory": NewMem()} {
		t.Run(name, func(t *testing.T) { testStoreContract(t, s) })
	}
}

// TestDirIsDurable checks that written objects survive a power loss, and that no partial object appears.
func TestDirIsDurable(t *testing.T) {
	mem := disk.NewMem()
	s, err := NewDir(mem, "/a")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Create(t.Context(), "log/1", []byte("one")), s.Put(t.Context(), "b/1", []byte("two"))); err != nil {
		t.Fatal(err)
	}
	after, err := NewDir(mem.CrashClone(0, 1), "/a")
	if err != nil {
		t.Fatal(err)
	}
	if list, err := after.List(t.Context(), "", "", 10); !slices.EqualFunc(list, []Object{{Name: "b/1", Size: 3}, {Name: "log/1", Size: 3}}, sameNameAndSize) || err != nil {
		t.Errorf("remaining: %v, %v", list, err)
	}
}

func testStoreContract(t *testing.T, s Store) {
	ctx := t.Context()
	want := func(what string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	_, err := s.Get(ctx, "log/1", 0, -1)
	want("get of a missing object", err, fs.ErrNotExist)
	list, err := s.List(ctx, "log/", "", 10)
	if len(list) > 0 || err != nil {
		t.Errorf("an empty store lists %v, %v", list, err)
	}
	var created atomic.Int32
	var all sync.WaitGroup
	for i := range 16 {
		all.Go(func() {
			err := s.Create(context.WithoutCancel(ctx), "log/1", fmt.Appendf(nil, "by %2d", i))
			if err == nil {
				created.Add(1)
			} else {
				want("create of an existing object", err, fs.ErrExist)
			}
		})
	}
	all.Wait()
	if n := created.Load(); n != 1 {
		t.Errorf("%d of 16 have created one object", n)
	}
	data, err := s.Get(ctx, "log/1", 1, 3)
	if string(data) != "y "+string(data[2:]) || len(data) != 3 || err != nil {
		t.Errorf("got %q, %v", data, err)
	}
	if data, err := s.Get(ctx, "log/1", 4, 100); len(data) != 1 || err != nil {
		t.Errorf("past the end: %q, %v", data, err)
	}
	want("put", s.Put(ctx, "b/7", []byte("old")), nil)
	want("put", s.Put(ctx, "b/7", []byte("newer")), nil)
	for _, name := range []string{"log/3", "log/20", "log/2", "logs"} {
		want("create", s.Create(ctx, name, nil), nil)
	}
	for _, at := range [][2]int64{{0, 0}, {0, 1}, {0, -1}, {7, 1}, {7, -1}} {
		if data, err := s.Get(ctx, "log/2", at[0], at[1]); len(data) > 0 || err != nil {
			t.Errorf("an empty object from %d on: %q, %v", at[0], data, err)
		}
	}
	var names []string
	for after := ""; len(names) < 10; {
		list, err := s.List(ctx, "log/", after, 2)
		if err != nil {
			t.Fatal(err)
		}
		if len(list) == 0 {
			break
		}
		for _, o := range list {
			names = append(names, o.Name)
		}
		after = names[len(names)-1]
	}
	if !slices.Equal(names, []string{"log/1", "log/2", "log/20", "log/3"}) {
		t.Errorf("listed %q", names)
	}
	want("delete", s.Delete(ctx, []string{"log/1", "log/1", "nothing"}), nil)
	if list, err := s.List(ctx, "", "", 10); len(list) != 5 || err != nil || !sameNameAndSize(list[0], Object{Name: "b/7", Size: 5}) || list[0].Modified.IsZero() {
		t.Errorf("in the end there are %v, %v", list, err)
	}
	want("create of a deleted object", s.Create(ctx, "log/1", nil), nil)
}

// noHandle is a file system whose first syncs of the log directory fail, as if the process had too many open files.
type noHandle struct {
	*disk.Mem
	fails int
}

func (y *noHandle) SyncDir(name string) error {
	if y.fails > 0 && filepath.Base(name) == "log" {
		y.fails--
		return disk.ErrNotOpened
	}
	return y.Mem.SyncDir(name)
}

// TestTakenIsDurable checks that a retried Create returns fs.ErrExist only once the object is durable.
func TestTakenIsDurable(t *testing.T) {
	mem := &noHandle{Mem: disk.NewMem()}
	s, err := NewDir(mem, "/a")
	if err != nil {
		t.Fatal(err)
	}
	mem.fails = 2
	for tries := 0; !errors.Is(err, fs.ErrExist); tries++ {
		if err = s.Create(t.Context(), "log/1", []byte("one")); err == nil || tries > 5 {
			t.Fatalf("try %d: %v", tries, err)
		}
	}
	after, err := NewDir(mem.CrashClone(0, 1), "/a")
	if err != nil {
		t.Fatal(err)
	}
	if data, err := after.Get(t.Context(), "log/1", 0, -1); string(data) != "one" || err != nil {
		t.Errorf("after a loss of power there is %q, %v", data, err)
	}
}

func sameNameAndSize(a, b Object) bool { return a.Name == b.Name && a.Size == b.Size }
