//go:build !unix

package server

import "syscall"

// readsWithoutWaiting: a read of a socket waits here, so it is called with a buffer, which an idle connection keeps.
const readsWithoutWaiting = false

func (in *input) tryRead(uintptr) bool {
	panic("BUG: server: non-blocking I/O is not supported on this system")
}

func readable(uintptr) bool { panic("BUG: server: non-blocking I/O is not supported on this system") }

func readNow(uintptr, []byte) (int, error) {
	panic("BUG: server: non-blocking I/O is not supported on this system")
}

func writeNow(syscall.RawConn, []byte) (int, error) {
	panic("BUG: server: non-blocking I/O is not supported on this system")
}
