package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

// TestMakeDirSurvivesAPowerLoss checks that the new directory and its parents survive a power loss, including a parent
// that a killed process created without a sync.
func TestMakeDirSurvivesAPowerLoss(t *testing.T) {
	m := NewMem()
	check(t, m.MkdirAll("/srv/kafka")) // not synced
	check(t, MakeDir(m, "/srv/kafka/a/b/"))
	check(t, m.SyncDir("/"))
	after := m.CrashClone(0, 1)
	if info, err := after.Stat("/srv/kafka/a/b"); err != nil || !info.Dir {
		t.Errorf("%+v, %v", info, err)
	}
}

// TestMakeDirOnFile checks that MakeDir fails if the path or its parent is a file.
func TestMakeDirOnFile(t *testing.T) {
	for name, fsys := range map[string]FS{"memory": NewMem(), "disk": OS()} {
		dir := t.TempDir()
		check(t, fsys.MkdirAll(dir))
		file := filepath.Join(dir, "file")
		f, err := fsys.Create(file)
		check(t, err)
		check(t, f.Close())
		for _, at := range []string{file, filepath.Join(file, "data")} {
			if err := MakeDir(fsys, at); !errors.Is(err, syscall.ENOTDIR) {
				t.Errorf("%s: %s: %v", name, at, err)
			}
		}
	}
}

// syncErrorFS fails SyncDir for some directories.
type syncErrorFS struct {
	FS
	errs  map[string]error
	whole []string // the directories passed to SyncFS
}

func (y *syncErrorFS) SyncDir(dir string) error {
	if err := y.errs[dir]; err != nil {
		return err
	}
	return y.FS.SyncDir(dir)
}

func (y *syncErrorFS) SyncFS(dir string) error {
	y.whole = append(y.whole, dir)
	return y.FS.SyncFS(dir)
}

// TestMakeDirInUnsyncableParent checks that MakeDir falls back to SyncFS if the parent cannot be synced, but still
// returns I/O errors.
func TestMakeDirInUnsyncableParent(t *testing.T) {
	for _, c := range []struct {
		err   error
		whole []string
		fails bool
	}{
		{err: nil},
		{err: fmt.Errorf("%w: %w", ErrNotOpened, fs.ErrPermission), whole: []string{"/outer/data"}},
		{err: &os.PathError{Op: "sync", Path: "/outer", Err: syscall.EINVAL}, whole: []string{"/outer/data"}},
		{err: &os.PathError{Op: "sync", Path: "/outer", Err: syscall.EIO}, fails: true},
	} {
		m := NewMem()
		check(t, m.MkdirAll("/outer/data"))
		y := &syncErrorFS{FS: m, errs: map[string]error{"/outer": c.err}}
		if err := MakeDir(y, "/outer/data"); (err != nil) != c.fails || !slices.Equal(y.whole, c.whole) {
			t.Errorf("%v: %v, synced as a whole: %q", c.err, err, y.whole)
		}
	}
}
