//go:build unix

package gatecmd

import (
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// start starts cmd, and returns a function that signals it. With ownGroup, the signals also reach its children.
func start(cmd *exec.Cmd, ownGroup bool) (send func(syscall.Signal), err error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: ownGroup}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	target := cmd.Process.Pid
	if ownGroup {
		target = -target
	}
	return func(sig syscall.Signal) {
		_ = syscall.Kill(target, sig) // fails only if the processes have just exited
	}, nil
}

// readsTerminal reports whether the standard input of cmd is a terminal in whose foreground this process runs.
func readsTerminal(cmd *exec.Cmd) bool {
	file, isFile := cmd.Stdin.(*os.File)
	if !isFile {
		return false
	}
	foreground, err := unix.IoctlGetInt(int(file.Fd()), unix.TIOCGPGRP)
	return err == nil && foreground == syscall.Getpgrp()
}
