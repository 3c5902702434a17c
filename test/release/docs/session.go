package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	blockMax = 30 * time.Minute // enough for go test with a cold cache
	stopMax  = time.Minute
	// inputLines is the number of lines on the standard input of a block that is marked input=WORD.
	inputLines = 100
)

// These shell fragments carry state from one code block to the next, as if all ran in one terminal. The file $1 holds
// the variables. session.start also saves the working directory, in the file $2.
const (
	prelude       = `set -aeuo pipefail; source "$1"; `
	saveVariables = `export -p | grep -vE "^declare -x (PWD|OLDPWD|SHLVL)\b" >"$1"`
)

// session is the run of one page.
type session struct {
	root    string // the root of the repository
	tmp     string // removed at the end
	env     []string
	serving *process // the running serve block, or nil
	last    *process
	started int // the number of processes so far
}

// process is a shell that runs a block in a separate process group.
type process struct {
	cmd   *exec.Cmd
	log   string
	exit  int // the expected exit code
	ended chan struct{}
}

// run runs the blocks of a page in a new directory, with the directory bin first on PATH.
func run(ctx context.Context, root, bin string, blocks []block) (err error) {
	tmp, err := os.MkdirTemp("", "ottla-docs-")
	if err != nil {
		return err
	}
	// CLUSTER_DIR keeps scripts/cluster.sh away from a cluster that was started in the clone by hand. A page may build
	// bin/ottla while others use it, and Go replaces a file atomically only within one file system.
	goTemp := filepath.Join(root, "bin", ".tmp")
	s := &session{
		root: root,
		tmp:  tmp,
		env: append(os.Environ(), "GOBIN="+bin, "PATH="+bin+":"+os.Getenv("PATH"),
			"CLUSTER_DIR="+filepath.Join(tmp, "cluster"), "GOTMPDIR="+goTemp),
	}
	defer func() { err = errors.Join(err, s.stop(), os.RemoveAll(tmp)) }()
	err = errors.Join(
		os.MkdirAll(goTemp, 0o755),
		os.Mkdir(s.path("work"), 0o755),
		os.WriteFile(s.path("state"), nil, 0o600),
		os.WriteFile(s.path("dir"), []byte(s.path("work")), 0o600),
	)
	if err != nil {
		return err
	}
	for _, b := range blocks {
		if err := s.step(ctx, b); err != nil {
			return fmt.Errorf("line %d: %w", b.line, err)
		}
	}
	return nil
}

func (s *session) path(name string) string { return filepath.Join(s.tmp, name) }

func (s *session) step(ctx context.Context, b block) error {
	dir, err := os.ReadFile(s.path("dir"))
	if err != nil {
		return err
	}
	switch {
	case b.file != "":
		name := filepath.Join(string(dir), b.file)
		return errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(b.text), 0o644))
	case b.output:
		return s.last.printed(b.text)
	case !b.runs():
		return nil
	}
	if b.serve || b.stopped {
		if err := s.stop(); err != nil {
			return err
		}
	}
	if s.last, err = s.start(b, string(dir)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, blockMax)
	defer cancel()
	if b.serve {
		s.serving = s.last
		return s.serving.awaitReady(ctx, b.port)
	}
	return s.last.wait(ctx)
}

func (s *session) start(b block, dir string) (*process, error) {
	script := prelude
	env := s.env
	switch {
	case b.clone && b.serve: // the broker must not open a developer's data in the clone
		dir = s.root
		env = append(slices.Clone(env), "OTTLA_LOG_DIRS="+s.path("data"))
	case b.clone: // do not save the working directory, so that the next block does not run in the repository
		dir = s.root
		script = script + `trap '` + saveVariables + `' EXIT; `
	case !b.serve:
		script += `trap '` + saveVariables + `; printf %s "$PWD" >"$2"' EXIT; `
	}
	s.started++
	p := &process{
		cmd:   exec.Command("bash", "-c", script+"\n"+b.text, "bash", s.path("state"), s.path("dir")),
		log:   s.path(fmt.Sprintf("%d.log", s.started)),
		exit:  b.exit,
		ended: make(chan struct{}),
	}
	log, err := os.Create(p.log)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p.cmd.Dir = dir
	p.cmd.Env = env
	p.cmd.Stdout = log
	p.cmd.Stderr = log
	// Detach from the terminal, so that no command prompts for a password.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	p.cmd.WaitDelay = time.Second
	if b.input != "" {
		p.cmd.Stdin = strings.NewReader(strings.Repeat(b.input+"\n", inputLines))
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = p.cmd.Wait() // the exit status is in ProcessState
		close(p.ended)
	}()
	return p, nil
}

// stop sends SIGINT to the running serve block, as Ctrl-C would, and waits for it to exit.
func (s *session) stop() error {
	p := s.serving
	s.serving = nil
	if p == nil {
		return nil
	}
	select {
	case <-p.ended:
		return p.failure(errors.New("the serve block exited unexpectedly"))
	default:
	}
	p.signal(syscall.SIGINT)
	ctx, cancel := context.WithTimeout(context.Background(), stopMax)
	defer cancel()
	return p.wait(ctx)
}

// signal sends sig to the process group. It ignores errors, because all its processes may have exited.
func (p *process) signal(sig syscall.Signal) { _ = syscall.Kill(-p.cmd.Process.Pid, sig) }

// wait waits for the block to exit, checks its exit code, and kills any processes that it left running.
func (p *process) wait(ctx context.Context) error {
	defer p.signal(syscall.SIGKILL)
	select {
	case <-p.ended:
	case <-ctx.Done():
		return p.failure(ctx.Err())
	}
	if p.cmd.ProcessState.ExitCode() != p.exit {
		return p.failure(fmt.Errorf("%v, want exit status %d", p.cmd.ProcessState, p.exit))
	}
	return nil
}

// awaitReady waits until the process logs that it is ready, or, if port is not 0, until that port accepts a connection.
func (p *process) awaitReady(ctx context.Context, port int) error {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for {
		if (port == 0 && strings.Contains(p.output(), "msg=ready")) || (port != 0 && accepts(port)) {
			return nil
		}
		select {
		case <-p.ended:
			return errors.New("the serve block did not become ready") // session.stop reports the block's output
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
	}
}

func accepts(port int) bool {
	c, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	return err == nil && c.Close() == nil
}

func (p *process) output() string {
	text, _ := os.ReadFile(p.log) // the file exists, because session.start created it
	return string(text)
}

// printed checks that the process has printed each of the lines.
func (p *process) printed(lines string) error {
	output := p.output()
	for line := range strings.Lines(lines) {
		line = strings.TrimSpace(line)
		if !strings.Contains(output, line) {
			return p.failure(fmt.Errorf("the output lacks %q", line))
		}
	}
	return nil
}

// failure adds the end of the output to an error.
func (p *process) failure(err error) error {
	const bytesMax = 20_000
	output := p.output()
	return fmt.Errorf("%w\n%s", err, output[max(0, len(output)-bytesMax):])
}
