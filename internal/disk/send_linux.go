package disk

import (
	"errors"
	"io"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// devNull stays open as long as the process.
var devNull = sync.OnceValues(func() (syscall.RawConn, error) {
	f, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	return f.SyscallConn()
})

// Load implements Sender. Sending to /dev/null copies nothing. Unlike readahead(2), it reports errors, and the kernel
// reads further ahead as it does for any sequential reader.
func (f osFile) Load(offset, length int64) error {
	null, err := devNull()
	if err != nil {
		return err
	}
	var inner error
	err = null.Control(func(fd uintptr) { inner = f.send(int(fd), &offset, offset+length) })
	return errors.Join(err, inner)
}

// SendTo implements Sender.
func (f osFile) SendTo(conn syscall.RawConn, offset, length int64) (int64, error) {
	var inner error
	at := offset
	err := conn.Write(func(fd uintptr) bool {
		inner = f.send(int(fd), &at, offset+length)
		return !errors.Is(inner, unix.EAGAIN)
	})
	if err == nil && inner != nil {
		err = &os.PathError{Op: "sendfile", Path: f.Name(), Err: inner}
	}
	return at - offset, err
}

// send sends the bytes from *at to end, and advances *at. It does not use the position of the file, which readers share.
func (f osFile) send(to int, at *int64, end int64) error {
	return control(f.File, func(from int) error {
		for *at < end {
			n, err := unix.Sendfile(to, from, at, int(end-*at))
			if err != nil {
				return err
			}
			if n == 0 {
				return io.ErrUnexpectedEOF
			}
		}
		return nil
	})
}
