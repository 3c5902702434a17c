package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	linesMax  = 100_000         // lines of output that Await can find; the log file has all of them
	tailBytes = 2000            // how much of the log file an error includes
	drainMax  = 5 * time.Second // how long descendants of an exited process may keep its output open
)

// Line is a line of a process's output.
type Line struct {
	Text string
	At   time.Time
}

// Process is a child process whose output goes to a log file. On Linux, it is killed when this process exits.
type Process struct {
	Started time.Time

	name, log string
	process   *os.Process
	exited    chan struct{}
	exitErr   error // valid once exited is closed

	mu      sync.Mutex
	lines   []Line
	partial []byte        // the output after the last newline
	changed chan struct{} // closed and replaced at each new output
	stopped bool          // Stop or Kill was called
}

// StartProcess starts cmd, and appends its output to the file log. If cmd.Stdout is set, only the standard error goes
// there. The caller must stop or kill the process.
func StartProcess(cmd *exec.Cmd, log string) (*Process, error) {
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	p := &Process{name: filepath.Base(cmd.Path), log: log, exited: make(chan struct{}), changed: make(chan struct{})}
	cmd.Stderr = io.MultiWriter(file, (*lineWriter)(p))
	cmd.WaitDelay = drainMax
	if cmd.Stdout == nil {
		cmd.Stdout = cmd.Stderr
	}
	dieWithParent(cmd)
	started := make(chan error)
	go func() {
		// Linux kills the child when the thread that started it exits, so hold this thread until the child has exited.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		p.Started = time.Now()
		err := cmd.Start()
		p.process = cmd.Process
		started <- err
		if err == nil {
			p.exitErr = errors.Join(cmd.Wait(), file.Close())
			close(p.exited)
		}
	}()
	if err := <-started; err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return p, nil
}

type lineWriter Process

func (p *lineWriter) Write(output []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for text := range bytes.Lines(output) {
		if len(p.lines) == linesMax {
			break
		}
		p.partial = append(p.partial, text...)
		if text[len(text)-1] == '\n' {
			p.lines = append(p.lines, Line{string(p.partial), time.Now()})
			p.partial = p.partial[:0]
		}
	}
	close(p.changed)
	p.changed = make(chan struct{})
	return len(output), nil
}

// Find returns the first line of the output so far that contains one of the texts.
func (p *Process) Find(texts ...string) (Line, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, line := range p.lines {
		for _, text := range texts {
			if strings.Contains(line.Text, text) {
				return line, true
			}
		}
	}
	return Line{}, false
}

// Await is like Find, but waits for the line. It fails if the process exits first.
func (p *Process) Await(ctx context.Context, texts ...string) (Line, error) {
	for {
		p.mu.Lock()
		changed := p.changed
		p.mu.Unlock()
		alive := p.Alive()
		if line, found := p.Find(texts...); found {
			return line, nil
		}
		if !alive {
			return Line{}, p.Failure(fmt.Sprintf("exited before it logged %q", texts), p.exitErr)
		}
		select {
		case <-changed:
		case <-p.exited:
		case <-ctx.Done():
			return Line{}, p.Failure(fmt.Sprintf("has not logged %q", texts), context.Cause(ctx))
		}
	}
}

// Poll calls try every 10 ms until it succeeds. It fails if the process exits first.
func (p *Process) Poll(ctx context.Context, try func() error) error {
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-ticker.C:
		case <-p.exited:
			return p.Failure("has exited", p.exitErr)
		case <-ctx.Done():
			return p.Failure("is not ready", errors.Join(context.Cause(ctx), err))
		}
	}
}

// Failure returns an error that includes the end of the log, because temporary directories rarely outlive a check.
func (p *Process) Failure(what string, cause error) error {
	if cause == nil {
		cause = errors.New("exit status 0")
	}
	text, _ := os.ReadFile(p.log) // The error is still useful without the log.
	text = bytes.TrimSpace(text[max(0, len(text)-tailBytes):])
	return fmt.Errorf("%s %s: %w; %s ends with:\n%s", p.name, what, cause, p.log, text)
}

// Pid returns the id of the process.
func (p *Process) Pid() int { return p.process.Pid }

// Exited is closed when the process has exited.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Alive reports whether the process has not exited.
func (p *Process) Alive() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Wait waits for the process to exit, and returns the result of exec.Cmd.Wait.
func (p *Process) Wait() error {
	<-p.exited
	return p.exitErr
}

// Stopped reports whether Stop or Kill was called.
func (p *Process) Stopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stopped
}

// Signal sends a signal, such as SIGSTOP.
func (p *Process) Signal(s os.Signal) error { return p.process.Signal(s) }

func (p *Process) end(s os.Signal) error {
	p.mu.Lock()
	p.stopped = true
	p.mu.Unlock()
	_ = p.Signal(s) // The process may have exited.
	return p.Wait()
}

// Kill sends SIGKILL and waits for the exit. It may be called at any time, and more than once.
func (p *Process) Kill() { _ = p.end(syscall.SIGKILL) }

// Stop sends SIGTERM, and fails unless the process exits with code 0 before ctx is done.
func (p *Process) Stop(ctx context.Context) error {
	defer context.AfterFunc(ctx, p.Kill)()
	if err := p.end(syscall.SIGTERM); err != nil {
		return p.Failure("did not stop cleanly", err)
	}
	return nil
}
