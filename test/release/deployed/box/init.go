//go:build linux

package box

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Go cannot run code between fork and exec, so a container starts as a copy of this program, under the name initName.
const (
	self      = "/proc/self/exe"
	initName  = "box-init"
	networkFD = 3
	failureFD = 4 // receives the error, or is closed by the exec
)

type request struct {
	Spec
	Enter string // the root of a running container; if empty, the root is mounted first
}

func init() {
	// This also keeps onThread off the main thread, which the runtime cannot discard.
	runtime.LockOSThread()
	if os.Args[0] != initName {
		return
	}
	syscall.CloseOnExec(networkFD)
	syscall.CloseOnExec(failureFD)
	fmt.Fprint(os.NewFile(failureFD, "failure"), become())
	os.Exit(127)
}

// become turns this process into the requested command. It returns only after a failure.
func become() error {
	var r request
	if err := json.Unmarshal([]byte(os.Getenv("BOX")), &r); err != nil {
		return err
	}
	if err := unix.Setns(networkFD, unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("failed to enter the network: %w", err)
	}
	syscall.Umask(0o022)
	root := r.Enter
	if root == "" {
		root = filepath.Join(r.Dir, "root")
		if err := errors.Join(mountRoot(r.Spec, root), unix.Sethostname([]byte(r.Hostname))); err != nil {
			return err
		}
	}
	if err := unix.Chroot(root); err != nil {
		return fmt.Errorf("chroot: %w", err)
	}
	if err := os.Chdir(cmp.Or(r.WorkDir, "/")); err != nil {
		return err
	}
	if err := errors.Join(syscall.Setgroups(r.Groups), syscall.Setgid(r.GID), syscall.Setuid(r.UID)); err != nil {
		return fmt.Errorf("failed to become user %d: %w", r.UID, err)
	}
	if r.Enter == "" { // A change of the user clears the signal. Other processes die with process 1.
		if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
			return err
		}
	}
	os.Clearenv()
	for _, variable := range r.Env {
		name, value, _ := strings.Cut(variable, "=")
		if err := os.Setenv(name, value); err != nil {
			return fmt.Errorf("variable %q: %w", name, err)
		}
	}
	path, err := exec.LookPath(r.Args[0])
	if err != nil {
		return err
	}
	return syscall.Exec(path, r.Args, os.Environ())
}

func mountRoot(s Spec, root string) error {
	if err := mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	layers := fmt.Sprintf("lowerdir=%s,upperdir=%s/upper,workdir=%[2]s/work", s.Root, s.Dir)
	if err := mount("overlay", root, "overlay", 0, layers); err != nil {
		return fmt.Errorf("%w; if that directory is on an overlay itself, set TMPDIR to another file system", err)
	}
	mounts := []Mount{{Target: "/dev"}, {Target: "/dev/shm"}}
	for _, name := range []string{"/dev/null", "/dev/zero", "/dev/random", "/dev/urandom"} {
		mounts = append(mounts, Mount{Source: name, Target: name})
	}
	for _, m := range append(mounts, s.Mounts...) {
		if err := m.apply(root); err != nil {
			return err
		}
	}
	err := errors.Join(os.MkdirAll(root+"/proc", 0o755), mount("proc", root+"/proc", "proc", 0, ""))
	for name, target := range map[string]string{"fd": "", "stdin": "/0", "stdout": "/1", "stderr": "/2"} {
		err = errors.Join(err, os.Symlink("/proc/self/fd"+target, root+"/dev/"+name))
	}
	if err == nil && s.ReadOnly {
		err = mount("", root, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
	}
	return err
}

func (m Mount) apply(root string) error {
	if err := m.createTarget(root); err != nil {
		return fmt.Errorf("failed to mount %s: %w", m.Target, err)
	}
	target := filepath.Join(root, m.Target)
	if m.Source == "" {
		return mount("tmpfs", target, "tmpfs", 0, "mode=1777")
	}
	if err := mount(m.Source, target, "", unix.MS_BIND, ""); err != nil || !m.ReadOnly {
		return err
	}
	return mount("", target, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
}

// createTarget creates the mount point. It uses os.Root, so that no link of the image leads to the machine's files.
func (m Mount) createTarget(root string) error {
	r, err := os.OpenRoot(root)
	if err != nil {
		return err
	}
	defer r.Close()
	name := filepath.Join(".", m.Target)
	info, err := os.Stat(cmp.Or(m.Source, "/"))
	if err != nil {
		return err
	}
	if info.IsDir() {
		return r.MkdirAll(name, 0o755)
	}
	if _, err := r.Stat(name); err == nil {
		return nil
	}
	return errors.Join(r.MkdirAll(filepath.Dir(name), 0o755), r.WriteFile(name, nil, 0o644))
}

func mount(source, target, kind string, flags uintptr, data string) error {
	if err := unix.Mount(source, target, kind, flags, data); err != nil {
		return fmt.Errorf("failed to mount %q at %s: %w", source, target, err)
	}
	return nil
}
