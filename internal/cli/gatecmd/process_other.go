//go:build !unix

package gatecmd

import (
	"os/exec"
	"syscall"
)

// start starts cmd, and returns a function that signals it. Windows delivers Ctrl-C to all processes of a console, and
// can send no signal but SIGKILL.
func start(cmd *exec.Cmd, _ bool) (send func(syscall.Signal), err error) {
	return func(sig syscall.Signal) { _ = cmd.Process.Signal(sig) }, cmd.Start()
}

func readsTerminal(*exec.Cmd) bool { return false }
