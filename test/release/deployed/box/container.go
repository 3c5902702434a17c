//go:build linux

package box

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"ottla/test/harness"
)

// Spec describes a container.
type Spec struct {
	Root     string // the unpacked image, which is never changed
	Dir      string // holds the log and the container's changes to Root; a restart with the same Dir keeps them
	ReadOnly bool   // only Mounts are writable
	Mounts   []Mount

	Hostname   string
	Hosts      string // lines of /etc/hosts, in addition to those for localhost and Hostname
	ResolvConf string // the content of /etc/resolv.conf; by default, the name server is a closed port

	UID, GID int
	Groups   []int
	WorkDir  string   // "/" by default
	Env      []string // NAME=VALUE; a later entry wins. PATH and HOSTNAME have an engine's defaults.
	Args     []string // the entry point and the command
}

// Mount makes a file or directory of the machine visible in a container.
type Mount struct {
	Source   string // if empty, an empty directory in memory that every user can write to
	Target   string
	ReadOnly bool
}

// Container is a process with the id 1 in its own namespaces.
type Container struct {
	*harness.Process
	Host *Host
	Spec Spec
}

// Start starts a container on the host, and returns when its command has been executed. The output is appended to the
// file "log" in s.Dir.
func (h *Host) Start(s Spec) (c *Container, err error) {
	if s, err = prepare(s, h.IP); err != nil {
		return nil, err
	}
	return h.run(s)
}

// Restart starts the command of an exited container again, with the container's files as it left them.
func (c *Container) Restart() (*Container, error) { return c.Host.run(c.Spec) }

func (h *Host) run(s Spec) (c *Container, err error) {
	c = &Container{Host: h, Spec: s}
	cmd := exec.Command(self)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWUTS}
	err = h.launch(cmd, request{Spec: s}, func() (err error) {
		c.Process, err = harness.StartProcess(cmd, filepath.Join(s.Dir, "log"))
		return err
	})
	if err != nil {
		return nil, err
	}
	h.onClose(c.Kill)
	return c, nil
}

// prepare creates the files of a container, and returns s with its defaults.
func prepare(s Spec, ip string) (_ Spec, err error) {
	if s.Root == "" || s.Dir == "" {
		return s, errors.New("a container needs Root and Dir")
	}
	if s.Dir, err = filepath.Abs(s.Dir); err != nil {
		return s, err
	}
	for _, name := range []string{"upper", "work", "root"} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(s.Dir, name), 0o755))
	}
	if s.Hostname == "" {
		s.Hostname = "box"
	}
	if s.ResolvConf == "" {
		s.ResolvConf = "nameserver 127.0.0.1\n"
	}
	var mounts []Mount
	for name, text := range map[string]string{
		"hosts":       "127.0.0.1 localhost\n::1 localhost\n" + ip + " " + s.Hostname + "\n" + s.Hosts + "\n",
		"hostname":    s.Hostname + "\n",
		"resolv.conf": s.ResolvConf,
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(s.Dir, name), []byte(text), 0o644))
		mounts = append(mounts, Mount{Source: filepath.Join(s.Dir, name), Target: "/etc/" + name})
	}
	s.Mounts = append(mounts, s.Mounts...)
	slices.SortStableFunc(s.Mounts, func(a, b Mount) int { return len(a.Target) - len(b.Target) }) // Parents go first.
	s.Env = append([]string{
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOSTNAME=" + s.Hostname,
	}, s.Env...)
	return s, err
}

// launch calls start, which must start cmd, and waits until that process has executed the command of r.
func (h *Host) launch(cmd *exec.Cmd, r request, start func() error) error {
	if len(r.Args) == 0 {
		return errors.New("the container has no command")
	}
	encoded, err := json.Marshal(r)
	if err != nil {
		return err
	}
	failure, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer failure.Close()
	cmd.Args = []string{initName}
	cmd.Env = []string{"BOX=" + string(encoded)}
	cmd.ExtraFiles = []*os.File{h.namespace, w}
	if err := errors.Join(start(), w.Close()); err != nil {
		return fmt.Errorf("failed to start %s in new namespaces: %w", r.Args[0], err)
	}
	text, err := io.ReadAll(failure)
	if len(text) > 0 {
		return fmt.Errorf("failed to start %s: %s", r.Args[0], text)
	}
	return err
}

// Path returns the path under which the machine sees a file of the running container.
func (c *Container) Path(name string) string { return fmt.Sprintf("/proc/%d/root/%s", c.Pid(), name) }

// Exec runs a command in the container, with its user and variables, and returns the standard output and error.
func (c *Container) Exec(ctx context.Context, args ...string) (string, error) {
	return c.ExecInput(ctx, nil, args...)
}

// ExecInput is like Exec, with a standard input.
func (c *Container) ExecInput(ctx context.Context, input io.Reader, args ...string) (string, error) {
	if !c.Alive() {
		return "", c.Failure("has exited", c.Wait())
	}
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, self)
	cmd.Stdin = input
	cmd.Stdout = &out
	cmd.Stderr = &out
	cmd.WaitDelay = time.Second
	r := request{Spec: c.Spec, Enter: c.Path("")}
	r.Args = args
	err := c.Host.launch(cmd, r, func() error {
		return onThread(func() error {
			for _, name := range []string{"uts", "pid"} {
				f, err := os.Open(fmt.Sprintf("/proc/%d/ns/%s", c.Pid(), name))
				if err != nil {
					return err
				}
				if err := errors.Join(unix.Setns(int(f.Fd()), 0), f.Close()); err != nil {
					return err
				}
			}
			return cmd.Start()
		})
	})
	if cmd.Process != nil {
		err = errors.Join(err, cmd.Wait())
	}
	if err != nil {
		err = fmt.Errorf("%q in %s: %w: %s", args, c.Spec.Hostname, err, bytes.TrimSpace(out.Bytes()))
	}
	return out.String(), err
}
