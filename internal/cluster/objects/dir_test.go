package objects

import (
	"errors"
	"io/fs"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
)

// TestDirRemovesLeftovers checks that NewDir removes old temporary files, but keeps recent ones and unrelated files,
// and that Delete removes those that have become old since.
func TestDirRemovesLeftovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		write := func(name string) {
			if err := errors.Join(disk.MakeDir(mem, "/a"), disk.WriteFileSynced(mem, "/a/"+name, nil)); err != nil {
				t.Fatal(err)
			}
		}
		write("new-000000000000000a")
		write("new-report.txt")
		write("other")
		<-time.After(tempMax + time.Second)
		write("new-000000000000000b")
		d, err := NewDir(mem, "/a")
		if err != nil {
			t.Fatal(err)
		}
		if names, err := mem.List("/a"); !slices.Equal(names, []string{"new-000000000000000b", "new-report.txt", "other"}) || err != nil {
			t.Errorf("remaining: %q, %v", names, err)
		}
		<-time.After(tempMax + time.Second)
		if err := d.Delete(t.Context(), []string{"other"}); err != nil {
			t.Fatal(err)
		}
		if names, err := mem.List("/a"); !slices.Equal(names, []string{"new-report.txt"}) || err != nil {
			t.Errorf("remaining after a deletion: %q, %v", names, err)
		}
	})
}

// tempRemover is a file system that removes each file just before it is linked. It simulates a writer that pauses for
// longer than tempMax, so that another process deletes its temporary file as a leftover.
type tempRemover struct{ *disk.Mem }

func (r tempRemover) Link(from, to string) error {
	return errors.Join(r.Remove(from), r.Mem.Link(from, to))
}

// TestDirLosesAFile checks that a lost temporary file is reported as a plain failure, not as fs.ErrNotExist or
// fs.ErrExist.
func TestDirLosesAFile(t *testing.T) {
	s, err := NewDir(tempRemover{disk.NewMem()}, "/a")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Create(t.Context(), "log/1", nil); err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist) {
		t.Errorf("create: %v", err)
	}
}

// TestDirOrder checks that files of other programs do not disturb the order of a listing, wherever it starts.
func TestDirOrder(t *testing.T) {
	s, err := NewDir(disk.NewMem(), "/a")
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"log-old/1", "log.txt", "log/1", "log/2", "logs", "new-report"}
	for _, name := range want {
		if err := s.Put(t.Context(), name, nil); err != nil {
			t.Fatal(err)
		}
	}
	for i, after := range append([]string{""}, want...) {
		if got, err := Find(t.Context(), s, "", after, 10, func(string) bool { return true }); !slices.Equal(got, want[i:]) || err != nil {
			t.Errorf("after %q: %q, %v", after, got, err)
		}
	}
}

// TestDirIsGone checks that a missing directory is an error rather than an empty store.
func TestDirIsGone(t *testing.T) {
	mem := disk.NewMem()
	s, err := NewDir(mem, "/a")
	if err = errors.Join(err, mem.RemoveAll("/a")); err != nil {
		t.Fatal(err)
	}
	_, getErr := s.Get(t.Context(), "log/1", 0, 0)
	_, listErr := s.List(t.Context(), "log/", "", 1)
	for _, err := range []error{getErr, listErr, s.Create(t.Context(), "log/1", nil)} {
		if isResult(err) || !isRefusal(err) {
			t.Error(err)
		}
	}
}

func TestDirDeletionSurvivesPowerLoss(t *testing.T) {
	mem := disk.NewMem()
	s, err := NewDir(mem, "/a")
	if err != nil {
		t.Fatal(err)
	}
	names := []string{"top", "log/1", "v/1/data/1"}
	for _, name := range append(names, "log/kept") {
		err = errors.Join(err, s.Create(t.Context(), name, []byte("x")))
	}
	// An earlier attempt has removed one object without a sync.
	if err := errors.Join(err, mem.Remove("/a/log/1"), s.Delete(t.Context(), append(names, "never/1"))); err != nil {
		t.Fatal(err)
	}
	if s, err = NewDir(mem.CrashClone(0, 1), "/a"); err != nil {
		t.Fatal(err)
	}
	if left, err := s.List(t.Context(), "", "", 10); err != nil || len(left) != 1 || left[0].Name != "log/kept" {
		t.Errorf("after the power loss: %v, %v", left, err)
	}
}
