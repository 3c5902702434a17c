//go:build unix

package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// shareHandle is like lockHandle, but takes a shared lock.
func shareHandle(f *os.File) error {
	return control(f, func(fd int) error { return unix.Flock(fd, unix.LOCK_SH|unix.LOCK_NB) })
}
