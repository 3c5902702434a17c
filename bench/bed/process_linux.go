package bed

import "syscall"

// childAttributes put a child in a process group of its own, so that Ctrl-C reaches it only through its context, and have the kernel
// end it with the thread that started it. So all children are started by the main goroutine, which main locks to its thread.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
