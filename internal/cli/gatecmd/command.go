package gatecmd

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"ottla/internal/cli/cmdenv"
)

const (
	// stopGrace is how long the test command may take to exit after a signal. It is then killed.
	stopGrace = 30 * time.Second
	// outputGrace limits the wait for a daemon that has inherited a pipe from the test command.
	outputGrace = time.Second
)

// command returns the test command, with the broker's address in its arguments and its environment.
func (o *options) command(ctx context.Context, env *cmdenv.Env, args []string, address string) *exec.Cmd {
	args = slices.Clone(args)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], placeholder, address)
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin = env.Stdin
	cmd.Stdout = env.Stdout
	cmd.Stderr = env.Stderr
	cmd.WaitDelay = outputGrace
	cmd.Env = slices.Clone(env.Environ)
	for _, name := range slices.Concat(addressVariables, o.variables) {
		cmd.Env = append(cmd.Env, name+"="+address) // The last value of a name wins.
	}
	return cmd
}

// status describes the end of the test command.
type status struct {
	failure error          // nil if it exited with 0
	signal  syscall.Signal // the first signal that asked to stop, or 0
}

// runTests runs the test command, and passes signals on to it. It returns an error only if the command did not start.
//
// The command gets its own process group, so that a signal also reaches the children of a script. In the foreground of
// a terminal, it must stay in this process's group to read the keyboard, and receives the keyboard's signals directly.
func runTests(cmd *exec.Cmd, signals *signalWatch) (s status, err error) {
	interactive := readsTerminal(cmd)
	send, err := start(cmd, !interactive)
	if err != nil {
		return s, err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	var overdue <-chan time.Time
	for {
		select {
		case err := <-exited:
			if !errors.Is(err, exec.ErrWaitDelay) {
				s.failure = err
			}
			return s, nil
		case <-signals.quit: // A JVM prints its threads and continues, so this does not end the check.
			if !interactive {
				send(syscall.SIGQUIT)
			}
		case received := <-signals.stop:
			sig := numberOf(received)
			isCtrlC := interactive && sig == syscall.SIGINT && s.signal == 0
			if !isCtrlC { // A second interrupt makes many test runners skip their cleanup.
				send(sig)
			}
			if s.signal == 0 {
				s.signal = sig
				overdue = time.After(stopGrace)
			}
		case <-overdue:
			send(syscall.SIGKILL)
		}
	}
}

// signalWatch receives every signal that would otherwise end the process before it has removed the broker's files.
type signalWatch struct {
	stop <-chan os.Signal
	quit chan os.Signal
}

func watchSignals(stop <-chan os.Signal) (w *signalWatch, release func()) {
	w = &signalWatch{stop: stop, quit: make(chan os.Signal, 1)}
	brokenPipe := make(chan os.Signal, 1) // never read: the write fails instead
	signal.Notify(w.quit, syscall.SIGQUIT)
	signal.Notify(brokenPipe, syscall.SIGPIPE)
	return w, func() {
		signal.Stop(w.quit)
		signal.Stop(brokenPipe)
	}
}

// interruptible returns a context that a signal cancels. end cancels it too, and returns that signal, or 0.
func (w *signalWatch) interruptible(ctx context.Context) (_ context.Context, end func() syscall.Signal) {
	ctx, cancel := context.WithCancel(ctx)
	received := make(chan syscall.Signal, 1)
	go func() {
		defer close(received)
		select {
		case sig := <-w.stop:
			received <- numberOf(sig)
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, sync.OnceValue(func() syscall.Signal {
		cancel()
		return <-received
	})
}

func numberOf(sig os.Signal) syscall.Signal {
	if number, ok := sig.(syscall.Signal); ok {
		return number
	}
	return syscall.SIGTERM
}
