package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

const errWouldBlock = unix.EWOULDBLOCK

// openRegular is like os.OpenFile, but does not offer the file to the network poller, which rejects regular files. That
// saves four system calls. They matter when thousands of partitions open and close their files in turn.
func openRegular(name string, flag int) (*os.File, error) {
	var fd int
	err := retryInterrupted(func() (err error) {
		fd, err = unix.Open(name, flag|unix.O_CLOEXEC, fileMode)
		return err
	})
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(fd), name), nil
}

// syncData retries EINTR alone: it means that nothing was done. Any other error is final, the kernel has marked the
// pages clean.
func syncData(f *os.File) error {
	return control(f, unix.Fdatasync)
}

// kernelRelease is what uname(2) says, such as 6.1.0-18-amd64.
func kernelRelease() string {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return ""
	}
	return unix.ByteSliceToString(name.Release[:])
}

func syncFS(d *os.File) error {
	return control(d, unix.Syncfs)
}

// OpenDirect implements DirectOpener.
func (*osFS) OpenDirect(name string) (File, error) {
	return openOS(name, os.O_RDWR|unix.O_DIRECT|unix.O_DSYNC)
}

// StartWriteback implements Writebacker.
func (f osFile) StartWriteback(length int64) error {
	return control(f.File, func(fd int) error { return unix.SyncFileRange(fd, 0, length, unix.SYNC_FILE_RANGE_WRITE) })
}
