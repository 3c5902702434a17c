package main

import (
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// inOwnNetwork calls f in a new network namespace, which has only the loopback interface. The namespace applies to the
// processes that f starts and to the sockets that it opens, but not to other goroutines. It needs root.
func inOwnNetwork(f func() error) error {
	result := make(chan error)
	go func() {
		// The namespace belongs to the thread. It stays locked, so that it exits together with this goroutine.
		runtime.LockOSThread()
		if err := enterNewNetwork(); err != nil {
			result <- fmt.Errorf("failed to create a network namespace: %w", err)
			return
		}
		result <- f()
	}()
	return <-result
}

// enterNewNetwork moves the calling thread into a new network namespace, and enables its loopback interface.
func enterNewNetwork() error {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	request, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request)
}
