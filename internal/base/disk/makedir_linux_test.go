package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// TestMakeDirInUnreadableParent checks that MakeDir needs no read permission on the parent directory.
func TestMakeDirInUnreadableParent(t *testing.T) {
	base, user := t.TempDir(), os.Getuid()
	check(t, os.Chmod(filepath.Dir(base), 0o711)) // t.TempDir gives other users no access
	outer := filepath.Join(base, "outer")
	data := filepath.Join(outer, "data")
	check(t, os.MkdirAll(data, 0o755))
	if user == 0 { // root ignores permissions
		user = 65532
		check(t, errors.Join(os.Chown(outer, user, user), os.Chown(data, user, user)))
	}
	check(t, os.Chmod(outer, 0o311))
	t.Cleanup(func() { check(t, os.Chmod(outer, 0o755)) }) // Only root could remove it otherwise.
	failed := make(chan error)
	go func() {
		// Never unlock the thread, so that it exits with the goroutine and its changed fsuid affects nothing else.
		runtime.LockOSThread()
		if err := unix.Setfsuid(user); err != nil {
			failed <- err
			return
		}
		if err := OS().SyncDir(outer); !errors.Is(err, fs.ErrPermission) {
			failed <- fmt.Errorf("the folder can be read: %w", err)
			return
		}
		failed <- errors.Join(MakeDir(OS(), data), MakeDir(OS(), filepath.Join(outer, "new", "data")))
	}()
	check(t, <-failed)
}
