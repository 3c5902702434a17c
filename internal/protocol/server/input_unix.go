//go:build unix

package server

import (
	"errors"
	"io"
	"syscall"

	"golang.org/x/sys/unix"
)

// readsWithoutWaiting: sockets are in non-blocking mode, a read that finds nothing says so.
const readsWithoutWaiting = true

// tryRead is called by the runtime with a socket that may be readable. False means that it is to be called again when
// the socket is: what is waited with then is no buffer, unless it has part of a frame in it.
func (in *input) tryRead(fd uintptr) bool {
	room := in.room()
	var n int
	var err error
	if s, ok := in.nc.(*tlsConn); ok {
		n, err = s.tryRead(fd, room)
	} else {
		n, err = readNow(fd, room)
	}
	if errors.Is(err, syscall.EAGAIN) {
		in.giveBack()
		return false
	}
	in.err = in.took(n, err)
	return true
}

// readable says whether a read would find something, an error included.
func readable(fd uintptr) bool {
	poll := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	n, err := unix.Poll(poll, 0)
	return n > 0 || err != nil
}

// readNow reads what is there, EAGAIN if that is nothing.
func readNow(fd uintptr, b []byte) (int, error) {
	for {
		switch n, err := syscall.Read(int(fd), b); {
		case err == syscall.EINTR:
		case n == 0 && err == nil:
			return 0, io.EOF
		default:
			return max(n, 0), err
		}
	}
}

// writeNow writes to a socket if it takes all at once.
func writeNow(raw syscall.RawConn, b []byte) (n int, err error) {
	if closed := raw.Control(func(fd uintptr) { n, err = syscall.Write(int(fd), b) }); closed != nil {
		return 0, closed
	}
	if err == nil && n < len(b) {
		err = io.ErrShortWrite
	}
	return max(n, 0), err
}
