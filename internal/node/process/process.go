// Package process is what a process that serves asks of its kernel and of Go's runtime before it begins. It must not know what is
// served.
package process

import (
	"os"
	"runtime"
	"time"
)

const (
	// timerSlack is how late the kernel may wake the thread of Go's runtime that looks for blocked system calls. While one lasts for
	// longer than 20 µs, as each fsync does, that thread wakes up every 20 µs and the slack. Of the CPU of a broker that is written to,
	// 15 to 25 % were those wake-ups.
	//
	// Some timers fire late by this much. A slack of 10 ms would idle a processor for longer than a slow write takes.
	// Avoiding the blocked calls is no alternative: containers often forbid io_uring, and threads in C would prevent a
	// static binary.
	timerSlack = 2 * time.Millisecond

	// usualSlack is Linux's default, for the threads that run goroutines: one that has nothing to do sleeps for 3 µs before it takes a goroutine that another
	// thread has just woken. With the large slack answers waited for that.
	usualSlack = 50 * time.Microsecond

	// quickThreads is how many threads are made in advance with the usual slack. Go keeps threads and takes idle ones first, so it rarely
	// makes another; one that is made by the thread with the large slack inherits it.
	quickThreads = 16

	// blockedMax is how many threads are usually in a system call that lasts: one that commits, one that makes a checkpoint. Each
	// keeps its share of GOMAXPROCS until that thread has seen it, which the slack delays.
	blockedMax = 2

	// execMark tells the new process image that it is one: where the slack does not survive exec, it would go on for ever. Set
	// from the outside it has the process stay as it is. It has no prefix of a configuration key.
	execMark = "_OTTLA_EXEC"
)

// PrepareToServe is called once, before anything else: before signals are caught, before a pipe or a file is read. On Linux it may
// replace the process image by the same program, with the same arguments, environment and process id, since only threads that are
// made afterwards get another timer slack, and the one it is for is made by the runtime before main. A service manager that
// sets the slack (TimerSlackNSec of systemd) spares that. What the system refuses is left as it is.
//
// It sets GOMAXPROCS, so Go no longer follows a CPU limit that changes at run time. It executes the binary by its
// resolved path, because /proc/self/exe would name every broker exe. After a start through a symbolic link, ps
// therefore shows the name of the target.
func PrepareToServe() {
	_, again := os.LookupEnv(execMark)
	if again {
		_ = os.Unsetenv(execMark)
	}
	if !relaxTimers(!again) {
		return
	}
	procs := runtime.GOMAXPROCS(1) // with more there would be threads that quickenThreads misses
	quickenThreads()
	if os.Getenv("GOMAXPROCS") == "" {
		procs += blockedMax
	}
	runtime.GOMAXPROCS(procs)
}
