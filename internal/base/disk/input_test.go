package disk

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"
)

func TestLockToRead(t *testing.T) {
	fsys, name := OS(), filepath.Join(t.TempDir(), "lock")
	if _, err := LockToRead(fsys, name); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("a missing file: %v", err)
	}
	writer, err := fsys.Lock(name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := LockToRead(fsys, name); !errors.Is(err, ErrLocked) {
		t.Errorf("a reader beside a writer: %v", err)
	}
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		reader, err := LockToRead(fsys, name)
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
	}
	if _, err := fsys.Lock(name); !errors.Is(err, ErrLocked) {
		t.Errorf("a writer beside readers: %v", err)
	}
}
