package server

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// peerClosed reports whether the client has closed its side of the connection or is unreachable. It consumes no pending
// data.
func (in *input) peerClosed() bool {
	if in.raw == nil {
		return false
	}
	poll := []unix.PollFd{{Events: unix.POLLRDHUP}}
	err := in.raw.Control(func(fd uintptr) {
		poll[0].Fd = int32(fd)
		_, _ = unix.Poll(poll, 0) // if the poll is interrupted, the next check repeats it
	})
	return err != nil || poll[0].Revents&(unix.POLLRDHUP|unix.POLLHUP|unix.POLLERR) != 0
}

// mapFrame returns a buffer for a large frame, and a function that frees it. Pages use no physical memory until they
// are written.
func mapFrame(n int) (b []byte, unmap func()) {
	b, err := syscall.Mmap(-1, 0, n, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		return make([]byte, n), func() {} // mmap can fail if the kernel does not overcommit memory
	}
	return b, func() { _ = syscall.Munmap(b) } // fails only if b is not mapped
}
